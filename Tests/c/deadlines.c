// A request for another node's session whose deadline passes between two readings of the clock
// fails or succeeds, and the node lives. This program supplies the clock, so speed doesn't matter.
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <ftw.h>
#include <sys/syscall.h>
#include <unistd.h>
#include "aloft_node.h"
#include "check.h"

enum { MILLISECOND_NS = 1000000, SECOND_NS = 1000000000, READINGS_MAX = 8 };

static __thread long step_ns; // how far each reading on this thread puts the nodes' clock forward
static long ahead_ns;

int clock_gettime(clockid_t clock, struct timespec *time) {
  int status = (int)syscall(SYS_clock_gettime, clock, time);
  if (status != 0 || clock != CLOCK_BOOTTIME) return status;
  time->tv_nsec += __atomic_add_fetch(&ahead_ns, step_ns, __ATOMIC_SEQ_CST);
  time->tv_sec += time->tv_nsec / SECOND_NS;
  time->tv_nsec %= SECOND_NS;
  return 0;
}

typedef struct member {
  aloft_runtime *runtime;
  aloft_node *node;
  aloft_sessions *sessions;
  latch joined;
} member;

typedef struct answer {
  latch done;
  int status;
} answer;

static char id[ALOFT_SESSION_ID_SIZE];
static aloft_sessions *hurried;
static long next_step_ns;

static void on_event(aloft_node *node, const aloft_node_event *event, void *context) {
  (void)node;
  if (event->kind == ALOFT_NODE_JOINED) latch_down(&((member *)context)->joined);
}

static void join(member *m, const char *name, const char *seed) {
  const aloft_node_key key = {"a key for the tests of C programs", 33};
  const aloft_runtime_options small = {.struct_size = sizeof small, .event_loops = 1};
  const aloft_node_callbacks callbacks = {.struct_size = sizeof callbacks, .on_event = on_event};
  const aloft_node_options options = {
      .struct_size = sizeof options, .name = name, .data_directory = name, .keys = &key,
      .keys_count = 1, .seeds = &seed, .seeds_count = seed != NULL,
      .timing = ALOFT_TIMING_RELAXED, .disk_reserve_bytes = 1 << 20};
  OK(aloft_runtime_create(&small, &m->runtime));
  OK(aloft_node_join(m->runtime, &options, &callbacks, m, &m->node));
  latch_wait(&m->joined);
  OK(aloft_node_sessions(m->node, NULL, 60000, &m->sessions));
}

static void answered(int status, const aloft_session_result *result, void *context) {
  answer *a = context;
  if (status == 0 && id[0] == 0) strcpy(id, result->id);
  a->status = status;
  latch_down(&a->done);
}

static void read_patiently(const member *m) {
  answer a = {LATCH_INIT(1), 0};
  OK(aloft_session_get(m->sessions, id, ALOFT_SESSION_LATEST, answered, &a));
  latch_wait(&a.done);
  OK(a.status);
}

static void read_in_a_hurry(void *a) {
  step_ns = next_step_ns;
  OK(aloft_session_get(hurried, id, ALOFT_SESSION_LATEST, answered, a));
}

static void stop_hurrying(void *unused) {
  (void)unused;
  step_ns = 0;
}

static int remove_entry(const char *path, const struct stat *status, int type, struct FTW *ftw) {
  (void)status, (void)type, (void)ftw;
  return remove(path);
}

int main(void) {
  static member members[2] = {{.joined = LATCH_INIT(1)}, {.joined = LATCH_INIT(1)}};
  member *owner = &members[0], *other = &members[1];
  // In memory, the second node joins within the first one's first tick, and must serve at once.
  char top[] = "aloft-deadlines-XXXXXX";
  char address[ALOFT_ADDRESS_SIZE];
  const aloft_session_options local = {
      .struct_size = sizeof local, .durability = ALOFT_DURABILITY_LOCAL};
  answer created = {LATCH_INIT(1), 0};
  CHECK(chdir(access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp") == 0);
  CHECK(mkdtemp(top) != NULL && chdir(top) == 0);
  join(owner, "a", NULL);
  OK(aloft_node_address(owner->node, address, sizeof address));
  join(other, "b", address);
  OK(aloft_session_create(owner->sessions, NULL, "x", 1, &local, answered, &created));
  latch_wait(&created.done);
  OK(created.status);
  read_patiently(other);

  // The deadline passes after the first reading, then after the second one, and so on.
  OK(aloft_node_sessions(other->node, NULL, 1, &hurried));
  for (int round = 0; round < 10 * READINGS_MAX; round++) {
    answer a = {LATCH_INIT(1), 0};
    next_step_ns = 2 * MILLISECOND_NS / (2 * (round % READINGS_MAX) + 3);
    on_loop(other->runtime, 0, read_in_a_hurry, &a);
    latch_wait(&a.done);
    on_loop(other->runtime, 0, stop_hurrying, NULL);
    CHECK(a.status == 0 || a.status == ALOFT_ENODE || a.status == ALOFT_EUNDECIDED);
  }
  read_patiently(other);

  OK(aloft_sessions_destroy(hurried));
  for (member *m = members; m < members + 2; m++) {
    OK(aloft_sessions_destroy(m->sessions));
    OK(aloft_node_destroy(m->node));
    OK(aloft_runtime_destroy(m->runtime));
  }
  CHECK(chdir("..") == 0 && nftw(top, remove_entry, 16, FTW_DEPTH | FTW_PHYS) == 0);
  puts("deadlines: ok");
  return 0;
}
