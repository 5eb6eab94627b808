// Backlogs: they outlive a process that fails and a shutdown, they don't keep a loop from its
// timers, and waiting for them costs nothing. Limits that are reached give errors.
#include <fcntl.h>
#include <unistd.h>
#include "check.h"

enum { NORMAL = ALOFT_PRIORITY_NORMAL };

static aloft_runtime *runtime;
static aloft_supervisor *supervisor;
static aloft_mailbox mailbox;
static long handled;

static void start(uint32_t loops, uint32_t timers) {
  aloft_runtime_options options = {.struct_size = sizeof options, .event_loops = loops,
                                   .timers_max = timers, .connections_max = 16};
  OK(aloft_runtime_create(&options, &runtime));
  OK(aloft_supervisor_create(runtime, 0, NULL, NULL, NULL, &supervisor));
  handled = 0;
}

static void stop(void) {
  OK(aloft_supervisor_destroy(supervisor, NULL, NULL));
  OK(aloft_runtime_destroy(runtime));
}

static void send_surely(const void *bytes, size_t length) {
  OK(aloft_mailbox_send_bytes(mailbox, bytes, length, NORMAL));
}

static aloft_mailbox open_mailbox(uint32_t capacity, aloft_mailbox_callbacks callbacks,
                                  void *context) {
  aloft_mailbox_options options = {.struct_size = sizeof options, .capacity = capacity};
  aloft_mailbox made;
  callbacks.struct_size = sizeof callbacks;
  OK(aloft_mailbox_open(runtime, 0, &options, &callbacks, context, &made));
  return made;
}

enum { JOBS = 20000, JOB_BYTES = 1000 };
static long next_job = -1;

static void on_answer(const void *data, size_t length, void *done) {
  long job;
  CHECK(length == JOB_BYTES);
  memcpy(&job, data, sizeof job);
  // Only what the socket had taken went with the first process.
  CHECK(next_job < 0 ? job < 2000 : job == next_job);
  next_job = job + 1;
  if (next_job == JOBS) latch_down(done);
}

// The first process reads nothing, and fails when its file is gone. The second one is `cat`.
static void test_process(void) {
  char first[32], go[32], command[256];
  char job[JOB_BYTES] = "";
  const char *const words[] = {"-c", command, NULL};
  aloft_process_callbacks callbacks = {.struct_size = sizeof callbacks, .on_data = on_answer};
  aloft_process_options program = {.struct_size = sizeof program, .path = "/bin/sh",
                                   .arguments = words};
  latch done = LATCH_INIT(1);
  snprintf(first, sizeof first, "/tmp/aloft-first-%d", (int)getpid());
  snprintf(go, sizeof go, "/tmp/aloft-go-%d", (int)getpid());
  CHECK(close(creat(first, 0600)) == 0 && close(creat(go, 0600)) == 0);
  snprintf(command, sizeof command,
           "if /bin/rm %s 2>/dev/null; then while [ -e %s ]; do /bin/sleep 0.01; done; exit 1; fi;"
           " exec /bin/cat <&3 >&3", first, go);
  start(1, 0);
  OK(aloft_supervisor_add_process(supervisor, "p", &program, &callbacks, &done));
  OK(aloft_supervisor_mailbox(supervisor, "p", &mailbox));
  for (long i = 0; i < JOBS; i++) send_surely(memcpy(job, &i, sizeof i), sizeof job);
  CHECK(unlink(go) == 0);
  latch_wait(&done);
  stop();
}

static int work(aloft_worker *worker, aloft_message *message, void *state, void *context) {
  (void)worker, (void)message, (void)state, (void)context;
  usleep(50);
  handled++;
  return 0;
}

static void test_shutdown(void) {
  aloft_worker_callbacks callbacks = {.struct_size = sizeof callbacks, .on_message = work};
  start(2, 0);
  OK(aloft_supervisor_add_worker(supervisor, "w", 1, NULL, &callbacks, NULL));
  OK(aloft_supervisor_mailbox(supervisor, "w", &mailbox));
  for (int i = 0; i < 1000; i++) send_surely("x", 1);
  OK(aloft_supervisor_destroy(supervisor, NULL, NULL));
  OK(aloft_runtime_shutdown(runtime, 600000, NULL, NULL));
  OK(aloft_runtime_wait(runtime));
  CHECK(handled == 1000);
  OK(aloft_runtime_destroy(runtime));
}

static long since_tick;

static void on_tick(void *unused) {
  (void)unused;
  since_tick = 0;
}

// Each takes at least 0.1 ms, so a slower machine handles fewer between two ticks.
static int slowly(aloft_mailbox own, aloft_message *message, void *done) {
  (void)own, (void)message;
  usleep(100);
  CHECK(++since_tick < 400);
  latch_down(done);
  return 0;
}

static void fill_many(void *done) {
  OK(aloft_timer_start(runtime, 1, 1, on_tick, NULL, NULL));
  for (int i = 0; i < 50; i++) {
    mailbox = open_mailbox(0, (aloft_mailbox_callbacks){.on_message = slowly}, done);
    for (int k = 0; k < 60; k++) send_surely("x", 1);
  }
}

static void test_turns(void) {
  latch done = LATCH_INIT(3000);
  start(1, 0);
  on_loop(runtime, 0, fill_many, &done);
  latch_wait(&done);
  stop();
}

static void timed_out(int status, void *done) {
  EXPECT(ALOFT_ETIMEDOUT, status);
  latch_down(done);
}

static void wait_at_full(void *done) {
  aloft_message *message;
  mailbox = open_mailbox(1, (aloft_mailbox_callbacks){0}, NULL);
  OK(aloft_mailbox_suspend(mailbox));
  send_surely("x", 1);
  OK(aloft_message_create("x", 1, &message));
  OK(aloft_mailbox_send_within(mailbox, message, NORMAL, 500, timed_out, done));
  // The runtime's own timers don't count as the application's.
  OK(aloft_timer_start(runtime, 600000, 0, on_tick, NULL, NULL));
}

// More workers with a timer than the application may have timers; the loop sleeps while one waits.
static void test_waiter(void) {
  aloft_worker_options options = {.struct_size = sizeof options, .progress_ms = 600000};
  aloft_worker_callbacks callbacks = {.struct_size = sizeof callbacks};
  aloft_statistics before = {.struct_size = sizeof before}, after = before;
  latch done = LATCH_INIT(1);
  char name[16];
  start(1, 10);
  for (int i = 0; i < 300; i++) {
    snprintf(name, sizeof name, "%d", i);
    OK(aloft_supervisor_add_worker(supervisor, name, 0, &options, &callbacks, NULL));
  }
  OK(aloft_statistics_get(runtime, 0, &before));
  on_loop(runtime, 0, wait_at_full, &done);
  latch_wait(&done);
  OK(aloft_statistics_get(runtime, 0, &after));
  CHECK(after.timers_fired - before.timers_fired < 5);
  stop();
}

enum { HOPS = 500000 };

static int forward(aloft_mailbox own, aloft_message *message, void *done) {
  if (++handled == HOPS) {
    latch_down(done);
    return 0;
  }
  return aloft_mailbox_send(own, aloft_message_retain(message), NORMAL);
}

// A chain of as many envelopes would overflow the stack when it is released.
static void test_forwarding(void) {
  latch done = LATCH_INIT(1);
  start(1, 0);
  mailbox = open_mailbox(0, (aloft_mailbox_callbacks){.on_message = forward}, &done);
  send_surely("token", 5);
  latch_wait(&done);
  stop();
}

static long resident_mib(void) {
  long size, pages;
  FILE *file = fopen("/proc/self/statm", "r");
  CHECK(file != NULL && fscanf(file, "%ld %ld", &size, &pages) == 2);
  fclose(file);
  return pages * sysconf(_SC_PAGESIZE) >> 20;
}

static int count_down(aloft_mailbox own, aloft_message *message, void *done) {
  (void)own, (void)message;
  latch_down(done);
  return 0;
}

static void set_suspended(void *is) {
  OK(is != NULL ? aloft_mailbox_suspend(mailbox) : aloft_mailbox_resume(mailbox));
}

// The sender makes no further message, and so never looks at its memory again.
static void test_burst(void) {
  static const char bytes[900];
  latch done = LATCH_INIT(100000);
  long peak;
  start(1, 0);
  mailbox = open_mailbox(0, (aloft_mailbox_callbacks){.on_message = count_down}, &done);
  on_loop(runtime, 0, set_suspended, &done);
  for (int i = 0; i < 100000; i++) send_surely(bytes, sizeof bytes);
  peak = resident_mib();
  on_loop(runtime, 0, set_suspended, NULL);
  latch_wait(&done);
  // The loop gives the last ones back when its turn ends, which a job may precede.
  for (int ms = 0; ms < 30000 && resident_mib() >= peak - 75; ms++) usleep(1000);
  CHECK(resident_mib() < peak - 75);
  stop();
}

static void test_limits(void) {
  uint32_t none = 100000;
  aloft_runtime_options pinned = {.struct_size = sizeof pinned, .processors_count = 1,
                                  .processors = &none};
  aloft_queue_options huge = {.struct_size = sizeof huge, .capacity = 1ull << 32};
  aloft_queue *queue;
  EXPECT(ALOFT_EINVAL, aloft_runtime_create(&pinned, &runtime));
  CHECK(strstr(aloft_last_error_message(), "100000") != NULL);
  // It takes 64 GiB, which a few machines have.
  if (sysconf(_SC_PHYS_PAGES) < (64l << 30) / sysconf(_SC_PAGESIZE)) {
    EXPECT(ALOFT_ENOMEM, aloft_queue_create(&huge, &queue));
  }
}

int main(void) {
  test_process();
  test_shutdown();
  test_turns();
  test_waiter();
  test_forwarding();
  test_burst();
  test_limits();
  puts("backlogs: ok");
  return 0;
}
