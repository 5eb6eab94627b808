// A memory barrier on all threads of the process, by membarrier().
#include <errno.h>
#include <linux/membarrier.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>
#include "internal.h"

static int call(int command) { return syscall(SYS_membarrier, command, 0, 0) == 0 ? 0 : -errno; }

int aloft__barrier_is_allowed(void) {
  const char *setting = getenv("ALOFT_MEMBARRIER");
  if (setting != NULL && strcmp(setting, "0") == 0) return 0;
  return (setting != NULL && strcmp(setting, "1") == 0) || aloft__check_unfiltered() == 0;
}

int aloft__barrier_register(void) { return call(MEMBARRIER_CMD_REGISTER_PRIVATE_EXPEDITED); }

int aloft__barrier(void) { return call(MEMBARRIER_CMD_PRIVATE_EXPEDITED); }
