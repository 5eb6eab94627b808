"""Effects, events, timers with IDs and resumable flushes, which two hosts have left unfinished.

effects.py make BUILT OUT.tar.xz     makes them with the build in BUILT, by format8.py's makers
effects.py host BUILT FOLDER         compiles FOLDER/effect-host with the modules in BUILT
effects.py check FOLDER IN.tar.xz    opens, recovers and restores copies in entities.py's ways, with
                                     the effect-host, aloft-node and libAloftNodeC.so in FOLDER
`make` and `check` run under script/parts/with-postgres, and `check` with its database under
clock.py. The host is compiled before that, so that the archive's keys don't expire meanwhile.

The early host has left in order, and its data is in a snapshot or in images. The late one was
killed, and its data is in the log or in the journal. Nodes listen on 127.83.0.1, at the 130 ports
from a release's first one on, which are part of the data.
"""

import os
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import data
import entities
import format5
import format7
import format8
import logins
import postgres
import typed
from member import Fact, must, now_ms
from servers import PATIENCE_S, until

# By the folders of their archives.
RELEASES: dict[str, logins.Release] = {
    "fa0cd23": logins.Release(19701, 8),
    "format9": logins.Release(18701, 9),
}
HOST: str = "effect-host"
SOURCES: list[str] = ["EffectHost.swift", "EffectKinds.swift"]


def compile_host(built: str, folder: str) -> None:
    typed.compile_program(Path(built), SOURCES, Path(folder, HOST))


def join_host(nodes: data.Nodes, programs: logins.Programs) -> data.Sessions:
    host = str(Path(programs.member).with_name(HOST))
    return logins.join(nodes, programs._replace(member=host), 65535)


class Maker(format7.Maker):
    def client(self) -> data.Sessions:
        client = data.Sessions(self.programs.member, [])
        must(client("client", self.listed["token"], self.nodes.doors()[0]))
        return client

    def fill_first_table(self, client: data.Sessions) -> None:
        """The journal goes on in one of the tables that revision 3 of the schema has added."""
        later = "select 1 from keep.journal where tableoid <> 'keep.journal'::regclass limit 1"
        ballast = must(client("make", "-", 0, 0, 0, "-"))[0]

        def write() -> str:
            must(client("bulk", ballast, 16))
            return postgres.sql(self.nodes.store, later)

        until("the journal uses another table", write)
        must(client("close", ballast))

    def make_unfinished(self, round: str, profile: str, in_step: Callable) -> data.Sessions:
        in_step()
        host, listed = join_host(self.nodes, self.programs), self.listed["entities"]
        for kind in f"box-{round}", f"order-{round}", profile:
            must(host("host", kind))
        listed += self.promises(host, round, format8.effects, format8.events, format8.timers)
        # Keys last for two minutes, and one time of day has to fit all clusters.
        in_step()
        listed += self.promises(host, round, format8.profiles, format8.keys, format8.flushes)
        return host

    def make(self, in_step: Callable) -> dict:
        if self.has_store:
            self.fill_first_table(self.client())
        host = self.make_unfinished("early", "profile", in_step)
        must(host("leave"))
        host.close()
        self.remove("member-*")
        if self.is_one:
            self.make_snapshot(self.client())
        elif self.has_store:
            self.nodes.replace_all()
            until("images", lambda: postgres.sql(self.nodes.store, "select 1 from keep.images"))
        self.kill(self.make_unfinished("late", "lean-profile", in_step))
        return self.end()


def compare(
    nodes: data.Nodes, programs: logins.Programs, listed: dict, is_new: bool
) -> Iterator[Fact]:
    host, promises = join_host(nodes, programs), listed["entities"]

    def compare_now(when: str) -> list[Fact]:
        return list(format5.compare(host, [each for each in promises if each[3] == when], is_new))

    def compare_in_the_end(when: str) -> list[Fact]:
        end = time.monotonic() + PATIENCE_S
        while any(facts := compare_now(when)) and time.monotonic() < end:
            time.sleep(0.5)
        return facts

    yield from compare_now("stored")
    must(host("host", "lean-profile"))
    for round in format8.ROUNDS:
        for kind in "box", "order":
            must(host("host", f"{kind}-{round}"))
    for promise in (each for each in promises if each[3].isdigit()):
        if now_ms() > int(promise[3]) + entities.KEYS_MS:
            entities.outdated.append(promise)
        else:
            yield from format5.compare(host, [promise], is_new)
    yield from compare_in_the_end("settled")
    yield from compare_now("step")
    yield from compare_in_the_end("final")
    count = format8.ATTEMPTS_LEFT * len(format8.ROUNDS)
    promise = ["no finished effect runs again", "attempts", f"0 {count}"]
    yield from format5.compare(host, [promise], is_new)
    host.process.kill()


def main(action: str, built: str, archive: str) -> None:
    with tempfile.TemporaryDirectory() as tools:
        programs = logins.compile_programs(RELEASES[Path(archive).parent.name], built, tools)
        if action == "make":
            compile_host(built, tools)
            os.environ["ALOFT_MAKES_ARCHIVE"] = "1"
            format7.make(Maker, programs, archive)
        else:
            Path(tools, HOST).symlink_to(Path(built, HOST))
            print(entities.check(programs, archive, list(entities.WAYS), compare))


if __name__ == "__main__":
    if len(sys.argv) != 4 or sys.argv[1] not in ("make", "host", "check"):
        sys.exit(__doc__)
    if sys.argv[1] == "host":
        compile_host(*map(os.path.abspath, sys.argv[2:]))
        print("compiled")
    else:
        main(sys.argv[1], *map(os.path.abspath, sys.argv[2:]))
