// Logged-in browsers, for the part `logins` of scenario 11-endtoend. There are as many connections,
// and each browser sends one request at a time. A tenth of the requests change the session.
//
// It says `ready` and answers each line with `did`, then names of figures and their values:
//   users COUNT WINDOW PORT PORT PORT   logs in so many users, of which WINDOW wait at a time
//   run MS                              lets them ask in turn, each at its own server
//   deal MS                             the same, each time at one of the two other servers
//   verify                              reads each session once
#include "peer_logins.h"

enum { PORTS = 3, EVENTS_MAX = 256, WAITS_MAX = 1 << 16, WAIT_STEP_NS = 10000, UPDATE_ONE_IN = 10 };
// What hasn't been answered this long after its turn's end is lost.
static const uint64_t patience_ns = 50000000000;

typedef enum request_kind { LOG_IN, READ, UPDATE, MIXED } request_kind;

typedef struct user {
  unsigned server;  // of its last request
  request_kind kind;
  // Updates that were acknowledged, and refused ones, which may have been applied.
  uint8_t updates, doubts;
  uint64_t asked;
  size_t got;
  char cookie[COOKIE_BYTES + 1], in[512];
} user;

typedef struct connection {
  int fd;
  user *user;  // while that waits
} connection;

// The connections to one server that are free.
typedef struct server {
  connection **idle;  // a ring
  uint64_t first, end;
} server;

static struct {
  int epoll;
  bool deals;
  server servers[PORTS];
  unsigned count, window, waiting;
  user *users, **idle;  // a ring
  uint64_t first, end, answered, refused, mismatched;
  peer_order order;
  uint32_t waits[WAITS_MAX];
} load;

static const char fields[] =
  " HTTP/1.1\r\nHost: shop.example\r\nConnection: keep-alive\r\nUpgrade-Insecure-Requests: 1\r\n"
  "User-Agent: Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) "
  "Chrome/130.0.0.0 Safari/537.36\r\n"
  "Accept: text/html,application/xhtml+xml,application/xml;q=0.9,image/avif,image/webp,"
  "*/*;q=0.8\r\n"
  "Sec-Fetch-Site: same-origin\r\nSec-Fetch-Mode: navigate\r\nSec-Fetch-Dest: document\r\n"
  "Referer: https://shop.example/\r\nAccept-Encoding: gzip, deflate, br\r\n"
  "Accept-Language: en-US,en;q=0.9\r\n"
  "Cookie: theme=dark; visitor=1.1.1234567890.1700000000; "
  "visit=1.1.1700000000.1.1.1700000100.0.0.0; consent=statistics%3Dyes%26adverts%3Dno; sid=";

static void ask(connection *c, request_kind kind) {
  user *u = c->user;
  char out[1024], *end = out;
  if (kind == MIXED) kind = peer_next(&load.order, UPDATE_ONE_IN) == 0 ? UPDATE : READ;
  if (kind == LOG_IN) end += sprintf(end, "POST /login?user%06u", (unsigned)(u - load.users));
  else end = stpcpy(end, kind == READ ? "GET /account" : "POST /account");
  end = stpcpy(stpcpy(end, fields), u->cookie);
  end = stpcpy(end, kind == READ ? "\r\n\r\n" : "\r\nContent-Length: 0\r\n\r\n");
  u->kind = kind;
  u->got = 0;
  u->asked = peer_now();
  load.waiting += 1;
  if (send(c->fd, out, (size_t)(end - out), MSG_NOSIGNAL) != end - out)
    peer_fail("the server takes no request");
}

// Returns false if the next user's server has no free connection.
static bool ask_next(request_kind kind) {
  user *u = load.idle[load.first % load.count];
  unsigned place = load.deals ? (u->server + 1 + peer_next(&load.order, PORTS - 1)) % PORTS
                              : (unsigned)(u - load.users) % PORTS;
  server *s = &load.servers[place];
  if (s->first == s->end) return false;
  connection *c = s->idle[s->first++ % load.count];
  load.first += 1;
  u->server = place;
  c->user = u;
  ask(c, kind);
  return true;
}

static void release(connection *c) {
  server *s = &load.servers[c->user->server];
  load.idle[load.end++ % load.count] = c->user;
  s->idle[s->end++ % load.count] = c;
  c->user = NULL;
}

static bool is_right(user *u, const char *body, size_t length) {
  if (u->kind == LOG_IN) return length == COOKIE_BYTES && memcpy(u->cookie, body, length);
  char state[STATE_BYTES];
  login_state(state, u->cookie + ID_BYTES);
  u->updates += u->kind == UPDATE;
  return length == STATE_BYTES && memcmp(body, state, STATE_BYTES - 1) == 0
    && (uint8_t)(body[STATE_BYTES - 1] - state[STATE_BYTES - 1] - u->updates) <= u->doubts;
}

// A refused request is asked again at once, unless the requests are mixed.
static void receive(connection *c, request_kind kind) {
  user *u = c->user;
  ssize_t got = u == NULL ? 0 : recv(c->fd, u->in + u->got, sizeof u->in - 1 - u->got, 0);
  if (got <= 0) peer_fail("the server has closed, or said too much");
  u->in[u->got += (size_t)got] = 0;
  const char *body = strstr(u->in, "\r\n\r\n"), *field = strstr(u->in, "content-length: ");
  if (body == NULL) return;
  if (field == NULL) peer_fail("an answer has no length");
  size_t length = u->got - (size_t)((body += 4) - u->in);
  if (length < strtoul(field + 16, NULL, 10)) return;
  uint64_t steps = (peer_now() - u->asked) / WAIT_STEP_NS;
  load.waiting -= 1;
  if (strncmp(u->in, "HTTP/1.1 503 ", 13) == 0) {
    load.refused += 1;
    u->doubts += u->kind == UPDATE;
    if (kind != MIXED) return ask(c, kind);
  } else {
    load.answered += 1;
    load.waits[steps < WAITS_MAX ? steps : WAITS_MAX - 1] += 1;
    load.mismatched += strncmp(u->in, "HTTP/1.1 200 ", 13) != 0 || !is_right(u, body, length);
  }
  release(c);
}

static unsigned p99_us(void) {
  uint64_t slower = load.answered / 100;
  for (unsigned steps = WAITS_MAX; steps-- > 0; slower -= load.waits[steps])
    if (load.waits[steps] > slower) return steps * (WAIT_STEP_NS / 1000);
  return 0;
}

// Mixed requests for so long, or else one for each user.
static void run(request_kind kind, unsigned ms, bool deals) {
  uint64_t began = peer_now(), end = began + ms * 1000000ull, now = began;
  uint64_t last = kind == MIXED ? UINT64_MAX : load.first + load.count;
  load.deals = deals;
  load.answered = load.refused = load.mismatched = 0;
  memset(load.waits, 0, sizeof load.waits);
  for (; now < end + patience_ns; now = peer_now()) {
    if (kind == MIXED && now >= end) last = load.first;
    while (load.waiting < load.window && load.first < last && ask_next(kind)) {}
    if (load.waiting == 0) break;
    struct epoll_event events[EVENTS_MAX];
    int ready = epoll_wait(load.epoll, events, EVENTS_MAX, 100);
    for (int i = 0; i < ready; i++) receive(events[i].data.ptr, kind);
  }
  printf("did ops_per_s %.1f p99_us %u answered %llu refused %llu lost %u mismatched %llu\n",
         (double)load.answered * 1e9 / (double)(now - began), p99_us(),
         (unsigned long long)load.answered, (unsigned long long)load.refused, load.waiting,
         (unsigned long long)load.mismatched);
}

static void log_in(const unsigned ports[PORTS]) {
  load.users = calloc(load.count, sizeof *load.users);
  load.idle = calloc(load.count, sizeof *load.idle);
  connection *connections = calloc(load.count, sizeof *connections);
  if (load.users == NULL || load.idle == NULL || connections == NULL) peer_fail("no memory");
  for (server *s = load.servers; s < load.servers + PORTS; s++)
    if ((s->idle = calloc(load.count, sizeof *s->idle)) == NULL) peer_fail("no memory");
  for (unsigned i = 0; i < load.count; i++) {
    connection *c = &connections[i];
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = c};
    *c = (connection){.fd = peer_connect(ports[i % PORTS]), .user = &load.users[i]};
    if (epoll_ctl(load.epoll, EPOLL_CTL_ADD, c->fd, &event) != 0) peer_fail("no connection");
    c->user->server = i % PORTS;
    release(c);
  }
  run(LOG_IN, 0, false);
  // A node may keep the sessions that it creates, but a balancer sends a user to any node.
  for (unsigned i = load.count; i > 1; i--) {
    char cookie[COOKIE_BYTES], *one = load.users[i - 1].cookie;
    char *other = load.users[peer_next(&load.order, i)].cookie;
    memcpy(cookie, one, COOKIE_BYTES);
    memmove(one, other, COOKIE_BYTES);
    memcpy(other, cookie, COOKIE_BYTES);
  }
}

int main(void) {
  char line[128];
  unsigned ports[PORTS], ms;
  load.epoll = epoll_create1(EPOLL_CLOEXEC);
  puts("ready");
  while (fflush(stdout) == 0 && fgets(line, sizeof line, stdin)) {
    if (load.users != NULL && sscanf(line, "run %u", &ms) == 1) run(MIXED, ms, false);
    else if (load.users != NULL && sscanf(line, "deal %u", &ms) == 1) run(MIXED, ms, true);
    else if (load.users != NULL && strcmp(line, "verify\n") == 0) run(READ, 0, false);
    else if (load.users == NULL
             && sscanf(line, "users %u %u %u %u %u", &load.count, &load.window, &ports[0],
                       &ports[1], &ports[2]) == 5
             && load.window > 0 && load.window <= load.count && load.count >= PORTS
             && load.count < 1000000)
      log_in(ports);
    else peer_fail("wants users COUNT WINDOW PORT PORT PORT, then run MS, deal MS or verify");
  }
  return 0;
}
