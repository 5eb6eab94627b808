"""Makes the board's program from the samples of the guides and the Swift files beside this one."""

import hashlib
import re
import shutil
import subprocess
from pathlib import Path

from harness import ROOT

# The values that a sample without imports takes for granted. What it prints goes to the test.
FRAGMENT: str = """import AloftNode
func fragment(node: Node, messageID: String, _ tell: ([Any]) -> Void) async throws {{
func print(_ items: Any...) {{ tell(items) }}
{}}}
"""


def samples(language: str) -> list[str]:
    pages = [ROOT / "docs/guides" / name for name in ("TOPICS.md", "LOGINS.md")]
    block = re.compile(rf"^```{language}\n(.*?)^```$", re.M | re.S)
    return [code for page in pages for code in block.findall(page.read_text())]


def objects(products: Path) -> list[Path]:
    """Those of an example that uses the same modules, and of the modules that it lacks."""
    listed = (products / "example-chat-cluster.product/Objects.LinkFileList").read_text()
    paths = [Path(line.strip("'")) for line in listed.splitlines()]
    found = {products / path.as_posix().split("/release/")[-1] for path in paths}
    found = {path for path in found if "example" not in str(path.relative_to(products))}
    for module in ("AloftSessionClient", "AloftNodeJSON", "AloftJSON", "AloftJSONCodec"):
        found |= set(products.glob(f"{module}.build/*.o"))
    return sorted(found)


def build(products: Path) -> Path:
    """The program, which is compiled again only when a part of it has changed."""
    sources = {
        path.name: path.read_text() for path in sorted(Path(__file__).parent.glob("*.swift"))
    }
    for number, code in enumerate(samples("swift")):
        sources[f"Sample{number}.swift"] = code if "import " in code else FRAGMENT.format(code)
    linked = objects(products)
    parts = repr([sources, [(path, path.stat().st_mtime_ns) for path in linked]])
    folder = ROOT / ".build/topics"
    program = folder / f"board-{hashlib.sha256(parts.encode()).hexdigest()[:12]}"
    if program.exists():
        return program
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    for name, text in sources.items():
        (folder / name).write_text(text)
    maps = [
        *ROOT.glob("CSources/*/module.modulemap"),
        *products.glob("CAloft*.build/module.modulemap"),
    ]
    words = ["swiftc", "-wmo", "-swift-version", "6", "-parse-as-library", "-module-name", "Board"]
    words += [word for path in maps for word in ("-Xcc", f"-fmodule-map-file={path}")]
    words += ["-warnings-as-errors", "-I", products / "Modules", "-luv", "-lssl", "-lcrypto"]
    if subprocess.call([*words, *sources, *linked, "-o", "board"], cwd=folder, timeout=900):
        raise SystemExit("FAILED: the samples of the guides don't compile with the board")
    return (folder / "board").rename(program)
