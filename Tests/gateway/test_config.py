"""Files of servers, the merged endpoint, and reloads."""

import itertools
import json
import subprocess

from harness import LIMIT, META, MODERN, PROGRAM, Case, entry, is_running, until


class Files(Case):
    def test_an_editors_file_in_any_encoding(self):
        words = ["Büro (1)", "*", "it's $5; a&b", "", "//", "/*"]
        server = entry("legacy", *words, "${workspaceFolder}", "${UNSET_HERE:-low}", PORT=5)
        text = json.dumps(server | {"envFile": "my.env"}, ensure_ascii=False)
        text = '{ // "a comment\n"servers": {"com.example/a b": ' + text + ", /* , */ },\n}"
        for encoding, end in [("utf-8-sig", "\r\n"), ("utf-16", "\r\n"), ("utf-8", "\r")]:
            self.write("my.env", f'# c{end}export A="x{end}y" # d{end}B=a=b # e', encoding)
            path = self.write(".vscode/mcp.json", text.replace("\n", end), encoding)
            seen = (
                self.gateway("--config", path).client(path="/mcp/com_example_a_b").call("context")
            )
            self.assertEqual(seen["argv"], ["legacy", *words, str(self.folder), "low"])
            self.assertEqual([seen["env"][n] for n in ["A", "B", "PORT"]], ["x\ny", "a=b", "5"])

    def test_what_would_be_misread_is_named(self) -> None:
        config = json.dumps({"servers": {"a": entry("legacy") | {"envFile": "my.env"}}})
        clean = {"mcp.json": config, "my.env": "A=b", "tokens": "ada 0123456789abcdef"}
        for name, text, encoding, cause in [
            ("mcp.json", config, "utf-16-be", "save it as UTF-8"),
            ("mcp.json", "// Büro\n" + config, "cp1252", "save it as UTF-8"),
            ("mcp.json", config.replace('"a"', "“a”"), "utf-8", "typographic"),
            ("my.env", "A=Büro", "cp1252", "save it as UTF-8"),
            ("my.env", "A=“b”", "utf-8", "typographic"),
            ("tokens", "jörg 0123456789abcdef", "cp1252", "save it as UTF-8"),
            ("tokens", "“ada” 0123456789abcdef", "utf-8", "typographic"),
        ]:
            paths = {other: self.write(other, plain) for other, plain in clean.items()}
            self.write(name, text, encoding)
            words = ["--check", "--config", paths["mcp.json"], "--token-file", paths["tokens"]]
            done = subprocess.run([PROGRAM, *words], capture_output=True, text=True, check=False)
            self.assertNotEqual(done.returncode, 0, text)
            self.assertIn(cause, done.stdout + done.stderr)

    def test_a_repeated_page_ends_a_merged_list(self):
        gateway = self.gateway(*self.config(a=entry("legacy", "endless")))
        client = gateway.client()
        self.assertEqual(client.tools().count("a__exit"), 1)
        # From now on its own process is asked: one call, and three pages.
        client.call("a__pid")
        self.assertEqual(client.tools().count("a__exit"), 1)
        until("the last page", lambda: "aloft_mcp_calls 0\n" in gateway.get("/metrics").text)
        self.assertIn("aloft_mcp_calls_total 4\n", gateway.get("/metrics").text)

    def test_incomplete_options_of_a_store_are_named(self):
        for options, complaint in (
            (["--store", "", "--key-file", "key"], "--store is empty"),
            (["--store", "postgresql:///aloft"], "--store needs --key-file"),
        ):
            words = [PROGRAM, *self.config(good=entry("legacy")), *options]
            done = subprocess.run(words, capture_output=True, text=True, timeout=LIMIT)
            self.assertEqual(done.returncode, 64)
            self.assertIn(complaint, done.stderr)

    def test_a_bad_entry_is_named_and_stops_no_other(self):
        bad = {
            "remote": ({"url": "/mcp"}, "remote"),
            "missing": ({"command": "no-such-program"}, "not found"),
            "folder": (entry() | {"cwd": "D:\\tools"}, "D:.tools"),
            "variable": (entry(KEY="${UNSET_HERE}"), "UNSET_HERE"),
            "input": (entry(KEY="${input:my-key}"), "ALOFT_INPUT_MY_KEY"),
            "args": (entry() | {"args": "-v"}, "array"),
            "number": (7, "object"),
        }
        good = {"good": entry("legacy"), "off": entry("legacy") | {"disabled": True}}
        options = self.config(**good, **{name: server for name, (server, _) in bad.items()})
        status, report = self.check(*options)
        gateway = self.gateway(*options)
        self.assertEqual(status, 1)
        for name, (_, reason) in bad.items():
            self.assertRegex(report, f"{name}: .*{reason}")
            self.assertRegex(gateway.log.read_text(), f"{name}: .*{reason}")
        self.assertEqual({name.split("__")[0] for name in gateway.client().tools()}, {"good"})
        self.assertEqual(self.check(*self.config(**good)), (0, "good: ok, at /mcp/good\n"))
        cut = self.write("cut.json", '{\n"servers": {')
        self.assertIn("cut.json, line 2: the text ends too early", self.check("--config", cut)[1])


class Merged(Case):
    def test_each_client_reaches_each_server(self):
        servers = {"old": entry("legacy", NAME="old"), "new": entry("modern", NAME="new")}
        gateway = self.gateway(*self.config(**servers))
        for client in [gateway.client(MODERN), gateway.client()]:
            for name in servers:
                self.assertIn(f"{name}__change", client.tools())
                self.assertEqual(client.call(f"{name}__context")["env"]["NAME"], name)
                found = client.send("resources/read", uri=f"note://{name}").first()
                self.assertEqual(found["result"]["contents"][0]["text"], name)
            self.assertIn("SERVER__NAME", client.call("pid"))
            self.assertIn("no server 'other'", client.call("other__pid"))
        call = client.begin("old__ask")
        client.answer(call.first("elicitation/create"), action="accept")
        self.assertEqual(call.value(), {"action": "accept"})

    def test_a_session_works_only_at_its_path(self):
        options = self.config(a=entry("legacy", NAME="a"), b=entry("legacy"))
        alone, (other, home) = self.gateway(*options), self.cluster(*options)
        paths = ["/mcp", "/mcp/a", "/mcp/b"]
        for (first, then), own in itertools.product([(alone, alone), (home, other)], paths[:2]):
            client = first.client(path=own)
            client.port = then.port
            for client.path in set(paths) - {own}:
                statuses = [client.request(method).status for method in ["GET", "DELETE"]]
                self.assertEqual([client.send("ping").status, *statuses], [404] * 3)
            client.path = own
            tool = "a__context" if own == "/mcp" else "context"
            self.assertEqual(client.call(tool)["env"]["NAME"], "a")
            self.assertEqual(client.request("DELETE").status, 200)

    def test_servers_with_the_same_task_id(self):
        servers = {name: entry("legacy", "modern", NAME=name) for name in "ab"}
        gateway = self.gateway(*self.config(**servers), "--processes", "2")
        for client in [gateway.client(), gateway.client(MODERN)]:
            ids = {}
            for name in servers:
                response = client.begin(f"{name}__task")
                status = response.first("notifications/tasks/status")["params"]
                result = response.first()["result"]
                ids[name] = result.get("task", result)["taskId"]
                self.assertEqual(status, {"taskId": ids[name]})
            for name, task in ids.items():
                found = client.send("tasks/get", taskId=task).first()["result"]
                self.assertEqual([found["taskId"], found["statusMessage"]], [task, name])
            self.assertIn("ID@SERVER", client.send("tasks/get", taskId="1").value())
        related = {META + "related-task": {"taskId": "1@b"}}
        seen = gateway.client().send("tools/call", name="b__echo", _meta=related).value()
        self.assertEqual(seen["_meta"], {META + "related-task": {"taskId": "1"}})

    def test_a_prefix_that_makes_a_name_too_long_is_reported(self):
        fits, overlong = "a" * 55, "b" * 56
        gateway = self.gateway(*self.config(**{name: entry("legacy") for name in [fits, overlong]}))
        warning = f"'{overlong}__context' has more than 64 characters"
        until("the warning", lambda: warning in gateway.log.read_text())
        self.assertEqual(gateway.log.read_text().count("more than 64"), 1)
        self.assertIn("argv", gateway.client().call(f"{overlong}__context"))

    def test_a_subscriber_hears_of_each_server(self):
        options = self.config(old=entry("legacy"), new=entry("modern", "serial"))
        client = self.gateway(*options).client(MODERN)
        stream = client.send("subscriptions/listen", notifications={"toolsListChanged": True})
        stream.first("notifications/subscriptions/acknowledged")
        for name in ["old", "new"]:
            client.call(f"{name}__change")
            self.assertEqual(next(stream.messages())["method"], "notifications/tools/list_changed")

    def test_a_reload_drops_no_call(self):
        first, second = (entry("legacy", NAME=n) | {"stateless": True} for n in ["first", "second"])
        gateway = self.gateway(*self.config(same=first, changed=first, removed=first))
        client, stateless = gateway.client(), gateway.client(MODERN)
        pids = [client.call(f"{name}__pid") for name in ["same", "changed", "removed"]]
        calls = [
            c.waiting(f"{n}__wait") for c in [client, stateless] for n in ["changed", "removed"]
        ]
        self.config(same=first, changed=second, added=second)
        gateway.reload()
        client.request("GET").first("notifications/tools/list_changed")
        until("the change", lambda: client.call("changed__context")["env"]["NAME"] == "second")
        until("the new server", lambda: "added__pid" in client.tools())
        self.assertNotIn("removed__pid", client.tools())
        self.write("go", "")
        self.assertEqual([call.value() for call in calls], ["first"] * 4)
        until("the former processes' end", lambda: not any(map(is_running, pids[1:])))
        self.write("mcp.json", "{")
        gateway.reload()
        self.assertEqual(client.call("same__pid"), pids[0])
