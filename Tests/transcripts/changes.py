"""The deliberate changes since the previous release. Each run names them, and they don't fail it.

An entry covers some lines of a transcript, in the programs that have its cause. A whole run fails
if it doesn't see an entry's change, so no entry is out of date. A release empties the list.
"""

from collections.abc import Callable

from judge import Fault
from programs import Program

# For each change in words, whether it explains a program's fault.
CHANGES: dict[str, Callable[[Program, Fault], bool]] = {}


def name(program: Program, fault: Fault) -> str | None:
    """The change that explains a fault."""
    return next((text for text, explains in CHANGES.items() if explains(program, fault)), None)
