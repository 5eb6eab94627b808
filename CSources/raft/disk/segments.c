// Checks the log's files before libraft reads them: if a file is damaged, libraft frees its entries
// twice, and would continue without them.
//
// A closed file must be complete. An open one may end with a torn write: libraft removes that, if
// only the file is no shorter than the torn write says it is.
#include <dirent.h>
#include <endian.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../internal.h"

#ifdef ALOFT__RAFT_IS_BUILT

enum { FILE_HEAD = 8, SUMS = 8, COUNT_BYTES = 8, ENTRY_HEAD = 16 };
enum batch { WHOLE, DAMAGED, CUT_SHORT };

// CRC-32 with the polynomial 0x04C11DB7, most significant bit first, from 0, as in the files. Eight
// bytes at a time (Kounavis and Berry, 2005): each has a table with its effect when that many bytes
// follow it.
static uint32_t tables[8][256];
static pthread_once_t tables_once = PTHREAD_ONCE_INIT;

static void make_tables(void) {
  for (uint32_t i = 0; i < 256; i++) {
    uint32_t value = i << 24;
    for (int bit = 0; bit < 8; bit++) {
      value = value << 1 ^ (value >> 31 ? UINT32_C(0x04C11DB7) : 0);
    }
    tables[0][i] = value;
  }
  for (int behind = 1; behind < 8; behind++) {
    for (uint32_t i = 0; i < 256; i++) {
      uint32_t value = tables[behind - 1][i];
      tables[behind][i] = value << 8 ^ tables[0][value >> 24];
    }
  }
}

static uint32_t of_word(int behind, uint32_t word) {
  return tables[behind + 3][word >> 24] ^ tables[behind + 2][word >> 16 & 255]
         ^ tables[behind + 1][word >> 8 & 255] ^ tables[behind][word & 255];
}

uint32_t aloft__raft_crc(const uint8_t *bytes, size_t length) {
  pthread_once(&tables_once, make_tables);
  uint32_t value = 0;
  for (; length >= 8; bytes += 8, length -= 8) {
    uint32_t words[2];
    memcpy(words, bytes, sizeof words);
    value = of_word(4, value ^ be32toh(words[0])) ^ of_word(0, be32toh(words[1]));
  }
  for (; length > 0; bytes++, length--) {
    value = value << 8 ^ tables[0][(value >> 24 ^ *bytes) & 255];
  }
  return value;
}

static uint32_t word32(const uint8_t *at) {
  uint32_t value;
  memcpy(&value, at, sizeof value);
  return le32toh(value);
}

static uint64_t word64(const uint8_t *at) {
  uint64_t value;
  memcpy(&value, at, sizeof value);
  return le64toh(value);
}

// Checks the batch of entries at `*at`, and moves `*at` behind it.
static enum batch look(const uint8_t *file, size_t size, size_t *at, uint64_t *entries) {
  size_t left = size - *at;
  const uint8_t *batch = file + *at;
  if (left < SUMS + COUNT_BYTES) { return CUT_SHORT; }
  uint64_t count = word64(batch + SUMS);
  // libraft's own limit.
  if (count == 0 || count > (8 << 20) / 32) { return DAMAGED; }
  size_t head = COUNT_BYTES + count * ENTRY_HEAD;
  if (left - SUMS < head) { return CUT_SHORT; }
  if (aloft__raft_crc(batch + SUMS, head) != word32(batch)) { return DAMAGED; }
  uint64_t data = 0;
  for (uint64_t i = 0; i < count; i++) {
    data += word32(batch + SUMS + COUNT_BYTES + i * ENTRY_HEAD + 12);
  }
  if (left - SUMS - head < data) { return CUT_SHORT; }
  if (aloft__raft_crc(batch + SUMS + head, data) != word32(batch + 4)) { return DAMAGED; }
  *at += SUMS + head + data;
  *entries += count;
  return WHOLE;
}

static enum batch walk(const uint8_t *file, size_t size, uint64_t *entries) {
  if (size < FILE_HEAD) { return CUT_SHORT; }
  if (word64(file) != 1) { return DAMAGED; }
  size_t at = FILE_HEAD;
  enum batch found = WHOLE;
  while (found == WHOLE && at < size) { found = look(file, size, &at, entries); }
  return found;
}

static void check_file(aloft__raft *r, const char *name) {
  unsigned long long first = 0, last = 0;
  bool is_open = strncmp(name, "open-", 5) == 0;
  if (!is_open && sscanf(name, "%llu-%llu", &first, &last) != 2) { return; }
  int fd = openat(r->directory_fd, name, O_RDWR | O_CLOEXEC | O_NOFOLLOW);
  struct stat status;
  if (fd < 0 || fstat(fd, &status) != 0) {
    aloft__raft_die(r, "%s/%s can't be read: check its disk.", r->directory, name);
    if (fd >= 0) { close(fd); }
    return;
  }
  size_t size = (size_t)status.st_size;
  const uint8_t *file = size > 0 ? mmap(NULL, size, PROT_READ, MAP_PRIVATE, fd, 0) : NULL;
  uint64_t entries = 0;
  enum batch found = CUT_SHORT;
  if (size > 0 && file != MAP_FAILED) {
    found = walk(file, size, &entries);
    munmap((void *)(uintptr_t)file, size);
  }
  if (is_open && found == CUT_SHORT && size > 0) {
    // With zeros behind it, a torn batch fails its check, as it should.
    if (ftruncate(fd, (off_t)(size + (16 << 20))) != 0) { found = DAMAGED; }
  }
  close(fd);
  if (!is_open && (found != WHOLE || entries != last - first + 1)) {
    aloft__raft_die(
        r,
        "The log's file %s/%s is damaged. This node has lost entries that it had promised to keep:"
        " move the directory aside, and let it join again. If the others are lost, it is the last"
        " copy: use `aloft-node recover`.",
        r->directory, name);
  }
}

bool aloft__raft_snapshot_file(
    const aloft__raft *r, uint64_t below, struct snapshot_file *out) {
  unsigned long long term, index, time, newest = 0;
  DIR *directory = aloft__raft_directory_list(r->directory_fd);
  *out = (struct snapshot_file){0};
  for (struct dirent *entry; directory != NULL && (entry = readdir(directory)) != NULL;) {
    int end = 0;
    const char *name = entry->d_name;
    if (sscanf(name, "snapshot-%llu-%llu-%llu%n", &term, &index, &time, &end) != 3) { continue; }
    struct stat status;
    char meta[300];
    snprintf(meta, sizeof meta, "%s.meta", name);
    // Each of the two files is either complete or missing.
    if (name[end] != 0 || index >= below || (size_t)end >= sizeof out->name
        || fstatat(r->directory_fd, meta, &status, 0) != 0
        || fstatat(r->directory_fd, name, &status, 0) != 0 || status.st_size == 0) {
      continue;
    }
    if (term < out->term || (term == out->term && index < out->index)) { continue; }
    if (term == out->term && index == out->index && time < newest) { continue; }
    *out = (struct snapshot_file){.term = term, .index = index, .size = (size_t)status.st_size};
    memcpy(out->name, name, (size_t)end);
    newest = time;
  }
  if (directory != NULL) { closedir(directory); }
  return out->index != 0;
}

struct closed {
  unsigned long long first, last;
};

static int compare(const void *one, const void *other) {
  const struct closed *a = one, *b = other;
  if (a->first != b->first) { return a->first < b->first ? -1 : 1; }
  return a->last < b->last ? -1 : a->last > b->last;
}

// The closed files in order; must be freed.
static struct closed *list_closed(const aloft__raft *r, size_t *count) {
  DIR *directory = aloft__raft_directory_list(r->directory_fd);
  struct closed *files = NULL, file;
  size_t room = 0;
  *count = 0;
  for (struct dirent *entry; directory != NULL && (entry = readdir(directory)) != NULL;) {
    if (sscanf(entry->d_name, "%llu-%llu", &file.first, &file.last) != 2) { continue; }
    if (*count == room) {
      room = 2 * room + 16;
      files = realloc(files, room * sizeof *files);
      if (files == NULL) { abort(); }
    }
    files[(*count)++] = file;
  }
  if (directory != NULL) { closedir(directory); }
  if (*count > 0) { qsort(files, *count, sizeof *files, compare); }
  return files;
}

bool aloft__raft_log_reaches(const aloft__raft *r, uint64_t from, uint64_t to) {
  size_t count;
  struct closed *files = list_closed(r, &count);
  for (size_t i = 0; i < count && files[i].first <= from + 1; i++) {
    if (files[i].last > from) { from = files[i].last; }
  }
  free(files);
  return from >= to;
}

// An interrupted truncation has left both the original file and the shortened one. A truncation
// that was lost, as happened in earlier releases while a snapshot was written, has left the removed
// entries together with files of the new ones.
static void check_order(aloft__raft *r) {
  size_t count;
  struct closed *files = list_closed(r, &count);
  for (size_t i = 1; i < count && !r->dead; i++) {
    const struct closed *file = &files[i], *before = file - 1;
    if (file->first > before->last) { continue; }
    if (file->first == before->first) {
      char name[64];
      snprintf(name, sizeof name, "%016llu-%016llu", before->first, before->last);
      unlinkat(r->directory_fd, name, 0);
      continue;
    }
    aloft__raft_die(
        r,
        "The log in %s has two accounts of its entry %llu: a cut of it never reached the disk."
        " Replace this node: move the directory aside, and let it join again.",
        r->directory, file->first);
  }
  free(files);
}

// libraft reads all files of the log, including those that a snapshot covers and that were kept for
// followers. The last two of these are kept: one that continues where the snapshot ends, and one
// for followers that are slightly behind.
static void remove_covered(const aloft__raft *r, DIR *directory) {
  struct snapshot_file snapshot;
  aloft__raft_snapshot_file(r, UINT64_MAX, &snapshot);
  uint64_t covered = snapshot.index, latest[2] = {0, 0};
  unsigned long long first, last;
  rewinddir(directory);
  for (struct dirent *entry; (entry = readdir(directory)) != NULL;) {
    if (sscanf(entry->d_name, "%llu-%llu", &first, &last) != 2 || first > covered + 1) { continue; }
    if (first > latest[0]) {
      latest[1] = latest[0];
      latest[0] = first;
    } else if (first > latest[1]) {
      latest[1] = first;
    }
  }
  rewinddir(directory);
  for (struct dirent *entry; covered > 0 && (entry = readdir(directory)) != NULL;) {
    if (sscanf(entry->d_name, "%llu-%llu", &first, &last) == 2 && first < latest[1]) {
      unlinkat(r->directory_fd, entry->d_name, 0);
    }
  }
}

void aloft__raft_check_segments(aloft__raft *r) {
  DIR *directory = aloft__raft_directory_list(r->directory_fd);
  if (directory == NULL) { return; }
  remove_covered(r, directory);
  check_order(r);
  rewinddir(directory);
  for (struct dirent *entry; !r->dead && (entry = readdir(directory)) != NULL;) {
    check_file(r, entry->d_name);
  }
  closedir(directory);
}

#endif
