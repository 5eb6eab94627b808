// The times of the disk, and the time-outs that follow them.
//
// libraft has one time-out for everything. Here it is the time that an election needs with the
// measured syncs and round trips, doubled after each term that found no leader. Only a follower
// that has a leader keeps the configured time, because heartbeats follow each other whatever disks
// and distances are.
#include "internal.h"

#ifdef ALOFT__RAFT_IS_BUILT

enum {
  // Measurements count up to this, so that one stall of a disk doesn't delay elections for long.
  SAMPLE_MAX_MS = 2000,
  DOUBLINGS_MAX = 3,
  // A disk that finishes no write for this time, and for two time-outs, counts as hung.
  HUNG_MS = 1000,
};

#define GET(r, field) atomic_load_explicit(&(r)->health.field, memory_order_relaxed)
#define SET(r, field, value) atomic_store_explicit(&(r)->health.field, value, memory_order_relaxed)

static uint64_t least(uint64_t a, uint64_t b) { return a < b ? a : b; }
static uint64_t most(uint64_t a, uint64_t b) { return a > b ? a : b; }

static unsigned silence_ms(const aloft__raft *r) {
  return (unsigned)most(r->options.election_ms, atomic_load(&r->tolerated_ms));
}

void aloft__raft_tolerate(aloft__raft *r, uint32_t ms) { atomic_store(&r->tolerated_ms, ms); }

// A voter writes the term, and then its vote.
static void set_timeout(aloft__raft *r) {
  uint64_t doublings = least(most(r->pace.terms, 1) - 1, DOUBLINGS_MAX);
  uint64_t needed = 3 * least(GET(r, sync_us) / 1000, SAMPLE_MAX_MS) + 2 * r->pace.round_trip_ms;
  if (r->leading_term != 0) { needed = most(needed, silence_ms(r)); }
  unsigned timeout = (unsigned)most((uint64_t)r->options.election_ms << doublings, needed);
  raft_set_election_timeout(&r->raft, timeout);
  // A lost message is sent again after an election time-out; after twice that time, the member that
  // was to get a vote is missing. No other change can begin before that is known.
  raft_set_max_catch_up_round_duration(&r->raft, 2 * timeout);
  SET(r, election_ms, timeout);
}

static void note_syncs(aloft__raft *r, uint64_t ns, unsigned syncs) {
  uint64_t us = ns / 1000;
  SET(r, sync_us, GET(r, syncs) == 0 ? us / syncs : (GET(r, sync_us) + us / syncs) / 2);
  SET(r, syncs, GET(r, syncs) + syncs);
  SET(r, sync_total_us, GET(r, sync_total_us) + us);
}

void aloft__raft_append_begins(aloft__raft *r) {
  if (r->pace.appends++ == 0) { SET(r, appending_ns, uv_hrtime()); }
}

// raft_uv writes all that waits at once, and reports it in one turn of the loop.
void aloft__raft_append_ends(aloft__raft *r) {
  if (!r->pace.is_timed) {
    uint64_t now = uv_hrtime();
    note_syncs(r, now - GET(r, appending_ns), 1);
    SET(r, appending_ns, now);
    r->pace.is_timed = true;
  }
  if (--r->pace.appends == 0) { SET(r, appending_ns, 0); }
}

void aloft__raft_block_begins(aloft__raft *r) { SET(r, blocked_ns, uv_hrtime()); }

// The loop's clock has stood still, and no message was read: that time isn't the others' silence.
void aloft__raft_block_ends(aloft__raft *r, unsigned syncs) {
  note_syncs(r, uv_hrtime() - GET(r, blocked_ns), syncs);
  SET(r, blocked_ns, 0);
  uv_update_time(&r->loop);
  r->raft.election_timer_start = uv_now(&r->loop);
}

static void set_follower_timer(aloft__raft *r, unsigned ms) {
  r->raft.follower_state.randomized_election_timeout =
      (unsigned)r->io.random(&r->io, (int)ms, 2 * (int)ms);
}

// libraft draws a follower's time only when it becomes one.
void aloft__raft_vote_stored(aloft__raft *r) {
  set_timeout(r);
  if (raft_state(&r->raft) != RAFT_FOLLOWER) { return; }
  set_follower_timer(r, r->raft.election_timeout);
  r->pace.followed_term = 0;
}

void aloft__raft_vote_answered(aloft__raft *r) {
  if (r->pace.asked_ms == 0) { return; }
  r->pace.round_trip_ms = least(uv_now(&r->loop) - r->pace.asked_ms, SAMPLE_MAX_MS);
  r->pace.asked_ms = 0;
  set_timeout(r);
}

void aloft__raft_pace_after(aloft__raft *r) {
  if (r->pace.terms != 0 && aloft__raft_term_of(r, r->raft.commit_index) == r->term) {
    r->pace.terms = 0;
  }
  bool follows =
      raft_state(&r->raft) == RAFT_FOLLOWER && r->raft.follower_state.current_leader.id != 0;
  if (follows && (r->pace.followed_term != r->term || r->pace.silence_ms != silence_ms(r))) {
    r->pace.silence_ms = silence_ms(r);
    set_follower_timer(r, r->pace.silence_ms);
  }
  r->pace.followed_term = follows ? r->term : 0;
}

static uint64_t stalled_ms(const aloft__raft *r) {
  uint64_t appending = GET(r, appending_ns), blocked = GET(r, blocked_ns);
  uint64_t since = appending != 0 ? appending : blocked;
  if (GET(r, feigns_stall)) { return UINT32_MAX; }
  return since == 0 ? 0 : (uv_hrtime() - since) / 1000000;
}

bool aloft__raft_is_hung(const aloft__raft *r) {
  return stalled_ms(r) > most(HUNG_MS, 2 * (uint64_t)r->raft.election_timeout);
}

// libraft applies nothing that isn't on the leader's own disk, and its heartbeats keep the others
// from electing. It steps down at its next tick if it seems to have heard nobody.
static void step_down(aloft__raft *r) {
  for (unsigned i = 0; i < r->raft.configuration.n; i++) {
    r->raft.leader_state.progress[i].recent_recv = false;
  }
  r->raft.election_timer_start = uv_now(&r->loop) - r->raft.election_timeout;
}

static void note_lags(aloft__raft *r) {
  uint64_t lags[NODES] = {0};
  uint8_t last = 0;
  const struct raft_configuration *c = &r->raft.configuration;
  for (unsigned i = 0; r->leading_term != 0 && i < c->n; i++) {
    uint8_t node = (uint8_t)c->servers[i].id;
    if (node == r->options.node || c->servers[i].role == RAFT_SPARE) { continue; }
    lags[node] = r->next_index - least(r->stored_by[node], r->next_index - 1);
    if (node > last) { last = node; }
  }
  for (unsigned node = 1; node <= most(last, GET(r, last_node)); node++) {
    SET(r, lags[node], lags[node]);
  }
  SET(r, last_node, last);
}

void aloft__raft_pace_tick(aloft__raft *r) {
  set_timeout(r);
  note_lags(r);
  if (raft_state(&r->raft) == RAFT_LEADER && aloft__raft_is_hung(r)) { step_down(r); }
}

void aloft__raft_read_health(const aloft__raft *r, aloft__raft_health *out) {
  *out = (aloft__raft_health){
    .stalled_ms = stalled_ms(r), .sync_us = GET(r, sync_us), .syncs = GET(r, syncs),
    .sync_total_us = GET(r, sync_total_us), .free_bytes = GET(r, free_bytes),
    .election_ms = GET(r, election_ms), .is_low = GET(r, is_low), .last_node = GET(r, last_node)};
}

int64_t aloft__raft_lag(const aloft__raft *r, uint8_t node) {
  return (int64_t)GET(r, lags[node]) - 1;
}

void aloft__raft_feign_stall(aloft__raft *r, bool stalls) { SET(r, feigns_stall, stalls); }

#endif
