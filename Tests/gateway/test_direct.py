"""Direct equals gateway: official clients of both eras, with servers from PyPI."""

import json
import re
import subprocess

from harness import ENVIRONMENTS, HERE, LIMIT, Case, until

COMMON = [
    *([name] for name in ["list_tools", "list_prompts", "list_resources", "send_ping"]),
    ["list_resource_templates"],
    ["call_tool", "no_such_tool", {}],
    ["read_resource", "note://missing"],
    ["get_prompt", "no_such_prompt"],
]


def program(environment, name, *arguments):
    command = str(ENVIRONMENTS / environment / "bin" / name)
    return {"command": command, "args": arguments, "env": {"FASTMCP_CHECK_FOR_UPDATES": "off"}}


def call(tool, **arguments):
    return ["call_tool", tool, arguments]


class Direct(Case):
    def servers(self):
        """For each its command, the steps, and words that show that the steps have worked."""
        repository = str(self.folder / "repository")
        subprocess.run(["git", "init", "-q", repository], check=True, timeout=LIMIT)
        self.write("repository/new.txt", "")
        zones = {"source_timezone": "UTC", "target_timezone": "Asia/Tokyo"}
        return {
            "git": (
                program("servers", "mcp-server-git"),
                [call("git_status", repo_path=repository), call("git_status")],
                ["new.txt"],
            ),
            "time": (
                program("servers", "mcp-server-time"),
                [call("convert_time", time=time, **zones) for time in ["01:00", "noon"]],
                ["T10:00"],
            ),
            "sqlite": (
                program("mcp1", "mcp-server-sqlite", "--db-path", str(self.folder / "db")),
                [
                    call("read_query", query="SELECT 6 * 7007, 'é\n😀'"),
                    call("append_insight", insight="Kettles sell"),
                    ["read_resource", "memo://insights"],
                ],
                ["42042", "Kettles sell"],
            ),
            "features": (
                program("fastmcp", "python3", str(HERE / "features_server.py")),
                [
                    *(call("note", text=text) for text in ["one", "\u2028😀", 3]),
                    *map(call, ["picture", "fail", "report", "ask"]),
                    *(["read_resource", uri] for uri in ["note://fixed", "note://city/rome"]),
                    ["get_prompt", "greet", {"name": "Bo"}],
                ],
                ["Oslo", "Sampled", "file:///project", "log 2", "step 2", "ROME", "Greet Bo"],
            ),
        }

    def transcripts(self, client, jobs):
        words = [ENVIRONMENTS / client / "bin/python3", HERE / "transcript.py"]
        done = subprocess.run(
            words, input=json.dumps(jobs), capture_output=True, text=True, timeout=10 * LIMIT
        )
        self.assertEqual(done.returncode, 0, done.stderr[-3000:])
        # The time server says the date, which may change between two calls.
        days = r"\d{4}-\d\d-\d\d(?=T)|[A-Z][a-z]+day"
        return iter(json.loads(re.sub(days, "", done.stdout)))

    def test_direct_equals_gateway(self):
        servers, jobs = self.servers(), []
        options = self.config(**{name: server[0] for name, server in servers.items()})
        gateway = self.gateway(*options, "--spares", "0", "--start", "5min")
        until("all servers", lambda: gateway.log.read_text().count("is ready") == len(servers))
        for name, (command, steps, _) in servers.items():
            ways = [{"command": command}, {"url": f"http://127.0.0.1:{gateway.port}/mcp/{name}"}]
            jobs += [way | {"steps": steps + COMMON} for way in ways]
        merged = [["list_tools"], call("features__ask"), ["read_resource", "note://city/rome"]]
        jobs.append({"url": f"http://127.0.0.1:{gateway.port}/mcp", "steps": merged})
        for client in ["mcp1", "servers"]:
            transcripts = self.transcripts(client, jobs)
            for name, (_, _, words) in servers.items():
                with self.subTest(client=client, server=name):
                    direct, relayed = next(transcripts), next(transcripts)
                    self.assertEqual([w for w in words if w not in str(direct)], [])
                    self.assertEqual(direct, relayed)
            self.assertRegex(str(next(transcripts)), "git__git_status.*Oslo.*ROME")
