// The free space on the disk: for the present files, and for the next snapshot, without which the
// log would grow for ever.
#include <fcntl.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "../internal.h"

#ifdef ALOFT__RAFT_IS_BUILT

#define RESERVE_FILE "aloft-reserve"

// A snapshot without room is tried again after this time.
enum { AGAIN_MS = 1000 };

static uint64_t free_bytes(const aloft__raft *r) {
  struct statvfs fs;
  if (fstatvfs(r->directory_fd, &fs) != 0) { return UINT64_MAX; }
  return (uint64_t)fs.f_bavail * fs.f_frsize;
}

static void make_reserve(aloft__raft *r) {
  int fd = openat(r->directory_fd, RESERVE_FILE, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
  if (fd < 0) { return; }
  r->reserve_there = posix_fallocate(fd, 0, (off_t)r->options.reserve_bytes) == 0;
  close(fd);
  if (!r->reserve_there) { unlinkat(r->directory_fd, RESERVE_FILE, 0); }
}

static void give_reserve_up(aloft__raft *r) {
  unlinkat(r->directory_fd, RESERVE_FILE, 0);
  r->reserve_there = false;
  r->disk_low = true;
}

// The next snapshot may use the reserve, and the space of the older of the two existing snapshots.
static bool next_fits(aloft__raft *r, uint64_t room) {
  uint64_t reserve = r->options.reserve_bytes, state = r->taken_length;
  uint64_t usable = room + r->older_length + (r->reserve_there ? reserve : 0);
  if (r->put_off_length > state) { state = r->put_off_length; }
  // If the next snapshot is near anyway, the log makes room for it early.
  bool is_due = r->log_bytes > r->options.snapshot_log_bytes / 8;
  if (is_due && usable < state + r->log_bytes + reserve) {
    raft_set_snapshot_threshold(&r->raft, 1);
  }
  return state == 0 || usable >= state + reserve / 2;
}

// The reserve is a file that is deleted when the disk is nearly full, so that writes under way, and
// the snapshot that shortens the log, still fit. No new entries are accepted until the file could
// be created again. A follower uses half of it for entries of leaders: if all disks are nearly
// full, none accepts much, and the next leader must still get its first entry to a majority.
void aloft__raft_check_room(aloft__raft *r) {
  uint64_t reserve = r->options.reserve_bytes, room = free_bytes(r);
  atomic_store_explicit(&r->health.free_bytes, room, memory_order_relaxed);
  if (reserve == 0 || room == UINT64_MAX) { return; }
  bool fits = next_fits(r, room);
  r->disk_full = !r->reserve_there && room < reserve / 2;
  if (r->reserve_there) {
    if (room < reserve / 2) {
      give_reserve_up(r);
    } else {
      r->disk_low = !fits;
    }
  } else if (room >= 2 * reserve && fits) {
    make_reserve(r);
    r->disk_low = !r->reserve_there;
  } else {
    r->disk_low = true;
  }
  if (!r->disk_low) { r->gave_way_ms = 0; }
  atomic_store_explicit(&r->health.is_low, r->disk_low, memory_order_relaxed);
}

// In addition to what the log needs for its next files.
bool aloft__raft_has_room(const aloft__raft *r, uint64_t length) {
  return free_bytes(r) >= length + 2 * (uint64_t)r->options.segment_bytes;
}

void aloft__raft_put_off(aloft__raft *r, uint64_t length) {
  COUNT(r, snapshots_put_off);
  r->put_off_length = length;
  r->put_off_ms = r->disk.time(&r->disk);
  raft_set_snapshot_threshold(&r->raft, 1);
}

// Whether a snapshot of `length` bytes can be written. If necessary, the older one of the last two
// is deleted for it, and then the reserve.
bool aloft__raft_make_room(aloft__raft *r, uint64_t length) {
  r->put_off_length = 0;
  if (aloft__raft_has_room(r, length)) { return true; }
  struct snapshot_file newest, older;
  if (aloft__raft_snapshot_file(r, UINT64_MAX, &newest)) {
    while (aloft__raft_snapshot_file(r, newest.index, &older)) {
      if (!aloft__raft_snapshot_remove(r, &older)) { break; }
    }
  }
  r->older_length = 0;
  if (aloft__raft_has_room(r, length)) { return true; }
  if (r->reserve_there) { give_reserve_up(r); }
  if (aloft__raft_has_room(r, length)) { return true; }
  aloft__raft_put_off(r, length);
  return false;
}

// Whether a snapshot that is requested now would probably have room.
bool aloft__raft_may_have_room(aloft__raft *r) {
  if (r->put_off_length == 0) { return true; }
  if (r->disk.time(&r->disk) < r->put_off_ms + AGAIN_MS) { return false; }
  r->put_off_ms = r->disk.time(&r->disk);
  uint64_t usable = free_bytes(r) + (r->reserve_there ? r->options.reserve_bytes : 0);
  return usable >= r->put_off_length;
}

#endif
