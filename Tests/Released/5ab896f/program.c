// What the C API gained between 30ea678 and 5ab896f, compiled against the headers of 5ab896f.
// Argument: a folder for its files. With WITH_STORE the node uses the database ALOFT_TEST_STORE.
#include <aloft.h>
#include <aloft_topics.h>
#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define PATIENCE_MS 120000
#define NEW(type, name, ...) type name = {.struct_size = sizeof name, __VA_ARGS__}
#define CHECK(condition) check((condition) != 0, #condition, __LINE__)
#define OK(call) CHECK((call) == ALOFT_OK)
#define SOON(condition)                                                    \
  do {                                                                     \
    for (int ms = 0; ms < PATIENCE_MS && !(condition); ms++) usleep(1000); \
    CHECK(condition);                                                      \
  } while (0)

static _Atomic int checks, completions;
static aloft_runtime *runtime;

static void check(int holds, const char *what, int line) {
  checks++;
  if (holds) return;
  fprintf(stderr, "line %d: %s\nlast error: %s\n", line, what, aloft_last_error_message());
  exit(1);
}

static void completed(int status, void *context) {
  OK(status);
  completions++;
}

static aloft_message *message(const char *text) {
  aloft_message *made;
  OK(aloft_message_create(text, strlen(text), &made));
  return made;
}

// Calls to a worker that awaits. It answers "echo" and "long", refuses "no", drops "mute", and
// holds "hold" until `held` is completed.

static aloft_work *_Atomic held;
// The length of the last reply, or its status.
static _Atomic int outcome;

static void on_work(aloft_worker *worker, aloft_message *request, aloft_work *work, void *state,
                    void *context) {
  switch (*(const char *)aloft_message_data(request)) {
  case 'h': held = work; return;
  case 'e':
    CHECK(aloft_message_is_awaited(request));
    OK(aloft_message_reply_bytes(request, "yes", 3));
    CHECK(aloft_message_reply_bytes(request, "", 0) == ALOFT_ENOENT);
    break;
  case 'l': OK(aloft_message_reply(request, message("longer"))); break;
  case 'n': OK(aloft_message_refuse(request, ALOFT_EACCES)); break;
  }
  OK(aloft_work_complete(work, 0));
}

static void replied(int status, aloft_message *reply, void *context) {
  outcome = status < 0 ? status : (int)aloft_message_length(reply);
}

static aloft_pending_call call(aloft_mailbox mailbox, const char *text, uint32_t timeout_ms) {
  aloft_pending_call pending;
  outcome = 0;
  OK(aloft_mailbox_call_bytes(mailbox, text, strlen(text), 1, timeout_ms, replied, NULL, &pending));
  return pending;
}

static void test_calls(void) {
  NEW(aloft_worker_callbacks, callbacks, .on_message_async = on_work);
  const aloft_key name = aloft_key_name("clerk");
  aloft_supervisor *supervisor;
  aloft_mailbox mailbox;
  OK(aloft_supervisor_create(runtime, 0, NULL, NULL, NULL, &supervisor));
  OK(aloft_supervisor_add_worker(supervisor, "w", 1, NULL, &callbacks, NULL));
  OK(aloft_supervisor_mailbox(supervisor, "w", &mailbox));
  call(mailbox, "echo", PATIENCE_MS);
  SOON(outcome == 3);
  call(mailbox, "no", PATIENCE_MS);
  SOON(outcome == ALOFT_EACCES);
  call(mailbox, "mute", PATIENCE_MS);
  SOON(outcome == ALOFT_ENOREPLY);
  OK(aloft_mailbox_call(mailbox, message("long"), 1, PATIENCE_MS, replied, NULL, NULL));
  SOON(outcome == 6);
  aloft_pending_call pending = call(mailbox, "hold", ALOFT_NEVER);
  SOON(held != NULL);
  OK(aloft_pending_call_cancel(pending));
  SOON(outcome == ALOFT_ECANCELED);
  call(mailbox, "mute", 50);
  SOON(outcome == ALOFT_ETIMEDOUT);
  OK(aloft_work_complete(held, 0));
  // A call waits for its name.
  OK(aloft_registry_call_bytes(runtime, name, "echo", 4, 1, PATIENCE_MS, replied, NULL, NULL));
  OK(aloft_registry_register(runtime, name, aloft_target_mailbox(mailbox), NULL));
  SOON(outcome == 3);
  OK(aloft_registry_call(runtime, name, message("long"), 1, PATIENCE_MS, replied, NULL, NULL));
  SOON(outcome == 6);
  completions = 0;
  OK(aloft_supervisor_destroy(supervisor, completed, NULL));
  SOON(completions == 1);
}

// Waiting for room

static _Atomic int handled;
static _Atomic uint64_t served;

static int on_message(aloft_mailbox mailbox, aloft_message *message, void *context) {
  handled++;
  return 0;
}

static void on_open(aloft_connection connection, void *context) {
  OK(aloft_group_join(runtime, aloft_key_name("room"), aloft_target_connection(connection)));
  served = connection.id;
}

// Returns the peer's socket of the connection `served`.
static int connect_to_listener(void) {
  NEW(aloft_callbacks, callbacks, .on_open = on_open);
  aloft_listener listener;
  OK(aloft_listen(runtime, "127.0.0.1:0", NULL, &callbacks, NULL, &listener));
  struct sockaddr_in address = {
      AF_INET, htons(aloft_listener_port(runtime, listener)), {htonl(INADDR_LOOPBACK)}};
  int peer = socket(AF_INET, SOCK_STREAM, 0);
  CHECK(connect(peer, (struct sockaddr *)&address, sizeof address) == 0);
  SOON(served != 0);
  return peer;
}

static void test_room(void) {
  NEW(aloft_mailbox_options, options, .capacity = 16);
  NEW(aloft_mailbox_callbacks, callbacks, .on_message = on_message);
  aloft_mailbox mailbox;
  aloft_sender *sender;
  OK(aloft_mailbox_open(runtime, 1, &options, &callbacks, NULL, &mailbox));
  OK(aloft_sender_create(runtime, &sender));
  for (int sent = 0; sent < 100; sent++) {
    OK(aloft_sender_send_within(sender, mailbox, message("m"), 1, PATIENCE_MS));
  }
  OK(aloft_sender_flush_within(sender, PATIENCE_MS));
  SOON(handled == 100);
  OK(aloft_sender_destroy(sender));
  completions = 0;
  OK(aloft_loop_when_room(runtime, 1, PATIENCE_MS, completed, NULL));
  OK(aloft_connection_when_room((aloft_connection){served}, PATIENCE_MS, completed, NULL));
  OK(aloft_group_when_room(runtime, aloft_key_name("room"), PATIENCE_MS, completed, NULL));
  SOON(completions == 3);
}

// A pool that waits through an outage, checks what was idle, and evicts. Its first resource lives
// on nothing, and its second one on the connection `served`.

#define FAILURES 6

static int resources[16];
static _Atomic int attempts, closed, checked;
static void *_Atomic lent;

static void on_pool_open(aloft_pool *pool, uint32_t slot, uint32_t upstream, void *context) {
  int attempt = ++attempts;
  void *resource = &resources[attempt % 16];
  if (attempt <= FAILURES) {
    OK(aloft_pool_open_failed(pool, slot));
  } else if (attempt == FAILURES + 2) {
    OK(aloft_pool_opened_connection(pool, slot, resource, (aloft_connection){served}));
  } else {
    OK(aloft_pool_opened(pool, slot, resource));
  }
}

static void on_pool_close(aloft_pool *pool, uint32_t slot, void *resource, void *context) {
  OK(aloft_pool_closed(pool, slot));
  closed++;
}

static void on_check(aloft_pool *pool, uint32_t slot, void *resource, void *context) {
  checked++;
  OK(aloft_pool_checked(pool, slot, 1));
}

static void leased(int status, aloft_lease lease, void *resource, void *pool) {
  OK(status);
  OK(aloft_pool_return(pool, lease, ALOFT_LEASE_SOUND));
  lent = resource;
}

static void *borrow(aloft_pool *pool) {
  lent = NULL;
  OK(aloft_pool_lease(pool, PATIENCE_MS, leased, pool));
  SOON(lent != NULL);
  return lent;
}

static void test_pool(int peer) {
  NEW(aloft_pool_options, options, .size = 1, .check_after_idle_ms = 20);
  NEW(aloft_pool_callbacks, callbacks, .on_open = on_pool_open, .on_close = on_pool_close,
      .on_check = on_check);
  aloft_pool *pool;
  OK(aloft_pool_create(runtime, 0, &options, &callbacks, NULL, &pool));
  void *first = borrow(pool);
  CHECK(first == &resources[FAILURES + 1]);
  for (int round = 0; round < PATIENCE_MS / 100 && checked == 0; round++) {
    usleep(100000);
    CHECK(borrow(pool) == first);
  }
  CHECK(checked > 0);
  OK(aloft_pool_evict(pool, first));
  SOON(closed == 1);
  CHECK(borrow(pool) == &resources[FAILURES + 2] && closed == 1);
  close(peer);
  SOON(closed == 2);
  completions = 0;
  OK(aloft_pool_destroy(pool, 0, completed, NULL));
  SOON(completions == 1);
}

#ifdef WITH_NODE
static aloft_node *node;
static aloft_sessions *sessions;

// Requests, one at a time

static _Atomic int answers;
static int asked, status;
static aloft_session_result result;
static aloft_session_details details;
static aloft_topic_info info;
static aloft_cursor cursor;
static char id[ALOFT_SESSION_ID_SIZE], state[256];

static void finished(int code, void *context) {
  status = code;
  answers++;
}

static void keep_state(const void *bytes, size_t length) {
  CHECK(length < sizeof state);
  memset(state, 0, sizeof state);
  if (length > 0) memcpy(state, bytes, length);
}

static void done(int code, const aloft_session_result *answer, void *context) {
  result = *answer;
  keep_state(answer->state, answer->length);
  if (context != NULL && code == 0) strcpy(context, answer->id);
  finished(code, NULL);
}

static void detailed(int code, const aloft_session_details *answer, void *context) {
  if (code == 0) {
    details = *answer;
    keep_state(answer->state, answer->length);
  }
  finished(code, NULL);
}

static void placed(int code, aloft_cursor place, void *context) {
  cursor = place;
  finished(code, NULL);
}

static void stated(int code, aloft_cursor place, const void *bytes, size_t length, void *context) {
  keep_state(bytes, length);
  placed(code, place, NULL);
}

static void described(int code, const aloft_topic_info *answer, void *context) {
  if (code == 0) info = *answer;
  finished(code, NULL);
}

static void visit(const aloft_topic_info *topic, void *count) {
  CHECK(strcmp(topic->name, "room") == 0);
  ++*(int *)count;
}

static int answer(int code) {
  if (code != 0) return code;
  asked++;
  SOON(answers == asked);
  return status;
}

static void test_login(void) {
  NEW(aloft_session_options, options, .durability = ALOFT_DURABILITY_DURABLE,
      .idle_timeout_ms = 3600000, .has_strict_keys = 1);
  char renewed[ALOFT_SESSION_ID_SIZE];
  OK(answer(aloft_session_open(sessions, "cart", "a", 1, &options, done, id)));
  CHECK(result.number == 1);
  OK(answer(aloft_session_open(sessions, "cart", "z", 1, &options, done, NULL)));
  CHECK(result.number == 0 && strcmp(state, "a") == 0);
  OK(answer(aloft_session_update_once(sessions, id, "pay", result.version, "b", 1, done, NULL)));
  const uint64_t updated = result.version;
  CHECK(result.number == 0);
  OK(answer(aloft_session_update_once(sessions, id, "pay", updated, "z", 1, done, NULL)));
  CHECK(result.number == 1 && result.version == updated);
  OK(answer(aloft_session_find_update(sessions, id, "pay", done, NULL)));
  CHECK(result.number == 1 && result.version == updated);
  OK(answer(aloft_session_append_once(sessions, id, "add", "c", 1, done, NULL)));
  CHECK(answer(aloft_session_append_once(sessions, id, "add", "z", 1, done, NULL)) == ALOFT_EEXIST);
  OK(answer(aloft_session_regenerate(sessions, id, NULL, done, renewed)));
  int former = answer(aloft_session_peek(sessions, id, done, NULL));
  CHECK(former == ALOFT_ECLOSED || former == ALOFT_ENOENT);
  OK(answer(aloft_session_describe(sessions, renewed, detailed, NULL)));
  CHECK(strcmp(state, "bc") == 0 && details.idle_timeout_ms == 3600000);
  CHECK(details.created_at_ms > 0 && details.remaining_lifetime_ms == 0);
}

static void test_topic(void) {
  NEW(aloft_topic_options, options, .durability = ALOFT_DURABILITY_DURABLE, .age_ms = 3600000);
  NEW(aloft_topic_change, change, .event = "e", .event_length = 1, .state = "a", .state_length = 1);
  OK(answer(aloft_topic_write(sessions, "room", &options, &change, placed, NULL)));
  const aloft_cursor first = cursor;
  change.state = "b";
  change.unchanged_since = &first;
  change.is_update = 1;
  change.key = "vote";
  OK(answer(aloft_topic_write(sessions, "room", &options, &change, placed, NULL)));
  change.key = "late";
  CHECK(answer(aloft_topic_write(sessions, "room", &options, &change, placed, NULL)) ==
        ALOFT_ESTALE);
  OK(answer(aloft_topic_find_update(sessions, "room", &options, "vote", placed, NULL)));
  CHECK(cursor.epoch == first.epoch && cursor.number == 2);
  OK(answer(aloft_topic_get(sessions, "room", &options, stated, NULL)));
  CHECK(strcmp(state, "b") == 0 && cursor.number == 2);

  options.events_max = 1;
  OK(answer(aloft_topic_set_history(sessions, "room", &options, finished, NULL)));
  OK(answer(aloft_topic_set_idle_timeout(sessions, "room", &options, 7200000, finished, NULL)));
  OK(answer(aloft_topic_describe(sessions, "room", described, NULL)));
  CHECK(info.events == 1 && info.events_max == 1 && info.state_bytes == 1);
  CHECK(info.age_ms == 3600000 && info.idle_timeout_ms == 7200000);
  OK(answer(aloft_topic_end_streams(sessions, "room", &options, "ann", finished, NULL)));
  OK(answer(aloft_topic_cursor(sessions, "room", &options, placed, NULL)));
  CHECK(cursor.number == 3);
  int count = 0;
  OK(answer(aloft_topic_list(sessions, "ro", visit, finished, &count)));
  CHECK(count == 1);
  NEW(aloft_node_statistics, statistics);
  OK(aloft_node_statistics_get(node, &statistics));
  CHECK(statistics.topics == 1 && statistics.history_bytes > 0 && statistics.evicted_events == 0);
  OK(answer(aloft_topic_delete(sessions, "room", finished, NULL)));
  CHECK(answer(aloft_topic_describe(sessions, "room", described, NULL)) == ALOFT_ENOENT);
}

static void test_cursors(void) {
  const aloft_cursor given[] = {{9, 1}, {7, 2}};
  aloft_cursor parsed[ALOFT_STREAM_TOPICS_MAX];
  char text[ALOFT_CURSORS_TEXT_SIZE];
  OK(aloft_cursors_format(given, 2, text, sizeof text));
  CHECK(aloft_cursors_parse(text, parsed, ALOFT_STREAM_TOPICS_MAX) == 2);
  CHECK(parsed[0].epoch == 7 && parsed[0].number == 2 && parsed[1].epoch == 9);
  CHECK(aloft_cursors_parse(text, parsed, 1) == ALOFT_EMSGSIZE);
  CHECK(aloft_cursors_parse("no cursor", parsed, 1) == ALOFT_EINVAL);
}

static _Atomic int joined;

static void on_node(aloft_node *own, const aloft_node_event *event, void *context) {
  joined += event->kind == ALOFT_NODE_JOINED;
}

static int is_ready(void) {
  NEW(aloft_node_status, node_status);
  return aloft_node_status_get(node, &node_status) == ALOFT_OK && node_status.is_ready;
}

static void test_node(void) {
  aloft_node_key key = {"a key of the cluster's", 22};
  NEW(aloft_node_callbacks, callbacks, .on_event = on_node);
  NEW(aloft_node_options, options, .keys = &key, .keys_count = 1, .timing = ALOFT_TIMING_RELAXED,
      .join_timeout_ms = PATIENCE_MS);
#ifdef WITH_STORE
  options.store = getenv("ALOFT_TEST_STORE");
#else
  options.name = options.data_directory = "a";
  options.disk_reserve_bytes = 1 << 20;
#endif
  OK(aloft_node_join(runtime, &options, &callbacks, NULL, &node));
  SOON(joined == 1);
  SOON(is_ready());
  OK(aloft_node_sessions(node, "ann", PATIENCE_MS, &sessions));
  test_login();
  test_topic();
  test_cursors();
  OK(aloft_sessions_destroy(sessions));
}
#endif

// It stops the node, too.
static void test_shutdown(void) {
  NEW(aloft_shutdown_report, report, .connections = 7);
  CHECK(!aloft_runtime_is_shutting_down(runtime));
  CHECK(aloft_runtime_wait_for(runtime, 0, NULL) == ALOFT_ETIMEDOUT);
  OK(aloft_runtime_shutdown(runtime, PATIENCE_MS, NULL, NULL));
  CHECK(aloft_runtime_is_shutting_down(runtime));
  OK(aloft_runtime_wait_for(runtime, 2 * PATIENCE_MS, &report));
  CHECK(report.connections + report.messages + report.leases + report.supervisors == 0);
}

int main(int count, char **words) {
  NEW(aloft_runtime_options, options, .event_loops = 2, .connections_max = 200);
  CHECK(count == 2 && chdir(words[1]) == 0 && aloft_version() >= ALOFT_VERSION);
  OK(aloft_runtime_create(&options, &runtime));
  test_calls();
  int peer = connect_to_listener();
  test_room();
  test_pool(peer);
#ifdef WITH_NODE
  test_node();
#endif
  test_shutdown();
#ifdef WITH_NODE
  OK(aloft_node_destroy(node));
#endif
  OK(aloft_runtime_destroy(runtime));
  printf("%d checks hold\n", checks);
  return 0;
}
