"""Databases at the server of script/parts/with-postgres, and nodes that keep a cluster in one."""

import os
import secrets
import signal
import subprocess
import sys
from pathlib import Path

import data
from servers import PATIENCE_S, until


def run(program: str, *words: str, text: str = "") -> str:
    path = Path(os.environ.get("ALOFT_POSTGRES_BIN", ""), program)
    done = subprocess.run(
        [path, *words], input=text, capture_output=True, text=True, timeout=PATIENCE_S
    )
    if done.returncode:
        sys.exit(f"{program}: {done.stderr[:1000]}")
    return done.stdout


def sql(store: str, text: str) -> str:
    return run("psql", "-XAtq", "-v", "ON_ERROR_STOP=1", store, text=text).strip()


def create_database() -> str:
    """Returns the connection string of an empty database that an ordinary role owns."""
    server = os.environ.get("ALOFT_TEST_STORE")
    if not server:
        sys.exit("ALOFT_TEST_STORE is not set: run this with script/parts/with-postgres")
    name = f"kept_{secrets.token_hex(4)}"
    sql(server, f"create role {name} login; create database {name} owner {name}")
    return f"{server}&user={name}&dbname={name}"


class StoreNodes(data.Nodes):
    """The nodes of one cluster, in a new database."""

    def __init__(self, built: str, directory: Path, size: str) -> None:
        self.store = create_database()
        super().__init__(built, directory, size, "--store", self.store, "--store-replicated")

    def identity(self, node: str, seeds: list[str]) -> list[str]:
        """Each process is a new member, and finds the others in the database."""
        return ["--name", f"{node}-{secrets.token_hex(4)}"]

    def replace_all(self) -> None:
        for node in self.ports:
            self.stop(node, signal.SIGKILL if node == "b" else signal.SIGTERM)
            self.start(node)
            self.wait(node)

    def age(self) -> None:
        """Replaces nodes until they have stored images, and the log of members has a snapshot."""

        def has_aged() -> bool:
            self.replace_all()
            return sql(self.store, "select index from keep.snapshot") != "0"

        if not any(has_aged() for _ in range(200)):
            sys.exit("the log of members has no snapshot after 200 rounds of new nodes")

    def dump_during_takeover(self, path: Path) -> None:
        """Kills a node, and dumps the database before its successors have stored images."""
        self.stop("b", signal.SIGKILL)
        sealed = "select 1 from keep.journal join keep.heads using (stream) where sealed notnull"
        until("a stream is sealed", lambda: sql(self.store, sealed))
        lines = run("pg_dump", "--no-owner", self.store).splitlines(keepends=True)
        # Older versions of psql don't know these commands.
        guards = ("\\restrict", "\\unrestrict")
        path.write_text("".join(line for line in lines if not line.startswith(guards)))
