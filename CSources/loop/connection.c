// Connections: readiness in, bytes out.
#include <errno.h>
#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/uio.h>
#include <unistd.h>
#include "internal.h"

static inline aloft__loop *loop_of(connection *c) { return c->poll.data; }

void aloft__interest_update(connection *c) {
  uint8_t wanted = 0;
  if (c->state == SLOT_CONNECTING) {
    wanted = UV_WRITABLE;
  } else {
    if (c->reading && (c->ended == INPUT_OPEN || c->ended == INPUT_BROKEN)) wanted |= UV_READABLE;
    if (c->queued > 0 && c->state == SLOT_OPEN && c->ended != INPUT_FAILED) wanted |= UV_WRITABLE;
  }
  // Who wants nothing is still to hear of a reset, which epoll tells with whatever is asked for:
  // urgent data, which nobody sends.
  uint8_t watched = wanted == 0 && c->ended < INPUT_FAILED && !c->unwatched;
  if (wanted == c->interest && watched == c->watched) return;
  c->interest = wanted;
  c->watched = watched;
  if (wanted == 0 && !watched) {
    uv_poll_stop(&c->poll);
  } else {
    uv_poll_start(&c->poll, watched ? UV_PRIORITIZED : wanted, aloft__on_ready);
  }
}

static int socket_error(int descriptor) {
  int error = 0;
  socklen_t length = sizeof error;
  if (getsockopt(descriptor, SOL_SOCKET, SO_ERROR, &error, &length) != 0) return -errno;
  return -error;
}

static void queue_free(connection *c) {
  while (c->queued > 0 && c->queue != NULL) {
    chunk *first = c->queue;
    c->queue = first->next;
    free(first);
  }
  c->queue = NULL;
  c->queued = 0;
}

static void failed(aloft__loop *loop, connection *c, int status) {
  if (c->ended == INPUT_FAILED) return; // once is enough
  if (c->ended == INPUT_BROKEN) c->queue = NULL;
  c->ended = INPUT_FAILED;
  aloft__event *event = event_add(loop, ALOFT__EVENT_FAILED, c->slot);
  event->status = status;
}

static int unread(const connection *c) {
  int bytes = 0;
  return ioctl(descriptor_of(c), FIONREAD, &bytes) == 0 && bytes > 0;
}

// Whether a socket that has failed still has bytes that came before: whoever sent them and closed
// counts on their being read. From then on nothing can be written, and what was queued is void.
static int has_unread(connection *c, int status) {
  if (c->ended != INPUT_OPEN || c->dropping || !unread(c)) return 0;
  queue_free(c);
  c->ended = INPUT_BROKEN;
  c->error = status;
  aloft__interest_update(c);
  return 1;
}

// `queued` is what the owner knows to be queued.
static void broke(aloft__loop *loop, connection *c, int status, uint32_t queued) {
  if (c->ended == INPUT_BROKEN) return;
  if (!has_unread(c, status)) {
    failed(loop, c, status);
    return;
  }
  // Adding an event may serve the earlier ones, whose handlers may close the connection.
  const uint32_t slot = c->slot;
  // Else reads that pause for the sake of the queue would never go on.
  if (queued > 0) event_add(loop, ALOFT__EVENT_PROGRESS, slot)->length = queued;
  event_add(loop, ALOFT__EVENT_BROKE, slot);
}

// Drops the `sent` bytes at the front of the queue.
static void queue_advance(connection *c, size_t sent) {
  c->queued -= (uint32_t)sent;
  while (c->queue != NULL) {
    chunk *first = c->queue;
    uint32_t there = first->end - first->start;
    if (sent < there) {
      first->start += (uint32_t)sent;
      return;
    }
    sent -= there;
    c->queue = first->next;
    if (first->next != NULL) first->next->last = first->last;
    free(first);
  }
}

static int queue_append(connection *c, const uint8_t *data, size_t length) {
  chunk *last = c->queue != NULL ? c->queue->last : NULL;
  if (last != NULL) {
    size_t room = last->capacity - last->end;
    size_t part = length < room ? length : room;
    memcpy(last->bytes + last->end, data, part);
    last->end += (uint32_t)part;
    c->queued += (uint32_t)part;
    data += part;
    length -= part;
  }
  if (length == 0) return 0;
  // Sizes that leave no gap in malloc's bins: a whole number of 4-KiB pages, header included.
  size_t capacity = ((length + sizeof(chunk) + 4095) & ~(size_t)4095) - sizeof(chunk);
  chunk *fresh = malloc(sizeof(chunk) + capacity);
  if (fresh == NULL) return -ENOMEM;
  fresh->next = NULL;
  fresh->last = fresh;
  fresh->start = 0;
  fresh->end = (uint32_t)length;
  fresh->capacity = (uint32_t)capacity;
  memcpy(fresh->bytes, data, length);
  if (last != NULL) {
    last->next = fresh;
    c->queue->last = fresh;
  } else {
    c->queue = fresh;
  }
  c->queued += (uint32_t)length;
  return 0;
}

static inline __attribute__((always_inline)) ssize_t
send_pieces(int descriptor, struct iovec *pieces, size_t count) {
  ssize_t sent;
  do {
    sent = count == 1 ? send(descriptor, pieces->iov_base, pieces->iov_len, MSG_NOSIGNAL)
                      : sendmsg(descriptor,
                                &(struct msghdr){.msg_iov = pieces, .msg_iovlen = count},
                                MSG_NOSIGNAL);
    if (sent < 0 && errno == ENOTSOCK) sent = writev(descriptor, pieces, (int)count); // a pipe
  } while (sent < 0 && errno == EINTR);
  if (sent >= 0) return sent;
  return errno == EAGAIN || errno == ENOBUFS ? 0 : -errno;
}

// Sends what is queued. Returns 0 or a negative errno value.
static int queue_send(connection *c) {
  while (c->queued > 0) {
    struct iovec pieces[GATHER_MAX];
    size_t count = 0, bytes = 0;
    for (chunk *k = c->queue; k != NULL && count < GATHER_MAX; k = k->next) {
      pieces[count].iov_base = k->bytes + k->start;
      pieces[count].iov_len = k->end - k->start;
      bytes += pieces[count++].iov_len;
    }
    ssize_t sent = send_pieces(descriptor_of(c), pieces, count);
    if (sent < 0) return (int)sent;
    queue_advance(c, (size_t)sent);
    if ((size_t)sent < bytes) return 0;
  }
  return 0;
}

static void on_connected(aloft__loop *loop, connection *c, int status) {
  int error = socket_error(descriptor_of(c));
  if (error != 0 || status < 0) {
    failed(loop, c, error != 0 ? error : status);
    return;
  }
  c->state = SLOT_OPEN;
  c->reading = 1;
  aloft__interest_update(c);
  event_add(loop, ALOFT__EVENT_CONNECTED, c->slot);
}

static void on_writable(aloft__loop *loop, connection *c) {
  uint32_t before = c->queued;
  int status = queue_send(c);
  if (status < 0) {
    broke(loop, c, status, before);
    return;
  }
  if (c->queued == before) return;
  aloft__interest_update(c);
  event_add(loop, ALOFT__EVENT_PROGRESS, c->slot)->length = before - c->queued;
}

static inline __attribute__((always_inline)) void on_readable(aloft__loop *loop, connection *c) {
  uint8_t *into = loop->arena + loop->arena_used;
  const uint32_t most = MIN(loop->options.read_bytes, loop->batch_bytes);
  ssize_t got;
  do {
    got = recv(descriptor_of(c), into, most, 0);
    if (got < 0 && errno == ENOTSOCK) got = read(descriptor_of(c), into, most);
  } while (got < 0 && errno == EINTR);
  if (got > 0) {
    aloft__event *event = event_add(loop, ALOFT__EVENT_DATA, c->slot);
    event->data = into;
    event->length = (uint32_t)got;
    // The next message starts on a line of its own; 16 bytes keep loads aligned.
    loop->arena_used += ((uint32_t)got + 15u) & ~15u;
    // That was the last, and reads may pause from here on.
    if (c->ended == INPUT_BROKEN && !unread(c)) failed(loop, c, (int)c->error);
  } else if (c->ended == INPUT_BROKEN) {
    // Asking for the error has cleared it, and what reads like an end is none.
    failed(loop, c, (int)c->error);
  } else if (got == 0) {
    c->ended = INPUT_ENDED;
    event_add(loop, ALOFT__EVENT_END, c->slot);
  } else if (errno != EAGAIN) {
    failed(loop, c, -errno);
  }
}

void aloft__on_ready(uv_poll_t *handle, int status, int events) {
  connection *c = (connection *)handle;
  aloft__loop *loop = loop_of(c);
  // Room for all that this call can add, so that no flush happens halfway.
  if (loop->event_count + 3 > loop->options.events_max || loop->arena_used >= loop->batch_bytes) {
    aloft__flush(loop, 0);
    aloft__urgent_serve(loop);
    if (c->state == SLOT_CLOSING) return;
  }
  if (c->state == SLOT_CONNECTING) {
    on_connected(loop, c, status);
    return;
  }
  if (status < 0) {
    // libuv saw an error and has stopped the handle. What had arrived before can still be read.
    c->interest = c->watched = 0;
    int error = socket_error(descriptor_of(c));
    if (c->state == SLOT_LINGERING) {
      aloft__connection_close(loop, c, 0);
    } else {
      broke(loop, c, error != 0 ? error : -ECONNRESET, c->queued);
    }
    return;
  }
  if (c->state == SLOT_LINGERING) {
    if (aloft__linger_read(loop, c)) aloft__connection_close(loop, c, 0);
    return;
  }
  if (events & UV_PRIORITIZED) {
    // Both sides have ended, or somebody does send urgent data; it would be told for ever.
    c->unwatched = 1;
    aloft__interest_update(c);
    return;
  }
  if ((events & UV_WRITABLE) && c->queued > 0) on_writable(loop, c);
  if (!(events & UV_READABLE) || !c->reading) return;
  if (c->dropping) {
    if (c->ended == INPUT_OPEN && aloft__linger_read(loop, c)) {
      c->ended = INPUT_ENDED;
      aloft__interest_update(c);
    }
  } else if (c->ended == INPUT_OPEN || c->ended == INPUT_BROKEN) {
    on_readable(loop, c);
  }
}

int aloft__open(aloft__loop *loop, int descriptor, uint8_t state, uint32_t *slot) {
  if (descriptor >= DESCRIPTOR_TABLE_NEARLY_FULL && loop->table_steps < table_steps(descriptor)) {
    loop->table_steps = table_steps(descriptor);
    const aloft__options *options = &loop->options;
    uint32_t most = options->connections_open ? options->open_max : options->connections_max;
    uint64_t all = (uint64_t)descriptor + most;
    int is_partial = loop->table_steps == 1 && all > DESCRIPTOR_TABLE_FIRST;
    aloft__descriptor_table_grow(descriptor, is_partial ? DESCRIPTOR_TABLE_FIRST : all);
  }
  int status;
  connection *c = aloft__slot_take(loop, &status);
  if (c == NULL) return status;
  status = uv_poll_init(loop->uv, &c->poll, descriptor);
  if (status < 0) {
    aloft__slot_give(loop, c);
    return status;
  }
  loop->handles_open++;
  c->poll.data = loop;
  c->state = state;
  c->reading = state == SLOT_OPEN;
  aloft__interest_update(c);
  *slot = c->slot;
  return 0;
}

int aloft__adopt(aloft__loop *loop, int descriptor, uint32_t *slot) {
  int status = aloft__open(loop, descriptor, SLOT_OPEN, slot);
  if (status == 0) aloft__own(descriptor);
  return status;
}

int aloft__connect(aloft__loop *loop, const struct sockaddr *address, socklen_t length,
                   const struct sockaddr *local, socklen_t local_length, uint32_t *slot) {
  int fd = aloft__socket(address->sa_family);
  if (fd < 0) return -errno;
  int on = 1;
  if (address->sa_family != AF_UNIX) setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  int status = 0;
  if (local != NULL) {
    // The port is chosen at connect(), when the whole four-tuple is known: 28,000 a pair.
    setsockopt(fd, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &on, sizeof on);
    if (bind(fd, local, local_length) != 0) status = -errno;
  }
  if (status == 0 && connect(fd, address, length) != 0 && errno != EINPROGRESS) status = -errno;
  if (status == 0) status = aloft__open(loop, fd, SLOT_CONNECTING, slot);
  if (status < 0) aloft__close(fd);
  return status;
}

static void on_connection_closed(uv_handle_t *handle) {
  connection *c = (connection *)handle;
  aloft__loop *loop = loop_of(c);
  aloft__slot_give(loop, c);
  aloft__handle_closed(loop);
}

void aloft__reset_on_close(int descriptor) {
  struct linger now = {.l_onoff = 1, .l_linger = 0};
  setsockopt(descriptor, SOL_SOCKET, SO_LINGER, &now, sizeof now);
}

void aloft__connection_close(aloft__loop *loop, connection *c, int reset) {
  int descriptor = descriptor_of(c);
  if (c->state == SLOT_LINGERING) aloft__linger_end(loop, c);
  c->state = SLOT_CLOSING;
  if (loop->urgent_count > 0) aloft__urgent_remove(loop, c->slot);
  // What is cut off must not look like an orderly end.
  reset = reset || c->queued > 0;
  queue_free(c);
  if (reset) aloft__reset_on_close(descriptor);
  // libuv has let go of the descriptor when uv_close returns; of the handle, in the callback.
  uv_close((uv_handle_t *)&c->poll, on_connection_closed);
  aloft__close(descriptor);
}

// Queues what is left of the chain after its first `sent` bytes.
static int chain_queue(connection *c, const aloft__operation *all, uint32_t at, size_t sent) {
  for (; at != ALOFT__NO_SEGMENT; at = all[at].next) {
    size_t length = all[at].length;
    if (sent >= length) {
      sent -= length;
      continue;
    }
    int status = queue_append(c, all[at].data + sent, length - sent);
    if (status < 0) return status;
    sent = 0;
  }
  return 0;
}

// Try first, queue what is left. Returns the bytes added to the queue, or a negative errno value.
static inline __attribute__((always_inline)) int64_t
operation_write(connection *c, const aloft__operation *all, uint32_t at) {
  if (c->state != SLOT_OPEN) return -ENOTCONN;
  if (c->ended == INPUT_BROKEN) return 0; // FAILED follows
  size_t sent = 0;
  uint32_t before = c->queued;
  if (before == 0) {
    uint32_t from = at;
    for (;;) {
      struct iovec pieces[GATHER_MAX];
      size_t count = 0, bytes = 0;
      for (; from != ALOFT__NO_SEGMENT && count < GATHER_MAX; from = all[from].next) {
        pieces[count].iov_base = (void *)(uintptr_t)all[from].data;
        pieces[count].iov_len = all[from].length;
        bytes += pieces[count++].iov_len;
      }
      ssize_t now = send_pieces(descriptor_of(c), pieces, count);
      if (now < 0) return has_unread(c, (int)now) ? 0 : now;
      sent += (size_t)now;
      if ((size_t)now < bytes) break;
      if (from == ALOFT__NO_SEGMENT) return 0;
    }
  }
  int status = chain_queue(c, all, at, sent);
  if (status < 0) return status;
  aloft__interest_update(c);
  return c->queued - before;
}

static int64_t operation_end(connection *c) {
  if (c->state != SLOT_OPEN) return -ENOTCONN;
  if (c->ended == INPUT_BROKEN || shutdown(descriptor_of(c), SHUT_WR) == 0) return 0;
  // A peer's reset shows here as ENOTCONN; the socket knows better.
  int status = -errno, error = socket_error(descriptor_of(c));
  if (error != 0) status = error;
  return has_unread(c, status) ? 0 : status;
}

// Answers how many bytes are queued still; they are sent before it is closed. What comes meanwhile
// is read, for nobody: a peer that isn't read from may not read, either.
static int64_t operation_close(aloft__loop *loop, connection *c, uint8_t trailer) {
  if (c->state != SLOT_OPEN && c->state != SLOT_CONNECTING) return 0;
  if (c->queued > 0) {
    c->reading = c->dropping = 1;
    aloft__interest_update(c);
    return c->queued;
  }
  if (c->state == SLOT_OPEN && c->ended == INPUT_OPEN) {
    aloft__linger(loop, c, trailer);
  } else {
    aloft__connection_close(loop, c, 0);
  }
  return 0;
}

// Carries out the operations from `first` to before `end`, each with system calls of its own.
static inline __attribute__((always_inline)) uint32_t
submit_each(aloft__loop *loop, aloft__operation *operations, uint32_t first, uint32_t end) {
  uint32_t results = 0;
  for (uint32_t i = first; i < end; i++) {
    aloft__operation *op = &operations[i];
    if (op->kind == ALOFT__OP_SEGMENT) continue;
    connection *c = slot_at(loop, op->slot);
    op->result = 0;
    switch (op->kind) {
    case ALOFT__OP_WRITE: op->result = operation_write(c, operations, i); break;
    case ALOFT__OP_END: op->result = operation_end(c); break;
    case ALOFT__OP_CLOSE: op->result = operation_close(loop, c, op->trailer); break;
    case ALOFT__OP_DROP:
    case ALOFT__OP_RESET:
      if (c->state == SLOT_OPEN || c->state == SLOT_CONNECTING) {
        aloft__connection_close(loop, c, op->kind == ALOFT__OP_RESET);
      }
      break;
    case ALOFT__OP_PAUSE:
    case ALOFT__OP_RESUME:
      if (c->state != SLOT_OPEN || c->dropping) break;
      c->reading = op->kind == ALOFT__OP_RESUME;
      aloft__interest_update(c);
      break;
    }
    results += op->result != 0;
  }
  return results;
}

// Four pieces for each send, on average.
#define BATCH_PIECES_MAX (4 * URING_SENDS_MAX)
// Beside copying more than this, a system call costs nothing.
#define BATCH_SEND_BYTES_MAX (1u << 20)

// Consecutive writes to different connections that have nothing queued.
typedef struct send_batch {
  uint32_t count, pieces_used;
  struct {
    connection *connection;
    uint32_t operation, bytes;
  } writes[URING_SENDS_MAX];
  uring_send sends[URING_SENDS_MAX];
  struct iovec pieces[BATCH_PIECES_MAX];
} send_batch;

// 0 if the operation can't be part of the batch.
static int batch_add(aloft__loop *loop, send_batch *batch, const aloft__operation *all,
                     uint32_t at) {
  if (all[at].kind == ALOFT__OP_SEGMENT) return 1;
  if (all[at].kind != ALOFT__OP_WRITE || batch->count == URING_SENDS_MAX) return 0;
  connection *c = slot_at(loop, all[at].slot);
  if (c->state != SLOT_OPEN || c->ended == INPUT_BROKEN || c->queued > 0 || c->batched) return 0;
  struct iovec *pieces = batch->pieces + batch->pieces_used;
  size_t count = 0, bytes = 0;
  for (uint32_t from = at; from != ALOFT__NO_SEGMENT; from = all[from].next) {
    if (batch->pieces_used + count == BATCH_PIECES_MAX) return 0;
    pieces[count].iov_base = (void *)(uintptr_t)all[from].data;
    pieces[count].iov_len = all[from].length;
    bytes += pieces[count++].iov_len;
  }
  if (bytes > BATCH_SEND_BYTES_MAX) return 0;
  c->batched = 1;
  batch->pieces_used += (uint32_t)count;
  batch->writes[batch->count].connection = c;
  batch->writes[batch->count].operation = at;
  batch->writes[batch->count].bytes = (uint32_t)bytes;
  batch->sends[batch->count++] = (uring_send){
      .message = {.msg_iov = pieces, .msg_iovlen = count},
      .descriptor = descriptor_of(c),
      .result = -ECANCELED,
  };
  return 1;
}

// As `operation_write`, after the ring has sent only a part, or has failed.
static int64_t write_rest(connection *c, const aloft__operation *all, uint32_t at, int sent) {
  switch (-sent) {
  // Nothing was sent, and these say nothing against the connection.
  case ECANCELED:
  case EAGAIN:
  case EINTR:
  case ENOBUFS:
  case ENOMEM:
  case ENOTSOCK: return operation_write(c, all, at);
  }
  if (sent < 0) return has_unread(c, sent) ? 0 : sent;
  int status = chain_queue(c, all, at, (size_t)sent);
  if (status < 0) return status;
  aloft__interest_update(c);
  return c->queued;
}

static uint32_t batch_send(aloft__loop *loop, send_batch *batch, aloft__operation *all) {
  if (batch->count >= URING_SENDS_MIN && aloft__uring_open(&loop->uring)) {
    aloft__uring_send(&loop->uring, batch->sends, batch->count);
  }
  uint32_t results = 0;
  for (uint32_t i = 0; i < batch->count; i++) {
    connection *c = batch->writes[i].connection;
    uint32_t at = batch->writes[i].operation;
    int sent = batch->sends[i].result;
    c->batched = 0;
    all[at].result = sent == (int)batch->writes[i].bytes ? 0 : write_rest(c, all, at, sent);
    results += all[at].result != 0;
  }
  return results;
}

// Any other operation ends a batch, so that all take effect in their order.
static __attribute__((noinline)) uint32_t
submit_batches(aloft__loop *loop, aloft__operation *operations, uint32_t count) {
  uint32_t results = 0;
  for (uint32_t at = 0; at < count;) {
    send_batch batch;
    batch.count = 0;
    batch.pieces_used = 0;
    while (at < count && batch_add(loop, &batch, operations, at)) at++;
    if (batch.count > 0) {
      results += batch_send(loop, &batch, operations);
    } else if (at < count) {
      results += submit_each(loop, operations, at, at + 1);
      at++;
    }
  }
  return results;
}

uint32_t aloft__submit(aloft__loop *loop, aloft__operation *operations, uint32_t count) {
  if (count >= URING_SENDS_MIN && loop->uring.state != URING_OFF) {
    return submit_batches(loop, operations, count);
  }
  return submit_each(loop, operations, 0, count);
}

int aloft__connection_name(aloft__loop *loop, uint32_t slot, int peer,
                           struct sockaddr_storage *name, socklen_t *length) {
  connection *c = slot_at(loop, slot);
  // The descriptor's number may be another connection's by now.
  if (c->state != SLOT_OPEN && c->state != SLOT_CONNECTING) return -ENOTCONN;
  *length = sizeof *name;
  int status = peer ? getpeername(descriptor_of(c), (struct sockaddr *)name, length)
                    : getsockname(descriptor_of(c), (struct sockaddr *)name, length);
  // After a reset only this option still knows the peer. It wants the address's exact length.
  if (status != 0 && peer && c->state == SLOT_OPEN &&
      getsockname(descriptor_of(c), (struct sockaddr *)name, length) == 0) {
    status = getsockopt(descriptor_of(c), SOL_SOCKET, SO_PEERNAME, name, length);
  }
  return status == 0 ? 0 : -errno;
}

int aloft__connection_has_unread(aloft__loop *loop, uint32_t slot) {
  connection *c = slot_at(loop, slot);
  return c->state == SLOT_OPEN && unread(c);
}

void aloft__set_option(aloft__loop *loop, uint32_t slot, int level, int name, int value) {
  connection *c = slot_at(loop, slot);
  if (c->state != SLOT_OPEN && c->state != SLOT_CONNECTING) return;
  // The priority is the loop's alone: in the network's queues, bulk data would get it, too.
  if (level == SOL_SOCKET && name == SO_PRIORITY) {
    aloft__urgent_add(loop, slot);
    return;
  }
  (void)setsockopt(descriptor_of(c), level, name, &value, sizeof value);
}

void aloft__keep_alive(int descriptor, uint16_t seconds) {
  int is_on = seconds > 0, interval = seconds, probes = 3;
  if (is_on) {
    // A Unix-domain socket has no such options.
    if (setsockopt(descriptor, IPPROTO_TCP, TCP_KEEPIDLE, &interval, sizeof interval) != 0) return;
    (void)setsockopt(descriptor, IPPROTO_TCP, TCP_KEEPINTVL, &interval, sizeof interval);
    (void)setsockopt(descriptor, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof probes);
  }
  (void)setsockopt(descriptor, SOL_SOCKET, SO_KEEPALIVE, &is_on, sizeof is_on);
}

void aloft__connection_keep_alive(aloft__loop *loop, uint32_t slot, uint16_t seconds) {
  connection *c = slot_at(loop, slot);
  if (c->state != SLOT_OPEN && c->state != SLOT_CONNECTING) return;
  aloft__keep_alive(descriptor_of(c), seconds);
}

int64_t aloft__connection_taken(aloft__loop *loop, uint32_t slot) {
  connection *c = slot_at(loop, slot);
  if (c->state != SLOT_OPEN) return -ENOTCONN;
  struct tcp_info info;
  socklen_t length = sizeof info;
  if (getsockopt(descriptor_of(c), IPPROTO_TCP, TCP_INFO, &info, &length) != 0) return -errno;
  // A closed window is asked after without data; what gets lost is sent again and not answered.
  uint32_t sent = info.tcpi_last_data_sent, heard = info.tcpi_last_ack_recv;
  return sent > heard ? sent : heard;
}

int aloft__connection_unsent(aloft__loop *loop, uint32_t slot) {
  connection *c = slot_at(loop, slot);
  if (c->state != SLOT_OPEN) return -ENOTCONN;
  int bytes = 0;
  if (ioctl(descriptor_of(c), SIOCOUTQNSD, &bytes) == 0) return bytes;
  // A Unix-domain socket lacks that request, and has only the one queue.
  return ioctl(descriptor_of(c), SIOCOUTQ, &bytes) == 0 ? bytes : -errno;
}
