// Declarations that the parts of the shim share. Everything belongs to the raft thread, unless a
// comment says "home" or "shared".
#ifndef ALOFT_RAFT_INTERNAL_H
#define ALOFT_RAFT_INTERNAL_H

#include "include/aloft_raft.h"

// libraft 0.15, on whose internals the shim relies, has its error codes as macros; later versions
// have them as an enumeration. Without libraft the shim's files are empty, except for missing.c.
#if __has_include(<raft/uv.h>) && !defined(ALOFT_WITHOUT_LIBRAFT)
#include <raft.h>
#endif
#ifdef RAFT_NOMEM
#define ALOFT__RAFT_IS_BUILT

#include <dirent.h>
#include <pthread.h>
#include <raft/uv.h>
#include <stdatomic.h>
#include <uv.h>

enum {
  NODES = 256,
  // Entries of one call of raft_apply, and their bytes: well below a log file's size.
  BATCH_ENTRIES = 1024,
  BATCH_BYTES = 1 << 20,
  // Bytes of entries in one message, unless one entry has more.
  MESSAGE_BYTES = 256 << 10,
  // Bytes of a snapshot for each entry that the log may have before the next one.
  SNAPSHOT_BYTES_PER_ENTRY = 2048,
  // A snapshot is sent in parts, with this number of them on their way: a link's stream accepts 1
  // MiB, and entries and heartbeats need some of that.
  PART_BYTES = 128 << 10,
  PARTS_WINDOW = 6,
  // When a leader is known to be dead: the time until the first voter becomes a candidate, and
  // between it and the next.
  STAND_FIRST_MS = 10,
  STAND_APART_MS = 40,
  // How long a snapshot's transfer may make no progress, a change of members is repeated, and a
  // stop waits for a write.
  TRANSFER_STALL_MS = 5000,
  CHANGE_RETRY_MS = 30000,
  STOP_PATIENCE_MS = 5000,
};

// Before an entry's own bytes there is their length, and after them zeros up to a multiple of 8, as
// libraft requires. The same for a snapshot.
enum { FRAME_BYTES = 8 };

// Requests of home, passed through a ring.
enum request_kind {
  REQUEST_PROPOSE,
  REQUEST_BARRIER,
  REQUEST_CHANGE,
  REQUEST_TRANSFER,
  REQUEST_RECEIVE,
  REQUEST_SNAPSHOT,
  REQUEST_MET,
  REQUEST_GONE,
};
struct request {
  uint8_t kind;
  uint8_t node;
  uint8_t role;
  uint8_t change;
  bool is_essential; // of PROPOSE
  uint64_t token; // of SNAPSHOT: its index
  uint8_t *bytes; // framed for PROPOSE and SNAPSHOT; ours to free
  size_t length;
};

// An entry in the log that isn't applied yet; the result for its token follows then.
struct pending {
  uint64_t index;
  uint64_t term;
  uint64_t token;
  uint32_t bytes;
  bool barrier;
};

// Entries from `first` on have term `term`, until the next run.
struct run {
  uint64_t first;
  uint64_t term;
};

// A configuration in the log.
struct change_entry {
  uint64_t index;
  struct raft_buffer data; // as libraft encodes it
};

struct append {
  struct raft_io_append disk;
  struct raft_io_append *request;
  raft_io_append_cb done;
  aloft__raft *raft;
  uint64_t first;
  unsigned count;
  uint64_t term; // when it was asked for
  uint32_t cut;  // what had been cut off before
  bool fails;
  struct append *next; // while held
};

// A send's callback must not be called before the send returns.
struct sent {
  struct raft_io_send *request;
  raft_io_send_cb done;
  int status;
};

// A snapshot that is being sent to a node.
struct outgoing {
  struct raft_io_send *request; // null: none
  raft_io_send_cb done;
  uint64_t term, index, index_term, conf_index;
  struct raft_buffer conf; // ours
  const uint8_t *data;     // libraft's until `done`
  size_t total, acked, sent;
  size_t repeated; // 1 + what was acknowledged when the rest was last sent again
  uint64_t progress_ms;
};

// A snapshot that is being received.
struct incoming {
  uint8_t node; // 0: none
  uint64_t term, index, index_term, conf_index;
  struct raft_buffer conf;
  uint8_t *data;
  size_t total, have, room;
};

// Entries on their way to a node, in this term; `last` is the index of the last one.
struct piece {
  uint64_t last;
  size_t bytes;
};
enum { FLOW_PIECES = 8 };
struct flow {
  uint64_t term;
  uint64_t sent;     // up to here
  uint64_t asked;    // libraft takes all up to here for sent
  uint64_t turned;   // 1 + what had been answered for when the rest was last sent again
  uint64_t moved_ms; // when it last answered for something, or this began
  uint64_t spoke_ms; // when it was last sent anything
  size_t bytes;
  struct piece pieces[FLOW_PIECES]; // a ring
  unsigned first, count;
};

// How far the log has gone; kept in the member's file.
struct mark {
  uint64_t stored; // the last entry on disk
  uint64_t agreed; // the last of them that is known to be committed
  uint64_t term;
};

// What the time-out of elections follows.
struct pace {
  uint64_t asked_ms; // for votes, without an answer so far; 0: not
  uint64_t round_trip_ms;
  unsigned terms;         // begun since a leader was last established
  uint64_t followed_term; // whose leader the follower's timer is set for
  unsigned silence_ms;    // and from which time
  unsigned appends;       // under way
  bool is_timed;          // a write has ended in this turn of the loop
};

// Written by the raft thread, read by any.
struct health {
  _Atomic(uint64_t) appending_ns, blocked_ns; // since when; 0: not
  _Atomic(uint64_t) sync_us, syncs, sync_total_us, free_bytes, election_ms;
  _Atomic(bool) is_low, feigns_stall;
  _Atomic(uint8_t) last_node;
  _Atomic(uint64_t) lags[NODES]; // plus 1; 0: none
};

struct aloft__raft {
  aloft__raft_options options;
  char directory[4096];
  bool made; // the directory, just now
  int directory_fd;
  int lock_fd;
  aloft__raft_wake wake;
  void *context;
  pthread_t thread;

  uv_loop_t loop;
  uv_async_t async;
  uv_prepare_t prepare;
  uv_idle_t idle;
  uv_timer_t news;
  struct raft raft;
  struct raft_io io;   // what libraft sees
  struct raft_io disk; // raft_uv
  struct raft_uv_transport transport;
  struct raft_fsm fsm;
  raft_io_tick_cb tick;
  raft_io_recv_cb receive;
  raft_io_close_cb closed;
  uint64_t random;

  bool started;  // raft_start has succeeded
  bool dead;     // ended: libraft is not called any more
  bool append_failed;
  bool stopping; // by home
  bool closing;  // raft_close has been called
  bool finished;
  bool founding; // no entry may be there yet, and this member makes the first
  bool arriving; // entries that this member has confirmed may be missing
  uint64_t stop_ms;

  // The contents of the log.
  uint64_t term;
  uint64_t next_index;
  uint64_t stored_index; // on disk
  struct run *runs;
  size_t runs_count, runs_room;
  struct change_entry *changes; // beyond `members`
  size_t changes_count, changes_room;
  struct change_entry members; // the last one that is applied
  uint32_t cuts;
  // Truncations that are not known to be on disk yet: the lowest one, and the last; 0 for none.
  uint64_t truncated_from, truncated_at;
  uint64_t log_bytes;          // applied since the last snapshot

  // Leadership.
  uint64_t leader_term; // the last term of which a leader is known, and it
  uint8_t leader_node;
  uint64_t leading_term;  // ours; 0: we don't lead
  uint64_t own_index;     // the barrier of our term; 0: not appended yet
  bool own_stored;
  uint8_t told_leader;
  uint64_t told_term;
  bool told_self;
  bool told_any;
  struct raft_transfer transfer;
  bool transferring;
  uint64_t gave_way_ms; // when it last did, for want of room

  // The term and commit index of the latest leader's first message, while this member arrives.
  uint64_t heard_term, heard_commit;
  uint64_t arrives_ms;
  bool is_new; // the member's file is still empty
  struct mark mark;
  size_t mark_offset; // of its line in the member's file; 0: there is none
  struct pace pace;

  // Requests under way.
  struct pending *pending; // a ring of `pending_room`
  size_t pending_from, pending_count, pending_room;
  struct append *held, **held_last;
  unsigned disk_under_way;
  struct raft_io_snapshot_put put;
  struct raft_io_snapshot_put *put_request; // null: none
  // Not passed to raft_uv yet: the files beside it have to be on disk first.
  const struct raft_snapshot *put_snapshot;
  unsigned put_trailing;
  uv_work_t seal;
  int seal_status;
  bool sealed;
  struct raft_snapshot put_marked; // one whose state has a file of its own
  struct raft_buffer put_mark;
  raft_io_snapshot_put_cb put_done;
  uint64_t put_index;
  bool put_install;
  bool put_fails;
  unsigned put_failures; // in a row
  struct raft_io_async_work *take;
  raft_io_async_work_cb take_done;
  uint64_t take_index;
  unsigned kept; // entries that stay behind it
  size_t taken_length; // of the last one
  uint64_t put_length;     // of the one that is written
  uint64_t stored_length;  // of the newest on disk
  uint64_t older_length;   // of the one before, which is still there
  uint64_t put_off_length; // of one that found no room; 0: none
  uint64_t put_off_ms;
  uint8_t *snapshot;
  size_t snapshot_length;
  struct sent *sent;
  size_t sent_count, sent_room;
  struct raft_change change;
  bool changing;
  bool change_waits; // for its next try
  uint64_t change_next_ms;
  uint8_t change_kind, change_node, change_role;
  uint64_t change_token;
  uint64_t change_ms;
  struct outgoing outgoing[NODES];
  struct incoming incoming;
  struct flow flows[NODES];
  uint64_t stored_by[NODES];   // as far as each has said in this term
  uint64_t commit_told[NODES]; // of that: what each has heard of as committed
  uint64_t commit_seen;
  uint64_t news_index; // `next_index` when the timer `news` was started
  uint64_t snapshot_index; // of the newest snapshot on this disk
  uint64_t reply_limit; // the last index that the message at hand vouches for
  bool answers_former;  // libraft answers for entries of a former term's leader
  bool disk_low;  // as a leader this node takes no entries
  bool disk_full; // as a follower neither
  bool reserve_there;

  // Events that are being gathered.
  aloft__raft_block *blocks, **blocks_last, *block;
  char ended[ALOFT__RAFT_TEXT];

  // Shared with home.
  struct request *ring;
  size_t ring_mask;
  _Alignas(64) _Atomic(size_t) ring_tail; // home writes
  size_t ring_head_seen;                  // home's
  _Alignas(64) _Atomic(size_t) ring_head; // the raft thread writes
  _Alignas(64) _Atomic(bool) sleeping;
  _Atomic(bool) stop_wanted;
  _Atomic(uint32_t) inflight;
  _Atomic(uint64_t) inflight_bytes;
  _Atomic(uint64_t) incoming_bytes;
  _Atomic(uint64_t) outgoing_bytes;
  pthread_mutex_t outbox_lock; // held for a few instructions
  aloft__raft_block *outbox, **outbox_last;
  aloft__raft_block *spare;
  _Atomic(uint64_t) counts[sizeof(aloft__raft_statistics) / sizeof(uint64_t)];
  _Atomic(int64_t) faults[ALOFT__RAFT_FAULTS]; // -1: none; else so many go well first
  struct health health;
  _Atomic(uint32_t) tolerated_ms;
  _Atomic(bool) appends_held;
  _Atomic(bool) snapshots_held;
  _Atomic(uint32_t) guards_removed;
};

#define COUNT(r, field)                                                                            \
  atomic_fetch_add_explicit(                                                                       \
      &(r)->counts[offsetof(aloft__raft_statistics, field) / sizeof(uint64_t)], 1,                 \
      memory_order_relaxed)

// codec.c: messages as bytes. Encoders append to a SEND event.
struct part {
  uint64_t term, index, index_term, conf_index, total, offset;
  const uint8_t *conf, *data;
  size_t conf_length, length;
};
struct part_ack {
  uint64_t term, index, have;
};
enum {
  MESSAGE_PART = RAFT_IO_INSTALL_SNAPSHOT,
  MESSAGE_PART_ACK = 7,
  // A leader's message that a member had confirmed entries which it lacks. Earlier releases ignore
  // it.
  MESSAGE_LOSS = 8,
};
struct decoded {
  uint8_t type; // RAFT_IO_..., or MESSAGE_...
  struct raft_message message;
  struct part part;
  struct part_ack ack;
  uint64_t commit; // of entries: what the leader says, whatever the message vouches for
};
size_t aloft__raft_encode(uint8_t *out, const struct raft_message *message);
size_t aloft__raft_encoded_size(const struct raft_message *message);
size_t aloft__raft_encode_part(uint8_t *out, const struct part *part);
size_t aloft__raft_part_size(const struct part *part);
enum { PART_ACK_BYTES = 32 };
size_t aloft__raft_encode_part_ack(uint8_t *out, const struct part_ack *ack);
size_t aloft__raft_encode_loss(uint8_t *out, uint64_t term, uint64_t index);
// Returns 0 or -EBADMSG. Entries are copied; a part points into `bytes`.
int aloft__raft_decode(struct decoded *out, const uint8_t *bytes, size_t length);
void aloft__raft_drop_entries(struct raft_append_entries *entries);
// Checks an entry's own bytes against its frame.
bool aloft__raft_unframe(const uint8_t *bytes, size_t size, const uint8_t **out, size_t *length);
uint8_t *aloft__raft_frame(const uint8_t *bytes, size_t length, size_t *size);
// Frames bytes that have FRAME_BYTES of room before them, and 8 more behind. Returns the total
// size.
size_t aloft__raft_frame_around(uint8_t *framed, size_t length);
// Returns -EBADMSG unless it is a valid configuration; fills in an empty one if `out` is not null.
int aloft__raft_read_members(
    const uint8_t *bytes, size_t length, struct raft_configuration *out);

// directory.c
int aloft__raft_directory_open(aloft__raft *raft, char text[ALOFT__RAFT_TEXT]);
void aloft__raft_directory_close(aloft__raft *raft);
// Must be closed; NULL when it can't be read.
DIR *aloft__raft_directory_list(int directory_fd);
// Whether there are any of libraft's files; `or_term`: including those with the term and the vote.
bool aloft__raft_directory_has_log(aloft__raft *raft, bool or_term);
// Whether there is a file whose name begins like this.
bool aloft__raft_directory_has(aloft__raft *raft, const char *beginning);
void aloft__raft_directory_empty(aloft__raft *raft);
// Makes sure that a new directory still exists after a loss of power.
int aloft__raft_directory_sync_parent(const aloft__raft *raft);
// Fills in `text` and returns -status.
int aloft__raft_refuse(char *text, int status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
// All files of the shim are written in the same way, so that each is either complete or missing:
// under another name, synced, renamed, and the directory synced. Returns a descriptor, or a
// negative errno value.
int aloft__raft_file_begin(int directory_fd, const char *name);
// Returns 0, or a negative errno value; the descriptor stays open.
int aloft__raft_file_finish(
    int directory_fd, int fd, const char *name, const void *bytes, size_t length);
// Whether the truncations at `first`, and finally at `last`, are on disk; must be known before more
// is written.
bool aloft__raft_truncations_seen(aloft__raft *raft, uint64_t first, uint64_t last);

// room.c
void aloft__raft_check_room(aloft__raft *raft);
bool aloft__raft_make_room(aloft__raft *raft, uint64_t length);
bool aloft__raft_may_have_room(aloft__raft *raft);
bool aloft__raft_has_room(const aloft__raft *raft, uint64_t length);
void aloft__raft_put_off(aloft__raft *raft, uint64_t length);

// member.c
int aloft__raft_member_engine(aloft__raft *raft, char text[ALOFT__RAFT_TEXT]);
int aloft__raft_member_open(aloft__raft *raft, char text[ALOFT__RAFT_TEXT]);
int aloft__raft_member_write(aloft__raft *raft);
void aloft__raft_member_hears(aloft__raft *raft, uint64_t term, uint64_t commit);
void aloft__raft_member_arrives(aloft__raft *raft);
void aloft__raft_member_lacks(aloft__raft *raft, uint64_t term, uint64_t index);

// mark.c
enum { MARK_BYTES = 90 }; // with the line of its checksum, and a zero
void aloft__raft_mark_line(const struct mark *mark, char line[MARK_BYTES]);
void aloft__raft_mark_read(aloft__raft *raft, const char *lines);
// Called when the log has been loaded; ends the member if it is shorter than it was.
void aloft__raft_mark_check(aloft__raft *raft);
void aloft__raft_mark_advance(aloft__raft *raft);
// Must be called before entries behind `index` are removed.
void aloft__raft_mark_lower(aloft__raft *raft, uint64_t index);
// Whether a leader's entry differs from one that was agreed on; the member has ended then.
bool aloft__raft_contradicts(aloft__raft *raft, uint64_t index, uint64_t term);

// pace.c: the times of the disk, and the time-outs that follow them.
void aloft__raft_append_begins(aloft__raft *raft);
void aloft__raft_append_ends(aloft__raft *raft);
// Around a call for which the raft thread waits, with this number of syncs.
void aloft__raft_block_begins(aloft__raft *raft);
void aloft__raft_block_ends(aloft__raft *raft, unsigned syncs);
void aloft__raft_vote_stored(aloft__raft *raft);
void aloft__raft_vote_answered(aloft__raft *raft);
bool aloft__raft_is_hung(const aloft__raft *raft);
// Called after each call into libraft, and before each tick.
void aloft__raft_pace_after(aloft__raft *raft);
void aloft__raft_pace_tick(aloft__raft *raft);

// segments.c
struct snapshot_file {
  char name[96];
  uint64_t term, index;
  size_t size;
};
void aloft__raft_check_segments(aloft__raft *raft);
// The latest one that ends before `below`.
bool aloft__raft_snapshot_file(
    const aloft__raft *raft, uint64_t below, struct snapshot_file *out);
// Whether all entries behind `from` up to `to` are in closed files.
bool aloft__raft_log_reaches(const aloft__raft *raft, uint64_t from, uint64_t to);
// CRC-32, as raft_uv computes it.
uint32_t aloft__raft_crc(const uint8_t *bytes, size_t length);

// snapshots.c
void aloft__raft_check_snapshots(aloft__raft *raft);
uint64_t aloft__raft_sum(const uint8_t *bytes, size_t length);
bool aloft__raft_snapshot_remove(aloft__raft *raft, const struct snapshot_file *file);
bool aloft__raft_snapshot_whole(const aloft__raft *raft, struct raft_snapshot *snapshot);
void aloft__raft_snapshot_drop(struct raft_snapshot *snapshot);
int aloft__raft_io_snapshot_put(
    struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *request,
    const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb done);
int aloft__raft_io_snapshot_get(
    struct raft_io *io, struct raft_io_snapshot_get *request, raft_io_snapshot_get_cb done);
void aloft__raft_put_on(aloft__raft *raft);

// events.c
uint8_t *aloft__raft_emit(
    aloft__raft *raft, const aloft__raft_event *event, const void *data, size_t length);
void aloft__raft_flush(aloft__raft *raft);
void aloft__raft_outcome(aloft__raft *raft, uint64_t token, uint8_t outcome, uint64_t index);
void aloft__raft_failed(aloft__raft *raft, uint64_t token, const char *text);
// Room for a message of `length` bytes to `node`, or null.
uint8_t *aloft__raft_send_room(aloft__raft *raft, uint8_t node, size_t length);
void aloft__raft_die(aloft__raft *raft, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

// log.c: the contents of the log, as seen on its way to the disk.
uint64_t aloft__raft_term_of(const aloft__raft *raft, uint64_t index);
void aloft__raft_log_reset(aloft__raft *raft, uint64_t next_index);
void aloft__raft_log_append(aloft__raft *raft, const struct raft_entry *entry);
void aloft__raft_log_truncate(aloft__raft *raft, uint64_t index);
void aloft__raft_log_trim(aloft__raft *raft, uint64_t index);
void aloft__raft_members_set(aloft__raft *raft, uint64_t index, const struct raft_buffer *data);
void aloft__raft_members_applied(aloft__raft *raft, uint64_t index);
void aloft__raft_tell_members(aloft__raft *raft);
bool aloft__raft_roll_back(aloft__raft *raft, const struct raft_append_entries *entries);
// The first entry of this log that `entries` contradict; 0 if there is none.
uint64_t aloft__raft_conflict(const aloft__raft *raft, const struct raft_append_entries *entries);

// writes.c: replaces libraft's writes, without the kernel's AIO. Any thread.
void aloft__raft_take_over_writes(void);

// io.c
void aloft__raft_io_init(aloft__raft *raft);
// For tests that show a fault: whether this guard is disabled.
static inline bool aloft__raft_is_unguarded(const aloft__raft *raft, uint32_t guard) {
  return (atomic_load_explicit(&raft->guards_removed, memory_order_relaxed) & guard) != 0;
}
void aloft__raft_release_held(aloft__raft *raft);
void aloft__raft_disk_failed(aloft__raft *raft, const char *what, int status);
bool aloft__raft_fails(aloft__raft *raft, int fault);

// send.c
int aloft__raft_io_send(
    struct raft_io *io, struct raft_io_send *request, const struct raft_message *message,
    raft_io_send_cb done);
bool aloft__raft_send_one(aloft__raft *raft, const struct raft_message *message);
void aloft__raft_sent(aloft__raft *raft);
void aloft__raft_address(char out[4], uint8_t node);
void aloft__raft_deliver(aloft__raft *raft, uint8_t node, struct raft_message *message);
void aloft__raft_receive_now(aloft__raft *raft, uint8_t node, const uint8_t *bytes, size_t length);

// votes.c: requests for votes, and the answers to them.
void aloft__raft_ask_for_vote(aloft__raft *raft, struct raft_message *message);
void aloft__raft_answer_vote(aloft__raft *raft, struct raft_message *message);
void aloft__raft_asked_for_vote(aloft__raft *raft, uint8_t node, struct raft_message *message);
// Called before each tick. Returns false if this member must not become a candidate now.
bool aloft__raft_may_stand(aloft__raft *raft);

// flow.c: entries on their way, no more than a link accepts.
int aloft__raft_send_entries(aloft__raft *raft, const struct raft_message *message);
void aloft__raft_flow_answered(aloft__raft *raft, uint8_t node, uint64_t index);
bool aloft__raft_flow_refused(aloft__raft *raft, uint8_t node);
bool aloft__raft_flow_has_room(const aloft__raft *raft, uint8_t node);

// prompt.c: messages that can't wait for the next heartbeat.
void aloft__raft_met(aloft__raft *raft, uint8_t node);
void aloft__raft_gone(aloft__raft *raft, uint8_t node);
void aloft__raft_deliver_result(aloft__raft *raft, uint8_t node, struct raft_message *message);
uint64_t aloft__raft_commit_for(const aloft__raft *raft, uint8_t node);
void aloft__raft_tell_commit(aloft__raft *raft);

// transfer.c: snapshots in parts.
int aloft__raft_transfer_start(
    aloft__raft *raft, struct raft_io_send *request, const struct raft_message *message,
    raft_io_send_cb done);
void aloft__raft_transfer_ack(aloft__raft *raft, uint8_t node, const struct part_ack *ack);
void aloft__raft_transfer_tick(aloft__raft *raft);
void aloft__raft_transfer_part(aloft__raft *raft, uint8_t node, const struct part *part);
void aloft__raft_transfer_close(aloft__raft *raft);
void aloft__raft_later(
    aloft__raft *raft, struct raft_io_send *request, raft_io_send_cb done, int status);

// requests.c
void aloft__raft_serve(aloft__raft *raft);
void aloft__raft_give_way(aloft__raft *raft);
bool aloft__raft_requests_wait(aloft__raft *raft);
void aloft__raft_answer_pending(aloft__raft *raft, uint8_t outcome);
bool aloft__raft_pending_push(aloft__raft *raft, struct pending pending);
void aloft__raft_pending_pop(aloft__raft *raft);
void aloft__raft_refuse_requests(aloft__raft *raft);

// image.c
uint8_t *aloft__raft_image_take(aloft__raft_image *image, size_t *size);

// changes.c: one change of members at a time.
void aloft__raft_change_begin(aloft__raft *raft, const struct request *request);
void aloft__raft_change_go_on(aloft__raft *raft);
uint64_t aloft__raft_change_against(const aloft__raft *raft, uint8_t node);
void aloft__raft_change_lost(aloft__raft *raft);
// By the latest configuration in the log.
bool aloft__raft_has_other_voters(const aloft__raft *raft);

// machine.c: the state machine, and leadership.
void aloft__raft_machine_init(aloft__raft *raft);
void aloft__raft_after(aloft__raft *raft);
// Causes something to be applied, for which a due snapshot waits.
void aloft__raft_stir(aloft__raft *raft);
void aloft__raft_snapshot_taken(
    aloft__raft *raft, uint64_t index, uint8_t *bytes, size_t length);

#endif
#endif
