"""outages.py PRODUCTS: the libpq pools of POOLS.md behind a firewall. See `script/check pools`.

The page's programs get another main function, which runs each line of its input as a query. Both
use one PostgreSQL server, whose packets nftables drops in the test's own network namespace.
"""

import os
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from pathlib import Path

from processes import ROOT
from programs import PATIENCE_S, Program, build_c, must, programs_of
from samples import run, swift_flags

OUTAGE_S: int = 20
RECOVERY_S_MAX: int = 2
URL: str = "hostaddr=127.0.0.1 user=aloft dbname=postgres sslmode=disable gssencmode=disable"

C_MAIN: str = """
static void tell(request *r, PGresult *result) {
  printf("%s %s", result ? "ok" : "failed", r->sql);
  fflush(stdout);
  free(r);
}

int main(void) {
  char line[256];
  if (start()) return 1;
  while (fgets(line, sizeof line, stdin)) {
    request *r = malloc(sizeof *r + sizeof line);
    *r = (request){strcpy((char *)(r + 1), line), tell};
    if (aloft_execute(runtime, 0, query, r)) return 1;
  }
  aloft_runtime_shutdown(runtime, 5000, NULL, NULL);
  aloft_runtime_wait(runtime);
  aloft_pool_destroy(pool, 0, NULL, NULL);
  return aloft_runtime_destroy(runtime);
}
"""
SWIFT_MAIN: str = """
@main
struct Lines {
  static func main() async throws {
    let runtime = try Runtime()
    let pool = try Queries.makePool(runtime)
    while let line = readLine() {
      Task.detached {
        let value = try? await pool.withLease { try await $0.value(of: line) }
        let text = "\\(value == nil ? "failed" : "ok") \\(line)\\n"
        write(1, text, text.utf8.count)
      }
    }
    await runtime.shutdown(within: .seconds(5))
  }
}
"""


def build(products: Path, folder: Path) -> dict[str, Path]:
    page = ROOT / "docs/guides/POOLS.md"
    code = {program.file.suffix: program.code for program in programs_of(page, 0)}
    in_c = code[".c"].replace("int main(", "int page_main(") + C_MAIN
    (folder / "Lines.swift").write_text(code[".swift"].replace("@main\n", "") + SWIFT_MAIN)
    (folder / "module.modulemap").write_text(code[".modulemap"])
    # That library has the module Aloft, too, so nothing is linked again.
    command = ["nice", "swiftc", "-parse-as-library", "-swift-version", "6", "-gnone", "-I", folder]
    command += [*swift_flags(products, folder), folder / "Lines.swift", "-o", folder / "swift"]
    command += ["-L", products, "-lAloftC", "-Xlinker", f"-rpath={products}"]
    must(run(command), "the program in Swift")
    return {
        "C": build_c(Program(page, Path("lines.c"), in_c), products, folder),
        "Swift": folder / "swift",
    }


class Service:
    """One of the programs, and for each request's number whether it succeeded, and when."""

    def __init__(self, name: str, program: Path) -> None:
        self.name = name
        self.sent = 0
        self.answers: dict[int, tuple[bool, float]] = {}
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        env = os.environ | {"DATABASE_URL": URL}
        self.process = subprocess.Popen([program], env=env, text=True, bufsize=1, **pipes)
        threading.Thread(target=self.read, daemon=True).start()

    def read(self) -> None:
        for words in map(str.split, self.process.stdout):
            self.answers[int(words[-1])] = (words[0] == "ok", time.monotonic())

    def ask(self, value: str) -> None:
        self.process.stdin.write(f"select {value}, {self.sent}\n")
        self.sent += 1

    def failures(self, first: int) -> int:
        wait(lambda: len(self.answers) == self.sent, f"all answers in {self.name}")
        return sum(not self.answers[number][0] for number in range(first, self.sent))

    def count(self, folder: str) -> int:
        return len(os.listdir(f"/proc/{self.process.pid}/{folder}"))


def wait(condition: Callable[[], bool], subject: str) -> None:
    deadline = time.monotonic() + PATIENCE_S
    while not condition():
        must("it takes too long" if time.monotonic() > deadline else "", subject)
        time.sleep(0.05)


def judge(is_right: bool, text: str) -> None:
    if not is_right:
        raise SystemExit(f"FAILED: {text}")
    print(f"ok  {text}", flush=True)


def drop(chain: str, ports: set[int]) -> None:
    """On arrival, so that the sender learns nothing. Without ports the chain lets all pass."""
    rules = [f"add chain inet pools {chain} {{ type filter hook input priority 0; }}"]
    rules.append(f"flush chain inet pools {chain}")
    for port in ports:
        rules += [f"add rule inet pools {chain} tcp {side}port {port} drop" for side in "sd"]
    text = "\n".join(["add table inet pools", *rules, ""])
    subprocess.run(["/usr/sbin/nft", "-f", "-"], input=text, text=True, check=True, timeout=60)


def client_ports() -> set[int]:
    rows = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:]]
    return {int(r[1][-4:], 16) for r in rows if r[2].endswith(f":{5432:04X}") and r[3] == "01"}


def load(services: list[Service], count: int, pause_s: float, value: str = "1") -> None:
    for _ in range(count):
        for service in services:
            service.ask(value)
        time.sleep(pause_s)


def forget_idle_connections(services: list[Service]) -> None:
    def is_full() -> bool:
        load(services, 4, 0, "pg_sleep(0.3)")
        for service in services:
            service.failures(0)
        return len(client_ports()) == 4 * len(services)

    wait(is_full, "four connections in each pool")
    time.sleep(1.5)
    first = services[0].sent
    drop("forgotten", client_ports())
    # The pauses have the pool check each slot again.
    for _ in range(4):
        load(services, 6, 0.02, "pg_sleep(0.1)")
        time.sleep(1.5)
    for s in services:
        failed = s.failures(first)
        judge(not failed, f"{s.name}: {failed} of {s.sent - first} fail on forgotten connections")


def cut_off(services: list[Service]) -> None:
    before = [(service.count("task"), service.count("fd")) for service in services]
    begun = services[0].sent
    drop("outage", {5432})
    load(services, 5 * OUTAGE_S, 0.2)
    for s, (threads, files) in zip(services, before, strict=True):
        more = (s.count("task") - threads, s.count("fd") - files)
        # Retries have five ranks within `openMax`, and one may be on its way out.
        is_bounded = more[0] <= (0 if s.name == "C" else os.cpu_count()) and more[1] <= 6
        judge(is_bounded, f"{s.name}: the outage adds {more[0]} threads, {more[1]} descriptors")
    first = services[0].sent
    drop("outage", set())
    returned = time.monotonic()
    load(services, 15, 0.2)
    for s in services:
        judge(s.failures(begun) > 0 and not s.failures(first), f"{s.name}: only the outage fails")
        took = s.answers[first][1] - returned
        judge(took < RECOVERY_S_MAX, f"{s.name}: the next request is answered after {took:.2f} s")


def main() -> None:
    if "198.51.100.77" not in subprocess.check_output(["ip", "address", "show", "lo"], text=True):
        raise SystemExit("FAILED: this changes the firewall, so run it by script/check pools")
    with tempfile.TemporaryDirectory() as folder:
        programs = build(Path(sys.argv[1]).resolve(), Path(folder))
        services = [Service(name, program) for name, program in programs.items()]
        try:
            forget_idle_connections(services)
            cut_off(services)
            for service in services:
                service.process.stdin.close()
                judge(service.process.wait(PATIENCE_S) == 0, f"{service.name}: it ends cleanly")
        finally:
            for service in services:
                service.process.kill()


if __name__ == "__main__":
    main()
