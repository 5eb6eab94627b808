// A shutdown's phases with a node: a request in flight keeps its mailbox and its sessions, a
// draining mailbox empties, and the wait with a time limit reports what was cut off.
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <ftw.h>
#include <stdatomic.h>
#include "aloft_node.h"
#include "client.h"

enum { AMPLE_MS = 3600000, MESSAGES = 2000 };

static aloft_runtime *runtime;
static aloft_sessions *sessions;
static aloft_mailbox clerk;
static aloft_connection client;
static latch has_arrived = LATCH_INIT(1);
static atomic_int handled, stops;

static void on_request(aloft_connection connection, const void *data, size_t length, void *c) {
  (void)data, (void)length, (void)c;
  client = connection;
  latch_down(&has_arrived);
}

static void on_created(int status, const aloft_session_result *result, void *context) {
  (void)result, (void)context;
  OK(status);
  OK(aloft_write(client, "stored", 6));
  OK(aloft_close(client));
}

static int store(aloft_mailbox mailbox, aloft_message *message, void *context) {
  (void)mailbox, (void)message, (void)context;
  const aloft_session_options options = {.struct_size = sizeof options,
                                         .durability = ALOFT_DURABILITY_DURABLE};
  OK(aloft_session_create(sessions, NULL, "x", 1, &options, on_created, NULL));
  return 0;
}

static void ask_clerk(void *context) {
  (void)context;
  OK(aloft_mailbox_send_bytes(clerk, "x", 1, ALOFT_PRIORITY_NORMAL));
}

static void answer_later(aloft_connection connection, void *context) {
  (void)connection, (void)context;
  EXPECT(1, aloft_runtime_is_shutting_down(runtime));
  OK(aloft_timer_start(runtime, 100, 0, ask_clerk, NULL, NULL));
}

static void stay(aloft_connection connection, void *context) { (void)connection, (void)context; }

static int handle_slowly(aloft_mailbox mailbox, aloft_message *message, void *context) {
  (void)mailbox, (void)message, (void)context;
  usleep(100);
  handled++;
  return 0;
}

static void on_stopped(aloft_node *node, int status, void *context) {
  (void)node, (void)context;
  OK(status);
  stops++;
}

static aloft_node *start(const char *directory) {
  const aloft_node_key key = {"a key for the test of shutdowns", 31};
  const aloft_node_options joining = {.struct_size = sizeof joining, .name = "a", .keys = &key,
                                      .keys_count = 1, .data_directory = directory,
                                      .timing = ALOFT_TIMING_RELAXED, .join_timeout_ms = 60000};
  const aloft_node_callbacks callbacks = {.struct_size = sizeof callbacks,
                                          .on_stopped = on_stopped};
  aloft_node *node;
  OK(aloft_runtime_create(NULL, &runtime));
  OK(aloft_node_join(runtime, &joining, &callbacks, NULL, &node));
  return node;
}

// Returns the client's socket, once its request has arrived.
static int begin_request(void (*on_drain)(aloft_connection, void *)) {
  const aloft_callbacks callbacks = {.struct_size = sizeof callbacks, .on_data = on_request,
                                     .on_drain = on_drain};
  char address[ALOFT_ADDRESS_SIZE];
  aloft_listener listener;
  OK(aloft_listen(runtime, "127.0.0.1:0", NULL, &callbacks, NULL, &listener));
  CHECK(aloft_listener_address(runtime, listener, address, sizeof address) >= 0);
  use_server(address);
  has_arrived.left = 1;
  const int connection = send_body("GET /", "");
  latch_wait(&has_arrived);
  return connection;
}

static void test_in_time(const char *directory, int destroys_node_early) {
  const aloft_mailbox_callbacks storing = {.struct_size = sizeof storing, .on_message = store};
  const aloft_mailbox_callbacks slow = {.struct_size = sizeof slow, .on_message = handle_slowly};
  aloft_shutdown_report report = {.struct_size = sizeof report};
  const aloft_shutdown_report clean = report;
  aloft_node *node = start(directory);
  aloft_mailbox backlog;
  OK(aloft_node_sessions(node, NULL, 60000, &sessions));
  OK(aloft_mailbox_open(runtime, 0, NULL, &storing, NULL, &clerk));
  OK(aloft_mailbox_open(runtime, 0, NULL, &slow, NULL, &backlog));
  const int connection = begin_request(answer_later);
  EXPECT(0, aloft_runtime_is_shutting_down(runtime));
  EXPECT(ALOFT_ETIMEDOUT, aloft_runtime_wait_for(runtime, 1, &report));
  CHECK(strstr(aloft_last_error_message(), "aloft_runtime_shutdown") != NULL);
  handled = stops = 0;
  for (int i = 0; i < MESSAGES; i++) {
    OK(aloft_mailbox_send_bytes(backlog, "x", 1, ALOFT_PRIORITY_NORMAL));
  }
  OK(aloft_mailbox_close(backlog, 1));
  OK(aloft_runtime_shutdown(runtime, AMPLE_MS, NULL, NULL));
  if (destroys_node_early) OK(aloft_node_destroy(node));
  OK(aloft_runtime_wait_for(runtime, UINT32_MAX, &report));
  CHECK(memcmp(&report, &clean, sizeof report) == 0);
  CHECK(strcmp(receive(connection), "stored") == 0);
  CHECK(handled == MESSAGES && stops == 1);
  OK(aloft_sessions_destroy(sessions));
  if (!destroys_node_early) OK(aloft_node_destroy(node));
  OK(aloft_runtime_destroy(runtime));
}

static void on_ended(int status, void *report) {
  OK(status);
  OK(aloft_runtime_wait_for(runtime, 0, report));
}

static void test_limit(uint32_t limit_ms) {
  aloft_shutdown_report report = {.struct_size = sizeof report}, unsized = {0};
  OK(aloft_runtime_create(NULL, &runtime));
  const int connection = begin_request(stay);
  EXPECT(ALOFT_EINVAL, aloft_runtime_wait_for(runtime, UINT32_MAX, &unsized));
  OK(aloft_runtime_shutdown(runtime, limit_ms, on_ended, &report));
  OK(aloft_runtime_wait_for(runtime, UINT32_MAX, NULL));
  CHECK(report.connections == 1 && report.messages == 0 && report.nodes == 0);
  CHECK(strcmp(receive(connection), "") == 0);
  OK(aloft_runtime_destroy(runtime));
  EXPECT(ALOFT_EINVAL, aloft_runtime_wait_for(NULL, 0, NULL));
}

static int remove_entry(const char *path, const struct stat *file, int kind, struct FTW *walk) {
  (void)file, (void)kind, (void)walk;
  return remove(path);
}

int main(void) {
  char root[32] = "/tmp/aloft-shutdown-";
  alarm(240);
  memset(root + strlen(root), 'X', 6); // which mkdtemp replaces
  CHECK(mkdtemp(root) != NULL);
  // The second start shows that the first has freed the directory.
  test_in_time(root, 0);
  test_in_time(root, 1);
  test_limit(0);
  test_limit(100);
  nftw(root, remove_entry, 8, FTW_DEPTH | FTW_PHYS);
  printf("shutdown: ok\n");
  return 0;
}
