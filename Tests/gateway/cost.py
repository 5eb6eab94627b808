"""Processor time for each call, of mcp-proxy and of the gateway, in turns and with one server."""

import http.client
import os
import statistics
from concurrent.futures import ThreadPoolExecutor

from films import free_ports
from harness import ENVIRONMENTS, LIMIT, SERVER, Case, Client, command, process_fields

CLIENTS = int(os.environ.get("CLIENTS", "8"))


def microseconds(processes, home, port, calls):
    """What these processes, without their children, spend on a call at `port`."""

    def used():
        ticks = sum(int(n) for one in processes for n in process_fields(one.pid)[11:13])
        return ticks * 1e6 / os.sysconf("SC_CLK_TCK")

    def run(client):
        client.connection = http.client.HTTPConnection("127.0.0.1", port, LIMIT)
        for _ in range(calls // CLIENTS):
            response = client.send("tools/call", name="pid", arguments={})
            int(response.value())
            response.raw.read()

    clients = [Client(home) for _ in range(CLIENTS)]
    before = used()
    with ThreadPoolExecutor(CLIENTS) as pool:
        list(pool.map(run, clients))
    return (used() - before) / calls


class Cost(Case):
    def test_beside_mcp_proxy(self):
        traits, port = ["legacy", "serial"], free_ports(1)[0]
        words = [ENVIRONMENTS / "mcp1/bin/mcp-proxy", "--host", "127.0.0.1", "--port", str(port)]
        proxy = self.listening([*words, "--log-level", "ERROR", "--", *SERVER, *traits], port)
        alone = self.gateway(*command(*traits))
        relay, home = self.cluster(*command(*traits))
        ways = {
            "mcp-proxy": ([proxy], port, port, 800),
            "aloft-mcp": ([alone.process], alone.port, alone.port, 8_000),
            "relayed": ([relay.process, home.process], home.port, relay.port, 8_000),
        }
        rounds = [{name: microseconds(*way) for name, way in ways.items()} for _ in range(9)]
        ratios: dict[str, float] = {}
        for name in ways:
            spent = statistics.median(found[name] for found in rounds)
            # Round by round, because a shared machine's speed drifts.
            paired = [found["mcp-proxy"] / found[name] for found in rounds]
            low, ratios[name], high = statistics.quantiles(paired)
            ratio = f"{ratios[name]:4.1f} times less (quartiles {low:.1f}-{high:.1f})"
            print(f"{name:10} {spent:6.0f} us a call, {ratio}")
        self.assertGreaterEqual(ratios["aloft-mcp"], 10)
        self.assertGreaterEqual(ratios["relayed"], 5)
