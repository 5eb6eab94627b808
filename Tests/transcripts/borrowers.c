// Groups of borrowers at a pool. They wait for a lease, or give up by a time-out or by cancelling.
#include "transcript.h"

enum { REQUESTS_MAX = 64, PATIENCE_MS = 1 << 20 };

typedef struct request {
  int group, number;
  atomic_int calls, status;
  atomic_bool is_over;
  aloft_lease_wait wait;
  aloft_lease lease;
  void *resource;
} request;

static request requests[PARTS_MAX][REQUESTS_MAX];
static aloft_pool *pool;
static atomic_bool is_destroyed;

static bool gives_up(int group, const char *how) { return drawn_is("group", group, "wait", how); }

static void give_back(void *context) {
  request *r = context;
  uint32_t state = ALOFT_LEASE_SOUND;
  if ((r->number + 1) % drawn("group", r->group, "period") == 0) {
    if (drawn_is("group", r->group, "returns", "broken")) state = ALOFT_LEASE_BROKEN;
    if (drawn_is("group", r->group, "returns", "doubtful")) state = ALOFT_LEASE_DOUBTFUL;
  }
  slots_give_back(r->resource);
  MUST(aloft_pool_return(pool, r->lease, state));
  r->is_over = true;
}

static void on_leased(int status, aloft_lease lease, void *resource, void *context) {
  request *r = context;
  if (r->calls++ > 0) return note_wrong("a request for a lease is answered again");
  r->status = status;
  r->is_over = status != 0;
  if (status != 0) return;
  r->lease = lease;
  slots_borrow(r->resource = resource);
  after_ms(drawn("group", r->group, "hold_ms"), give_back, r);
}

static void cancel(void *context) {
  request *r = context;
  if (r->calls == 0) aloft_pool_lease_cancel(pool, r->wait);
}

static void ask(int status, void *context) {
  request *r = context;
  int ms = drawn("group", r->group, "wait_ms");
  MUST(status);
  if (gives_up(r->group, "cancel")) {
    MUST(aloft_pool_lease_cancellable(pool, PATIENCE_MS, on_leased, r, &r->wait));
    after_ms(ms, cancel, r);
  } else {
    MUST(aloft_pool_lease(pool, gives_up(r->group, "time-out") ? ms : PATIENCE_MS, on_leased, r));
  }
}

static void *borrow(void *first) {
  int group = (request(*)[REQUESTS_MAX])first - requests, count = drawn("group", group, "requests");
  for (int i = 0; i < count; i++) {
    request *r = &requests[group][i];
    r->group = group, r->number = i;
    MUST(aloft_execute(runtime, group % aloft_loop_count(runtime), ask, r));
    sleep_ms(drawn("group", group, "gap_ms"));
  }
  for (int i = 0; i < count; i++) AWAIT(requests[group][i].is_over);
  return NULL;
}

// Which of the impatient requests are served depends on speed, but not how the others end.
static void note_statuses(int group) {
  for (int i = 0; i < drawn("group", group, "requests"); i++) {
    int status = requests[group][i].status;
    if (status == ALOFT_ECANCELED && gives_up(group, "cancel")) continue;
    bool is_time_out = status == ALOFT_ETIMEDOUT || status == ALOFT_EUPSTREAM;
    if (is_time_out && gives_up(group, "time-out")) continue;
    note_lost(status != 0, "group %d: requests that end with %s", group, aloft_err_name(status));
  }
}

static void on_destroyed(int status, void *_ UNUSED) {
  note_fact(status == 0 ? "0" : aloft_err_name(status), "the status of the pool's end");
  is_destroyed = true;
}

void run_borrowers(void) {
  pthread_t threads[PARTS_MAX];
  int groups = drawn_count("group");
  pool = slots_start();
  for (int i = 0; i < groups; i++) threads[i] = spawn(borrow, requests[i]);
  for (int i = 0; i < groups; i++) pthread_join(threads[i], NULL), note_statuses(i);
  double began = now_s();
  if (drawn("runtime", 0, "destroys_pool")) {
    MUST(aloft_pool_destroy(pool, 0, on_destroyed, NULL));
    AWAIT(is_destroyed);
  }
  NEW(aloft_shutdown_report, report);
  MUST(aloft_runtime_shutdown(runtime, drawn("runtime", 0, "limit_ms"), NULL, NULL));
  MUST(aloft_runtime_wait_for(runtime, ALOFT_NEVER, &report));
  note_cost(now_s() - began, "seconds for the end");
  slots_note();
  note_report(report);
}
