"""The words and units of member.c's answers: what logins.py and format5.py share."""

import sys
import time

DAY_MS = 86_400_000
YEAR_MS = 365 * DAY_MS
NEVER = 2**32 - 1
# ALOFT_ENOENT and ALOFT_ECLOSED.
ENDED = ("-2", "-4001")

# One fact: a sentence if it is wrong, and otherwise something false.
Fact = str | bool | None


def must(answer: list[str]) -> list[str]:
    if answer[0] != "0":
        sys.exit(f"a request was answered {answer[0]}")
    return answer[1:]


def now_ms() -> int:
    return int(time.time() * 1000)
