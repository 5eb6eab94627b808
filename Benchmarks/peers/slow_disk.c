// For LD_PRELOAD: a disk of a given speed. Each write at an offset takes its time, if the path of
// its file contains SLOW_DISK_PATH. SLOW_DISK_BYTES has the bytes a second.
#include <errno.h>
#include <limits.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "peer.h"

static char part[PATH_MAX];
static uint64_t bytes_per_second;

// PostgreSQL overwrites its environment with the titles of its processes.
__attribute__((constructor)) static void read_settings(void) {
  const char *path = getenv("SLOW_DISK_PATH"), *bytes = getenv("SLOW_DISK_BYTES");
  bytes_per_second = bytes ? strtoull(bytes, NULL, 10) : 0;
  if (!path || bytes_per_second == 0) peer_fail("slow-disk needs SLOW_DISK_PATH and _BYTES");
  snprintf(part, sizeof part, "%s", path);
}

static bool is_slow(int descriptor) {
  char link[32], path[PATH_MAX] = "";
  snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
  return readlink(link, path, sizeof path - 1) > 0 && strstr(path, part);
}

ssize_t pwrite(int descriptor, const void *bytes, size_t length, off_t offset) {
  if (is_slow(descriptor)) {
    uint64_t time = length * 1000000000u / bytes_per_second;
    struct timespec left = {(time_t)(time / 1000000000u), (long)(time % 1000000000u)};
    while (nanosleep(&left, &left) != 0 && errno == EINTR) {}
  }
  return syscall(SYS_pwrite64, descriptor, bytes, length, offset);
}
