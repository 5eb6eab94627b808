// A mailbox without a capacity takes every message, but above 64 MiB the functions with a timeout
// wait. A wait shows by its timeout, which can only make a call take longer.
#include <time.h>

#include "sockets.h"

enum { NORMAL = ALOFT_PRIORITY_NORMAL, SHORT_MS = 30, LONG_MS = 600000, BACKLOG = 70 };

static aloft_runtime *runtime;
static aloft_mailbox mailbox;
static aloft_message *large;
static latch opened = LATCH_INIT(1), handled = LATCH_INIT(BACKLOG + 3);

static long now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

// Each send takes a reference of its own to the same mebibyte.
static aloft_message *share(void) {
  aloft_message_retain(large);
  return large;
}

static void count_down(int status, void *done) {
  OK(status);
  latch_down(done);
}

// Holds the first message without blocking the loop.
static aloft_work *held;

static void on_message(aloft_worker *worker, aloft_message *message, aloft_work *work, void *state,
                       void *context) {
  (void)worker, (void)message, (void)state, (void)context;
  latch_down(&handled);
  if (held != NULL) {
    OK(aloft_work_complete(work, 0));
  } else {
    held = work;
    latch_down(&opened);
  }
}

static void test_waits(void) {
  aloft_supervisor *supervisor;
  aloft_sender *sender;
  aloft_worker_callbacks callbacks = {.struct_size = sizeof callbacks,
                                      .on_message_async = on_message};
  OK(aloft_supervisor_create(runtime, 0, NULL, NULL, NULL, &supervisor));
  OK(aloft_supervisor_add_worker(supervisor, "store", 0, NULL, &callbacks, NULL));
  OK(aloft_supervisor_mailbox(supervisor, "store", &mailbox));
  OK(aloft_sender_create(runtime, &sender));
  for (int i = 0; i < BACKLOG; i++) OK(aloft_mailbox_send(mailbox, share(), NORMAL));
  latch_wait(&opened);

  static latch room = LATCH_INIT(1), sent = LATCH_INIT(1), patient = LATCH_INIT(1);
  long start = now_ms();
  OK(aloft_mailbox_when_room(mailbox, SHORT_MS, count_down, &room));
  latch_wait(&room);
  OK(aloft_mailbox_send_within(mailbox, share(), NORMAL, SHORT_MS, count_down, &sent));
  latch_wait(&sent);
  OK(aloft_sender_send_within(sender, mailbox, share(), NORMAL, SHORT_MS));
  // Each of the three clocks counts whole milliseconds.
  CHECK(now_ms() - start >= 3 * (SHORT_MS - 2));
  OK(aloft_sender_destroy(sender));

  OK(aloft_mailbox_send_within(mailbox, share(), NORMAL, LONG_MS, count_down, &patient));
  OK(aloft_work_complete(held, 0));
  latch_wait(&patient);
  latch_wait(&handled);
  OK(aloft_supervisor_destroy(supervisor, NULL, NULL));
}

static latch own = LATCH_INIT(BACKLOG + 1);

// Fills its own mailbox, and then stays behind: each message brings another one.
static int send_to_itself(aloft_mailbox self, aloft_message *message, void *context) {
  (void)context;
  if (aloft_message_length(message) != 1) {
    if (aloft_mailbox_send(self, share(), NORMAL) != 0) aloft_message_release(large);
    return 0;
  }
  for (int i = 0; i <= BACKLOG; i++) {
    OK(aloft_mailbox_send_within(self, share(), NORMAL, LONG_MS, count_down, &own));
  }
  return 0;
}

static void test_own_mailbox(void) {
  aloft_mailbox_callbacks callbacks = {.struct_size = sizeof callbacks,
                                       .on_message = send_to_itself};
  OK(aloft_mailbox_open(runtime, 0, NULL, &callbacks, NULL, &mailbox));
  OK(aloft_mailbox_send_bytes(mailbox, "!", 1, NORMAL));
  latch_wait(&own);
  OK(aloft_mailbox_close(mailbox, 0));
}

int main(void) {
  static char bytes[1 << 20];
  aloft_runtime_options options = {.struct_size = sizeof options, .event_loops = 1};
  OK(aloft_runtime_create(&options, &runtime));
  OK(aloft_message_create(bytes, sizeof bytes, &large));
  test_waits();
  test_own_mailbox();
  OK(aloft_runtime_destroy(runtime));
  aloft_message_release(large);
  puts("congestion: ok");
  return 0;
}
