"""A client for store.py that has many requests in flight, through the C library."""

import atexit
import collections
import ctypes
import errno
import functools
import itertools
import queue
from ctypes import c_char_p, c_int, c_size_t, c_uint32, c_uint64, c_void_p

from harness import PATIENCE_S, until
from store_cluster import DOORS, expect

REPLICATED, DURABLE = 0, 1
ANY_VERSION = c_uint64(2**64 - 1)
PLAINTEXT_OFF_LOOPBACK = 1
# ALOFT_ECLOSED is the second.
GONE = (-errno.ENOENT, -4001)
IN_FLIGHT_BYTES_MAX = 1 << 20
IN_FLIGHT_MAX = 300

Answer = collections.namedtuple("Answer", "status id version state")


def fields(kind, names):
    return [(name, kind) for name in names.split()]


class ClientOptions(ctypes.Structure):
    _fields_ = [
        ("struct_size", c_size_t),
        ("addresses", ctypes.POINTER(c_char_p)),
        *fields(c_char_p, "token authorities on_state context"),
        *fields(c_uint32, "addresses_count loop timeout_ms silence_ms flags zero"),
    ]


class SessionOptions(ctypes.Structure):
    _fields_ = [
        ("struct_size", c_size_t),
        *fields(c_uint32, "durability is_negotiating idle_timeout_ms state_max"),
        ("lifetime_ms", c_uint64),
        *fields(c_uint32, "outbox_events_max outbox_bytes_max keys_max zero"),
    ]


class Result(ctypes.Structure):
    _fields_ = [
        ("struct_size", c_size_t),
        ("id", c_char_p),
        *fields(c_uint64, "version number first_event next_event"),
        ("state", c_void_p),
        ("length", c_size_t),
    ]


DONE = ctypes.CFUNCTYPE(None, c_int, ctypes.POINTER(Result), c_size_t)


@functools.cache
def open_runtime(programs):
    library, runtime = ctypes.CDLL(str(programs / "libAloftNodeC.so")), c_void_p()
    expect(library.aloft_runtime_create(None, ctypes.byref(runtime)) == 0, "no runtime")
    # Python has started OpenSSL, which frees itself at exit, also under a client that reconnects.
    atexit.register(library.aloft_runtime_destroy, runtime)
    return library, runtime


def tally(answers):
    """How often each status has come."""
    return dict(collections.Counter(answer.status for answer in answers))


def are_done(answers):
    return all(answer.status == 0 for answer in answers)


class Sessions:
    """Each method sends its requests together, and returns their answers in order."""

    def __init__(
        self, cluster, nodes=(), patience_s=PATIENCE_S, token=None, doors=DOORS, silence_s=0
    ):
        self.library, runtime = open_runtime(cluster.programs)
        self.handle, self.answers, self.done = c_void_p(), queue.Queue(), DONE(self.receive)
        doors = [f"{node.host}:7100" for node in nodes] or doors
        options = ClientOptions(
            ctypes.sizeof(ClientOptions),
            addresses=(c_char_p * len(doors))(*map(str.encode, doors)),
            addresses_count=len(doors),
            token=(token or cluster.token).encode(),
            timeout_ms=round(patience_s * 1000),
            silence_ms=silence_s * 1000,
            flags=PLAINTEXT_OFF_LOOPBACK,
        )
        pointers = ctypes.byref(options), ctypes.byref(self.handle)
        expect(self.library.aloft_client_connect(runtime, *pointers) == 0, "no client")

    def receive(self, status, pointer, place):
        if status:
            self.library.aloft_last_error_message.restype = c_char_p
            self.failure = self.library.aloft_last_error_message().decode()
        result = pointer.contents if pointer else Result()
        state = ctypes.string_at(result.state, result.length) if result.state else b""
        self.answers.put((place, Answer(status, result.id, result.version, state)))

    def call(self, name, requests, size=0, last=()):
        """`last` has the arguments that follow the callback and its context."""
        function, answers = getattr(self.library, f"aloft_session_{name}"), []
        count = max(1, min(IN_FLIGHT_MAX, IN_FLIGHT_BYTES_MAX // (size + 1)))
        numbered = enumerate(requests)
        while batch := list(itertools.islice(numbered, count)):
            for place, arguments in batch:
                if status := function(self.handle, *arguments, self.done, c_size_t(place), *last):
                    self.receive(status, None, place)
            answers += [self.answers.get(timeout=2 * PATIENCE_S) for _ in batch]
        return [answer for _, answer in sorted(answers)]

    def create(self, count, state=b"", durability=DURABLE, idle_s=0):
        """The IDs of new sessions, after as many attempts as it takes."""
        options = SessionOptions(ctypes.sizeof(SessionOptions), durability, state_max=1 << 20)
        options.idle_timeout_ms = idle_s * 1000
        request, ids = (None, state, c_size_t(len(state)), ctypes.byref(options)), []

        def attempt():
            answers = self.call("create", [request] * (count - len(ids)), len(state))
            ids.extend(answer.id for answer in answers if answer.status == 0)
            return len(ids) == count

        until(f"{count} new sessions", attempt)
        return ids

    def get(self, ids):
        return self.call("get", [(each, ANY_VERSION) for each in ids])

    def put(self, ids, state):
        size = len(state)
        return self.call("put", [(each, ANY_VERSION, state, c_size_t(size)) for each in ids], size)

    def append(self, ids, data):
        return self.call("append", [(each, data, c_size_t(len(data))) for each in ids], len(data))

    def publish(self, ids, data):
        return self.call("publish", [(each, data, c_size_t(len(data))) for each in ids], len(data))

    def subscribe(self, session):
        """From now on the client gets the session's events, and ignores them."""
        request, attachment = (session, c_uint64(1), None), ctypes.byref(c_uint64())
        expect(are_done(self.call("attach", [request], last=[attachment])), "no attachment")

    def write(self, ids, state):
        """Repeats `put` until all are acknowledged, and returns their versions."""
        answers = until("writes", lambda: are_done(found := self.put(ids, state)) and found)
        return [answer.version for answer in answers]

    def have(self, ids, state):
        """Whether all could be read. A session that is gone, or has another state, is a fault."""
        answers = self.get(ids)
        gone = sum(answer.status in GONE for answer in answers)
        other = sum(answer.status == 0 and answer.state != state for answer in answers)
        expect(gone + other == 0, f"of {len(ids)} sessions {gone} are gone, {other} differ")
        return are_done(answers)

    def verify(self, ids, state):
        until("all sessions are served", lambda: self.have(ids, state))


def spread(cluster, count, state=b"", **options):
    """The IDs of new sessions, `count` through each node."""
    made = [Sessions(cluster, [node]).create(count, state, **options) for node in cluster.nodes]
    return list(itertools.chain(*made))
