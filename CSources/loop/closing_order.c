// Keeps urgent sockets above the process's other descriptors, so that their peers are the first to
// learn of its death.
//
// The kernel closes the sockets of a dead process from the highest descriptor down, at some 15 us
// each. Since Linux 4.3 that is the order of the deferred task work, and 7.4 walks the table that
// way. A second, high descriptor would do only for the former, so the sockets are moved.
//
// They stay just ahead of the others, and don't go to the limit: the kernel's table, its copy in
// each child, and libuv's array of watchers all grow with the highest number.
#include <fcntl.h>
#include <sys/resource.h>
#include "internal.h"

// A process with fewer descriptors keeps its numbers, which select() may rely on.
#define FLOOR_STEP 1024
#define CHECK_INTERVAL_MS 100u
// Numbers that stay between the floor and the limit, for the listener and for further links.
#define FLOOR_SPARE 32

// The kernel gives out the lowest free number, so the others have reached a floor when the number
// below it is in use. That includes those of other loops and of the host.
static int is_reached(int floor) { return fcntl(floor - 1, F_GETFD) >= 0; }

static void raise_floor(aloft__loop *loop) {
  int64_t floor = MAX(loop->urgent_floor, FLOOR_STEP);
  struct rlimit files;
  if (!is_reached((int)floor) || getrlimit(RLIMIT_NOFILE, &files) != 0) return;
  const int64_t most = (int64_t)MIN(files.rlim_cur, INT32_MAX) - loop->urgent_count - FLOOR_SPARE;
  do {
    floor += FLOOR_STEP;
  } while (floor < most && is_reached((int)floor));
  if (most > FLOOR_STEP) loop->urgent_floor = MAX(loop->urgent_floor, (int)MIN(floor, most));
}

// Returns whether the handle has a new descriptor, and has been stopped for that. libuv has no call
// for it, but a stopped handle is nothing more than this field of its ABI.
static int move_above(uv_poll_t *poll, int floor) {
  const int former = poll->io_watcher.fd;
  const int moved = former < floor ? aloft__duplicate(former, floor) : -1;
  if (moved < 0) return 0;
  uv_poll_stop(poll);
  poll->io_watcher.fd = moved;
  aloft__close(former);
  return 1;
}

void aloft__closing_order_keep(aloft__loop *loop) {
  if (loop->closing || uv_now(loop->uv) < loop->order_due) return;
  loop->order_due = uv_now(loop->uv) + CHECK_INTERVAL_MS;
  raise_floor(loop);
  if (loop->urgent_floor == 0) return;
  for (uint32_t i = 0; i < loop->urgent_count; i++) {
    connection *c = slot_at(loop, loop->urgent[i]);
    if (c->state != SLOT_OPEN || !move_above(&c->poll, loop->urgent_floor)) continue;
    c->interest = c->watched = 0;
    aloft__interest_update(c);
  }
  for (uint32_t i = 0; i < LISTENERS_MAX; i++) {
    listener *l = loop->listeners[i];
    if (l == NULL || !l->urgent || l->paused || !move_above(&l->poll, loop->urgent_floor)) continue;
    l->descriptor = l->poll.io_watcher.fd;
    (void)aloft__listener_start(l);
  }
}

void aloft__listener_set_urgent(aloft__loop *loop, uint16_t index) {
  assert(index < LISTENERS_MAX && loop->listeners[index] != NULL);
  loop->listeners[index]->urgent = 1;
}
