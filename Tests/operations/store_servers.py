"""PostgreSQL and pgbouncer for store.py. They end with the scenario's namespaces."""

import contextlib
import os
import queue
import shutil
import signal
import socket
import subprocess
import threading
import time
from pathlib import Path
from urllib.parse import quote

from harness import PATIENCE_S, Wrong, until

FOLDER = Path("/run/store")
# No output may have the secret, which is on both sides of what a URL has to escape.
SECRET = "s3cret"
PASSWORD = f"{SECRET}@/ %{SECRET}"
NOBODY = {"user": "nobody", "group": "nogroup", "extra_groups": []}


def run(*words, **options):
    result = subprocess.run(words, capture_output=True, text=True, timeout=PATIENCE_S, **options)
    if result.returncode:
        raise Wrong(f"{words}: {result.stderr}")
    return result.stdout.strip()


def spawn(name, *words, **options):
    with open(FOLDER / f"{name}.log", "ab") as log:
        return subprocess.Popen(words, stdout=log, stderr=log, **options)


def in_background(work, *arguments):
    threading.Thread(target=work, args=arguments, daemon=True).start()


def private_file(name, text):
    path = FOLDER / name
    path.touch(0o600)
    path.write_text(text)
    return path


def program(name):
    if folder := os.environ.get("ALOFT_POSTGRES_BIN"):
        return Path(folder) / name
    if found := sorted(Path("/usr/lib/postgresql").glob("*/bin/initdb")):
        return found[-1].with_name(name)
    raise Wrong("PostgreSQL is missing: run script/bootstrap --with-postgres")


def url(*servers, user="aloft", password=PASSWORD, database="aloft"):
    hosts = ",".join(f"{server.host}:{server.port}" for server in servers)
    return f"postgresql://{user}:{quote(password, safe='')}@{hosts}/{database}"


class Server:
    """With the database and the plain role aloft; or, given a primary, as its standby."""

    def __init__(self, number=0, primary=None, programs=None, **settings):
        self.programs, self.settings = programs or program("initdb").parent, settings
        self.number, self.host, self.port = number, f"10.78.0.{250 + number}", 5432 + number
        self.data = FOLDER / f"postgres{number}"
        self.login = ["-h", FOLDER, "-p", str(self.port), "-U", "admin"]
        run("ip", "address", "replace", f"{self.host}/32", "dev", "hub")
        shutil.rmtree(self.data, ignore_errors=True)
        if primary:
            run(program("pg_basebackup"), *primary.login, "-D", self.data, "-Rcfast", **NOBODY)
            self.start()
            return
        run(self.programs / "initdb", self.data, "-Uadmin", "-EUTF8", "--no-locale", **NOBODY)
        (self.data / "pg_hba.conf").write_text(
            "local all,replication all trust\nhost all all all scram-sha-256\n"
        )
        self.start()
        self.sql(
            f"create role aloft login password '{PASSWORD}'; create database aloft owner aloft",
            "postgres",
        )

    def start(self):
        words = ["-D", self.data, "-h", self.host, "-p", str(self.port), "-k", FOLDER]
        words += ["--cluster_name=standby", "--dynamic_shared_memory_type=mmap"]
        words += ["--wal_keep_size=128MB", "--wal_retrieve_retry_interval=100ms"]
        words += [f"--{name}={value}" for name, value in self.settings.items()]
        self.process = spawn(self.data.name, self.programs / "postgres", *words, **NOBODY)
        ready = [program("pg_isready"), "-qdpostgres", *self.login]
        until("the server accepts", lambda: subprocess.call(ready) == 0)

    def stop(self):
        self.process.send_signal(signal.SIGINT)
        self.process.wait(PATIENCE_S)

    def tool(self, name, *words):
        return run(program(name), *self.login, *words, **NOBODY)

    def base_backup(self):
        self.tool("pg_basebackup", "-D", FOLDER / "base", "-cfast")
        return FOLDER / "base"

    def start_on(self, data):
        """After a stop, another database answers at the same address."""
        self.data = data
        self.start()

    def psql(self, database="aloft"):
        return [program("psql"), "-XAtq", "-vON_ERROR_STOP=1", *self.login, database]

    def sql(self, text, database="aloft"):
        return run(*self.psql(database), input=text)

    def set(self, name, value):
        self.sql(f"alter system set {name} = '{value}'; select pg_reload_conf()")
        until(f"{name} is {value}", lambda: self.sql(f"show {name}") == value)

    def backends(self, value="pid", where="usename = 'aloft'"):
        return self.sql(f"select {value} from pg_stat_activity where {where}").split()

    def add_standby(self, number, is_synchronous=True):
        standby = Server(number, self)
        self.set("synchronous_standby_names", "standby" if is_synchronous else "")
        state = "select state from pg_stat_replication"
        until("the standby streams", lambda: set(self.sql(state).split()) == {"streaming"})
        return standby

    def catch_up(self, primary):
        position = primary.sql("select pg_current_wal_lsn()")
        question = f"select pg_last_wal_replay_lsn() >= '{position}'"
        until("the standby has caught up", lambda: self.sql(question) == "t")

    def hold_replication(self):
        for pid in self.backends(where="backend_type = 'walsender'"):
            os.kill(int(pid), signal.SIGSTOP)

    def promote(self):
        # A call that waits holds a snapshot, which the end of the recovery may cancel.
        self.sql("select pg_promote(wait => false)")
        until("the promotion", lambda: self.sql("select pg_is_in_recovery()") == "f")

    def kill(self):
        self.process.send_signal(signal.SIGSTOP)
        children = []
        for status in Path("/proc").glob("[0-9]*/status"):
            with contextlib.suppress(OSError):
                if f"PPid:\t{self.process.pid}\n" in status.read_text():
                    os.kill(int(status.parent.name), signal.SIGKILL)
                    children.append(status)
        self.process.kill()
        self.process.wait()
        until("the server is gone", lambda: not any(map(os.path.exists, children)))

    def vanish(self):
        """As in a power cut: nobody is told."""
        run("ip", "address", "del", f"{self.host}/32", "dev", "hub")
        self.kill()


class Relay:
    """A way to a port, with a round trip, on which each connection receives so many bytes a
    second. It listens `at` an address, by default on the same host."""

    def __init__(self, host, port, at=None, round_trip_s=0, rate=float("inf")):
        self.host, self.port = at or (host, port + 2000)
        self.target, self.delay_s, self.rate = (host, port), round_trip_s / 2, rate
        in_background(self.accept, socket.create_server((self.host, self.port)))

    def accept(self, listener):
        while True:
            near, _ = listener.accept()
            try:
                far = socket.create_connection(self.target)
            except OSError:
                near.close()
                continue
            for source, target, rate in (near, far, float("inf")), (far, near, self.rate):
                under_way = queue.SimpleQueue()
                in_background(self.receive, source, under_way, rate)
                in_background(self.deliver, under_way, target)

    def receive(self, source, under_way, rate):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 18):
                under_way.put((time.monotonic() + self.delay_s, data))
                time.sleep(len(data) / rate)
        under_way.put(None)

    @staticmethod
    def deliver(under_way, target):
        with contextlib.suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            for due, data in iter(under_way.get, None):
                time.sleep(max(0, due - time.monotonic()))
                target.sendall(data)
            target.shutdown(socket.SHUT_RDWR)


class Bouncer:
    """pgbouncer, by default in transaction mode."""

    def __init__(self, server, pool_mode="transaction", default_pool_size=20):
        self.host, self.port = server.host, server.port + 1000
        (FOLDER / "users").write_text(f'"aloft" "{PASSWORD}"\n')
        settings = FOLDER / f"pgbouncer{server.number}.ini"
        settings.write_text(
            f"[databases]\naloft = host={server.host} port={server.port}\n[pgbouncer]\n"
            f"listen_addr = {self.host}\nlisten_port = {self.port}\nunix_socket_dir =\n"
            f"auth_type = scram-sha-256\nauth_file = users\npool_mode = {pool_mode}\n"
            f"server_round_robin = 1\ndefault_pool_size = {default_pool_size}\n"
        )
        spawn(settings.stem, "/usr/sbin/pgbouncer", settings, **NOBODY)
        ask = [program("psql"), "-Xc", "select", url(self)]
        until("pgbouncer serves", lambda: subprocess.run(ask, capture_output=True).returncode == 0)
