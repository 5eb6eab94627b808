// Connections that must not wait behind thousands of others, such as those that renew leases.
//
// epoll reports ready sockets in turn, and libuv polls up to 48 times for 1,024 of them before it
// lets the turn end. So a loop with urgent connections interrupts a long poll: it serves them,
// and ends a turn, which runs jobs and timers.
#include "internal.h"

// Half of a node's tick.
#define URGENT_INTERVAL_NS 5000000u

void aloft__urgent_add(aloft__loop *loop, uint32_t slot) {
  aloft__urgent_remove(loop, slot);
  if (loop->urgent_count < URGENT_MAX) loop->urgent[loop->urgent_count++] = slot;
}

void aloft__urgent_remove(aloft__loop *loop, uint32_t slot) {
  for (uint32_t i = 0; i < loop->urgent_count; i++) {
    if (loop->urgent[i] != slot) continue;
    loop->urgent_count--;
    loop->urgent[i] = loop->urgent[loop->urgent_count];
    return;
  }
}

void aloft__urgent_serve(aloft__loop *loop) {
  // The end of a turn may close a loop, which a host's must not do in the midst of its poll.
  if (loop->urgent_count == 0 || loop->host) return;
  const uint64_t now = uv_hrtime();
  if (loop->urgent_due == 0) loop->urgent_due = now + URGENT_INTERVAL_NS;
  if (now < loop->urgent_due) return;
  loop->urgent_due = UINT64_MAX; // the reads below may fill the arena, and come here again
  for (uint32_t i = 0; i < loop->urgent_count; i++) {
    connection *c = slot_at(loop, loop->urgent[i]);
    assert(c->state != SLOT_FREE);
    if (c->state == SLOT_OPEN) aloft__on_ready(&c->poll, 0, c->interest);
  }
  aloft__flush(loop, 1);
  loop->urgent_due = uv_hrtime() + URGENT_INTERVAL_NS;
}
