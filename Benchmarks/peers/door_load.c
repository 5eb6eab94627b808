// The load of scenarios 12-tools and 13-door, the same for each server: calls of a tool, HTTP,
// WebSocket, and an echo over TLS.
//
// It says `ready` and answers each line with `did`, then names of figures and their values:
//   http PORT CONNECTIONS              opens connections for requests
//   pipeline PORT CONNECTIONS DEPTH    the same, with so many requests in each write
//   tools PORT CONNECTIONS             for calls of the tool in peer_dialogue.h
//   listeners PORT CONNECTIONS         for changes of a tool server's list, by a request of each
//   sessions PORT CONNECTIONS          the same, with a session and its stream
//   websocket PORT CONNECTIONS BYTES   for messages that come back
//   tls PORT CONNECTIONS BYTES         the same, encrypted
//   handshakes PORT CONNECTIONS BYTES  the same, a new connection for each message
//   run MS                             one request after the other on each of them
//   hold PORT CONNECTIONS              opens encrypted connections that are quiet from then on
// For a message from the server to each of many WebSockets or streams:
//   each                               one request on each connection, some at a time
//   hear NUMBER BYTES                  says `hearing`, and waits until each connection has got the
//                                      message with that number, once; a stream's have the size
//                                      that they have
//   times NS                           when each got it, in us since that time of CLOCK_MONOTONIC
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/ssl.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <unistd.h>

#include "peer_dialogue.h"

enum { EVENTS_MAX = 256, CONNECTIONS_MAX = 100000, DRAIN_NS = 2000000000, WAITS_MAX = 1 << 16 };
enum { AT_A_TIME = 256 };
// Without any message for so long, none is expected any more.
static const uint64_t silence_ns = 20000000000;

typedef struct client {
  int fd;
  SSL *ssl;    // NULL: plain
  size_t got;  // of the present reply
  bool waits;  // for one
  uint64_t asked, heard;  // when the reply was whole
} client;

static struct {
  int epoll;
  unsigned port;
  SSL_CTX *tls;
  client *clients;
  unsigned count;
  bool is_encrypted, is_new_each;  // a connection for each message
  bool is_listening, has_session;  // to a tool server
  const char *unit;                // what is counted
  uint64_t from, end;  // answers count between these two
  uint64_t answered, counted, mismatched, lost, waiting;
  uint32_t waits[WAITS_MAX];  // how many answers took so many microseconds; the last: or more
  dialogue dialogue;
  char in[TEXT_MAX];
} load;

static int dial(void) {
  int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), one = 1;
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons((uint16_t)load.port)};
  // Some 14,000 connections a pair of addresses, and connect() becomes slow.
  static uint32_t opened;
  struct sockaddr_in source = {.sin_family = AF_INET};
  source.sin_addr.s_addr = htonl(0x7f010001 + opened++ % 13);
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  if (fd < 0) peer_fail("no socket");
  struct timeval limit = {.tv_sec = 20};
  setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
  setsockopt(fd, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &one, sizeof one);
  setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
  if (bind(fd, (struct sockaddr *)&source, sizeof source) != 0
      || connect(fd, (struct sockaddr *)&address, sizeof address) != 0)
    peer_fail("no connection to the server");
  return fd;
}

static void leave(client *c) {
  if (c->waits) load.lost += 1, load.waiting -= 1;
  if (c->ssl != NULL) SSL_free(c->ssl);
  if (c->fd >= 0) close(c->fd);
  *c = (client){.fd = -1};
}

static void ask(client *c) {
  const dialogue *d = &load.dialogue;
  int length = (int)d->request_length;
  c->got = 0;
  c->waits = true;
  c->asked = peer_now();
  load.waiting += 1;
  // A request is smaller than an empty socket's buffer.
  ssize_t sent = c->ssl != NULL ? SSL_write(c->ssl, d->request, length)
                                : send(c->fd, d->request, d->request_length, MSG_NOSIGNAL);
  if (sent != length) leave(c);
}

static void encrypt(client *c) {
  c->ssl = SSL_new(load.tls);
  if (c->ssl == NULL || SSL_set_fd(c->ssl, c->fd) != 1) peer_fail("no TLS");
  SSL_set_connect_state(c->ssl);
}

static void upgrade(int fd) {
  size_t head, length = strlen(load.dialogue.opening);
  if (send(fd, load.dialogue.opening, length, MSG_NOSIGNAL) != (ssize_t)length
      || dialogue_read_head(fd, load.in, &head) != head
      || strncmp(load.in, "HTTP/1.1 101 ", 13) != 0)
    peer_fail("the server doesn't speak WebSocket");
}

// Posts a message to a tool server, and reads until these words have come and nothing is left.
static void post(int fd, const char *field, const char *message, const char *words) {
  static char out[2048];
  int length = snprintf(out, sizeof out, "%scontent-length: %zu\r\n%s\r\n%s", tool_post,
                        strlen(message), field, message);
  size_t got = 0;
  if (send(fd, out, (size_t)length, MSG_NOSIGNAL) != length) peer_fail("the server takes nothing");
  do {
    ssize_t more = recv(fd, load.in + got, TEXT_MAX - 1 - got, 0);
    if (more <= 0) peer_fail("the tool server's answer isn't what was expected");
    load.in[got += (size_t)more] = 0;
  } while (strstr(load.in, words) == NULL);
}

static void listen_to(int fd) {
  if (!load.has_session) return post(fd, "", tool_listen, "\n\n\r\n");
  char field[128], out[512];
  size_t head;
  post(fd, "", tool_handshake, "\"serverInfo\"");
  const char *id = strstr(load.in, "mcp-session-id: ");
  if (id == NULL) peer_fail("the tool server begins no session");
  snprintf(field, sizeof field, "%.*s\r\n", (int)strcspn(id, "\r"), id);
  post(fd, field, tool_greeted, "\r\n\r\n");
  int length = snprintf(out, sizeof out, "GET /mcp HTTP/1.1\r\nhost: localhost\r\n%s\r\n", field);
  if (send(fd, out, (size_t)length, MSG_NOSIGNAL) != length
      || dialogue_read_head(fd, load.in, &head) != head
      || strncmp(load.in, "HTTP/1.1 200 ", 13) != 0)
    peer_fail("the tool server gives a session no stream");
}

// Opens a connection. Its handshake is waited for, unless handshakes are what is measured.
static void enter(client *c) {
  *c = (client){.fd = dial()};
  if (load.is_encrypted) encrypt(c);
  if (load.dialogue.opening[0] != 0) upgrade(c->fd);
  if (load.is_listening) listen_to(c->fd);
  if (load.is_encrypted && !load.is_new_each && SSL_do_handshake(c->ssl) != 1)
    peer_fail("the server's handshake fails");
  fcntl(c->fd, F_SETFL, O_NONBLOCK);
  struct epoll_event event = {.events = EPOLLIN | EPOLLET, .data.ptr = c};
  if (epoll_ctl(load.epoll, EPOLL_CTL_ADD, c->fd, &event) != 0) peer_fail("no place in epoll");
  if (load.is_new_each) SSL_do_handshake(c->ssl);
}

static void answered(client *c) {
  uint64_t now = peer_now();
  c->heard = now;
  c->waits = false;
  load.waiting -= 1;
  load.answered += load.dialogue.depth;
  if (now >= load.from && now < load.end) {
    uint64_t took = (now - c->asked) / 1000;
    load.waits[took < WAITS_MAX ? took : WAITS_MAX - 1] += load.dialogue.depth;
    load.counted += load.dialogue.depth;
  }
  if (load.is_new_each) {
    SSL_shutdown(c->ssl);
    leave(c);
    if (now < load.end) enter(c);
  } else if (now < load.end) {
    ask(c);
  }
}

// Reads until nothing is left: epoll tells of what comes later.
static void serve(client *c) {
  if (c->ssl != NULL && !SSL_is_init_finished(c->ssl)) {
    int result = SSL_do_handshake(c->ssl);
    if (result == 1) return ask(c);
    if (SSL_get_error(c->ssl, result) != SSL_ERROR_WANT_READ) leave(c);
    return;
  }
  while (c->fd >= 0) {
    ssize_t got = c->ssl != NULL ? SSL_read(c->ssl, load.in, TEXT_MAX)
                                 : recv(c->fd, load.in, TEXT_MAX, 0);
    bool is_empty = c->ssl != NULL ? SSL_get_error(c->ssl, (int)got) == SSL_ERROR_WANT_READ
                                   : got < 0 && errno == EAGAIN;
    if (is_empty) return;
    if (got <= 0) return leave(c);
    if (!c->waits || !dialogue_is_right(&load.dialogue, c->got, load.in, (size_t)got)) {
      load.mismatched += 1;
      return leave(c);
    }
    c->got += (size_t)got;
    if (c->got < load.dialogue.reply_length * load.dialogue.depth) continue;
    answered(c);
    // A short read has emptied the socket; and a new connection has its own events.
    if (c->ssl == NULL || load.is_new_each) return;
  }
}

static void serve_some(void) {
  static struct epoll_event events[EVENTS_MAX];
  int count = epoll_wait(load.epoll, events, EVENTS_MAX, 50);
  for (int i = 0; i < count; i++) serve(events[i].data.ptr);
}

// Until the time is over, and then for what is under way.
static void serve_all(void) {
  for (uint64_t now = peer_now(); now < load.end || load.waiting > 0; now = peer_now()) {
    if (now > load.end + DRAIN_NS) break;
    serve_some();
  }
}

// Until no more than `most` replies are under way, as long as any come.
static void serve_down_to(uint64_t most) {
  uint64_t waiting = load.waiting, since = peer_now();
  while (load.waiting > most && peer_now() < since + silence_ns) {
    serve_some();
    if (load.waiting < waiting) waiting = load.waiting, since = peer_now();
  }
}

static unsigned p99(void) {
  uint64_t slower = load.counted / 100;
  for (unsigned took = WAITS_MAX; took-- > 0; slower -= load.waits[took])
    if (load.waits[took] > slower) return took;
  return 0;
}

static void run(unsigned ms) {
  uint64_t length = ms * 1000000ull;
  memset(load.waits, 0, sizeof load.waits);
  load.answered = load.counted = load.mismatched = load.lost = load.waiting = 0;
  // The first fifth is for warming up.
  load.end = peer_now() + length;
  load.from = load.end - length * 4 / 5;
  for (client *c = load.clients; c < load.clients + load.count; c++) {
    if (c->fd < 0) enter(c);
    if (!load.is_new_each) ask(c);
  }
  serve_all();
  for (client *c = load.clients; c < load.clients + load.count; c++)
    if (c->waits || load.is_new_each) leave(c);
  printf("did %s_per_s %.1f p99_us %u answered %llu lost %llu mismatched %llu\n", load.unit,
         (double)load.counted * 1e9 / ((double)length * 0.8), p99(),
         (unsigned long long)load.answered, (unsigned long long)load.lost,
         (unsigned long long)load.mismatched);
}

static void begin_round(void) {
  load.end = 0;  // Nobody asks again.
  load.answered = load.mismatched = load.lost = load.waiting = 0;
}

static void end_round(void) {
  serve_down_to(0);
  printf("did answered %llu lost %llu mismatched %llu\n", (unsigned long long)load.answered,
         (unsigned long long)(load.lost + load.waiting), (unsigned long long)load.mismatched);
  for (client *c = load.clients; c < load.clients + load.count; c++)
    if (c->waits) leave(c);
}

// A connection that was sent something else before its reply is counted as mismatched.
static void ask_each(void) {
  begin_round();
  for (client *c = load.clients; c < load.clients + load.count; c++) {
    if (c->fd < 0) continue;
    ask(c);
    if (load.waiting >= AT_A_TIME) serve_down_to(AT_A_TIME / 2);
  }
  end_round();
}

static void hear(unsigned number, unsigned bytes) {
  static dialogue asking;
  asking = load.dialogue;
  if (load.is_listening) dialogue_change(&load.dialogue, load.has_session, number);
  else dialogue_broadcast(&load.dialogue, number, bytes);
  begin_round();
  for (client *c = load.clients; c < load.clients + load.count; c++) {
    if (c->fd < 0) continue;
    c->got = 0;
    c->waits = true;
    load.waiting += 1;
  }
  puts("hearing");
  fflush(stdout);
  end_round();
  load.dialogue = asking;
}

static void tell_times(unsigned long long since) {
  printf("times");
  for (client *c = load.clients; c < load.clients + load.count; c++)
    if (c->fd >= 0) printf(" %lld", (long long)(c->heard - since) / 1000);
  puts("");
}

// Each is used once: what a connection needs while it works isn't what it holds when it's idle.
static void hold(unsigned count) {
  char reply[64];
  int length = sizeof reply;
  SSL_CTX_set_mode(load.tls, SSL_MODE_RELEASE_BUFFERS);
  for (unsigned i = 0; i < count; i++) {
    SSL *ssl = SSL_new(load.tls);
    if (ssl == NULL || SSL_set_fd(ssl, dial()) != 1 || SSL_connect(ssl) != 1
        || SSL_write(ssl, load.dialogue.request, length) != length
        || SSL_read(ssl, reply, length) != length)
      peer_fail("an encrypted connection doesn't answer");
  }
  printf("did held %u\n", count);
}

static void open_all(const char *what, unsigned bytes) {
  for (client *c = load.clients; c < load.clients + load.count; c++) leave(c);
  load.is_new_each = strcmp(what, "handshakes") == 0;
  load.is_encrypted = load.is_new_each || strcmp(what, "tls") == 0;
  memset(&load.dialogue, 0, sizeof load.dialogue);
  load.dialogue.depth = 1;
  load.has_session = strcmp(what, "sessions") == 0;
  load.is_listening = load.has_session || strcmp(what, "listeners") == 0;
  if (load.is_listening) return;
  bool is_tool = strcmp(what, "tools") == 0, is_pipeline = strcmp(what, "pipeline") == 0;
  load.unit = load.is_new_each ? "handshakes" : is_tool ? "calls" : "answers";
  if (is_tool || is_pipeline || strcmp(what, "http") == 0) {
    int fd = dial();
    is_tool ? dialogue_tool(&load.dialogue) : dialogue_http(&load.dialogue);
    dialogue_learn_reply(&load.dialogue, fd);
    close(fd);
    if (is_pipeline) dialogue_pipeline(&load.dialogue, bytes);
  } else if (strcmp(what, "websocket") == 0) {
    dialogue_websocket(&load.dialogue, bytes);
  } else {
    dialogue_echo(&load.dialogue, bytes);
  }
}

static void obey(const char *line) {
  char what[16];
  unsigned count = 0, bytes = 64, ms, number;
  unsigned long long since;
  if (sscanf(line, "run %u", &ms) == 1 && load.count > 0) return run(ms);
  if (strcmp(line, "each\n") == 0) return ask_each();
  if (sscanf(line, "times %llu", &since) == 1) return tell_times(since);
  if (sscanf(line, "hear %u %u", &number, &bytes) == 2 && bytes > 0 && bytes <= 16384)
    return hear(number, bytes);
  if (sscanf(line, "%15s %u %u %u", what, &load.port, &count, &bytes) < 3 || count == 0
      || count > CONNECTIONS_MAX || bytes == 0 || bytes > 16384)
    peer_fail("wants WHAT PORT CONNECTIONS BYTES, then run MS");
  open_all(what, bytes);
  if (strcmp(what, "hold") == 0) return hold(count);
  load.count = count;
  for (client *c = load.clients; c < load.clients + count && !load.is_new_each; c++) enter(c);
  printf("did open %u\n", count);
}

int main(void) {
  char line[128];
  struct rlimit files;
  if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
    files.rlim_cur = files.rlim_max;
    setrlimit(RLIMIT_NOFILE, &files);
  }
  load.clients = calloc(CONNECTIONS_MAX, sizeof *load.clients);
  load.epoll = epoll_create1(EPOLL_CLOEXEC);
  load.tls = SSL_CTX_new(TLS_client_method());
  if (load.clients == NULL || load.epoll < 0 || load.tls == NULL) peer_fail("no memory");
  // All servers do the same work: by one version, one cipher and one curve, and no session is
  // resumed. Certificates aren't verified.
  if (SSL_CTX_set_min_proto_version(load.tls, TLS1_3_VERSION) != 1
      || SSL_CTX_set_ciphersuites(load.tls, "TLS_AES_128_GCM_SHA256") != 1
      || SSL_CTX_set1_groups_list(load.tls, "X25519") != 1)
    peer_fail("OpenSSL doesn't allow TLS 1.3");
  SSL_CTX_set_session_cache_mode(load.tls, SSL_SESS_CACHE_OFF);
  for (unsigned i = 0; i < CONNECTIONS_MAX; i++) load.clients[i].fd = -1;
  puts("ready");
  fflush(stdout);
  while (fgets(line, sizeof line, stdin)) {
    obey(line);
    fflush(stdout);
  }
  return 0;
}
