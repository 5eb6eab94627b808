"""The gateway owns its processes, and what they start."""

import os
import socket
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

from harness import LIMIT, MODERN, Case, command, is_running, process_fields, token, until


class Processes(Case):
    def test_principals_share_no_process(self):
        for era in ["legacy", "modern"]:
            gateway = self.gateway(*command(era), *self.tokens("ada", "bo"))
            pids = [gateway.client(MODERN, token(n)).call("pid") for n in ["ada", "bo", "ada"]]
            self.assertEqual([pid == pids[0] for pid in pids], [True, False, True])

    def test_a_hung_process_is_replaced(self):
        client = self.gateway(*command("legacy", "serial"), "--silence", "500ms").client()

        def pid():
            return isinstance(found := client.call("pid"), int) and found

        first = until("a response", pid)
        self.assertIn("said nothing", client.call("wait", path="never"))
        self.assertNotEqual(until("a response", pid), first)
        until("its end", lambda: not is_running(first))

    def test_a_server_with_a_lock_serves_one_client(self):
        for revision in ["2025-11-25", MODERN]:
            gateway = self.gateway(*command("legacy", "modern", "exclusive"))
            self.assertIsInstance(gateway.client(revision).call("pid"), int)
            gateway.process.terminate()
            self.assertEqual(gateway.process.wait(LIMIT), 0)

    def test_health_follows_whether_the_server_starts(self):
        gateway = self.gateway(*command("legacy"), "--spares", "0")
        client = gateway.client()
        broken = self.write("broken", "")
        client.call("exit")
        self.assertIn("can't be started: it exited with status 2", client.call("pid"))
        until("bad health", lambda: gateway.get("/health").status == 503)
        os.remove(broken)
        until("good health", lambda: gateway.get("/health").status == 200)
        self.assertIsInstance(client.call("pid"), int)

    def test_nothing_outlives_a_killed_gateway(self):
        gateway = self.gateway(*command("legacy", "stubborn"))
        client = gateway.client()
        pids = [client.call("pid"), client.call("spawn", args=["sleep", "600"])]
        gateway.process.kill()
        until("their end", lambda: not any(map(is_running, pids)))

    def test_detached_descendants_end_with_their_session(self):
        gateway = self.gateway(*command("legacy"))
        clients = [gateway.client(), gateway.client()]
        pids = [c.call("spawn", args=["sleep", "600"], start_new_session=True) for c in clients]
        clients[0].request("DELETE")
        until("it is reaped", lambda: not process_fields(pids[0]))
        self.assertTrue(is_running(pids[1]))
        gateway.process.terminate()
        self.assertEqual(gateway.process.wait(LIMIT), 0)
        until("the other's end", lambda: not is_running(pids[1]))

    def test_orphans_are_reaped_as_pid_1(self):
        unshare = ["unshare", "--pid", "--kill-child", "--mount-proc"]
        if subprocess.run([*unshare, "true"], timeout=LIMIT).returncode:
            self.skipTest("no right to make a PID namespace")
        client = self.gateway(*command("legacy"), before=unshare).client()
        script = "p=$(sleep 0.1 & echo $!); while [ -e /proc/$p ]; do sleep 0.05; done; touch go"
        client.call("spawn", args=["sh", "-c", script])
        self.assertEqual(client.waiting().value(), "sample")

    def test_health_fails_while_calls_are_still_served(self):
        gateway = self.gateway(*command("legacy"), "--drain-delay", "5min")
        gateway.process.terminate()
        until("bad health", lambda: gateway.get("/health").status == 503)
        self.assertIsInstance(gateway.client().call("pid"), int)

    def test_a_shutdown_answers_or_refuses_each_connection(self):
        def ask_until_refused(port, answers):
            end = time.monotonic() + LIMIT
            while time.monotonic() < end:
                try:
                    link = socket.create_connection(("127.0.0.1", port), LIMIT)
                except ConnectionRefusedError:
                    return
                with link:
                    link.sendall(b"GET /nothing HTTP/1.0\r\nHost: 127.0.0.1\r\n\r\n")
                    answers.append(link.recv(4096)[:5])

        # Root may set socket options that a deployed gateway may not.
        before = ["setpriv", "--bounding-set=-net_admin,-net_raw"] if os.geteuid() == 0 else []
        for _ in range(5):
            gateway, answers = self.gateway(*command("legacy"), before=before), []
            with ThreadPoolExecutor(16) as pool:
                runs = [pool.submit(ask_until_refused, gateway.port, answers) for _ in range(16)]
                until("responses", lambda a=answers: len(a) > 100)
                gateway.process.terminate()
                self.assertEqual([run.exception() for run in runs], [None] * 16)
            self.assertEqual(set(answers), {b"HTTP/"})
            self.assertEqual(gateway.process.wait(LIMIT), 0)

    def test_a_call_that_outlasts_the_drain_gets_a_response(self):
        gateway = self.gateway(*command("legacy"), "--drain", "100ms")
        call = gateway.client().waiting()
        gateway.process.terminate()
        self.assertIn("has been shut down", call.value())
        self.assertEqual(gateway.process.wait(LIMIT), 0)
