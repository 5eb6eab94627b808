// Entities by aloft_entities.h, on one node that is restarted; and that node's call to itself.
#include <ftw.h>
#include <semaphore.h>
#include "aloft_entities.h"
#include "aloft_node.h"
#include "check.h"

static char root[] = "/tmp/aloft-entities-c-XXXXXX";
static aloft_runtime *runtime;
static aloft_node *node;
static uint32_t own;
static sem_t joined, answer, waiting, rung, flushed, cancelled;
static aloft_entity *pending;
static int outcome, replied, stops[3];

static int count_of(aloft_entity *entity) {
  int count = 0;
  CHECK(aloft_entity_state(entity, &count, sizeof count) == aloft_entity_state(entity, NULL, 0));
  return count;
}

static int add(aloft_entity *entity, int amount) {
  const int count = count_of(entity) + amount;
  OK(aloft_entity_reply(entity, &count, sizeof count));
  return aloft_entity_save(entity, &count, sizeof count);
}

static void on_flushed(int status, void *context) {
  OK(status);
  sem_post(context);
}

static int on_call(aloft_entity *entity, const void *data, size_t length, void *context) {
  const char command = *(const char *)data;
  CHECK(length == 1 && context == root && strcmp(aloft_entity_name(entity), "x") == 0);
  OK(aloft_entity_set_user_data(entity, root));
  OK(add(entity, 1));
  if (command == 'a') {
    OK(aloft_entity_set_alarm(entity, UINT64_MAX));
    OK(aloft_entity_cancel_alarm(entity));
    CHECK(aloft_entity_has_alarm(entity) == 0);
    OK(aloft_entity_set_alarm(entity, 1));
    CHECK(aloft_entity_has_alarm(entity) == 1);
  }
  if (command == 'F') {
    OK(aloft_entity_flush_ending(entity, on_flushed, &flushed));
    OK(add(entity, 1000));
    return ALOFT_EINVAL;
  }
  if (command != 'p') return command == 'f' ? ALOFT_EINVAL : 0;
  pending = entity;
  sem_post(&waiting);
  return ALOFT_ENTITY_PENDING;
}

// Stores its message, and passes it on to x and, after an hour, to itself.
static int on_relay(aloft_entity *entity, const void *data, size_t length, void *context) {
  static char large[(64 << 10) + 1];
  (void)context;
  EXPECT(ALOFT_EMSGSIZE, aloft_entity_send(entity, "counter", "x", large, sizeof large, 0));
  EXPECT(ALOFT_EINVAL, aloft_entity_send(entity, "counter", "", data, length, 0));
  EXPECT(ALOFT_EINVAL, aloft_entity_send(entity, NULL, "x", data, length, 0));
  OK(aloft_entity_send(entity, "relay", "x", large, sizeof large - 1, 3600000));
  EXPECT(ALOFT_ELIMIT, aloft_entity_send(entity, "relay", "x", large, sizeof large - 1, 0));
  OK(aloft_entity_send(entity, "counter", "x", data, length, 0));
  return aloft_entity_save(entity, data, length);
}

// A call sets two timers, cancels one, and publishes. The other fails at its first attempt.
static int on_timers(aloft_entity *entity, const void *data, size_t length, void *first_id) {
  static char large[(32 << 10) + 1];
  const char command = *(const char *)data;
  const uint64_t id = aloft_entity_message_id(entity);
  if (command == 'l') {
    int status = 0;
    while (status == 0) status = aloft_entity_publish(entity, "news", large, sizeof large - 1);
    return status;
  }
  if (command == 't') {
    CHECK(id == 0 && aloft_entity_message_attempt(entity) == 0);
    EXPECT(ALOFT_EINVAL, aloft_entity_send_with_id(entity, "timers", "x", "c", 1, 1, ""));
    OK(aloft_entity_send_with_id(entity, "timers", "x", "c", 1, 1, "cancelled"));
    OK(aloft_entity_send_with_id(entity, "timers", "x", "r", 1, 1, "replaced"));
    OK(aloft_entity_send_with_id(entity, "timers", "x", "k", 1, 2, "replaced"));
    OK(aloft_entity_cancel(entity, "cancelled"));
    EXPECT(ALOFT_EINVAL, aloft_entity_cancel(entity, NULL));
    EXPECT(ALOFT_EMSGSIZE, aloft_entity_publish(entity, "news", large, sizeof large));
    EXPECT(ALOFT_EINVAL, aloft_entity_publish(entity, "", data, length));
    return aloft_entity_publish(entity, "news", data, length);
  }
  CHECK(command == 'k' && id != 0);
  if (*(uint64_t *)first_id == 0) {
    EXPECT(1, aloft_entity_message_attempt(entity));
    *(uint64_t *)first_id = id;
    return ALOFT_EINVAL;
  }
  CHECK(id == *(uint64_t *)first_id && aloft_entity_message_attempt(entity) == 2);
  sem_post(&rung);
  return 0;
}

static void on_failure(const char *name, const char *reason, void *context) {
  (void)context;
  CHECK(strcmp(name, "x") == 0 && strstr(reason, "the message"));
}

static int on_alarm(aloft_entity *entity, void *context) {
  (void)context;
  sem_post(&rung);
  return add(entity, 10);
}

static void on_cancel(aloft_entity *entity, void *context) {
  (void)context;
  CHECK(entity == pending);
  sem_post(&cancelled);
}

static void on_stop(aloft_entity *entity, uint32_t reason, void *context) {
  CHECK(aloft_entity_user_data(entity) == context);
  stops[reason]++;
  EXPECT(reason == ALOFT_ENTITY_CANCELLED ? ALOFT_ENODE : 0, add(entity, 100));
}

static void answered(int status, const void *data, size_t length, void *context) {
  (void)context;
  outcome = status;
  if (length == sizeof replied) memcpy(&replied, data, length);
  sem_post(&answer);
}

static void begin(const char *kind, const char *command, const char *key) {
  aloft_entity_call_options options = {.struct_size = sizeof options, .timeout_ms = 60000};
  options.key = key;
  OK(aloft_entity_call(node, kind, "x", command, 1, &options, answered, NULL));
}

// The count of the next answer, or its negative status.
static int result(void) {
  sem_wait(&answer);
  return outcome ? outcome : replied;
}

static int call(const char *command, const char *key) {
  begin("counter", command, key);
  return result();
}

static void on_event(aloft_node *from, const aloft_node_event *event, void *context) {
  (void)from, (void)context;
  if (event->kind != ALOFT_NODE_JOINED) return;
  own = event->node;
  sem_post(&joined);
}

static void on_node_call(aloft_node *to, aloft_request request, uint32_t from, uint32_t timeout_ms,
                         const void *data, size_t length, void *context) {
  (void)timeout_ms, (void)data, (void)length, (void)context;
  OK(aloft_node_reply(to, request, &from, sizeof from));
}

static void start(void) {
  const aloft_node_key key = {"a key for the tests of entities", 31};
  aloft_node_options options = {.struct_size = sizeof options, .name = "a", .keys_count = 1};
  aloft_node_callbacks events = {.struct_size = sizeof events, .on_event = on_event};
  aloft_entity_options limits = {.struct_size = sizeof limits, .queue_max = 1};
  aloft_entity_callbacks callbacks = {sizeof callbacks, on_call, on_alarm, on_cancel, on_stop, 0};
  options.keys = &key;
  options.data_directory = root;
  options.timing = ALOFT_TIMING_RELAXED;
  events.on_call = on_node_call;
  OK(aloft_runtime_create(NULL, &runtime));
  OK(aloft_node_join(runtime, &options, &events, NULL, &node));
  OK(aloft_node_host_entities(node, "replicated", NULL, &callbacks, root));
  limits.durability = ALOFT_DURABILITY_LOCAL;
  EXPECT(ALOFT_EINVAL, aloft_node_host_entities(node, "counter", &limits, &callbacks, root));
  limits.durability = ALOFT_DURABILITY_DURABLE;
  OK(aloft_node_host_entities(node, "counter", &limits, &callbacks, root));
  EXPECT(ALOFT_EINVAL, aloft_node_host_entities(node, "counter", &limits, &callbacks, root));
  limits.time_limit_ms = 50;
  OK(aloft_node_host_entities(node, "hasty", &limits, &callbacks, root));
  const aloft_entity_callbacks relay = {.struct_size = sizeof relay, .on_call = on_relay};
  limits.time_limit_ms = 0;
  OK(aloft_node_host_entities(node, "relay", &limits, &relay, NULL));
  sem_wait(&joined);
}

static void stop(void) {
  OK(aloft_runtime_shutdown(runtime, 60000, NULL, NULL));
  OK(aloft_node_destroy(node));
  OK(aloft_runtime_wait(runtime));
  OK(aloft_runtime_destroy(runtime));
}

static void pending_steps(void) {
  static char large[(1 << 20) + 1];
  begin("counter", "p", NULL);
  sem_wait(&waiting);
  begin("counter", "+", NULL);
  EXPECT(ALOFT_EFULL, call("+", NULL));
  EXPECT(ALOFT_ELIMIT, aloft_entity_save(pending, large, sizeof large));
  EXPECT(ALOFT_EMSGSIZE, aloft_entity_reply(pending, large, sizeof large));
  OK(aloft_entity_flush_resumable(pending, on_flushed, &flushed));
  sem_wait(&flushed);
  EXPECT(0, aloft_entity_is_resuming(pending));
  OK(aloft_entity_flush_ending(pending, on_flushed, &flushed));
  sem_wait(&flushed);
  EXPECT(ALOFT_EINVAL, aloft_entity_flush_resumable(pending, on_flushed, &flushed));
  EXPECT(ALOFT_EINVAL, aloft_entity_complete(pending, 1));
  OK(aloft_entity_complete(pending, 0));
  sem_wait(&answer);
  EXPECT(14, result());
  EXPECT(ALOFT_EINVAL, add(pending, 1));

  begin("hasty", "p", NULL);
  sem_wait(&waiting);
  sem_wait(&cancelled);
  EXPECT(ALOFT_EUNDECIDED, result());
  EXPECT(ALOFT_ENODE, add(pending, 1));
  OK(aloft_entity_complete(pending, 0));
}

static void finished(int status, void *context) { answered(status, NULL, 0, context); }

static void on_listed(const char *kind, const char *name, void *count) {
  CHECK(strcmp(name, "x") == 0 && (strcmp(kind, "relay") == 0 || strcmp(kind, "counter") == 0));
  ++*(int *)count;
}

static void on_described(int status, const aloft_entity_info *info, void *id) {
  CHECK((status == 0) == (info != NULL));
  if (info) {
    CHECK(info->state_length == 1 && *(const char *)info->state == 'p' && !info->has_alarm);
    const aloft_entity_message *last = info->outbox + info->outbox_count - 1;
    CHECK(strcmp(last->kind, "relay") == 0 && strcmp(last->name, "x") == 0);
    CHECK(last->length == 64 << 10 && last->due_in_ms > 3000000);
    *(uint64_t *)id = last->id;
  }
  finished(status, NULL);
}

static int status_of(int started) {
  OK(started);
  sem_wait(&answer);
  return outcome;
}

static void messages(void) {
  uint64_t id = 0;
  int count = 0;
  begin("relay", "p", NULL);
  OK(status_of(0));
  sem_wait(&waiting);
  OK(aloft_entity_complete(pending, 0));
  EXPECT(119, call("+", NULL));
  OK(status_of(aloft_entity_list(node, NULL, on_listed, finished, &count)));
  OK(status_of(aloft_entity_list(node, "relay", on_listed, finished, &count)));
  EXPECT(3, count);
  EXPECT(ALOFT_EINVAL, aloft_entity_list(node, "", on_listed, finished, &count));
  OK(status_of(aloft_entity_describe(node, "relay", "x", on_described, &id)));
  OK(status_of(aloft_entity_remove_message(node, "relay", "x", id, finished, NULL)));
  EXPECT(ALOFT_ENOENT, status_of(aloft_entity_remove_message(node, "relay", "x", id, finished, 0)));
  OK(status_of(aloft_entity_remove(node, "relay", "x", finished, NULL)));
  EXPECT(ALOFT_ENOENT, status_of(aloft_entity_remove(node, "relay", "x", finished, NULL)));
  EXPECT(ALOFT_ENOENT, status_of(aloft_entity_describe(node, "relay", "x", on_described, &id)));
  EXPECT(ALOFT_EINVAL, aloft_entity_describe(node, "relay", "x", NULL, NULL));
}

static void timers(void) {
  static uint64_t first_id;
  const aloft_entity_options durable = {.struct_size = sizeof durable,
                                        .durability = ALOFT_DURABILITY_DURABLE};
  const aloft_entity_callbacks callbacks = {sizeof callbacks, on_timers, 0, 0, 0, on_failure};
  OK(aloft_node_host_entities(node, "timers", &durable, &callbacks, &first_id));
  begin("timers", "l", NULL);
  EXPECT(ALOFT_ELIMIT, status_of(0));
  begin("timers", "t", NULL);
  OK(status_of(0));
  sem_wait(&rung);
}

static int remove_one(const char *path, const struct stat *status, int kind, struct FTW *walk) {
  (void)status, (void)kind, (void)walk;
  return remove(path);
}

int main(void) {
  sem_t *all[] = {&joined, &answer, &waiting, &rung, &flushed, &cancelled};
  for (size_t i = 0; i < sizeof all / sizeof *all; i++) sem_init(all[i], 0, 0);
  CHECK(mkdtemp(root));
  start();
  EXPECT(ALOFT_EINVAL, aloft_entity_call(node, "counter", "", "+", 1, NULL, answered, NULL));
  EXPECT(ALOFT_EINVAL, aloft_entity_call(node, NULL, "x", "+", 1, NULL, answered, NULL));
  EXPECT(1, call("+", "first"));
  EXPECT(ALOFT_EFAILED, call("f", NULL));
  EXPECT(2, call("a", NULL));
  sem_wait(&rung);
  pending_steps();
  begin("replicated", "+", NULL);
  EXPECT(ALOFT_EREFUSED, result());
  OK(aloft_node_call(node, own, NULL, 0, 60000, answered, NULL, NULL));
  EXPECT((int)own, result());
  stop();
  CHECK(stops[ALOFT_ENTITY_HAND_OVER] == 1 && stops[ALOFT_ENTITY_CANCELLED] == 3);
  start();
  EXPECT(115, call("+", NULL));
  EXPECT(ALOFT_EEXIST, call("a", "first"));
  EXPECT(1, call("+", "first"));
  EXPECT(ALOFT_EFAILED, call("F", NULL));
  EXPECT(117, call("+", NULL));
  messages();
  timers();
  stop();
  CHECK(nftw(root, remove_one, 8, FTW_DEPTH | FTW_PHYS) == 0);
  puts("entities: ok");
  return 0;
}
