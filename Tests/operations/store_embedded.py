"""Nodes within the process of a scenario of store.py, through the C library."""

import atexit
import ctypes
import itertools
import queue
import threading
from ctypes import CFUNCTYPE, POINTER, byref, c_char_p, c_int, c_size_t, c_uint32, c_uint64
from ctypes import c_void_p as pointer

from harness import PATIENCE_S
from store_cluster import HUB, expect
from store_servers import FOLDER, Relay
from store_sessions import DONE, PLAINTEXT_OFF_LOOPBACK, Sessions, fields, open_runtime

RELAXED_TIMING, JOINED = 2, 1
VOTER, WITNESS = 0, 2


class Key(ctypes.Structure):
    _fields_ = [("bytes", c_char_p), ("length", c_size_t)]


class NodeOptions(ctypes.Structure):
    _fields_ = [
        ("struct_size", c_size_t),
        *fields(c_char_p, "name data_directory"),
        ("keys", POINTER(Key)),
        ("seeds", POINTER(c_char_p)),
        *fields(c_uint32, "keys_count seeds_count"),
        *fields(c_char_p, "listen advertise cluster zone certificate"),
        *fields(c_uint32, "weight role timing loop queue_max join_timeout_ms"),
        ("disk_reserve_bytes", c_uint64),
        *fields(c_uint32, "flags zero"),
        ("session_listen", c_char_p),
        *fields(c_uint32, "principal_clients_max principal_requests_max"),
        ("principal_request_bytes_max", c_uint64),
        *fields(c_uint32, "log_engine zero_behind expected_nodes forget_after_ms"),
        ("store", c_char_p),
        *fields(c_uint32, "store_replicated session_memory_mib"),
    ]


class NodeEvent(ctypes.Structure):
    _fields_ = [("struct_size", c_size_t), ("kind", c_uint32)]


class Cursor(ctypes.Structure):
    _fields_ = fields(c_uint64, "epoch number")


ON_NODE_EVENT = CFUNCTYPE(None, pointer, POINTER(NodeEvent), pointer)
ON_TOPIC_EVENT = CFUNCTYPE(c_int, Cursor, pointer, c_size_t, pointer)
ON_GAP = CFUNCTYPE(c_int, Cursor, pointer)
TOPIC_DONE = CFUNCTYPE(None, c_int, Cursor, pointer)
TASK = CFUNCTYPE(None, c_int, pointer)
ports = itertools.count(7000)
# C may call them until the process ends.
functions = []


def function(kind, body):
    functions.append(kind(body))
    return functions[-1]


def callbacks(*members, count):
    """A struct of `struct_size` and so many functions, of which these are the first."""
    addresses = [ctypes.cast(each, pointer) for each in members]
    return (pointer * (count + 1))(ctypes.sizeof(pointer) * (count + 1), *addresses)


class EmbeddedNode(Sessions):
    """Begins to join at once. It has the session methods of a client, as the principal `writer`."""

    def __init__(self, cluster, store=None, seed=None, round_trip_s=0, role=VOTER):
        self.library, self.runtime = open_runtime(cluster.programs)[0], pointer()
        self.has_joined, port = threading.Event(), next(ports)
        self.address = f"{HUB}:{Relay(HUB, port, round_trip_s=round_trip_s).port}"
        key = (FOLDER / "key").read_bytes()
        options = NodeOptions(
            ctypes.sizeof(NodeOptions),
            name=b"embedded%d" % port,
            data_directory=None if store else b"embedded%d" % port,
            keys=ctypes.pointer(Key(key, len(key))),
            keys_count=1,
            seeds=(c_char_p * 1)(seed.encode()) if seed else None,
            seeds_count=bool(seed),
            listen=f"{HUB}:{port}".encode(),
            advertise=self.address.encode(),
            role=role,
            timing=RELAXED_TIMING,
            join_timeout_ms=PATIENCE_S * 1000,
            flags=PLAINTEXT_OFF_LOOPBACK,
            store=store and store.encode(),
            store_replicated=bool(store),
        )
        expect(self.library.aloft_runtime_create(None, byref(self.runtime)) == 0, "no runtime")
        if not store and not seed:
            self.check("node_init_cluster", options.data_directory)
        self.node, self.handle = pointer(), pointer()
        self.answers, self.done = queue.Queue(), function(DONE, self.receive)
        told = callbacks(function(ON_NODE_EVENT, self.note), count=1)
        self.check("node_join", self.runtime, byref(options), told, None, byref(self.node))
        self.check("node_sessions", self.node, b"writer", PATIENCE_S * 1000, byref(self.handle))
        atexit.register(self.stop)

    def check(self, name, *arguments):
        status = getattr(self.library, f"aloft_{name}")(*arguments)
        expect(status == 0, f"aloft_{name} returns {status}")

    def note(self, _node, event, _context):
        if event.contents.kind == JOINED:
            self.has_joined.set()

    def joins(self):
        expect(self.has_joined.wait(PATIENCE_S), "an embedded node doesn't join")
        return self

    def stop(self):
        atexit.unregister(self.stop)
        self.check("runtime_destroy", self.runtime)

    def publish(self, topic):
        self.check("topic_publish", self.handle, topic, None, None, b"x", c_size_t(1), None, None)

    def find_cursor(self, topic, then):
        """`then` gets the status and the epoch."""
        done = function(TOPIC_DONE, lambda status, cursor, _: then(status, cursor.epoch))
        self.check("topic_cursor", self.handle, topic, None, done, None)

    def read(self, topic, take, after=None):
        """`take` gets the cursor behind each event, and None for a gap."""
        told = callbacks(
            function(ON_TOPIC_EVENT, lambda at, *_: take(Cursor(at.epoch, at.number)) or 0),
            function(ON_GAP, lambda *_: take(None) or 0),
            count=3,
        )

        def begin(*_):
            start = after and byref(after)
            self.check("topic_read", self.handle, topic, None, start, told, None, byref(pointer()))

        self.check("execute", self.runtime, 0, function(TASK, begin), None)
