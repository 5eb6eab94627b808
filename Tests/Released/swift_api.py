"""The public Swift API of a release, read from the symbol graphs of built modules.

swift_api.py make BUILT CHECKOUT OUT.txt    lists that of each library product, with the types of
                                            other modules that they export or mention
swift_api.py check BUILT CHECKOUT IN.txt... compares; IN-allowed.txt excuses changes, with reasons

A line of the list is a module, a name and a fact, between tabs. swift-api-digester isn't used
because it takes `package` for `public`, and overlooks async, typed throws, @Sendable and isolation.
"""

import json
import os
import re
import subprocess
import sys
import tempfile
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

HERE = Path(__file__).resolve().parent
# Facts that others' code has to keep up with: here it is a new one that breaks it.
DUTIES = ("no default for ", "case ", "indirect case ")
# A product makes a name visible, which may be another module's.
EXPORT = "is visible"
PRODUCT = "is a product"
# The compiler's own conformances, which graphs list or not by how a type is split into extensions.
IMPLIED = {"Swift.BitwiseCopyable", "Swift.Copyable", "Swift.Escapable", "Swift.SendableMetatype"}
TYPE = re.compile(r"(@\S+ |\w+ )*?(struct|class|actor|enum|protocol|typealias) [A-Z]")


class Fact(NamedTuple):
    module: str
    name: str
    text: str

    def __str__(self):
        return "\t".join(self)

    @property
    def root(self):
        return self.module, self.name.split(".")[0]


def run(*command):
    done = subprocess.run(command, capture_output=True, text=True)
    if done.returncode:
        sys.exit(f"{command[0]}: {done.stderr[:3000]}")
    return done.stdout


def demangled(id):
    """The name of a type that isn't ours."""
    return run("swift-demangle", "--compact", f"$s{id.removeprefix('s:')}").strip()


def search_flags(built, checkout, work):
    """Where the modules of a build are, and those of C that they import."""
    maps = [
        *built.glob("C*.build/module.modulemap"),
        *checkout.glob("CSources/*/module.modulemap"),
        *built.resolve().parent.parent.glob("checkouts/*/Sources/*/include/module.modulemap"),
    ]
    flags = ["-I", built / "Modules", "-module-cache-path", work / "cache"]
    return flags + [word for path in maps for word in ("-Xcc", f"-fmodule-map-file={path}")]


# Declarations


def parameters(text):
    """A function as what is before its parameters, those, and the rest; None for anything else."""
    head = re.match(r"(.*?\b(func \S+? ?|init[?!]?|subscript)(<[^(]*>)?\()", text)
    if not head:
        return None
    found, start, depth, is_value = [], head.end(), 0, False
    for token in re.compile(r'"(?:\\.|[^"\\])*"|->| = |[][(){}<>,]').finditer(text, start):
        word = token[0]
        if depth == 0 and word in ",)":
            # Of a default only its being there counts.
            found.append(re.sub(r" = .*", " = _", text[start : token.start()].strip()))
            start, is_value = token.end(), False
            if word == ")":
                return head[1], [*filter(None, found)], text[token.start() :]
        elif word == " = ":
            is_value = True
        elif word in "([{" or word == "<" and not is_value:
            depth += 1
        elif word in ")]}" or word == ">" and not is_value:
            depth -= 1
    sys.exit(f"no end of the parameters of {text}")


def conditions(constraints):
    signs = {"sameType": "=="}
    texts = sorted(f"{c['lhs']} {signs.get(c['kind'], ':')} {c['rhs']}" for c in constraints)
    return f" if {', '.join(texts)}" if texts else ""


def declaration(symbol):
    """As it is written, less what makes no difference to its users."""
    text, kinds = "", ["", ""]
    for fragment in symbol["declarationFragments"]:
        if fragment["kind"] == "internalParam":
            text = text[:-1] if kinds[-2] == "externalParam" else text + "_"
        else:
            text += fragment["spelling"]
        kinds.append(fragment["kind"])
    text = re.sub(r"@discardableResult |\bfinal |\bconvenience ", "", " ".join(text.split()))
    text = re.sub(r"\blet (.*)", r"var \1 { get }", text).replace(" { get set }", "")
    if parts := parameters(text):
        text = parts[0] + ", ".join(parts[1]) + parts[2]
    text += conditions(symbol.get("swiftExtension", {}).get("constraints", []))
    return "open " + text if symbol["accessLevel"] == "open" else text


def serves(now, was):
    """Whether code that was written for one declaration compiles with another."""
    if now == was:
        return True
    if was.startswith(("requirement ", *DUTIES)):
        return False
    if now == was.replace(" { get }", ""):
        return True
    new, old = parameters(now), parameters(was)
    if not new or not old or (new[0], new[2]) != (old[0], old[2]):
        return False
    # A further parameter breaks conformances and references, even if it has a default.
    return len(new[1]) == len(old[1]) and all(
        before in (after, after.removesuffix(" = _"))
        for after, before in zip(new[1], old[1], strict=True)
    )


# Modules

# Those that users know by the name of the module that exports them.
PARTS = {"AloftMCPCore": "AloftMCP"}


class API:
    """All that is public in some modules."""

    def __init__(self, modules, flags, work):
        self.facts, self.types, self.mentions = set(), {}, defaultdict(set)
        target = json.loads(run("swiftc", "-print-target-info"))["target"]["triple"]

        def extract(module):
            out = Path(tempfile.mkdtemp(dir=work))
            options = ["-minimum-access-level", "public", "-skip-synthesized-members"]
            options += ["-module-name", module, "-target", target, "-output-dir", out]
            run("swift-symbolgraph-extract", *options, *flags)
            return [json.loads(path.read_text()) for path in out.iterdir()]

        with ThreadPoolExecutor(os.cpu_count()) as pool:
            graphs = dict(zip(modules, pool.map(extract, modules), strict=True))
        self.names = {
            symbol["identifier"]["precise"]: ".".join(symbol["pathComponents"])
            for parts in graphs.values()
            for graph in parts
            for symbol in graph["symbols"]
        }
        for module, parts in graphs.items():
            symbols = [symbol for graph in parts for symbol in graph["symbols"]]
            relations = [r for graph in parts for r in graph["relationships"]]
            self.read(PARTS.get(module, module), symbols, relations)

    def read(self, module, symbols, relations):
        required = {r["source"] for r in relations if r["kind"] == "requirementOf"}
        defaulted = {r["target"] for r in relations if r["kind"] == "defaultImplementationOf"}
        for symbol in symbols:
            id, text = symbol["identifier"]["precise"], declaration(symbol)
            fact = Fact(module, self.names[id], text)
            self.facts.add(fact._replace(text=f"requirement {text}") if id in required else fact)
            if id in required - defaulted and not re.match("associatedtype .* = ", text):
                self.facts.add(fact._replace(text=f"no default for {text}"))
            kind = symbol["kind"]["identifier"].removeprefix("swift.")
            if kind in ("struct", "class", "enum", "protocol", "typealias"):
                self.types[id] = fact
            fragments = symbol["declarationFragments"]
            self.mentions[fact.root] |= {
                fragment.get("preciseIdentifier") for fragment in fragments
            }
        for relation in relations:
            is_implied = relation.get("targetFallback") in IMPLIED
            if relation["kind"] in ("conformsTo", "inheritsFrom") and not is_implied:
                source, target = relation["source"], relation["target"]
                name = self.names.get(source) or demangled(source)
                other = self.names.get(target) or relation["targetFallback"]
                text = f"is {other}{conditions(relation.get('swiftConstraints', []))}"
                fact = Fact(module, name, text)
                self.facts.add(fact)
                self.mentions[fact.root].add(target)

    def roots(self):
        """The types at the top level, each with its module."""
        return {fact.root for fact in self.types.values() if "." not in fact.name}

    def promised(self, exports):
        """The facts of products, and of the types that can be reached from there.

        `exports` has for each product the modules and types that it exports.
        """
        whole = {module for pairs in exports.values() for module, name in pairs if not name}
        found = {fact.root for fact in self.facts if fact.module in whole}
        found |= {pair for pairs in exports.values() for pair in pairs}
        reached = set()
        while found:
            reached |= found
            ids = {id for root in found for id in self.mentions[root]}
            found = {self.types[id].root for id in ids if id in self.types} - reached
        facts = {fact for fact in self.facts if fact.root in reached}
        for product, pairs in exports.items():
            visible = [r for r in self.roots() if r in pairs or (r[0], "") in pairs]
            facts |= {Fact(product, name, EXPORT) for _, name in visible}
        return facts


def products(checkout):
    """The main modules of those for Swift: the dynamic ones are the libraries for C."""
    manifest = (checkout / "Package.swift").read_text()
    return re.findall(r'\.library\(\s*name: "\w+",\s*targets: \["(\w+)"', manifest)


def exported(checkout, module):
    """Pairs of module and type; without a type for a whole module."""
    text = "".join(path.read_text() for path in (checkout / "Sources" / module).rglob("*.swift"))
    found = {(module, "")}
    for other, name in re.findall(r"^@_exported public import (?:\w+ )?(\w+)\.?(\w*)", text, re.M):
        found |= {(other, name)} if name else exported(checkout, other)
    return found


def built_api(built, checkout, work):
    modules = [path.name for path in checkout.glob("Sources/Aloft*") if path.name[-1] != "C"]
    modules += list(PARTS)
    modules = [name for name in modules if (built / f"Modules/{name}.swiftmodule").exists()]
    return API(modules, search_flags(built, checkout, work), work)


# Comparing


def breaks(released, today):
    """The facts that no longer hold, and the new duties."""
    by_name, roots = defaultdict(list), today.roots()
    for fact in today.facts:
        by_name[fact.name.split("(")[0]].append(fact)
    declared = [fact for fact in released if TYPE.match(fact.text)]
    # A type may move to another module. That its products still show it is asked of the compiler.
    moved = {fact.root for fact in declared if "." not in fact.name} - roots
    homes = {root: {other for other in roots if other[1] == root[1]} for root in moved}
    found = set()
    for fact in released:
        if fact.text in (EXPORT, PRODUCT) or fact.text.startswith(DUTIES[0]):
            continue
        places = homes.get(fact.root, {fact.root})
        heirs = [now for now in by_name[fact.name.split("(")[0]] if now.root in places]
        if not any(serves(now.text, fact.text) for now in heirs):
            found.add(f"gone\t{fact}")
    known = {(fact.name, fact.text) for fact in released}
    types = {(root[0], f.name) for f in declared for root in homes.get(f.root, {f.root})}
    for fact in today.facts:
        owner = fact.module, fact.name.split("(")[0].rpartition(".")[0]
        if fact.text.startswith(DUTIES) and owner in types and fact[1:] not in known:
            found.add(f"new\t{fact}")
    return found


def invisible(released, flags, work):
    """The types that an import of their product alone doesn't show any more."""
    files = defaultdict(list)
    for fact in sorted(released):
        if fact.text == EXPORT:
            files[fact.module].append(fact)
    folder = Path(tempfile.mkdtemp(dir=work))
    for module, facts in files.items():
        lines = [f"private typealias Kept{fact.name} = {fact.name}\n" for fact in facts]
        (folder / f"{module}.swift").write_text(f"import {module}\n" + "".join(lines))
    command = ["swiftc", "-typecheck", "-wmo", "-module-name", "Kept", *flags, *folder.iterdir()]
    done = subprocess.run(command, capture_output=True, text=True)
    lost = re.findall(r"(\w+)\.swift:\d+:\d+: error: cannot find type '(\w+)'", done.stderr)
    if done.returncode and len(re.findall(r"^\S+ error: ", done.stderr, re.M)) > len(lost):
        sys.exit(done.stderr[:3000])
    return {f"gone\t{Fact(module, name, EXPORT)}" for module, name in lost}


def check_twin(work):
    """Twin.swift has two versions of a module. Just the names with "broken" must be told."""
    versions = []
    for version in "BEFORE", "AFTER":
        folder = work / version
        folder.mkdir()
        flags = ["-I", folder, "-module-cache-path", work / "cache"]
        options = ["-module-name", "Twin", "-package-name", "twin", "-swift-version", "6"]
        options += ["-emit-module", "-o", folder / "Twin.swiftmodule", "-D", version]
        run("swiftc", *options, *flags, HERE / "Twin.swift")
        versions.append(API(["Twin"], flags, work))
    released = versions[0].promised({"Twin": {("Twin", "")}})
    found = breaks(released, versions[1])
    hidden = invisible(released, flags, work)
    seeded = set(re.findall(r"\b[bB]roken[A-Z]\w+", (HERE / "Twin.swift").read_text()))
    told = {(re.findall(r"[bB]roken\w+", line) or [line])[0] for line in found}
    if told != seeded or hidden != {f"gone\tTwin\tBrokenType\t{EXPORT}"}:
        sys.exit(f"the comparison misjudges the seeded changes {sorted(told ^ seeded) or hidden}")
    return len(seeded)


def allowed(path):
    """Paragraphs of a reason, in lines with #, and the lines that it excuses."""
    lines = set()
    for paragraph in path.read_text().strip().split("\n\n"):
        if not paragraph.startswith("#"):
            sys.exit(f"{path.name}: no reason is given for {paragraph}")
        lines |= {line for line in paragraph.splitlines() if not line.startswith("#")}
    return lines


def make(work, built, checkout, kept):
    exports = {product: exported(checkout, product) for product in products(checkout)}
    facts = built_api(built, checkout, work).promised(exports)
    facts |= {Fact(product, product, PRODUCT) for product in exports}
    kept.write_text("".join(f"{fact}\n" for fact in sorted(facts)))
    print(f"{kept}: {len(facts)} facts of {len(exports)} products")


def check(work, built, checkout, *lists):
    seeded = check_twin(work)
    releases = {
        kept: {Fact(*line.split("\t")) for line in kept.read_text().splitlines()} for kept in lists
    }
    # The compiler is asked once for all releases.
    today = built_api(built, checkout, work)
    facts = set().union(*releases.values())
    lost = invisible(facts, search_flags(built, checkout, work), work)
    offered = {Fact(product, product, PRODUCT) for product in products(checkout)}
    lost |= {f"gone\t{fact}" for fact in facts - offered if fact.text == PRODUCT}
    print(f"{seeded} seeded breaks are seen")
    for kept, released in releases.items():
        found = breaks(released, today) | (lost & {f"gone\t{fact}" for fact in released})
        excuses = kept.with_name(f"{kept.stem}-allowed.txt")
        excused = allowed(excuses)
        if found - excused:
            sys.exit("\n".join([*sorted(found - excused), f"Harmless changes go into {excuses}"]))
        if excused - found:
            sys.exit("\n".join([f"{excuses} excuses what isn't so:", *sorted(excused - found)]))
        print(
            f"  {kept.parent.name}: {len(released) - len(found)} facts of the public Swift API "
            f"hold, and {len(found)} changes are excused"
        )


if __name__ == "__main__":
    if len(sys.argv) < 5 or sys.argv[1] not in ("make", "check"):
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as top:
        {"make": make, "check": check}[sys.argv[1]](*map(Path, [top, *sys.argv[2:]]))
