"""Chooses the targets that a change concerns, for `script/test --changed`.

changed.py MANIFEST [--dependents] < PATHS

MANIFEST is what `swift package dump-package` prints, and PATHS are the changed files, each ended
by NUL. It prints two lines: the targets to build, and the modules above the change that are not
built. A change concerns the suites that have its module as a subject. A module that is no subject
concerns all suites that use it.
"""

import json
import sys
from pathlib import Path, PurePosixPath

# Files that are no target's sources, and the targets that compile or run them.
READERS: dict[str, str] = {
    "include": "CAloft",
    "CSources/abi": "CAloft",
    "Tests/c": "AloftCTests",
    "Benchmarks/Examples": "ExampleTests",
}
# Suites that take long, and whose subject is only a part of a module.
PARTS: dict[str, str] = {"Sources/Cluster/AloftSession/Cache/": "AloftReadCacheModelTests"}
# It checks the manifest, the documents and the scripts.
TIDY: str = "TidyTests"


class Package:
    def __init__(self, manifest: dict) -> None:
        self.needs: dict[str, set[str]] = {}
        self.subjects: dict[str, set[str]] = {}
        self.owners: dict[PurePosixPath, str] = {PurePosixPath(p): n for p, n in READERS.items()}
        for target in manifest["targets"]:
            name = target["name"]
            listed = target["dependencies"]
            self.subjects[name] = {one["target"][0] for one in listed if "target" in one}
            self.needs[name] = {one["byName"][0] for one in listed if "byName" in one}
            self.needs[name] |= self.subjects[name]
            usual = ("Tests/" if target["type"] == "test" else "Sources/") + name
            if target.get("path") != ".":
                self.owners[PurePosixPath(target.get("path") or usual)] = name
        self.suites: set[str] = {name for name in self.needs if name.endswith("Tests")}

    def owner(self, path: str) -> str:
        """The target whose folder is nearest to a file."""
        if path.endswith(".md"):
            return TIDY
        folders = (folder for folder in PurePosixPath(path).parents if folder in self.owners)
        return self.owners.get(next(folders, None), TIDY)

    def closure(self, names: set[str]) -> set[str]:
        """Some targets, and all that they need."""
        found: set[str] = set()
        while names:
            found |= names
            names = {needed for name in names for needed in self.needs[name]} - found
        return found

    def above(self, name: str) -> set[str]:
        """A target, and all that need it."""
        return {other for other in self.needs if name in self.closure({other})}

    def concerned(self, name: str) -> set[str]:
        """What is built after a change of a target."""
        own = {suite for suite in self.suites if name in self.subjects[suite]}
        return own or self.above(name) & self.suites or {name}


def links(root: Path) -> list[tuple[str, str]]:
    """The sources that two targets share: each link, and the file that it leads to."""
    found = (path for path in root.glob("Tests/**/*.swift") if path.is_symlink())
    return [(str(link.relative_to(root)), str(link.resolve().relative_to(root))) for link in found]


def main(manifest: Path, with_dependents: bool) -> None:
    package = Package(json.loads(manifest.read_text()))
    paths = set(sys.stdin.read().split("\0")) - {""}
    paths |= {link for link, file in links(Path.cwd().resolve()) if file in paths}
    changed = {package.owner(path) for path in paths}
    changed |= {suite for part, suite in PARTS.items() for path in paths if path.startswith(part)}
    above = {name for target in changed for name in package.above(target)}
    chosen = {name for target in changed for name in package.concerned(target)}
    if with_dependents:
        chosen |= above
    print(*sorted(chosen))
    print(*sorted(above - package.closure(chosen)))


if __name__ == "__main__":
    if len(sys.argv) < 2 or sys.argv[2:] not in ([], ["--dependents"]):
        raise SystemExit(__doc__)
    main(Path(sys.argv[1]), len(sys.argv) == 3)
