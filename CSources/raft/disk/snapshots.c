// Snapshots on disk. raft_uv writes and reads them; this file adds a checksum over the whole
// snapshot, and files that may be larger than one call reads.
//
// The snapshot of an entry INDEX of TERM has, besides raft_uv's own two files,
// `snapshot-TERM-INDEX.sum`, and if it is large `snapshot-TERM-INDEX.state` with its bytes, which a
// mark replaces in raft_uv's file. Snapshots without a checksum are older than this.
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../internal.h"

#ifdef ALOFT__RAFT_IS_BUILT

// No state begins like this: its length would be the largest possible number.
static const uint64_t stand_in[2] = {UINT64_MAX, UINT64_C(0x6574617473666c61)};
static const uint64_t sum_form = UINT64_C(0x316d7573666c6100);

// Maximum number of bytes that one read or write of Linux transfers; raft_uv reads a file with one.
enum { AT_ONCE = 0x7ffff000 };

enum { NAME_ROOM = 96 };

static void name_of(char out[NAME_ROOM], uint64_t term, uint64_t index, const char *kind) {
  snprintf(
      out, NAME_ROOM, "snapshot-%llu-%llu.%s", (unsigned long long)term, (unsigned long long)index,
      kind);
}

static uint64_t turned(uint64_t value, int bits) { return value << bits | value >> (64 - bits); }

// Each word is added to one of four lanes by reversible steps, so every change of a single word is
// detected, and other changes with a probability of 1 - 2^-64.
uint64_t aloft__raft_sum(const uint8_t *bytes, size_t length) {
  static const uint64_t odd = UINT64_C(0x9e3779b97f4a7c15);
  uint64_t lanes[4] = {length, 1, 2, 3}, words[4];
  for (; length >= sizeof words; bytes += sizeof words, length -= sizeof words) {
    memcpy(words, bytes, sizeof words);
    for (int i = 0; i < 4; i++) { lanes[i] = turned((lanes[i] ^ le64toh(words[i])) * odd, 29); }
  }
  memset(words, 0, sizeof words);
  if (length > 0) { memcpy(words, bytes, length); }
  uint64_t sum = 0;
  for (int i = 0; i < 4; i++) {
    lanes[i] = turned((lanes[i] ^ le64toh(words[i])) * odd, 29);
    sum = turned((sum ^ lanes[i]) * odd, 31);
  }
  return sum;
}

static size_t whole_max(const aloft__raft *r) {
  uint64_t wanted = r->options.snapshot_file_bytes;
  return wanted != 0 && wanted < AT_ONCE ? (size_t)wanted : AT_ONCE;
}

static bool is_stand_in(const struct raft_buffer *data) {
  return data->len == sizeof stand_in && memcmp(data->base, stand_in, sizeof stand_in) == 0;
}

static int write_file(aloft__raft *r, const char *name, const void *bytes, size_t length) {
  int fd = aloft__raft_file_begin(r->directory_fd, name);
  if (fd < 0) { return fd; }
  int status = aloft__raft_file_finish(r->directory_fd, fd, name, bytes, length);
  close(fd);
  return status;
}

static int write_sum(
    aloft__raft *r, uint64_t term, uint64_t index, const struct raft_buffer *data) {
  char name[NAME_ROOM];
  uint64_t words[4] = {
    htole64(sum_form), htole64(data->len), htole64(aloft__raft_sum(data->base, data->len)), 0};
  words[3] = htole64(aloft__raft_sum((const uint8_t *)words, 3 * sizeof words[0]));
  name_of(name, term, index, "sum");
  return write_file(r, name, words, sizeof words);
}

// Whether `data` has its checksum. A damaged checksum proves nothing.
static bool matches(
    const aloft__raft *r, uint64_t term, uint64_t index, const uint8_t *data, size_t length) {
  char name[NAME_ROOM];
  uint64_t words[4];
  name_of(name, term, index, "sum");
  int fd = openat(r->directory_fd, name, O_RDONLY | O_CLOEXEC);
  if (fd < 0) { return true; }
  ssize_t count = pread(fd, words, sizeof words, 0);
  close(fd);
  if (count != sizeof words || le64toh(words[0]) != sum_form) { return true; }
  if (le64toh(words[3]) != aloft__raft_sum((const uint8_t *)words, 3 * sizeof words[0])) {
    return true;
  }
  return le64toh(words[1]) == length && le64toh(words[2]) == aloft__raft_sum(data, length);
}

// Reads the state's own file into memory for raft_free.
static bool read_state(const aloft__raft *r, const char *name, struct raft_buffer *out) {
  struct stat status;
  int fd = openat(r->directory_fd, name, O_RDONLY | O_CLOEXEC);
  if (fd < 0) { return false; }
  size_t size = fstat(fd, &status) == 0 ? (size_t)status.st_size : 0, have = 0;
  uint8_t *bytes = size > 0 ? raft_malloc(size) : NULL;
  for (ssize_t count = 1; bytes != NULL && have < size && count > 0; have += (size_t)count) {
    count = read(fd, bytes + have, size - have);
    if (count < 0) { break; }
  }
  close(fd);
  if (bytes == NULL || have != size) {
    raft_free(bytes);
    return false;
  }
  *out = (struct raft_buffer){bytes, size};
  return true;
}

// Replaces the mark of a large state by the state, and checks its checksum.
bool aloft__raft_snapshot_whole(const aloft__raft *r, struct raft_snapshot *snapshot) {
  struct raft_buffer *data = &snapshot->bufs[0];
  if (is_stand_in(data)) {
    char name[NAME_ROOM];
    struct raft_buffer state;
    name_of(name, snapshot->term, snapshot->index, "state");
    if (!read_state(r, name, &state)) { return false; }
    raft_free(data->base);
    *data = state;
  }
  const uint8_t *own;
  size_t length;
  return matches(r, snapshot->term, snapshot->index, data->base, data->len)
         && aloft__raft_unframe(data->base, data->len, &own, &length);
}

void aloft__raft_snapshot_drop(struct raft_snapshot *snapshot) {
  if (snapshot == NULL) { return; }
  raft_configuration_close(&snapshot->configuration);
  for (unsigned i = 0; i < snapshot->n_bufs; i++) { raft_free(snapshot->bufs[i].base); }
  raft_free(snapshot->bufs);
  raft_free(snapshot);
}

bool aloft__raft_snapshot_remove(aloft__raft *r, const struct snapshot_file *file) {
  char name[NAME_ROOM + 8];
  snprintf(name, sizeof name, "%s.meta", file->name);
  bool removed = unlinkat(r->directory_fd, name, 0) == 0;
  removed = unlinkat(r->directory_fd, file->name, 0) == 0 && removed;
  name_of(name, file->term, file->index, "state");
  unlinkat(r->directory_fd, name, 0);
  return removed;
}

// Removes the files of snapshots that raft_uv has removed.
static void tidy(aloft__raft *r) {
  DIR *directory = aloft__raft_directory_list(r->directory_fd);
  if (directory == NULL) { return; }
  for (struct dirent *entry; (entry = readdir(directory)) != NULL;) {
    unsigned long long term, index;
    char kind[8], beginning[NAME_ROOM];
    if (sscanf(entry->d_name, "snapshot-%llu-%llu.%7s", &term, &index, kind) != 3) { continue; }
    snprintf(beginning, sizeof beginning, "snapshot-%llu-%llu-", term, index);
    if (!aloft__raft_directory_has(r, beginning)) { unlinkat(r->directory_fd, entry->d_name, 0); }
  }
  closedir(directory);
}

// On a thread of the pool: writes the files that must exist before raft_uv's own.
static void seal(uv_work_t *work) {
  aloft__raft *r = work->data;
  const struct raft_snapshot *snapshot = r->put_snapshot;
  const struct raft_buffer *data = &snapshot->bufs[0];
  char name[NAME_ROOM];
  tidy(r);
  r->seal_status = write_sum(r, snapshot->term, snapshot->index, data);
  if (r->seal_status != 0 || data->len <= whole_max(r)) { return; }
  name_of(name, snapshot->term, snapshot->index, "state");
  r->seal_status = write_file(r, name, data->base, data->len);
}

// The disk is full after all: libraft continues without this snapshot.
static void put_off(aloft__raft *r) {
  struct raft_io_snapshot_put *request = r->put_request;
  r->put_request = NULL;
  r->put_snapshot = NULL;
  aloft__raft_put_off(r, r->put_length);
  r->put_done(request, RAFT_NOSPACE);
  if (!r->closing) { aloft__raft_after(r); }
}

static void on_sealed(uv_work_t *work, int status) {
  (void)status;
  aloft__raft *r = work->data;
  r->disk_under_way--;
  if (r->dead) { return; }
  if (r->seal_status == -ENOSPC && !r->put_install) {
    put_off(r);
    return;
  }
  if (r->seal_status != 0) {
    int reason = r->seal_status == -ENOSPC ? RAFT_NOSPACE : RAFT_IOERR;
    aloft__raft_disk_failed(r, "the write of a snapshot", reason);
    return;
  }
  r->sealed = true;
  aloft__raft_put_on(r);
}

// raft_uv has removed the part that it had written, and doesn't report why the write failed. Other
// users of the disk may have freed space meanwhile, so there may be room again.
static bool may_be_full(aloft__raft *r) {
  enum { TRIES = 5 };
  return !aloft__raft_has_room(r, 2 * r->put_length) || ++r->put_failures < TRIES;
}

static void on_put(struct raft_io_snapshot_put *disk, int status) {
  aloft__raft *r = disk->data;
  r->disk_under_way--;
  if (r->dead) { return; }
  if (status != 0 && !r->put_install && may_be_full(r)) {
    put_off(r);
    return;
  }
  if (status == 0 && r->put_fails) { status = RAFT_IOERR; }
  if (status != 0) {
    aloft__raft_disk_failed(r, "the write of a snapshot", status);
    return;
  }
  COUNT(r, snapshots);
  r->put_failures = 0;
  r->older_length = r->stored_length;
  r->stored_length = r->put_length;
  r->snapshot_index = r->put_index;
  struct raft_io_snapshot_put *request = r->put_request;
  r->put_request = NULL;
  r->put_done(request, 0);
  if (r->put_index > r->kept) { aloft__raft_log_trim(r, r->put_index - r->kept); }
  if (!r->closing) { aloft__raft_after(r); }
}

int aloft__raft_io_snapshot_put(
    struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *request,
    const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb done) {
  aloft__raft *r = io->impl;
  if (!r->dead && trailing == 0) { aloft__raft_mark_lower(r, snapshot->index); }
  if (r->dead) { return 0; }
  r->put_request = request;
  r->put_done = done;
  r->put.data = r;
  r->put_index = snapshot->index;
  r->put_length = snapshot->bufs[0].len;
  r->put_install = trailing == 0;
  r->put_fails = aloft__raft_fails(r, ALOFT__RAFT_FAIL_SNAPSHOT);
  if (r->put_install) {
    // The log begins again behind it.
    struct raft_buffer conf;
    if (raft_configuration_encode(&snapshot->configuration, &conf) != 0) { abort(); }
    aloft__raft_log_reset(r, snapshot->index + 1);
    aloft__raft_members_set(r, snapshot->configuration_index, &conf);
    raft_free(conf.base);
    r->truncated_from = r->truncated_at = 0;
    r->cuts++;
  }
  r->put_snapshot = snapshot;
  r->put_trailing = trailing;
  r->sealed = false;
  r->seal.data = r;
  if (uv_queue_work(&r->loop, &r->seal, seal, on_sealed) != 0) { abort(); }
  r->disk_under_way++;
  return 0;
}

void aloft__raft_put_on(aloft__raft *r) {
  if (r->put_snapshot == NULL || !r->sealed || r->dead || atomic_load(&r->snapshots_held)) {
    return;
  }
  const struct raft_snapshot *snapshot = r->put_snapshot;
  r->put_snapshot = NULL;
  if (snapshot->bufs[0].len > whole_max(r)) {
    r->put_mark = (struct raft_buffer){(void *)(uintptr_t)stand_in, sizeof stand_in};
    r->put_marked = *snapshot;
    r->put_marked.bufs = &r->put_mark;
    snapshot = &r->put_marked;
  }
  int status = r->disk.snapshot_put(&r->disk, r->put_trailing, &r->put, snapshot, on_put);
  if (status != 0) {
    aloft__raft_disk_failed(r, "the write of a snapshot", status);
  } else {
    r->disk_under_way++;
  }
}

// A snapshot for another member.
struct get {
  struct raft_io_snapshot_get disk;
  struct raft_io_snapshot_get *request;
  raft_io_snapshot_get_cb done;
  aloft__raft *raft;
  uv_work_t work;
  struct raft_snapshot *snapshot;
  bool is_whole;
};

static void complete(uv_work_t *work) {
  struct get *g = work->data;
  g->is_whole = aloft__raft_snapshot_whole(g->raft, g->snapshot);
}

static void on_complete(uv_work_t *work, int status) {
  (void)status;
  struct get *g = work->data;
  aloft__raft *r = g->raft;
  r->disk_under_way--;
  if (r->dead) { return; }
  struct raft_snapshot *snapshot = g->snapshot;
  if (!g->is_whole) {
    // The state in memory is undamaged: a new snapshot of it is made, and libraft asks again.
    COUNT(r, snapshots_damaged);
    aloft__raft_snapshot_drop(snapshot);
    snapshot = NULL;
    raft_set_snapshot_threshold(&r->raft, 1);
    aloft__raft_stir(r);
  }
  struct raft_io_snapshot_get *request = g->request;
  raft_io_snapshot_get_cb done = g->done;
  free(g);
  done(request, snapshot, snapshot != NULL ? 0 : RAFT_CORRUPT);
  if (!r->closing) { aloft__raft_after(r); }
}

static void on_got(struct raft_io_snapshot_get *disk, struct raft_snapshot *snapshot, int status) {
  struct get *g = disk->data;
  aloft__raft *r = g->raft;
  if (r->dead || status != 0) {
    r->disk_under_way--;
    if (!r->dead) { aloft__raft_disk_failed(r, "reading a snapshot", status); }
    return;
  }
  g->snapshot = snapshot;
  g->work.data = g;
  if (uv_queue_work(&r->loop, &g->work, complete, on_complete) != 0) { abort(); }
}

int aloft__raft_io_snapshot_get(
    struct raft_io *io, struct raft_io_snapshot_get *request, raft_io_snapshot_get_cb done) {
  aloft__raft *r = io->impl;
  if (r->dead) { return 0; }
  struct get *g = calloc(1, sizeof *g);
  if (g == NULL) { abort(); }
  *g = (struct get){.request = request, .done = done, .raft = r};
  g->disk.data = g;
  int status = r->disk.snapshot_get(&r->disk, &g->disk, on_got);
  if (status != 0) {
    aloft__raft_disk_failed(r, "reading a snapshot", status);
  } else {
    r->disk_under_way++;
  }
  return 0;
}

// raft_uv's file about a snapshot: form, checksum, and the bytes that the checksum covers.
static bool has_sound_account(const aloft__raft *r, const struct snapshot_file *file) {
  enum { ROOM = 64 << 10, HEAD = 16 };
  char name[sizeof file->name + 8];
  snprintf(name, sizeof name, "%s.meta", file->name);
  int fd = openat(r->directory_fd, name, O_RDONLY | O_CLOEXEC);
  uint8_t *bytes = malloc(ROOM);
  if (bytes == NULL) { abort(); }
  ssize_t count = fd >= 0 ? pread(fd, bytes, ROOM, 0) : -1;
  uint64_t sum = 0;
  if (count > HEAD) { memcpy(&sum, bytes + 8, sizeof sum); }
  bool sound = count > HEAD && le64toh(sum) == aloft__raft_crc(bytes + HEAD, (size_t)count - HEAD);
  free(bytes);
  if (fd >= 0) { close(fd); }
  return sound;
}

// Whether a snapshot's file is undamaged.
static bool is_sound(aloft__raft *r, const struct snapshot_file *file) {
  if (!has_sound_account(r, file)) { return false; }
  int fd = openat(r->directory_fd, file->name, O_RDONLY | O_CLOEXEC);
  if (fd < 0) { return false; }
  const uint8_t *bytes = mmap(NULL, file->size, PROT_READ, MAP_PRIVATE, fd, 0);
  close(fd);
  if (bytes == MAP_FAILED) { return true; }
  struct raft_buffer data = {(void *)(uintptr_t)bytes, file->size};
  // A large one is checked when it is read.
  bool sound = is_stand_in(&data) || matches(r, file->term, file->index, bytes, file->size);
  munmap((void *)(uintptr_t)bytes, file->size);
  return sound;
}

// Earlier releases wrote snapshots that raft_uv can't read again: such a state gets a file of its
// own.
static void set_apart(aloft__raft *r, const struct snapshot_file *file) {
  char name[NAME_ROOM];
  name_of(name, file->term, file->index, "state");
  unlinkat(r->directory_fd, name, 0);
  if (linkat(r->directory_fd, file->name, r->directory_fd, name, 0) != 0
      || write_file(r, file->name, stand_in, sizeof stand_in) != 0) {
    aloft__raft_die(
        r, "The snapshot %s/%s can't be set apart (%s): check its disk.", r->directory, file->name,
        strerror(errno));
  }
}

// Before anything is read or removed. A damaged snapshot is replaced by the one before, if the log
// goes back to that.
void aloft__raft_check_snapshots(aloft__raft *r) {
  struct snapshot_file newest, before;
  if (!aloft__raft_snapshot_file(r, UINT64_MAX, &newest)) { return; }
  if (aloft__raft_snapshot_file(r, newest.index, &before)) { r->older_length = before.size; }
  if (newest.size > AT_ONCE) {
    set_apart(r, &newest);
    return;
  }
  if (is_sound(r, &newest)) { return; }
  COUNT(r, snapshots_damaged);
  if (!aloft__raft_snapshot_file(r, newest.index, &before)
      || !aloft__raft_log_reaches(r, before.index, newest.index)) {
    return;
  }
  aloft__raft_snapshot_remove(r, &newest);
}

#endif
