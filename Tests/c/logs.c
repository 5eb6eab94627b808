// Standard error names the limits that the runtime enforces, and the calls that had no effect
// because of their thread. A callback that takes a limit replaces its line.
#include "sockets.h"

static aloft_runtime *runtime;
static aloft_connection served;
static latch opened, refused;
static char text[1 << 14];

// Runs a test, and leaves what it has written to standard error in `text`.
static void capture(void (*test)(void)) {
  FILE *log = tmpfile();
  int terminal = dup(2);
  dup2(fileno(log), 2);
  test();
  dup2(terminal, 2);
  memset(text, 0, sizeof text);
  CHECK(pread(fileno(log), text, sizeof text - 1, 0) >= 0);
  fclose(log);
  close(terminal);
}

static int count_of(const char *part) {
  int count = 0;
  for (const char *at = text; (at = strstr(at, part)) != NULL; at++) count++;
  return count;
}

static void on_open(aloft_connection connection, void *context) {
  (void)context;
  served = connection;
  latch_down(&opened);
}

static void on_refused(int error, void *context) {
  (void)error, (void)context;
  latch_down(&refused);
}

static void never(void *context) {
  (void)context;
  abort();
}

// Starts a runtime for one connection, and returns the client that has taken it.
static int serve_one(char address[ALOFT_ADDRESS_SIZE], aloft_callbacks callbacks) {
  aloft_runtime_options options = {.struct_size = sizeof options, .connections_max = 1};
  OK(aloft_runtime_create(&options, &runtime));
  opened = (latch)LATCH_INIT(1);
  callbacks.on_open = on_open;
  listen_at(runtime, address, callbacks);
  int client = dial_surely(address);
  latch_wait(&opened);
  return client;
}

static void exceed_connections(aloft_callbacks callbacks) {
  char address[ALOFT_ADDRESS_SIZE] = "127.0.0.1:0", byte;
  int first = serve_one(address, callbacks), second = dial_address(address);
  CHECK(second < 0 || receive_all(second, &byte, 1) <= 0);
  if (callbacks.on_refused != NULL) latch_wait(&refused);
  OK(aloft_runtime_destroy(runtime));
  if (second >= 0) close(second);
  close(first);
}

static void refuse_without_callback(void) { exceed_connections((aloft_callbacks){0}); }

static void refuse_with_callback(void) {
  refused = (latch)LATCH_INIT(1);
  exceed_connections((aloft_callbacks){.on_refused = on_refused});
}

static void call_from_wrong_thread(void) {
  char address[ALOFT_ADDRESS_SIZE] = "127.0.0.1:0";
  int client = serve_one(address, (aloft_callbacks){0});
  for (int i = 0; i < 3; i++) {
    EXPECT(ALOFT_EWRONGTHREAD, aloft_timer_start(runtime, 1, 0, never, NULL, NULL));
    EXPECT(ALOFT_EWRONGTHREAD, aloft_set_user_data(served, text));
  }
  EXPECT(ALOFT_EWRONGTHREAD, aloft_loop_index(runtime));
  EXPECT(ALOFT_EWRONGTHREAD, aloft_is_open(served));
  EXPECT(ALOFT_EWRONGTHREAD, aloft_queued_bytes(served));
  CHECK(aloft_user_data(served) == NULL);
  OK(aloft_runtime_shutdown(runtime, 0, NULL, NULL));
  OK(aloft_runtime_wait(runtime));
  EXPECT(ALOFT_EWRONGTHREAD, aloft_timer_cancel(runtime, (aloft_timer){0}));
  OK(aloft_runtime_destroy(runtime));
  close(client);
}

int main(void) {
  capture(refuse_without_callback);
  CHECK(count_of("aloft: the limit connections_max was reached") == 1);
  capture(refuse_with_callback);
  CHECK(count_of("connections_max") == 0);
  capture(call_from_wrong_thread);
  CHECK(count_of("aloft: aloft_timer_start had no effect") == 1);
  CHECK(count_of("aloft: aloft_set_user_data had no effect") == 1);
  CHECK(count_of("ALOFT_EWRONGTHREAD") == 2);
  puts("logs: ok");
  return 0;
}
