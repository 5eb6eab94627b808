// `open-redis PORT`: the generator of open_loop.h for redis with replicas. Each connection sends
// the SETs that are due, and one WAIT for all of them. Redis refuses nothing, so writes queue here
// without a time-out, and each one that is acknowledged counts, however late.
#include <poll.h>

#include "open_loop.h"
#include "peer_writers.h"

static const char wait_command[] = "*3\r\n$4\r\nWAIT\r\n$1\r\n1\r\n$5\r\n10000\r\n";
static const char set_reply[] = "+OK\r\n";
enum { SET_REPLY = sizeof set_reply - 1, WAIT_REPLY = sizeof ":1\r\n" - 1, SET_HEAD_MAX = 64 };

typedef struct batch {
  size_t count, received;
  uint64_t due_at[OPEN_WINDOW];
  char replies[OPEN_WINDOW * SET_REPLY + WAIT_REPLY];
} batch;

static struct pollfd sockets[OPEN_CLIENTS];
static batch batches[OPEN_CLIENTS];

static void send_due(int socket, batch *batch, uint64_t now) {
  static char bytes[OPEN_WINDOW * (SET_HEAD_MAX + OPEN_BYTES + 2) + sizeof wait_command];
  char *end = bytes;
  while (batch->count < OPEN_WINDOW) {
    uint64_t due_at = step.rate == 0 ? now : open_due_at(step.offered);
    if (due_at > now) break;
    end += snprintf(end, SET_HEAD_MAX, "*3\r\n$3\r\nSET\r\n$32\r\n%032u\r\n$%d\r\n",
                    (unsigned)(step.offered % OPEN_KEYS), OPEN_BYTES);
    memset(end, 'x', OPEN_BYTES);
    end = mempcpy(end + OPEN_BYTES, "\r\n", 2);
    batch->due_at[batch->count++] = due_at;
    step.offered++;
    step.under_way++;
  }
  if (batch->count == 0) return;
  end = stpcpy(end, wait_command);
  peer_send_all(socket, bytes, (size_t)(end - bytes));
}

static void receive(int socket, batch *batch) {
  size_t length = batch->count * SET_REPLY + WAIT_REPLY;
  ssize_t got = recv(socket, batch->replies + batch->received, length - batch->received, 0);
  if (got <= 0) peer_fail("redis has closed");
  batch->received += (size_t)got;
  if (batch->received < length) return;
  const char *replicas = batch->replies + length - WAIT_REPLY;
  uint64_t now = peer_now();
  for (size_t at = 0; at < batch->count; at++) {
    if (replicas[0] != ':' || memcmp(batch->replies + at * SET_REPLY, set_reply, SET_REPLY) != 0)
      peer_fail("redis answers with an error");
    open_answered(replicas[1] == '0' ? OPEN_UNCERTAIN : OPEN_DONE, batch->due_at[at], now);
  }
  batch->count = 0;
  batch->received = 0;
}

static void run(void) {
  for (uint64_t now = peer_now(); !open_is_over(now); now = peer_now()) {
    for (int at = 0; at < OPEN_CLIENTS && now < step.ends; at++)
      if (batches[at].count == 0) send_due(sockets[at].fd, &batches[at], now);
    if (poll(sockets, OPEN_CLIENTS, 1) <= 0) continue;
    for (int at = 0; at < OPEN_CLIENTS; at++)
      if (sockets[at].revents != 0) receive(sockets[at].fd, &batches[at]);
  }
  uint64_t due = (step.ends - step.began) * step.rate / 1000000000u;
  if (due > step.offered) step.backlog = due - step.offered;
  step.offered += step.backlog;
}

int main(int count, char **words) {
  if (count != 2) peer_fail("usage: open-redis PORT");
  for (int at = 0; at < OPEN_CLIENTS; at++) {
    struct timeval limit = {.tv_sec = OPEN_DRAIN_S};
    sockets[at] = (struct pollfd){.fd = peer_connect((unsigned)atoi(words[1])), .events = POLLIN};
    if (sockets[at].fd < 0) peer_fail("redis takes no connection");
    setsockopt(sockets[at].fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
  }
  open_offer_as_told(run);
  return 0;
}
