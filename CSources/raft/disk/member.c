// The file that names the directory's member, and shows whether the log is the one that this member
// wrote last. It has a few lines, and is locked while a process uses the directory:
//
//     aloft log 1 node 3
//     born 1766249632.518220391    when this very file was created
//     founding                     the cluster's first entry may not exist yet
//     arriving                     entries that this member has confirmed may be missing
//     reached 0…977 0…975 0…3      how far the log has gone: see mark.c
//     checksum 1c291ca3            of that line
//
// The file is written again at each start and stop. A copy, for example from a backup, contains
// another creation time than its own.
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <aloft_files.h>

#include "../internal.h"

#ifdef ALOFT__RAFT_IS_BUILT

#define MEMBER_FILE "aloft-member"
#define OTHER_ENGINE "aloft own log "

enum { LINES = 256, BORN = ALOFT__FILE_BORN + 2 };

// The creation time of a file, as a line between two line ends; empty where the file system has
// none.
static void birth_of(int fd, char born[BORN]) {
  char line[ALOFT__FILE_BORN];
  aloft__file_birth(fd, line);
  snprintf(born, BORN, line[0] != 0 ? "\n%s\n" : "%s", line);
}

// Aloft's own engine has a file of this name, too.
int aloft__raft_member_engine(aloft__raft *r, char text[ALOFT__RAFT_TEXT]) {
  char line[sizeof OTHER_ENGINE] = {0};
  int fd = openat(r->directory_fd, MEMBER_FILE, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
  if (fd < 0) { return 0; }
  bool is_other = pread(fd, line, sizeof line - 1, 0) > 0 && strcmp(line, OTHER_ENGINE) == 0;
  close(fd);
  if (!is_other) { return 0; }
  return aloft__raft_refuse(
      text, EINVAL,
      "%s holds a log of the engine aloft, and this node is to keep its log with the engine"
      " libraft: choose aloft (--log-engine aloft), as the rest of its cluster has, or move"
      " the node's data directory aside to begin again.",
      r->directory);
}

static int write_file(aloft__raft *r) {
  char lines[LINES], born[BORN];
  int fd = aloft__raft_file_begin(r->directory_fd, MEMBER_FILE);
  if (fd < 0) { return fd; }
  birth_of(fd, born);
  int length = snprintf(
      lines, sizeof lines, "aloft log 1 node %u%s%s%s", r->options.node,
      born[0] != 0 ? born : "\n", r->founding ? "founding\n" : "", r->arriving ? "arriving\n" : "");
  size_t mark_offset = (size_t)length;
  if (r->arriving) { r->mark = (struct mark){0}; }
  aloft__raft_mark_line(&r->mark, lines + mark_offset);
  length += MARK_BYTES - 1;
  // The file replaces the old one, with the lock on it.
  int status = aloft__raft_lock(fd) == 0 ? 0 : -errno;
  if (status == 0) {
    status = aloft__raft_file_finish(r->directory_fd, fd, MEMBER_FILE, lines, (size_t)length);
  }
  if (status != 0) {
    aloft__raft_close_locked(fd);
    return status;
  }
  aloft__raft_close_locked(r->lock_fd);
  r->lock_fd = fd;
  r->mark_offset = mark_offset;
  return 0;
}

int aloft__raft_member_write(aloft__raft *r) {
  aloft__raft_block_begins(r);
  int status = write_file(r);
  aloft__raft_block_ends(r, 2);
  return status;
}

static int begin(aloft__raft *r, char *text) {
  if (aloft__raft_directory_has_log(r, true)) {
    return aloft__raft_refuse(
        text, EINVAL,
        "%s holds a log without " MEMBER_FILE
        ": it is not Aloft's, or files were lost; restore them, or name an empty directory.",
        r->directory);
  }
  r->founding = r->options.bootstrap;
  r->arriving = !r->founding;
  // The raft thread writes it: home doesn't wait for a disk.
  r->is_new = true;
  return 0;
}

static int check(aloft__raft *r, char *text) {
  char lines[LINES] = {0}, born[BORN];
  unsigned node = 0;
  if (pread(r->lock_fd, lines, sizeof lines - 1, 0) <= 0) { return begin(r, text); }
  if (sscanf(lines, "aloft log 1 node %u", &node) != 1) {
    return aloft__raft_refuse(
        text, EINVAL,
        "%s/" MEMBER_FILE " is not of this version: upgrade, or name another directory.",
        r->directory);
  }
  if (node != r->options.node) {
    return aloft__raft_refuse(
        text, EINVAL,
        "%s holds the log of node %u, this is node %u: start that node here, or name another"
        " directory.",
        r->directory, node, r->options.node);
  }
  r->founding = strstr(lines, "\nfounding\n") != NULL;
  r->arriving = strstr(lines, "\narriving\n") != NULL;
  aloft__raft_mark_read(r, lines);
  birth_of(r->lock_fd, born);
  bool is_copy = born[0] != 0 && strstr(lines, "\nborn ") != NULL && strstr(lines, born) == NULL;
  if (!is_copy || !aloft__raft_directory_has_log(r, false)) { return 0; }
  return aloft__raft_refuse(
      text, ESTALE,
      "%s is a copy, for example from a backup. Entries that node %u has confirmed since then would"
      " be missing, and with its vote the cluster could lose them: move the node's data directory"
      " aside, and it joins again; if the others are lost, use `aloft-node recover`."
      " Only if it was stopped before the copy was made, and hasn't run since,"
      " delete the line 'born' in " MEMBER_FILE " there.",
      r->directory, r->options.node);
}

// False when another process has replaced the locked file meanwhile.
static bool is_in_place(const aloft__raft *r) {
  struct stat locked, named;
  if (fstat(r->lock_fd, &locked) != 0) { return true; }
  if (fstatat(r->directory_fd, MEMBER_FILE, &named, AT_SYMLINK_NOFOLLOW) != 0) {
    return errno != ENOENT;
  }
  return locked.st_ino == named.st_ino;
}

int aloft__raft_member_open(aloft__raft *r, char text[ALOFT__RAFT_TEXT]) {
  bool is_empty = !r->made && !aloft__raft_directory_has_log(r, true)
                  && faccessat(r->directory_fd, MEMBER_FILE, F_OK, AT_SYMLINK_NOFOLLOW) != 0;
  if (r->options.returns && is_empty) {
    return aloft__raft_refuse(
        text, ENODATA,
        "%s is empty, but node %u had a log there: if that is on another disk, mount it. If it is"
        " lost, move the node's data directory aside, and it begins again.",
        r->directory, r->options.node);
  }
  do {
    if (r->lock_fd >= 0) { aloft__raft_close_locked(r->lock_fd); }
    r->lock_fd =
        openat(r->directory_fd, MEMBER_FILE, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (r->lock_fd < 0) {
      return aloft__raft_refuse(
          text, errno, "%s/" MEMBER_FILE " can't be opened (%s): check its disk and its owner.",
          r->directory, strerror(errno));
    }
    if (aloft__raft_lock(r->lock_fd) != 0) {
      return aloft__raft_refuse(
          text, EBUSY,
          "The data directory %s is in use by another node: stop that one, or name another"
          " directory.",
          r->directory);
    }
  } while (!is_in_place(r));
  return check(r, text);
}

// A message of a leader has arrived; `commit` is the last entry that it knows to be committed.
void aloft__raft_member_hears(aloft__raft *r, uint64_t term, uint64_t commit) {
  if (!r->arriving || term <= r->heard_term) { return; }
  r->heard_term = term;
  r->heard_commit = commit;
}

// A member that begins without a log may have had one, and have confirmed entries that it lacks
// now. It has all of them again when it has everything that the leader knew to be committed in its
// first message, and an entry of the leader's own term: until then this member neither becomes a
// candidate nor votes.
void aloft__raft_member_arrives(aloft__raft *r) {
  enum { AGAIN_MS = 1000 };
  uint64_t applied = raft_last_applied(&r->raft), now = r->disk.time(&r->disk);
  if (!r->arriving || r->heard_term == 0 || applied < r->heard_commit) { return; }
  uint64_t term = aloft__raft_term_of(r, applied);
  if (term == 0 && applied == r->raft.log.snapshot.last_index) {
    term = r->raft.log.snapshot.last_term;
  }
  if (term < r->heard_term || now < r->arrives_ms) { return; }
  r->arriving = false;
  if (aloft__raft_member_write(r) == 0) { return; }
  // If the disk is full, this is repeated.
  r->arriving = true;
  r->arrives_ms = now + AGAIN_MS;
}

// The leader knows that this member had confirmed entries up to `index`. If they are missing, an
// old copy of the disk was restored.
void aloft__raft_member_lacks(aloft__raft *r, uint64_t term, uint64_t index) {
  if (term != r->term || index < r->next_index || r->arriving) { return; }
  r->arriving = true;
  r->heard_term = 0;
  // If there is no room for it, this process still knows.
  aloft__raft_member_write(r);
}

#endif
