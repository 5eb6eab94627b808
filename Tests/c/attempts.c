// Pools whose opens, checks and closes hang. The callbacks only write their calls down, and the
// test answers them late, in any order, or never.
#include <time.h>
#include <unistd.h>

#include "check.h"

enum { CALLS_MAX = 512, HOUR_MS = 3600000 };

// `name` is what its report takes: the slot, or the attempt.
typedef struct call {
  uint32_t name;
  void *resource;
  int cancels;
} call;

typedef struct calls {
  call all[CALLS_MAX];
  int count;
} calls;

typedef struct story {
  int is_exact;
  aloft_pool *pool;
  calls opens, checks, closes;
  char things[4];
  int answers;
  aloft_lease lease;
  void *resource;
} story;

static aloft_runtime *runtime;

#define COUNT(word) __atomic_load_n(&(word), __ATOMIC_ACQUIRE)
#define UP(word) __atomic_add_fetch(&(word), 1, __ATOMIC_RELEASE)
#define AWAIT(condition)                                                                       \
  for (int tries = 0; !(condition); usleep(2000)) CHECK(++tries < 25000)

static void on_cancel(int status, void *context) {
  EXPECT(ALOFT_ECANCELED, status);
  UP(((call *)context)->cancels);
}

static void note(story *s, calls *list, aloft_pool *pool, uint32_t slot, void *resource) {
  CHECK(COUNT(list->count) < CALLS_MAX);
  call *c = &list->all[COUNT(list->count)];
  c->name = slot;
  c->resource = resource;
  if (s->is_exact) OK(aloft_pool_attempt(pool, slot, on_cancel, c, &c->name));
  UP(list->count);
}

static void on_open(aloft_pool *pool, uint32_t slot, uint32_t upstream, void *context) {
  (void)upstream;
  note(context, &((story *)context)->opens, pool, slot, NULL);
}

static void on_check(aloft_pool *pool, uint32_t slot, void *resource, void *context) {
  note(context, &((story *)context)->checks, pool, slot, resource);
}

static void on_close(aloft_pool *pool, uint32_t slot, void *resource, void *context) {
  note(context, &((story *)context)->closes, pool, slot, resource);
}

static void on_leased(int status, aloft_lease lease, void *resource, void *context) {
  story *s = context;
  if (status != ALOFT_OK) return;
  s->lease = lease;
  s->resource = resource;
  UP(s->answers);
}

static uint32_t nth(calls *list, int index) {
  AWAIT(COUNT(list->count) > index);
  return list->all[index].name;
}

static void ask(story *s) { OK(aloft_pool_lease(s->pool, ALOFT_NEVER, on_leased, s)); }

static void begin(story *s, uint32_t retry_ms, uint32_t answer_ms) {
  aloft_pool_options options = {.struct_size = sizeof options, .size = 1, .open_ms_max = HOUR_MS,
                                .answer_ms_max = answer_ms, .check_after_idle_ms = ALOFT_NEVER,
                                .open_retry_ms = retry_ms != 0 ? retry_ms : 1000,
                                .allows_overlap = retry_ms != 0 && retry_ms != ALOFT_NEVER,
                                .idle_check_ms_max = answer_ms};
  aloft_pool_callbacks callbacks = {sizeof callbacks, on_open, on_close, on_check, NULL, on_check};
  OK(aloft_pool_create(runtime, 0, &options, &callbacks, s, &s->pool));
  ask(s);
}

// On the home loop, so that no deadline passes between a call and its report.
static void pass_second_check(void *context) {
  story *s = context;
  OK(aloft_pool_return(s->pool, s->lease, ALOFT_LEASE_DOUBTFUL));
  ask(s);
  if (s->is_exact) {
    OK(aloft_pool_checked(s->pool, nth(&s->checks, 0), 1));
    CHECK(COUNT(s->answers) == 2); // the late verdict lends nothing
  }
  OK(aloft_pool_checked(s->pool, nth(&s->checks, 1), 1));
  CHECK(COUNT(s->answers) == 3 && s->resource == &s->things[1]);
  if (s->is_exact) {
    OK(aloft_pool_return(s->pool, s->lease, ALOFT_LEASE_BROKEN));
  } else {
    // Either verdict may have been about this resource, so it is checked again.
    OK(aloft_pool_checked(s->pool, 0, 0));
    OK(aloft_pool_return(s->pool, s->lease, ALOFT_LEASE_SOUND));
    OK(aloft_pool_checked(s->pool, nth(&s->checks, 2), 0));
  }
  ask(s);
  OK(aloft_pool_closed(s->pool, nth(&s->closes, 1)));
  CHECK(COUNT(s->opens.count) == 3); // the slot is free at once
}

static void test_hung_check_and_close(story *s) {
  begin(s, ALOFT_NEVER, 20);
  OK(aloft_pool_opened(s->pool, nth(&s->opens, 0), &s->things[0]));
  AWAIT(COUNT(s->answers) == 1);
  OK(aloft_pool_return(s->pool, s->lease, ALOFT_LEASE_DOUBTFUL));
  ask(s);
  OK(aloft_pool_opened(s->pool, nth(&s->opens, 1), &s->things[1]));
  CHECK(COUNT(s->checks.all[0].cancels) == s->is_exact);
  CHECK(COUNT(s->closes.all[0].cancels) == s->is_exact);
  AWAIT(COUNT(s->answers) == 2);
  on_loop(runtime, 0, pass_second_check, s);
  EXPECT(ALOFT_ESTALE, aloft_pool_checked(s->pool, nth(&s->checks, 0), 0));
  EXPECT(ALOFT_ESTALE, aloft_pool_checked(s->pool, nth(&s->closes, 0), 0));
  OK(aloft_pool_closed(s->pool, nth(&s->closes, 0)));
}

static void nothing(void *context) { (void)context; }

// `winner` is the first attempt, which was only slow, or the last.
static void test_hung_opens(story *s, int winner) {
  begin(s, 5, HOUR_MS);
  for (int i = 0; i < 3; i++) {
    nth(&s->opens, i);
    usleep(10000);
    if (i == 2) OK(aloft_pool_open_failed(s->pool, nth(&s->opens, 2))); // the first one goes on
    ask(s);
  }
  nth(&s->opens, 3);
  on_loop(runtime, 0, nothing, NULL);
  CHECK(COUNT(s->opens.all[0].cancels) == 0 && COUNT(s->opens.all[1].cancels) == s->is_exact);
  OK(aloft_pool_opened(s->pool, nth(&s->opens, winner), &s->things[0]));
  AWAIT(COUNT(s->answers) == 1);
  CHECK(s->resource == &s->things[0] && COUNT(s->opens.count) == 4);
  AWAIT(COUNT(s->opens.all[3 - winner].cancels) == s->is_exact);
  OK(aloft_pool_open_failed(s->pool, nth(&s->opens, 1)));
  OK(aloft_pool_opened(s->pool, nth(&s->opens, 3 - winner), &s->things[1]));
  OK(aloft_pool_closed(s->pool, nth(&s->closes, 0)));
  CHECK(s->closes.all[0].resource == &s->things[1]);
  OK(aloft_pool_destroy(s->pool, 1, NULL, NULL));
  OK(aloft_pool_closed(s->pool, nth(&s->closes, 1)));
}

static void on_refused(int status, aloft_lease lease, void *resource, void *context) {
  (void)lease, (void)resource;
  EXPECT(ALOFT_ETIMEDOUT, status);
  UP(*(int *)context);
}

// Requests come and time out until the pool's own clock has passed `ms`.
static void time_out_for(story *s, int ms) {
  int refused = 0;
  for (int i = 1; i <= ms / 250; i++) {
    OK(aloft_pool_lease(s->pool, 250, on_refused, &refused));
    AWAIT(COUNT(refused) == i);
  }
}

// A program that neither allows overlap nor asks for attempts may keep its state by slot, although
// it has assigned the default of open_retry_ms.
static void test_one_call_at_a_time(story *s) {
  begin(s, 0, 0);
  time_out_for(s, 3250);
  CHECK(s->is_exact ? COUNT(s->opens.count) > 1 : COUNT(s->opens.count) == 1);
  OK(aloft_pool_opened(s->pool, nth(&s->opens, 0), &s->things[0]));
  AWAIT(COUNT(s->answers) == 1);
  int opens = COUNT(s->opens.count);
  for (int i = 1; i < opens; i++) OK(aloft_pool_open_failed(s->pool, nth(&s->opens, i)));
  struct timespec began, now;
  clock_gettime(CLOCK_MONOTONIC, &began);
  OK(aloft_pool_return(s->pool, s->lease, ALOFT_LEASE_BROKEN));
  time_out_for(s, 1500);
  // After the default of answer_ms_max, any pool gives the close up.
  int is_free = COUNT(s->opens.count) > opens;
  clock_gettime(CLOCK_MONOTONIC, &now);
  if (now.tv_sec - began.tv_sec < 9) CHECK(is_free == s->is_exact);
  OK(aloft_pool_destroy(s->pool, 0, NULL, NULL));
  on_loop(runtime, 0, nothing, NULL);
  for (int i = opens; i < COUNT(s->opens.count); i++) {
    OK(aloft_pool_open_failed(s->pool, nth(&s->opens, i)));
  }
  OK(aloft_pool_closed(s->pool, nth(&s->closes, 0)));
}

int main(void) {
  static story stories[8];
  uint32_t attempt;
  OK(aloft_runtime_create(NULL, &runtime));
  for (int i = 0; i < 8; i++) {
    stories[i].is_exact = i % 2;
    if (i < 2) test_hung_check_and_close(&stories[i]);
    else if (i < 6) test_hung_opens(&stories[i], i < 4 ? 0 : 3);
    else test_one_call_at_a_time(&stories[i]);
  }
  EXPECT(ALOFT_ESTALE, aloft_pool_attempt(stories[1].pool, 0, NULL, NULL, &attempt));
  EXPECT(ALOFT_ESTALE, aloft_pool_attempt(stories[1].pool, UINT32_MAX, NULL, NULL, &attempt));
  EXPECT(ALOFT_ESTALE, aloft_pool_closed(stories[1].pool, UINT32_MAX));
  EXPECT(ALOFT_EINVAL, aloft_pool_attempt(stories[1].pool, 0, NULL, NULL, NULL));
  OK(aloft_runtime_shutdown(runtime, 0, NULL, NULL));
  OK(aloft_runtime_wait(runtime));
  for (int i = 0; i < 2; i++) {
    CHECK(COUNT(stories[i].opens.all[2].cancels) == i); // by the loop's end
    OK(aloft_pool_open_failed(stories[i].pool, nth(&stories[i].opens, 2)));
    OK(aloft_pool_destroy(stories[i].pool, 0, NULL, NULL));
  }
  OK(aloft_runtime_destroy(runtime));
  puts("attempts: ok");
  return 0;
}
