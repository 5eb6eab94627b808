"""Fills the manual's limits in from the constants in the sources. See script/reference."""

import math
import re

from processes import ROOT

# For each page: a phrase, and the constant for each of its gaps, as `File.name`. A `#` stands for
# a count and a `$` for a size. `[1]` chooses a file's second constant of that name.
LIMITS: dict[str, dict[str, str]] = {
    "guides/MCP.md": {
        "a message | $, over HTTP $": "Lines.lengthMax HTTP.messageBytesMax",
        "nested up to # levels": "JSONScanner.depthMax",
        "calls of one client in flight | #": "ToolClient.callsMax",
        "while $ wait for it": "Lines.waitingMax",
    },
    "guides/MCP-GATEWAY.md": {
        "nested # deep, and a server's # deep": "JSONScanner.depthMax MendedLine.depthMax",
        "has up to # messages": "HTTPEndpoint+Batches.batchMax",
    },
    "guides/SESSIONS.md": {
        "have at most $ each": "SessionOptions.stateMax",
        "for # sessions in each turn": "SessionHandlerDispatcher.startsPerTurn",
    },
    "guides/TOPICS.md": {"have at most $ each": "SessionOptions.outboxBytesMax[1]"},
    "reference/LIMITS.md": {
        "saved value together | $": "TaskRecord.bytesMax",
        "a call's result | $": "TaskRecord.bytesMax",
        "the last #, or $": (
            "ClusterTasks+Keeper.outboxEventsMax ClusterTasks+Keeper.outboxBytesMax"
        ),
        "above $ a progress report": "TaskRun.stepBatchesMax*TaskRun.batchBytesMax",
        "above $ log messages": "TaskRun.batchesMax*TaskRun.batchBytesMax",
        "a log message | $": "TaskRun.logBytesMax",
        "a progress message | #": "TaskEvent.messageMax",
        "client connections to a node | #": "ConnectionBudget.clientsUsual",
        "not authenticated yet | #": "ClientListener.greetingsMax",
        "in flight on one connection | #": "ClientListener.requestsMax",
        "in flight to one session | #": "WriteSequence.windowMax",
        "wait at the calling node | $": "2*SessionOptions.queuedBytesMax",
        "wait at an owner | $": "FairQueue.costMax",
        "a connection is attached | #": "ClientListener.subscriptionsMax",
        "protocol | $, which holds a state of $": (
            "ClientListener.frameMax SessionOptions.stateMax[1]"
        ),
        "attachments to one session | #": "SessionOptions.attachmentsMax",
        "a session's state | $ by default, and up to $": (
            "SessionOptions.stateMax SessionOptions.stateMax[1]"
        ),
        "size of a session's unacknowledged events | $ by default, and up to $": (
            "SessionOptions.outboxBytesMax SessionOptions.outboxBytesMax[1]"
        ),
        "number of a session's unacknowledged events | #": "SessionOptions.outboxEventsMax",
        "(`keysMax`) | # by default, and up to #": (
            "SessionOptions.keysMax SessionOptions.keysMax[1]"
        ),
        "255 bytes | | fields in one patch | #": "FieldList.fieldsMax",
        "events and $, and by default # events": "SessionOptions.outboxBytesMax[1] Topic.events",
        "with # bytes more for each publish": "EventKeys.entryBytes",
        "topics on one stream | #": "TopicResponse.topicsMax",
        "publishes that wait at one node | $": "SessionOptions.queuedBytesMax",
    },
}
COUNT: str = r"\d+(?:,\d{3})*"
GAPS: dict[str, str] = {"#": f"({COUNT})", "$": f"({COUNT} (?:bytes|[KMG]iB))", " ": r"\s+"}


def constant(reference: str) -> int:
    if reference.isdigit():
        return int(reference)
    file, name, place = re.fullmatch(r"(.+)\.(\w+)(?:\[(\d)\])?", reference).groups("0")
    source = "".join(path.read_text() for path in sorted((ROOT / "Sources").rglob(f"{file}.swift")))
    literal = r"(\d[\d_]*)(?: << (\d+))?(?=[,)\n]| \})"
    found = re.findall(rf"\b{name}(?:(?:: \w+)? [={{]|:) {literal}", source)
    if len(found) <= int(place):
        raise SystemExit(f"FAILED: no number is assigned to {reference}: update limits.py")
    number, shift = found[int(place)]
    return int(number) << int(shift or 0)


def size(count: int) -> str:
    units = (("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10), ("bytes", 1))
    return next(f"{count // unit:,} {name}" for name, unit in units if count % unit == 0)


def page_with_limits(name: str) -> str:
    text = (ROOT / "docs" / name).read_text()
    for phrase, references in LIMITS[name].items():
        pattern = "".join(GAPS.get(letter, re.escape(letter)) for letter in phrase)
        if len(matches := list(re.finditer(pattern, text))) != 1:
            raise SystemExit(f"FAILED: {name} must say `{phrase}` once, or update limits.py")
        gaps = enumerate(zip(re.findall("[#$]", phrase), references.split(), strict=True), 1)
        for group, (gap, product) in reversed(list(gaps)):
            value = math.prod(map(constant, product.split("*")))
            start, end = matches[0].span(group)
            text = text[:start] + (size(value) if gap == "$" else f"{value:,}") + text[end:]
    return text
