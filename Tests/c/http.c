// A server for HTTP and WebSocket, and a client that speaks over a plain socket: requests with
// their texts, bodies both ways, a stream to a client that reads late, answers from another thread,
// and messages. Then the errors that the header promises.
#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>
#include "aloft_http.h"
#include "check.h"

enum { STREAM_BYTES = 8 << 20 };

static aloft_runtime *runtime;
static uint16_t port;
static aloft_exchange late; // to be answered by the main thread
static latch came = LATCH_INIT(1), left = LATCH_INIT(1), full = LATCH_INIT(1),
             socket_closed = LATCH_INIT(1);
static size_t streamed;
static __thread uint64_t file_connection; // no callback may follow its response

static void respond(aloft_exchange exchange, uint32_t status, const char *body) {
  aloft_http_response response = {.struct_size = sizeof response, .status = status, .body = body,
                                  .length = strlen(body)};
  OK(aloft_http_respond(exchange, &response));
}

// ---------------------------------------------------------------------------------------------
// The server

static void go_on(aloft_exchange exchange) {
  static char block[65536];
  while (streamed < STREAM_BYTES) {
    int code = aloft_http_write(exchange, block, sizeof block);
    if (code == ALOFT_EAGAIN) {
      latch_down(&full);
      return;
    }
    OK(code);
    streamed += sizeof block;
  }
  OK(aloft_http_finish(exchange));
  EXPECT(ALOFT_ECLOSED, aloft_http_finish(exchange));
}

static void on_message(aloft_connection socket, int kind, const void *data, size_t length,
                       void *context) {
  CHECK(context == &port);
  if (length == 3 && memcmp(data, "all", 3) == 0) {
    aloft_message *message;
    OK(aloft_websocket_frame(ALOFT_WEBSOCKET_TEXT, "to all", 6, &message));
    EXPECT(1, aloft_group_broadcast(runtime, aloft_key_name("all"), message,
                                    ALOFT_PRIORITY_NORMAL, NULL));
    aloft_message_release(message);
    return;
  }
  OK(aloft_websocket_send(socket, kind, data, length));
  EXPECT(ALOFT_EINVAL, aloft_websocket_send(socket, ALOFT_WEBSOCKET_TEXT, "\xff", 1));
  EXPECT(ALOFT_EINVAL, aloft_websocket_send(socket, 3, "", 0));
  EXPECT(ALOFT_EINVAL, aloft_websocket_close(socket, 1005, NULL));
  EXPECT(ALOFT_EMSGSIZE, aloft_websocket_ping(socket, "", 126));
  OK(aloft_websocket_ping(socket, "?", 1));
}

static void on_pong(aloft_connection socket, const void *data, size_t length, void *context) {
  (void)context;
  CHECK(length == 1 && *(const char *)data == '?');
  OK(aloft_websocket_close(socket, 4001, "enough"));
  EXPECT(ALOFT_ECLOSED, aloft_websocket_send(socket, ALOFT_WEBSOCKET_TEXT, "", 0));
}

static void on_socket_open(aloft_connection socket, void *context) {
  (void)context;
  OK(aloft_group_join(runtime, aloft_key_name("all"), aloft_target_connection(socket)));
}

static void on_socket_close(aloft_connection socket, int code, void *context) {
  (void)socket, (void)context;
  CHECK(code == 4001);
  latch_down(&socket_closed);
}

static void test_responses(aloft_exchange exchange) {
  aloft_http_field wrong = {"a b", "c"}, nothing = {"a", NULL};
  aloft_http_response response = {.struct_size = sizeof response, .status = 103};
  aloft_exchange stale = exchange;
  stale.number++;
  EXPECT(ALOFT_EINVAL, aloft_http_respond(exchange, NULL));
  EXPECT(ALOFT_EINVAL, aloft_http_respond(exchange, &response));
  response.status = 0;
  response.fields_count = 1;
  EXPECT(ALOFT_EINVAL, aloft_http_respond(exchange, &response));
  response.fields = &wrong;
  EXPECT(ALOFT_EINVAL, aloft_http_respond(exchange, &response));
  CHECK(strstr(aloft_last_error_message(), "a b") != NULL);
  response.fields = &nothing;
  EXPECT(ALOFT_EINVAL, aloft_http_respond(exchange, &response));
  EXPECT(ALOFT_ECLOSED, aloft_http_respond(stale, &response));
  EXPECT(ALOFT_ECLOSED, aloft_http_write(exchange, "a", 1)); // nothing has begun
  EXPECT(ALOFT_ECLOSED, aloft_websocket_send(exchange.connection, ALOFT_WEBSOCKET_TEXT, "", 0));
  response = (aloft_http_response){.struct_size = sizeof response, .body = "", .length = 1};
  EXPECT(ALOFT_EINVAL, aloft_http_begin(exchange, &response));
}

static void respond_file(aloft_exchange exchange, int is_huge) {
  aloft_http_response response = {.struct_size = sizeof response, .length = 7};
  FILE *file = tmpfile();
  CHECK(file != NULL && write(fileno(file), "a file", 6) == 6);
  EXPECT(ALOFT_EINVAL, aloft_http_respond_file(exchange, &response, fileno(file), 0));
  response.length = 0;
  EXPECT(ALOFT_EINVAL, aloft_http_respond_file(exchange, &response, fileno(file), 7));
  EXPECT(ALOFT_EINVAL, aloft_http_respond_file(exchange, &response, -1, 0));
  if (is_huge) CHECK(ftruncate(fileno(file), 1 << 30) == 0);
  OK(aloft_http_respond_file(exchange, &response, fileno(file), 2));
  fclose(file);
  EXPECT(ALOFT_ECLOSED, aloft_http_write(exchange, "stray", 5));
  (void)aloft_http_finish(exchange);
  (void)aloft_http_abort(exchange);
  file_connection = exchange.connection.id;
}

static void on_request(aloft_exchange exchange, const aloft_http_request *request, void *context) {
  static const aloft_websocket_callbacks sockets = {
      .struct_size = sizeof sockets, .on_open = on_socket_open, .on_message = on_message,
      .on_pong = on_pong, .on_close = on_socket_close};
  aloft_http_response again = {.struct_size = sizeof again};
  char text[512];
  CHECK(context == &runtime);
  if (strcmp(request->path, "/texts") == 0) {
    test_responses(exchange);
    snprintf(text, sizeof text, "%s %s %s %s %s %zu", request->method, request->path,
             request->query, request->host, aloft_http_value(request, "x-word"),
             request->fields_count);
    CHECK(aloft_http_value(request, "x-other") == NULL);
    respond(exchange, 201, text);
    EXPECT(ALOFT_ECLOSED, aloft_http_respond(exchange, &again));
  } else if (strcmp(request->path, "/stream") == 0) {
    aloft_http_response response = {.struct_size = sizeof response, .length = STREAM_BYTES};
    OK(aloft_http_begin(exchange, &response));
    go_on(exchange);
  } else if (strcmp(request->path, "/file") == 0) {
    respond_file(exchange, request->query != NULL && request->query[0] != '\0');
  } else if (strcmp(request->path, "/chunks") == 0) {
    aloft_http_response response = {.struct_size = sizeof response};
    OK(aloft_http_begin(exchange, &response));
    OK(aloft_http_write(exchange, "one", 3));
    OK(aloft_http_write(exchange, "two", 3));
    OK(aloft_http_finish(exchange));
  } else if (strcmp(request->path, "/short") == 0) {
    aloft_http_response response = {.struct_size = sizeof response, .length = 5};
    OK(aloft_http_begin(exchange, &response));
    OK(aloft_http_write(exchange, "one", 3));
    OK(aloft_http_finish(exchange));
  } else if (strcmp(request->path, "/events") == 0) {
    aloft_http_field type = {"content-type", "text/event-stream"};
    aloft_http_response response = {.struct_size = sizeof response, .fields_count = 1,
                                    .fields = &type};
    OK(aloft_http_begin(exchange, &response));
  } else if (strcmp(request->path, "/late") == 0) {
    late = exchange;
    latch_down(&came);
  } else if (strcmp(request->path, "/socket") == 0) {
    int code = aloft_http_upgrade(exchange, NULL, &sockets, &port);
    CHECK(code == 0 || code == ALOFT_EREFUSED);
  } else if (strcmp(request->path, "/abort") == 0) {
    OK(aloft_http_abort(exchange));
  }
  // What has a body is answered when that is there.
}

static void on_body(aloft_exchange exchange, const void *data, size_t length, void *context) {
  char *body = aloft_user_data(exchange.connection);
  (void)context;
  if (body == NULL) CHECK((body = calloc(1, 1024)) != NULL);
  strncat(body, data, length);
  OK(aloft_set_user_data(exchange.connection, body));
}

static void on_end(aloft_exchange exchange, void *context) {
  char *body = aloft_user_data(exchange.connection);
  (void)context;
  CHECK(exchange.connection.id != file_connection);
  if (body == NULL) return;
  respond(exchange, 0, body);
  free(body);
}

static void on_writable(aloft_exchange exchange, void *context) {
  (void)context;
  CHECK(exchange.connection.id != file_connection);
  go_on(exchange);
}

static void on_close(aloft_exchange exchange, void *context) {
  (void)context;
  CHECK(exchange.connection.id != file_connection);
  EXPECT(ALOFT_ECLOSED, aloft_http_finish(exchange));
  latch_down(&left);
}

// ---------------------------------------------------------------------------------------------
// The client

static int dial(void) {
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port),
                                .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
  int s = socket(AF_INET, SOCK_STREAM, 0);
  struct timeval limit = {.tv_sec = 60};
  CHECK(s >= 0 && setsockopt(s, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit) == 0);
  CHECK(connect(s, (struct sockaddr *)&address, sizeof address) == 0);
  return s;
}

static void say(int s, const void *data, size_t length) {
  CHECK(send(s, data, length, MSG_NOSIGNAL) == (ssize_t)length);
}

// Reads until the text ends with `end`, or to the end of the connection.
static const char *hear(int s, const char *end) {
  static char text[4096];
  size_t used = 0;
  ssize_t count;
  while (used + 1 < sizeof text && (count = recv(s, text + used, 1, 0)) > 0) {
    used += (size_t)count;
    text[used] = '\0';
    if (end != NULL && used >= strlen(end) && strcmp(text + used - strlen(end), end) == 0) break;
  }
  text[used] = '\0';
  return text;
}

// Asks for one thing; the whole answer.
static const char *ask(const char *request) {
  int s = dial();
  say(s, request, strlen(request));
  const char *answer = hear(s, NULL);
  close(s);
  return answer;
}

#define LAST "Host: here:1\r\nConnection: close\r\n"

static void test_answers(void) {
  const char *answer = ask("GET /texts?a=b%20c HTTP/1.1\r\nX-Word: w\r\n" LAST "\r\n");
  CHECK(strncmp(answer, "HTTP/1.1 201 Created\r\n", 22) == 0);
  CHECK(strstr(answer, "\r\n\r\nGET /texts a=b%20c here:1 w 3") != NULL);
  answer = ask("POST /echo HTTP/1.1\r\n" LAST "Content-Length: 5\r\n\r\nhello");
  CHECK(strncmp(answer, "HTTP/1.1 200 OK\r\n", 17) == 0 && strstr(answer, "\r\n\r\nhello") != NULL);
  answer = ask("GET /chunks HTTP/1.1\r\n" LAST "\r\n");
  CHECK(strstr(answer, "\r\n\r\n3\r\none\r\n3\r\ntwo\r\n0\r\n\r\n") != NULL);
  CHECK(ask("GET /abort HTTP/1.1\r\n" LAST "\r\n")[0] == '\0');
  // The server's own answer to what is no request.
  CHECK(strncmp(ask("hello\r\n\r\n"), "HTTP/1.1 400 ", 13) == 0);
  CHECK(strncmp(ask("GET /socket HTTP/1.1\r\n" LAST "\r\n"), "HTTP/1.1 426 ", 13) == 0);
}

static void test_stream(void) {
  static char block[65536];
  size_t received = 0;
  ssize_t count;
  int s = dial();
  say(s, "GET /stream HTTP/1.1\r\n" LAST "\r\n", strlen("GET /stream HTTP/1.1\r\n" LAST "\r\n"));
  // More than the server and both sockets keep for a client that doesn't read.
  latch_wait(&full);
  hear(s, "\r\n\r\n");
  while ((count = recv(s, block, sizeof block, 0)) > 0) received += (size_t)count;
  CHECK(received == STREAM_BYTES);
  close(s);
}

// This program doesn't ignore SIGPIPE, which a write to a client that has left would raise.
static void test_file(void) {
  static const char request[] = "GET /file?huge HTTP/1.1\r\n" LAST "\r\n";
  const char *answer = ask("GET /file HTTP/1.1\r\n" LAST "\r\n");
  CHECK(strstr(answer, "content-length: 4\r\n") != NULL && strstr(answer, "\r\n\r\nfile") != NULL);
  for (int round = 0; round < 20; round++) {
    int s = dial();
    say(s, request, sizeof request - 1);
    if (round % 2 == 0) hear(s, "\r\n\r\n");
    close(s);
  }
}

static void answer_late(void *argument) { respond(late, 200, argument); }

static void test_late(void) {
  static const char request[] = "GET /late HTTP/1.1\r\n" LAST "\r\n";
  char word[] = "at last";
  int s = dial();
  say(s, request, sizeof request - 1);
  latch_wait(&came);
  OK(aloft_http_finish(late)); // posted, and without effect before an answer has begun
  on_loop(runtime, (uint32_t)aloft_connection_loop(runtime, late.connection), answer_late, word);
  CHECK(strstr(hear(s, NULL), "\r\n\r\nat last") != NULL);
  close(s);
  // A client that doesn't wait.
  came = (latch)LATCH_INIT(1);
  left = (latch)LATCH_INIT(1);
  s = dial();
  say(s, request, sizeof request - 1);
  latch_wait(&came);
  struct linger reset = {.l_onoff = 1};
  CHECK(setsockopt(s, SOL_SOCKET, SO_LINGER, &reset, sizeof reset) == 0);
  close(s);
  latch_wait(&left);
}

static void on_wrong_length(const char *text, uint64_t dropped, void *reported) {
  CHECK(dropped == 0 && strstr(text, "\"GET /short\"") != NULL);
  CHECK(strstr(text, "length of 5 bytes") != NULL && strstr(text, "has 3 bytes") != NULL);
  latch_down(reported);
}

static void test_wrong_length(void) {
  static latch reported = LATCH_INIT(1);
  OK(aloft_runtime_on_uncaught_error(runtime, on_wrong_length, &reported));
  left = (latch)LATCH_INIT(1);
  ask("GET /short?key=1 HTTP/1.1\r\n" LAST "\r\n");
  latch_wait(&reported);
  latch_wait(&left);
}

static void test_socket(void) {
  static const char request[] =
      "GET /socket HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
      "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n";
  int s = dial();
  say(s, request, sizeof request - 1);
  CHECK(strstr(hear(s, "\r\n\r\n"), "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=") != NULL);
  // Frames of a client have a mask, here zeros.
  say(s, "\x81\x83\0\0\0\0all", 9);
  CHECK(strcmp(hear(s, "to all"), "\x81\x06to all") == 0);
  say(s, "\x81\x82\0\0\0\0hi", 8);
  CHECK(strcmp(hear(s, "?"), "\x81\x02hi\x89\x01?") == 0);
  say(s, "\x8a\x81\0\0\0\0?", 7);
  CHECK(strcmp(hear(s, "enough"), "\x88\x08\x0f\xa1" "enough") == 0);
  say(s, "\x88\x82\0\0\0\0\x0f\xa1", 8);
  latch_wait(&socket_closed);
  CHECK(hear(s, NULL)[0] == '\0');
  close(s);
}

static latch logged = LATCH_INIT(1);
static char log_line[256];

static void on_access(const aloft_http_access *entry, void *context) {
  CHECK(context == &runtime && strncmp(entry->address, "127.0.0.1:", 10) == 0);
  snprintf(log_line, sizeof log_line, "%s %s %u %u %d", entry->method ? entry->method : "-",
           entry->target ? entry->target : "-", entry->status, entry->complete,
           entry->refusal != NULL);
  latch_down(&logged);
}

// A second server, with an access log, keep-alives, and no patience for a client that half-closes.
static void test_options(aloft_http_callbacks callbacks) {
  static const char request[] = "GET /events HTTP/1.1\r\n" LAST "\r\n";
  aloft_http_options options = {.struct_size = sizeof options, .idle_timeout_ms = 3600000,
                                .event_keep_alive_ms = 5, .cancels_on_half_close = 1};
  aloft_listener listener;
  callbacks.on_access = on_access;
  callbacks.on_close = NULL;
  OK(aloft_http_listen(runtime, "127.0.0.1:0", NULL, &options, &callbacks, &runtime, &listener));
  port = (uint16_t)aloft_listener_port(runtime, listener);
  int s = dial();
  say(s, request, sizeof request - 1);
  CHECK(strstr(hear(s, ":\n\n"), "\r\n\r\n3\r\n:\n\n") != NULL);
  CHECK(shutdown(s, SHUT_WR) == 0);
  latch_wait(&logged);
  CHECK(strcmp(log_line, "GET /events 200 0 0") == 0);
  close(s);
  logged = (latch)LATCH_INIT(1);
  ask("hello\r\n\r\n");
  latch_wait(&logged);
  CHECK(strcmp(log_line, "- - 400 1 1") == 0);
}

static void test_errors(const aloft_http_callbacks *callbacks) {
  aloft_connection_options framed = {.struct_size = sizeof framed, .framing = ALOFT_FRAMING_LINES};
  aloft_http_options options = {.struct_size = sizeof options, .head_bytes_max = UINT32_MAX};
  aloft_http_callbacks none = {.struct_size = sizeof none};
  const char *any = "127.0.0.1:0";
  EXPECT(ALOFT_EINVAL, aloft_http_listen(runtime, any, &framed, NULL, callbacks, NULL, NULL));
  EXPECT(ALOFT_EINVAL, aloft_http_listen(runtime, any, NULL, &options, callbacks, NULL, NULL));
  CHECK(strstr(aloft_last_error_message(), "head_bytes_max") != NULL);
  EXPECT(ALOFT_EINVAL, aloft_http_listen(runtime, any, NULL, NULL, &none, NULL, NULL));
  EXPECT(ALOFT_EINVAL, aloft_http_listen(runtime, any, NULL, NULL, NULL, NULL, NULL));
  EXPECT(ALOFT_EINVAL, aloft_http_listen(runtime, "x", NULL, NULL, callbacks, NULL, NULL));
}

int main(void) {
  aloft_runtime_options options = {.struct_size = sizeof options, .event_loops = 2};
  aloft_http_callbacks callbacks = {
      .struct_size = sizeof callbacks, .on_request = on_request, .on_body = on_body,
      .on_end = on_end, .on_writable = on_writable, .on_close = on_close};
  aloft_listener listener;
  OK(aloft_runtime_create(&options, &runtime));
  test_errors(&callbacks);
  OK(aloft_http_listen(runtime, "127.0.0.1:0", NULL, NULL, &callbacks, &runtime, &listener));
  port = (uint16_t)aloft_listener_port(runtime, listener);
  test_answers();
  test_stream();
  test_file();
  test_late();
  test_wrong_length();
  test_socket();
  test_options(callbacks);
  OK(aloft_runtime_shutdown(runtime, 10000, NULL, NULL));
  OK(aloft_runtime_wait(runtime));
  OK(aloft_runtime_destroy(runtime));
  puts("http: ok");
  return 0;
}
