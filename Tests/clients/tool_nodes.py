"""Processes of tool-probe behind nginx, which sends each request to the next one."""

import asyncio
import os
import sys
import tempfile
from pathlib import Path

from films import PROGRAMS, Connection, check, free_ports, until

NGINX = """daemon off; master_process off; pid nginx.pid; events {{ worker_connections 4096; }}
http {{
    access_log off; client_max_body_size 4m; {folders}
    upstream tools {{ {servers} }}
    server {{
        listen 127.0.0.1:{port};
        location / {{ proxy_pass http://tools; proxy_http_version 1.1; }}
    }}
}}"""


class Nodes:
    """One process by itself, or a cluster: on the embedded log, or on the store at a URL."""

    def __init__(self, count: int, store: str | None = None):
        self.port, *ports = free_ports(2 * count + 1)
        self.http, self.links, self.store = ports[:count], ports[count:], store
        self.url = f"http://127.0.0.1:{self.port}/mcp"
        self.processes = {}

    async def __aenter__(self):
        self.temporary = tempfile.TemporaryDirectory(prefix="aloft-tools-")
        self.folder = Path(self.temporary.name)
        kinds = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        folders = "".join(f"{kind}_temp_path .;" for kind in kinds)
        servers = "".join(f"server 127.0.0.1:{port} max_fails=0;" for port in self.http)
        configuration = NGINX.format(folders=folders, servers=servers, port=self.port)
        (self.folder / "nginx.conf").write_text(configuration)
        try:
            words = ["-e", "stderr", "-p", self.folder, "-c", "nginx.conf"]
            await self.spawn("nginx", ["/usr/sbin/nginx", *words], {})
            for number in range(len(self.http)):
                await self.start(number)
            await self.ready()
        except BaseException:
            await self.__aexit__(*sys.exc_info())
            raise
        return self

    async def __aexit__(self, failure, *_):
        for name, process in self.processes.items():
            if process.returncode is None:
                process.kill()
            await process.wait()
            if failure is not None:
                print(f"{name}:", *self.log(name).splitlines()[-5:], sep="\n  ", file=sys.stderr)
        self.temporary.cleanup()

    def log(self, name) -> str:
        return (self.folder / f"{name}.log").read_text(errors="replace")

    async def spawn(self, name, command, variables):
        variables = os.environ | {key: str(value) for key, value in variables.items()}
        with (self.folder / f"{name}.log").open("ab") as log:
            self.processes[name] = await asyncio.create_subprocess_exec(
                *command,
                cwd=self.folder,
                env=variables,
                stdin=asyncio.subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )

    async def start(self, number: int, version: int = 1):
        variables = {"HTTP": self.http[number], "VERSION": version, "SWIFT_BACKTRACE": "enable=no"}
        if len(self.http) > 1:
            variables |= {"NAME": f"n{number}", "LINK": self.links[number]}
        if self.store:
            variables["STORE"] = self.store
        elif number > 0:
            variables["SEED"] = self.links[0]
        await self.spawn(number, [os.path.abspath(f"{PROGRAMS}/tool-probe")], variables)

    async def stop(self, number: int):
        self.processes[number].terminate()
        check(await self.processes[number].wait() == 0, f"node {number} ends well")

    async def ask(self, port: int, method: str, **params) -> dict:
        """The result of a request, or an empty one."""
        try:
            connection = await Connection.open(port)
        except OSError:
            return {}
        try:
            return (await connection.ask(method, **params)).get("result", {})
        except (OSError, ValueError, IndexError, asyncio.IncompleteReadError):
            return {}
        finally:
            connection.close()

    async def begin(self, port: int, tool: str, **arguments) -> str | None:
        return (await self.ask(port, "tools/call", name=tool, arguments=arguments)).get("taskId")

    async def end_of(self, task: str) -> dict:
        async def ended():
            state = await self.ask(self.port, "tasks/get", taskId=task)
            if state.get("status", "working") != "working":
                return state
            return await asyncio.sleep(0.3)

        check(task, "the task was accepted")
        return await until(f"task {task} ends", ended, 180)

    async def ready(self):
        for port in [*self.http, self.port]:
            await until("it accepts tasks", lambda port=port: self.begin(port, "echo", word=""))
