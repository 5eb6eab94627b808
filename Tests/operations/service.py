"""Drives the reference services, in front of a real Redis, through deploys and outages.

By default the limits of time are so wide that a slow machine meets them. --strict asks for the
documented ones, and for the full rate of 400 requests a second. It drives one service after the
other, and wants a quiet machine.
"""

import argparse
import asyncio
import contextlib
import random
import resource
import socket
import subprocess
import sys
import tempfile
from collections.abc import Awaitable, Callable
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from typing import NamedTuple

from harness import PATIENCE_S, ROOT, Wrong
from service_rig import (
    HOST,
    REQUESTS_PER_SECOND,
    UNDER_WAY_MAX,
    Load,
    Redis,
    Service,
    Vote,
    now,
    read_response,
    request,
    until,
)

STOPS = 20
# The default size of a pool, and so the most requests that can be on the wire.
POOL_SIZE = 10
SHORT_OUTAGE_S, LONG_OUTAGE_S = 0.3, 20


class Limits(NamedTuple):
    idle_stop_s: float
    on_the_wire: int
    return_s: float
    rate: float


STRICT = Limits(idle_stop_s=0.2, on_the_wire=POOL_SIZE, return_s=2, rate=0.95 * REQUESTS_PER_SECOND)
# A shutdown that waits for its limit takes 10 s. A breaker whose pause doubles refuses hundreds of
# requests after the short outage, and ends some 10 s after the long one.
WIDE = Limits(idle_stop_s=4, on_the_wire=3 * POOL_SIZE, return_s=6, rate=0)


def need(holds: object, complaint: str) -> None:
    if not holds:
        raise Wrong(complaint)


def need_none(votes: list[Vote], what: str) -> None:
    need(not votes, f"{len(votes)} {what}; the first: {votes[:1]}")


def need_rate(load: Load, limits: Limits) -> str:
    need(load.rate >= limits.rate, f"only {load.rate:.0f} requests a second were made")
    return f"{len(load.votes)} requests at {load.rate:.0f}/s"


async def stop_under_load(service: Service, redis: Redis) -> tuple[Load, float]:
    """Redis pauses just before, so that requests are on the wire and wait for the pool."""
    async with Load(service) as load:
        await load.succeed(100)
        await redis.ask("CLIENT PAUSE 150 WRITE")
        await asyncio.sleep(0.1)
        signalled = now()
        service.process.terminate()
        await service.end()
    # A later request may meet a closed port or connection. But then it mustn't have been begun.
    accepted = [v for v in load.failed if v.status or (v.sent and v.sent < signalled)]
    need_none(accepted, "accepted requests have failed")
    if items := " ".join(vote.item for vote in load.failed if vote.sent):
        need(await redis.ask(f"EXISTS {items}") == "0", "a request was begun, but not answered")
    return load, signalled


async def stop_idle(service: Service) -> float:
    """With connections in the pool, and a client that keeps its own."""
    async with Load(service) as load:
        await load.succeed(20)
    reader, kept = await asyncio.open_connection(HOST, service.port)
    kept.write(request("POST", "/ann/idle/1"))
    status, receipt, _ = await asyncio.wait_for(read_response(reader), PATIENCE_S)
    need(status == 200, f"a vote was answered {status} {receipt}")
    with contextlib.closing(kept):
        signalled = now()
        service.process.terminate()
        await service.end()
        took = now() - signalled
    await service.start()
    need(await service.ask("GET", "/ann") == (200, receipt), "a session was lost in a restart")
    return took


async def stops(service: Service, redis: Redis, limits: Limits) -> str:
    under_way: list[Vote] = []
    for _ in range(STOPS):
        load, signalled = await stop_under_load(service, redis)
        under_way += [v for v in load.votes if v.sent and v.sent < signalled < v.ended]
        await service.start()
    reused = sum(vote.is_reused for vote in under_way)
    need(0 < reused < len(under_way), "the stops haven't met both kinds of connection")
    slowest = max([await stop_idle(service) for _ in range(3)])
    need(slowest <= limits.idle_stop_s, f"an idle service took {slowest:.2f} s to end")
    return (
        f"{STOPS} stops met {len(under_way)} requests, {reused} on kept connections, and none "
        f"failed; an idle service ended within {slowest:.3f} s"
    )


async def cancellations(service: Service, redis: Redis, limits: Limits) -> str:
    """Redis keeps pausing, so that cancellations meet requests on the wire."""
    # On a slow machine this may still count the connection that has asked for /ready.
    await asyncio.sleep(0.1)
    level = service.sockets()
    async with Load(service, cancelled=0.1) as load:
        while len(load.votes) < 6 * REQUESTS_PER_SECOND:
            await redis.ask("CLIENT PAUSE 20 WRITE")
            await asyncio.sleep(0.06)
    need_none([vote for vote in load.failed if not vote.cancellation], "other requests have failed")
    late = [vote for vote in load.failed if vote.cancellation == "deadline"]
    need_none([vote for vote in late if vote.status != 504], "deadlines didn't give status 504")
    need(0 < len(late) < len(load.failed), "not both kinds of cancellation took effect")

    async def is_level() -> bool:
        clients = await redis.clients()
        return clients <= POOL_SIZE and service.sockets() <= level + clients

    await until("only the pool's connections are left", is_level)
    # No lease is lost, either: the whole pool can still be on the wire at once.
    await redis.ask("CLIENT PAUSE 60000 WRITE")
    votes = asyncio.gather(*[service.ask("POST", "/ann/last/1") for _ in range(POOL_SIZE)])

    async def is_whole() -> bool:
        return votes.done() or await redis.figure("blocked_clients") == POOL_SIZE

    await until("the whole pool is in use", is_whole)
    await redis.ask("CLIENT UNPAUSE")
    need(all(status == 200 for status, _ in await votes), "the pool has lost a connection")
    return (
        f"of {need_rate(load, limits)}, {len(load.failed) - len(late)} were left and {len(late)} "
        "timed out; no answer was another's, and no connection leaked"
    )


async def short_outage(service: Service, redis: Redis, limits: Limits) -> str:
    async with Load(service) as load:
        await load.succeed(REQUESTS_PER_SECOND)
        await redis.kill()
        gone = now()
        await asyncio.sleep(SHORT_OUTAGE_S)
        await redis.start()
        away = now() - gone
        await load.succeed(REQUESTS_PER_SECOND)
    failed = load.failed
    need(len(failed) <= limits.on_the_wire, f"{len(failed)} have failed; the last: {failed[-1:]}")
    if limits is STRICT:
        need_none([vote for vote in failed if vote.began > gone], "later requests have failed")
    return f"away for {away:.2f} s; of {need_rate(load, limits)}, {len(failed)} failed"


async def long_outage(service: Service, redis: Redis, limits: Limits) -> str:
    """A slow machine takes long for the requests that have piled up, so there the service counts
    as back when the first of them reaches Redis."""

    async def is_reached() -> bool:
        return await redis.ask("DBSIZE") != "0"

    # Each request waits for 5 s.
    async with Load(service, under_way_max=6 * REQUESTS_PER_SECOND) as load:
        await load.succeed(100)
        await redis.kill()
        await asyncio.sleep(LONG_OUTAGE_S)
        rate = need_rate(load, limits)
        await redis.start()
        returned = now()
        if limits is not STRICT:
            load.under_way_max = UNDER_WAY_MAX
        await until("a request reaches Redis", is_reached)
        reached_s = now() - returned
        await load.succeed(100)
    need_none([v for v in load.failed if v.status not in (503, 504)], "requests got no answer")
    first = min(vote.ended for vote in load.votes if vote.is_right and vote.ended > returned)
    whole_s = max([first, *[vote.ended for vote in load.failed]]) - returned
    back_s = whole_s if limits is STRICT else reached_s
    need(back_s <= limits.return_s, f"service was back after {back_s:.2f} s")
    async with Load(service) as later:
        await later.succeed(REQUESTS_PER_SECOND)
    need_none(later.failed, "requests have failed after the return")
    return f"{rate}; Redis was used after {reached_s:.2f} s, and all was well after {whole_s:.2f} s"


async def idle_timeout(service: Service, redis: Redis, limits: Limits) -> str:
    """Redis closes the whole pool between rounds, and its spare connections during the last."""
    await redis.ask("CONFIG SET timeout 1")
    requests = closed = 0

    async def has_closed_all() -> bool:
        return await redis.clients() == 0

    for seconds in 0.5, 0.5, 3:
        await until("Redis closes the idle connections", has_closed_all)
        async with Load(service) as load:
            await load.succeed(10)
            await redis.ask("CLIENT PAUSE 50 WRITE")
            await load.succeed(int(seconds * REQUESTS_PER_SECOND))
        need_none(load.failed, "requests have failed")
        requests += len(load.votes)
        closed += await redis.clients() if seconds < 1 else 0
    need_rate(load, limits)
    return f"Redis closed {closed} connections or more; none of {requests} requests failed"


Row = Callable[[Service, Redis, Limits], Awaitable[str]]
# Lanes run side by side, and the rows of each in their order.
LANES: list[list[Row]] = [[stops], [long_outage, cancellations, short_outage, idle_timeout]]


def free_ports(count: int) -> list[int]:
    """Below the ephemeral ones, so that no connection takes the port while Redis is away."""
    ports = []
    for port in random.sample(range(20_000, 24_000), 100):
        with socket.socket() as probe, contextlib.suppress(OSError):
            probe.bind((HOST, port))
            ports.append(port)
    return ports[:count]


async def run_row(row: Row, program: Path, port: int, limits: Limits) -> str:
    with tempfile.TemporaryDirectory() as folder:
        redis = Redis(port)
        service = Service(program, redis, Path(folder))
        try:
            await redis.start()
            await service.start()
            figures = await row(service, redis, limits)
            service.process.terminate()
            await service.end()
            return figures
        finally:
            await service.kill()
            await redis.kill()


def run_lane(rows: list[Row], program: Path, port: int, is_strict: bool) -> int:
    """Returns the number of rows that have failed."""
    failures = 0
    for row in rows:
        title = f"{program.name}, {row.__name__.replace('_', ' ')}"
        try:
            figures = asyncio.run(run_row(row, program, port, STRICT if is_strict else WIDE))
            print(f"{title}: {figures}", flush=True)
        except (Wrong, OSError, EOFError) as error:
            failures += 1
            print(f"FAILED {title}: {error!r}", flush=True)
    return failures


def compile_service(built: Path, folder: Path) -> Path:
    program = folder / "example-service-c"
    sources = sorted(ROOT.glob("Benchmarks/Examples/example-service-c/*.c"))
    flags = ["-O1", "-Wall", "-Wextra", "-Werror", "-pthread", "-I", ROOT / "include"]
    libraries = [f"-L{built}", "-lAloftNodeC", f"-Wl,-rpath,{built}"]
    subprocess.run(["cc", *flags, *sources, "-o", program, *libraries], check=True)
    return program


def main() -> None:
    names = [row.__name__ for lane in LANES for row in lane]
    parser = argparse.ArgumentParser("script/check service", description=__doc__)
    parser.add_argument("build", nargs="?", type=Path, default=ROOT / ".build/release")
    parser.add_argument("--strict", action="store_true", help="asks for the documented times")
    parser.add_argument("--only", action="append", choices=names, help="runs this row alone")
    parser.add_argument("--language", choices=["swift", "c"], help="runs one service alone")
    options = parser.parse_args()
    built = options.build.resolve()
    for name in "example-service", "libAloftNodeC.so":
        if not (built / name).exists():
            sys.exit(f"{built / name} is missing; 'swift build -c release' makes it")
    descriptors_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors_max, descriptors_max))
    began, at_once = now(), len(LANES) if options.strict else 2 * len(LANES)
    with tempfile.TemporaryDirectory() as folder, ProcessPoolExecutor(at_once) as pool:
        programs = {"swift": built / "example-service", "c": compile_service(built, Path(folder))}
        ports = free_ports(2 * len(LANES))
        runs = [
            pool.submit(run_lane, rows, program, ports.pop(), options.strict)
            for language, program in programs.items()
            for lane in LANES
            if options.language in (None, language)
            if (rows := [row for row in lane if row.__name__ in (options.only or names)])
        ]
        if failures := sum(run.result() for run in runs):
            sys.exit(f"service: {failures} rows have failed")
    print(f"service: all holds after {now() - began:.0f} s")


if __name__ == "__main__":
    main()
