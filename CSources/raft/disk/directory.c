// The data directory: who may use it, and how much room there is.
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../internal.h"

#ifdef ALOFT__RAFT_IS_BUILT

#define MEMBER_FILE "aloft-member"
#define RESERVE_FILE "aloft-reserve"

enum { NAME_ROOM = 300 };

int aloft__raft_refuse(char *text, int status, const char *format, ...) {
  va_list arguments;
  va_start(arguments, format);
  vsnprintf(text, ALOFT__RAFT_TEXT, format, arguments);
  va_end(arguments);
  return -status;
}

static int sync_directory(int directory_fd, const char *path) {
  int fd = openat(directory_fd, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  int status = fd >= 0 && fsync(fd) == 0 ? 0 : -errno;
  if (fd >= 0) { close(fd); }
  return status;
}

int aloft__raft_directory_sync_parent(const aloft__raft *r) {
  return r->made ? sync_directory(r->directory_fd, "..") : 0;
}

static void other_name(char out[NAME_ROOM], const char *name) {
  // Such files are removed at the start.
  snprintf(out, NAME_ROOM, "tmp-%s", name);
}

int aloft__raft_file_begin(int directory_fd, const char *name) {
  char other[NAME_ROOM];
  other_name(other, name);
  unlinkat(directory_fd, other, 0);
  int fd = openat(directory_fd, other, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW, 0600);
  return fd >= 0 ? fd : -errno;
}

// One call writes 2 GiB at most.
static int write_all(int fd, const uint8_t *bytes, size_t length) {
  for (size_t at = 0; at < length;) {
    ssize_t written = pwrite(fd, bytes + at, length - at, (off_t)at);
    if (written < 0 && errno == EINTR) { continue; }
    if (written <= 0) { return written < 0 ? -errno : -ENOSPC; }
    at += (size_t)written;
  }
  return 0;
}

int aloft__raft_file_finish(
    int directory_fd, int fd, const char *name, const void *bytes, size_t length) {
  char other[NAME_ROOM];
  other_name(other, name);
  int status = write_all(fd, bytes, length);
  if (status == 0 && fsync(fd) != 0) { status = -errno; }
  if (status == 0 && renameat(directory_fd, other, directory_fd, name) != 0) { status = -errno; }
  if (status == 0) { return sync_directory(directory_fd, "."); }
  unlinkat(directory_fd, other, 0);
  return status;
}

static int check_kind(const char *path, bool *made, char *text) {
  struct stat status;
  if (stat(path, &status) != 0) {
    if (errno != ENOENT) {
      return aloft__raft_refuse(
          text, errno, "The data directory %s can't be accessed (%s): give this user access"
          " to it.",
          path, strerror(errno));
    }
    *made = mkdir(path, 0700) == 0;
    if (*made) { return 0; }
    return aloft__raft_refuse(
        text, errno,
        "The data directory %s is missing and can't be made (%s): make it, owned by this user, with"
        " mode 0700.",
        path, strerror(errno));
  }
  if (!S_ISDIR(status.st_mode)) {
    return aloft__raft_refuse(
        text, ENOTDIR, "%s is not a directory: name one for the log, or move that file away.",
        path);
  }
  // Where users have other numbers, as on NFS, the permissions count. Root may do everything, and
  // would leave files that the owner can't open.
  if (status.st_uid != geteuid() && (geteuid() == 0 || access(path, R_OK | W_OK | X_OK) != 0)) {
    return aloft__raft_refuse(
        text, EPERM,
        "The data directory %s belongs to user %u, this process runs as %u: run it as its owner, or"
        " chown the directory.",
        path, (unsigned)status.st_uid, (unsigned)geteuid());
  }
  // Directories that were mounted, copied or restored often give their group more permissions
  // (fsGroup of Kubernetes).
  if (status.st_uid == geteuid() && (status.st_mode & 0777) != 0700 && chmod(path, 0700) != 0) {
    return aloft__raft_refuse(
        text, EACCES,
        "The data directory %s has mode %04o, and that can't be changed (%s): run 'chmod 700' on"
        " it, because the log contains the sessions' data.",
        path, (unsigned)(status.st_mode & 07777), strerror(errno));
  }
  return 0;
}

static bool digits_then(const char **at, char end) {
  const char *from = *at;
  while (**at >= '0' && **at <= '9') { (*at)++; }
  if (*at == from || **at != end) { return false; }
  if (end != 0) { (*at)++; }
  return true;
}

static bool is_closed_segment(const char *name) {
  return digits_then(&name, '-') && digits_then(&name, 0);
}

static bool is_raft_file(const char *name) {
  if (strcmp(name, "metadata1") == 0 || strcmp(name, "metadata2") == 0) { return true; }
  if (strncmp(name, "snapshot-", 9) == 0 || strncmp(name, "open-", 5) == 0) { return true; }
  return is_closed_segment(name);
}

static bool is_beside(const char *name) {
  static const char *const names[] = {
    MEMBER_FILE, RESERVE_FILE, "lost+found", NULL};
  for (int i = 0; names[i] != NULL; i++) {
    if (strcmp(name, names[i]) == 0) { return true; }
  }
  // Hidden files belong to file systems and to copying tools: .nfs*, .snapshot, .DS_Store.
  return strncmp(name, "tmp-", 4) == 0 || name[0] == '.';
}

DIR *aloft__raft_directory_list(int directory_fd) {
  int fd = openat(directory_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  DIR *directory = fd >= 0 ? fdopendir(fd) : NULL;
  if (directory == NULL && fd >= 0) { close(fd); }
  return directory;
}

// Calls `see` with each name until it returns true; returns whether it did.
static bool any_file(
    int directory_fd, bool (*see)(const char *name, uint64_t argument, char *found),
    uint64_t argument, char found[256]) {
  DIR *directory = aloft__raft_directory_list(directory_fd);
  if (directory == NULL) { return false; }
  bool seen = false;
  for (struct dirent *entry; !seen && (entry = readdir(directory)) != NULL;) {
    seen = see(entry->d_name, argument, found);
    if (seen && found != NULL) { snprintf(found, 256, "%s", entry->d_name); }
  }
  closedir(directory);
  return seen;
}

static bool see_foreign(const char *name, uint64_t argument, char *found) {
  (void)argument, (void)found;
  return !is_beside(name) && !is_raft_file(name);
}

static bool see_log(const char *name, uint64_t argument, char *found) {
  (void)found;
  return is_raft_file(name) && (argument != 0 || strncmp(name, "metadata", 8) != 0);
}

// A segment that should have been truncated before `argument`, or removed.
static bool see_uncut(const char *name, uint64_t argument, char *found) {
  (void)found;
  unsigned long long first, last;
  return is_closed_segment(name) && sscanf(name, "%llu-%llu", &first, &last) == 2
         && last >= argument;
}

// The same for a segment that may also contain later entries: it begins with `argument`.
static bool see_across(const char *name, uint64_t argument, char *found) {
  (void)found;
  unsigned long long first, last;
  return is_closed_segment(name) && sscanf(name, "%llu-%llu", &first, &last) == 2
         && first < argument && last >= argument;
}

bool aloft__raft_directory_has_log(aloft__raft *r, bool or_term) {
  return any_file(r->directory_fd, see_log, or_term, NULL);
}

static bool see_beginning(const char *name, uint64_t argument, char *found) {
  (void)found;
  const char *beginning = (const char *)(uintptr_t)argument;
  return strncmp(name, beginning, strlen(beginning)) == 0;
}

bool aloft__raft_directory_has(aloft__raft *r, const char *beginning) {
  return any_file(r->directory_fd, see_beginning, (uint64_t)(uintptr_t)beginning, NULL);
}

static bool remove_log(const char *name, uint64_t directory_fd, char *found) {
  (void)found;
  if (see_log(name, 0, NULL)) { unlinkat((int)directory_fd, name, 0); }
  return false;
}

// Removes everything except the term and the vote, which must be kept.
void aloft__raft_directory_empty(aloft__raft *r) {
  any_file(r->directory_fd, remove_log, (uint64_t)r->directory_fd, NULL);
}

bool aloft__raft_truncations_seen(aloft__raft *r, uint64_t first, uint64_t last) {
  return !any_file(r->directory_fd, see_uncut, last, NULL)
         && !any_file(r->directory_fd, see_across, first, NULL);
}

int aloft__raft_directory_open(aloft__raft *r, char text[ALOFT__RAFT_TEXT]) {
  char found[256];
  int status = check_kind(r->directory, &r->made, text);
  if (status != 0) { return status; }
  r->directory_fd = open(r->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (r->directory_fd < 0) {
    return aloft__raft_refuse(
        text, errno, "The data directory %s can't be opened (%s): check its owner and mode.",
        r->directory, strerror(errno));
  }
  status = aloft__raft_member_engine(r, text);
  if (status != 0) { return status; }
  if (any_file(r->directory_fd, see_foreign, 0, found)) {
    return aloft__raft_refuse(
        text, ENOTEMPTY,
        "The data directory %s holds a file that isn't Aloft's, %.200s: name a directory that"
        " is empty or holds a log.",
        r->directory, found);
  }
  return aloft__raft_member_open(r, text);
}

void aloft__raft_directory_close(aloft__raft *r) {
  if (r->lock_fd >= 0) { aloft__raft_close_locked(r->lock_fd); }
  if (r->directory_fd >= 0) { close(r->directory_fd); }
  r->lock_fd = r->directory_fd = -1;
}

#endif
