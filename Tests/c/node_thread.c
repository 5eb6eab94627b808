// A node's own thread: it works while the program's loops block, takes no signal, and runs no
// callback. One node is on an attached loop, one has private descriptors, and one has two loops.
#include <dirent.h>
#include <ftw.h>
#include <semaphore.h>
#include <signal.h>
#include <unistd.h>
#include <uv.h>
#include "aloft_entities.h"
#include "aloft_node.h"
#include "check.h"

enum { ATTACHED, PRIVATE, PLAIN, NODES };

typedef struct member {
  aloft_runtime *runtime;
  aloft_node *node;
  pthread_t thread; // of the node's loop
  int deaths;
} member;

static char root[] = "/tmp/aloft-node-thread-c-XXXXXX";
static char seed[ALOFT_ADDRESS_SIZE];
static const aloft_node_key key = {"a key for the tests of threads", 30};
static member members[NODES];
static sem_t step, released;

static void check_thread(void *context) {
  CHECK(pthread_equal(((member *)context)->thread, pthread_self()));
}

static void note_thread(void *context) { ((member *)context)->thread = pthread_self(); }

static void on_event(aloft_node *node, const aloft_node_event *event, void *context) {
  (void)node;
  check_thread(context);
  if (event->kind == ALOFT_NODE_JOINED) sem_post(&step);
  if (event->kind == ALOFT_NODE_DOWN) ((member *)context)->deaths++;
}

static void *run_attached(void *unused) {
  uv_loop_t loop;
  CHECK(uv_loop_init(&loop) == 0);
  OK(aloft_runtime_attach(&loop, NULL, &members[ATTACHED].runtime));
  sem_post(&step);
  CHECK(uv_run(&loop, UV_RUN_DEFAULT) == 0);
  sem_wait(&released);
  OK(aloft_runtime_destroy(members[ATTACHED].runtime));
  CHECK(uv_loop_close(&loop) == 0);
  return unused;
}

static void create(member *m, uint32_t flags) {
  aloft_runtime_options options = {.struct_size = sizeof options, .event_loops = 2};
  options.flags = flags;
  options.connections_max = 64;
  options.stall_ms = ALOFT_NEVER;
  int code = aloft_runtime_create(&options, &m->runtime);
  // A container may forbid private descriptors.
  if (code == ALOFT_EPERM && flags) create(m, 0);
  else OK(code);
}

static void join(int number) {
  static const char *names[] = {"a", "b", "c"};
  member *m = &members[number];
  const char *seeds[] = {seed};
  aloft_node_options options = {.struct_size = sizeof options, .keys = &key, .keys_count = 1};
  aloft_node_callbacks events = {.struct_size = sizeof events, .on_event = on_event};
  char cluster[32];
  snprintf(cluster, sizeof cluster, "node_thread_%d", (int)getpid());
  options.name = names[number];
  options.cluster = cluster;
  options.timing = ALOFT_TIMING_RELAXED;
  options.session_listen = "127.0.0.1:0";
  options.store = getenv("ALOFT_TEST_STORE");
  if (options.store) {
    options.store_replicated = 1;
  } else {
    options.data_directory = names[number];
    options.seeds = seeds;
    options.seeds_count = number != 0;
  }
  on_loop(m->runtime, 0, note_thread, m);
  OK(aloft_node_join(m->runtime, &options, &events, m, &m->node));
  sem_wait(&step);
  OK(aloft_node_address(m->node, seed, sizeof seed));
}

static int count_established(const aloft_node_member *found, void *context) {
  if (found->slots > 5000 && (found->is_voter || getenv("ALOFT_TEST_STORE"))) ++*(int *)context;
  return 1;
}

static void await_slots(void) {
  for (int i = 0; i < NODES; i++) {
    for (int count = 0; count < NODES; usleep(10000)) {
      count = 0;
      CHECK(aloft_node_for_each_member(members[i].node, count_established, &count) == NODES);
    }
  }
}

static void check_signals(void) {
  DIR *tasks = opendir("/proc/self/task");
  int found = 0;
  for (struct dirent *task; (task = readdir(tasks));) {
    char path[300], line[200];
    unsigned long long blocked = 0;
    int is_node = 0;
    snprintf(path, sizeof path, "/proc/self/task/%s/status", task->d_name);
    FILE *status = fopen(path, "r");
    if (status == NULL) continue;
    while (fgets(line, sizeof line, status)) {
      is_node |= strcmp(line, "Name:\taloft-node\n") == 0;
      sscanf(line, "SigBlk: %llx", &blocked);
    }
    fclose(status);
    if (!is_node) continue;
    found++;
    CHECK(blocked >> (SIGINT - 1) & blocked >> (SIGTERM - 1) & blocked >> (SIGPIPE - 1) & 1);
  }
  closedir(tasks);
  CHECK(found >= NODES);
}

static int on_call(aloft_entity *entity, const void *data, size_t length, void *context) {
  check_thread(context);
  return aloft_entity_save(entity, data, length);
}

static void on_stop(aloft_entity *entity, uint32_t reason, void *context) {
  (void)entity, (void)reason;
  check_thread(context);
}

static void answered(int status, const void *data, size_t length, void *context) {
  (void)data, (void)length;
  OK(status);
  check_thread(context);
  sem_post(&step);
}

static void call_entities(void) {
  aloft_entity_callbacks callbacks = {.struct_size = sizeof callbacks, .on_call = on_call};
  callbacks.on_stop = on_stop;
  for (int i = 0; i < NODES; i++) {
    OK(aloft_node_host_entities(members[i].node, "cell", NULL, &callbacks, &members[i]));
  }
  for (int i = 0; i < 30; i++) {
    member *m = &members[i % NODES];
    char name[16];
    snprintf(name, sizeof name, "%d", i);
    OK(aloft_entity_call(m->node, "cell", name, "x", 1, NULL, answered, m));
    sem_wait(&step);
  }
}

static void created(int status, const aloft_session_result *result, void *context) {
  (void)result;
  OK(status);
  check_thread(context);
  sem_post(&step);
}

static void block(int status, void *context) {
  (void)context;
  OK(status);
  sem_post(&step);
  sem_wait(&released);
}

// For two seconds, another node writes to sessions of all owners.
static void block_node(int number) {
  member *m = &members[number], *other = &members[(number + 1) % NODES];
  uint32_t loops = number == ATTACHED ? 1 : 2;
  aloft_node_status before = {.struct_size = sizeof before}, after = before;
  aloft_sessions *sessions;
  OK(aloft_node_sessions(other->node, NULL, 60000, &sessions));
  OK(aloft_node_status_get(m->node, &before));
  for (uint32_t loop = 0; loop < loops; loop++) {
    OK(aloft_execute(m->runtime, loop, block, NULL));
    sem_wait(&step);
  }
  for (uint64_t end = uv_hrtime() + 2000000000; uv_hrtime() < end; usleep(10000)) {
    static int count;
    char name[16];
    snprintf(name, sizeof name, "%d", count++);
    OK(aloft_session_create(sessions, name, "x", 1, NULL, created, other));
    sem_wait(&step);
  }
  OK(aloft_node_status_get(m->node, &after));
  CHECK(after.term == before.term && after.incarnation == before.incarnation);
  for (uint32_t loop = 0; loop < loops; loop++) sem_post(&released);
  OK(aloft_sessions_destroy(sessions));
  for (uint32_t loop = 0; loop < loops; loop++) on_loop(m->runtime, loop, free, NULL);
}

static void check_deaths(void *context) { CHECK(((member *)context)->deaths == 0); }

static int remove_one(const char *path, const struct stat *status, int kind, struct FTW *walk) {
  (void)status, (void)kind, (void)walk;
  return remove(path);
}

int main(void) {
  pthread_t host;
  sem_init(&step, 0, 0);
  sem_init(&released, 0, 0);
  CHECK(mkdtemp(root) && chdir(root) == 0);
  CHECK(pthread_create(&host, NULL, run_attached, NULL) == 0);
  sem_wait(&step);
  create(&members[PRIVATE], ALOFT_PRIVATE_DESCRIPTORS);
  create(&members[PLAIN], 0);
  for (int i = 0; i < NODES; i++) join(i);
  await_slots();
  check_signals();
  EXPECT(ALOFT_ENOENT, aloft_execute(members[PLAIN].runtime, 2, block, NULL));
  call_entities();
  for (int i = 0; i < NODES; i++) block_node(i);
  for (int i = 0; i < NODES; i++) on_loop(members[i].runtime, 0, check_deaths, &members[i]);
  for (int i = NODES - 1; i >= 0; i--) {
    OK(aloft_runtime_shutdown(members[i].runtime, 60000, NULL, NULL));
    OK(aloft_node_destroy(members[i].node));
    if (i == ATTACHED) break;
    OK(aloft_runtime_wait(members[i].runtime));
    OK(aloft_runtime_destroy(members[i].runtime));
  }
  sem_post(&released);
  CHECK(pthread_join(host, NULL) == 0);
  CHECK(nftw(root, remove_one, 8, FTW_DEPTH | FTW_PHYS) == 0);
  puts("node_thread: ok");
  return 0;
}
