// For LD_PRELOAD: each reading of a clock takes long, so that deadlines pass between two readings.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdint.h>
#include <time.h>

// Some ten times what the clock sources hpet and acpi_pm take.
enum { READING_NS = 20000 };

static int64_t nanoseconds(struct timespec time) {
  return time.tv_sec * INT64_C(1000000000) + time.tv_nsec;
}

int clock_gettime(clockid_t clock, struct timespec *time) {
  static int (*_Atomic real)(clockid_t, struct timespec *);
  if (real == NULL) real = dlsym(RTLD_NEXT, "clock_gettime");
  struct timespec began, now;
  real(CLOCK_MONOTONIC, &began);
  do real(CLOCK_MONOTONIC, &now);
  while (nanoseconds(now) - nanoseconds(began) < READING_NS);
  return real(clock, time);
}
