// What Benchmarks/login-server does, as a plain HTTP server on epoll that keeps its logins in
// redis. `redis-logins PORT` uses the master at that port, says `ready` and its own port, and ends
// with its standard input.
//
// Reads and writes have a pipeline each, and a batch of writes has one WAIT. An update reads, and
// then writes by a script if nobody else has meanwhile. A read doesn't renew the login's time-out,
// which would make it a write. Requests are parsed by picohttpparser, as H2O's are.
#include <hiredis/hiredis.h>
#include <signal.h>
#include <strings.h>
#include <sys/random.h>

#include "peer_logins.h"

enum { SOCKETS_MAX = 1 << 15, EVENTS_MAX = 256, REQUEST_BYTES = 4096, FIELDS_MAX = 100 };

// H2O's library exports the parser, but Debian doesn't install its header.
typedef struct field {
  const char *name;
  size_t name_length;
  const char *value;
  size_t value_length;
} field;
// Returns the head's length, -1 for a malformed one, and -2 for an incomplete one.
int phr_parse_request(const char *bytes, size_t length, const char **method, size_t *method_length,
                      const char **target, size_t *target_length, int *minor_version, field *fields,
                      size_t *fields_count, size_t length_before);

typedef enum request_kind { NONE, LOG_IN, READ, UPDATE, CONFLICT } request_kind;

// A ring of sockets, each with one request: those before `sent` are with redis.
typedef struct pipeline {
  redisContext *redis;
  uint64_t first, replied, sent, end;
  int sockets[SOCKETS_MAX];
} pipeline;

static struct client {
  request_kind kind;
  char cookie[COOKIE_BYTES], state[STATE_BYTES];
} clients[SOCKETS_MAX];
static pipeline reads, writes;
static int poller;
static char script[41], date[32];

static const char replace[] =
  "if redis.call('GET', KEYS[1]) == ARGV[1] then "
  "return redis.call('SET', KEYS[1], ARGV[2], 'KEEPTTL') end";

static void respond(int fd, const char *status, const char *body, size_t length) {
  char out[512], *end = stpcpy(stpcpy(out, "HTTP/1.1 "), status);
  end = stpcpy(stpcpy(end, "\r\ndate: "), date);
  end += sprintf(end, "\r\ncontent-length: %zu\r\n\r\n", length);
  end = mempcpy(end, body, length);
  send(fd, out, (size_t)(end - out), MSG_NOSIGNAL);
  clients[fd].kind = NONE;
}

static void enqueue(pipeline *line, int fd, int count, const char **words, const size_t *lengths) {
  line->sockets[line->end++ % SOCKETS_MAX] = fd;
  redisAppendCommandArgv(line->redis, count, words, lengths);
}

static void get(int fd, request_kind kind) {
  clients[fd].kind = kind;
  enqueue(&reads, fd, 2, (const char *[]){"GET", clients[fd].cookie}, (size_t[]){3, ID_BYTES});
}

static void log_in(int fd, const char *user) {
  struct client *c = &clients[fd];
  unsigned long long id[2];
  if (getrandom(id, sizeof id, 0) != sizeof id) peer_fail("no random bytes");
  sprintf(c->cookie, "%016llx%016llx", id[0], id[1]);
  memcpy(c->cookie + ID_BYTES, user, USER_BYTES);
  login_state(c->state, user);
  c->kind = LOG_IN;
  enqueue(&writes, fd, 5, (const char *[]){"SET", c->cookie, c->state, "EX", "1209600"},
          (size_t[]){3, ID_BYTES, STATE_BYTES, 2, 7});
}

static bool is_named(const field *f, const char *name) {
  return f->name_length == strlen(name) && strncasecmp(f->name, name, f->name_length) == 0;
}

// The value of the cookie `sid` in a field, if it has the right length.
static const char *find_cookie(const field *f) {
  for (const char *pair = f->value, *last = pair + f->value_length, *end; pair < last;
       pair = end + 1) {
    if ((end = memchr(pair, ';', (size_t)(last - pair))) == NULL) end = last;
    while (pair < end && *pair == ' ') pair++;
    if (end - pair == 4 + COOKIE_BYTES && memcmp(pair, "sid=", 4) == 0) return pair + 4;
  }
  return NULL;
}

// A request comes in one short write, which loopback doesn't cut, and has no body.
static void serve(int fd) {
  static char in[REQUEST_BYTES];
  ssize_t got = recv(fd, in, sizeof in, 0);
  if (got < 0 && errno == EAGAIN) return;
  if (clients[fd].kind != NONE) peer_fail("a client hasn't waited for its answer");
  if (got <= 0) return (void)close(fd);
  const char *method, *target, *cookie = NULL;
  size_t method_length, target_length, count = FIELDS_MAX, hosts = 0;
  field fields[FIELDS_MAX];
  int version, length = phr_parse_request(in, (size_t)got, &method, &method_length, &target,
                                          &target_length, &version, fields, &count, 0);
  if (length == -1) return respond(fd, "400 Bad Request", "", 0);
  if (length != got) peer_fail("a request is cut, or has a body");
  for (const field *f = fields; f < fields + count; f++) {
    hosts += is_named(f, "host");
    if (cookie == NULL && is_named(f, "cookie")) cookie = find_cookie(f);
  }
  if (hosts != 1) return respond(fd, "400 Bad Request", "", 0);
  if (target_length == 7 + USER_BYTES && memcmp(target, "/login?", 7) == 0)
    return log_in(fd, target + 7);
  if (cookie == NULL) return respond(fd, "401 Unauthorized", "", 0);
  memcpy(clients[fd].cookie, cookie, COOKIE_BYTES);
  get(fd, method_length == 3 && memcmp(method, "GET", 3) == 0 ? READ : UPDATE);
}

static void was_read(const redisReply *reply) {
  int fd = reads.sockets[reads.first++ % SOCKETS_MAX];
  struct client *c = &clients[fd];
  if (reply->len != STATE_BYTES || memcmp(reply->str, c->cookie + ID_BYTES, USER_BYTES) != 0)
    return respond(fd, "401 Unauthorized", "", 0);
  if (c->kind == READ) return respond(fd, "200 OK", reply->str, STATE_BYTES);
  memcpy(c->state, reply->str, STATE_BYTES);
  c->state[STATE_BYTES - 1] += 1;
  enqueue(&writes, fd, 6, (const char *[]){"EVALSHA", script, "1", c->cookie, reply->str, c->state},
          (size_t[]){7, 40, 1, ID_BYTES, STATE_BYTES, STATE_BYTES});
}

// Only the reply to WAIT is a number.
static void was_written(const redisReply *reply) {
  if (reply->type != REDIS_REPLY_INTEGER) {
    int fd = writes.sockets[writes.replied++ % SOCKETS_MAX];
    if (reply->type == REDIS_REPLY_NIL) clients[fd].kind = CONFLICT;
    return;
  }
  while (writes.first < writes.sent) {
    int fd = writes.sockets[writes.first++ % SOCKETS_MAX];
    struct client *c = &clients[fd];
    if (c->kind == CONFLICT) get(fd, UPDATE);
    else if (reply->integer < 1) respond(fd, "503 Service Unavailable", "", 0);
    else if (c->kind == LOG_IN) respond(fd, "200 OK", c->cookie, COOKIE_BYTES);
    else respond(fd, "200 OK", c->state, STATE_BYTES);
  }
}

static void take_replies(pipeline *line, void (*take)(const redisReply *)) {
  if (redisBufferRead(line->redis) != REDIS_OK) peer_fail("redis has closed");
  for (void *next; redisGetReplyFromReader(line->redis, &next) == REDIS_OK && next != NULL;) {
    redisReply *reply = next;
    if (reply->type == REDIS_REPLY_ERROR) peer_fail(reply->str);
    take(reply);
    freeReplyObject(reply);
  }
}

static void send_requests(pipeline *line) {
  line->sent = line->end;
  for (int is_done = 0; !is_done && redisBufferWrite(line->redis, &is_done) == REDIS_OK;) {}
}

static void watch(int fd) {
  struct epoll_event event = {.events = EPOLLIN, .data.fd = fd};
  if (fd >= SOCKETS_MAX || epoll_ctl(poller, EPOLL_CTL_ADD, fd, &event) != 0)
    peer_fail("no place in epoll");
}

static void connect_to_redis(int port) {
  watch((reads.redis = redisConnect("127.0.0.1", port))->fd);
  watch((writes.redis = redisConnect("127.0.0.1", port))->fd);
  redisReply *reply = redisCommand(writes.redis, "SCRIPT LOAD %s", replace);
  if (reply == NULL || reply->len != sizeof script - 1) peer_fail("redis takes no script");
  strcpy(script, reply->str);
  freeReplyObject(reply);
}

int main(int count, char **words) {
  if (count != 2) peer_fail("wants PORT");
  signal(SIGPIPE, SIG_IGN);
  poller = epoll_create1(0);
  connect_to_redis(atoi(words[1]));
  int listener = peer_listen();
  watch(listener);
  watch(STDIN_FILENO);
  for (time_t dated = 0;;) {
    struct epoll_event events[EVENTS_MAX];
    int ready = epoll_wait(poller, events, EVENTS_MAX, -1);
    time_t now = time(NULL);
    if (now != dated) strftime(date, sizeof date, "%a, %d %b %Y %T GMT", gmtime(&now));
    dated = now;
    for (int i = 0; i < ready; i++) {
      int fd = events[i].data.fd;
      if (fd == STDIN_FILENO) return 0;
      else if (fd == reads.redis->fd) take_replies(&reads, was_read);
      else if (fd == writes.redis->fd) take_replies(&writes, was_written);
      else if (fd != listener) serve(fd);
      else while ((fd = accept4(listener, NULL, NULL, SOCK_NONBLOCK)) >= 0) watch(fd);
    }
    send_requests(&reads);
    if (writes.first == writes.sent && writes.sent < writes.end) {
      redisAppendCommand(writes.redis, "WAIT 1 10000");
      send_requests(&writes);
    }
  }
}
