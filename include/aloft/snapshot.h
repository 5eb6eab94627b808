// What a runtime says about itself: reports of stalled loops, and snapshots of its loops,
// connections, mailboxes, pools and workers. aloft.h says how to read the comments.
//
// The library allocates all of these structs, and later versions may append fields. Texts are
// UTF-8, and NULL where there is none.
#ifndef ALOFT_SNAPSHOT_H
#define ALOFT_SNAPSHOT_H

#include "base.h"
#include "mailbox.h"
#include "pool.h"

#ifdef __cplusplus
extern "C" {
#endif

struct aloft_statistics;

// A loop that hasn't finished a turn within stall_ms of aloft_runtime_options, and the call that it
// was found in. If the turn consists of many slow calls, this names one of them.
typedef struct aloft_stall {
  size_t struct_size;
  uint32_t loop;
  uint32_t thread;      // the kernel's number, as `top -H` and debuggers show it
  uint64_t duration_ms; // at least
  // Of a connection "open", "data", "writable", "end", "drain" or "close"; of a mailbox "message"
  // or "mailbox_event"; of a pool "pool_open", "pool_check", "pool_close" or "leased"; else
  // "timer", "descriptor", "job" (of aloft_execute), "blocking_done", "task", "supervision" or
  // "other". Later versions may add some.
  const char *call;
  const char *subject; // "connection", "mailbox", "pool", "timer" or "descriptor"
  uint64_t id;         // of that connection, mailbox or timer, or the descriptor; else 0
  const char *name;    // of the worker or the pool, or one that the subject has in the registry
  const char *text;    // all of this in one line, for a log
} aloft_stall;

typedef struct aloft_loop_snapshot {
  size_t struct_size;
  uint32_t thread;
  // 0 if the loop is stalled, was too busy or has ended. Its mailboxes then have the depths that it
  // notes while it works, for 8,192 of them in a second. Its connections and its pools' requests
  // are those of its last answer, if there was one. All else is current.
  uint16_t has_answered;
  uint16_t is_stalled; // last_stall still lasts
  uint64_t stalls;
  const aloft_stall *last_stall; // or NULL
  const struct aloft_statistics *statistics;
  uint64_t paused_connections;
  uint64_t queued_bytes;
  uint64_t mailboxes;
  uint64_t waiting_messages;
  uint64_t inbox_depth; // tasks, messages and batches from other threads that it hasn't taken in
  uint64_t restarts;    // by its supervisors
} aloft_loop_snapshot;

// A connection that has queued output, or isn't being read.
typedef struct aloft_connection_snapshot {
  size_t struct_size;
  aloft_connection connection;
  uint32_t loop;
  uint32_t is_paused;
  uint64_t queued_bytes;
  const char *name; // one of those in the registry
  const char *peer;
} aloft_connection_snapshot;

// A mailbox in which messages wait.
typedef struct aloft_mailbox_snapshot {
  size_t struct_size;
  aloft_mailbox mailbox;
  uint64_t loop;
  uint64_t depth;
  uint64_t oldest_ms; // the age of its oldest message; 0 if its loop hasn't answered
  uint64_t handled;   // 0 then, too
  const char *name; // of its worker, or one of those in the registry
} aloft_mailbox_snapshot;

typedef struct aloft_pool_snapshot {
  size_t struct_size;
  const char *name; // see aloft_pool_set_name
  const aloft_pool_statistics *statistics;
  uint32_t loop;
  uint32_t leases_count;
  // For how long each lease has been out at least, the oldest first. An age counts from when the
  // lease was first seen: within half of stall_ms while some loop is at work, or by a snapshot.
  const uint64_t *lease_ages_ms;
} aloft_pool_snapshot;

// The supervised children of one name that were restarted. A loop counts for 32 names, and forgets
// the rarest for a new one.
typedef struct aloft_worker_snapshot {
  size_t struct_size;
  const char *name;
  const char *supervisor;
  uint64_t restarts;
} aloft_worker_snapshot;

typedef struct aloft_snapshot {
  size_t struct_size;
  const struct aloft_statistics *statistics; // of all loops together
  const char *prometheus_text;               // version 0.0.4, without the single connections
  size_t loops_count;
  const aloft_loop_snapshot *const *loops; // by their index
  size_t connections_count;
  const aloft_connection_snapshot *const *connections; // up to ten, the most output first
  size_t mailboxes_count;
  const aloft_mailbox_snapshot *const *mailboxes; // up to ten, the deepest first
  size_t pools_count;
  const aloft_pool_snapshot *const *pools;
  size_t workers_count;
  const aloft_worker_snapshot *const *workers; // up to ten, the most restarts first
  void *owner;                                 // the library's
} aloft_snapshot;

// Takes a snapshot, also during and after a shutdown. Each loop looks through its tables in short
// steps. A stalled loop isn't waited for.
//   timeout_ms  how long to wait for a busy loop; default 1,000
//   snapshot    [out] the caller's, to be given to aloft_snapshot_free; it may outlive the runtime
// Thread: one that is no event loop's. Blocks. Errors: ALOFT_EWRONGTHREAD.
ALOFT_EXPORT int aloft_snapshot_take(aloft_runtime *runtime, uint32_t timeout_ms,
                                     aloft_snapshot **snapshot);

// `snapshot` is the callee's, to be given to aloft_snapshot_free.
typedef void (*aloft_snapshot_taken)(aloft_snapshot *snapshot, void *context);

// Takes a snapshot without blocking.
//   taken    called exactly once, and must not block: later on the calling loop, or on any thread
//            and perhaps during this call if the caller is no loop or has ended
//   context  kept for `taken`
// Thread: any.
ALOFT_EXPORT int aloft_snapshot_request(aloft_runtime *runtime, uint32_t timeout_ms,
                                        aloft_snapshot_taken taken, void *context);

// Frees a snapshot, with all that it points to. NULL is allowed.
// Thread: any.
ALOFT_EXPORT void aloft_snapshot_free(aloft_snapshot *snapshot);

#ifdef __cplusplus
}
#endif
#endif
