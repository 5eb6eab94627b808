"""samples.py PRODUCTS: compiles the samples of the manual from their pages.

The compilers check each Swift and C block, and the gateway checks each of its JSON files. A
fragment is compiled in a function, after the declarations that its page leaves to the reader.
"""

import json
import os
import re
import secrets
import subprocess
import sys
import tempfile
from pathlib import Path

from processes import ROOT

BLOCK: re.Pattern = re.compile(r"^```(swift|c|json)\n(.*?)^```$", re.M | re.S)
IMPORT: re.Pattern = re.compile(r"^import \w+\n", re.M)
TYPE: re.Pattern = re.compile(r"^(?:actor|final class|struct) (\w+)", re.M)
# The pages whose whole programs programs.py builds and runs.
PROGRAM_PAGES: list[Path] = [
    ROOT / "README.md",
    ROOT / "docs/guides/ENTITIES.md",
    *(ROOT / f"docs/guides/{n}.md" for n in ("POOLS", "MAILBOXES", "NAMES", "WORKERS", "NODES")),
]

# The modules and the values that the fragments of a page take for granted.
SWIFT_CONTEXTS: dict[str, tuple[str, str]] = {
    "BACKPRESSURE.md": ("", "address: SocketAddress, orders: Mailbox"),
    "CONCEPTS.md": ("AloftNode", "node: Node, cart: Session, shows: Entities"),
    "CONNECTIONS.md": ("", "address: SocketAddress"),
    "DEPLOY.md": ("AloftHTTP", "key: [UInt8], url: String, server: HTTPServer"),
    "ENTITIES.md": ("AloftNodeJSON", ""),
    "HTTP.md": ("AloftHTTP", "room: Registry.Group, socket: WebSocket, request: HTTPRequest"),
    "INTEGRATIONS.md": (
        "AloftHTTP AloftNode ServiceLifecycle",
        "options: NodeOptions, session: Session, server: HTTPServer, database: any Service",
    ),
    "MAILBOXES.md": ("", "orders: AsyncMailbox, later: AsyncMailbox"),
    "MCP.md": (
        "AloftHTTP AloftMCP AloftNode",
        "options: NodeOptions, node: Node, server: ToolServer, "
        "render: @escaping @Sendable (String) async throws -> Void",
    ),
    "SESSIONS.md": ("AloftNode", ""),
    "SHUTDOWN.md": ("", "connection: AsyncConnection, listener: Listener"),
    "THREADS.md": ("", "loop: EventLoop"),
    "TOPICS.md": (
        "AloftHTTP AloftNode AloftNodeHTTP",
        "node: Node, messageID: String, room: Topic, inbox: Topic, request: HTTPRequest, "
        "login: Session",
    ),
    "TUNING.md": ("Synchronization", "mailboxes: [Mailbox], payments: [Payment]"),
    "WEB.md": (
        "AloftHTTP",
        "router: HTTPRouter, userOfLogin: @escaping @Sendable (String?) async throws -> String?",
    ),
    "WORKERS.md": ("", "catalog: Catalog"),
}
SWIFT_TYPES: str = """import Aloft
import AloftMCP
struct Catalog {
  struct UnknownItem: Error {}
  func price(of item: String) async throws -> Int? { nil }
}
struct CutOff: Error { let report: ShutdownReport }
struct Film: Decodable { var scenes: [String] }
final class Notes: Sendable {
  init(path: String) throws {}
  func insert(_ text: String) throws {}
}
struct Payment: BitwiseCopyable { let account: Int }
struct Unanswered: Error {}
struct OrderService {
  init(path: String) throws {}
  func makeServer() -> ToolServer { fatalError() }
}
"""
C_CONTEXT: str = """#include <aloft_node.h>
#include <aloft_tls.h>
#include <stdio.h>
aloft_runtime *runtime;
aloft_callbacks callbacks;
aloft_listener listener;
aloft_node *node;
aloft_sessions *sessions;
void fail();
void appended(int status, const aloft_session_result *result, void *context);
"""


def run(command: list[str | Path], **options: object) -> str:
    """What the command has printed if it fails, or else nothing."""
    done = subprocess.run(command, capture_output=True, text=True, timeout=900, **options)
    return f"status {done.returncode}\n{done.stdout}{done.stderr}" if done.returncode else ""


def with_types(page: Path, code: str) -> str:
    """The fragment, after the other fragments of its page that declare a type which it uses."""
    for language, other in BLOCK.findall(page.read_text() if page.exists() else ""):
        missing = set(TYPE.findall(other)) - set(TYPE.findall(code + SWIFT_TYPES))
        is_fragment = language == "swift" and "@main" not in other
        if is_fragment and any(re.search(rf"\b{name}[(<]", code) for name in missing):
            return with_types(page, f"{other}{code}")
    return code


def swift_source(page: Path, code: str) -> str:
    modules, values = SWIFT_CONTEXTS.get(page.name, ("", ""))
    code = with_types(page, code)
    imports = IMPORT.findall(code) + [f"import {name}\n" for name in ["Aloft", *modules.split()]]
    body = IMPORT.sub("", code).replace("\nstatic func ", "\nfunc ")
    if body.startswith("case "):
        body = f'return switch "" {{\n{body}default: fatalError()\n}}\n'
    result = "HTTPResponse" if body.startswith("return ") else "Void"
    head = f"private func sample(runtime: Runtime, {values}) async throws -> {result}"
    return f"{''.join(imports)}{head} {{\n{body}}}\n"


def swift_flags(products: Path, folder: Path) -> list[str | Path]:
    """What the compiler needs to import the modules of a finished build."""
    maps = [
        *ROOT.glob("CSources/*/module.modulemap"),
        *products.glob("CAloft*.build/module.modulemap"),
        *products.glob("../../checkouts/swift-system/Sources/*/include/module.modulemap"),
    ]
    flags = [word for path in maps for word in ("-Xcc", f"-fmodule-map-file={path}")]
    return [*flags, "-I", products / "Modules", "-module-cache-path", folder / "cache"]


def check_swift(samples: list[tuple[Path, str]], products: Path, folder: Path) -> str:
    files = {folder / "Types.swift": SWIFT_TYPES}
    for number, (page, code) in enumerate(samples):
        files[folder / f"{page.stem}-{number}.swift"] = swift_source(page, code)
    for path, text in files.items():
        path.write_text(text)
    flags = swift_flags(products, folder)
    return run(["swiftc", "-typecheck", "-wmo", "-swift-version", "6", *flags, *files])


def check_c(code: str) -> str:
    """In a fragment, functions come before the first line of three dots."""
    if "int main(" not in code:
        functions, *statements = code.split("...\n") if "...\n" in code else ("", code)
        code = f"{C_CONTEXT}{functions}void sample(void *context) {{\n{''.join(statements)}}}\n"
    flags = ["-std=c99", "-Wall", "-Werror", "-fsyntax-only", "-I", ROOT / "include"]
    return run(["cc", *flags, "-xc", "-"], input=code)


def check_json(code: str, products: Path, folder: Path) -> str:
    """`--check` starts no server and sends no request."""
    document = json.loads(code)
    (folder / "sample.json").write_text(code)
    if "mcpServers" in document:
        options = "--config sample.json"
    elif "principals" in document:
        servers = {name: {"command": "true"} for name in ("git", "orders")}
        servers |= {name: {"url": f"http://127.0.0.1/{name}"} for name in ("tickets", "wiki")}
        (folder / "keys").mkdir(exist_ok=True)
        (folder / "keys/ada").touch(0o600)
        (folder / "keys/ada").write_text(f"{secrets.token_hex(32)}\n")
        (folder / "mcp.json").write_text(json.dumps({"mcpServers": servers}))
        (folder / "tokens").touch(0o600)
        (folder / "tokens").write_text(f"ada {secrets.token_hex(32)}\nci {secrets.token_hex(32)}\n")
        options = (
            "--config mcp.json --policy sample.json --token-file tokens --jwks http://127.0.0.1/"
            " --jwt-issuer http://127.0.0.1 --jwt-audience http://127.0.0.1/mcp"
        )
    else:
        return ""
    for command in ("uvx", "python"):
        (folder / command).touch(0o700)
    env = {"PATH": f"{folder}:{os.environ['PATH']}", "ORDERS_KEY": "k", "ALOFT_INPUT_TICKETS": "t"}
    return run([products / "aloft-mcp", *options.split(), "--check"], cwd=folder, env=env)


def faults(samples: list[tuple[Path, str, str]], products: Path, folder: Path) -> list[str]:
    swift = [(page, code) for page, language, code in samples if language == "swift"]
    found = [("Swift", check_swift(swift, products, folder))]
    for page, language, code in samples:
        if language == "c":
            found.append((page.name, check_c(code)))
        elif language == "json":
            found.append((page.name, check_json(code, products, folder)))
    return [f"FAILED: a sample of {name}: {fault}" for name, fault in found if fault]


def main() -> None:
    products = Path(sys.argv[1]).resolve()
    # The build compiles these files, and the tutorial uses its manifest.
    compiled = {
        path.read_text()
        for folder in ("Benchmarks/Examples", "Tests")
        for path in (ROOT / folder).rglob("*.swift")
    }
    samples = [
        (page, language, code)
        for page in [ROOT / "README.md", *sorted(ROOT.glob("docs/**/*.md"))]
        for language, code in BLOCK.findall(page.read_text())
        if code not in compiled and not code.startswith("// swift-tools-version")
        if not (page in PROGRAM_PAGES and f"`:\n\n```{language}\n{code}" in page.read_text())
    ]
    seeded = [
        (Path("Seeded.md"), "swift", "runtime.misspelt()\n"),
        (Path("Seeded.md"), "c", "misspelt(runtime);\n"),
        (Path("Seeded.md"), "json", '{"principals": {"ada": {"servers": ["misspelt"]}}}'),
    ]
    with tempfile.TemporaryDirectory() as folder:
        if found := faults(samples, products, Path(folder)):
            raise SystemExit("\n".join(found))
        found = faults(seeded, products, Path(folder))
    if sum("misspelt" in fault for fault in found) != len(seeded):
        raise SystemExit(f"FAILED: not every seeded mistake is reported: {found}")
    print(f"ok  {len(samples)} samples")


if __name__ == "__main__":
    main()
