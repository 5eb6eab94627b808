// For LD_PRELOAD: moves the time of day by ALOFT_CLOCK_SHIFT seconds. The deadlines of waits are
// moved back for the kernel. clock.py compiles it.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdlib.h>
#include <sys/time.h>
#include <time.h>

// Declares `next`, libc's function of this name.
#define NEXT(name)               \
  static __typeof__(name) *next; \
  if (next == NULL) next = dlsym(RTLD_NEXT, #name)

static long shift;

__attribute__((constructor)) static void read_shift(void) {
  const char *text = getenv("ALOFT_CLOCK_SHIFT");
  shift = text == NULL ? 0 : atol(text);
}

int clock_gettime(clockid_t clock, struct timespec *time) {
  NEXT(clock_gettime);
  int status = next(clock, time);
  if (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE) time->tv_sec += shift;
  return status;
}

int gettimeofday(struct timeval *time, void *zone) {
  NEXT(gettimeofday);
  int status = next(time, zone);
  time->tv_sec += shift;
  return status;
}

time_t time(time_t *copy) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  if (copy != NULL) *copy = now.tv_sec;
  return now.tv_sec;
}

static struct timespec unshifted(struct timespec deadline) {
  // A deadline on the monotonic clock is far below a time of day.
  if (deadline.tv_sec > 1000000000) deadline.tv_sec -= shift;
  return deadline;
}

int sem_timedwait(sem_t *semaphore, const struct timespec *deadline) {
  NEXT(sem_timedwait);
  struct timespec real = unshifted(*deadline);
  return next(semaphore, &real);
}

int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex,
                           const struct timespec *deadline) {
  NEXT(pthread_cond_timedwait);
  struct timespec real = unshifted(*deadline);
  return next(condition, mutex, &real);
}
