// Writers of an etcd cluster, each of which puts a new key when the last one has been acknowledged.
// They speak gRPC to the leader, as etcd's own client does: many calls on one connection.
#include <nghttp2/nghttp2.h>

#include "peer_writers.h"

enum { HEAD = 5, WRITERS_PER_CONNECTION = 100 };

typedef struct writer {
  uint64_t asked;
  size_t length, sent;
  int status;
  uint8_t request[BYTES_MAX + 64];
} writer;

typedef struct connection {
  int socket;
  nghttp2_session *session;
} connection;

static unsigned port;
static uint64_t keys;
static writer all[WRITERS_MAX];
static peer_round *current;
static uint64_t asked, done;

static uint8_t *put_number(uint8_t *at, uint64_t number) {
  for (; number >= 128; number >>= 7) *at++ = (uint8_t)(number | 128);
  *at++ = (uint8_t)number;
  return at;
}

// A PutRequest: the key is field 1, the value field 2. Five bytes of gRPC precede it.
static void fill(writer *writer, size_t bytes) {
  uint8_t *at = writer->request + HEAD;
  char key[32];
  size_t key_length =
    (size_t)snprintf(key, sizeof key, "session-%016llu", (unsigned long long)keys++);
  *at++ = 1 << 3 | 2;
  at = put_number(at, key_length);
  memcpy(at, key, key_length);
  at += key_length;
  *at++ = 2 << 3 | 2;
  at = put_number(at, bytes);
  memset(at, 'x', bytes);
  at += bytes;
  uint32_t length = htonl((uint32_t)(at - writer->request - HEAD));
  writer->request[0] = 0;
  memcpy(writer->request + 1, &length, sizeof length);
  writer->length = (size_t)(at - writer->request);
}

static ssize_t read_request(nghttp2_session *session, int32_t stream, uint8_t *into, size_t room,
                            uint32_t *flags, nghttp2_data_source *source, void *user) {
  (void)session, (void)stream, (void)user;
  writer *writer = source->ptr;
  size_t count = writer->length - writer->sent;
  if (count > room) count = room;
  memcpy(into, writer->request + writer->sent, count);
  writer->sent += count;
  if (writer->sent == writer->length) *flags |= NGHTTP2_DATA_FLAG_EOF;
  return (ssize_t)count;
}

#define FIELD(name, value) \
  { (uint8_t *)name, (uint8_t *)value, sizeof name - 1, sizeof value - 1, NGHTTP2_NV_FLAG_NONE }

static void ask(nghttp2_session *session, writer *writer) {
  static const nghttp2_nv fields[] = {
    FIELD(":method", "POST"),     FIELD(":scheme", "http"),
    FIELD(":path", "/etcdserverpb.KV/Put"), FIELD(":authority", "127.0.0.1"),
    FIELD("content-type", "application/grpc"), FIELD("te", "trailers"),
  };
  nghttp2_data_provider body = {.source.ptr = writer, .read_callback = read_request};
  fill(writer, current->bytes);
  writer->asked = peer_now();
  writer->sent = 0;
  writer->status = -1;
  if (nghttp2_submit_request(session, NULL, fields, sizeof fields / sizeof *fields, &body, writer)
      < 0)
    peer_fail("etcd takes no request");
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_length, const uint8_t *value, size_t length, uint8_t flags,
                     void *user) {
  (void)flags, (void)user;
  writer *writer = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
  if (writer && name_length == 11 && memcmp(name, "grpc-status", 11) == 0)
    writer->status = length == 1 && *value == '0' ? 0 : 1;
  return 0;
}

static int on_close(nghttp2_session *session, int32_t stream, uint32_t error, void *user) {
  (void)error, (void)user;
  writer *writer = nghttp2_session_get_stream_user_data(session, stream);
  current->times[done++] = peer_now() - writer->asked;
  current->lost += writer->status != 0;
  if (asked++ < current->count) ask(session, writer);
  return 0;
}

// The bytes that it has for the server, all at once.
static void flush(connection *connection) {
  static uint8_t bytes[1 << 20];
  size_t count = 0;
  const uint8_t *more;
  ssize_t length;
  while (count < sizeof bytes / 2
         && (length = nghttp2_session_mem_send(connection->session, &more)) > 0) {
    memcpy(bytes + count, more, (size_t)length);
    count += (size_t)length;
  }
  for (size_t sent = 0; sent < count;) {
    ssize_t taken = send(connection->socket, bytes + sent, count - sent, MSG_NOSIGNAL);
    if (taken <= 0) peer_fail("etcd has closed");
    sent += (size_t)taken;
  }
  if (nghttp2_session_want_write(connection->session)) flush(connection);
}

static void receive(connection *connection) {
  static uint8_t bytes[1 << 16];
  ssize_t count = recv(connection->socket, bytes, sizeof bytes, 0);
  if (count <= 0) peer_fail("etcd has closed");
  if (nghttp2_session_mem_recv(connection->session, bytes, (size_t)count) != count)
    peer_fail("etcd says what isn't HTTP/2");
  flush(connection);
}

// Whether this server leads, which its metrics say.
static int leads(unsigned port) {
  static char answer[1 << 20];
  const char request[] = "GET /metrics HTTP/1.0\r\n\r\n";
  size_t length = 0;
  ssize_t got;
  int socket_ = peer_connect(port);
  if (socket_ < 0) return 0;
  if (send(socket_, request, sizeof request - 1, MSG_NOSIGNAL) > 0)
    while ((got = recv(socket_, answer + length, sizeof answer - 1 - length, 0)) > 0)
      length += (size_t)got;
  close(socket_);
  answer[length] = 0;
  return strstr(answer, "\netcd_server_is_leader 1\n") != NULL;
}

// One of the servers, which have ports in a row, gets to lead.
static void find_server(unsigned first, int servers) {
  uint64_t limit = peer_now() + READY_S * 1000000000ull;
  struct timespec pause = {0, 5000000};
  for (; peer_now() < limit; nanosleep(&pause, NULL)) {
    for (int i = 0; i < servers; i++) {
      if (!leads(first + (unsigned)i)) continue;
      port = first + (unsigned)i;
      printf("did leader %d\n", i);
      return;
    }
  }
  peer_fail("etcd has no leader");
}

static void create(peer_round *round) {
  connection connections[WRITERS_MAX / WRITERS_PER_CONNECTION];
  struct epoll_event events[WRITERS_MAX / WRITERS_PER_CONNECTION];
  unsigned count = (round->writers + WRITERS_PER_CONNECTION - 1) / WRITERS_PER_CONNECTION;
  int poll = epoll_create1(EPOLL_CLOEXEC);
  nghttp2_session_callbacks *callbacks;
  if (poll < 0 || nghttp2_session_callbacks_new(&callbacks) != 0) peer_fail("no memory");
  nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
  nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
  for (unsigned i = 0; i < count; i++) {
    struct epoll_event event = {.events = EPOLLIN, .data.u32 = i};
    if ((connections[i].socket = peer_connect(port)) < 0) peer_fail("etcd takes no connection");
    if (nghttp2_session_client_new(&connections[i].session, callbacks, NULL) != 0)
      peer_fail("no memory");
    nghttp2_submit_settings(connections[i].session, NGHTTP2_FLAG_NONE, NULL, 0);
    flush(&connections[i]);
    epoll_ctl(poll, EPOLL_CTL_ADD, connections[i].socket, &event);
  }
  nghttp2_session_callbacks_del(callbacks);
  current = round;
  asked = done = 0;
  uint64_t begin = peer_now();
  for (; asked < round->writers && asked < round->count; asked++)
    ask(connections[asked % count].session, &all[asked]);
  for (unsigned i = 0; i < count; i++) flush(&connections[i]);
  while (done < round->count) {
    int ready = epoll_wait(poll, events, (int)count, 30000);
    if (ready == 0 || (ready < 0 && errno != EINTR)) peer_fail("etcd doesn't answer");
    for (int i = 0; i < ready; i++) receive(&connections[events[i].data.u32]);
  }
  round->taken = peer_now() - begin;
  for (unsigned i = 0; i < count; i++) {
    nghttp2_session_del(connections[i].session);
    close(connections[i].socket);
  }
  close(poll);
}

int main(void) { return peer_write_as_told(find_server, create); }
