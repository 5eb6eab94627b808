// For LD_PRELOAD: the clock by which a node judges its storage runs slower, as code does under
// Valgrind. Otherwise the node would take that for an overload, and queue its writes.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdint.h>
#include <time.h>

enum { SLOWDOWN = 50, SECOND_NS = 1000000000 };

int clock_gettime(clockid_t clock, struct timespec *time) {
  static int (*_Atomic real)(clockid_t, struct timespec *);
  if (real == NULL) real = dlsym(RTLD_NEXT, "clock_gettime");
  int status = real(clock, time);
  if (status != 0 || clock != CLOCK_BOOTTIME) return status;
  int64_t ns = (time->tv_sec * (int64_t)SECOND_NS + time->tv_nsec) / SLOWDOWN;
  // No earlier than a real machine's, whose start takes a while.
  *time = (struct timespec){.tv_sec = 1000 + ns / SECOND_NS, .tv_nsec = ns % SECOND_NS};
  return 0;
}
