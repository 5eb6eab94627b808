// Two nodes: a former owner's writes are refused, and both hear of a name that both have.
#include <ftw.h>
#include <semaphore.h>
#include <unistd.h>
#include "aloft_node.h"
#include "check.h"

static char root[] = "/tmp/aloft-owners-c-XXXXXX", id[64];
static aloft_runtime *runtimes[2];
static aloft_node *nodes[2];
static aloft_sessions *fenced;
static sem_t step, started, stopped, conflict;
static int outcome;

static void on_event(aloft_node *node, const aloft_node_event *event, void *context) {
  (void)node, (void)context;
  if (event->kind == ALOFT_NODE_JOINED) sem_post(&step);
}

static void on_started(aloft_node *node, const aloft_session_result *session, int is_new,
                       void *context) {
  (void)context;
  if (!is_new) return;
  snprintf(id, sizeof id, "%s", session->id);
  EXPECT(ALOFT_ENOENT, aloft_node_sessions_as_owner(node, "none", NULL, 0, &fenced));
  OK(aloft_node_sessions_as_owner(node, id, NULL, 60000, &fenced));
  sem_post(&started);
}

static void on_stopped(aloft_node *node, const aloft_session_result *session, void *context) {
  (void)node, (void)session, (void)context;
  sem_post(&stopped);
}

static void written(int status, const aloft_session_result *result, void *context) {
  (void)result, (void)context;
  outcome = status;
  sem_post(&step);
}

static int put(aloft_sessions *sessions) {
  OK(aloft_session_put(sessions, id, ALOFT_SESSION_ANY_VERSION, "x", 1, written, NULL));
  sem_wait(&step);
  return outcome;
}

static void start(int number) {
  static char seed[ALOFT_ADDRESS_SIZE];
  const char *seeds[] = {seed};
  const aloft_node_key key = {"a key for the tests of owners", 29};
  aloft_node_options options = {.struct_size = sizeof options, .keys = &key, .keys_count = 1};
  aloft_node_callbacks events = {.struct_size = sizeof events, .on_event = on_event};
  options.name = options.data_directory = number ? "b" : "a";
  options.timing = ALOFT_TIMING_RELAXED;
  options.seeds = seeds;
  options.seeds_count = (uint32_t)number;
  OK(aloft_runtime_create(NULL, &runtimes[number]));
  OK(aloft_node_join(runtimes[number], &options, &events, NULL, &nodes[number]));
  sem_wait(&step);
  OK(aloft_node_address(nodes[number], seed, sizeof seed));
}

static void former_owner(void) {
  aloft_session_handler handler = {sizeof handler, on_started, NULL, NULL, NULL, on_stopped};
  aloft_session_options options = {.struct_size = sizeof options};
  aloft_sessions *plain;
  options.durability = ALOFT_DURABILITY_DURABLE;
  OK(aloft_node_serve_sessions(nodes[0], &handler, NULL));
  EXPECT(ALOFT_EWRONGTHREAD, aloft_node_sessions_as_owner(nodes[0], id, NULL, 0, &plain));
  OK(aloft_node_sessions(nodes[0], NULL, 60000, &plain));
  OK(aloft_session_create(plain, "count", NULL, 0, &options, NULL, NULL));
  sem_wait(&started);
  OK(put(fenced));
  start(1);
  OK(aloft_node_set_draining(nodes[0], "a", 1, NULL, NULL));
  sem_wait(&stopped);
  EXPECT(ALOFT_ENODE, put(fenced));
  OK(put(plain));
  OK(aloft_sessions_destroy(fenced));
  OK(aloft_sessions_destroy(plain));
}

static int on_message(aloft_mailbox mailbox, aloft_message *message, void *context) {
  (void)mailbox, (void)message, (void)context;
  return 0;
}

static void on_conflict(aloft_node *node, const void *name, size_t length, uint32_t other,
                        void *context) {
  CHECK(length == 4 && memcmp(name, "boss", 4) == 0 && other == (node == nodes[0] ? 2u : 1u));
  sem_post(context);
}

static void one_name(void) {
  aloft_mailbox_callbacks callbacks = {.struct_size = sizeof callbacks, .on_message = on_message};
  for (int i = 0; i < 2; i++) {
    aloft_mailbox box;
    OK(aloft_node_on_name_conflict(nodes[i], on_conflict, &conflict));
    OK(aloft_mailbox_open(runtimes[i], 0, NULL, &callbacks, NULL, &box));
    CHECK(aloft_registry_take_over(runtimes[i], aloft_key_name("boss"), aloft_target_mailbox(box),
                                   NULL) >= 0);
  }
  for (int i = 0; i < 2; i++) sem_wait(&conflict);
}

static int remove_one(const char *path, const struct stat *status, int kind, struct FTW *walk) {
  (void)status, (void)kind, (void)walk;
  return remove(path);
}

int main(void) {
  sem_t *all[] = {&step, &started, &stopped, &conflict};
  for (size_t i = 0; i < sizeof all / sizeof *all; i++) sem_init(all[i], 0, 0);
  CHECK(mkdtemp(root) && chdir(root) == 0);
  start(0);
  former_owner();
  one_name();
  for (int i = 1; i >= 0; i--) {
    OK(aloft_runtime_shutdown(runtimes[i], 60000, NULL, NULL));
    OK(aloft_node_destroy(nodes[i]));
    OK(aloft_runtime_wait(runtimes[i]));
    OK(aloft_runtime_destroy(runtimes[i]));
  }
  CHECK(nftw(root, remove_one, 8, FTW_DEPTH | FTW_PHYS) == 0);
  puts("owners: ok");
  return 0;
}
