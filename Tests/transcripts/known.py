"""The breaks that today's build is known to have. Each run names them, and they don't fail it.

An entry covers one line of a transcript, in the programs that have its cause. A whole run fails if
it no longer sees an entry's break, so the entry has to go with its mend.
"""

from judge import Fault
from programs import Program

NAMED_CLIENT = "since 0.5.0 a connection with a name waits for a backlog that isn't its own"
BREAKS = (NAMED_CLIENT,)


def is_named_client(program: Program, fault: Fault, olds: dict) -> bool:
    children = program.parts.get("worker", []) + program.parts.get("process", [])
    keys = [
        ("lost", f"client {index}: steps of its transaction")
        for index, client in enumerate(program.parts.get("client", []))
        if client["has_name"]
    ]
    key = (fault.kind, fault.subject)
    return key in keys and key in olds["old"] and any(child["backlog"] for child in children)


def name(program: Program, fault: Fault, olds: dict) -> str | None:
    """The known break that explains a fault. `olds` has the releases' transcripts by name."""
    return NAMED_CLIENT if is_named_client(program, fault, olds) else None
