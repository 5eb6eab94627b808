"""Runs the samples of DEPLOY.md in HAProxy and nginx, with only their addresses replaced.

With and without TLS, the server has to see the client's address and the one that it connected to.
PROGRAMS names the build."""

import contextlib
import http.client
import os
import re
import select
import ssl
import subprocess
import tempfile
import time
from pathlib import Path

from chat_failover import make_certificate
from films import free_ports

ROOT = Path(__file__).resolve().parents[2]
PROXY, CLIENT = "127.0.0.2", "127.0.0.3"
PATIENCE = 60


def sample(name, port, server_port):
    page = (ROOT / "docs/start/DEPLOY.md").read_text()
    text = re.search(rf"### {name}\n.*?```\w+\n(.*?)```", page, re.DOTALL)[1]
    text, fronts = re.subn(r"(bind|listen) :?443", rf"\1 {PROXY}:{port}", text)
    text, backs = re.subn(r"10\.0\.0\.\d+:8080", f"127.0.0.1:{server_port}", text)
    assert fronts == backs == 1, f"the sample for {name} has other addresses than expected"
    return text


def command(name, text, folder):
    path = folder / "proxy.conf"
    path.write_text(text)
    if name == "HAProxy":
        # With -dW a warning is an error.
        return ["/usr/sbin/haproxy", "-db", "-dW", "-n", "100", "-f", path]
    settings = f"daemon off; master_process off; pid {folder}/nginx.pid;"
    return ["/usr/sbin/nginx", "-e", "stderr", "-c", path, "-g", settings]


@contextlib.contextmanager
def running(arguments, **options):
    with subprocess.Popen(arguments, text=True, **options) as process:
        try:
            yield process
        finally:
            process.kill()


def connect(proxy, port, certificate):
    options = {"timeout": PATIENCE, "source_address": (CLIENT, 0)}
    if certificate:
        context = ssl.create_default_context(cafile=certificate)
        client = http.client.HTTPSConnection(PROXY, port, context=context, **options)
    else:
        client = http.client.HTTPConnection(PROXY, port, **options)
    deadline = time.monotonic() + PATIENCE
    while True:
        try:
            client.connect()
            return contextlib.closing(client)
        except ConnectionRefusedError:
            assert proxy.poll() is None and time.monotonic() < deadline, "the proxy doesn't listen"
            time.sleep(0.05)


def check(name, program, certificate):
    arguments = [program, certificate] if certificate else [program]
    with running(arguments, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as server:
        assert select.select([server.stdout], [], [], PATIENCE)[0], "the server doesn't listen"
        [port] = free_ports(1)
        text = sample(name, port, int(server.stdout.readline()))
        with running(command(name, text, program.parent)) as proxy:
            # HAProxy checks the server's health at its start, and drops it if that fails.
            for _ in range(5):
                with connect(proxy, port, certificate) as client:
                    expected = f"{CLIENT}:{client.sock.getsockname()[1]} {PROXY}:{port}"
                    for _ in range(2):
                        client.request("GET", "/")
                        seen = client.getresponse().read().decode()
                        assert seen == expected, f"{name}: {seen!r} instead of {expected!r}"
                time.sleep(0.1)
        refusals, _ = server.communicate(timeout=PATIENCE)
        assert server.returncode == 0 and CLIENT not in refusals, refusals


def main():
    build = Path(os.environ["PROGRAMS"]).resolve()
    with tempfile.TemporaryDirectory(prefix="aloft-proxies-") as folder:
        program, source = Path(folder) / "proxied", ROOT / "Tests/clients/proxied.c"
        flags = ["-Wall", "-Wextra", "-Werror", f"-I{ROOT}/include", f"-Wl,-rpath,{build}"]
        libraries = [f"-L{build}", "-lAloftTLSC"]
        subprocess.run(["cc", *flags, source, "-o", program, *libraries], check=True, timeout=300)
        for certificate in (None, make_certificate(Path(folder))):
            for name in ("HAProxy", "nginx"):
                check(name, program, certificate)


if __name__ == "__main__":
    main()
