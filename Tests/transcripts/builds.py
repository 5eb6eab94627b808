"""Compiles the drawn programs for the builds that are compared."""

import subprocess
import sys
from dataclasses import dataclass, field
from pathlib import Path

HERE = Path(__file__).resolve().parent


@dataclass
class Build:
    name: str
    folder: Path
    binaries: dict[str, Path] = field(default_factory=dict)

    def require(self, name: str, hint: str = "") -> None:
        if not (self.folder / name).exists():
            sys.exit(f"transcripts: {self.folder} has no {name}{hint}")


def compile_c(builds: list[Build], work: Path) -> None:
    """One binary serves both builds: it has the previous release's headers, and no run path."""
    subprocess.run([HERE.parents[1] / "script/parts/previous-release", work, "include"], check=True)
    for build in builds:
        build.require("libAloftC.so")
        build.binaries["C"] = work / "c"
    flags = "-std=c17 -D_GNU_SOURCE -O1 -g -pthread -Wall -Wextra -Werror".split()
    library = ["-L", builds[-1].folder, "-lAloftC"]
    sources = sorted(HERE.glob("*.c"))
    flags += ["-I", work / "include"]
    subprocess.run(["cc", *flags, *sources, "-o", work / "c", *library], check=True)


def objects_of(module: Path) -> list[Path]:
    """SwiftPM leaves the objects of Swift files that are gone."""
    listing = module / "sources"
    sources = listing.read_text() if listing.exists() else ""
    return [o for o in module.rglob("*.o") if ".swift" not in o.name or f"/{o.stem}" in sources]


def compile_swift(build: Build, work: Path) -> None:
    """Swift has no stable ABI here, so the program is compiled against each build's modules."""
    build.require("Modules/AloftNodeJSON.swiftmodule", "; --c-only needs no Swift modules")
    binary = build.binaries["Swift"] = work / f"swift-{build.name}"
    # The build is in .build/TRIPLE/release of its package.
    maps = [*build.folder.glob("CAloft*.build/module.modulemap")]
    maps += build.folder.parents[2].glob("CSources/*/module.modulemap")
    # The linker takes what it needs from an archive. The C interface is none of that.
    modules = [*build.folder.glob("Aloft*.build"), *build.folder.glob("CAloft?*.build")]
    unneeded = ("Tests.build", "C.build", "Program.build")
    # These need other packages, and may have a specialization that the program also uses.
    adapters = ("Service", "Tracing", "Configuration", "Telemetry", "HTTPTypes")
    unneeded += tuple(f"{name}.build" for name in adapters)
    objects = [o for m in modules if not m.name.endswith(unneeded) for o in objects_of(m)]
    archive = binary.with_suffix(".a")
    subprocess.run(["ar", "qcsT", archive, *objects], check=True)

    command = "swiftc -wmo -swift-version 6 -parse-as-library -Xcc -D_GNU_SOURCE".split()
    command += ["-I", build.folder / "Modules", "-module-name", "Transcripts"]
    for path in maps:
        command += ["-Xcc", f"-fmodule-map-file={path}"]
    libraries = ["-luv", "-lssl", "-lcrypto", "-lz"]
    sources = sorted(HERE.glob("*.swift"))
    subprocess.run([*command, *sources, archive, *libraries, "-o", binary], check=True)
