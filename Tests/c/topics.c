// Topics at one node with two loops: order, keys, readers that pause, and streams for browsers.
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <ftw.h>
#include "aloft_node.h"
#include "aloft_topics.h"
#include "client.h"

enum { EVENTS = 300, HISTORY = 256, LARGE = 256 << 10 };

static aloft_runtime *runtime;
static aloft_node *node;
static aloft_sessions *sessions;
static const aloft_topic_options options = {
    .struct_size = sizeof options, .events_max = HISTORY, .durability = ALOFT_DURABILITY_DURABLE};
static char login[ALOFT_SESSION_ID_SIZE];
static aloft_cursor last;

static void stored(int status, aloft_cursor cursor, void *context) {
  CHECK(status == 0);
  last = cursor;
  latch_down(context);
}

static uint64_t publish(const char *topic, const char *key, const char *text) {
  latch done = LATCH_INIT(1);
  OK(aloft_topic_publish(sessions, topic, &options, key, text, strlen(text), stored, &done));
  latch_wait(&done);
  return last.number;
}

// ---- A reader that refuses everything once ----

static aloft_reader *reader;
static uint64_t position;
static latch has_all = LATCH_INIT(1), has_ended = LATCH_INIT(1);

static void resume(int status, void *context) {
  (void)context;
  CHECK(status == 0);
  OK(aloft_reader_resume(reader));
}

static int refuses(void) {
  static int calls;
  if (++calls % 2 == 0) return 0;
  OK(aloft_execute(runtime, 1, resume, NULL));
  return 1;
}

static int on_gap(aloft_cursor cursor, void *context) {
  (void)context;
  CHECK(position == 0 && cursor.number == EVENTS - HISTORY);
  if (refuses()) return ALOFT_EAGAIN;
  position = cursor.number;
  return 0;
}

static int on_event(aloft_cursor cursor, const void *data, size_t length, void *context) {
  (void)context;
  CHECK(cursor.number == position + 1 && length == 8 && memcmp(data, &position, 8) == 0);
  if (refuses()) return ALOFT_EAGAIN;
  if (++position == EVENTS) latch_down(&has_all);
  return 0;
}

static void on_ended(int status, void *context) {
  (void)context;
  CHECK(status == ALOFT_ENODE);
  OK(aloft_reader_close(reader));
  latch_down(&has_ended);
}

static const aloft_reader_callbacks callbacks = {sizeof callbacks, on_event, on_gap, on_ended};

static void begin_reading(void *cursor) {
  OK(aloft_topic_read(sessions, "numbers", &options, cursor, &callbacks, NULL, &reader));
}

static void test_reader(void) {
  latch found = LATCH_INIT(1), done = LATCH_INIT(EVENTS);
  OK(aloft_topic_cursor(sessions, "numbers", &options, stored, &found));
  latch_wait(&found);
  aloft_cursor start = last;
  for (uint64_t number = 0; number < EVENTS; number++) {
    OK(aloft_topic_publish(sessions, "numbers", &options, NULL, &number, 8, stored, &done));
  }
  latch_wait(&done);
  CHECK(start.number == 0 && last.number == EVENTS && last.epoch == start.epoch);
  on_loop(runtime, 1, begin_reading, &start);
  latch_wait(&has_all);
  aloft_node_statistics counts = {.struct_size = sizeof counts};
  OK(aloft_node_statistics_get(node, &counts));
  CHECK(counts.reader_copy_bytes > 0);
  EXPECT(ALOFT_EWRONGTHREAD, aloft_reader_resume(reader));
  EXPECT(ALOFT_EWRONGTHREAD, aloft_reader_close(reader));
  EXPECT(ALOFT_EWRONGTHREAD,
         aloft_topic_read(sessions, "t", NULL, NULL, &callbacks, NULL, &reader));
  EXPECT(ALOFT_EINVAL, aloft_topic_publish(sessions, "", NULL, NULL, "x", 1, NULL, NULL));
  EXPECT(ALOFT_EINVAL, aloft_topic_publish(sessions, "t", NULL, NULL, NULL, 1, NULL, NULL));
  EXPECT(ALOFT_EINVAL, aloft_topic_publish(sessions, "t", NULL, "", "x", 1, NULL, NULL));
  OK(aloft_reader_close(NULL));
}

// ---- Streams ----

typedef struct stream_order {
  aloft_exchange exchange;
  const aloft_topic_stream *stream;
  const char *query;
} stream_order;

static void *respond_from_thread(void *argument) {
  const stream_order *order = argument;
  OK(aloft_http_respond_topics(order->exchange, sessions, order->stream, NULL, order->query));
  return NULL;
}

static void on_request(aloft_exchange exchange, const aloft_http_request *request, void *context) {
  const aloft_http_field field = {"x-own", "yes"};
  aloft_topic_stream stream = {sizeof stream, &request->path, 17, 1, &options, login, &field, 1, 0};
  (void)context;
  EXPECT(ALOFT_EINVAL, aloft_http_respond_topics(exchange, sessions, &stream, NULL, NULL));
  if (strcmp(request->path, "/many") == 0) {
    const char *reason = aloft_last_error_message();
    const aloft_http_response refusal = {sizeof refusal, 400, 0, NULL, reason, strlen(reason)};
    OK(aloft_http_respond(exchange, &refusal));
    return;
  }
  stream.topics_count = 1;
  if (strcmp(request->path, "/team") == 0) {
    stream_order order = {exchange, &stream, request->query};
    pthread_t thread;
    CHECK(pthread_create(&thread, NULL, respond_from_thread, &order) == 0);
    CHECK(pthread_join(thread, NULL) == 0);
    return;
  }
  OK(aloft_http_respond_topics(exchange, sessions, &stream, NULL, request->query));
  EXPECT(ALOFT_ECLOSED, aloft_http_respond_topics(exchange, sessions, &stream, NULL, NULL));
}

static void logged_in(int status, const aloft_session_result *result, void *context) {
  CHECK(status == 0);
  strcpy(login, result->id);
  latch_down(context);
}

static void logged_out(int status, void *context) {
  CHECK(status == ALOFT_ECLOSED);
  latch_down(context);
}

static void changed(int status, void *context) {
  CHECK(status == 0);
  latch_down(context);
}

static void end_streams(const char *topic, const char *principal) {
  latch done = LATCH_INIT(1);
  OK(aloft_topic_end_streams(sessions, topic, &options, principal, changed, &done));
  latch_wait(&done);
}

// A client that doesn't read holds up no publisher. It gets a gap, and then the newest events. But
// a stream ends at a gap in which its login's streams were ended.
static void test_stalled(void) {
  static char line[LARGE + 16];
  const int connection = send_body("GET /large", "");
  const int private = send_body("GET /closed", "");
  int gaps = 0;
  receive_until(connection, "\nid: ");
  receive_until(private, "\nid: ");
  memset(line, 'x', LARGE);
  for (int count = 0; count < 80; count++) publish("/large", NULL, line);
  publish("/large", NULL, "end");
  for (int count = 0; count < 80; count++) {
    publish("/closed", NULL, line);
    if (count == 70) end_streams("/closed", "alice");
  }
  publish("/closed", NULL, "end");
  FILE *input = fdopen(connection, "r");
  do {
    CHECK(fgets(line, sizeof line, input) != NULL);
    gaps += strcmp(line, "event: gap\n") == 0;
  } while (strcmp(line, "data: end\n") != 0);
  CHECK(gaps > 0);
  fclose(input);
  input = fdopen(private, "r");
  for (gaps = 0; fgets(line, sizeof line, input) != NULL;) {
    gaps += strcmp(line, "event: gap\n") == 0;
    CHECK(strcmp(line, "data: end\n") != 0);
  }
  CHECK(gaps == 1);
  fclose(input);
}

// A page resumes behind its cursor, and its stream ends when its own principal is named.
static void test_ended_stream(void) {
  char line[32 + ALOFT_CURSORS_TEXT_SIZE] = "GET /team?after=";
  publish("/team", NULL, "shown");
  OK(aloft_cursors_format(&last, 1, line + strlen(line), ALOFT_CURSORS_TEXT_SIZE));
  end_streams("/team", "bob");
  end_streams("/team", NULL);
  CHECK(publish("/team", NULL, "before") == 4);
  // A cursor without a proof could be a guess, so the browser has to return with its ID.
  const char *id = strstr(receive(send_body(line, "")), "\nid: ");
  CHECK(id != NULL && strstr(answer, "data: ") == NULL);
  snprintf(line, sizeof line, "GET /team?after=%.*s", (int)strcspn(id + 5, "\n"), id + 5);
  const int connection = send_body(line, "");
  receive_until(connection, "data: before\n\n");
  CHECK(strstr(answer, "shown") == NULL && strstr(answer, "gap") == NULL);
  end_streams("/team", "alice");
  publish("/team", NULL, "secret");
  CHECK(strstr(receive(connection), "secret") == NULL);
  expect("0\r\n\r\n");
  EXPECT(ALOFT_EINVAL, aloft_topic_end_streams(sessions, "/team", NULL, "", NULL, NULL));
  EXPECT(ALOFT_EINVAL, aloft_topic_end_streams(sessions, NULL, NULL, "bob", NULL, NULL));
}

// An ID is the text of the event's cursor, with its proof.
static void test_id(const char *topic) {
  char line[32 + ALOFT_CURSORS_TEXT_SIZE], text[ALOFT_CURSORS_TEXT_SIZE];
  aloft_cursor parsed;
  publish(topic, NULL, "one");
  OK(aloft_cursors_format(&last, 1, text, sizeof text));
  snprintf(line, sizeof line, "GET %.9s?after=%s-zzzzzz", topic, text);
  const int connection = send_body(line, "");
  receive_until(connection, "data: one\n\n");
  char *id = strstr(answer, text);
  CHECK(strstr(answer, "event: gap") != NULL && id != NULL);
  id[strcspn(id, "\n")] = 0;
  CHECK(strlen(id) == strlen(text) + 7 && aloft_cursors_parse(id, &parsed, 1) == 1);
  CHECK(parsed.epoch == last.epoch && parsed.number == last.number);
  close(connection);
}

// Firefox and Safari take the ID of a quiet stream only from an event.
static void test_first_cursor(void) {
  const int connection = send_body("GET /quiet", "");
  receive_until(connection, "\nevent: cursor\ndata:\n\n");
  close(connection);
}

static void test_streams(void) {
  const aloft_http_callbacks http = {.struct_size = sizeof http, .on_request = on_request};
  const aloft_attachment_callbacks watch = {sizeof watch, NULL, logged_out};
  aloft_session_options kind = {.struct_size = sizeof kind, .durability = ALOFT_DURABILITY_DURABLE};
  latch in = LATCH_INIT(1), out = LATCH_INIT(1);
  aloft_listener listener;
  char address[ALOFT_ADDRESS_SIZE];
  OK(aloft_session_create(sessions, NULL, "", 0, &kind, logged_in, &in));
  latch_wait(&in);
  OK(aloft_session_watch(sessions, login, ALOFT_SESSION_NO_EVENTS, &watch, NULL, &out, NULL));
  OK(aloft_http_listen(runtime, "127.0.0.1:0", NULL, NULL, &http, NULL, &listener));
  OK(aloft_listener_address(runtime, listener, address, sizeof address));
  use_server(address);
  test_stalled();
  test_ended_stream();
  test_id("/proven");
  test_first_cursor();
  receive(send_body("GET /many", ""));
  expect("HTTP/1.1 400");
  expect("a stream must have between 1 and 16 topics, not 17");

  CHECK(publish("/room", "key", "hello") == 1 && publish("/room", "key", "hello") == 1);
  const int connection = send_body("GET /room", "");
  receive_until(connection, "\ndata: hello\n\n");
  expect("-1-");
  expect("text/event-stream");
  expect("x-own: yes");
  receive(send_body("HEAD /room", ""));
  expect("HTTP/1.1 200");
  OK(aloft_session_close(sessions, login, NULL, NULL));
  receive(connection);
  expect("0\r\n\r\n");
  latch_wait(&out);
  receive(send_body("GET /room", ""));
  expect("HTTP/1.1 403");
}

// A founder accepts requests just before it writes the format version that this one needs.
static void test_first_request(void) {
  const aloft_session_options firm = {
      .struct_size = sizeof firm, .durability = ALOFT_DURABILITY_DURABLE, .lifetime_ms = 600000};
  latch in = LATCH_INIT(1);
  OK(aloft_session_create(sessions, NULL, "", 0, &firm, logged_in, &in));
  latch_wait(&in);
}

static int remove_entry(const char *path, const struct stat *status, int kind, struct FTW *walk) {
  (void)status, (void)kind, (void)walk;
  return remove(path);
}

int main(void) {
  char root[32] = "/tmp/aloft-topics-";
  const aloft_runtime_options loops = {.struct_size = sizeof loops, .event_loops = 2};
  const aloft_node_key key = {"a key for the test of topics", 28};
  const aloft_node_options joining = {.struct_size = sizeof joining, .name = "a", .keys = &key,
                                      .keys_count = 1, .data_directory = root,
                                      .timing = ALOFT_TIMING_RELAXED, .join_timeout_ms = 60000};
  alarm(240);
  memset(root + strlen(root), 'X', 6); // which mkdtemp replaces
  CHECK(mkdtemp(root) != NULL);
  OK(aloft_runtime_create(&loops, &runtime));
  OK(aloft_node_join(runtime, &joining, NULL, NULL, &node));
  OK(aloft_node_sessions(node, "alice", 60000, &sessions));
  test_first_request();
  test_reader();
  test_streams();
  OK(aloft_sessions_destroy(sessions));
  OK(aloft_node_destroy(node));
  latch_wait(&has_ended);
  OK(aloft_runtime_destroy(runtime));
  nftw(root, remove_entry, 8, FTW_DEPTH | FTW_PHYS);
  printf("topics: ok\n");
  return 0;
}
