"""behaviour.py OLD NEW SEEDS: what the old build has passed or delivered, the new one must, too.

OLD and NEW have rows of a program, a subject, what was accepted and what was lost. The subject is
"verdict", or a kind of work in a random program. How much is accepted, and how much a fault loses,
depends on the order of threads. So a row counts only by whether anything was lost.
"""

import sys
from collections import Counter
from pathlib import Path


def read(path):
    rows = (line.split("\t") for line in Path(path).read_text().splitlines())
    return {(program, subject): (int(a), int(lost)) for program, subject, a, lost in rows}


def totals(rows):
    accepted, lost = Counter(), Counter()
    for (_, subject), (some, missing) in rows.items():
        accepted[subject] += some
        lost[subject] += missing
    return accepted, lost


def regressions(old, new):
    for (program, subject), (accepted, lost) in new.items():
        # A shutdown may have come before the old build accepted any work of this kind.
        if lost and old.get((program, subject), (0, 0))[1] == 0:
            what = "fails" if subject == "verdict" else f"loses {lost} of {accepted} {subject}"
            yield f"{program} {what}, and didn't with the old build"
    for program, subject in old.keys() - new.keys():
        if subject == "verdict":
            yield f"{program} wasn't run with the new build"
    # Refusing everything would lose nothing.
    for subject in totals(old)[0].keys() - totals(new)[0].keys():
        yield f"the new build accepts no {subject}"


def check_the_judge():
    passes = {("a", "verdict"): (1, 0), ("a", "calls"): (9, 0)}
    fails = {("a", "verdict"): (1, 1), ("a", "calls"): (7, 2)}
    cases = [(passes, passes, 0), (fails, passes, 0), (fails, fails, 0), (passes, fails, 2)]
    cases += [(passes, {("a", "verdict"): (1, 0)}, 1), (passes, {}, 3)]
    for old, new, count in cases:
        if len(list(regressions(old, new))) != count:
            sys.exit(f"behaviour: the judge is wrong about {old} and {new}")


def main(old, new, seeds):
    check_the_judge()
    faults = list(regressions(old, new))
    if (f"seed {seeds}", "verdict") not in old:
        faults.append("the random programs weren't run with the old build")
    (old_accepted, old_lost), (new_accepted, new_lost) = totals(old), totals(new)
    print(f"{'lost of accepted':44}{'old':>18}{'new':>18}")
    for subject in old_accepted | new_accepted:
        before = f"{old_lost[subject]} of {old_accepted[subject]}"
        after = f"{new_lost[subject]} of {new_accepted[subject]}"
        print(f"{'programs' if subject == 'verdict' else subject:44}{before:>18}{after:>18}")
    for fault in faults:
        print(f"FAILED: {fault}")
    sys.exit(1 if faults else 0)


if __name__ == "__main__":
    main(read(sys.argv[1]), read(sys.argv[2]), sys.argv[3])
