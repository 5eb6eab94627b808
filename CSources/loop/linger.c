// Sockets that were closed while their peers could still send.
//
// The system answers what comes for a closed socket with a reset, and a reset throws away what the
// peer has not been sent yet, and with some systems what it has not read. So the sending side is
// ended first, what comes is read and dropped, and the descriptor is closed when the peer has
// ended, too. A peer that doesn't is given a while, and longer as long as it lacks some of what it
// was sent, or still sends: many clients read only when they have sent all. The owner of the slot
// has no part in this: for it the connection is closed, and only a shutdown asks about it.
#include <errno.h>
#include <netinet/tcp.h>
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
// A peer that has everything and says nothing for so long after the close isn't waited for.
#define SILENCE_MS 50
// One that still sends is waited for so long after its last output, at most.
#define READING_MS_MAX 10000
// A peer has vanished if it hasn't answered so many retransmissions, which take 3 s or more.
#define RETRANSMITS_MAX 4
// The word of Linux's struct tcp_info that is tcpi_bytes_acked, which glibc's struct lacks.
#define BYTES_ACKED 15

typedef union tcp_state {
  struct tcp_info info;
  uint64_t words[BYTES_ACKED + 1];
} tcp_state;

// False for a Unix-domain socket, whose output is in its peer's queue at once.
static int read_tcp_state(const connection *c, tcp_state *state) {
  *state = (tcp_state){.words = {0}};
  socklen_t length = sizeof *state;
  return getsockopt(descriptor_of(c), IPPROTO_TCP, TCP_INFO, state, &length) == 0;
}

// Bytes that a TCP peer hasn't acknowledged, or that a Unix-domain one hasn't read.
static int outstanding(const connection *c) {
  int bytes = 0;
  return ioctl(descriptor_of(c), SIOCOUTQ, &bytes) == 0 ? bytes : 0;
}

// Whether it has a trailer, and a reset would now destroy output.
static int lacks_output(const connection *c, tcp_state *state) {
  return c->linger.trailer != 0 && outstanding(c) > (int)c->linger.trailer &&
         read_tcp_state(c, state);
}

// Whether a peer that has everything may still be reading it, and would fail at a reset because it
// sends meanwhile. It gets a millisecond for each byte that it was sent, within bounds.
static int may_read_on(const aloft__loop *loop, const connection *c) {
  int32_t round_ms = LINGER_MS - (int32_t)(c->queued - (uint32_t)uv_now(loop->uv));
  int is_fresh = c->linger.rounds == 0 && round_ms < SILENCE_MS;
  tcp_state state;
  if (!read_tcp_state(c, &state)) return (c->linger.talks || is_fresh) && outstanding(c) > 0;
  uint64_t bytes = state.words[BYTES_ACKED], since_ms = state.info.tcpi_last_data_sent;
  // SYN and FIN count as bytes. A client may send all of a request before it reads the refusal.
  if (c->linger.talks) {
    return bytes > 2 && (since_ms < LINGER_MS || (since_ms < bytes && since_ms < READING_MS_MAX));
  }
  int has_answered = state.info.tcpi_last_data_recv < since_ms && since_ms < LINGER_MS;
  return (is_fresh || has_answered) && since_ms < bytes;
}

// Whether a shutdown lets it linger beyond its rounds, because its peer is slow but takes output.
static int is_kept(const aloft__loop *loop, const connection *c) {
  tcp_state state;
  if (!loop->keeps_lingering || !lacks_output(c, &state)) return 0;
  return state.info.tcpi_last_data_sent < LINGER_MS * LINGER_ROUNDS &&
         state.info.tcpi_last_ack_recv < LINGER_MS * LINGER_ROUNDS;
}

// Closes it although its peer hasn't.
static void give_up(aloft__loop *loop, connection *c) {
  tcp_state state;
  if (loop->keeps_lingering && lacks_output(c, &state)) loop->linger_lost++;
  aloft__connection_close(loop, c, 0);
}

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

void aloft__linger(aloft__loop *loop, connection *c, uint8_t trailer) {
  if (shutdown(descriptor_of(c), SHUT_WR) != 0 || loop->closing) {
    aloft__connection_close(loop, c, 0);
    return;
  }
  if (loop->lingering >= LINGERING_MAX && !loop->keeps_lingering) aloft__linger_cut(loop);
  c->state = SLOT_LINGERING;
  c->reading = c->dropping = 1;
  c->linger.talks = 0;
  c->linger.trailer = trailer;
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
    if (c->state == SLOT_LINGERING) c->linger.heard = c->linger.talks = 1;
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
  give_up(loop, slot_at(loop, loop->linger_first));
  return 1;
}

int64_t aloft__linger_expire(aloft__loop *loop) {
  while (loop->linger_first != NO_NEXT) {
    connection *c = slot_at(loop, loop->linger_first);
    int32_t left = (int32_t)(c->queued - (uint32_t)uv_now(loop->uv));
    if (left > 0) return left;
    uint64_t rounds = c->linger.rounds + 1;
    if (rounds < LINGER_ROUNDS ? c->linger.heard || outstanding(c) > 0 : is_kept(loop, c)) {
      take_out(loop, c);
      append(loop, c, rounds < LINGER_ROUNDS ? rounds : LINGER_ROUNDS);
    } else {
      give_up(loop, c);
    }
  }
  return -1;
}

void aloft__linger_keep(aloft__loop *loop) { loop->keeps_lingering = 1; }

int aloft__linger_is_awaited(aloft__loop *loop) {
  for (uint32_t at = loop->linger_first; at != NO_NEXT; at = slot_at(loop, at)->linger.next) {
    connection *c = slot_at(loop, at);
    tcp_state state;
    if (c->linger.trailer == 0) continue;
    if (lacks_output(c, &state)) {
      if (state.info.tcpi_retransmits < RETRANSMITS_MAX) return 1;
      continue;
    }
    if (may_read_on(loop, c)) return 1;
    c->linger.trailer = 0; // So each is asked about once, however long another one takes.
  }
  return 0;
}

uint32_t aloft__linger_undelivered(aloft__loop *loop, int (*leaves_out)(uint32_t, void *),
                                   void *context) {
  uint32_t count = loop->linger_lost;
  for (uint32_t at = loop->linger_first; at != NO_NEXT; at = slot_at(loop, at)->linger.next) {
    tcp_state state;
    if (!leaves_out(at, context) && lacks_output(slot_at(loop, at), &state)) count++;
  }
  return count;
}
