// What the C API gained between 5ab896f and a745d10, compiled against the headers of a745d10.
// Argument: a folder for its files. With WITH_STORE the node uses the database ALOFT_TEST_STORE.
#include <aloft.h>
#include <aloft_entities.h>
#include <aloft_sessions.h>
#include <arpa/inet.h>
#include <errno.h>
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

// The program's own framing, in which a digit says how many bytes follow. A connection's timers,
// and its end from another thread.

static _Atomic int frames, fired, ended, close_error;
static _Atomic uint64_t served;

static int64_t frame_length(aloft_connection connection, const void *data, size_t length,
                            void *context) {
  char first = *(const char *)data;
  return first == '!' ? -1 : 1 + first - '0';
}

static void on_timer(aloft_connection connection, void *is_late) {
  CHECK(!is_late && aloft_is_open(connection) == 1);
  fired++;
}

static void on_open(aloft_connection connection, void *context) {
  OK(aloft_connection_timer_start(connection, 1, 0, on_timer, NULL, NULL));
  OK(aloft_connection_timer_start(connection, 10 * PATIENCE_MS, 0, on_timer, "late", NULL));
  CHECK(aloft_is_reading_paused(connection) == 0);
  OK(aloft_pause_reading(connection));
  CHECK(aloft_is_reading_paused(connection) == 1 && aloft_is_held_up(connection) == 1);
  OK(aloft_resume_reading(connection));
  served = connection.id;
}

static void on_data(aloft_connection connection, const void *data, size_t length, void *context) {
  static const char *const expected[] = {"2ab", "0", "4cdef"};
  CHECK(frames < 3 && length == strlen(expected[frames]));
  CHECK(memcmp(data, expected[frames], length) == 0);
  frames++;
}

static void on_close(aloft_connection connection, int reason, int error, void *context) {
  char peer[ALOFT_ADDRESS_SIZE];
  OK(aloft_peer_address(connection, peer, sizeof peer));
  CHECK(strncmp(peer, "127.0.0.1:", 10) == 0);
  close_error = error;
  ended++;
}

static int connect_to(aloft_listener listener) {
  struct sockaddr_in address = {
      AF_INET, htons(aloft_listener_port(runtime, listener)), {htonl(INADDR_LOOPBACK)}};
  int peer = socket(AF_INET, SOCK_STREAM, 0);
  served = fired = ended = 0;
  CHECK(connect(peer, (struct sockaddr *)&address, sizeof address) == 0);
  SOON(served != 0 && fired == 1);
  return peer;
}

static void test_connections(void) {
  NEW(aloft_connection_options, options, .keeps_peer_address = 1);
  NEW(aloft_callbacks, callbacks, .on_open = on_open, .on_data = on_data, .on_close = on_close,
      .frame_length = frame_length);
  aloft_listener listener;
  char received[8];
  OK(aloft_listen(runtime, "127.0.0.1:0", &options, &callbacks, NULL, &listener));

  int peer = connect_to(listener);
  CHECK(write(peer, "2ab04cd", 7) == 7);
  SOON(frames == 2);
  CHECK(write(peer, "ef3g", 4) == 4);
  SOON(frames == 3);
  OK(aloft_post((aloft_connection){served}, "bye", 3, NULL, NULL));
  OK(aloft_post_close((aloft_connection){served}));
  CHECK(recv(peer, received, sizeof received, MSG_WAITALL) == 3 && close(peer) == 0);
  SOON(ended == 1 && frames == 3);

  peer = connect_to(listener);
  OK(aloft_post_reset((aloft_connection){served}));
  CHECK(read(peer, received, sizeof received) < 0 && errno == ECONNRESET && close(peer) == 0);
  SOON(ended == 1);

  peer = connect_to(listener);
  CHECK(write(peer, "!", 1) == 1);
  SOON(ended == 1 && close_error == -EPROTO);
  close(peer);
}

// A watch of a descriptor

static int pair[2];
static _Atomic int readies;

static void on_ready(aloft_descriptor_watch watch, uint32_t events, void *context) {
  char byte;
  if (readies++ == 0) {
    CHECK(events == ALOFT_WRITABLE);
    OK(aloft_descriptor_watch_update(runtime, watch, pair[0], ALOFT_READABLE));
    CHECK(write(pair[1], "xy", 2) == 2);
    return;
  }
  CHECK(events == ALOFT_READABLE && read(pair[0], &byte, 1) == 1);
  if (readies < 3) return;
  OK(aloft_descriptor_watch_cancel(runtime, watch));
  CHECK(aloft_descriptor_watch_cancel(runtime, watch) == ALOFT_ENOENT);
  completions++;
}

static void begin_watch(int status, void *context) {
  OK(aloft_descriptor_watch_start(runtime, pair[0], ALOFT_WRITABLE, on_ready, NULL, NULL));
  CHECK(aloft_descriptor_watch_start(runtime, pair[0], ALOFT_READABLE, on_ready, NULL, NULL) ==
        ALOFT_EEXIST);
}

static void test_watch(void) {
  completions = 0;
  CHECK(socketpair(AF_UNIX, SOCK_STREAM, 0, pair) == 0);
  OK(aloft_execute(runtime, 0, begin_watch, NULL));
  SOON(completions == 1);
}

// Blocking work on one thread, with two places to wait. An outcome is 1, or a failure's status.

static _Atomic int jobs_begun, may_end, outcomes[3];
static aloft_blocking_job jobs[3];

static void work(void *outcome) {
  CHECK(aloft_loop_index(runtime) == ALOFT_EWRONGTHREAD);
  jobs_begun++;
  SOON(may_end);
}

static void worked(int status, void *outcome) {
  CHECK(aloft_loop_index(runtime) == 0);
  *(_Atomic int *)outcome = status == ALOFT_OK ? 1 : status;
}

static void begin_work(int status, void *context) {
  OK(aloft_blocking_run(runtime, PATIENCE_MS, work, worked, &outcomes[0], &jobs[0]));
}

static void queue_work(int status, void *context) {
  OK(aloft_blocking_run(runtime, 20, work, worked, &outcomes[1], &jobs[1]));
  OK(aloft_blocking_run(runtime, 0, work, worked, &outcomes[2], &jobs[2]));
  CHECK(aloft_blocking_run(runtime, 0, work, NULL, NULL, NULL) == ALOFT_EAGAIN);
  CHECK(aloft_blocking_cancel(runtime, jobs[0]) == ALOFT_EBUSY);
  OK(aloft_blocking_cancel(runtime, jobs[2]));
}

static void test_blocking_work(void) {
  OK(aloft_execute(runtime, 0, begin_work, NULL));
  SOON(jobs_begun == 1);
  OK(aloft_execute(runtime, 0, queue_work, NULL));
  SOON(outcomes[1] == ALOFT_ETIMEDOUT && outcomes[2] == ALOFT_ECANCELED);
  may_end = 1;
  SOON(outcomes[0] == 1 && jobs_begun == 1);
}

// A pool whose first open hangs. Snapshots show its lease, and a job that blocks its loop.

static int resource;
static uint32_t attempts[64];
static _Atomic int opens, cancelled_opens, stalls, is_blocking;
static _Atomic uint64_t lease_id;
static aloft_pool *pool;

static void give_up(int status, void *attempt) {
  CHECK(status == ALOFT_ECANCELED);
  aloft_pool_open_failed(pool, *(uint32_t *)attempt);
  cancelled_opens++;
}

static void on_pool_open(aloft_pool *own, uint32_t slot, uint32_t upstream, void *context) {
  uint32_t *attempt = &attempts[opens++ % 64];
  OK(aloft_pool_attempt(own, slot, give_up, attempt, attempt));
  if (opens == 1) return;
  CHECK(*attempt != attempts[0]);
  OK(aloft_pool_opened(own, *attempt, &resource));
}

static void on_pool_close(aloft_pool *own, uint32_t slot, void *closed, void *context) {
  uint32_t attempt;
  OK(aloft_pool_attempt(own, slot, NULL, NULL, &attempt));
  OK(aloft_pool_closed(own, attempt));
}

static void leased(int status, aloft_lease lease, void *lent, void *context) {
  CHECK(status == ALOFT_OK && lent == &resource);
  lease_id = lease.id;
}

static void on_stall(const aloft_stall *stall, void *context) {
  CHECK(context == &stalls && stall->duration_ms >= 100 && stall->text[0] != 0);
  stalls += is_blocking && stall->loop == 0 && strcmp(stall->call, "job") == 0;
}

static void block(int status, void *context) {
  is_blocking = 1;
  SOON(!is_blocking);
}

static void taken(aloft_snapshot *snapshot, void *context) {
  CHECK(snapshot->loops_count == 2);
  aloft_snapshot_free(snapshot);
  completions++;
}

static void test_snapshots(void) {
  aloft_snapshot *snapshot;
  completions = 0;
  OK(aloft_snapshot_request(runtime, PATIENCE_MS, taken, NULL));
  SOON(completions == 1);
  OK(aloft_snapshot_take(runtime, PATIENCE_MS, &snapshot));
  CHECK(snapshot->statistics->accepted == 3 && strstr(snapshot->prometheus_text, "# TYPE aloft_"));
  CHECK(snapshot->pools_count == 1 && strcmp(snapshot->pools[0]->name, "kept") == 0);
  CHECK(snapshot->pools[0]->leases_count == 1);
  aloft_snapshot_free(snapshot);

  OK(aloft_execute(runtime, 0, block, NULL));
  SOON(stalls > 0);
  OK(aloft_snapshot_take(runtime, 50, &snapshot));
  is_blocking = 0;
  CHECK(snapshot->loops[0]->is_stalled && !snapshot->loops[0]->has_answered);
  CHECK(snapshot->loops[0]->stalls >= 1 && snapshot->loops[0]->last_stall->loop == 0);
  aloft_snapshot_free(snapshot);
}

static void test_pool(void) {
  NEW(aloft_pool_options, options, .size = 1, .open_ms_max = 100, .open_retry_ms = 50);
  NEW(aloft_pool_callbacks, callbacks, .on_open = on_pool_open, .on_close = on_pool_close);
  OK(aloft_pool_create(runtime, 0, &options, &callbacks, NULL, &pool));
  OK(aloft_pool_set_name(pool, "kept"));
  OK(aloft_pool_lease(pool, PATIENCE_MS, leased, NULL));
  SOON(lease_id != 0 && cancelled_opens == 1);
  test_snapshots();
  completions = 0;
  OK(aloft_pool_return(pool, (aloft_lease){lease_id}, ALOFT_LEASE_SOUND));
  OK(aloft_pool_destroy(pool, 0, completed, NULL));
  SOON(completions == 1);
}

#ifdef WITH_NODE
// An entity that counts. "+" adds one, "-" adds and fails, "f" adds and flushes, "a" sets an alarm
// that adds ten, and "?" asks.

static aloft_node *node;
static _Atomic int joined, rung, stop_reasons;
// The first byte of the last reply or state, or a failure's status.
static _Atomic int answer;

static int add(aloft_entity *entity, int more) {
  char count = 0;
  aloft_entity_state(entity, &count, 1);
  count += more;
  OK(aloft_entity_save(entity, &count, 1));
  return count;
}

static void flushed(int status, void *entity) {
  OK(status);
  OK(aloft_entity_complete(entity, 0));
}

static int on_entity_call(aloft_entity *entity, const void *data, size_t length, void *context) {
  char word = *(const char *)data, count = add(entity, strchr("+-f", word) != NULL);
  CHECK(strcmp(aloft_entity_name(entity), "d7") == 0);
  OK(aloft_entity_set_user_data(entity, &stop_reasons));
  OK(aloft_entity_reply(entity, &count, 1));
  switch (word) {
  case '-': return -1;
  case 'f': OK(aloft_entity_flush(entity, flushed, entity)); return ALOFT_ENTITY_PENDING;
  case 'a':
    OK(aloft_entity_set_alarm(entity, PATIENCE_MS));
    OK(aloft_entity_cancel_alarm(entity));
    CHECK(!aloft_entity_has_alarm(entity));
    OK(aloft_entity_set_alarm(entity, 20));
  }
  return 0;
}

static int on_alarm(aloft_entity *entity, void *context) {
  CHECK(!aloft_entity_has_alarm(entity));
  add(entity, 10);
  rung++;
  return 0;
}

static void on_stop(aloft_entity *entity, uint32_t reason, void *context) {
  if (aloft_entity_user_data(entity) == &stop_reasons) stop_reasons |= 1 << reason;
}

static void answered(int status, const void *data, size_t length, void *context) {
  answer = status == ALOFT_OK ? *(const char *)data : status;
}

static int call_entity(const char *word, const char *key) {
  NEW(aloft_entity_call_options, options, .key = key, .timeout_ms = PATIENCE_MS);
  answer = 0;
  OK(aloft_entity_call(node, "counter", "d7", word, 1, &options, answered, NULL));
  SOON(answer != 0);
  return answer;
}

static void test_entity(void) {
  NEW(aloft_entity_options, options, .durability = ALOFT_DURABILITY_DURABLE, .idle_after_ms = 100);
  NEW(aloft_entity_callbacks, callbacks, .on_call = on_entity_call, .on_alarm = on_alarm,
      .on_stop = on_stop);
  OK(aloft_node_host_entities(node, "counter", &options, &callbacks, NULL));
  CHECK(aloft_node_host_entities(node, "counter", &options, &callbacks, NULL) == ALOFT_EINVAL);
  CHECK(call_entity("+", NULL) == 1 && call_entity("+", "once") == 2);
  CHECK(call_entity("f", NULL) == 3 && call_entity("+", "once") == 2);
  CHECK(call_entity("-", NULL) == ALOFT_EFAILED && call_entity("a", NULL) == 3);
  SOON(rung > 0 && stop_reasons == (1 << ALOFT_ENTITY_CANCELLED | 1 << ALOFT_ENTITY_IDLE));
  CHECK(call_entity("?", NULL) == 13);
}

// An owner's write, and a confirmed read

static char id[ALOFT_SESSION_ID_SIZE];
static aloft_sessions *fenced;

static void session_done(int status, const aloft_session_result *result, void *context) {
  OK(status);
  if (id[0] == 0) strcpy(id, result->id);
  answer = result->length > 0 ? *(const char *)result->state : 1;
}

static void write_as_owner(int status, void *context) {
  OK(aloft_node_sessions_as_owner(node, id, "ann", PATIENCE_MS, &fenced));
  OK(aloft_session_put(fenced, id, ALOFT_SESSION_ANY_VERSION, "B", 1, session_done, NULL));
}

static void test_session(void) {
  NEW(aloft_session_options, options, .durability = ALOFT_DURABILITY_DURABLE);
  aloft_sessions *sessions;
  OK(aloft_node_sessions(node, "ann", PATIENCE_MS, &sessions));
  answer = 0;
  OK(aloft_session_create(sessions, NULL, "A", 1, &options, session_done, NULL));
  SOON(answer > 0);
  answer = 0;
  OK(aloft_execute(runtime, 0, write_as_owner, NULL));
  SOON(answer > 0);
  answer = 0;
  OK(aloft_session_get_confirmed(sessions, id, session_done, NULL));
  SOON(answer == 'B');
  OK(aloft_sessions_destroy(fenced));
  OK(aloft_sessions_destroy(sessions));
}

// A node that is held at format version 5, and calls itself

static void on_node(aloft_node *own, const aloft_node_event *event, void *context) {
  if (event->kind == ALOFT_NODE_JOINED) joined = event->node;
}

static void on_node_call(aloft_node *own, aloft_request request, uint32_t from, uint32_t left_ms,
                         const void *data, size_t length, void *context) {
  OK(aloft_node_reply(own, request, data, length));
}

static void on_conflict(aloft_node *own, const void *name, size_t length, uint32_t other,
                        void *context) {
  CHECK(!"a single node has a conflict of names");
}

static void test_node(void) {
  aloft_node_key key = {"a key of the cluster's", 22};
  char release[ALOFT_MEMBER_VERSION_SIZE];
  uint32_t format_version_max;
  NEW(aloft_node_status, status);
  NEW(aloft_node_callbacks, callbacks, .on_event = on_node, .on_call = on_node_call);
  NEW(aloft_node_options, options, .keys = &key, .keys_count = 1, .timing = ALOFT_TIMING_RELAXED,
      .join_timeout_ms = PATIENCE_MS, .format_version_max = 5);
#ifdef WITH_STORE
  options.store = getenv("ALOFT_TEST_STORE");
#else
  options.name = options.data_directory = "a";
  options.disk_reserve_bytes = 1 << 20;
#endif
  OK(aloft_node_join(runtime, &options, &callbacks, NULL, &node));
  OK(aloft_node_on_name_conflict(node, on_conflict, NULL));
  SOON(joined != 0);
  SOON(aloft_node_status_get(node, &status) == ALOFT_OK && status.is_ready);
  test_entity();
  test_session();
  OK(aloft_node_status_get(node, &status));
  OK(aloft_node_member_version(node, joined, release, sizeof release, &format_version_max));
  CHECK(status.format_version == 5 && format_version_max == 5 && release[0] != 0);
  answer = 0;
  OK(aloft_node_call(node, joined, "s", 1, PATIENCE_MS, answered, NULL, NULL));
  SOON(answer == 's');
}
#endif

// It stops the node, too.
static void test_shutdown(void) {
  NEW(aloft_shutdown_report, report, .calls = 7, .node_messages = 7);
  OK(aloft_runtime_shutdown(runtime, PATIENCE_MS, NULL, NULL));
  OK(aloft_runtime_wait_for(runtime, 2 * PATIENCE_MS, &report));
  CHECK(report.connections + report.tasks + report.leases + report.nodes == 0);
  CHECK(report.calls + report.node_messages == 0);
}

int main(int count, char **words) {
  NEW(aloft_runtime_options, options, .event_loops = 2, .connections_max = 200,
      .blocking_threads_max = 1, .blocking_queue_max = 2, .stall_ms = 100, .on_stall = on_stall,
      .stall_context = &stalls);
  CHECK(count == 2 && chdir(words[1]) == 0 && aloft_version() >= ALOFT_VERSION);
  OK(aloft_runtime_create(&options, &runtime));
  test_connections();
  test_watch();
  test_blocking_work();
  test_pool();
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
