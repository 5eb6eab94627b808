// Any thread may write to a connection, close it, answer a request and use a WebSocket. Its calls
// keep their order.
#include "aloft_http.h"
#include "sockets.h"

enum { MEMBERS = 40, NUMBERS = 20000 };

static aloft_runtime *runtime;
static aloft_connection members[MEMBERS];
static int member_count;
static pthread_mutex_t members_lock = PTHREAD_MUTEX_INITIALIZER;
static latch arrived;

static void say(int client, const char *text) {
  CHECK(send(client, text, strlen(text), MSG_NOSIGNAL) == (ssize_t)strlen(text));
}

static void expect_bytes(int client, const char *bytes, size_t length) {
  char got[64];
  CHECK(length <= sizeof got && receive_all(client, got, length) == (ssize_t)length);
  CHECK(memcmp(got, bytes, length) == 0);
}

// Reads the head of a response, and checks its status.
static void expect_head(int client, const char *status) {
  char head[1024] = "";
  for (size_t length = 0; strstr(head, "\r\n\r\n") == NULL; length++) {
    CHECK(length + 1 < sizeof head && receive_all(client, head + length, 1) == 1);
  }
  CHECK(strncmp(head + strlen("HTTP/1.1 "), status, 3) == 0);
}

static void join(aloft_connection member, void *context) {
  (void)context;
  pthread_mutex_lock(&members_lock);
  members[member_count++] = member;
  pthread_mutex_unlock(&members_lock);
  latch_down(&arrived);
}

static void tell_all(aloft_connection speaker, const void *data, size_t length, void *context) {
  (void)speaker, (void)context;
  pthread_mutex_lock(&members_lock);
  for (int i = 0; i < member_count; i++) OK(aloft_write(members[i], data, length));
  pthread_mutex_unlock(&members_lock);
}

static void test_chat_on_two_loops(void) {
  char address[ALOFT_ADDRESS_SIZE] = "127.0.0.1:0";
  int clients[MEMBERS], on_second_loop = 0;
  arrived = (latch)LATCH_INIT(MEMBERS);
  listen_at(runtime, address, (aloft_callbacks){.on_open = join, .on_data = tell_all});
  for (int i = 0; i < MEMBERS; i++) clients[i] = dial_surely(address);
  latch_wait(&arrived);
  for (int i = 0; i < MEMBERS; i++) on_second_loop += aloft_connection_loop(runtime, members[i]);
  CHECK(0 < on_second_loop && on_second_loop < MEMBERS);
  say(clients[0], "hello");
  for (int i = 0; i < MEMBERS; i++) expect_bytes(clients[i], "hello", 5);
  for (int i = 0; i < MEMBERS; i++) close(clients[i]);
}

static aloft_connection served;

static void keep(aloft_connection connection, void *context) {
  (void)context;
  served = connection;
  latch_down(&arrived);
}

static void send_number(uint32_t number) {
  aloft_message *message;
  switch (number % 5) {
  case 0: OK(aloft_write(served, &number, 4)); break;
  case 1: OK(aloft_post(served, &number, 4, NULL, NULL)); break;
  case 2: OK(aloft_write_frame(served, &number, 4)); break;
  default:
    OK(aloft_message_create(&number, 4, &message));
    OK((number % 5 == 3 ? aloft_write_message : aloft_write_message_frame)(served, message));
  }
}

static void test_order(void) {
  char address[ALOFT_ADDRESS_SIZE] = "127.0.0.1:0", rest;
  arrived = (latch)LATCH_INIT(1);
  listen_at(runtime, address, (aloft_callbacks){.on_open = keep});
  int client = dial_surely(address);
  latch_wait(&arrived);
  OK(aloft_pause_reading(served));
  for (uint32_t number = 0; number < NUMBERS; number++) send_number(number);
  OK(aloft_resume_reading(served));
  OK(aloft_close(served));
  for (uint32_t number = 0; number < NUMBERS; number++) {
    if (number % 5 == 2 || number % 5 == 4) expect_bytes(client, "\0\0\0\4", 4);
    expect_bytes(client, (const char *)&number, 4);
  }
  CHECK(receive_all(client, &rest, 1) == 0);
  close(client);
}

static aloft_exchange pending;
static latch socket_closed;
static int close_code;

static void on_request(aloft_exchange exchange, const aloft_http_request *request, void *context) {
  (void)request, (void)context;
  pending = exchange;
  latch_down(&arrived);
}

static void on_socket_close(aloft_connection socket, int code, void *context) {
  (void)socket, (void)context;
  close_code = code;
  latch_down(&socket_closed);
}

// Sends a request, and waits until the server has it.
static void ask(int client, const char *request) {
  arrived = (latch)LATCH_INIT(1);
  say(client, request);
  latch_wait(&arrived);
}

static void test_http(void) {
  static const char get[] = "GET / HTTP/1.1\r\nhost: a\r\n\r\n";
  static const char chunks[] = "2\r\nab\r\n1\r\nc\r\n0\r\n\r\n";
  aloft_http_callbacks callbacks = {.struct_size = sizeof callbacks, .on_request = on_request};
  aloft_websocket_callbacks on_socket = {.struct_size = sizeof on_socket,
                                         .on_close = on_socket_close};
  char address[ALOFT_ADDRESS_SIZE], body[] = "found";
  aloft_http_response whole = {.struct_size = sizeof whole, .body = body, .length = 5};
  aloft_http_response head = {.struct_size = sizeof head, .status = 201};
  aloft_listener listener;
  OK(aloft_http_listen(runtime, "127.0.0.1:0", NULL, NULL, &callbacks, NULL, &listener));
  OK(aloft_listener_address(runtime, listener, address, sizeof address));
  int client = dial_surely(address);

  ask(client, get);
  OK(aloft_http_respond(pending, &whole));
  memset(body, 0, sizeof body); // The call has copied it.
  expect_head(client, "200");
  expect_bytes(client, "found", 5);

  ask(client, get);
  OK(aloft_http_begin(pending, &head));
  OK(aloft_http_write(pending, "ab", 2));
  OK(aloft_http_write(pending, "c", 1));
  OK(aloft_http_finish(pending));
  expect_head(client, "201");
  expect_bytes(client, chunks, sizeof chunks - 1);

  ask(client, "GET / HTTP/1.1\r\nhost: a\r\nupgrade: websocket\r\nconnection: upgrade\r\n"
              "sec-websocket-version: 13\r\nsec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n");
  socket_closed = (latch)LATCH_INIT(1);
  OK(aloft_http_upgrade(pending, NULL, &on_socket, NULL));
  OK(aloft_websocket_send(pending.connection, ALOFT_WEBSOCKET_TEXT, "hi", 2));
  OK(aloft_websocket_ping(pending.connection, "p", 1));
  OK(aloft_websocket_close(pending.connection, 1000, NULL));
  expect_head(client, "101");
  expect_bytes(client, "\x81\x02hi\x89\x01p\x88\x02\x03\xe8", 11);
  close(client);
  latch_wait(&socket_closed);

  // A posted upgrade that fails still gets the callback that frees its context.
  client = dial_surely(address);
  ask(client, get);
  socket_closed = (latch)LATCH_INIT(1);
  close_code = 0;
  OK(aloft_http_upgrade(pending, NULL, &on_socket, NULL));
  latch_wait(&socket_closed);
  CHECK(close_code == 1006);
  expect_head(client, "426");
  close(client);
}

int main(void) {
  aloft_runtime_options options = {.struct_size = sizeof options, .event_loops = 2};
  OK(aloft_runtime_create(&options, &runtime));
  test_chat_on_two_loops();
  test_order();
  test_http();
  OK(aloft_runtime_destroy(runtime));
  puts("threads: ok");
  return 0;
}
