// One sender, one destination, one order, whichever functions it mixes; and ends that are reported
// when they have come.
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>
#include "check.h"
#include "receive.h"

enum { NORMAL = ALOFT_PRIORITY_NORMAL };

static aloft_runtime *runtime;
static aloft_mailbox mailbox;
static long handled;

static aloft_message *message_of(const void *bytes, size_t length) {
  aloft_message *message;
  OK(aloft_message_create(bytes, length, &message));
  return message;
}

static aloft_mailbox open_mailbox(uint32_t capacity, aloft_mailbox_callbacks callbacks,
                                  void *context) {
  aloft_mailbox_options options = {.struct_size = sizeof options, .capacity = capacity};
  aloft_mailbox made;
  callbacks.struct_size = sizeof callbacks;
  OK(aloft_mailbox_open(runtime, 0, &options, &callbacks, context, &made));
  return made;
}

// Keeps the loop in one task, so that all which is sent meanwhile arrives in one turn.
typedef struct hold {
  latch begun, over;
} hold;

static void held(int status, void *context) {
  hold *h = context;
  OK(status);
  latch_down(&h->begun);
  latch_wait(&h->over);
}

static void hold_loop(hold *h) {
  *h = (hold){LATCH_INIT(1), LATCH_INIT(1)};
  OK(aloft_execute(runtime, 0, held, h));
  latch_wait(&h->begun);
}

static void nothing(void *unused) { (void)unused; }

static void let_go(hold *h) {
  latch_down(&h->over);
  on_loop(runtime, 0, nothing, NULL);
}

static aloft_connection member;

static void on_member(aloft_connection connection, void *joined) {
  member = connection;
  OK(aloft_registry_register(runtime, aloft_key_name("ann"), aloft_target_connection(member),
                             NULL));
  OK(aloft_group_join(runtime, aloft_key_name("room"), aloft_target_connection(member)));
  latch_down(joined);
}

static void broadcast(const char *text) {
  aloft_message *message = message_of(text, strlen(text));
  CHECK(aloft_group_broadcast(runtime, aloft_key_name("room"), message, NORMAL, NULL) >= 0);
  aloft_message_release(message);
}

static void send_mixed(void *unused) {
  (void)unused;
  OK(aloft_post(member, "1", 1, NULL, NULL));
  broadcast("2");
  OK(aloft_registry_send(runtime, aloft_key_name("ann"), message_of("3", 1), NORMAL));
  broadcast("4");
  OK(aloft_post(member, "5", 1, NULL, NULL));
}

static void test_connection(void) {
  aloft_callbacks callbacks = {.struct_size = sizeof callbacks, .on_open = on_member};
  struct sockaddr_un to = {.sun_family = AF_UNIX};
  latch joined = LATCH_INIT(1);
  char address[64], got[11] = "";
  hold h;
  int peer = socket(AF_UNIX, SOCK_STREAM, 0);
  snprintf(address, sizeof address, "unix:@aloft-order-%d", (int)getpid());
  OK(aloft_listen(runtime, address, NULL, &callbacks, &joined, NULL));
  strcpy(to.sun_path + 1, address + 6);
  CHECK(connect(peer, (void *)&to, sizeof to.sun_family + strlen(address + 5)) == 0);
  latch_wait(&joined);
  hold_loop(&h);
  send_mixed(NULL);
  let_go(&h);
  on_loop(runtime, 0, send_mixed, NULL);
  CHECK(receive_all(peer, got, 10) == 10);
  CHECK(strcmp(got, "1234512345") == 0);
  close(peer);
}

static int fail(aloft_worker *worker, aloft_message *message, void *state, void *context) {
  (void)worker, (void)message, (void)state, (void)context;
  return ALOFT_EINVAL;
}

static void on_closed(aloft_mailbox closed, int reason, void *done) {
  (void)closed, (void)reason;
  latch_down(done);
}

static void test_link(void) {
  aloft_worker_callbacks callbacks = {.struct_size = sizeof callbacks, .on_message = fail};
  latch closed = LATCH_INIT(1);
  aloft_mailbox linked = open_mailbox(0, (aloft_mailbox_callbacks){.on_close = on_closed}, &closed);
  aloft_supervisor *supervisor;
  hold h;
  OK(aloft_supervisor_create(runtime, 0, NULL, NULL, NULL, &supervisor));
  OK(aloft_supervisor_add_worker(supervisor, "w", 0, NULL, &callbacks, NULL));
  OK(aloft_supervisor_mailbox(supervisor, "w", &mailbox));
  hold_loop(&h);
  OK(aloft_link(mailbox, linked));
  OK(aloft_mailbox_send_bytes(mailbox, "x", 1, NORMAL));
  let_go(&h);
  latch_wait(&closed);
  OK(aloft_supervisor_destroy(supervisor, NULL, NULL));
}

static int in_order(aloft_mailbox own, aloft_message *message, void *done) {
  long number;
  (void)own;
  memcpy(&number, aloft_message_data(message), sizeof number);
  CHECK(number == handled++);
  if (done != NULL) latch_down(done);
  return 0;
}

static void after_first(int status, void *context) {
  (void)context;
  OK(status);
  CHECK(handled > 0);
}

static void before_all(int status, void *context) {
  (void)context;
  OK(status);
  CHECK(handled == 0);
}

static void test_tasks_and_messages(void) {
  latch done = LATCH_INIT(1000);
  hold h;
  handled = 0;
  mailbox = open_mailbox(0, (aloft_mailbox_callbacks){.on_message = in_order}, &done);
  hold_loop(&h);
  OK(aloft_execute(runtime, 0, before_all, NULL));
  for (long i = 0; i < 1000; i++) OK(aloft_mailbox_send_bytes(mailbox, &i, sizeof i, NORMAL));
  OK(aloft_execute(runtime, 0, after_first, NULL));
  let_go(&h);
  latch_wait(&done);
}

// Sends that wait, mixed with some that don't.
static void test_waiting(void) {
  enum { COUNT = 50000 };
  latch done = LATCH_INIT(COUNT);
  handled = 0;
  mailbox = open_mailbox(8, (aloft_mailbox_callbacks){.on_message = in_order}, &done);
  for (long i = 0; i < COUNT; i++) {
    if (i % 3 == 0 && aloft_mailbox_send_bytes(mailbox, &i, sizeof i, NORMAL) == 0) continue;
    OK(aloft_mailbox_send_within(mailbox, message_of(&i, sizeof i), NORMAL, 600000, NULL, NULL));
  }
  latch_wait(&done);
}

static void on_end(aloft_mailbox ended, int reason, void *done) {
  (void)ended;
  CHECK(reason == ALOFT_MAILBOX_CLOSED && handled == 100);
  latch_down(done);
}

static aloft_monitor *monitor;

static void drain_and_watch(void *done) {
  for (long i = 0; i < 100; i++) OK(aloft_mailbox_send_bytes(mailbox, &i, sizeof i, NORMAL));
  OK(aloft_mailbox_close(mailbox, 1));
  OK(aloft_monitor_start(mailbox, on_end, done, &monitor));
}

static void test_draining(void) {
  latch done = LATCH_INIT(1);
  handled = 0;
  mailbox = open_mailbox(0, (aloft_mailbox_callbacks){.on_message = in_order}, NULL);
  on_loop(runtime, 0, drain_and_watch, &done);
  latch_wait(&done);
  aloft_monitor_cancel(monitor);
}

int main(void) {
  aloft_runtime_options options = {.struct_size = sizeof options, .event_loops = 1};
  OK(aloft_runtime_create(&options, &runtime));
  test_connection();
  test_link();
  test_tasks_and_messages();
  test_waiting();
  test_draining();
  OK(aloft_runtime_destroy(runtime));
  puts("order: ok");
  return 0;
}
