// A pool lends again only what is vouched for or reset, and closes nothing under a blocking job.
#include "check.h"

#include <sched.h>
#include <stdbool.h>

// Its counts are read and written on the loop.
typedef struct story {
  aloft_pool *pool;
  aloft_lease lease;
  aloft_mailbox borrower;
  int opened, closed, checks, resets, leases, jobs_ended;
  int jobs;      // how many follow each other
  bool is_check; // the jobs are a check's
  uint32_t slot;
  latch gates[3];
} story;

static aloft_runtime *runtime;
static story s;

static void on_open(aloft_pool *pool, uint32_t slot, uint32_t upstream, void *context) {
  (void)upstream;
  s.opened++;
  OK(aloft_pool_opened(pool, slot, context));
}

static void on_close(aloft_pool *pool, uint32_t slot, void *resource, void *context) {
  (void)resource, (void)context;
  s.closed++;
  OK(aloft_pool_closed(pool, slot));
}

static void on_reset(aloft_pool *pool, uint32_t slot, void *resource, void *context) {
  (void)resource, (void)context;
  CHECK(s.jobs_ended == s.jobs);
  OK(aloft_pool_checked(pool, slot, ++s.resets == 1));
}

static void work(void *gate) { latch_wait(gate); }

static void begin_job(void *context);

static void job_ended(int status, void *context) {
  OK(status);
  if (++s.jobs_ended < s.jobs) {
    begin_job(context);
  } else if (s.is_check) {
    OK(aloft_pool_checked(s.pool, s.slot, 1));
  }
}

static void begin_job(void *context) {
  (void)context;
  OK(aloft_blocking_run(runtime, ALOFT_NEVER, work, job_ended, &s.gates[s.jobs_ended], NULL));
}

static void on_check(aloft_pool *pool, uint32_t slot, void *resource, void *context) {
  (void)resource;
  s.checks++;
  s.slot = slot;
  if (s.is_check) {
    begin_job(context);
  } else {
    OK(aloft_pool_checked(pool, slot, 1));
  }
}

static void leased(int status, aloft_lease lease, void *resource, void *context) {
  (void)resource, (void)context;
  OK(status);
  s.lease = lease;
  s.leases++;
}

static void copy(void *count) { ((int **)count)[1][0] = *((int **)count)[0]; }

static int now(int *count) {
  int value, *both[] = {count, &value};
  on_loop(runtime, 0, copy, both);
  return value;
}

#define AWAIT(condition) while (!(condition)) sched_yield()

static aloft_pool_statistics statistics(void) {
  aloft_pool_statistics counts = {.struct_size = sizeof counts};
  OK(aloft_pool_statistics_get(s.pool, &counts));
  return counts;
}

static void ask(void *context) { OK(aloft_pool_lease(s.pool, ALOFT_NEVER, leased, context)); }
static void give_back(void *state) { OK(aloft_pool_return(s.pool, s.lease, *(uint32_t *)state)); }

static void borrow(void) {
  int before = now(&s.leases);
  on_loop(runtime, 0, ask, NULL);
  AWAIT(now(&s.leases) > before);
}

static void end_lease(uint32_t state) { on_loop(runtime, 0, give_back, &state); }

// Begins with a lease of a pool of one.
static void begin(aloft_pool_options options, bool resets, int jobs) {
  aloft_pool_callbacks callbacks = {sizeof callbacks, on_open, on_close, on_check, NULL, NULL};
  s = (story){.jobs = jobs, .gates = {LATCH_INIT(1), LATCH_INIT(1), LATCH_INIT(1)}};
  options.struct_size = sizeof options;
  options.size = 1;
  options.check_after_idle_ms = ALOFT_NEVER;
  if (options.answer_ms_max == 0) options.answer_ms_max = ALOFT_NEVER;
  options.idle_check_ms_max = ALOFT_NEVER;
  if (resets) callbacks.on_reset = on_reset;
  OK(aloft_runtime_create(NULL, &runtime));
  OK(aloft_pool_create(runtime, 0, &options, &callbacks, &s, &s.pool));
  borrow();
}

static void end(void) {
  OK(aloft_pool_destroy(s.pool, 1, NULL, NULL));
  AWAIT(now(&s.closed) == now(&s.opened));
  OK(aloft_runtime_destroy(runtime));
}

// Lets the jobs end one by one. The resource is closed only after the last.
static void expect_close_behind_jobs(void) {
  for (int i = 0; i < s.jobs; i++) {
    CHECK(now(&s.closed) == 0);
    latch_down(&s.gates[i]);
    AWAIT(now(&s.jobs_ended) > i);
  }
  AWAIT(now(&s.closed) == 1);
}

static void test_doubt(bool resets) {
  begin((aloft_pool_options){0}, resets, 0);
  end_lease(ALOFT_LEASE_DOUBTFUL);
  borrow();
  CHECK(now(&s.checks) == 0 && now(&s.closed) == !resets);
  end_lease(ALOFT_LEASE_DOUBTFUL); // the second reset fails
  borrow();
  CHECK(now(&s.closed) == 1 + !resets);
  end();
}

// A program that only tries finds a resource again, also after a reset that has failed.
static void test_replaced(bool resets) {
  begin((aloft_pool_options){0}, resets, 0);
  for (int i = 0; i < 3; i++) {
    end_lease(ALOFT_LEASE_DOUBTFUL);
    AWAIT(aloft_pool_try_lease(s.pool, &s.lease, NULL) == 0);
  }
  CHECK(now(&s.opened) == 4 - resets);
  end();
}

static void test_reset_behind_job(void) {
  begin((aloft_pool_options){0}, true, 1);
  on_loop(runtime, 0, begin_job, NULL);
  end_lease(ALOFT_LEASE_DOUBTFUL);
  latch_down(&s.gates[0]);
  borrow();
  CHECK(now(&s.resets) == 1 && now(&s.closed) == 0);
  end();
}

// A program that keeps its state by slot gets no on_open before the former resource's on_close.
static void test_bound(bool overlaps) {
  aloft_mailbox_callbacks callbacks = {.struct_size = sizeof callbacks};
  begin((aloft_pool_options){.answer_ms_max = 1, .allows_overlap = overlaps}, false, 3);
  OK(aloft_mailbox_open(runtime, 0, NULL, &callbacks, NULL, &s.borrower));
  OK(aloft_pool_bind_mailbox(s.pool, s.lease, s.borrower));
  on_loop(runtime, 0, begin_job, NULL);
  OK(aloft_mailbox_close(s.borrower, 0));
  AWAIT(statistics().reclaimed == 1);
  on_loop(runtime, 0, ask, NULL);
  EXPECT(ALOFT_ETIMEDOUT, aloft_runtime_wait_for(runtime, 20, NULL));
  AWAIT(now(&s.opened) == 1 + overlaps);
  expect_close_behind_jobs();
  AWAIT(now(&s.leases) == 2);
  end();
}

static void bind_late(void *context) {
  OK(aloft_pool_bind_connection(s.pool, s.lease, (aloft_connection){0}));
  begin_job(context);
}

// The client has left while its request waited for the lease.
static void test_bound_late(void) {
  begin((aloft_pool_options){0}, false, 2);
  on_loop(runtime, 0, bind_late, NULL);
  AWAIT(statistics().reclaimed == 1);
  expect_close_behind_jobs();
  end();
}

// Jobs that follow each other for ever hold up no resource whose lease has been returned.
static void test_unrelated_chain(void) {
  begin((aloft_pool_options){0}, false, 2);
  on_loop(runtime, 0, begin_job, NULL);
  end_lease(ALOFT_LEASE_BROKEN);
  CHECK(now(&s.closed) == 0);
  latch_down(&s.gates[0]);
  AWAIT(now(&s.closed) == 1);
  latch_down(&s.gates[1]);
  AWAIT(now(&s.jobs_ended) == 2);
  end();
}

static void test_slow_check(void) {
  begin((aloft_pool_options){.answer_ms_max = 1, .checks_returns = 1}, false, 3);
  s.is_check = true;
  end_lease(ALOFT_LEASE_SOUND);
  AWAIT(statistics().checks_failed == 1);
  expect_close_behind_jobs();
  end();
}

static void report_check(void *context) {
  (void)context;
  s.is_check = false;
  OK(aloft_pool_checked(s.pool, s.slot, 0));
}

// Nor do they hold up one whose check has been reported, however late.
static void test_reported_check(void) {
  begin((aloft_pool_options){.answer_ms_max = 1, .checks_returns = 1}, false, 2);
  s.is_check = true;
  end_lease(ALOFT_LEASE_SOUND);
  AWAIT(statistics().checks_failed == 1);
  on_loop(runtime, 0, report_check, NULL);
  latch_down(&s.gates[0]);
  AWAIT(now(&s.closed) == 1);
  latch_down(&s.gates[1]);
  AWAIT(now(&s.jobs_ended) == 2);
  end();
}

static void test_destroyed(void) {
  begin((aloft_pool_options){0}, false, 2);
  on_loop(runtime, 0, begin_job, NULL);
  OK(aloft_pool_destroy(s.pool, 1, NULL, NULL));
  AWAIT(statistics().reclaimed == 1);
  expect_close_behind_jobs();
  OK(aloft_runtime_destroy(runtime));
}

int main(void) {
  for (int i = 0; i < 2; i++) test_doubt(i), test_replaced(i), test_bound(i);
  test_reset_behind_job();
  test_bound_late();
  test_unrelated_chain();
  test_slow_check();
  test_reported_check();
  test_destroyed();
  puts("borrowers: ok");
  return 0;
}
