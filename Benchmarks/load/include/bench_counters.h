// The kernel's counters of what a thread does, by perf_event_open(2).
#ifndef BENCH_COUNTERS_H
#define BENCH_COUNTERS_H

#include <sys/types.h>

typedef enum {
  BENCH_COUNT_SYSCALLS,
  BENCH_COUNT_INSTRUCTIONS,
  BENCH_COUNT_CACHE_MISSES,
} bench_count_kind;

// Begins to count for a thread and those that it starts, in the kernel too. Returns a descriptor
// that the caller closes, or a negative errno.
int bench_counter_open(bench_count_kind kind, pid_t thread);

// The count so far. It is negative if the counter hasn't run all the time, because others had the
// processor's registers.
double bench_counter_read(int counter);

#endif
