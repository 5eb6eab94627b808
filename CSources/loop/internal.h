// What the shim's files share.
#ifndef ALOFT_LOOP_INTERNAL_H
#define ALOFT_LOOP_INTERNAL_H

#include <assert.h>
#include <stdatomic.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/un.h>
#include "aloft_loop.h"
#include "uring.h"

#define SLAB_SHIFT 10u
#define SLAB_SLOTS (1u << SLAB_SHIFT)
#define SLAB_MASK (SLAB_SLOTS - 1u)
#define SLABS_MAX 1024u // 2^20 slots
#define NO_SLOT UINT32_MAX
#define NO_NEXT 0x1FFFFFu
#define LISTENERS_MAX 64u
#define URGENT_MAX 512u // two for each node of the largest cluster; further ones are ordinary
// One accept round: enough to keep up with a flood, few enough to let others have their turn.
#define ACCEPTS_PER_TURN 64
// A write gathers at most this many pieces with one system call.
#define GATHER_MAX 64
// The kernel's table of descriptors begins with 64 entries, and doubles when it is full. In a
// process with threads each doubling waits for an RCU grace period, some 15 ms, and the loop with
// it. So it is grown in two steps, each when it is nearly full: first to at most 256 KiB, which a
// small server can afford, and then for all connections there may be, up to 2 MiB.
#define DESCRIPTOR_TABLE_NEARLY_FULL 48
#define DESCRIPTOR_TABLE_FIRST (1 << 15)
#define DESCRIPTOR_TABLE_AHEAD_MAX (1u << 18)

// The number of those steps that a descriptor of at least DESCRIPTOR_TABLE_NEARLY_FULL calls for.
static inline uint8_t table_steps(int descriptor) {
  return descriptor < DESCRIPTOR_TABLE_FIRST - DESCRIPTOR_TABLE_NEARLY_FULL ? 1 : 2;
}

// SLOT_LINGERING: closed for the owner, who knows nothing of it any more; see linger.c.
// SLOT_HELD: closed, and not counted, but the owner still uses its number; see slots.c.
enum { SLOT_FREE = 0, SLOT_CONNECTING, SLOT_OPEN, SLOT_CLOSING, SLOT_LINGERING, SLOT_HELD };
// The peer has ended; the socket has failed, and FAILED was reported; it has failed, and FAILED
// follows once what had arrived before has been read.
enum { INPUT_OPEN = 0, INPUT_ENDED, INPUT_FAILED, INPUT_BROKEN };

// A piece of output that the peer was too slow to take. The first one of a queue knows the last.
typedef struct chunk {
  struct chunk *next;
  struct chunk *last;
  uint32_t start, end, capacity;
  uint8_t bytes[];
} chunk;

typedef struct connection {
  uv_poll_t poll; // first, so that a handle is its connection
  union {
    chunk *queue;  // NULL when `queued` is 0
    int64_t error; // INPUT_BROKEN: what the socket has failed with
    uintptr_t batched; // 1 while it is in a `send_batch`, for which `queue` must be NULL
    struct {       // SLOT_LINGERING: slots, NO_NEXT at the ends, and how often it was prolonged
      uint64_t next : 21, previous : 21, rounds : 13;
      uint64_t heard : 1;   // bytes have come in this round
      uint64_t talks : 1;   // or in any
      uint64_t trailer : 6; // see aloft__operation; 0 once a shutdown needn't wait for it
    } linger;
  };
  uint32_t queued;        // bytes in the chunks; SLOT_LINGERING: until when, in uv time's low bits
  uint32_t slot : 21;     // while free: the slab's next free slot, NO_NEXT at its end
  uint32_t state : 3;
  uint32_t interest : 2;  // UV_READABLE | UV_WRITABLE as libuv has been told
  uint32_t reading : 1;   // wants UV_READABLE
  uint32_t dropping : 1;  // is to be closed: what it reads goes to nobody
  uint32_t ended : 2;     // INPUT_...: whether anything is left to read
  uint32_t watched : 1;   // wants nothing but to hear of a reset
  uint32_t unwatched : 1; // not even that
} connection;
_Static_assert(sizeof(connection) == sizeof(uv_poll_t) + 16, "memory of an idle connection");

typedef struct slab {
  connection *connections;
  uint32_t used;
  uint32_t fresh; // slots from here on were never used
  uint32_t free;  // head of the list of used and freed ones
} slab;

typedef struct listener {
  uv_poll_t poll;
  aloft__loop *loop;
  int descriptor;
  uint16_t index;
  uint8_t hand_over;
  uint8_t paused;
  uint8_t inherited;
  uint8_t urgent; // see closing_order.c
  // Set on each connection of an inherited TCP socket, whose queue may be older than our options.
  uint16_t keep_alive_s;
  // Of the file that a Unix-domain socket has made; 0 for none.
  dev_t device;
  ino_t inode;
  int folder; // to which its path is relative
} listener;

struct aloft__loop {
  uv_loop_t *uv;
  uv_loop_t own;
  uv_prepare_t prepare;
  uv_check_t check;
  uv_idle_t idle;
  uv_poll_t wake;
  uv_timer_t timer;
  aloft__callbacks callbacks;
  aloft__options options;
  aloft__event *events;
  uint32_t event_count;
  uint32_t arena_used;
  uint8_t *arena;
  uint64_t timer_due; // uv time, 0 when not armed
  uint32_t slabs_used;
  uint32_t slab_hint; // no slab below has a free slot
  uint32_t slots_used;
  int wake_descriptor;
  int spare; // a descriptor kept so that EMFILE can still be answered
  int spare_created; // its number in the table of the thread that created the loop
  uint32_t lingering, linger_first, linger_last; // how many; slots, NO_NEXT for none
  uint32_t linger_lost; // sockets that were given up with output, since `keeps_lingering`
  uint8_t keeps_lingering; // see aloft__linger_keep
  uint8_t idling, closing, host;
  uint8_t armed; // the turn callback comes behind the poll that is about to begin
  uint8_t arena_lent; // the arena is the caller's
  uint8_t table_steps; // see DESCRIPTOR_TABLE_NEARLY_FULL
  uint32_t handles_open;
  void (*closed)(void *context);
  void *closed_context;
  slab slabs[SLABS_MAX];
  listener *listeners[LISTENERS_MAX];
  aloft__process *processes;
  uring uring; // only while a loop of ours runs
  uint32_t batch_bytes; // of the arena, at which a batch of events is full
  uint64_t loaded_at; // by uv_now: the last batch that was timed
  uint64_t slow_ns; // of all slow batches since the loop was last quiet
  uint64_t urgent_due; // by uv_hrtime; 0 until a poll has filled the events or the arena
  uint64_t order_due; // by uv_now: the next look at the descriptors' order
  int urgent_floor; // urgent sockets have no lower descriptors; 0 while there are few
  uint32_t urgent_count;
  uint32_t urgent[URGENT_MAX]; // slots
  uv_poll_t watches; // of `watch_set`; its data is NULL until the first watch
  int watch_set;
};

// descriptors.c: what is made or owned by these is closed in a child of fork(), and must be closed
// by `aloft__close`. They return as the system calls do, and set errno.
// Stream sockets that are closed on exec. Those of a pair block, the others don't.
int aloft__socket(int family);
int aloft__accept(int listening);
int aloft__socket_pair(int ends[2]);
// Another descriptor of the socket: the lowest free one from `floor` on.
int aloft__duplicate(int descriptor, int floor);
// Both ignore a negative number. Any descriptor may be closed, owned or not.
void aloft__own(int descriptor);
void aloft__close(int descriptor);
// On a thread with a table of its own, which is about to end.
void aloft__forget_private_descriptors(void);

// linger.c
// Ends the sending side, and closes when the peer has ended, too, or after a while.
void aloft__linger(aloft__loop *loop, connection *c, uint8_t trailer);
// Reads what has come and drops it. 0 when more may come, else it can be closed.
int aloft__linger_read(aloft__loop *loop, connection *c);
// Takes it out of the list of those that linger, as one to be closed like others.
void aloft__linger_end(aloft__loop *loop, connection *c);
// Closes the one that has lingered longest, for its descriptor; 0 when there is none.
int aloft__linger_cut(aloft__loop *loop);
// Closes those whose time is over; milliseconds until the next one's is, -1 for none.
int64_t aloft__linger_expire(aloft__loop *loop);

// urgent.c
void aloft__urgent_add(aloft__loop *loop, uint32_t slot);
void aloft__urgent_remove(aloft__loop *loop, uint32_t slot);
// Called behind a flush in the midst of a poll. Any connection may be closed afterwards.
void aloft__urgent_serve(aloft__loop *loop);
// Hands over a batch of events, and sizes the next one by the time that it took.
void aloft__urgent_turn(aloft__loop *loop, int final);

// closing_order.c
// Called at the end of a turn of a loop with urgent connections, whose descriptors may change.
void aloft__closing_order_keep(aloft__loop *loop);

// listener.c
// Has libuv report its arrivals.
int aloft__listener_start(listener *l);

// Below this, the arena has room for one more read.
static inline uint32_t batch_bytes_max(const aloft__loop *loop) {
  return loop->options.arena_bytes - loop->options.read_bytes + 1;
}

// watch.c
void aloft__watches_close(aloft__loop *loop);

// system.c
// In a child of this process, on its way to another program: it gets the descriptor limit that this
// one was given, for what relies on small numbers, such as select(). Makes system calls alone.
void aloft__descriptor_limit_restore(void);
// The same for the processors that its thread had before it was pinned.
void aloft__unpin(void);
// Makes room for `entries` in this thread's table of descriptors. `descriptor` is any open one.
void aloft__descriptor_table_grow(int descriptor, uint64_t entries);
// 0 if this thread is known to have no seccomp filter, else a negative errno value. A filter may
// kill for a call that it doesn't list, even for prctl(), and can't be asked beforehand.
int aloft__check_unfiltered(void);

// socket_file.c
// Whether it is a Unix-domain socket's path.
static inline int aloft__has_file(const struct sockaddr *address) {
  return address->sa_family == AF_UNIX && ((const struct sockaddr_un *)address)->sun_path[0] != 0;
}
// Makes a socket that listens there, also where a dead process has left one.
int aloft__listen_at_path(const struct sockaddr_un *address, socklen_t length, int backlog);
// Once it's bound: so that `aloft__remove_file` removes no other.
void aloft__note_file(listener *l);
void aloft__remove_file(const listener *l);

// slots.c
// A connection stops, or begins again, to count among those that there may be.
void aloft__slot_discount(aloft__loop *loop);
void aloft__slot_recount(aloft__loop *loop);
connection *aloft__slot_take(aloft__loop *loop, int *status);
void aloft__slot_give(aloft__loop *loop, connection *c);
void aloft__slots_free(aloft__loop *loop);
static inline connection *slot_at(aloft__loop *loop, uint32_t slot) {
  assert(slot >> SLAB_SHIFT < loop->slabs_used);
  return &loop->slabs[slot >> SLAB_SHIFT].connections[slot & SLAB_MASK];
}

// loop.c
void aloft__flush(aloft__loop *loop, int final);
void aloft__handle_closed(aloft__loop *loop);
// libuv keeps it in the handle until uv_close; afterwards this is -1.
static inline int descriptor_of(const connection *c) {
  uv_os_fd_t descriptor = -1;
  (void)uv_fileno((const uv_handle_t *)&c->poll, &descriptor);
  return descriptor;
}
static inline aloft__event *event_add(aloft__loop *loop, uint8_t kind, uint32_t slot) {
  if (loop->event_count == loop->options.events_max) aloft__flush(loop, 0);
  aloft__event *event = &loop->events[loop->event_count++];
  event->slot = slot;
  event->kind = kind;
  event->flags = 0;
  event->tag = 0;
  event->status = 0;
  event->length = 0;
  event->data = NULL;
  return event;
}

// connection.c
void aloft__on_ready(uv_poll_t *handle, int status, int events);
void aloft__interest_update(connection *c);
void aloft__connection_close(aloft__loop *loop, connection *c, int reset);
// The close of the socket that follows sends RST instead of FIN.
void aloft__reset_on_close(int descriptor);
void aloft__keep_alive(int descriptor, uint16_t seconds);
int aloft__open(aloft__loop *loop, int descriptor, uint8_t state, uint32_t *slot);

// process.c: kills and reaps all that are left.
void aloft__processes_free(aloft__loop *loop);
// A standard descriptor that is closed would be the next one opened: a loop's own, which processes
// would then be given as their standard output.
void aloft__fill_standard_descriptors(void);

#endif
