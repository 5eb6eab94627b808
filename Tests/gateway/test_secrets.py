"""Marked secrets, on each way out of the gateway that MCP-GATEWAY-TEAMS.md lists."""

import io
import json
import os
import random
import re
import subprocess

import dotenv
from harness import LIMIT, MODERN, PROGRAM, Case, command, entry, token, until
from stub_server import Request, Stub

MARK: re.Pattern = re.compile(r"marked-([a-z]+)-0123456789")


def marked(name: str) -> str:
    return f"marked-{name}-0123456789"


def marks(value: object) -> set[str]:
    return set(MARK.findall(str(value)))


class Secrets(Case):
    def test_an_entry_inherits_only_common_variables(self) -> None:
        common = {"TZ": "UTC", "LC_TIME": "C", "no_proxy": "a", "SSL_CERT_DIR": "/etc/ssl/certs"}
        private = {"ORDERS_KEY": marked("orders"), "LC_OTHER": marked("other")}
        before = ["env", *(f"{name}={value}" for name, value in (common | private).items())]
        options = self.config(git=entry("legacy"), orders=entry("legacy", KEY="${ORDERS_KEY}"))
        client = self.gateway(*options, before=before).client()
        git, orders = (client.call(f"{name}__context")["env"] for name in ["git", "orders"])
        self.assertEqual((marks(git), marks(orders)), (set(), {"orders"}))
        self.assertLessEqual((common | {"PATH": os.environ["PATH"]}).items(), git.items())
        sole = self.gateway(*command("legacy"), before=before).client().call("context")
        self.assertEqual(marks(sole), {"orders", "other"})
        notes = self.notes(*options, before=before)
        self.assertRegex(notes, "only if its .* LC_OTHER, .*ORDERS_KEY")
        self.assertEqual(marks(notes), set())

    def team(self) -> tuple[list[str], list[str]]:
        """The options and the environment of a gateway that has a secret of each kind."""
        self.far, self.other = Stub(self), Stub(self)
        self.write("a.env", f"LICENCE={marked('envfile')}")
        self.write("ada.key", marked("file"))
        near = entry("legacy", f"--token={marked('argument')}", DSN="${DSN}", KEY="${input:key}")
        url = self.far.url.replace("//", f"//user:{marked('password')}@")
        far = {"url": f"{url}/{marked('path')}?key={marked('query')}"}
        far["headers"] = {"X-Tenant": marked("header")}
        servers = {"near": near | {"envFile": "a.env"}, "far": far, "plain": entry("legacy")}
        servers |= {"other": {"url": self.other.url}, "broken": {"command": f"no {marked('word')}"}}
        ada = {"admin": True, "env": {"near": {"OWN": marked("policy")}}}
        ada["headers"] = {"far": {"X-Own": "${file:ada.key}"}}
        self.write("tokens", f"ada {marked('token')}\nbo {token('bo')}\n")
        options = [*self.config(**servers), "--token-file", str(self.folder / "tokens")]
        variables = [f"DSN={marked('variable')}", f"ALOFT_INPUT_KEY={marked('input')}"]
        variables.append(f"UNUSED={marked('unused')}")
        return options + self.policy({"ada": ada, "bo": {}}), ["env", *variables]

    def test_each_secret_reaches_only_its_server(self) -> None:
        options, before = self.team()
        gateway = self.cluster(*options, count=1, before=before)[0]
        of_near = {"argument", "envfile", "variable", "input"}
        of_far = {"path", "query", "header"}
        for bearer, own in [(marked("token"), {"policy", "file"}), (token("bo"), set())]:
            for revision in ["2025-11-25", MODERN]:
                client = gateway.client(revision, bearer)
                self.assertEqual(marks(client.call("near__context")), of_near | own - {"file"})
                self.assertEqual(marks(client.call("plain__context")), set())
                self.assertEqual(
                    [client.call(f"{n}__read") for n in ["far", "other"]], ["done"] * 2
                )
                self.assertEqual(marks(self.far.calls[-1]), {"header"} | own - {"policy"})
        for stub, expected in [(self.far, of_far | {"file"}), (self.other, set())]:
            seen = [(path, fields.items(), body) for _, path, fields, body in stub.seen]
            self.assertEqual(marks(seen), expected)
        stored = [path.read_bytes() for path in (self.folder / "g0").rglob("*") if path.is_file()]
        self.assertIn(b"aloft-mcp-client", b"".join(stored))
        self.assertEqual(marks(stored), set())

    def test_no_text_of_the_gateway_has_a_secret(self) -> None:
        options, before = self.team()
        gateway = self.gateway(*options, "--call-log", "arguments", before=before)
        ada = gateway.client(bearer=marked("token"))
        names = "argument envfile variable input policy password path query header file".split()
        quoted = " ".join(map(marked, names))
        error = {"code": -32000, "message": quoted, "data": {"quoted": quoted}}
        # A file, because the call log has the arguments.
        self.write("line", json.dumps({"jsonrpc": "2.0", "id": "$ID", "error": error}))

        def refuse(request: Request, _: dict) -> None:
            request.reply(403, quoted)

        def fail(request: Request, message: dict) -> None:
            request.reply(200, {"jsonrpc": "2.0", "id": message["id"], "error": error})

        self.far.faults += [refuse, fail]
        texts = [ada.begin("far__write").first() for _ in range(2)]
        texts.append(ada.begin("near__print", file="line").first())
        for text in texts:
            self.assertIn("[secret]", str(text))
        self.write(
            "line", f"{quoted}\n" + json.dumps({"jsonrpc": "2.0", "id": "$ID", "result": {}})
        )
        ada.begin("near__print", file="line").first()
        until("the line", lambda: "no message: [secret]" in gateway.log.read_text())
        texts += [ada.call("broken__pid"), ada.call("near__exit")]
        self.far.respond = lambda request: request.reply(500, quoted)
        texts.append(ada.call("far__read"))
        for words in [["--check"], ["--check-tools"], ["--explain", "ada"]]:
            done = subprocess.run(
                [*before, PROGRAM, *options, *words], capture_output=True, timeout=LIMIT
            )
            self.assertIn(b"broken", done.stdout)
            texts += [done.stdout, done.stderr]
        for name in ["a.env", "tokens", "policy.json", "mcp.json"]:
            self.write(name, f'{{"{marked("typo")}')
            gateway.reload()
        for path in ["/health", "/metrics", "/status?details"]:
            page = gateway.get(path, **ada.headers)
            self.assertNotEqual(page.status, 401)
            texts.append(page.text)
        for text in [*texts, gateway.log.read_text()]:
            self.assertEqual(marks(text), set(), text)


class EnvironmentFiles(Case):
    def read(self, texts: list[str]) -> list[dict | None]:
        """The variables that a server gets from each file; None if the file is refused."""
        save = '"$0" -0 >"$1"'
        servers = {
            f"s{n}": {"command": "sh", "args": ["-c", save, "/usr/bin/env", f"{n}.out"]}
            | {"envFile": self.write(f"{n}.env", text)}
            for n, text in enumerate(texts)
        }
        report = self.check(*self.config(**servers), "--check-tools")[1]
        found: list[dict | None] = []
        for n in range(len(texts)):
            if re.search(rf"^s{n}: not served: .*/{n}\.env, line \d+: ", report, re.M):
                found.append(None)
                continue
            pairs = (self.folder / f"{n}.out").read_bytes().decode().split("\0")
            found.append(dict(pair.split("=", 1) for pair in pairs if pair[:2] in ["A=", "B="]))
        return found

    def test_lines_as_people_write_them(self) -> None:
        values = {
            "A=abc\t# the key": "abc",
            "export\tA = a#b": "a#b",
            "A= # none": "",
            'A="a \n b" # c': "a \n b",
            r"A='it\'s\n'": r"it's\n",
            r'A="a\tb\\n\x"': "a\tb\\n\\x",
            "A=${PATH:-no}": os.environ["PATH"],
            "A=${:-$}{A}": "${A}",
        }
        refused = ['A="{"user":"ann"}"', "A='a' b", 'A="a', "A", "A B=c", "A=${UNSET_HERE}"]
        refused.append("A=${PYTHONPATH:-is not inherited}")
        expected = [{"A": value} for value in values.values()] + [None] * len(refused)
        self.assertEqual(self.read([*values, *refused]), expected)

    def test_seeded_files_give_the_values_of_dotenv(self) -> None:
        rng = random.Random(1)
        pieces = [*"\"\"''\\#= \t\nant$:}\u00a0\u0301", " #", "${A}", "${B:-d}", "${", "\r\n"]

        def line(name: str) -> str:
            quote = rng.choice(["", "", '"', "'"])
            value = "".join(rng.choices(pieces, k=rng.randrange(6)))
            start = rng.choice(["", " ", "export "]) + name + rng.choice(["=", " = "])
            return start + quote + value + quote + rng.choice(["", " ", "\t# c", "#c"])

        texts = [f"{line('A')}\n{line('B')}\n" for _ in range(150)]
        found = self.read(texts)
        read = [(text, one) for text, one in zip(texts, found, strict=True) if one is not None]
        for text, values in read:
            theirs = dotenv.dotenv_values(stream=io.StringIO(text, newline=None))
            self.assertEqual(values, {k: v for k, v in theirs.items() if k in "AB"}, repr(text))
        self.assertGreater(len(read), 40)
