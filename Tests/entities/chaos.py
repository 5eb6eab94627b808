"""Three nodes count and pay with entities through a rolling deploy, kills, pauses, partitions and
an outage of all of them.

No count may be given out twice or be lost, every alarm must run, and a deploy must fail no call.
The money must be whole, each transfer must arrive once and in order, and no cursor may be left.
Each order must be charged under one key and get one result, and each sale must be one event.
It changes the network, so script/chaos runs it in a namespace of its own. With ALOFT_TEST_STORE
the cluster is in PostgreSQL.
"""

import argparse
import json
import os
import random
import signal
import subprocess
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

from rig import FOLDER, KEY, PATIENCE_S, Child, require, until

STORE: str | None = os.environ.get("ALOFT_TEST_STORE")
HISTORY: list[list[str]] = []


def ip(line: str, *enter: str) -> None:
    subprocess.run([*enter, "ip", *line.split()], check=True)


class Machine:
    """A network namespace on the bridge, with one node at a time."""

    def __init__(self, number: int, options: argparse.Namespace):
        self.number, self.options, self.starts = number, options, 0
        holder = Child(["unshare", "--net", "sh", "-c", "echo '= made'; exec cat"])
        holder.answer()
        pid = holder.process.pid
        self.enter = ["nsenter", f"--net=/proc/{pid}/ns/net"]
        ip(f"link add to{number} master hub up type veth peer name wire netns {pid}")
        for line in "link set lo up", f"addr add 10.9.0.{number}/24 dev wire", "link set wire up":
            ip(line, *self.enter)

    def settings(self) -> dict[str, str]:
        self.starts += 1
        name = f"n{self.number}"
        common = {"LISTEN": f"10.9.0.{self.number}:7000", "TIMING": self.options.timing}
        if STORE:
            return common | {"NAME": f"{name}-{self.starts}", "STORE": STORE}
        seed = {"SEEDS": "10.9.0.1:7000"} if self.number > 1 else {}
        return common | seed | {"NAME": name, "DATA": name}

    def start(self, call_limit_s: int = 10) -> None:
        command = [*self.enter, self.options.probe]
        founding = {"INIT": "yes"} if (self.number, self.starts) == (1, 0) and not STORE else {}
        self.node = Child(command, HISTORY, LOOPS=str(self.number), **founding, **self.settings())
        self.node.answer()
        self.node.ask("load", call_limit_s)

    def start_paying(self) -> None:
        self.start()
        self.node.ask("pay")

    def start_former(self) -> None:
        words = [f"--{name.lower()}={value}" for name, value in self.settings().items()]
        words += ["--key-file=key", "--plaintext-off-loopback", f"--control={self.control}"]
        words += ["--found"] if self.number == 1 and not STORE else []
        self.node = Child([*self.enter, self.options.former, "run", *words])

    @property
    def control(self) -> str:
        return f"{FOLDER}/n{self.number}.sock"

    def former_owners(self) -> int:
        command = [self.options.former, "members", "--json", "--control", self.control]
        said = subprocess.run(command, capture_output=True, timeout=PATIENCE_S).stdout
        return sum(member["slots"] > 2000 for member in json.loads(said or "[]"))

    def stop(self) -> None:
        self.node.ask("halt")
        HISTORY.append(["event", f"n{self.number}", "stops"])
        self.node.process.stdin.close()
        report = self.node.answer()
        require(report == "cut off nothing", f"a shutdown has {report}")
        self.node.process.wait(PATIENCE_S)


def lines(*kinds: str) -> list[list[str]]:
    return [words[1:] for words in list(HISTORY) if words[0] in kinds]


def settle(machines: list[Machine]) -> None:
    until(lambda: all(each.node.ask("owners") == "3" for each in machines), "three owners")


def count_on(calls: int = 50) -> None:
    wanted = len(lines("add")) + calls
    until(lambda: len(lines("add")) >= wanted, "more counts")


def upgrade(machines: list[Machine]) -> None:
    """The former aloft-node hosts no entities, so calls wait until their owner is replaced."""
    (FOLDER / "key").touch(0o600)
    (FOLDER / "key").write_text(KEY)
    for machine in machines:
        machine.start_former()
        until(lambda each=machine: each.former_owners() == each.number, "the former release")
    for machine in machines:
        machine.node.process.terminate()
        machine.node.process.wait(PATIENCE_S)
        machine.start(call_limit_s=PATIENCE_S)
        settle([machine])


def deploy(machines: list[Machine]) -> None:
    for machine in machines:
        for weight in 300, 100:
            machine.node.ask("weight", weight)
            count_on()
        machine.stop()
        machine.start_paying()
        settle(machines)
    failed = lines("refused", "doubted", "unpaid")
    story = "\n".join(map(" ".join, lines("event", "refused", "doubted", "unpaid")))
    require(not failed, f"a deploy has failed {len(failed)} calls:\n{story}")
    print(f"ok  a deploy: {len(lines('add', 'arm'))} calls, and none has failed", flush=True)


def harm(fault: str, victim: Machine, machines: list[Machine]) -> None:
    """The fault lasts until the others have taken the victim's entities over, and counted on."""
    witness = random.choice([each for each in machines if each is not victim])
    if fault == "kill":
        victim.node.kill()
    elif fault == "pause":
        victim.node.process.send_signal(signal.SIGSTOP)
    else:
        ip(f"link set to{victim.number} nomaster")
    until(lambda: witness.node.ask("owners") == "2", f"a failover after a {fault}")
    count_on()
    time.sleep(random.random())
    if fault == "kill":
        victim.start_paying()
    elif fault == "pause":
        victim.node.process.send_signal(signal.SIGCONT)
    else:
        ip(f"link set to{victim.number} master hub")
    settle(machines)
    count_on()


def outage(machines: list[Machine], seconds: int) -> None:
    for machine in machines:
        machine.node.kill()
    time.sleep(seconds)
    with ThreadPoolExecutor() as starters:
        list(starters.map(Machine.start_paying, machines))
    settle(machines)
    count_on()


def calm_reading(machine: Machine, question: str) -> list:
    """The entities aren't read at one moment, so two readings in a row must agree."""
    readings = ["busy"]

    def is_calm() -> bool:
        readings.append(machine.node.ask(question))
        return readings[-1] == readings[-2] != "busy"

    until(is_calm, "the end of all outboxes and cursors")
    return json.loads(readings[-1])


def audit(machine: Machine) -> None:
    accounts = calm_reading(machine, "audit")
    money = sum(each["balance"] for each in accounts)
    require(money == 0, f"the money is off by {money}")
    paid, tried = (Counter(int(words[0]) for words in lines(kind)) for kind in ("paid", "paying"))
    for number, account in enumerate(accounts):
        require(account["faults"] == 0, f"{number} has got a transfer twice, or out of order")
        arrived = [each["received"][number] for each in accounts]
        require(account["sent"] == arrived, f"{number} has sent {account['sent']}, not {arrived}")
        require(paid[number] <= sum(arrived) <= tried[number], f"{number} has made {sum(arrived)}")
    made = sum(sum(each["sent"]) for each in accounts)
    print(f"ok  {made} transfers have arrived once and in order, and no cursor is left")


def audit_orders(machine: Machine) -> None:
    orders, sales = calm_reading(machine, "orders")
    keys = {tuple(words) for words in lines("asked", "charged")}
    require(sorted(name for name, _ in keys) == sorted(orders), "an order hasn't just one key")
    require(all(name in orders for (name,) in lines("placed")), "an order that was placed is lost")
    charged = {tuple(words) for words in lines("charged")}
    for name, order in orders.items():
        is_over = order["status"] in ("confirmed", "lapsed", "abandoned")
        require(is_over and order["results"] == 1, f"the order {name} is {order}")
        is_paid = (name, order["key"]) in charged
        require(is_paid == (order["status"] == "confirmed"), f"the order {name} is {order}")
    ends = Counter(order["status"] for order in orders.values())
    require(sales == ends["confirmed"] > 0, f"{ends} have led to {sales} events")
    print(f"ok  {len(orders)} orders have one key and one result each: {dict(ends)}")


def greatest(*kinds: str) -> Counter[str]:
    found: Counter[str] = Counter()
    for name, count in lines(*kinds):
        found[name] = max(found[name], int(count))
    return found


def judge(machines: list[Machine]) -> None:
    for machine in machines:
        machine.node.ask("halt")
    seen = len(lines("alarm"))
    # Sooner than the owner's slow round through all slots would find a forgotten one.
    until(lambda: greatest("arm") <= greatest("alarm"), "the alarms", 30)
    until(lambda: ["singleton", "1"] in lines("alarm")[seen:], "the singleton", 30)
    given = Counter(map(tuple, lines("add", "arm")))
    require(max(given.values()) == 1, f"a count was given out twice: {given.most_common(1)}")
    possible = Counter(words[0] for words in lines("begin"))
    possible.subtract(words[0] for words in lines("refused"))
    for name, least in greatest("add", "arm").items():
        count = int(machines[0].node.ask("read", name))
        require(count >= least, f"{name} has gone back from {least} to {count}")
        require(count <= possible[name], f"{name} has {count} after {possible[name]} calls")
    doubted = Counter(words[1] for words in lines("doubted"))
    print(
        f"ok  {len(given)} counts and {len(lines('alarm'))} alarms; {len(lines('refused'))} calls"
        f" refused, {doubted['plain']} uncertain without a key and {doubted['keyed']} with one"
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("probe", type=os.path.abspath)
    parser.add_argument("--former", type=os.path.abspath, help="an earlier release's aloft-node")
    parser.add_argument("--count", type=int, default=12, help="the number of faults")
    parser.add_argument("--outage", type=int, default=5, help="its seconds")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--timing", default="relaxed")
    options = parser.parse_args()
    random.seed(options.seed)
    routes = subprocess.check_output(["ip", "route"], timeout=PATIENCE_S)
    require(not routes, "this changes the network: run it by script/chaos entities")
    ip("link add hub up type bridge")
    machines = [Machine(number, options) for number in (1, 2, 3)]
    if options.former:
        upgrade(machines)
    else:
        for machine in machines:
            machine.start()
    settle(machines)
    machines[0].node.ask("arm", "singleton")
    for machine in machines:
        machine.node.ask("pay")
    deploy(machines)
    for number in range(options.count):
        harm(("pause", "partition", "kill")[number % 3], random.choice(machines), machines)
    outage(machines, options.outage)
    judge(machines)
    audit(machines[0])
    audit_orders(machines[0])


if __name__ == "__main__":
    main()
