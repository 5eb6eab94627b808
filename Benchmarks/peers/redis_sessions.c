// What serves the clients of scenario 11-endtoend without Aloft: a plain server on epoll that keeps
// their sessions in redis. `redis-sessions PORT NUMBER` uses the three servers from PORT on, says
// `ready` and its own port, and ends with its standard input.
//
// Reads and writes have a pipeline each, so that no read waits for a replica. Writes go in batches,
// each with one WAIT. When the master dies, server number 2 promotes the replica that has most, at
// once. With the further word `sentinel` it leaves that to Sentinel. Either way all servers poll
// for the new master, which is sooner than Sentinel would announce it.
#include <hiredis/hiredis.h>
#include <signal.h>

#include "../load/clients_wire.h"
#include "peer_writers.h"

enum { SOCKETS_MAX = 1 << 20, ASKS_MAX = 1 << 16, EVENTS_MAX = 256, BURST_BYTES = 32 << 10 };

typedef struct ask {
  int fd;
  uint32_t generation;
  struct wire wire;
} ask;

// A ring of requests: those before `sent` are with redis.
typedef struct pipeline {
  redisContext *redis;
  uint64_t first, sent, end;
  ask asks[ASKS_MAX];
} pipeline;

static struct {
  uint32_t generation;
  char name[NAME_BYTES + 1];
} clients[SOCKETS_MAX];
static pipeline reads, writes;
static int poller, first_port, own_number;
static bool has_sentinel;

// Answers to one client that follow each other are sent together.
static struct {
  int fd;
  size_t length;
  char bytes[BURST_BYTES];
} out;

static void send_out(void) {
  if (out.length > 0) send(out.fd, out.bytes, out.length, MSG_NOSIGNAL);
  out.length = 0;
}

static void answer(pipeline *line, enum answer_code code, const char *state, size_t length) {
  ask *first = &line->asks[line->first++ % ASKS_MAX];
  if (clients[first->fd].generation != first->generation) return;
  if (first->wire.kind == ASK_CREATE) state = clients[first->fd].name, length = NAME_BYTES;
  if (out.fd != first->fd || out.length + FRAME_MAX > BURST_BYTES) send_out();
  out.fd = first->fd;
  first->wire.code = (uint8_t)code;
  first->wire.owner = (uint32_t)own_number;
  uint32_t head = htonl((uint32_t)(sizeof first->wire + length));
  char *end = mempcpy(out.bytes + out.length, &head, sizeof head);
  end = mempcpy(mempcpy(end, &first->wire, sizeof first->wire), state, length);
  out.length = (size_t)(end - out.bytes);
}

static void watch(int fd) {
  struct epoll_event event = {.events = EPOLLIN, .data.fd = fd};
  if (fd >= SOCKETS_MAX || epoll_ctl(poller, EPOLL_CTL_ADD, fd, &event) != 0)
    peer_fail("no place in epoll");
}

// Sends a command on a connection of its own. Returns the number behind `word` in the reply, or -1
// if the word isn't there.
static long long command(int port, const char *text, const char *word) {
  redisContext *redis = redisConnect("127.0.0.1", port);
  redisReply *reply = redis->err ? NULL : redisCommand(redis, text);
  const char *found = reply != NULL && reply->str != NULL ? strstr(reply->str, word) : NULL;
  long long number = found != NULL ? atoll(found + strlen(word)) : -1;
  freeReplyObject(reply);
  redisFree(redis);
  return number;
}

static void find_master(void) {
  uint64_t limit = peer_now() + READY_S * 1000000000ull;
  for (int turn = 0; peer_now() < limit; turn++, usleep(1000)) {
    int port = first_port + turn % 3;
    if (command(port, "INFO replication", "role:master") < 0) continue;
    watch((reads.redis = redisConnect("127.0.0.1", port))->fd);
    watch((writes.redis = redisConnect("127.0.0.1", port))->fd);
    return;
  }
  peer_fail("redis has no master");
}

static void fail_over(void) {
  while (reads.first < reads.end) answer(&reads, ANSWER_REFUSED, "", 0);
  while (writes.first < writes.end) answer(&writes, ANSWER_UNCERTAIN, "", 0);
  send_out();
  writes.sent = writes.end;
  redisFree(reads.redis);
  redisFree(writes.redis);
  if (own_number == 2 && !has_sentinel) {
    bool is_last = command(first_port + 2, "INFO replication", "master_repl_offset:")
      > command(first_port + 1, "INFO replication", "master_repl_offset:");
    char follow[64];
    snprintf(follow, sizeof follow, "REPLICAOF 127.0.0.1 %d", first_port + 1 + is_last);
    command(first_port + 1 + is_last, "REPLICAOF NO ONE", "OK");
    command(first_port + 2 - is_last, follow, "OK");
  }
  find_master();
}

static void request(int fd, struct wire wire, const char *behind, size_t length) {
  static unsigned long long created;
  char *name = clients[fd].name;
  if (wire.kind == ASK_CREATE) sprintf(name, "%016x%016llx", own_number, created++);
  if (wire.kind == ASK_RESUME) memcpy(name, behind, NAME_BYTES);
  bool is_write = wire.kind == ASK_CREATE || wire.kind == ASK_UPDATE;
  pipeline *line = is_write ? &writes : &reads;
  if (line->end - line->first == ASKS_MAX) peer_fail("too many requests are under way");
  line->asks[line->end++ % ASKS_MAX] = (ask){fd, clients[fd].generation, wire};
  const char *words[] = {is_write ? "SET" : "GET", name, behind};
  redisAppendCommandArgv(line->redis, is_write ? 3 : 2, words, (size_t[]){3, NAME_BYTES, length});
}

// A client sends a burst in one short write, which loopback doesn't cut.
static void serve(int fd) {
  static char in[BURST_BYTES];
  ssize_t got = recv(fd, in, sizeof in, 0);
  if (got < 0 && errno == EAGAIN) return;
  if (got <= 0) clients[fd].generation += 1, close(fd);
  for (ssize_t at = 0; at < got;) {
    uint32_t length;
    struct wire wire;
    memcpy(&length, in + at, sizeof length);
    memcpy(&wire, in + at + FRAME_HEAD, sizeof wire);
    length = ntohl(length);
    if (length < sizeof wire || at + FRAME_HEAD + length > got) peer_fail("a request is cut");
    request(fd, wire, in + at + FRAME_HEAD + sizeof wire, length - sizeof wire);
    at += FRAME_HEAD + length;
  }
}

static void take_replies(pipeline *line) {
  if (redisBufferRead(line->redis) != REDIS_OK) return;
  for (void *next; redisGetReplyFromReader(line->redis, &next) == REDIS_OK && next != NULL;) {
    redisReply *reply = next;
    if (reply->type == REDIS_REPLY_ERROR) peer_fail(reply->str);
    if (reply->type == REDIS_REPLY_STRING) answer(line, ANSWER_DONE, reply->str, reply->len);
    if (reply->type == REDIS_REPLY_NIL) answer(line, ANSWER_GONE, "", 0);
    // That of WAIT.
    while (reply->type == REDIS_REPLY_INTEGER && line->first < line->sent)
      answer(line, reply->integer > 0 ? ANSWER_DONE : ANSWER_UNCERTAIN, "", 0);
    freeReplyObject(reply);
  }
  send_out();
}

static void send_requests(pipeline *line) {
  line->sent = line->end;
  for (int is_done = 0; !is_done && redisBufferWrite(line->redis, &is_done) == REDIS_OK;) {}
}

int main(int count, char **words) {
  has_sentinel = count == 4 && strcmp(words[3], "sentinel") == 0;
  if (count != 3 && !has_sentinel) peer_fail("wants PORT NUMBER [sentinel]");
  first_port = atoi(words[1]), own_number = atoi(words[2]);
  signal(SIGPIPE, SIG_IGN);
  poller = epoll_create1(0);
  find_master();
  int listener = peer_listen();
  watch(listener);
  watch(STDIN_FILENO);
  for (;;) {
    struct epoll_event events[EVENTS_MAX];
    int ready = epoll_wait(poller, events, EVENTS_MAX, -1);
    for (int i = 0; i < ready; i++) {
      int fd = events[i].data.fd;
      if (fd == STDIN_FILENO) return 0;
      else if (fd == reads.redis->fd) take_replies(&reads);
      else if (fd == writes.redis->fd) take_replies(&writes);
      else if (fd != listener) serve(fd);
      else while ((fd = accept4(listener, NULL, NULL, SOCK_NONBLOCK)) >= 0) watch(fd);
    }
    send_requests(&reads);
    if (writes.first == writes.sent && writes.sent < writes.end) {
      redisAppendCommand(writes.redis, "WAIT 1 10000");
      send_requests(&writes);
    }
    if (reads.redis->err || writes.redis->err) fail_over();
  }
}
