"""Typed entities and their undelivered requests, as the JSON of a release has them.

typed.py make BUILT OUT.tar.xz    makes them with Typed.swift and the modules in BUILT
typed.py check BUILT IN.tar.xz    opens a copy in the same way
The node listens on 127.83.0.1, port 21901, which is part of the data.
"""

import re
import subprocess
import sys
import tempfile
from pathlib import Path

import archives
import modules
from servers import PATIENCE_S

HERE: Path = Path(__file__).resolve().parent
PRINTED: str = "[true, true, true] [1, 2, 3]\n[3, 5, 7]\n"


def compile_program(built: Path, sources: list[str], program: Path) -> None:
    """It links the objects of an example with typed entities, so that no module is built again.
    They are put into a static library, from which the linker takes only what is referred to."""
    listed = (built / "example-cart.product/Objects.LinkFileList").read_text()
    objects = [built / part for part in re.findall(r"/(C?Aloft\w*\.build/\S*)", listed)]
    library = program.with_suffix(".a")
    subprocess.run(["ar", "qcsT", library, *objects], check=True)
    libraries = [library, "-luv", "-lssl", "-lcrypto"]
    paths = [HERE / source for source in sources]
    if error := modules.swiftc(built, *paths, *libraries, "-o", program):
        sys.exit(f"{sources[0]} doesn't compile: {error}")


def main(action: str, built: Path, archive: Path) -> None:
    with tempfile.TemporaryDirectory() as tools, tempfile.TemporaryDirectory() as top:
        compile_program(built, ["Typed.swift"], Path(tools, "typed"))
        if action == "check":
            archives.unpack(archive, top)
        command = [f"{tools}/typed", action]
        printed = subprocess.check_output(command, cwd=top, text=True, timeout=PATIENCE_S)
        if action == "make":
            archives.pack(top, {"printed": PRINTED}, archive)
        elif printed != archives.listed(archive)["printed"]:
            sys.exit(f"the parcels and their shelves are {printed}")
        else:
            print("typed entities have their values, and their requests arrive")


if __name__ == "__main__":
    if len(sys.argv) != 4 or sys.argv[1] not in ("make", "check"):
        sys.exit(__doc__)
    main(sys.argv[1], *(Path(word).resolve() for word in sys.argv[2:]))
