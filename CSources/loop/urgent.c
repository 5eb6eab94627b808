// Connections that must not wait behind thousands of others, such as those that renew leases.
//
// epoll reports ready sockets in turn, and libuv polls up to 48 times for 1,024 of them before it
// lets the turn end. So a loop with urgent connections interrupts a long poll: it serves them,
// and ends a turn, which runs jobs and timers.
//
// A few connections with many requests make a long turn too, and a lease's renewal takes seven
// turns. So such a loop also reads only as much at a time as it can handle in a few milliseconds.
#include "internal.h"

// Half of a node's tick.
#define URGENT_INTERVAL_NS 5000000u
#define BATCH_BYTES_MIN (4u << 10)
#define QUIET_MS 250u
#define BATCH_NS_MAX 80000000u

void aloft__urgent_add(aloft__loop *loop, uint32_t slot) {
  aloft__urgent_remove(loop, slot);
  if (loop->urgent_count < URGENT_MAX) loop->urgent[loop->urgent_count++] = slot;
}

void aloft__urgent_remove(aloft__loop *loop, uint32_t slot) {
  for (uint32_t i = 0; i < loop->urgent_count; i++) {
    if (loop->urgent[i] != slot) continue;
    loop->urgent_count--;
    loop->urgent[i] = loop->urgent[loop->urgent_count];
    if (loop->urgent_count == 0) loop->batch_bytes = batch_bytes_max(loop);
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

static void size_batch(aloft__loop *loop, uint64_t took) {
  // Small batches cost throughput, so a lasting load gets longer ones. Its leases grow before them.
  const uint64_t allowed = MIN(URGENT_INTERVAL_NS + loop->slow_ns / 16, BATCH_NS_MAX);
  if (took > allowed) {
    loop->batch_bytes = MAX(MIN(loop->batch_bytes, loop->arena_used) / 2, BATCH_BYTES_MIN);
  } else if (loop->arena_used >= loop->batch_bytes) {
    loop->batch_bytes += loop->batch_bytes / 8;
  }
  loop->batch_bytes = MIN(loop->batch_bytes, batch_bytes_max(loop));
  if (took > URGENT_INTERVAL_NS) loop->slow_ns += took;
  loop->loaded_at = uv_now(loop->uv) + took / 1000000;
}

void aloft__urgent_turn(aloft__loop *loop, int final) {
  const uint64_t began = loop->arena_used >= BATCH_BYTES_MIN ? uv_hrtime() : 0;
  loop->callbacks.turn(loop->callbacks.context, loop->events, loop->event_count, final);
  if (loop->urgent_count == 0) return;
  if (final) aloft__closing_order_keep(loop);
  if (began != 0) {
    size_batch(loop, uv_hrtime() - began);
  } else if (uv_now(loop->uv) > loop->loaded_at + QUIET_MS) {
    // The next load may cost more for each byte.
    loop->batch_bytes = MIN(2 * BATCH_BYTES_MIN, batch_bytes_max(loop));
    loop->slow_ns = 0;
  }
}
