// One seed: a runtime, its activities, the watch on its timers and resources, and its shutdown.
#include <malloc.h>

#include "../c/descriptors.h"
#include "random.h"

enum {
  COUNTED_ACTIVITIES_MAX = 3,
  TURN_MS_MAX = 150,     // of processor time; the longest callback here takes a few
  RESIDENT_MIB_MAX = 48, // of growth: pools that loops keep, and the libraries' pages
};

program world;

static const struct kind {
  const char *name;
  void (*run)(dice *);
  uint32_t weight;
} kinds[] = {
  {"senders", mix_senders, 8},   {"room", mix_room, 12},
  {"tasks", mix_tasks, 3},       {"lives", mix_lives, 5},
  {"pool", mix_pool, 4},         {"worker", mix_worker, 5},
  {"process", mix_process, 3},   {"pipeline", mix_pipeline, 3},
  {"burst", mix_burst, 2},       {"forwarding", mix_forwarding, 2},
  {"backlog", mix_backlog, 2},   {"handshakes", mix_handshakes, 2},
  {"upstream", mix_upstream, 4},
  {"nodes", mix_nodes, 1},       {"crowd", mix_crowd, 5},
  {"requests", mix_requests, 5},
  {"mail", mix_mail, 2},         {"feed", mix_feed, 5},
  {"orders", mix_orders, 2},     {"partner", mix_partner, 3},
  {"queries", mix_queries, 4},   {"holds", mix_holds, 1},
  {"relay", mix_relay, 3},       {"late", mix_late, 4},
  {"queue", mix_queue, 3},       {"steady-process", mix_steady_process, 2},
  {"crashes", mix_crashes, 3},
};
// Those from here on are for counted programs.
static const struct kind *const counted_kinds = kinds + COUNT(kinds) - 11;

static const struct kind *kind_named(const char *name) {
  for (size_t i = 0; i < COUNT(kinds); i++) {
    if (strcmp(kinds[i].name, name) == 0) return &kinds[i];
  }
  return NULL;
}

bool is_activity(const char *name) { return kind_named(name) != NULL; }

bool is_counted(uint64_t seed, const char *only) {
  return only != NULL ? kind_named(only) >= counted_kinds : seed % 2 == 0;
}

static const struct kind *any_kind(dice *d, bool counts) {
  const struct kind *kind = counts ? counted_kinds : kinds;
  const struct kind *end = counts ? kinds + COUNT(kinds) : counted_kinds;
  uint32_t sum = 0;
  for (const struct kind *k = kind; k < end; k++) sum += k->weight;
  for (uint32_t left = below(d, sum); left >= kind->weight; kind++) left -= kind->weight;
  return kind;
}

#define DESCRIBE(...) \
  snprintf(strchr(book->program, 0), sizeof book->program - strlen(book->program), __VA_ARGS__)

// ---- Activities and the shutdown

static pthread_rwlock_t set_up = PTHREAD_RWLOCK_INITIALIZER;

bool set_up_begin(void) {
  pthread_rwlock_rdlock(&set_up);
  if (!world.is_stopping) return true;
  set_up_end();
  return false;
}

void set_up_end(void) { pthread_rwlock_unlock(&set_up); }

static atomic_uint unready;

void await_start(void) {
  unready--;
  while (unready > 0) usleep(200);
}

// The runtime's clock counts whole milliseconds.
bool is_before_half_time(void) {
  uint64_t now = now_us(), began = book->shutdown_us;
  return began == 0 || now + 2000 < began + world.drain_ms * 500ull;
}

bool is_overtime_over(void) {
  uint64_t began = book->shutdown_us;
  return has_ample_time() && began != 0 && now_us() > began + world.overtime_us;
}

bool senders_have_stopped(void) {
  return world.is_stopping && (!world.sends_on || is_overtime_over());
}

static struct {
  void (*judge)(void *);
  void *subject;
} later[3 * ACTIVITIES_MAX];
static atomic_uint later_count;

void afterwards(void (*judge)(void *), void *subject) {
  unsigned index = later_count++;
  later[index].judge = judge;
  later[index].subject = subject;
}

typedef struct activity {
  const struct kind *kind;
  dice dice;
  pthread_t thread;
} activity;

static void *run_activity(void *context) {
  activity *a = context;
  usleep(below(&a->dice, 5000));
  a->kind->run(&a->dice);
  return NULL;
}

static void on_ended(int status UNUSED, void *context) {
  promise_keep(context);
  world.has_ended = true;
}

static void shut_down(void) {
  uint32_t drain_ms = world.drain_ms;
  pthread_rwlock_wrlock(&set_up);
  world.is_stopping = true;
  set_up_end();
  book->shutdown_us = now_us();
  MUST(aloft_runtime_shutdown(world.runtime, drain_ms, on_ended, promise_new("on_ended", NULL)));
  INSIST(ENDS, world.has_ended, "a shutdown with %u ms doesn't end", drain_ms);
  MUST(aloft_runtime_wait(world.runtime));
}

// ---- Timers and resources

static void on_tick(void *context) {
  double *last = context, now = thread_ms();
  REQUIRE(TURNS, now - *last < TURN_MS_MAX,
          "a loop has computed for %.0f ms between two ticks of a timer of 1 ms", now - *last);
  *last = now;
}

static void watch_turns(void *context) {
  *(double *)context = thread_ms();
  MUST(aloft_timer_start(world.runtime, 1, 1, on_tick, context, NULL));
}

// Without what malloc merely keeps for later.
static long resident_mib(void) {
  long pages = 0;
  malloc_trim(0);
  FILE *file = fopen("/proc/self/statm", "re");
  REQUIRE(SET_UP, file != NULL && fscanf(file, "%*d %ld", &pages) == 1, "no /proc/self/statm");
  fclose(file);
  return pages * getpagesize() >> 20;
}

static long resident_before;

void await_memory(const char *when) {
  INSIST(RESOURCES, resident_mib() - resident_before <= RESIDENT_MIB_MAX,
         "%ld MiB more are resident %s", resident_mib() - resident_before, when);
}

// The previous release, with which this is compared, lacks it.
#pragma weak aloft_runtime_on_uncaught_error

static void on_uncaught_error(const char *text, uint64_t dropped, void *context UNUSED) {
  fprintf(stderr, "uncaught: %s\n", text);
  world.failures += dropped == 0;
  world.dropped += dropped;
}

static void create_runtime(dice *d) {
  world.loops = 1 + below(d, 4);
  world.inbox_capacity = ONE_OF(d, 8, 32, 256, 4096);
  NEW(aloft_runtime_options, options, .event_loops = world.loops, .connections_max = 2048,
      .inbox_capacity = world.inbox_capacity);
  options.sibling_inbox_capacity = ONE_OF(d, 4, 32, 1024);
  options.timers_max = ONE_OF(d, 16, 100, 0);
  DESCRIBE("%u loops, inboxes of %u and %u;", world.loops, world.inbox_capacity,
           options.sibling_inbox_capacity);
  MUST(aloft_runtime_create(&options, &world.runtime));
  for (uint32_t i = 0; i < world.loops; i++) on_loop(i, watch_turns, zeroed(sizeof(double)));
  for (size_t i = 0; i < COUNT(world.shared); i++) target_open(&world.shared[i], d);
}

// The first runtime of a process opens descriptors that libuv keeps.
static void warm_up(void) {
  NEW(aloft_runtime_options, options, .connections_max = 16);
  aloft_runtime *runtime;
  MUST(aloft_runtime_create(&options, &runtime));
  MUST(aloft_runtime_destroy(runtime));
}

static uint32_t start_activities(activity *all, dice *d, bool counts, const char *only) {
  uint32_t count = 1 + below(d, counts ? COUNTED_ACTIVITIES_MAX : ACTIVITIES_MAX);
  for (activity *a = all; a < all + count; a++) {
    a->kind = only != NULL ? kind_named(only) : any_kind(d, counts);
    a->dice = split(d);
    DESCRIBE(" %s", a->kind->name);
  }
  unready = count;
  for (activity *a = all; a < all + count; a++) a->thread = spawn(run_activity, a);
  return count;
}

static void run_ordinary(dice *d, const char *only) {
  bool is_early = one_in(d, 3);
  world.drain_ms = is_early ? ONE_OF(d, 0, 20, 500) : ONE_OF(d, 0, AMPLE_MS, AMPLE_MS);
  world.drains_at_rest = has_ample_time();
  world.sends_on = true;
  activity activities[ACTIVITIES_MAX];
  uint32_t count = start_activities(activities, d, false, only);
  DESCRIBE("; shutdown %s, with %u ms", is_early ? "meanwhile" : "afterwards", world.drain_ms);
  if (is_early) {
    usleep(below(d, ONE_OF(d, 10000, 100000)));
    shut_down();
  }
  for (uint32_t i = 0; i < count; i++) pthread_join(activities[i].thread, NULL);
  if (is_early) return;
  await_memory("after all was handled");
  shut_down();
}

static void run_counted(dice *d, const char *only) {
  if (aloft_runtime_on_uncaught_error != NULL) {
    MUST(aloft_runtime_on_uncaught_error(world.runtime, on_uncaught_error, NULL));
  }
  world.drain_ms = below(d, 5) < 2 ? ONE_OF(d, 0, 1, 20, 100, 400) : AMPLE_MS;
  world.overtime_us = below(d, ONE_OF(d, 50000, 500000));
  world.sends_on = one_in(d, 2);
  world.traffic_us = below(d, ONE_OF(d, 5000, 60000));
  activity activities[ACTIVITIES_MAX];
  uint32_t count = start_activities(activities, d, true, only);
  DESCRIBE("; counted shutdown with %u ms%s", world.drain_ms,
           world.sends_on ? ", and senders go on" : "");
  // Each wait of a set-up has its own limit.
  while (unready > 0) usleep(200);
  // What is sent to a busy loop is still on its way when the shutdown begins.
  if (!one_in(d, 3)) slow_down(below(d, world.loops), 30);
  usleep(world.traffic_us);
  if (one_in(d, 3)) stall(below(d, world.loops), 1 + below(d, 30));
  usleep(below(d, 20000));
  shut_down();
  for (uint32_t i = 0; i < count; i++) pthread_join(activities[i].thread, NULL);
}

void program_run(uint64_t seed, const char *only) {
  dice *d = &(dice){seed};
  // A third of the ordinary programs, and a third of the counted ones.
  world.has_small_sockets = seed % 3 == 0;
  if (world.has_small_sockets) DESCRIBE("small sockets, ");
  warm_up();
  int descriptors_before = held_descriptors();
  create_runtime(d);
  resident_before = resident_mib();
  (is_counted(seed, only) ? run_counted : run_ordinary)(d, only);
  NEW(aloft_shutdown_report, report);
  MUST(aloft_runtime_wait_for(world.runtime, 0, &report));
  for (unsigned i = 0; i < later_count; i++) later[i].judge(later[i].subject);
  MUST(aloft_runtime_destroy(world.runtime));
  promises_judge();
  if (is_counted(seed, only)) accounts_judge(report);
  await_memory("after the runtime was destroyed");
  // A node that wasn't stopped is lost with its files: see aloft_node_destroy.
  if (is_counted(seed, only) && report.nodes > 0) return;
  INSIST(RESOURCES, held_descriptors() <= descriptors_before,
         "%d more descriptors are open after the runtime was destroyed",
         held_descriptors() - descriptors_before);
}
