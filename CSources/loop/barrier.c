// A memory barrier on all threads of the process, by membarrier(2).
#include <errno.h>
#include <linux/membarrier.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>
#include "internal.h"

static int call(int command) { return syscall(SYS_membarrier, command, 0, 0) == 0 ? 0 : -errno; }

int aloft__barrier_register(void) {
  const char *setting = getenv("ALOFT_MEMBARRIER");
  if (setting != NULL && strcmp(setting, "0") == 0) return -ENOSYS;
  return call(MEMBARRIER_CMD_REGISTER_PRIVATE_EXPEDITED);
}

int aloft__barrier_pass(void) { return call(MEMBARRIER_CMD_PRIVATE_EXPEDITED); }
