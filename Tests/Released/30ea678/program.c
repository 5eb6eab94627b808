// What the C API gained between b6357e8 and 30ea678, compiled against the headers of 30ea678.
// Argument: a folder for its files. With WITH_STORE the node uses the database ALOFT_TEST_STORE.
// All that is new is in the libraries with a node.
#include <aloft_topics.h>
#include <arpa/inet.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define PATIENCE_MS 120000
#define NEW(type, name, ...) type name = {.struct_size = sizeof name, __VA_ARGS__}
#define CHECK(condition) check((condition) != 0, #condition, __LINE__)
#define OK(call) CHECK((call) == ALOFT_OK)

static _Atomic int checks;
static aloft_runtime *runtime;

static void check(int holds, const char *what, int line) {
  checks++;
  if (holds) return;
  fprintf(stderr, "line %d: %s\nlast error: %s\n", line, what, aloft_last_error_message());
  exit(1);
}

#ifdef WITH_NODE
static aloft_sessions *sessions;

static int reaches(_Atomic int *counter, int count) {
  for (int ms = 0; ms < PATIENCE_MS && *counter < count; ms++) usleep(1000);
  return *counter >= count;
}

// Requests, one at a time. The callbacks of `sessions` belong on the second loop.

static _Atomic int answers;
static int asked, status;
static aloft_session_result result;
static aloft_cursor cursor;
static char id[ALOFT_SESSION_ID_SIZE], state[256];

static void done(int code, const aloft_session_result *answer, void *context) {
  CHECK(answer != NULL && answer->length < sizeof state && aloft_loop_index(runtime) == 1);
  status = code;
  result = *answer;
  memset(state, 0, sizeof state);
  if (answer->length > 0) memcpy(state, answer->state, answer->length);
  if (context != NULL && code == 0) strcpy(context, answer->id);
  answers++;
}

static void placed(int code, aloft_cursor place, void *context) {
  status = code;
  cursor = place;
  answers++;
}

static int answer(int code) {
  if (code != 0) return code;
  CHECK(reaches(&answers, ++asked));
  return status;
}

// Idempotency keys and fields

static int visit(const aloft_session_field *field, void *count) {
  CHECK(strcmp(field->name, "theme") == 0 && field->length == 4);
  CHECK(memcmp(field->value, "dark", 4) == 0);
  return ++*(int *)count;
}

static void test_keys(void) {
  const aloft_session_field field = {.name = "theme", .value = "dark", .length = 4};
  const uint64_t any = ALOFT_SESSION_ANY_VERSION;
  uint64_t first[3];
  int fields = 0;
  for (int round = 0; round < 2; round++) {
    OK(answer(aloft_session_put_once(sessions, id, "put", any, "a", 1, done, NULL)));
    if (round == 0) first[0] = result.version;
    CHECK(result.version == first[0]);
    OK(answer(aloft_session_append_once(sessions, id, "append", "b", 1, done, NULL)));
    if (round == 0) first[1] = result.version;
    CHECK(result.version == first[1]);
    OK(answer(aloft_session_publish_once(sessions, id, "publish", "e", 1, done, NULL)));
    if (round == 0) first[2] = result.number;
    CHECK(result.number == first[2]);
  }
  OK(answer(aloft_session_peek(sessions, id, done, NULL)));
  CHECK(strcmp(state, "ab") == 0 && result.next_event == first[2] + 1);
  OK(answer(aloft_session_put_once(sessions, id, NULL, any, NULL, 0, done, NULL)));
  OK(answer(aloft_session_patch_once(sessions, id, "patch", &field, 1, done, NULL)));
  OK(answer(aloft_session_peek(sessions, id, done, NULL)));
  OK(aloft_session_for_each_field(state, result.length, visit, &fields));
  CHECK(fields == 1 && aloft_session_for_each_field("x", 1, visit, &fields) == ALOFT_EINVAL);
}

// Topics: a reader that pauses, and a stream for a browser

static const aloft_topic_options history = {
    .struct_size = sizeof history, .events_max = 2, .durability = ALOFT_DURABILITY_DURABLE};
static aloft_reader *reader;
static _Atomic int items;

static void resume(int code, void *context) { OK(aloft_reader_resume(reader)); }

static int on_gap(aloft_cursor place, void *context) {
  CHECK(items++ == 0);
  return 0;
}

static int on_item(aloft_cursor place, const void *data, size_t length, void *context) {
  static int has_paused;
  if (!has_paused++) {
    OK(aloft_execute(runtime, 1, resume, NULL));
    return ALOFT_EAGAIN;
  }
  CHECK(place.number == items + 1 && length == 1 && *(const char *)data == "abc"[items]);
  if (place.number == 3) OK(aloft_reader_close(reader));
  items++;
  return 0;
}

static void begin_reading(int code, void *start) {
  NEW(aloft_reader_callbacks, callbacks, .on_event = on_item, .on_gap = on_gap);
  OK(aloft_topic_read(sessions, "room", &history, start, &callbacks, NULL, &reader));
}

static void test_topic(void) {
  OK(answer(aloft_topic_cursor(sessions, "room", &history, placed, NULL)));
  aloft_cursor start = cursor;
  const char *events[] = {"a", "b", "c", "c"};
  for (int index = 0; index < 4; index++) {
    const char *event = events[index];
    OK(answer(aloft_topic_publish(sessions, "room", &history, event, event, 1, placed, NULL)));
  }
  CHECK(start.number == 0 && cursor.number == 3 && cursor.epoch == start.epoch);
  OK(aloft_execute(runtime, 1, begin_reading, &start));
  CHECK(reaches(&items, 3));
}

static void on_request(aloft_exchange exchange, const aloft_http_request *request, void *context) {
  const char *topics[] = {"room"};
  aloft_http_field field = {"x-kept", "yes"};
  NEW(aloft_topic_stream, stream, .topics = topics, .topics_count = 1, .from_oldest = 1,
      .options = &history, .login = id, .fields = &field, .fields_count = 1);
  OK(aloft_http_respond_topics(exchange, sessions, &stream, NULL, request->query));
}

static void test_stream(void) {
  const char *request = "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n";
  char address[ALOFT_ADDRESS_SIZE], response[4096] = {0};
  NEW(aloft_http_callbacks, callbacks, .on_request = on_request);
  aloft_listener listener;
  OK(aloft_http_listen(runtime, "127.0.0.1:0", NULL, NULL, &callbacks, NULL, &listener));
  OK(aloft_listener_address(runtime, listener, address, sizeof address));
  struct sockaddr_in peer = {
      AF_INET, htons(atoi(strchr(address, ':') + 1)), {htonl(INADDR_LOOPBACK)}};
  struct pollfd ready = {socket(AF_INET, SOCK_STREAM, 0), POLLIN, 0};
  CHECK(connect(ready.fd, (struct sockaddr *)&peer, sizeof peer) == 0);
  CHECK(send(ready.fd, request, strlen(request), MSG_NOSIGNAL) == (ssize_t)strlen(request));
  for (size_t length = 0; !strstr(response, "data: c\n"); length = strlen(response)) {
    CHECK(poll(&ready, 1, PATIENCE_MS) == 1);
    CHECK(read(ready.fd, response + length, sizeof response - 1 - length) > 0);
  }
  CHECK(strstr(response, "x-kept: yes") && strstr(response, "data: b\n"));
  close(ready.fd);
}

// Lists, lifetimes, and a watch that doesn't keep its session

static _Atomic int ends;

static void on_ended(int code, void *context) {
  CHECK(code == ALOFT_ECLOSED || code == ALOFT_ENOENT);
  ends++;
}

static void test_login(void) {
  NEW(aloft_attachment_callbacks, callbacks, .on_ended = on_ended);
  aloft_attachment watch;
  OK(answer(aloft_session_list(sessions, NULL, done, NULL)));
  CHECK(result.number == 1 && result.id == NULL && strcmp(state, id) == 0);
  OK(answer(aloft_session_peek(sessions, id, done, NULL)));
  CHECK(result.number > 0 && result.number <= 3600000 + PATIENCE_MS);
  OK(answer(aloft_session_set_lifetime(sessions, id, 0, 0, done, NULL)));
  OK(answer(aloft_session_peek(sessions, id, done, NULL)));
  CHECK(result.number == 0);
  OK(answer(
      aloft_session_watch(sessions, id, ALOFT_SESSION_NO_EVENTS, &callbacks, done, NULL, &watch)));
  OK(answer(aloft_session_set_idle_timeout(sessions, id, 100, done, NULL)));
  CHECK(reaches(&ends, 1));
}

static _Atomic int joined;

static void on_node(aloft_node *node, const aloft_node_event *event, void *context) {
  joined += event->kind == ALOFT_NODE_JOINED;
}

static void test_node(void) {
  aloft_node_key key = {"a key of the cluster's", 22};
  NEW(aloft_node_callbacks, callbacks, .on_event = on_node);
  NEW(aloft_node_options, options, .keys = &key, .keys_count = 1, .timing = ALOFT_TIMING_RELAXED,
      .join_timeout_ms = PATIENCE_MS);
  NEW(aloft_session_options, login, .durability = ALOFT_DURABILITY_DURABLE, .lifetime_ms = 3600000,
      .is_lifetime_firm = 1);
  aloft_node *node;
#ifdef WITH_STORE
  FILE *file = fopen("password", "w");
  CHECK(file != NULL && fputs("one that the server doesn't ask for\n", file) >= 0);
  fclose(file);
  options.store = getenv("ALOFT_TEST_STORE");
  options.store_password_file = "password";
  options.store_plaintext = ALOFT_STORE_PLAINTEXT_YES;
#else
  options.name = options.data_directory = "a";
  options.disk_reserve_bytes = 1 << 20;
#endif
  OK(aloft_node_join(runtime, &options, &callbacks, NULL, &node));
  CHECK(reaches(&joined, 1));
  CHECK(aloft_node_sessions_on(node, 2, "ann", 0, &sessions) == ALOFT_ENOENT);
  OK(aloft_node_sessions_on(node, 1, "ann", PATIENCE_MS, &sessions));
  test_topic(); // first, because it waits until a new cluster writes format version 4
  OK(answer(aloft_session_create(sessions, NULL, NULL, 0, &login, done, id)));
  test_keys();
  test_stream();
  test_login();
  OK(aloft_sessions_destroy(sessions));
  OK(aloft_node_destroy(node));
}
#endif

int main(int count, char **words) {
  NEW(aloft_runtime_options, options, .event_loops = 2, .connections_max = 200);
  CHECK(count == 2 && chdir(words[1]) == 0 && aloft_version() >= ALOFT_VERSION);
  OK(aloft_runtime_create(&options, &runtime));
#ifdef WITH_NODE
  test_node();
#endif
  OK(aloft_runtime_destroy(runtime));
  printf("%d checks hold\n", checks);
  return 0;
}
