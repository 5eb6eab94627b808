// Shows where the threads of a seed are when something doesn't end.
#include <spawn.h>
#include <sys/wait.h>

#include "random.h"

// Two samples of each thread's state and processor time tell sleeping from spinning.
static const char script[] =
  "for sample in 1 2; do"
  "  awk '{ print \"thread\", $1, \"state\", $3, \"ticks\", $14 + $15 }' /proc/$0/task/*/stat;"
  "  sleep 0.2;"
  "done;"
  "command -v gdb >/dev/null || { echo 'install gdb to see the stacks'; exit; };"
  "timeout -k 5 60 gdb -q -nx -batch -readnever -p $0 -ex 'thread apply all bt 30' 2>&1 |"
  "  if command -v swift >/dev/null; then swift demangle --simplified; else cat; fi";

void show_stacks(pid_t process) {
  char number[16];
  snprintf(number, sizeof number, "%d", (int)process);
  char *arguments[] = {"sh", "-c", (char *)script, number, NULL};
  pid_t shell;
  if (posix_spawn(&shell, "/bin/sh", NULL, NULL, arguments, environ) == 0) waitpid(shell, NULL, 0);
}
