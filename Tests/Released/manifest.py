"""What the manifest of another package could rely on in a release.

manifest.py make CHECKOUT OUT.txt       lists products, what they bring along, traits and packages
manifest.py check CHECKOUT IN.txt...    compares the checkout's manifest with each list

A line of a list is a subject, a colon, and words. Words may be added, and ranges may grow.
"""

import copy
import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

Facts = dict[str, list[str]]

# Modules that were never products, and have been merged into others.
MERGED = {"AloftCertificates", "AloftText"}
# Modules that one product no longer brings along. README.md has the reasons.
DROPPED = {
    "Aloft": {"AloftMembership", "AloftSession"},
    "AloftC": {"AloftMembership", "AloftSession"},
    "AloftMCPC": {"AloftMCP"},
    "AloftNodeMCPC": {"AloftMCP"},
}


def dump(checkout: Path) -> dict:
    """The manifest as a dependent sees it, without the variables of the project's own builds."""
    variables = {name: text for name, text in os.environ.items() if not name.startswith("ALOFT_")}
    # With a folder of its own, SwiftPM doesn't wait for a build in the checkout.
    with tempfile.TemporaryDirectory() as scratch:
        command = ["swift", "package", "--package-path", checkout, "--scratch-path", scratch]
        return json.loads(subprocess.check_output([*command, "dump-package"], env=variables))


def brought(manifest: dict, product: dict, traits: set[str]) -> set[str]:
    """The modules of a product and all below them, with other packages' products."""
    targets = {target["name"]: target for target in manifest["targets"]}
    found = set()
    pending = list(product["targets"])
    while pending:
        name = pending.pop()
        if name in targets and name not in found:
            for dependency in targets[name]["dependencies"]:
                [(needed, *_, condition)] = dependency.values()
                required = (condition or {}).get("traits")
                if not required or traits.intersection(required):
                    pending.append(needed)
        found.add(name)
    return found


def describe(manifest: dict) -> Facts:
    traits = {trait["name"]: trait["enabledTraits"] for trait in manifest["traits"]}
    facts = {"tools": [manifest["toolsVersion"]["_version"]], "traits": sorted(traits)}
    # Targets in C are shims of the system's libraries, which a dependent has no use for.
    shims = {t["name"] for t in manifest["targets"] if t.get("path", "").startswith("CSources/")}
    for product in manifest["products"]:
        name = product["name"]
        [(kind, linkage)] = product["type"].items()
        facts[f"product {name}"] = [kind, *(linkage or [])]
        if kind != "library":
            continue
        choices = {"by default": set(traits.get("default", []))}
        if traits:
            choices["without traits"] = set()
        for choice, enabled in choices.items():
            facts[f"{name} brings {choice}"] = sorted(brought(manifest, product, enabled) - shims)
    for dependency in manifest["dependencies"]:
        [package] = dependency["sourceControl"]
        [bounds] = package["requirement"]["range"]
        facts[f"package {package['identity']}"] = [bounds["lowerBound"], bounds["upperBound"]]
    return facts


def version(text: str) -> tuple[int, ...]:
    return tuple(map(int, text.split(".")))


def breaks(released: Facts, today: Facts) -> Iterator[str]:
    for subject, words in released.items():
        if subject == "tools":
            if version(today[subject][0]) > version(words[0]):
                yield f"the tools version is {today[subject][0]}, and was {words[0]}"
        elif not subject.startswith("package "):
            excused = MERGED | DROPPED.get(subject.split()[0], set())
            if lost := set(words) - set(today.get(subject, [])) - excused:
                yield f"{subject}: no longer {' '.join(sorted(lost))}"
    for subject, words in today.items():
        if subject.startswith("package "):
            low, high = words
            # A dependent could use any version of a package that the release didn't have.
            was_low, was_high = released.get(subject, ["0.1.0", high])
            if version(low) > version(was_low) or version(high) < version(was_high):
                yield f"{subject}: {low}..<{high} must include {was_low}..<{was_high}"


def check_twins(manifest: dict) -> None:
    """The comparison has to see each kind of break."""

    def bounds(twin: dict) -> dict:
        return twin["dependencies"][0]["sourceControl"][0]["requirement"]["range"][0]

    def lose_dependency(twin: dict) -> None:
        target, product = (
            next(one for one in twin[kind] if one["name"] == "AloftTLS")
            for kind in ("targets", "products")
        )
        target["dependencies"].remove({"byName": ["Aloft", None]})
        product["targets"].remove("Aloft")

    changes = {
        "a lost product": lambda twin: twin["products"].pop(),
        "a lost dependency": lose_dependency,
        "lost traits": lambda twin: twin["traits"].clear(),
        "a higher minimum": lambda twin: bounds(twin).update(lowerBound="1.99.0"),
        "a lower maximum": lambda twin: bounds(twin).update(upperBound="1.99.0"),
        "a new package": lambda twin: twin["dependencies"][0]["sourceControl"][0].update(
            identity="seeded"
        ),
        "newer tools": lambda twin: twin["toolsVersion"].update(_version="99.0.0"),
    }
    for what, change in changes.items():
        twin = copy.deepcopy(manifest)
        change(twin)
        if not any(breaks(describe(manifest), describe(twin))):
            sys.exit(f"the comparison doesn't see {what}")


def make(checkout: Path, kept: Path) -> None:
    facts = describe(dump(checkout))
    kept.write_text("".join(" ".join([f"{key}:", *facts[key]]) + "\n" for key in sorted(facts)))


def check(checkout: Path, *lists: Path) -> None:
    manifest = dump(checkout)
    check_twins(manifest)
    wrong = []
    for kept in lists:
        lines = [line.split(":") for line in kept.read_text().splitlines()]
        released = {subject: words.split() for subject, words in lines}
        wrong += [f"{kept}: {fault}" for fault in breaks(released, describe(manifest))]
    if wrong:
        sys.exit("\n".join(wrong))
    print(f"the products, traits and version ranges of {len(lists)} releases hold")


if __name__ == "__main__":
    if len(sys.argv) < 4 or sys.argv[1] not in ("make", "check"):
        sys.exit(__doc__)
    {"make": make, "check": check}[sys.argv[1]](*map(Path, sys.argv[2:]))
