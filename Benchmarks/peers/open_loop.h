// What the generators of scenario 14-overload share: the schedule of writes, and their figures.
//
// A generator says `ready`, and answers each line `offer RATE MILLISECONDS CLIENTS WINDOW` with
// `did`, then names of figures and their values. Write number n is due n / RATE seconds after the
// beginning, whatever has become of the others, and its latency counts from then. A RATE of 0 is a
// closed loop, with WINDOW writes under way. CLIENTS and WINDOW may be 0 for the usual ones, and
// the generator for Redis has no others.
#ifndef OPEN_LOOP_H
#define OPEN_LOOP_H

#include "peer.h"

enum {
  OPEN_CLIENTS = 12,
  OPEN_CLIENTS_MAX = 25 * OPEN_CLIENTS,
  // Of each client, in a closed loop: as many as a client of Aloft sends without an answer.
  OPEN_WINDOW = 512,
  OPEN_KEYS = OPEN_CLIENTS * 1024,
  OPEN_BYTES = 256,
  // Three times the default patience. A write without an answer by then is unaccounted for.
  OPEN_DRAIN_S = 30,
  OPEN_MILLISECONDS_MAX = 40000,
  OPEN_BUCKET_NS = 100000,
  OPEN_BUCKETS = (OPEN_MILLISECONDS_MAX + OPEN_DRAIN_S * 1000) * (1000000 / OPEN_BUCKET_NS)
};

typedef enum { OPEN_DONE, OPEN_BUSY, OPEN_UNCERTAIN, OPEN_FAILED, OPEN_OUTCOMES } open_outcome;

typedef struct open_times {
  uint64_t count;
  uint32_t buckets[OPEN_BUCKETS];
} open_times;

typedef struct open_bystander {
  uint64_t offered, failed;
  open_times done;
} open_bystander;

typedef struct open_step {
  uint64_t rate, clients, window, began, ends;
  uint64_t offered, under_way;
  // Offered, and still in the generator's own queue at the end.
  uint64_t backlog;
  // Acknowledged in the second half, when the queues have filled.
  uint64_t good;
  uint64_t outcomes[OPEN_OUTCOMES];
  open_times done, refused, lag;
  // Beside an open loop: the writers' reads, and the logins of a principal that does nothing else.
  open_bystander reads, logins;
} open_step;

static open_step step;

static inline uint64_t open_due_at(uint64_t number) {
  return step.began + number * 1000000000u / step.rate;
}

static inline void open_record(open_times *times, uint64_t nanoseconds) {
  uint64_t bucket = nanoseconds / OPEN_BUCKET_NS;
  times->buckets[bucket < OPEN_BUCKETS ? bucket : OPEN_BUCKETS - 1]++;
  times->count++;
}

static inline void open_answered(open_outcome outcome, uint64_t due_at, uint64_t now) {
  step.under_way--;
  step.outcomes[outcome]++;
  // Until then, an overload can't be told from a burst.
  if (step.rate != 0 && now < (step.began + step.ends) / 2) return;
  open_record(outcome == OPEN_DONE ? &step.done : &step.refused, now - due_at);
  if (outcome == OPEN_DONE && now < step.ends) step.good++;
}

static inline bool open_is_over(uint64_t now) {
  return now >= step.ends + (step.under_way == 0 ? 0 : OPEN_DRAIN_S * 1000000000ull);
}

// Prints the upper end of the percentile's bucket, or nothing if there are no times.
static inline void open_print_time(const char *name, const open_times *times, unsigned percent) {
  uint64_t buckets = 0, seen = 0;
  while (seen * 100 < times->count * percent) seen += times->buckets[buckets++];
  if (seen > 0) printf(" %s %.1f", name, (double)buckets * OPEN_BUCKET_NS / 1e6);
}

static inline void open_print_bystander(const char *name, const open_bystander *bystander) {
  char figure[32];
  if (bystander->offered == 0) return;
  snprintf(figure, sizeof figure, "%s_p99_ms", name);
  open_print_time(figure, &bystander->done, 99);
  printf(" %s_failed_pct %.2f", name, 100.0 * bystander->failed / bystander->offered);
}

static inline void open_print(void) {
  static const char *const names[OPEN_OUTCOMES] = {"acknowledged", "busy", "uncertain", "failed"};
  double seconds = (double)(step.ends - step.began) / 1e9;
  double goodput = (double)step.good * 2 / seconds;
  // A closed loop's answers come in waves, so it counts all of them, until the last one.
  if (step.rate == 0) {
    seconds = (double)(peer_now() - step.began) / 1e9;
    goodput = (double)step.outcomes[OPEN_DONE] / seconds;
  }
  printf("did offered_per_s %.0f goodput_per_s %.0f", (double)step.offered / seconds, goodput);
  open_print_time("p50_ms", &step.done, 50);
  open_print_time("p99_ms", &step.done, 99);
  open_print_time("refusal_p99_ms", &step.refused, 99);
  open_print_time("load_lag_p99_ms", &step.lag, 99);
  open_print_bystander("read", &step.reads);
  open_print_bystander("login", &step.logins);
  for (int at = 0; at < OPEN_OUTCOMES; at++)
    printf(" %s %llu", names[at], (unsigned long long)step.outcomes[at]);
  if (step.backlog > 0) printf(" backlog %llu", (unsigned long long)step.backlog);
  printf(" unaccounted %lld\n", (long long)step.under_way);
}

// `run` carries out `step`, and returns when that is over.
static inline void open_offer_as_told(void (*run)(void)) {
  char line[128];
  setvbuf(stdout, NULL, _IOLBF, 0);
  puts("ready");
  while (fgets(line, sizeof line, stdin)) {
    unsigned rate = 0, milliseconds = 0, clients = 0, window = 0;
    if (sscanf(line, "offer %u %u %u %u", &rate, &milliseconds, &clients, &window) != 4
        || milliseconds == 0 || milliseconds > OPEN_MILLISECONDS_MAX)
      peer_fail("wants offer RATE MILLISECONDS CLIENTS WINDOW, for 40 s at most");
    if (clients > OPEN_CLIENTS_MAX || clients % OPEN_CLIENTS != 0)
      peer_fail("CLIENTS must be a multiple of 12, up to 300");
    if (step.under_way != 0) peer_fail("writes of the last step are unaccounted for");
    memset(&step, 0, sizeof step);
    step.rate = rate;
    step.clients = clients ? clients : OPEN_CLIENTS;
    step.window = window ? window : OPEN_CLIENTS * OPEN_WINDOW;
    step.began = peer_now();
    step.ends = step.began + milliseconds * 1000000ull;
    run();
    open_print();
  }
}

#endif
