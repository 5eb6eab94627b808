"""Runs the drawn programs on a new build and on releases, and reports what is steadily worse.

Programs mostly wait, so many run side by side. One with a fault runs again on all builds, and the
fault counts only if it is there in each round.
"""

import argparse
import os
import resource
import shlex
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import judge
import known
from builds import Build, compile_c, compile_swift
from programs import Program, draw

ROUNDS = 5
SIDE_BY_SIDE = 96
SECONDS_MAX = 90
UNFINISHED = ("wrong", "the program doesn't finish")

starting = threading.Lock()


def run(program: Program, build: Build) -> judge.Transcript:
    # Only a start takes much of a processor, so starts are spread.
    with starting:
        time.sleep(0.03)
    environment = {"LD_LIBRARY_PATH": str(build.folder), "SWIFT_BACKTRACE": "enable=no"}
    command = [build.binaries[program.language], *program.arguments()]
    # A pipe would stay open in a worker process that is left.
    with tempfile.TemporaryDirectory() as folder, open(Path(folder, "transcript"), "w+") as file:
        streams = {"stdin": subprocess.DEVNULL, "stdout": file, "stderr": subprocess.DEVNULL}
        try:
            ended = subprocess.run(
                command, cwd=folder, env=environment, timeout=SECONDS_MAX, **streams
            )
            has_finished = ended.returncode == 0
        except subprocess.TimeoutExpired:
            has_finished = False
        file.seek(0)
        transcript = judge.parse(file.read())
    return transcript if has_finished else transcript | {UNFINISHED: 1}


def examine(program: Program, builds: list[Build]) -> tuple[set, set[str], list[judge.Transcript]]:
    """The steady faults, the known breaks, and each build's last transcript."""
    rounds, breaks = [], set()
    with ThreadPoolExecutor(len(builds)) as pool:
        while len(rounds) < ROUNDS and (not rounds or judge.steady(rounds)):
            new, *olds = pool.map(lambda build: run(program, build), builds)
            releases = {build.name: old for build, old in zip(builds[1:], olds, strict=True)}
            names = {f: known.name(program, f, releases) for f in judge.faults(new, releases)}
            rounds.append({fault for fault, name in names.items() if name is None})
            breaks.update(filter(None, names.values()))
    return judge.steady(rounds), breaks, [new, *olds]


def show(program: Program, builds: list[Build], transcripts: list, is_whole: bool) -> None:
    for words in program.words:
        print(f"    {words}")
    for key in sorted(set().union(*transcripts), key=lambda key: (-judge.GRAVITY[key[0]], key)):
        values = [transcript.get(key, 0) for transcript in transcripts]
        if is_whole or len(set(values)) > 1:
            texts = [value if isinstance(value, str) else f"{value:g}" for value in values]
            each = " | ".join(f"{b.name}: {text}" for b, text in zip(builds, texts, strict=True))
            print(f"  {key[0]:5} {key[1]} -> {each}")


def prepare(options: argparse.Namespace, programs: list[Program], work: Path) -> list[Build]:
    names = ["new", "old", "older"]
    builds = [Build(names[i], folder.resolve()) for i, folder in enumerate(options.builds)]
    languages = {program.language for program in programs}
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        jobs = [pool.submit(compile_c, builds, work)] if "C" in languages else []
        if "Swift" in languages:
            jobs += [pool.submit(compile_swift, build, work) for build in builds]
        for job in jobs:
            job.result()
    return builds


def compare(options: argparse.Namespace, work: Path) -> int:
    seeds = options.seed or range(1, options.seeds + 1)
    programs = [p for p in map(draw, seeds) if p.language == "C" or not options.c_only]
    if not programs:
        sys.exit("transcripts: these seeds draw no program")
    builds = prepare(options, programs, work)
    folders = shlex.join(str(build.folder) for build in builds)
    failed, drawn, finished = 0, Counter(program.kind for program in programs), Counter()
    unseen = set(drawn) if options.expects_known else set()
    seeds_by_break = {name: [] for name in known.BREAKS}
    with ThreadPoolExecutor(SIDE_BY_SIDE // len(builds)) as pool:
        results = pool.map(lambda program: examine(program, builds), programs)
        for program, (faults, breaks, transcripts) in zip(programs, results, strict=True):
            finished[program.kind] += all(UNFINISHED not in t for t in transcripts[1:])
            failed += bool(faults)
            for name in breaks:
                seeds_by_break[name].append(str(program.seed))
            between = judge.faults(transcripts[1], {"older": transcripts[-1]})
            if any(fault.kind in ("wrong", "lost") for fault in between):
                unseen.discard(program.kind)
            if not faults and not options.seed:
                continue
            print(f"{'FAILED' if faults else 'passed'}: seed {program.seed}, {program.kind}")
            for release, kind, subject in sorted(fault[:3] for fault in faults):
                print(f"  worse than the {release} build: {kind}, {subject}")
            show(program, builds, transcripts, is_whole=bool(options.seed))
            print(f"  script/check behaviour --seed {program.seed} {folders}", flush=True)
    # A program that fails on a release excuses everything.
    idle = [kind for kind in drawn if finished[kind] < 0.9 * drawn[kind]]
    for kind in idle:
        print(f"FAILED: only {finished[kind]} of {drawn[kind]} '{kind}' finish on the releases")
    for kind in sorted(unseen):
        print(f"FAILED: no '{kind}' shows the faults that the old build has and the older lacks")
    mended = [name for name, seen in seeds_by_break.items() if options.expects_known and not seen]
    for name, seen in seeds_by_break.items():
        if seen:
            print(f"KNOWN BREAK: {name}; seeds: {', '.join(seen)}")
    for name in mended:
        print(f"FAILED: no program shows what known.py lists: {name}")
    kinds = ", ".join(f"{count} {kind}" for kind, count in drawn.items())
    print(f"transcripts: {len(programs)} programs ({kinds}), {failed} with a finding")
    return 1 if failed or idle or unseen or mended else 0


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("builds", nargs="+", type=Path, help="the new one, and one or two old ones")
    parser.add_argument("--seeds", type=int, default=400, help="how many, from 1 on")
    parser.add_argument("--seed", type=int, action="append", help="shows this one's transcripts")
    parser.add_argument("--c-only", action="store_true", help="for builds without Swift modules")
    parser.add_argument(
        "--expects-known", action="store_true", help="known faults, old and new, must show"
    )
    options = parser.parse_args()
    if len(options.builds) not in (2, 3):
        parser.error("two or three builds are needed")
    judge.check_the_judge()
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    with tempfile.TemporaryDirectory() as work:
        sys.exit(compare(options, Path(work)))


if __name__ == "__main__":
    main()
