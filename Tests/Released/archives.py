"""Archives of data directories, each with a list.json that says what is in them."""

import json
import os
import subprocess
from pathlib import Path

KEY = "a-key-for-this-test-data-alone-0123456789\n"


def write_secret(path, text):
    path.touch(0o600)
    path.write_text(text)


def pack(top, listed, archive):
    Path(top, "list.json").write_text(json.dumps(listed, indent=1) + "\n")
    # Reserved and preallocated space is zeroes, which the archive has as holes.
    for path in Path(top).rglob("*"):
        if path.is_file() and path.stat().st_size > 1 << 16:
            subprocess.run(["fallocate", "--dig-holes", path], check=True)
    tar = ["tar", "--sparse", "--numeric-owner", "--sort=name", "-cJf", archive, "-C", top]
    subprocess.run([*tar, *sorted(os.listdir(top))], check=True)
    print(f"{archive}: {os.path.getsize(archive)} bytes")


def listed(archive):
    tar = ["tar", "--occurrence", "-xOJf", archive, "list.json"]
    return json.loads(subprocess.check_output(tar))


def unpack(archive, top, *members):
    tar = ["tar", "--no-same-owner", "--warning=no-timestamp", "-xJf", archive, "-C", top]
    subprocess.run([*tar, *members], check=True)
    # A node refuses a copy of its directory, and says that this is how to move a stopped node's.
    for path in Path(top).rglob("aloft-member"):
        lines = path.read_text().splitlines(keepends=True)
        path.write_text("".join(line for line in lines if not line.startswith("born ")))


def convert(program, folder):
    """Converts the nodes' directories in `folder` that libraft has written."""
    for path in sorted(Path(folder).glob("*/log/aloft-member")):
        if path.read_text().startswith("aloft log 1 "):
            words = [program, "convert-log", "--data", path.parents[1]]
            subprocess.run(words, check=True, stdout=subprocess.DEVNULL)
