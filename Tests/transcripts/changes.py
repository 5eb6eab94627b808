"""The deliberate changes since the previous release. Each run names them, and they don't fail it.

An entry covers some lines of a transcript, in the programs that have its cause. A whole run fails
if it doesn't see an entry's change, so no entry is out of date. A release empties the list.
"""

import re
from collections.abc import Callable

from judge import Fault
from programs import SPARE_MS, Program, needed_ms

SHUTDOWN_TIME: tuple[str, str] = ("cost", "seconds for the shutdown")
# The lines that show a connection which the time limit has ended.
CUT_CONNECTION: re.Pattern = re.compile(
    r"client \d+: (its callbacks|steps of its transaction)"
    r"|the report's connections|connections in the report, although nothing was lost"
)
# The lines that show a wait for a lease which the time limit has ended.
REFUSED_LEASE: set[tuple[str, str]] = {
    ("lost", "leases that end with ECLOSED"),
    ("fact", "the report's leases"),
}


def has(program: Program, part: str, **values: object) -> bool:
    return any(values.items() <= each.items() for each in program.parts.get(part, []))


def waits_without_on_drain(program: Program, fault: Fault) -> bool:
    return fault[:2] == SHUTDOWN_TIME and has(program, "client", drain="none")


def waits_for_a_process(program: Program, fault: Fault) -> bool:
    has_backlog = any(process["backlog"] for process in program.parts.get("process", []))
    return fault[:2] == SHUTDOWN_TIME and (has_backlog or has(program, "client", route="process"))


def waits_for_a_kept_lease(program: Program, fault: Fault) -> bool:
    is_its_line = fault[:2] == SHUTDOWN_TIME or bool(CUT_CONNECTION.fullmatch(fault.subject))
    return is_its_line and has(program, "client", lease="unbound")


def drains_when_quiet(program: Program, fault: Fault) -> bool:
    if program.kind != "service":
        return False
    if fault[:2] == SHUTDOWN_TIME:
        is_busy = any(worker["backlog"] for worker in program.parts.get("worker", []))
        return is_busy and any(client["steps"] for client in program.parts["client"])
    is_tight = program.parts["runtime"][0]["limit_ms"] <= needed_ms(program.parts) + SPARE_MS
    return is_tight and bool(CUT_CONNECTION.fullmatch(fault.subject))


def refuses_a_late_lease(program: Program, fault: Fault) -> bool:
    """The release overran its limit to stop workers, and an open could end in that time."""
    if fault[:2] not in REFUSED_LEASE or not has(program, "client", route="pool"):
        return False
    is_busy = any(worker["backlog"] for worker in program.parts.get("worker", []))
    return is_busy and program.parts["pool"][0]["open_ms"] > program.parts["runtime"][0]["limit_ms"]


def closes_a_dropped_lease(program: Program, fault: Fault) -> bool:
    is_its_line = fault[:2] == ("cost", "connections to the upstream")
    return is_its_line and has(program, "borrower", ending="drop")


# For each change in words, whether it explains a program's fault.
CHANGES: dict[str, Callable[[Program, Fault], bool]] = {
    "a connection without on_drain stays open for half of the limit": waits_without_on_drain,
    "a shutdown waits for the answers of a process that was sent messages": waits_for_a_process,
    "a shutdown waits for a lease that isn't bound to its connection": waits_for_a_kept_lease,
    "connections drain after the other work, so a shutdown needs twice its time": drains_when_quiet,
    "workers stop within the limit, so no lease is granted after it": refuses_a_late_lease,
    "a lease that ends with its scope closes its resource": closes_a_dropped_lease,
}


def name(program: Program, fault: Fault) -> str | None:
    """The change that explains a fault."""
    return next((text for text, explains in CHANGES.items() if explains(program, fault)), None)
