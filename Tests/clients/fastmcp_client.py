"""The client of `fastmcp`, which finds out by itself what a server speaks, and its command."""

import asyncio
import os
import sys

from fastmcp import Client
from fastmcp.client.transports import StdioTransport
from films import Films, PROGRAMS, check, free_ports, run, until


async def call_as_the_guide_says():
    """The calculator is called by the line that stands in MCP.md."""
    port = free_ports(1)[0]
    with open("docs/guides/MCP.md") as guide:
        line = next(line for line in guide if line.startswith("fastmcp call "))
    server = await asyncio.create_subprocess_exec(
        f"{PROGRAMS}/example-calculator", str(port),
        stdin=asyncio.subprocess.PIPE, stdout=asyncio.subprocess.DEVNULL)

    async def listens():
        try:
            _, writer = await asyncio.open_connection("127.0.0.1", port)
        except OSError:
            return False
        writer.close()
        return True

    await until("the server listens", listens)
    path = f"{os.path.dirname(sys.executable)}:{os.environ['PATH']}"
    command = await asyncio.create_subprocess_shell(
        line.replace("8080", str(port)), env={**os.environ, "PATH": path},
        stdout=asyncio.subprocess.PIPE)
    output, _ = await command.communicate()
    check(command.returncode == 0 and b"3.0" in output, f"{line}{output.decode()}")
    server.stdin.close()
    check(await server.wait() == 0, "the server ends with its input")


async def main():
    await call_as_the_guide_says()
    async with Client(StdioTransport(f"{PROGRAMS}/example-tools", [])) as client:
        result = await client.call_tool("find_orders", {"customer": "Bo"})
        check(result.content[0].text == "a kettle", f"{result}")
    async with Films() as films, Client(films.url("c")) as client:
        names = [tool.name for tool in await client.list_tools()]
        check(names == ["list_films", "render", "print_posters"], f"{names}")
        steps = []

        async def heard(progress, total, message):
            steps.append((progress, total))

        result = await client.call_tool(
            "render", {"title": "Up", "pace": 50}, progress_handler=heard)
        check(result.content[0].text == "Up is rendered", f"{result}")
        check(steps == [(step, 5) for step in range(1, 6)], f"{steps}")

        call = asyncio.create_task(client.call_tool("render", {"title": "Brazil", "pace": 60_000}))
        await until("the call runs", lambda: films.is_rendered("Brazil"))
        call.cancel()
        await until("the call is cancelled", lambda: films.is_not_rendered("Brazil"))


run(main)
