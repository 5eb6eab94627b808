"""Checks the manual's links to sections, and that no guide links to a source file."""

import re
from pathlib import Path

from processes import ROOT

LINK: re.Pattern = re.compile(r"\]\((?!\w+://)([^)#\s]*)(?:#([^)]+))?\)")


def anchors(text: str) -> set[str]:
    prose = re.sub(r"^```.*?^```$", "", text, flags=re.M | re.S)
    titles = re.findall(r"^#+ (.*)", prose, re.M)
    return {re.sub(r"[^\w -]", "", title).lower().replace(" ", "-") for title in titles}


def faults(pages: dict[Path, str]) -> list[str]:
    found: list[str] = []
    for page, text in pages.items():
        for name, section in LINK.findall(text):
            target = (page.parent / name).resolve() if name else page
            if section and target.suffix == ".md" and section not in anchors(target.read_text()):
                found.append(f"{page.name}: {target.name} has no section {section}")
            is_source = target.is_relative_to(ROOT / "Sources") and target.suffix != ".md"
            if is_source and page.parent.name != "internals":
                found.append(f"{page.name}: say what {target.name} says, instead of linking to it")
    return found


def main() -> None:
    pages = {page: page.read_text() for page in [ROOT / "README.md", *ROOT.glob("docs/**/*.md")]}
    if found := faults(pages):
        raise SystemExit("FAILED: " + "\n".join(found))
    seeded = "[a](README.md#misspelt) [b](Sources/A.swift)"
    if len(faults({ROOT / "Seeded.md": seeded})) != 2:
        raise SystemExit("FAILED: not every seeded fault is reported")
    print(f"ok  the links of {len(pages)} pages")


if __name__ == "__main__":
    main()
