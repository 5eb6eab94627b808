// A thread's bursts arrive whole and in order: with the barrier, without it, and under seccomp
// filters that reject it, from the start or later. Each case has a process of its own.
#include <errno.h>
#include <semaphore.h>
#include <signal.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>
#include "forbid.h"

enum { BURST = 1000, BURSTS = 30 };

static sem_t may_go_on, burst_is_handled;
static long handled;

static int on_message(aloft_mailbox mailbox, aloft_message *message, void *context) {
  (void)mailbox, (void)context;
  long number;
  CHECK(aloft_message_length(message) == sizeof number);
  memcpy(&number, aloft_message_data(message), sizeof number);
  CHECK(number == handled++);
  // The first holds the loop up, so that it is behind on any machine.
  while (number % BURST == 0 && sem_wait(&may_go_on) != 0) continue;
  if (handled % BURST == 0) sem_post(&burst_is_handled);
  return ALOFT_OK;
}

static void send_bursts(aloft_mailbox mailbox) {
  for (int burst = 0; burst < BURSTS; burst++) {
    for (long number = handled, end = number + BURST; number < end; number++) {
      OK(aloft_mailbox_send_bytes(mailbox, &number, sizeof number, ALOFT_PRIORITY_NORMAL));
    }
    sem_post(&may_go_on);
    while (sem_wait(&burst_is_handled) != 0) continue;
    usleep(2000);
  }
}

static void refuse_barriers(void *argument) {
  (void)argument;
  forbid(SYS_membarrier, SECCOMP_RET_ERRNO | EPERM);
}

static void kill_for_barriers(void *argument) {
  (void)argument;
  forbid(SYS_membarrier, SECCOMP_RET_KILL_PROCESS);
}

static int was_killed(int status) { return WIFSIGNALED(status) && WTERMSIG(status) == SIGSYS; }

// `action`: what a filter answers to the call from the start, or SECCOMP_RET_ALLOW for no filter.
// `later` installs the loop's filter after the first bursts. Without it, the child only starts a
// runtime. Returns the child's status.
static int run_case(const char *setting, unsigned action, void (*later)(void *)) {
  int status;
  pid_t child = fork();
  CHECK(child >= 0);
  if (child != 0) {
    CHECK(waitpid(child, &status, 0) == child);
    return status;
  }
  alarm(100);
  setenv("ALOFT_MEMBARRIER", setting, 1);
  prctl(PR_SET_DUMPABLE, 0, 0, 0, 0);
  if (action != SECCOMP_RET_ALLOW) forbid(SYS_membarrier, action);
  aloft_runtime *runtime;
  aloft_mailbox mailbox;
  const aloft_mailbox_callbacks callbacks = {.struct_size = sizeof callbacks,
                                             .on_message = on_message};
  CHECK(sem_init(&may_go_on, 0, 0) == 0 && sem_init(&burst_is_handled, 0, 0) == 0);
  OK(aloft_runtime_create(NULL, &runtime));
  if (later == NULL) _exit(0);
  OK(aloft_mailbox_open(runtime, 0, NULL, &callbacks, NULL, &mailbox));
  send_bursts(mailbox);
  on_loop(runtime, 0, later, NULL);
  send_bursts(mailbox);
  OK(aloft_runtime_destroy(runtime));
  _exit(0);
}

int main(void) {
  CHECK(run_case("", SECCOMP_RET_ALLOW, refuse_barriers) == 0);
  CHECK(run_case("", SECCOMP_RET_ERRNO | EPERM, refuse_barriers) == 0);
  CHECK(run_case("0", SECCOMP_RET_KILL_PROCESS, kill_for_barriers) == 0);
  // A filter that kills is met when the runtime starts, before any message.
  CHECK(run_case("", SECCOMP_RET_ALLOW, NULL) == 0);
  CHECK(was_killed(run_case("", SECCOMP_RET_KILL_PROCESS, NULL)));
  // This shows that the bursts do make the loop pass barriers.
  CHECK(was_killed(run_case("", SECCOMP_RET_ALLOW, kill_for_barriers)));
  printf("barrier: ok\n");
  return 0;
}
