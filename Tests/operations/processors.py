"""processors.py ARM64 X86_64: three nodes lose nothing, on either processor or on both.

ARM64 and X86_64 are folders with aloft-node. The cluster begins on arm64. Each node in turn is
killed and comes back on x86-64 with the same directory, and then the leader returns to arm64.
The client is on x86-64. script/parts/check-arm gives this an emulator and a network of its own.
"""

import sys
import tempfile
from pathlib import Path

from harness import Client, Wrong, compile_client, until
from upgrade import DOORS, PORTS, Cluster, Writer

SESSIONS_A_STEP, WRITES_A_STEP = 8, 4
# In the header of an ELF file.
MACHINES = {"arm64": 183, "x86-64": 62}


def require_processor(programs, name):
    with open(programs / "aloft-node", "rb") as program:
        if int.from_bytes(program.read(20)[18:], "little") != MACHINES[name]:
            raise Wrong(f"{programs}/aloft-node is not for {name}")


def write_and_verify(writer, client):
    """Makes more sessions, writes to all until that is acknowledged, and reads them."""
    for _ in range(SESSIONS_A_STEP):
        writer.sessions[client.create()] = ([], set())

    def write(session):
        before = writer.acknowledged
        writer.write(client, session, writer.acknowledged + writer.failed)
        return writer.acknowledged > before

    for session in writer.sessions:
        for _ in range(WRITES_A_STEP):
            until("a write", lambda session=session: write(session))
        until("a read", lambda session=session: writer.verify(client, session))


def run(cluster, program, arm64, x86_64):
    for name in PORTS:
        cluster.start(name, arm64)
    cluster.wait_until_whole()
    writer = Writer()
    with Client(program, DOORS, cluster.token()) as client:

        def replace(name, programs):
            process = cluster.processes.pop(name)
            process.kill()
            process.wait()
            write_and_verify(writer, client)
            cluster.start(name, programs)
            cluster.wait_until_whole()
            write_and_verify(writer, client)

        write_and_verify(writer, client)
        leader = cluster.leader()
        for name in sorted(PORTS, key=lambda name: name != leader):
            replace(name, x86_64)
        replace(cluster.leader(), arm64)
    print(
        f"ok  {writer.acknowledged} writes to {len(writer.sessions)} sessions "
        f"acknowledged through 4 kills, 0 lost, doubled or stale; {writer.failed} failed"
    )


def main(arm64, x86_64):
    with tempfile.TemporaryDirectory() as folder:
        # The emulator pauses while it translates code.
        cluster = Cluster(Path(folder), timing="relaxed")
        try:
            require_processor(arm64, "arm64")
            require_processor(x86_64, "x86-64")
            run(cluster, compile_client(x86_64, Path(folder)), arm64, x86_64)
        except Wrong as wrong:
            cluster.show_logs()
            sys.exit(f"FAILED: {wrong}")
        finally:
            cluster.kill_all()


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(Path(sys.argv[1]), Path(sys.argv[2]))
