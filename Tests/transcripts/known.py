"""The breaks that today's build is known to have. Each run names them, and they don't fail it.

An entry covers one line of a transcript, in the programs that have its cause. A whole run fails if
it no longer sees an entry's break, so the entry has to go with its mend.
"""

import judge
from judge import Fault, Transcript
from programs import Program

UNBOUND_LEASE = "an unbound lease of a connection without on_drain delays a shutdown by up to 10 s"
NAMED_CLIENT = "since 0.5.0 a connection with a name waits for a backlog that isn't its own"
BREAKS = (UNBOUND_LEASE, NAMED_CLIENT)


def is_unbound_lease(program: Program, fault: Fault, new: Transcript, olds: dict) -> bool:
    key = ("cost", "seconds for the shutdown")
    clients = program.parts.get("client", [])
    return (
        (fault.kind, fault.subject) == key
        and any(client["lease"] == "unbound" and client["drain"] == "none" for client in clients)
        and not judge.is_worse(key, {key: new[key] - 10}, olds[fault.release])
    )


def is_named_client(program: Program, fault: Fault, olds: dict) -> bool:
    children = program.parts.get("worker", []) + program.parts.get("process", [])
    keys = [
        ("lost", f"client {index}: steps of its transaction")
        for index, client in enumerate(program.parts.get("client", []))
        if client["has_name"]
    ]
    key = (fault.kind, fault.subject)
    return key in keys and key in olds["old"] and any(child["backlog"] for child in children)


def name(program: Program, fault: Fault, new: Transcript, olds: dict) -> str | None:
    """The known break that explains a fault. `olds` has the releases' transcripts by name."""
    if is_unbound_lease(program, fault, new, olds):
        return UNBOUND_LEASE
    return NAMED_CLIENT if is_named_client(program, fault, olds) else None
