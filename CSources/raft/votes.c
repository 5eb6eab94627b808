// Corrects votes where libraft would leave a majority without a leader, or elect a wrong one.
#include "internal.h"

#ifdef ALOFT__RAFT_IS_BUILT

// A candidate must not claim more entries than it has on disk.
static void claim_what_is_stored(aloft__raft *r, struct raft_request_vote *vote) {
  if (aloft__raft_is_unguarded(r, ALOFT__RAFT_UNGUARDED_VOTE)) { return; }
  if (vote->last_log_index <= r->stored_index) { return; }
  uint64_t term = aloft__raft_term_of(r, r->stored_index);
  if (term == 0 && r->stored_index > 0) { return; }
  vote->last_log_index = r->stored_index;
  vote->last_log_term = term;
}

void aloft__raft_ask_for_vote(aloft__raft *r, struct raft_message *message) {
  claim_what_is_stored(r, &message->request_vote);
  r->pace.asked_ms = r->disk.time(&r->disk);
  aloft__raft_send_one(r, message);
}

// libraft answers a pre-vote with the candidate's own term. A node with the longer log would never
// learn that another one has reached a higher term, and each would refuse the other for ever.
void aloft__raft_answer_vote(aloft__raft *r, struct raft_message *message) {
  struct raft_request_vote_result *result = &message->request_vote_result;
  bool hides = !result->vote_granted && result->term < r->term;
  if (hides && !aloft__raft_is_unguarded(r, ALOFT__RAFT_UNGUARDED_TERM)) { result->term = r->term; }
  aloft__raft_send_one(r, message);
}

// This node's role in its latest configuration, or -1.
static int own_role(const aloft__raft *r) {
  const struct raft_configuration *c = &r->raft.configuration;
  for (unsigned i = 0; i < c->n; i++) {
    if (c->servers[i].id == r->options.node) { return c->servers[i].role; }
  }
  return -1;
}

// A node without a vote doesn't become a candidate, so libraft would remember the last leader for
// ever, and refuse all others.
static void forget_silent_leader(aloft__raft *r) {
  uint64_t silent = r->disk.time(&r->disk) - r->raft.election_timer_start;
  if (raft_state(&r->raft) == RAFT_FOLLOWER && silent >= r->options.election_ms) {
    r->raft.follower_state.current_leader.id = 0;
  }
}

// The candidate counts this node among its voters. Whether this node does so doesn't matter,
// because it may not know yet that it has a vote (Ongaro 2014, 4.1).
void aloft__raft_asked_for_vote(aloft__raft *r, uint8_t node, struct raft_message *message) {
  // The sender is the candidate.
  if (message->request_vote.candidate_id != node) { return; }
  bool votes = own_role(r) == RAFT_VOTER;
  if (!r->arriving && (votes || aloft__raft_is_unguarded(r, ALOFT__RAFT_UNGUARDED_VOTER))) {
    aloft__raft_deliver(r, node, message);
    return;
  }
  forget_silent_leader(r);
  char address[4];
  aloft__raft_address(address, r->options.node);
  struct raft_server self = {.id = r->options.node, .address = address, .role = RAFT_VOTER};
  struct raft_configuration known = r->raft.configuration;
  // Without a voter in it, libraft refuses, and reports its term.
  r->raft.configuration = (struct raft_configuration){.servers = &self, .n = r->arriving ? 0 : 1};
  aloft__raft_deliver(r, node, message);
  r->raft.configuration = known;
}

// Neither may a node that lacks entries which it has confirmed, nor one that has no log at all
// while it replaces it by a snapshot, nor one whose disk hangs. libraft's own timer is kept from
// firing.
bool aloft__raft_may_stand(aloft__raft *r) {
  bool installs = r->put_request != NULL && r->put_install;
  if (!r->arriving && !installs && !aloft__raft_is_hung(r)) { return true; }
  if (raft_state(&r->raft) == RAFT_FOLLOWER) {
    r->raft.election_timer_start = r->disk.time(&r->disk);
  }
  return false;
}

#endif
