// For a program that owns all of its descendants, and talks to its children through pipes.
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>
#include "internal.h"

int aloft__pipe(int ends[2]) { return pipe2(ends, O_CLOEXEC) == 0 ? 0 : -errno; }

// Signal-driven I/O, fcntl(2). The kernel holds the group itself and not its number, so no later
// group with the same number is hit.
static int kill_group_on_event(int end, int32_t group) {
  if (fcntl(end, F_SETOWN, -group) != 0 || fcntl(end, F_SETSIG, SIGKILL) != 0) return -errno;
  return fcntl(end, F_SETFL, O_ASYNC) == 0 ? 0 : -errno;
}

int aloft__kill_group_on_close(int read_end, int write_end, int32_t group) {
  // Whichever end is closed first, the other one has the event.
  int status = kill_group_on_event(read_end, group);
  return status != 0 ? status : kill_group_on_event(write_end, group);
}

int aloft__adopt_orphans(void) { return prctl(PR_SET_CHILD_SUBREAPER, 1) == 0 ? 0 : -errno; }

int32_t aloft__exited_child(void) {
  siginfo_t info = {0};
  return waitid(P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT) == 0 ? info.si_pid : 0;
}
