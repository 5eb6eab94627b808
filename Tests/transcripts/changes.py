"""The deliberate changes since the previous release. Each run names them, and they don't fail it.

An entry covers some lines of a transcript, in the programs that have its cause. A whole run fails
if it doesn't see an entry's change, so no entry is out of date. A release empties the list.
"""

import re
from collections.abc import Callable

from judge import Fault
from programs import Program

# The lines that show a connection which a shutdown has cut off.
CUT_CONNECTION: re.Pattern = re.compile(
    r"client \d+: its callbacks"
    r"|the report's connections|connections in the report, although nothing was lost"
)


def resets_without_on_drain(program: Program, fault: Fault) -> bool:
    has_cause = any(client["drain"] == "none" for client in program.parts.get("client", []))
    return has_cause and bool(CUT_CONNECTION.fullmatch(fault.subject))


# For each change in words, whether it explains a program's fault.
CHANGES: dict[str, Callable[[Program, Fault], bool]] = {
    "a connection without on_drain is reset and counted": resets_without_on_drain,
}


def name(program: Program, fault: Fault) -> str | None:
    """The change that explains a fault."""
    return next((text for text, explains in CHANGES.items() if explains(program, fault)), None)
