// Clients leave together and return under their names, while on_close is slow. What ended first is
// reported first, and a connection's names are free as soon as it has ended.
#include "sockets.h"

enum { CROWD = 200 };

static aloft_runtime *runtime;
static char is_online[CROWD];
static latch closed = LATCH_INIT(0), go_on = LATCH_INIT(1);
static int is_ordered;

static void comes(aloft_connection connection, const void *data, size_t length, void *context) {
  aloft_target self = aloft_target_connection(connection);
  int number;
  (void)context;
  CHECK(length == sizeof number);
  memcpy(&number, data, length);
  OK(aloft_registry_register(runtime, aloft_key_id((uint64_t)number), self, NULL));
  OK(aloft_set_user_data(connection, &is_online[number]));
  CHECK(!__atomic_exchange_n(&is_online[number], 1, __ATOMIC_SEQ_CST) || !is_ordered);
  OK(aloft_write(connection, "+", 1));
}

static void goes(aloft_connection connection, int reason, int error, void *context) {
  (void)error, (void)context;
  if (reason == ALOFT_CLOSED_BY_SHUTDOWN) return;
  __atomic_store_n((char *)aloft_user_data(connection), 0, __ATOMIC_SEQ_CST);
  usleep(500);
  latch_down(&closed);
}

static void start(uint32_t loops) {
  aloft_runtime_options options = {.struct_size = sizeof options, .event_loops = loops,
                                   .connections_max = 2 * CROWD + 16};
  OK(aloft_runtime_create(&options, &runtime));
}

static int log_in(const char *address, int number) {
  int client = dial_surely(address);
  CHECK(write(client, &number, sizeof number) == sizeof number);
  return client;
}

static void test_crowd(const char *given, uint32_t loops) {
  char address[ALOFT_ADDRESS_SIZE], byte;
  int clients[CROWD];
  aloft_target found;
  snprintf(address, sizeof address, "%s", given);
  memset(is_online, 0, sizeof is_online);
  closed.left = CROWD;
  // On another loop, an on_close that isn't late may run beside the new connection.
  is_ordered = loops == 1;
  start(loops);
  listen_at(runtime, address, (aloft_callbacks){.on_data = comes, .on_close = goes});
  for (int i = 0; i < CROWD; i++) clients[i] = log_in(address, i);
  for (int i = 0; i < CROWD; i++) CHECK(read(clients[i], &byte, 1) == 1);
  for (int i = 0; i < CROWD; i++) CHECK(shutdown(clients[i], SHUT_WR) == 0);
  for (int i = CROWD - 1; i >= 0; i--) {
    CHECK(read(clients[i], &byte, 1) == 0 && close(clients[i]) == 0);
    EXPECT(ALOFT_ENONAME, aloft_registry_look_up(runtime, aloft_key_id((uint64_t)i), &found));
    clients[i] = log_in(address, i);
  }
  for (int i = 0; i < CROWD; i++) CHECK(read(clients[i], &byte, 1) == 1);
  latch_wait(&closed);
  EXPECT(CROWD, aloft_registry_count(runtime, ALOFT_KEY_ID));
  OK(aloft_runtime_destroy(runtime));
  for (int i = 0; i < CROWD; i++) close(clients[i]);
}

static aloft_target heir;

static void name_and_reset(aloft_connection connection, const void *data, size_t length, void *c) {
  aloft_target self = aloft_target_connection(connection);
  (void)data, (void)length, (void)c;
  OK(aloft_registry_register(runtime, aloft_key_name("taken"), self, NULL));
  OK(aloft_registry_register(runtime, aloft_key_name("given up"), self, NULL));
  OK(aloft_registry_register(runtime, aloft_key_id(1), self, NULL));
  OK(aloft_group_join(runtime, aloft_key_name("room"), self));
  OK(aloft_reset(connection));
}

static void tidy_up(aloft_connection connection, int reason, int error, void *context) {
  aloft_target self = aloft_target_connection(connection);
  (void)reason, (void)error, (void)context;
  latch_wait(&go_on);
  EXPECT(ALOFT_ENOTOWNER, aloft_registry_unregister(runtime, aloft_key_name("taken"), self, NULL));
  OK(aloft_registry_unregister(runtime, aloft_key_name("given up"), self, NULL));
  EXPECT(ALOFT_ENONAME, aloft_registry_unregister(runtime, aloft_key_name("given up"), self, NULL));
  OK(aloft_registry_replace(runtime, aloft_key_id(1), self, heir, NULL));
  OK(aloft_group_leave(runtime, aloft_key_name("room"), self));
  EXPECT(ALOFT_ENONAME, aloft_group_leave(runtime, aloft_key_name("hall"), self));
  latch_down(&closed);
}

// Another thread takes a name while on_close is yet to finish, which may still give the others up.
static void test_names(void) {
  char address[ALOFT_ADDRESS_SIZE] = "127.0.0.1:0", byte;
  aloft_mailbox_callbacks callbacks = {.struct_size = sizeof callbacks};
  aloft_mailbox mailbox;
  aloft_target found;
  int client;
  closed.left = 1;
  start(1);
  OK(aloft_mailbox_open(runtime, 0, NULL, &callbacks, NULL, &mailbox));
  heir = aloft_target_mailbox(mailbox);
  listen_at(runtime, address, (aloft_callbacks){.on_data = name_and_reset, .on_close = tidy_up});
  client = log_in(address, 0);
  CHECK(read(client, &byte, 1) < 0);
  EXPECT(0, aloft_group_count(runtime, aloft_key_name("room")));
  OK(aloft_registry_register(runtime, aloft_key_name("taken"), heir, NULL));
  latch_down(&go_on);
  latch_wait(&closed);
  OK(aloft_registry_look_up(runtime, aloft_key_id(1), &found));
  CHECK(found.id == heir.id);
  OK(aloft_registry_look_up(runtime, aloft_key_name("taken"), &found));
  CHECK(found.id == heir.id);
  OK(aloft_runtime_destroy(runtime));
  close(client);
}

int main(void) {
  char name[64];
  snprintf(name, sizeof name, "unix:@aloft-returning-%d", (int)getpid());
  test_crowd("127.0.0.1:0", 1);
  test_crowd(name, 1);
  test_crowd("127.0.0.1:0", 2);
  test_crowd(name, 2);
  test_names();
  puts("returning: ok");
  return 0;
}
