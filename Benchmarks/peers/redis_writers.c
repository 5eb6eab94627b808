// Writers of a redis server with replicas, each of which writes a new key when the last one has
// been acknowledged. They are spread over four connections, as over four servers of a program. Each
// connection sends the SETs of its writers together, and one WAIT until a replica has them too.
#include "peer_writers.h"

enum { BATCHES = 4, REPLIES_MAX = WRITERS_MAX * 5 + 256 };

typedef struct batch {
  int socket;
  uint64_t asked;
  size_t writes, length;
  char replies[REPLIES_MAX];
} batch;

static unsigned port;
static uint64_t keys;

static void ask(batch *batch, size_t writes, size_t bytes, int replicas, int timeout_ms) {
  static char request[WRITERS_MAX * (BYTES_MAX + 64) + 64];
  char *end = request, number[16];
  batch->asked = peer_now();
  batch->writes = writes;
  batch->length = 0;
  while (writes-- > 0) {
    end += sprintf(end, "*3\r\n$3\r\nSET\r\n$24\r\nsession-%016llu\r\n$%zu\r\n",
                   (unsigned long long)keys++, bytes);
    end = stpcpy((char *)memset(end, 'x', bytes) + bytes, "\r\n");
  }
  int digits = snprintf(number, sizeof number, "%d", timeout_ms);
  end += sprintf(end, "*3\r\n$4\r\nWAIT\r\n$1\r\n%d\r\n$%d\r\n%s\r\n", replicas, digits, number);
  if (send(batch->socket, request, (size_t)(end - request), MSG_NOSIGNAL) != end - request)
    peer_fail("redis takes no request");
}

// How many replicas have the writes: -1 while the answers aren't all there, -2 for an error.
static int answered(batch *batch) {
  ssize_t got = recv(batch->socket, batch->replies + batch->length,
                     REPLIES_MAX - 1 - batch->length, 0);
  if (got <= 0) peer_fail("redis has closed");
  batch->length += (size_t)got;
  batch->replies[batch->length] = 0;
  if (strchr(batch->replies, '-')) return -2;
  char *count = strchr(batch->replies, ':');
  return count && strchr(count, '\n') ? atoi(count + 1) : -1;
}

static void find_server(unsigned at, int replicas) {
  port = at;
  uint64_t limit = peer_now() + READY_S * 1000000000ull;
  struct timespec pause = {0, 50000000};
  static batch probe;
  for (probe.socket = -1; peer_now() < limit; nanosleep(&pause, NULL)) {
    if (probe.socket < 0) probe.socket = peer_connect(port);
    if (probe.socket < 0) continue;
    ask(&probe, 1, 8, replicas, 500);
    int count;
    while ((count = answered(&probe)) == -1) {}
    if (count < replicas) continue;
    close(probe.socket);
    printf("did replicas %d\n", count);
    return;
  }
  peer_fail("redis has no replicas");
}

static void ask_more(batch *batch, size_t writes, size_t bytes, uint64_t *left) {
  if (writes > *left) writes = *left;
  *left -= writes;
  if (writes > 0) ask(batch, writes, bytes, 1, 10000);
}

static void create(peer_round *round) {
  static batch all[BATCHES];
  struct epoll_event events[BATCHES];
  uint64_t left = round->count, done = 0;
  int poll = epoll_create1(EPOLL_CLOEXEC);
  if (poll < 0) peer_fail("no epoll");
  for (unsigned i = 0; i < BATCHES; i++) {
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = &all[i]};
    if ((all[i].socket = peer_connect(port)) < 0) peer_fail("redis takes no connection");
    epoll_ctl(poll, EPOLL_CTL_ADD, all[i].socket, &event);
  }
  uint64_t begin = peer_now();
  for (unsigned i = 0; i < BATCHES; i++)
    ask_more(&all[i], (round->writers + i) / BATCHES, round->bytes, &left);
  while (done < round->count) {
    int ready = epoll_wait(poll, events, BATCHES, 30000);
    if (ready == 0 || (ready < 0 && errno != EINTR)) peer_fail("redis doesn't answer");
    for (int i = 0; i < ready; i++) {
      batch *batch = events[i].data.ptr;
      int replicas = answered(batch);
      if (replicas == -1) continue;
      if (replicas == -2) peer_fail(strchr(batch->replies, '-'));
      uint64_t taken = peer_now() - batch->asked;
      for (size_t write = 0; write < batch->writes; write++) round->times[done++] = taken;
      if (replicas < 1) round->lost += batch->writes;
      ask_more(batch, batch->writes, round->bytes, &left);
    }
  }
  round->taken = peer_now() - begin;
  for (unsigned i = 0; i < BATCHES; i++) close(all[i].socket);
  close(poll);
}

int main(void) { return peer_write_as_told(find_server, create); }
