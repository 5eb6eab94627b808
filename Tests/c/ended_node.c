// Every function that libaloft_node adds, called after the runtime's end and before its
// destruction: from a plain thread and from on_ended, after a shutdown that has left the node time
// and after one that hasn't. None traps or waits, and each promised callback comes. LateCallTests
// checks that no function is missing.
#include <ftw.h>
#include "aloft_entities.h"
#include "aloft_node.h"
#include "aloft_topics.h"
#include "sockets.h"

#define LONG_MS 600000 // longer than the test may take

enum { HOME, OTHER_LOOP, OWNER, CLIENT, ACCESSES };

// What is left of a runtime.
static struct {
  aloft_runtime *runtime;
  aloft_node *node;
  aloft_sessions *sessions[ACCESSES];
  aloft_attachment attachments[ACCESSES];
  aloft_reader *readers[2];
  aloft_entity *entity;
  aloft_request request;
  aloft_call call;
  aloft_exchange exchange;
  char id[ALOFT_SESSION_ID_SIZE], address[ALOFT_ADDRESS_SIZE], token[ALOFT_CLIENT_TOKEN_SIZE];
  int browser, has_stopped;
} old;
static char directory[64];
static latch ready = LATCH_INIT(0), owed = LATCH_INIT(0);

static void *promise(latch *l) {
  pthread_mutex_lock(&l->mutex);
  l->left++;
  pthread_mutex_unlock(&l->mutex);
  return l;
}

// The call is refused, and so its callback, which gets no context, never comes.
#define REFUSED(call) EXPECT(ALOFT_ESHUTDOWN, call)

static void told(void *context) {
  CHECK(context != NULL);
  latch_down(context);
}
static void failed(int status, void *context) {
  CHECK(status < 0);
  told(context);
}
static void unanswered(int status, const void *data, size_t length, void *context) {
  (void)data, (void)length, failed(status, context);
}
static void never(int status, const aloft_session_result *result, void *context) {
  (void)status, (void)result, (void)context, abort();
}
static void never_described(int status, const aloft_session_details *details, void *context) {
  (void)status, (void)details, (void)context, abort();
}
static void never_placed(int status, aloft_cursor cursor, void *context) {
  (void)status, (void)cursor, (void)context, abort();
}
static void never_read(int status, aloft_cursor cursor, const void *state, size_t length, void *c) {
  (void)status, (void)cursor, (void)state, (void)length, (void)c, abort();
}
static void never_found(int status, const aloft_topic_info *info, void *context) {
  (void)status, (void)info, (void)context, abort();
}
static void never_listed(const aloft_topic_info *info, void *context) {
  (void)info, (void)context, abort();
}
static void never_saved(int status, const aloft_backup *backup, void *context) {
  (void)status, (void)backup, (void)context, abort();
}
static int never_visited(const aloft_node_member *member, void *context) {
  (void)member, (void)context, abort();
}

// ---- The runtime's life

static void changed(aloft_node *node, const aloft_node_event *event, void *context) {
  (void)node, (void)context;
  if (event->kind == ALOFT_NODE_JOINED) latch_down(&ready);
}

static void keep_request(aloft_node *node, aloft_request request, uint32_t from,
                         uint32_t timeout_ms, const void *data, size_t length, void *context) {
  (void)node, (void)from, (void)timeout_ms, (void)data, (void)length, (void)context;
  old.request = request;
  latch_down(&ready);
}

static void stopped(aloft_node *node, int status, void *context) {
  (void)node, (void)status, (void)context;
  old.has_stopped = 1;
}

static void succeeded(int status, const aloft_session_result *result, void *context) {
  (void)result, (void)context;
  OK(status);
  latch_down(&ready);
}

static void created(int status, const aloft_session_result *result, void *context) {
  OK(status);
  strcpy(old.id, result->id);
  told(context);
}

static void published(int status, aloft_cursor cursor, void *context) {
  (void)cursor;
  OK(status);
  told(context);
}

static int got_event(aloft_cursor cursor, const void *data, size_t length, void *context) {
  (void)cursor, (void)data, (void)length, told(context);
  return 0;
}

static int never_skipped(aloft_cursor cursor, void *context) {
  (void)cursor, (void)context, abort();
}

static int keep_entity(aloft_entity *entity, const void *data, size_t length, void *context) {
  (void)data, (void)length, (void)context;
  OK(aloft_entity_save(entity, "state", 5));
  old.entity = entity;
  latch_down(&ready);
  return ALOFT_ENTITY_PENDING;
}

static void no_entity_listed(const char *kind, const char *name, void *context) {
  (void)kind, (void)name, (void)context;
  abort();
}

static void no_entity_found(int status, const aloft_entity_info *info, void *context) {
  (void)status, (void)info, (void)context;
  abort();
}

static void entity_stopped(aloft_entity *entity, uint32_t reason, void *context) {
  CHECK(entity == old.entity && reason == ALOFT_ENTITY_CANCELLED);
  told(context);
}

static void requested(aloft_exchange exchange, const aloft_http_request *request, void *context) {
  (void)request, (void)context;
  old.exchange = exchange;
  latch_down(&ready);
}

static const aloft_node_key key = {"a key for the test of late calls", 32};
static const aloft_node_options joining = {
    .struct_size = sizeof joining, .name = "a", .keys = &key, .keys_count = 1,
    .data_directory = directory, .session_listen = "127.0.0.1:0", .timing = ALOFT_TIMING_RELAXED,
    .join_timeout_ms = LONG_MS};
static const aloft_node_callbacks node_calls = {.struct_size = sizeof node_calls,
                                                .on_event = changed, .on_call = keep_request,
                                                .on_stopped = stopped};
static const char *const addresses[] = {old.address};
static const aloft_client_options dialing = {.struct_size = sizeof dialing, .addresses = addresses,
                                             .addresses_count = 1, .token = old.token, .loop = 1,
                                             .timeout_ms = LONG_MS};
static const aloft_session_options durable = {.struct_size = sizeof durable,
                                              .durability = ALOFT_DURABILITY_DURABLE};
static const aloft_topic_options history = {.struct_size = sizeof history,
                                            .durability = ALOFT_DURABILITY_DURABLE};
static const aloft_reader_callbacks reader_calls = {
    .struct_size = sizeof reader_calls, .on_event = got_event, .on_gap = never_skipped};
static const aloft_entity_options kind = {
    .struct_size = sizeof kind, .durability = ALOFT_DURABILITY_DURABLE, .time_limit_ms = LONG_MS};
static const aloft_entity_callbacks entity_calls = {
    .struct_size = sizeof entity_calls, .on_call = keep_entity, .on_stop = entity_stopped};
static const aloft_entity_call_options patient = {.struct_size = sizeof patient,
                                                  .timeout_ms = LONG_MS};
static const aloft_http_callbacks http_calls = {.struct_size = sizeof http_calls,
                                                .on_request = requested};

static void become_owner(void *unused) {
  (void)unused;
  OK(aloft_node_sessions_as_owner(old.node, old.id, "ann", LONG_MS, &old.sessions[OWNER]));
}

static void begin_reading(void *reader) {
  OK(aloft_topic_read(old.sessions[HOME], "t", &history, NULL, &reader_calls, promise(&ready),
                      reader));
}

static void hold_exchange(void) {
  const char request[] = "GET / HTTP/1.1\r\nhost: a\r\n\r\n";
  char address[ALOFT_ADDRESS_SIZE];
  aloft_listener web;
  OK(aloft_http_listen(old.runtime, "127.0.0.1:0", NULL, NULL, &http_calls, NULL, &web));
  OK(aloft_listener_address(old.runtime, web, address, sizeof address));
  promise(&ready);
  old.browser = dial_surely(address);
  CHECK(write(old.browser, request, strlen(request)) == (ssize_t)strlen(request));
}

// A shutdown would wait for this work until its time limit.
static void leave_work_unfinished(void) {
  aloft_node_status status = {.struct_size = sizeof status};
  OK(aloft_node_status_get(old.node, &status));
  promise(&ready);
  OK(aloft_node_call(old.node, status.node, "c", 1, LONG_MS, unanswered, promise(&owed),
                     &old.call));
  OK(aloft_node_host_entities(old.node, "k", &kind, &entity_calls, promise(&owed)));
  promise(&ready);
  OK(aloft_entity_call(old.node, "k", "e", "c", 1, &patient, unanswered, promise(&owed)));
  hold_exchange();
}

static void live(int is_busy) {
  aloft_runtime_options options = {.struct_size = sizeof options, .event_loops = 2};
  memset(&old, 0, sizeof old);
  OK(aloft_runtime_create(&options, &old.runtime));
  promise(&ready);
  OK(aloft_node_join(old.runtime, &joining, &node_calls, NULL, &old.node));
  latch_wait(&ready);
  OK(aloft_node_sessions(old.node, "ann", LONG_MS, &old.sessions[HOME]));
  OK(aloft_node_sessions_on(old.node, 1, "ann", LONG_MS, &old.sessions[OTHER_LOOP]));
  OK(aloft_session_create(old.sessions[HOME], NULL, "s", 1, &durable, created, promise(&ready)));
  OK(aloft_topic_publish(old.sessions[HOME], "t", &history, NULL, "e", 1, published,
                         promise(&ready)));
  latch_wait(&ready);
  on_loop(old.runtime, 0, become_owner, NULL);
  OK(aloft_node_session_address(old.node, old.address, sizeof old.address));
  OK(aloft_client_token(&key, "ann", 0, old.token, sizeof old.token));
  OK(aloft_client_connect(old.runtime, &dialing, &old.sessions[CLIENT]));
  for (int i = 0; i < ACCESSES; i++) {
    OK(aloft_session_attach(old.sessions[i], old.id, 0, NULL, succeeded, promise(&ready),
                            &old.attachments[i]));
  }
  for (uint32_t i = 0; i < 2; i++) on_loop(old.runtime, i, begin_reading, &old.readers[i]);
  if (is_busy) leave_work_unfinished();
  latch_wait(&ready);
}

// ---- After its end

static void use_node(aloft_node *n) {
  const aloft_node_certificate certificate = {"c", "k", "a"};
  aloft_node_statistics statistics = {.struct_size = sizeof statistics};
  aloft_node_status status = {.struct_size = sizeof status};
  char text[ALOFT_ADDRESS_SIZE];
  aloft_sessions *sessions;
  aloft_node *other;
  size_t taken;
  REFUSED(aloft_node_join(old.runtime, &joining, &node_calls, NULL, &other));
  REFUSED(aloft_client_connect(old.runtime, &dialing, &sessions));
  REFUSED(aloft_node_status_get(n, &status));
  REFUSED(aloft_node_statistics_get(n, &statistics));
  REFUSED(aloft_node_member_version(n, 1, text, sizeof text, NULL));
  REFUSED(aloft_node_for_each_member(n, never_visited, NULL));
  REFUSED(aloft_node_session_address(n, text, sizeof text));
  OK(aloft_node_address(n, text, sizeof text));
  CHECK(aloft_node_slot_owner(n, 0) >= 0);
  REFUSED(aloft_node_set_draining(n, "a", 1, failed, NULL));
  REFUSED(aloft_node_set_weight(n, "a", 1, failed, NULL));
  REFUSED(aloft_node_forget(n, "a", failed, NULL));
  REFUSED(aloft_node_set_keys(n, &key, 1));
  REFUSED(aloft_node_set_certificate(n, &certificate));
  REFUSED(aloft_node_on_name_conflict(n, NULL, NULL));
  REFUSED(aloft_node_serve_sessions(n, NULL, NULL));
  REFUSED(aloft_node_backup(n, directory, never_saved, NULL));
  REFUSED(aloft_node_call(n, 1, "c", 1, LONG_MS, unanswered, NULL, NULL));
  REFUSED(aloft_node_cancel(n, old.call));
  REFUSED(aloft_node_reply(n, old.request, "r", 1));
  REFUSED(aloft_node_refuse(n, old.request, 2, NULL, 0));
  REFUSED(aloft_node_send(n, 2, 0, ALOFT_SEND_ACKNOWLEDGED, "m", 1, failed, NULL));
  EXPECT(ALOFT_EWRONGTHREAD, aloft_node_broadcast(n, 0, "m", 1, NULL));
  EXPECT(ALOFT_EWRONGTHREAD, aloft_node_write(n, 2, 0, "m", 1, &taken));
  REFUSED(aloft_node_host_entities(n, "late", &kind, &entity_calls, NULL));
  REFUSED(aloft_entity_call(n, "k", "e", "c", 1, &patient, unanswered, NULL));
  REFUSED(aloft_entity_list(n, NULL, no_entity_listed, failed, NULL));
  REFUSED(aloft_entity_describe(n, "k", "e", no_entity_found, NULL));
  REFUSED(aloft_entity_remove(n, "k", "e", failed, NULL));
  REFUSED(aloft_entity_remove_message(n, "k", "e", 1, failed, NULL));
  EXPECT(ALOFT_EWRONGTHREAD, aloft_node_sessions_as_owner(n, old.id, NULL, 0, &sessions));
  OK(aloft_client_acting_as(old.sessions[CLIENT], "ann", &sessions));
  REFUSED(aloft_session_touch(sessions, old.id, never, NULL));
  OK(aloft_sessions_destroy(sessions));
  EXPECT(ALOFT_EINVAL, aloft_client_acting_as(old.sessions[HOME], "ann", &sessions));
  OK(aloft_node_sessions(n, NULL, 0, &sessions));
  REFUSED(aloft_session_touch(sessions, old.id, never, NULL));
  OK(aloft_sessions_destroy(sessions));
  OK(aloft_node_sessions_on(n, 1, NULL, 0, &sessions));
  OK(aloft_sessions_destroy(sessions));
  REFUSED(aloft_node_leave(n, LONG_MS, failed, NULL));
  REFUSED(aloft_node_stop(n));
}

static void use_sessions(aloft_sessions *s, const char *id, aloft_attachment attachment) {
  const aloft_session_field field = {"f", "v", 1};
  REFUSED(aloft_session_create(s, NULL, "s", 1, &durable, never, NULL));
  REFUSED(aloft_session_open(s, "n", "s", 1, &durable, never, NULL));
  REFUSED(aloft_session_find(s, "n", never, NULL));
  REFUSED(aloft_session_get(s, id, ALOFT_SESSION_LATEST, never, NULL));
  REFUSED(aloft_session_get(s, id, 0, never, NULL));
  REFUSED(aloft_session_get_confirmed(s, id, never, NULL));
  REFUSED(aloft_session_peek(s, id, never, NULL));
  REFUSED(aloft_session_describe(s, id, never_described, NULL));
  REFUSED(aloft_session_list(s, NULL, never, NULL));
  REFUSED(aloft_session_put(s, id, ALOFT_SESSION_ANY_VERSION, "s", 1, never, NULL));
  REFUSED(aloft_session_append(s, id, "s", 1, never, NULL));
  REFUSED(aloft_session_patch(s, id, &field, 1, never, NULL));
  REFUSED(aloft_session_publish(s, id, "e", 1, never, NULL));
  REFUSED(aloft_session_put_once(s, id, "k", ALOFT_SESSION_ANY_VERSION, "s", 1, never, NULL));
  REFUSED(aloft_session_append_once(s, id, "k", "s", 1, never, NULL));
  REFUSED(aloft_session_patch_once(s, id, "k", &field, 1, never, NULL));
  REFUSED(aloft_session_publish_once(s, id, "k", "e", 1, never, NULL));
  REFUSED(aloft_session_update_once(s, id, "k", 1, "s", 1, never, NULL));
  REFUSED(aloft_session_find_update(s, id, "k", never, NULL));
  REFUSED(aloft_session_acknowledge(s, id, 1, never, NULL));
  REFUSED(aloft_session_set_idle_timeout(s, id, 1, never, NULL));
  REFUSED(aloft_session_set_lifetime(s, id, 1, 1, never, NULL));
  REFUSED(aloft_session_set_phase(s, id, ALOFT_PHASE_SUSPENDED, never, NULL));
  REFUSED(aloft_session_touch(s, id, never, NULL));
  REFUSED(aloft_session_regenerate(s, id, NULL, never, NULL));
  REFUSED(aloft_session_close(s, id, never, NULL));
  REFUSED(aloft_session_attach(s, id, 0, NULL, never, NULL, NULL));
  REFUSED(aloft_session_watch(s, id, 0, NULL, never, NULL, NULL));
  REFUSED(aloft_session_detach(s, attachment));
}

static void use_topics(aloft_sessions *s) {
  const aloft_topic_change change = {.struct_size = sizeof change, .event = "e", .event_length = 1,
                                     .state = "s", .state_length = 1};
  const char *const names[] = {"t"};
  const aloft_topic_stream stream = {.struct_size = sizeof stream, .topics = names,
                                     .topics_count = 1};
  aloft_reader *reader;
  REFUSED(aloft_topic_publish(s, "t", &history, "k", "e", 1, never_placed, NULL));
  REFUSED(aloft_topic_cursor(s, "t", &history, never_placed, NULL));
  REFUSED(aloft_topic_write(s, "t", &history, &change, never_placed, NULL));
  REFUSED(aloft_topic_find_update(s, "t", &history, "k", never_placed, NULL));
  REFUSED(aloft_topic_get(s, "t", &history, never_read, NULL));
  REFUSED(aloft_topic_describe(s, "t", never_found, NULL));
  REFUSED(aloft_topic_list(s, NULL, never_listed, failed, NULL));
  REFUSED(aloft_topic_set_history(s, "t", &history, failed, NULL));
  REFUSED(aloft_topic_set_idle_timeout(s, "t", &history, 1, failed, NULL));
  REFUSED(aloft_topic_end_streams(s, "t", &history, "ann", failed, NULL));
  REFUSED(aloft_topic_delete(s, "t", failed, NULL));
  EXPECT(ALOFT_EWRONGTHREAD, aloft_topic_read(s, "t", NULL, NULL, &reader_calls, NULL, &reader));
  if (old.entity == NULL) return;
  EXPECT(ALOFT_ECLOSED, aloft_http_respond_topics(old.exchange, s, &stream, NULL, NULL));
}

// Its step is still pending.
static void use_entity(aloft_entity *e) {
  CHECK(strcmp(aloft_entity_name(e), "e") == 0);
  EXPECT(5, aloft_entity_state(e, NULL, 0));
  EXPECT(0, aloft_entity_has_alarm(e));
  OK(aloft_entity_set_user_data(e, &old));
  CHECK(aloft_entity_user_data(e) == &old);
  EXPECT(ALOFT_ENODE, aloft_entity_save(e, "s", 1));
  EXPECT(ALOFT_ENODE, aloft_entity_set_alarm(e, 1));
  EXPECT(ALOFT_ENODE, aloft_entity_cancel_alarm(e));
  EXPECT(ALOFT_ENODE, aloft_entity_send(e, "k", "e", "m", 1, 0));
  EXPECT(ALOFT_ENODE, aloft_entity_send_with_id(e, "k", "e", "m", 1, 0, "id"));
  EXPECT(ALOFT_ENODE, aloft_entity_cancel(e, "id"));
  EXPECT(ALOFT_ENODE, aloft_entity_publish(e, "t", "m", 1));
  CHECK(aloft_entity_message_id(e) == 0);
  EXPECT(0, aloft_entity_message_attempt(e));
  EXPECT(ALOFT_ENODE, aloft_entity_flush_ending(e, failed, NULL));
  EXPECT(ALOFT_ENODE, aloft_entity_flush_resumable(e, failed, NULL));
  EXPECT(0, aloft_entity_is_resuming(e));
  OK(aloft_entity_reply(e, "r", 1));
  OK(aloft_entity_complete(e, 0));
}

static void use_all(int status, void *context) {
  (void)status;
  use_node(old.node);
  for (int i = 0; i < ACCESSES; i++) use_sessions(old.sessions[i], old.id, old.attachments[i]);
  for (int i = 0; i < CLIENT; i++) use_topics(old.sessions[i]);
  if (old.entity != NULL) use_entity(old.entity);
  for (int i = 0; i < 2; i++) {
    EXPECT(ALOFT_EWRONGTHREAD, aloft_reader_resume(old.readers[i]));
    OK(aloft_reader_close(old.readers[i]));
  }
  for (int i = 0; i < ACCESSES; i++) OK(aloft_sessions_destroy(old.sessions[i]));
  EXPECT(old.has_stopped ? ALOFT_OK : ALOFT_ESHUTDOWN, aloft_node_destroy(old.node));
  told(context);
}

static int remove_entry(const char *path, const struct stat *file, int type, struct FTW *walk) {
  (void)file, (void)type, (void)walk;
  return remove(path);
}

void __lsan_do_leak_check(void) __attribute__((weak));

int main(void) {
  char root[32] = "/tmp/aloft-ended-";
  alarm(240);
  memset(root + strlen(root), 'X', 6); // which mkdtemp replaces
  CHECK(mkdtemp(root) != NULL);
  for (int round = 0; round < 4; round++) {
    const int is_busy = round / 2, is_in_callback = round % 2;
    const uint32_t limit_ms = is_busy ? 0 : LONG_MS;
    // A node that is cut off keeps its memory, which its disk's thread may still use. So leaks are
    // looked for once, before the first of those.
    if (is_busy && __lsan_do_leak_check != NULL) __lsan_do_leak_check();
    snprintf(directory, sizeof directory, "%s/%d", root, round);
    live(is_busy);
    OK(aloft_runtime_shutdown(old.runtime, limit_ms, is_in_callback ? use_all : NULL,
                              promise(&owed)));
    OK(aloft_runtime_wait(old.runtime));
    if (!is_in_callback) use_all(0, &owed);
    latch_wait(&owed);
    OK(aloft_runtime_wait(old.runtime));
    OK(aloft_runtime_destroy(old.runtime));
    if (is_busy) close(old.browser);
  }
  nftw(root, remove_entry, 8, FTW_DEPTH | FTW_PHYS);
  puts("ended_node: ok");
  return 0;
}
