#include <errno.h>
#include <linux/perf_event.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "bench_counters.h"

// The number of the tracepoint that each system call passes, or a negative errno.
static int syscall_tracepoint(void) {
  FILE *file = fopen("/sys/kernel/tracing/events/raw_syscalls/sys_enter/id", "re");
  if (!file) return -errno;
  int number;
  if (fscanf(file, "%d", &number) != 1) number = -EINVAL;
  fclose(file);
  return number;
}

int bench_counter_open(bench_count_kind kind, pid_t thread) {
  struct perf_event_attr event = {
      .size = sizeof event,
      .type = PERF_TYPE_HARDWARE,
      .read_format = PERF_FORMAT_TOTAL_TIME_ENABLED | PERF_FORMAT_TOTAL_TIME_RUNNING,
      .inherit = 1,
  };
  if (kind == BENCH_COUNT_SYSCALLS) {
    int tracepoint = syscall_tracepoint();
    if (tracepoint < 0) return tracepoint;
    event.type = PERF_TYPE_TRACEPOINT;
    event.config = (uint64_t)tracepoint;
  } else {
    event.config =
        kind == BENCH_COUNT_INSTRUCTIONS ? PERF_COUNT_HW_INSTRUCTIONS : PERF_COUNT_HW_CACHE_MISSES;
  }
  long counter = syscall(SYS_perf_event_open, &event, thread, -1, -1, PERF_FLAG_FD_CLOEXEC);
  return counter < 0 ? -errno : (int)counter;
}

double bench_counter_read(int counter) {
  struct {
    uint64_t count, enabled_ns, running_ns;
  } values;
  if (read(counter, &values, sizeof values) != (ssize_t)sizeof values) return -1;
  return values.running_ns < values.enabled_ns ? -1 : (double)values.count;
}
