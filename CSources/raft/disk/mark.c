// How far the log has gone, which its own files can't show: a line of the member's file.
//
// It is overwritten in place with each tick, without a sync. It names only what is on disk already,
// so an older line is true as well; only when entries are removed it has to be on disk first.
// A loss of power may tear it, so the next line has its checksum. Earlier releases write none.
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "../internal.h"

#ifdef ALOFT__RAFT_IS_BUILT

void aloft__raft_mark_line(const struct mark *m, char line[MARK_BYTES]) {
  size_t length = (size_t)snprintf(
      line, MARK_BYTES, "reached %020" PRIu64 " %020" PRIu64 " %020" PRIu64 "\n", m->stored,
      m->agreed, m->term);
  uint32_t sum = aloft__raft_crc((const uint8_t *)line, length);
  snprintf(line + length, MARK_BYTES - length, "checksum %08" PRIx32 "\n", sum);
}

void aloft__raft_mark_read(aloft__raft *r, const char *lines) {
  const char *line = strstr(lines, "\nreached ");
  struct mark m;
  if (line == NULL) { return; }
  int count =
      sscanf(line, " reached %" SCNu64 " %" SCNu64 " %" SCNu64, &m.stored, &m.agreed, &m.term);
  if (count != 3) { return; }
  r->mark_offset = (size_t)(line + 1 - lines);
  char whole[MARK_BYTES];
  aloft__raft_mark_line(&m, whole);
  if (strstr(line, "\nchecksum ") == NULL || strstr(line, whole) != NULL) { r->mark = m; }
}

static bool write_line(const aloft__raft *r) {
  char line[MARK_BYTES];
  aloft__raft_mark_line(&r->mark, line);
  return pwrite(r->lock_fd, line, MARK_BYTES - 1, (off_t)r->mark_offset) == MARK_BYTES - 1;
}

void aloft__raft_mark_check(aloft__raft *r) {
  // One that arrives doesn't vote anyway.
  if (r->arriving || (r->stored_index >= r->mark.stored && r->term >= r->mark.term)) { return; }
  aloft__raft_die(
      r,
      "%s has entry %" PRIu64 " and term %" PRIu64 ", but had %" PRIu64 " and %" PRIu64 ": a file"
      " is missing or was shortened, or older files were put back. This node has lost what it had"
      " confirmed. If a majority of the others is up, move its directory aside, and let it join"
      " again; if they are lost, `aloft-node recover` saves what is readable.",
      r->directory, r->stored_index, r->term, r->mark.stored, r->mark.term);
}

void aloft__raft_mark_advance(aloft__raft *r) {
  // `stored_index` is ahead of the disk while a snapshot replaces the log.
  if (r->arriving || (r->put_request != NULL && r->put_install)) { return; }
  struct mark m = {r->stored_index, r->raft.commit_index, r->term};
  if (m.agreed < r->mark.agreed) { m.agreed = r->mark.agreed; }
  if (m.agreed > m.stored) { m.agreed = m.stored; }
  if (memcmp(&m, &r->mark, sizeof m) == 0) { return; }
  r->mark = m;
  if (r->mark_offset != 0) { write_line(r); }
}

void aloft__raft_mark_lower(aloft__raft *r, uint64_t index) {
  if (r->mark.stored <= index) { return; }
  r->mark.stored = index;
  if (r->mark_offset == 0) { return; }
  aloft__raft_block_begins(r);
  int status = write_line(r) && fdatasync(r->lock_fd) == 0 ? 0 : errno;
  aloft__raft_block_ends(r, 1);
  if (status == 0) { return; }
  aloft__raft_disk_failed(r, "cutting the log", status == ENOSPC ? RAFT_NOSPACE : RAFT_IOERR);
}

bool aloft__raft_contradicts(aloft__raft *r, uint64_t index, uint64_t term) {
  uint64_t agreed = r->mark.agreed > r->raft.commit_index ? r->mark.agreed : r->raft.commit_index;
  if (index > agreed) { return false; }
  uint64_t own = aloft__raft_term_of(r, index);
  if (own == 0 || own == term) { return false; }
  aloft__raft_die(
      r,
      "The leader has another entry %" PRIu64 " than the one that was agreed on: a majority's disks"
      " have forgotten what they had confirmed. %s has kept the entries up to %" PRIu64 ", perhaps"
      " as the only one: keep it. `aloft-node recover` saves its sessions; to go on without them,"
      " move the node's directory aside, and let it join again.",
      index, r->directory, agreed);
  return true;
}

#endif
