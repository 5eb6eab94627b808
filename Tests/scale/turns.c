// For LD_PRELOAD. Notes each turn of an event loop, from one epoll_wait to the next, that takes
// more than 2 ms. TURNS_FILE gets a line for each, with the milliseconds of its thread's processor
// time, in which other programs on the machine don't count, and those of the clock.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <time.h>

static int file = -1;
static __typeof__(epoll_pwait) *wait_for_events;
static __thread double began, began_by_clock;

static double ms(clockid_t clock) {
  struct timespec time;
  clock_gettime(clock, &time);
  return time.tv_sec * 1e3 + time.tv_nsec / 1e6;
}

__attribute__((constructor)) static void begin(void) {
  wait_for_events = dlsym(RTLD_NEXT, "epoll_pwait");
  file = open(getenv("TURNS_FILE"), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
  if (file < 0) abort();
}

int epoll_pwait(int set, struct epoll_event *events, int most, int limit, const sigset_t *mask) {
  // A thread's first line shows that its turns are seen at all.
  double passed = ms(CLOCK_MONOTONIC) - began_by_clock;
  if (began == 0) {
    dprintf(file, "0 0\n");
  } else if (passed > 2) {
    dprintf(file, "%.1f %.1f\n", ms(CLOCK_THREAD_CPUTIME_ID) - began, passed);
  }
  int count = wait_for_events(set, events, most, limit, mask);
  began = ms(CLOCK_THREAD_CPUTIME_ID);
  began_by_clock = ms(CLOCK_MONOTONIC);
  return count;
}

int epoll_wait(int set, struct epoll_event *events, int most, int limit) {
  return epoll_pwait(set, events, most, limit, NULL);
}
