// Sends at once what libraft would only send with its next heartbeat: the log to a member that has
// just connected, earlier entries to a member that lacks them, and commits to all.
//
// libraft compares its heartbeat's interval with the time since the last one; while the interval is
// 0, all are due.
#include "internal.h"

#ifdef ALOFT__RAFT_IS_BUILT

static void hurry(aloft__raft *r, bool hurries) {
  raft_set_heartbeat_timeout(&r->raft, hurries ? 0 : r->options.heartbeat_ms);
}

static void beat(aloft__raft *r) {
  if (r->dead || r->stopping || !r->started || raft_state(&r->raft) != RAFT_LEADER) { return; }
  hurry(r, true);
  r->tick(&r->io);
  hurry(r, false);
}

// A node can be reached, for the first time or again: what was sent before is lost.
void aloft__raft_met(aloft__raft *r, uint8_t node) {
  r->flows[node] = (struct flow){0};
  beat(r);
}

// A leader's process has ended. As long as libraft knows a leader it votes for nobody, and it
// becomes a candidate after once to twice an election time-out: so there would be a new leader only
// when a majority has waited for that. Here voters become candidates in the order of their numbers,
// so that they don't compete for votes; one that can't win, because others have more entries, is
// followed by the next.
void aloft__raft_gone(aloft__raft *r, uint8_t node) {
  if (r->dead || r->stopping || !r->started || raft_state(&r->raft) != RAFT_FOLLOWER) { return; }
  if (r->raft.follower_state.current_leader.id != node) { return; }
  r->raft.follower_state.current_leader.id = 0;
  unsigned before = 0;
  const struct raft_configuration *c = &r->raft.configuration;
  for (unsigned i = 0; i < c->n; i++) {
    const struct raft_server *server = &c->servers[i];
    bool votes = server->role == RAFT_VOTER && server->id != node;
    if (votes && server->id < r->options.node) { before++; }
  }
  uint64_t waited = r->disk.time(&r->disk) - r->raft.election_timer_start;
  uint64_t wanted = waited + STAND_FIRST_MS + (uint64_t)before * STAND_APART_MS;
  if (wanted < r->raft.follower_state.randomized_election_timeout) {
    r->raft.follower_state.randomized_election_timeout = (unsigned)wanted;
  }
}

// A follower doesn't commit entries that aren't on its own disk yet, and forgets the leader's
// commit index.
uint64_t aloft__raft_commit_for(const aloft__raft *r, uint8_t node) {
  uint64_t stored = r->stored_by[node], commit = r->raft.commit_index;
  return stored < commit ? stored : commit;
}

static void on_news(uv_timer_t *timer);

static void tell_soon(aloft__raft *r) {
  if (uv_is_active((uv_handle_t *)&r->news)) { return; }
  r->news_index = r->next_index;
  uv_timer_start(&r->news, on_news, 1, 0);
}

// A follower has answered that it lacks the entry before a message: libraft goes back, but would
// wait before it sends the earlier entries. Each such answer takes it further back, so their number
// is limited.
static void deliver_refusal(aloft__raft *r, uint8_t node, struct raft_message *message) {
  hurry(r, true);
  aloft__raft_deliver(r, node, message);
  hurry(r, false);
}

// libraft considers waiting entries sent, and sends them when it learns that the node lacks them.
static void ask_for_more(aloft__raft *r, uint8_t node) {
  const struct flow *f = &r->flows[node];
  struct raft_message message = {.type = RAFT_IO_APPEND_ENTRIES_RESULT};
  message.append_entries_result = (struct raft_append_entries_result){
    .term = r->term, .rejected = f->asked, .last_log_index = f->sent};
  deliver_refusal(r, node, &message);
}

// A member whose log ends before entries that it has confirmed in this term has lost them. libraft
// would never go back behind those.
static bool has_lost_log(
    aloft__raft *r, uint8_t node, const struct raft_append_entries_result *result) {
  enum { PROBE = 0, SNAPSHOT = 2 }; // libraft's own numbers
  if (result->term != r->leading_term || result->last_log_index >= r->stored_by[node]) {
    return false;
  }
  const struct raft_configuration *c = &r->raft.configuration;
  for (unsigned i = 0; i < c->n; i++) {
    struct raft_progress *progress = &r->raft.leader_state.progress[i];
    if (c->servers[i].id != node || progress->state == SNAPSHOT) { continue; }
    uint8_t *room = aloft__raft_send_room(r, node, PART_ACK_BYTES);
    if (room != NULL) { aloft__raft_encode_loss(room, result->term, r->stored_by[node]); }
    progress->state = PROBE;
    progress->match_index = 0;
    progress->next_index = result->last_log_index + 1;
    r->stored_by[node] = r->commit_told[node] = 0;
    r->flows[node] = (struct flow){0};
    return true;
  }
  return false;
}

void aloft__raft_deliver_result(aloft__raft *r, uint8_t node, struct raft_message *message) {
  const struct raft_append_entries_result *result = &message->append_entries_result;
  if (result->rejected != 0) {
    if (has_lost_log(r, node, result)) {
      beat(r);
      return;
    }
    bool again = aloft__raft_flow_refused(r, node);
    deliver_refusal(r, node, message);
    // libraft ignores answers that it didn't expect.
    if (again && aloft__raft_flow_has_room(r, node)) { beat(r); }
    return;
  }
  if (result->term == r->leading_term && result->last_log_index > r->stored_by[node]) {
    r->stored_by[node] = result->last_log_index;
  }
  aloft__raft_flow_answered(r, node, result->last_log_index);
  aloft__raft_deliver(r, node, message);
  if (r->dead || r->leading_term == 0) { return; }
  if (aloft__raft_flow_has_room(r, node)) { ask_for_more(r, node); }
  if (r->commit_told[node] < aloft__raft_commit_for(r, node)) { tell_soon(r); }
}

static bool some_lack_news(const aloft__raft *r) {
  const struct raft_configuration *c = &r->raft.configuration;
  for (unsigned i = 0; i < c->n; i++) {
    const struct raft_server *server = &c->servers[i];
    if (server->id == r->options.node || server->id >= NODES || server->role == RAFT_SPARE) {
      continue;
    }
    if (r->commit_told[server->id] < aloft__raft_commit_for(r, (uint8_t)server->id)) {
      return true;
    }
  }
  return false;
}

static void on_news(uv_timer_t *timer) {
  aloft__raft *r = timer->data;
  if (r->dead || r->leading_term == 0 || !some_lack_news(r)) { return; }
  // Entries follow each other, and the next one brings the news.
  if (r->next_index != r->news_index) {
    tell_soon(r);
    return;
  }
  beat(r);
  aloft__raft_after(r);
}

// Followers learn of a commit by the next message. While entries follow each other, that is the
// next one; if there is none within a millisecond, it is a message without entries.
void aloft__raft_tell_commit(aloft__raft *r) {
  if (r->leading_term == 0 || r->raft.commit_index == r->commit_seen) { return; }
  r->commit_seen = r->raft.commit_index;
  tell_soon(r);
}

#endif
