"""runbooks.py PROGRAMS FOLDER: the commands of BACKUP.md and of OPERATING.md's upgrade.

script/parts/check-runbooks gives this namespaces of its own. A machine is a root directory in
FOLDER with the files of packaging/deb. A block of commands that no story runs fails the check.
"""

import re
import secrets
import shutil
import subprocess
import sys
from pathlib import Path

from harness import PATIENCE_S, ROOT, Client, Wrong, compile_client, member_rows, until, voters

PACKAGE = ROOT / "packaging/deb"
STAND_INS = {
    "systemctl": Path(__file__).with_name("systemctl").read_text(),
    # The new version is the one that is installed already: upgrade.py has two.
    "apt": '#!/bin/sh\n[ "$1" = install ] && [ -f "$2" ] && exec /postinst configure\n',
    "ssh": '#!/bin/sh\ncd /backups/elsewhere && exec sh -c "$2"\n',
}


class Page:
    def __init__(self, name, section=""):
        """The whole page, or its section with this title."""
        self.name, self.text = name, (ROOT / "docs/operating" / name).read_text()
        if section:
            self.text = self.text.split(f"\n## {section}\n")[1].split("\n## ")[0]
        self.blocks = re.findall(r"^ *```\w*\n(.*?)^ *```$", self.text, re.M | re.S)
        self.unused = set(self.blocks)

    def block(self, pattern):
        """The first block of commands that has this in it."""
        for block in self.blocks:
            if re.search(pattern, block, re.M):
                self.unused.discard(block)
                return block
        raise Wrong(f"{self.name} has no commands with `{pattern}`")


class Machine:
    def __init__(self, name, port, folder, programs):
        self.name, self.root = name, folder / name / "root"
        self.address, self.door = f"127.0.0.1:{port}", f"127.0.0.1:{port + 100}"
        for part in "root", "written", "scratch":
            (folder / name / part).mkdir(parents=True)
        layers = f"lowerdir=/,upperdir={folder}/{name}/written,workdir={folder}/{name}/scratch"
        mount("-t", "overlay", "none", self.root, "-o", layers)
        mount("-t", "proc", "none", self.path("/proc"))
        mount("--bind", "/dev", self.path("/dev"))
        mount("-t", "tmpfs", "none", self.path("/run"), "-o", "mode=755")
        # Whatever this machine has of the package isn't seen.
        self.run("rm -rf /etc/aloft-node /var/lib/aloft-node* /usr/bin/aloft-node /backups")
        self.run("mkdir -p /backups /usr/share/aloft-node /lib/systemd/system /stand-ins")
        mount("--bind", folder / "backups", self.path("/backups"))
        self.write("/usr/bin/aloft-node", "")
        mount("--bind", "-o", "ro", programs / "aloft-node", self.path("/usr/bin/aloft-node"))
        self.write("/aloft-node_1_amd64.deb", "")
        self.write("/postinst", (PACKAGE / "postinst").read_text(), 0o755)
        for file, place in [
            ("node.conf", "/usr/share/aloft-node"),
            ("aloft-node.service", "/lib/systemd/system"),
        ]:
            self.run(f"cat > {place}/{file}", (PACKAGE / file).read_text())
        for program, text in STAND_INS.items():
            self.write(f"/stand-ins/{program}", text, 0o755)
        self.run("/postinst configure && chown aloft-node /backups")

    def path(self, path):
        return self.root / path.lstrip("/")

    def write(self, path, text, mode=0o644):
        self.path(path).write_text(text)
        self.path(path).chmod(mode)

    def run(self, commands, given="", user="root"):
        words = ["chroot", f"--userspec={user}:{user}", self.root]
        done = subprocess.run(
            [*words, "bash", "-euo", "pipefail", "-c", commands],
            env={"PATH": "/stand-ins:/usr/sbin:/usr/bin:/sbin:/bin"},
            input=given,
            capture_output=True,
            text=True,
            timeout=PATIENCE_S,
        )
        if done.returncode:
            raise Wrong(f"on {self.name}, status {done.returncode} of\n{commands}\n{done.stderr}")
        return done.stdout + done.stderr

    def configure(self, key, seeds):
        """Only what differs between machines is changed in the package's options."""
        self.run("install -m 640 -g aloft-node /dev/stdin /etc/aloft-node/key", key)
        # As on real machines it isn't on loopback, although only loopback is in this network.
        listen = self.address.replace("127.0.0.1", "0.0.0.0")
        own = {"name": self.name, "listen": listen, "session-listen": self.door}
        own |= {"seeds": seeds} if seeds else {}
        lines = (PACKAGE / "node.conf").read_text().splitlines()
        lines = [line for line in lines if line.partition(" ")[0] not in own]
        lines += [f"{option} = {value}" for option, value in own.items()]
        self.run("cat > /etc/aloft-node/node.conf", "\n".join(lines) + "\n")

    def lose_disk(self):
        self.run("systemctl kill aloft-node; rm -rf /var/lib/aloft-node*")


def mount(*words):
    subprocess.run(["mount", *words], check=True)


class Stories:
    """Each begins and ends with three voters that have all of `sessions`."""

    def __init__(self, programs, folder):
        self.backup = Page("BACKUP.md")
        self.upgrading = Page("OPERATING.md", "Upgrading a cluster")
        self.backups, self.sessions = folder / "backups", {}
        (self.backups / "elsewhere").mkdir(parents=True)
        self.client = compile_client(programs, folder)
        self.machines = [Machine(name, 7001 + i, folder, programs) for i, name in enumerate("abc")]

    def tell(self, what):
        print(f"ok  {what}: {len(self.sessions)} sessions are there", flush=True)

    def wait_until_whole(self):
        def is_whole():
            return all(len(voters(m.run("aloft-node members"))) == 3 for m in self.machines)

        until("all are up and vote", is_whole)

    def wait_for_state(self, name, state):
        def has_state():
            rows = member_rows(self.machines[0].run("aloft-node members"))
            return any((row["name"], row["state"]) == (name, state) for row in rows)

        until(f"{name} is {state}", has_state)

    def start(self, machines):
        for machine in machines:
            machine.run("systemctl start aloft-node")
        self.wait_until_whole()

    def connect(self, machine):
        return Client(self.client, [machine.door], self.token)

    def add_sessions(self):
        for machine in self.machines:
            with self.connect(machine) as client:
                for _ in range(10):
                    state = secrets.token_bytes(50)
                    self.sessions[client.create(state)] = state

    def verify(self, machines):
        for machine in machines:
            with self.connect(machine) as client:
                for session, state in self.sessions.items():
                    if (found := client.read(session)) != (0, state):
                        raise Wrong(f"{machine.name} answers {found} for the session {session}")

    def found(self):
        key, first = secrets.token_hex(32), self.machines[0]
        for machine in self.machines:
            others = ",".join(m.address for m in self.machines if m is not machine)
            machine.configure(key, others)
        first.run(Page("OPERATING.md").block("^aloft-node init"))
        self.start(self.machines)
        token = "aloft-node token --principal ann --key-file /etc/aloft-node/key"
        self.token = first.run(token).strip()
        self.add_sessions()

    def upgrade(self):
        for machine in reversed(self.machines):
            machine.run(self.upgrading.block("apt install"))
            self.wait_until_whole()
        for command in re.findall(r"`(aloft-node [^`]+)`", self.upgrading.text):
            self.machines[0].run(command)
        self.verify(self.machines)
        self.tell("upgraded")

    def take_backups(self):
        """The files that the command, its variant with a pipe, and cron have made."""
        machine, block = self.machines[1], self.backup.block("^aloft-node backup")
        machine.run(block)
        machine.run(block.partition("# or:")[2])
        *_, user, command = self.backup.block(r"\* \*").split(maxsplit=6)
        if re.search(r"(?<!\\)%", command):
            raise Wrong(f"cron ends a command at a % without a backslash: {command}")
        if said := machine.run(command.replace("\\%", "%"), user=user):
            raise Wrong(f"cron would send a mail: {said}")
        files = sorted(path for path in self.backups.rglob("*") if path.is_file())
        if len(files) != 3:
            raise Wrong(f"three commands have made these backups: {files}")
        return files

    def restore(self):
        """From each of the backups in turn, on another machine each time."""
        files = self.take_backups()
        usual = self.backups / "sessions"
        for file, machine in zip(sorted(files, key=usual.__ne__), self.machines, strict=True):
            for each in self.machines:
                each.lose_disk()
            if file != usual:
                shutil.copyfile(file, usual)
            machine.run(self.backup.block("^aloft-node restore .*$"))
            self.start(self.machines)
            self.verify(self.machines)
            self.tell(f"{file.relative_to(self.backups)} restored on {machine.name}")

    def recover(self):
        self.add_sessions()
        self.verify(self.machines)
        # A write that a minority lacks may be lost; the leader lacks none.
        status = self.machines[0].run("aloft-node status")
        survivor = next(m for m in self.machines if f"\nleader {m.name}\n" in status)
        for machine in self.machines:
            if machine is not survivor:
                machine.lose_disk()
        survivor.run(self.backup.block("^aloft-node recover .*$"))
        self.start(self.machines)
        self.verify(self.machines)
        self.tell(f"recovered on {survivor.name}")

    def replace(self):
        """The first row of the page's table: a machine is lost, and one of another name joins."""
        row = re.search(r"^\| a minority of the nodes is gone .*", self.backup.text, re.M)[0]
        flag, forget, _, state = re.findall(r"`([^`]+)`", row)
        first, _, machine = self.machines
        machine.lose_disk()
        lost, machine.name = machine.name, "d"
        self.wait_for_state(lost, "down")
        machine.configure(first.run("cat /etc/aloft-node/key"), first.address)
        machine.run("cat >> /etc/aloft-node/node.conf", f"{flag.lstrip('-')} = true\n")
        machine.run("systemctl start aloft-node")
        first.run(forget.replace("NAME", lost))
        self.wait_until_whole()
        self.wait_for_state(lost, state)
        self.verify(self.machines)
        self.tell(f"{lost} replaced")

    def run(self):
        self.found()
        self.upgrade()
        self.restore()
        self.recover()
        self.replace()
        for page in self.backup, self.upgrading:
            for block in page.unused:
                raise Wrong(f"no story runs these commands of {page.name}:\n{block}")

    def show_logs(self):
        for machine in self.machines:
            if (log := machine.path("/run/service.log")).exists():
                for line in log.read_text(errors="replace").splitlines()[-8:]:
                    print(f"{machine.name}: {line}", file=sys.stderr)


def main(programs, folder):
    mount("-t", "tmpfs", "none", folder)
    stories = Stories(programs, folder)
    try:
        stories.run()
    except (Wrong, subprocess.TimeoutExpired) as wrong:
        stories.show_logs()
        sys.exit(f"FAILED: {wrong}")


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]))
