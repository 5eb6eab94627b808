// Work that blocks, such as reading a file or hashing a password, with its result on the loop.
// aloft.h says how to read the comments.
//
// Each event loop has up to blocking_threads_max threads for it, which are named aloft-work-INDEX.
// They start on demand, end after two idle seconds, block all signals, and aren't pinned.
#ifndef ALOFT_BLOCKING_H
#define ALOFT_BLOCKING_H

#include "base.h"

#ifdef __cplusplus
extern "C" {
#endif

// A value that may be copied and kept for ever, like a timer.
typedef struct aloft_blocking_job {
  uint64_t id;
} aloft_blocking_job;

typedef void (*aloft_blocking_work)(void *context);

// Runs `work` on a thread that may block. Jobs get their threads in the order of these calls.
//   timeout_ms  how long the job may wait for a thread, or ALOFT_NEVER; default 30,000. Work that
//               runs is never interrupted, so give its own calls time limits.
//   done        NULL, or called exactly once when 0 was returned, and never while `work` runs, so
//               it may free `context`. It runs on the calling loop: with 0 after `work`, or with
//               ALOFT_ETIMEDOUT or ALOFT_ECANCELED instead of it. If the runtime ends first, it
//               gets ALOFT_ESHUTDOWN on any thread, whether or not `work` has run.
//   context     kept for both
//   job         [out] or NULL
// A shutdown waits for jobs, and counts those that outlast it among its report's tasks. These go on
// even after aloft_runtime_destroy, and must not use the runtime then.
// Thread: a loop. Errors: ALOFT_EAGAIN (blocking_queue_max jobs wait, or the system has no thread),
// ALOFT_ELIMIT (timers_max), ALOFT_EWRONGTHREAD, ALOFT_ESHUTDOWN.
ALOFT_EXPORT int aloft_blocking_run(aloft_runtime *runtime, uint32_t timeout_ms,
                                    aloft_blocking_work work, aloft_task done, void *context,
                                    aloft_blocking_job *job);

// Cancels a job that waits for a thread. Its `done` follows, not from within this call.
// Thread: its loop. Errors: ALOFT_EBUSY (it no longer waits, and `done` is still to come),
// ALOFT_ENOENT (`done` was called), ALOFT_EWRONGTHREAD.
ALOFT_EXPORT int aloft_blocking_cancel(aloft_runtime *runtime, aloft_blocking_job job);

#ifdef __cplusplus
}
#endif
#endif
