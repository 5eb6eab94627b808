"""An installed aloft-mcp serves mcp-server-time to the official client.

installed.py gateways PROGRAM       three gateways, each of which is killed in its turn
installed.py first-call COMMAND...  the time from the start of a command to the first result
"""

import asyncio
import contextlib
import json
import os
import shlex
import sys
import tempfile
import time

from films import Balancer, Connection, check, free_ports, run, until
from mcp import Client

SERVER = f"{shlex.quote(sys.executable)} -m mcp_server_time"


async def convert(client):
    """One call, whose result doesn't depend on the day."""
    arguments = {"source_timezone": "UTC", "time": "12:00", "target_timezone": "Asia/Tokyo"}
    result = await client.call_tool("convert_time", arguments)
    text = result.content[0].text
    check(not result.is_error and "T21:00:00+09:00" in json.loads(text)["target"]["datetime"], text)


async def page(port, path):
    """A gateway's response, or nothing while it doesn't listen."""
    try:
        connection = await Connection.open(port)
        connection.writer.write(f"GET {path} HTTP/1.0\r\n\r\n".encode())
        response = await connection.reader.read()
        connection.close()
        return response
    except OSError:
        return b""


async def kill(process):
    if process.returncode is None:
        process.kill()
    await process.wait()


async def gateways(folder, stack, program):
    ports = free_ports(6)
    http, nodes, processes = ports[:3], ports[3:], {}
    with open(os.open(f"{folder}/key", os.O_CREAT | os.O_WRONLY, 0o600), "w") as key:
        key.write(os.urandom(32).hex())
    for n in range(3):
        with open(f"{folder}/g{n}.conf", "w") as options:
            options.write(f"name = g{n}\ndata = data-{n}\nkey-file = key\n")
            options.write(f"listen = 127.0.0.1:{nodes[n]}\n")
            options.write(f"seeds = 127.0.0.1:{nodes[0]}\n" if n else "")

    async def start(n):
        words = ["--command", SERVER, "--listen", f"127.0.0.1:{http[n]}", "--node", f"g{n}.conf"]
        words.append("--stateless")
        log = stack.enter_context(open(f"{folder}/g{n}.log", "ab"))
        processes[n] = await asyncio.create_subprocess_exec(
            program, *words, cwd=folder, stdout=log, stderr=log
        )
        stack.push_async_callback(kill, processes[n])

    async def is_whole():
        for n, process in processes.items():
            check(process.returncode is None, f"g{n} has exited with {process.returncode}")
        return all([(await page(port, "/status")).count(b"<td>ok") == 3 for port in http])

    for n in range(3):
        await start(n)
    await until("three gateways are a cluster", is_whole)
    balancer = Balancer(http)
    await balancer.start()
    async with Client(balancer.url) as default, Client(balancer.url, mode="legacy") as in_session:
        # One of the three has the session's process.
        for n in range(3):
            for client in default, in_session:
                await convert(client)
            await kill(processes[n])
            # As a balancer does that has seen it go.
            balancer.cut()
            await asyncio.sleep(0.05)
            for _ in range(10):
                await asyncio.gather(convert(default), convert(in_session))
            await start(n)
            await until(f"g{n} is back", is_whole)
    print(f"ok  three of {program}, each killed in its turn: no call failed")


async def first_call(folder, stack, *command):
    (port,) = free_ports(1)
    began = time.monotonic()
    words = ["--command", SERVER, "--listen", f"127.0.0.1:{port}"]
    log = stack.enter_context(open(f"{folder}/gateway.log", "ab"))
    process = await asyncio.create_subprocess_exec(*command, *words, stdout=log, stderr=log)
    stack.push_async_callback(kill, process)

    async def is_healthy():
        check(process.returncode is None, f"it has exited with {process.returncode}")
        return b" 200 " in await page(port, "/health")

    await until("the gateway serves", is_healthy)
    async with Client(f"http://127.0.0.1:{port}/mcp") as client:
        await convert(client)
    print(f"ok  the first result {time.monotonic() - began:.1f} s after {command[0]} was started")
    process.terminate()
    check(await process.wait() == 0, f"after SIGTERM it exits with {process.returncode}")


async def main():
    story = {"gateways": gateways, "first-call": first_call}[sys.argv[1]]
    async with contextlib.AsyncExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory())
        try:
            await story(folder, stack, *sys.argv[2:])
        except BaseException:
            for name in sorted(name for name in os.listdir(folder) if name.endswith(".log")):
                with open(f"{folder}/{name}", errors="replace") as log:
                    sys.stderr.writelines(f"{name}: {line}" for line in log.readlines()[-10:])
            raise


run(main)
