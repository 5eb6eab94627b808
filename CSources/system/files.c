#include <aloft_files.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>

void aloft__file_birth(int fd, char line[ALOFT__FILE_BORN]) {
  struct statx status;
  line[0] = 0;
  if (statx(fd, "", AT_EMPTY_PATH, STATX_BTIME, &status) != 0) { return; }
  if ((status.stx_mask & STATX_BTIME) == 0) { return; }
  snprintf(
      line, ALOFT__FILE_BORN, "born %lld.%09u", (long long)status.stx_btime.tv_sec,
      status.stx_btime.tv_nsec);
}

int aloft__file_exchange(const char *path, const char *other) {
  return renameat2(AT_FDCWD, path, AT_FDCWD, other, RENAME_EXCHANGE) == 0 ? 0 : -errno;
}
