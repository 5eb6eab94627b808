// libraft's messages: from libraft to home, and back, through the guards.
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "internal.h"

#ifdef ALOFT__RAFT_IS_BUILT

void aloft__raft_later(
    aloft__raft *r, struct raft_io_send *request, raft_io_send_cb done, int status) {
  if (done == NULL) { return; }
  if (r->sent_count == r->sent_room) {
    r->sent_room = r->sent_room == 0 ? 64 : r->sent_room * 2;
    r->sent = realloc(r->sent, r->sent_room * sizeof *r->sent);
    if (r->sent == NULL) { abort(); }
  }
  r->sent[r->sent_count++] = (struct sent){request, done, status};
}

// Callbacks may cause further sends.
void aloft__raft_sent(aloft__raft *r) {
  for (size_t i = 0; i < r->sent_count && !r->dead; i++) {
    struct sent sent = r->sent[i];
    sent.done(sent.request, sent.status);
  }
  r->sent_count = 0;
}

bool aloft__raft_send_one(aloft__raft *r, const struct raft_message *message) {
  size_t size = aloft__raft_encoded_size(message);
  uint8_t *room = aloft__raft_send_room(r, (uint8_t)message->server_id, size);
  if (room == NULL) { return false; }
  aloft__raft_encode(room, message);
  return true;
}

// libraft reports an installed snapshot only once. If that answer is lost, the leader waits as long
// as a transfer may take. So each refusal of a log that ends with a snapshot reports it again: all
// that the snapshot contains is committed, and every leader has it.
static void report_snapshot(aloft__raft *r, const struct raft_message *refusal) {
  const struct raft_append_entries_result *result = &refusal->append_entries_result;
  if (result->rejected == 0 || r->snapshot_index == 0) { return; }
  if (result->last_log_index != r->snapshot_index) { return; }
  struct raft_message message = *refusal;
  message.append_entries_result.rejected = 0;
  aloft__raft_send_one(r, &message);
}

int aloft__raft_io_send(
    struct raft_io *io, struct raft_io_send *request, const struct raft_message *message,
    raft_io_send_cb done) {
  aloft__raft *r = io->impl;
  int status = 0;
  if (message->server_id == 0 || message->server_id >= NODES) { return RAFT_NOCONNECTION; }
  if (r->dead || r->stopping) {
    aloft__raft_later(r, request, done, RAFT_CANCELED);
    return 0;
  }
  struct raft_message copy = *message;
  switch (message->type) {
  case RAFT_IO_APPEND_ENTRIES: status = aloft__raft_send_entries(r, message); break;
  case RAFT_IO_INSTALL_SNAPSHOT:
    return aloft__raft_transfer_start(r, request, message, done);
  case RAFT_IO_APPEND_ENTRIES_RESULT: {
    struct raft_append_entries_result *result = &copy.append_entries_result;
    // The present leader hasn't confirmed entries that a former leader had sent.
    if (r->answers_former && !aloft__raft_is_unguarded(r, ALOFT__RAFT_UNGUARDED_ANSWER)) { break; }
    if (result->rejected == 0 && r->reply_limit != 0
        && result->last_log_index >= r->reply_limit) {
      result->last_log_index = r->reply_limit - 1;
    }
    report_snapshot(r, &copy);
    aloft__raft_send_one(r, &copy);
    break;
  }
  case RAFT_IO_REQUEST_VOTE: aloft__raft_ask_for_vote(r, &copy); break;
  case RAFT_IO_REQUEST_VOTE_RESULT: aloft__raft_answer_vote(r, &copy); break;
  default: aloft__raft_send_one(r, &copy); break;
  }
  aloft__raft_later(r, request, done, status);
  return 0;
}

// libraft requires an address for each node, which is never used.
void aloft__raft_address(char out[4], uint8_t node) {
  out[0] = (char)('0' + node / 100);
  out[1] = (char)('0' + node / 10 % 10);
  out[2] = (char)('0' + node % 10);
  out[3] = 0;
}

// Raft guarantees one leader a term. If two nodes claim the same term, a disk has lost something,
// and nobody can know what else: this node stops.
static bool one_leader(aloft__raft *r, uint64_t term, uint8_t node) {
  if (term < r->leader_term) { return true; }
  if (term == r->leader_term && node != r->leader_node) {
    aloft__raft_die(
        r,
        "Nodes %u and %u both say that they lead term %llu: one of them has lost part of its log."
        " Find out which (its disk, its data directory), replace it, then start this node again.",
        r->leader_node, node, (unsigned long long)term);
    return false;
  }
  r->leader_term = term;
  r->leader_node = node;
  return true;
}

void aloft__raft_deliver(aloft__raft *r, uint8_t node, struct raft_message *message) {
  char address[4];
  aloft__raft_address(address, node);
  message->server_id = node;
  message->server_address = address;
  r->receive(&r->io, message);
  r->reply_limit = 0;
}

// Removes the entries from the message, which then only checks the entry before them.
static void leave_entries(struct raft_append_entries *args) {
  aloft__raft_drop_entries(args);
  if (args->leader_commit > args->prev_log_index) { args->leader_commit = args->prev_log_index; }
}

// While a snapshot is written, libraft forgets that its log was to be truncated: entries that
// contradict existing ones wait until that is done.
static bool cut_would_be_lost(const aloft__raft *r, const struct raft_append_entries *args) {
  return r->put_request != NULL && args->term >= r->term && aloft__raft_conflict(r, args) != 0
         && !aloft__raft_is_unguarded(r, ALOFT__RAFT_UNGUARDED_CUT);
}

static bool contradicts(aloft__raft *r, const struct raft_append_entries *args) {
  if (args->term < r->term) { return false; }
  if (aloft__raft_contradicts(r, args->prev_log_index, args->prev_log_term)) { return true; }
  uint64_t index = aloft__raft_conflict(r, args);
  return index != 0
         && aloft__raft_contradicts(r, index, args->entries[index - args->prev_log_index - 1].term);
}

static void receive_entries(aloft__raft *r, uint8_t node, struct decoded *d) {
  struct raft_message *message = &d->message;
  struct raft_append_entries *args = &message->append_entries;
  if (!one_leader(r, args->term, node) || contradicts(r, args)) {
    aloft__raft_drop_entries(args);
    return;
  }
  aloft__raft_member_hears(r, args->term, d->commit);
  if (args->n_entries > 0 && r->disk_full) {
    // The leader remains the leader, but this node's log doesn't grow any more.
    leave_entries(args);
    COUNT(r, refused_for_disk);
  }
  if (cut_would_be_lost(r, args)) { leave_entries(args); }
  if (args->term >= r->term && !aloft__raft_roll_back(r, args)) {
    aloft__raft_drop_entries(args);
    return;
  }
  r->reply_limit = args->prev_log_index + args->n_entries + 1;
  aloft__raft_deliver(r, node, message);
}

// Until our term's own entry is on disk, answers of followers are ignored: libraft would count them
// for entries of former terms, which a majority may have and still lose (Ongaro 2014, 3.6.2).
static bool holds_result(aloft__raft *r, const struct raft_append_entries_result *result) {
  if (aloft__raft_is_unguarded(r, ALOFT__RAFT_UNGUARDED_COMMIT)) { return false; }
  if (result->term > r->term || raft_state(&r->raft) != RAFT_LEADER) { return false; }
  return r->leading_term != r->term || !r->own_stored;
}

// An answer that is held still shows that the member follows, however slow the leader's disk is.
static void note_contact(aloft__raft *r, uint8_t node) {
  const struct raft_configuration *c = &r->raft.configuration;
  for (unsigned i = 0; i < c->n; i++) {
    if (c->servers[i].id == node) { r->raft.leader_state.progress[i].recent_recv = true; }
  }
}

void aloft__raft_receive_now(aloft__raft *r, uint8_t node, const uint8_t *bytes, size_t length) {
  enum { OTHER_ENGINE = 0xA1 };
  // An invalid message has no other effect.
  if (length > 0 && bytes[0] == OTHER_ENGINE && r->told_leader == 0) {
    aloft__raft_die(
        r,
        "Node %u keeps its log with the engine aloft, and this node with libraft: all nodes of a"
        " cluster have the same. Choose the others' (--log-engine aloft), and move this node's"
        " data directory aside, so that it joins again.",
        node);
    return;
  }
  struct decoded d;
  int status = aloft__raft_decode(&d, bytes, length);
  if (status != 0 || node == r->options.node) {
    COUNT(r, messages_refused);
    if (status == 0 && d.type == RAFT_IO_APPEND_ENTRIES) {
      aloft__raft_drop_entries(&d.message.append_entries);
    }
    return;
  }
  switch (d.type) {
  case RAFT_IO_APPEND_ENTRIES: receive_entries(r, node, &d); break;
  case MESSAGE_PART:
    if (d.part.term >= r->term && aloft__raft_contradicts(r, d.part.index, d.part.index_term)) {
      break;
    }
    if (one_leader(r, d.part.term, node)) { aloft__raft_transfer_part(r, node, &d.part); }
    break;
  case MESSAGE_PART_ACK: aloft__raft_transfer_ack(r, node, &d.ack); break;
  case MESSAGE_LOSS: aloft__raft_member_lacks(r, d.ack.term, d.ack.index); break;
  case RAFT_IO_APPEND_ENTRIES_RESULT:
    if (holds_result(r, &d.message.append_entries_result)) {
      COUNT(r, results_held);
      if (d.message.append_entries_result.term == r->term) { note_contact(r, node); }
      break;
    }
    aloft__raft_deliver_result(r, node, &d.message);
    break;
  case RAFT_IO_REQUEST_VOTE: aloft__raft_asked_for_vote(r, node, &d.message); break;
  case RAFT_IO_REQUEST_VOTE_RESULT:
    aloft__raft_vote_answered(r);
    aloft__raft_deliver(r, node, &d.message);
    break;
  case RAFT_IO_TIMEOUT_NOW:
    if (aloft__raft_may_stand(r)) { aloft__raft_deliver(r, node, &d.message); }
    break;
  default: aloft__raft_deliver(r, node, &d.message); break;
  }
  if (!r->dead) { aloft__raft_after(r); }
}

#endif
