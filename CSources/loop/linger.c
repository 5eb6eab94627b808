// Sockets that were closed while their peers could still send.
//
// The system answers what comes for a closed socket with a reset, and a reset throws away what the
// peer has not been sent yet, and with some systems what it has not read. So the sending side is
// ended first, what comes is read and dropped, and the descriptor is closed when the peer has
// ended, too. A peer that doesn't is given a while, and longer as long as it lacks some of what it
// was sent, or still sends: many clients read only when they have sent all. The owner of the slot
// has no part in this: for it the connection is closed.
#include <errno.h>
#include <sys/ioctl.h>
#include <linux/sockios.h>
#include "internal.h"

// How long a peer that has everything may take to end, and how often it is given that again while
// it lacks something or sends.
#define LINGER_MS 2000
#define LINGER_ROUNDS 15
// Each holds a descriptor; of more the oldest is closed at once.
#define LINGERING_MAX 4096
// Reads of a peer that sends without end, within one call.
#define READS_MAX 4

static void append(aloft__loop *loop, connection *c, uint64_t rounds) {
  c->linger.next = NO_NEXT;
  c->linger.previous = loop->linger_last;
  c->linger.rounds = rounds;
  c->linger.heard = 0;
  c->queued = (uint32_t)uv_now(loop->uv) + LINGER_MS;
  if (loop->linger_last != NO_NEXT) {
    slot_at(loop, loop->linger_last)->linger.next = c->slot;
  } else {
    loop->linger_first = c->slot;
  }
  loop->linger_last = c->slot;
  loop->lingering++;
}

static void take_out(aloft__loop *loop, connection *c) {
  uint32_t next = (uint32_t)c->linger.next, previous = (uint32_t)c->linger.previous;
  if (next != NO_NEXT) slot_at(loop, next)->linger.previous = previous;
  else loop->linger_last = previous;
  if (previous != NO_NEXT) slot_at(loop, previous)->linger.next = next;
  else loop->linger_first = next;
  loop->lingering--;
}

void aloft__linger(aloft__loop *loop, connection *c) {
  if (shutdown(descriptor_of(c), SHUT_WR) != 0 || loop->closing) {
    aloft__connection_close(loop, c, 0);
    return;
  }
  if (loop->lingering == LINGERING_MAX) aloft__linger_cut(loop);
  c->state = SLOT_LINGERING;
  c->reading = c->dropping = 1;
  append(loop, c, 0);
  aloft__slot_discount(loop);
  aloft__interest_update(c);
}

int aloft__linger_read(aloft__loop *loop, connection *c) {
  for (int i = 0; i < READS_MAX; i++) {
    // Behind what the turn has received, where there is room for one read always.
    uint8_t *into = loop->arena + loop->arena_used;
    ssize_t got = recv(descriptor_of(c), into, loop->options.read_bytes, 0);
    if (got == 0) return 1;
    if (got < 0) return errno != EAGAIN && errno != EINTR;
    if (c->state == SLOT_LINGERING) c->linger.heard = 1;
    if ((size_t)got < loop->options.read_bytes) return 0;
  }
  return 0;
}

void aloft__linger_end(aloft__loop *loop, connection *c) {
  take_out(loop, c);
  c->queue = NULL;
  c->queued = 0;
  aloft__slot_recount(loop);
}

int aloft__linger_cut(aloft__loop *loop) {
  if (loop->linger_first == NO_NEXT) return 0;
  aloft__connection_close(loop, slot_at(loop, loop->linger_first), 0);
  return 1;
}

int64_t aloft__linger_expire(aloft__loop *loop) {
  while (loop->linger_first != NO_NEXT) {
    connection *c = slot_at(loop, loop->linger_first);
    int32_t left = (int32_t)(c->queued - (uint32_t)uv_now(loop->uv));
    if (left > 0) return left;
    int unsent = 0;
    uint64_t rounds = c->linger.rounds + 1;
    if (rounds < LINGER_ROUNDS &&
        (c->linger.heard || (ioctl(descriptor_of(c), SIOCOUTQ, &unsent) == 0 && unsent > 0))) {
      take_out(loop, c);
      append(loop, c, rounds);
    } else {
      aloft__connection_close(loop, c, 0);
    }
  }
  return -1;
}
