// A disk that is slow or hangs, for a process that has this library in LD_PRELOAD. The file that
// ALOFT_SLOW_DISK names holds a 32-bit number: each sync, and each write to a file that was opened
// with O_DSYNC, takes that many milliseconds longer. A change of it reaches waiting calls, too.
#include <dlfcn.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

static _Atomic(uint32_t) *delay_ms;

__attribute__((constructor)) static void map_delay(void) {
  const char *path = getenv("ALOFT_SLOW_DISK");
  int file = path == NULL ? -1 : open(path, O_RDONLY | O_CLOEXEC);
  if (file < 0) abort();
  delay_ms = mmap(NULL, sizeof *delay_ms, PROT_READ, MAP_SHARED, file, 0);
  if (delay_ms == MAP_FAILED) abort();
  close(file);
}

static uint64_t now_ms(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return (uint64_t)time.tv_sec * 1000 + (uint64_t)time.tv_nsec / 1000000;
}

static void before_sync(void) {
  uint64_t began = now_ms();
  while (now_ms() - began < atomic_load(delay_ms)) usleep(5000);
}

static void before_write(int file) {
  if (atomic_load(delay_ms) == 0) return;
  int flags = fcntl(file, F_GETFL);
  if (flags >= 0 && (flags & O_DSYNC) != 0) before_sync();
}

#define NEXT(name) ((__typeof__(name) *)dlsym(RTLD_NEXT, #name))

int fsync(int file) {
  before_sync();
  return NEXT(fsync)(file);
}

int fdatasync(int file) {
  before_sync();
  return NEXT(fdatasync)(file);
}

ssize_t pwrite(int file, const void *bytes, size_t length, off_t at) {
  before_write(file);
  return NEXT(pwrite)(file, bytes, length, at);
}

ssize_t pwrite64(int file, const void *bytes, size_t length, off64_t at) {
  before_write(file);
  return NEXT(pwrite64)(file, bytes, length, at);
}

ssize_t pwritev(int file, const struct iovec *parts, int count, off_t at) {
  before_write(file);
  return NEXT(pwritev)(file, parts, count, at);
}

ssize_t pwritev64(int file, const struct iovec *parts, int count, off64_t at) {
  before_write(file);
  return NEXT(pwritev64)(file, parts, count, at);
}
