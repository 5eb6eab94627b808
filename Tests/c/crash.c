// A crash in blocking work reaches the program's handler, and other signals stay away from there.
#include <signal.h>
#include <sys/mman.h>
#include <unistd.h>
#include "check.h"

static aloft_runtime *runtime;

static void on_crash(int number) {
  static const char text[] = "crash: ok\n";
  _exit(number == SIGSEGV && write(STDOUT_FILENO, text, sizeof text - 1) > 0 ? 0 : 1);
}

static void crash(void *forbidden) {
  const int faults[] = {SIGILL, SIGTRAP, SIGSEGV, SIGBUS, SIGFPE, SIGSYS};
  sigset_t blocked;
  CHECK(pthread_sigmask(SIG_BLOCK, NULL, &blocked) == 0);
  CHECK(sigismember(&blocked, SIGTERM) && sigismember(&blocked, SIGINT));
  for (size_t i = 0; i < sizeof faults / sizeof *faults; i++) {
    CHECK(!sigismember(&blocked, faults[i]));
  }
  *(volatile char *)forbidden = 1;
  CHECK(!"the page can't be written");
}

static void begin(void *forbidden) {
  OK(aloft_blocking_run(runtime, 0, crash, NULL, forbidden, NULL));
}

int main(void) {
  void *forbidden = mmap(NULL, 1, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  CHECK(forbidden != MAP_FAILED && signal(SIGSEGV, on_crash) != SIG_ERR);
  OK(aloft_runtime_create(NULL, &runtime));
  on_loop(runtime, 0, begin, forbidden);
  for (;;) pause();
}
