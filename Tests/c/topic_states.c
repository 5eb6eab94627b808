// Topics' states, keys and administration at one node, by the sessions of its own loop and of
// another one; the texts of cursors; and what the node counts.
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <ftw.h>
#include <unistd.h>
#include "aloft_node.h"
#include "aloft_topics.h"
#include "check.h"

// More than a page of a list.
enum { MANY = 1100 };

static aloft_runtime *runtime;
static aloft_node *node;
static aloft_sessions *s;
static int loop; // of `s`
static const aloft_topic_options usual = {.struct_size = sizeof usual,
                                          .durability = ALOFT_DURABILITY_DURABLE};

// The last answer.
static struct {
  int status, visits;
  aloft_cursor cursor;
  aloft_topic_info info;
  char text[64], message[128];
} got;
static latch has_answer = LATCH_INIT(0);

static void finished(int status, void *context) {
  CHECK(context == &got && aloft_loop_index(runtime) == loop);
  got.status = status;
  snprintf(got.message, sizeof got.message, "%s", aloft_last_error_message());
  latch_down(&has_answer);
}

static void stored(int status, aloft_cursor cursor, void *context) {
  CHECK(status == 0 || (cursor.epoch == 0 && cursor.number == 0));
  got.cursor = cursor;
  finished(status, context);
}

static void read_state(int status, aloft_cursor cursor, const void *state, size_t length,
                       void *context) {
  CHECK(length < sizeof got.text);
  if (length > 0) memcpy(got.text, state, length);
  got.info.state_bytes = (uint32_t)length;
  stored(status, cursor, context);
}

static void visit(const aloft_topic_info *info, void *context) {
  CHECK(context == &got && aloft_loop_index(runtime) == loop && has_answer.left == 1);
  CHECK(info->struct_size == sizeof *info);
  got.info = *info;
  got.visits++;
  snprintf(got.text, sizeof got.text, "%s", info->name);
}

static void described(int status, const aloft_topic_info *info, void *context) {
  CHECK((info != NULL) == (status == 0));
  if (info != NULL) visit(info, context);
  finished(status, context);
}

static void prepare(int answers) {
  pthread_mutex_lock(&has_answer.mutex);
  memset(&got, 0, sizeof got);
  has_answer.left = answers;
  pthread_mutex_unlock(&has_answer.mutex);
}

static int await(int code) {
  OK(code);
  latch_wait(&has_answer);
  return got.status;
}

// Asks, and waits for the answer: its status.
#define ASK(call) (prepare(1), await(call))

static int is_at(aloft_cursor cursor, aloft_cursor start, uint64_t events_later) {
  return cursor.epoch == start.epoch && cursor.number == start.number + events_later;
}

static int publish(const char *topic, const aloft_topic_options *options, const char *key,
                   const char *text) {
  return ASK(aloft_topic_publish(s, topic, options, key, text, strlen(text), stored, &got));
}

static int replace(const char *state, const aloft_cursor *since, const char *key, int is_update) {
  const aloft_topic_change change = {
      .struct_size = sizeof change, .event = "set", .event_length = 3, .state = state,
      .state_length = strlen(state), .unchanged_since = since, .key = key, .is_update = is_update};
  return ASK(aloft_topic_write(s, "board", &usual, &change, stored, &got));
}

static int get(void) { return ASK(aloft_topic_get(s, "board", &usual, read_state, &got)); }
static int delete(const char *name) { return ASK(aloft_topic_delete(s, name, finished, &got)); }

static int describe(const char *name) {
  return ASK(aloft_topic_describe(s, name, described, &got));
}

static int find_update(const char *key) {
  return ASK(aloft_topic_find_update(s, "board", &usual, key, stored, &got));
}

// ---- States ----

static void test_state(void) {
  OK(get());
  const aloft_cursor start = got.cursor;
  CHECK(start.epoch != 0 && got.info.state_bytes == 0);
  OK(publish("board", &usual, "event", "this changes no state"));
  OK(replace("one", &start, "first", 0));
  CHECK(is_at(got.cursor, start, 2));
  EXPECT(ALOFT_ESTALE, replace("two", &start, NULL, 0));
  CHECK(strstr(got.message, "state has changed") != NULL);
  OK(replace("one", &start, "first", 0));
  CHECK(is_at(got.cursor, start, 2));
  EXPECT(ALOFT_EEXIST, replace("other", NULL, "first", 0));
  EXPECT(ALOFT_EEXIST, replace("other", NULL, "event", 0));
  EXPECT(ALOFT_EEXIST, publish("board", &usual, "first", "set"));
  EXPECT(ALOFT_EEXIST, find_update("first"));
  OK(get());
  CHECK(strcmp(got.text, "one") == 0 && is_at(got.cursor, start, 2));

  aloft_cursor read = got.cursor;
  OK(find_update("add"));
  CHECK(got.cursor.epoch == 0 && got.cursor.number == 0);
  OK(replace("two", &read, "add", 1));
  read = got.cursor;
  OK(replace("three", &read, "add", 1));
  CHECK(is_at(got.cursor, start, 3));
  OK(find_update("add"));
  CHECK(is_at(got.cursor, start, 3));
  OK(get());
  CHECK(strcmp(got.text, "two") == 0 && is_at(got.cursor, start, 3));
  OK(describe("board"));
  CHECK(got.info.state_bytes == 3 && got.info.idle_timeout_ms == ALOFT_NEVER);
}

static int count_field(const aloft_session_field *field, void *count) {
  CHECK(strcmp(field->name, "b") == 0 && field->length == 1 && *(const char *)field->value == '2');
  ++*(int *)count;
  return 1;
}

static void test_fields(void) {
  const aloft_session_field fields[] = {{"a", "1", 1}, {"b", "2", 1}, {"a", NULL, 0}};
  aloft_topic_change change = {.struct_size = sizeof change, .fields = fields, .fields_count = 2};
  int count = 0;
  EXPECT(ALOFT_EINVAL, ASK(aloft_topic_write(s, "board", &usual, &change, stored, &got)));
  OK(replace("", NULL, NULL, 0));
  const aloft_cursor empty = got.cursor;
  OK(aloft_topic_write(s, "board", &usual, &change, NULL, NULL));
  change.fields = &fields[2];
  change.fields_count = 1;
  OK(ASK(aloft_topic_write(s, "board", &usual, &change, stored, &got)));
  OK(get());
  OK(aloft_session_for_each_field(got.text, got.info.state_bytes, count_field, &count));
  CHECK(count == 1 && is_at(got.cursor, empty, 2));
  OK(delete("board"));
  EXPECT(ALOFT_ESTALE, replace("of the earlier topic", &empty, NULL, 0));
  OK(get());
  CHECK(got.info.state_bytes == 0 && got.cursor.epoch != empty.epoch);
  OK(delete("board"));
}

static void test_keys(void) {
  OK(publish("keys", &usual, "k", "one"));
  const aloft_cursor first = got.cursor;
  EXPECT(ALOFT_EEXIST, publish("keys", &usual, "k", "two"));
  // A program from before the later fields has a shorter struct.
  aloft_topic_options shorter = usual;
  shorter.struct_size = offsetof(aloft_topic_options, age_ms);
  OK(publish("keys", &shorter, "k", "one"));
  CHECK(is_at(got.cursor, first, 0));
  OK(delete("keys"));
}

// ---- Administration ----

static void test_options(void) {
  aloft_topic_options options = usual;
  options.age_ms = 3599001;
  EXPECT(ALOFT_ENOENT, describe("room"));
  EXPECT(ALOFT_ENOENT, delete("room"));
  CHECK(strcmp(got.message, "there is no such topic") == 0);
  for (int i = 0; i < 5; i++) OK(publish("room", &options, NULL, "four"));
  const aloft_cursor last = got.cursor;
  OK(describe("room"));
  CHECK(strcmp(got.text, "room") == 0 && is_at(got.info.cursor, last, 0));
  CHECK(got.info.events_max == 4096 && got.info.bytes_max == 1 << 20 && got.info.age_ms == 3600000);
  CHECK(got.info.durability == ALOFT_DURABILITY_DURABLE && got.info.idle_timeout_ms == 86400000);
  CHECK(got.info.events == 5 && got.info.event_bytes == 20 && got.info.state_bytes == 0);

  options.events_max = 2;
  options.bytes_max = 100;
  options.age_ms = 0;
  OK(ASK(aloft_topic_set_history(s, "room", &options, finished, &got)));
  OK(ASK(aloft_topic_set_idle_timeout(s, "room", &usual, 600000, finished, &got)));
  OK(describe("room"));
  CHECK(got.info.events_max == 2 && got.info.bytes_max == 100 && got.info.age_ms == 0);
  CHECK(got.info.events == 2 && got.info.idle_timeout_ms == 600000);
  CHECK(is_at(got.info.cursor, last, 0));
  OK(delete("room"));
  EXPECT(ALOFT_ENOENT, describe("room"));
  OK(ASK(aloft_topic_set_idle_timeout(s, "room", &usual, ALOFT_NEVER, finished, &got)));
  OK(ASK(aloft_topic_end_streams(s, "room", &usual, "bob", finished, &got)));
  OK(describe("room"));
  CHECK(got.info.idle_timeout_ms == ALOFT_NEVER && got.info.events == 1);
  OK(delete("room"));
}

static void make_many(void) {
  char name[32];
  prepare(MANY);
  for (int i = 0; i < MANY; i++) {
    int code;
    snprintf(name, sizeof name, "many/%d", i);
    do {
      code = aloft_topic_publish(s, name, &usual, NULL, "x", 1, stored, &got);
    } while (code == ALOFT_EAGAIN);
    OK(code);
  }
  OK(await(0));
}

static int list(const char *prefix) {
  OK(ASK(aloft_topic_list(s, prefix, visit, finished, &got)));
  return got.visits;
}

static void list_on_loop(void *unused) {
  (void)unused;
  OK(aloft_topic_list(s, "many/10", visit, finished, &got));
}

static void destroy_in_visit(const aloft_topic_info *info, void *context) {
  visit(info, context);
  OK(aloft_sessions_destroy(s));
}

// This ends `s`.
static void test_list(void) {
  CHECK(list(NULL) == MANY && list("many/") == MANY && list("none") == 0);
  CHECK(list("many/1099") == 1 && strcmp(got.text, "many/1099") == 0 && got.info.events == 1);
  const aloft_cursor listed = got.info.cursor;
  OK(ASK(aloft_topic_cursor(s, "many/1099", &usual, stored, &got)));
  CHECK(is_at(got.cursor, listed, 0));
  for (uint32_t caller = 0; caller < 2; caller++) {
    OK(ASK((on_loop(runtime, caller, list_on_loop, NULL), 0)));
    CHECK(got.visits == 111);
  }
  EXPECT(ALOFT_ESHUTDOWN, ASK(aloft_topic_list(s, NULL, destroy_in_visit, finished, &got)));
  on_loop(runtime, (uint32_t)loop, free, NULL); // behind any further visit
  CHECK(got.visits == 1);
}

static void test_arguments(void) {
  const aloft_session_field field = {"a", "1", 1};
  const size_t size = sizeof(aloft_topic_change);
  const aloft_topic_change changes[] = {
      {.struct_size = size},
      {.struct_size = size, .state = "", .fields = &field, .fields_count = 1},
      {.struct_size = size, .fields = &field},
      {.struct_size = size, .state = "", .state_length = (1 << 20) + 1},
      {.struct_size = size, .state = "", .event_length = 1},
      {.struct_size = size, .state = "", .key = ""},
      {.struct_size = size, .state = "", .key = "k", .is_update = 1},
      {.state = ""}};
  const aloft_topic_options large = {.struct_size = sizeof large, .events_max = 65536};
  for (size_t i = 0; i < sizeof changes / size; i++) {
    EXPECT(ALOFT_EINVAL, aloft_topic_write(s, "t", NULL, &changes[i], stored, NULL));
  }
  EXPECT(ALOFT_EINVAL, aloft_topic_write(s, "t", NULL, NULL, stored, NULL));
  EXPECT(ALOFT_EINVAL, aloft_topic_find_update(s, "t", NULL, NULL, stored, NULL));
  EXPECT(ALOFT_EINVAL, aloft_topic_find_update(s, "t", NULL, "k", NULL, NULL));
  EXPECT(ALOFT_EINVAL, aloft_topic_get(s, "t", NULL, NULL, NULL));
  EXPECT(ALOFT_EINVAL, aloft_topic_get(NULL, "t", NULL, read_state, NULL));
  EXPECT(ALOFT_EINVAL, aloft_topic_describe(s, "", described, NULL));
  EXPECT(ALOFT_EINVAL, aloft_topic_describe(s, "t", NULL, NULL));
  EXPECT(ALOFT_EINVAL, aloft_topic_list(s, NULL, NULL, finished, NULL));
  EXPECT(ALOFT_EINVAL, aloft_topic_list(s, "\xff", visit, finished, NULL));
  EXPECT(ALOFT_EINVAL, aloft_topic_list(NULL, NULL, visit, finished, NULL));
  EXPECT(ALOFT_EINVAL, aloft_topic_set_history(s, "t", &large, finished, NULL));
  EXPECT(ALOFT_EINVAL, aloft_topic_set_idle_timeout(s, NULL, NULL, 1, finished, NULL));
  EXPECT(ALOFT_EINVAL, aloft_topic_delete(s, NULL, finished, NULL));
  // One node is too few for the default durability.
  EXPECT(ALOFT_EREFUSED, ASK(aloft_topic_get(s, "t", NULL, read_state, &got)));
}

// ---- Cursors and counts ----

static void test_texts(void) {
  aloft_cursor cursors[ALOFT_STREAM_TOPICS_MAX + 1] = {{0xff, 10}, {0xa, 0}};
  char text[ALOFT_CURSORS_TEXT_SIZE];
  const char *const wrong[] = {"", ".", "a", "a-", "0-1", "a-b", "a-1.x", "a-1 ", "\xff-1", NULL};
  OK(aloft_cursors_format(cursors, 2, text, sizeof text));
  CHECK(strcmp(text, "a-0.ff-10") == 0);
  EXPECT(ALOFT_EMSGSIZE, aloft_cursors_format(cursors, 2, text, 9));
  EXPECT(ALOFT_EINVAL, aloft_cursors_format(cursors, 3, text, sizeof text));
  EXPECT(ALOFT_EINVAL, aloft_cursors_format(cursors, 0, text, sizeof text));
  EXPECT(ALOFT_EINVAL, aloft_cursors_format(NULL, 1, text, sizeof text));
  EXPECT(2, aloft_cursors_parse("c-7.b-12", cursors, 2));
  CHECK(cursors[0].epoch == 0xb && cursors[0].number == 12 && cursors[1].epoch == 0xc);
  EXPECT(ALOFT_EMSGSIZE, aloft_cursors_parse("c-7.b-12", cursors, 1));
  EXPECT(ALOFT_EINVAL, aloft_cursors_parse("c-7", NULL, 1));
  for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
    EXPECT(ALOFT_EINVAL, aloft_cursors_parse(wrong[i], cursors, 2));
  }
  memset(cursors, 0xff, sizeof cursors);
  OK(aloft_cursors_format(cursors, ALOFT_STREAM_TOPICS_MAX, text, sizeof text));
  CHECK(strlen(text) == sizeof text - 1);
  EXPECT(ALOFT_STREAM_TOPICS_MAX, aloft_cursors_parse(text, cursors, ALOFT_STREAM_TOPICS_MAX));
  EXPECT(ALOFT_EINVAL, aloft_cursors_format(cursors, 17, text, sizeof text));
}

// Eight full histories are twice the node's memory for sessions, and no publish is refused.
static void test_counts(void) {
  static char event[64 << 10];
  aloft_node_statistics counts = {.struct_size = sizeof counts};
  OK(aloft_node_statistics_get(node, &counts));
  CHECK(counts.topics >= MANY && counts.topics <= MANY + 3); // three were deleted
  CHECK(counts.history_bytes >= MANY && counts.evicted_events == 0);
  memset(event, 'x', sizeof event - 1);
  for (char name[] = "0"; name[0] < '8'; name[0]++) {
    for (int i = 0; i < 16; i++) OK(publish(name, &usual, NULL, event));
  }
  OK(aloft_node_statistics_get(node, &counts));
  CHECK(counts.evicted_events > 0 && counts.history_bytes < 5 << 20);
}

static int remove_entry(const char *path, const struct stat *status, int kind, struct FTW *walk) {
  (void)status, (void)kind, (void)walk;
  return remove(path);
}

int main(void) {
  char root[32] = "/tmp/aloft-topic-states-";
  const aloft_runtime_options loops = {.struct_size = sizeof loops, .event_loops = 2};
  const aloft_node_key key = {"a key for the test of topics", 28};
  const aloft_node_options joining = {
      .struct_size = sizeof joining, .name = "a", .keys = &key, .keys_count = 1,
      .data_directory = root, .timing = ALOFT_TIMING_RELAXED, .join_timeout_ms = 60000,
      .session_memory_mib = 4};
  alarm(240);
  test_texts();
  memset(root + strlen(root), 'X', 6); // which mkdtemp replaces
  CHECK(mkdtemp(root) != NULL);
  OK(aloft_runtime_create(&loops, &runtime));
  OK(aloft_node_join(runtime, &joining, NULL, NULL, &node));
  for (loop = 0; loop < 2; loop++) {
    OK(aloft_node_sessions_on(node, (uint32_t)loop, NULL, 60000, &s));
    test_state();
    test_fields();
    test_keys();
    test_options();
    test_arguments();
    if (loop == 0) make_many();
    test_list();
  }
  loop = 0;
  OK(aloft_node_sessions(node, NULL, 60000, &s));
  test_counts();
  OK(aloft_node_stop(node));
  const int status = describe("0");
  CHECK(status == 0 || status == ALOFT_ENODE || status == ALOFT_ESHUTDOWN);
  OK(aloft_sessions_destroy(s));
  OK(aloft_node_destroy(node));
  OK(aloft_runtime_destroy(runtime));
  nftw(root, remove_entry, 8, FTW_DEPTH | FTW_PHYS);
  printf("topic_states: ok\n");
  return 0;
}
