"""Checks the manual's length, its links to sections, and that no guide links to a source file."""

import re
from pathlib import Path

from processes import ROOT

# Of what a user reads, counted as `wc -w` does, with samples. To make room, remove a repetition.
WORDS_MAX: int = 38_000
PAGE_WORDS_MAX: int = 2_500
READ_FOLDERS: set[Path] = {ROOT, ROOT / "docs/start", ROOT / "docs/guides", ROOT / "docs/operating"}
LINK: re.Pattern = re.compile(r"\]\((?!\w+://)([^)#\s]*)(?:#([^)]+))?\)")


def anchors(text: str) -> set[str]:
    prose = re.sub(r"^```.*?^```$", "", text, flags=re.M | re.S)
    titles = re.findall(r"^#+ (.*)", prose, re.M)
    return {re.sub(r"[^\w -]", "", title).lower().replace(" ", "-") for title in titles}


def words_read(pages: dict[Path, str]) -> int:
    return sum(len(text.split()) for page, text in pages.items() if page.parent in READ_FOLDERS)


def faults(pages: dict[Path, str]) -> list[str]:
    found: list[str] = []
    if (words := words_read(pages)) > WORDS_MAX:
        found.append(f"README and the guides have {words:,} words, and may have {WORDS_MAX:,}")
    for page, text in pages.items():
        if (words := words_read({page: text})) > PAGE_WORDS_MAX:
            found.append(f"{page.name} has {words:,} words, and may have {PAGE_WORDS_MAX:,}")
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
    seeded = "[a](README.md#misspelt) [b](Sources/A.swift)" + " word" * WORDS_MAX
    if len(faults({ROOT / "Seeded.md": seeded})) != 4:
        raise SystemExit("FAILED: not every seeded fault is reported")
    print(f"ok  {len(pages)} pages, {words_read(pages):,} words in README and the guides")


if __name__ == "__main__":
    main()
