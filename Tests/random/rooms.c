// A group of connections, plain or TLS, bare or WebSocket. Each number of a speaker goes to every
// member, by a broadcast or one by one. A member gets all of them in order, up to its end.
#include <aloft_http.h>
#include <aloft_tls.h>

#include "peers.h"

enum { MEMBERS_MAX = 5, SPEAKERS_MAX = 2 };
typedef enum habit { FAST, SLOW, PAUSES, VANISHES, IS_SENT_AWAY, HABITS } habit;
typedef struct room room;

typedef struct member {
  room *room;
  peer peer;
  habit habit;
  uint32_t owner, moment; // the message at which it pauses, vanishes or is sent away
  aloft_connection connection;
  promise *closed;
  atomic_uint next[SPEAKERS_MAX];
  uint32_t received;
  bool has_gap;
  atomic_bool has_left;
} member;

typedef struct speaker {
  room *room;
  dice dice;
  uint32_t index, number, member;
  atomic_bool is_waiting;
} speaker;

struct room {
  uint32_t owner, members_count, speakers_count, count, length;
  uint32_t lead_max; // of a speaker over the slowest member: a small one spares members the reset
  bool is_websocket;
  char name[24];
  atomic_uint opened;
  member members[MEMBERS_MAX];
  speaker speakers[SPEAKERS_MAX];
};

// ---- The server

static void on_open(aloft_connection connection, void *context) {
  room *r = context;
  member *m = &r->members[r->opened]; // Peers connect one after the other.
  m->connection = connection;
  m->closed = promise_new("on_close of a connection", m);
  aloft_target target = aloft_target_connection(connection);
  MUST(aloft_registry_register(world.runtime, aloft_key_id(m->owner), target, NULL));
  MUST(aloft_group_join(world.runtime, aloft_key_name(r->name), target));
  r->opened++;
}

static void on_socket_close(aloft_connection connection, int code UNUSED, void *context) {
  room *r = context;
  for (uint32_t i = 0; i < r->opened; i++) {
    if (r->members[i].connection.id == connection.id) promise_keep(r->members[i].closed);
  }
}

static void on_close(aloft_connection connection, int reason, int error UNUSED, void *context) {
  on_socket_close(connection, reason, context);
}

static void on_request(aloft_exchange exchange, const aloft_http_request *request UNUSED, void *r) {
  NEW(aloft_websocket_options, options, .ping_interval_ms = 600000);
  NEW(aloft_websocket_callbacks, callbacks, .on_open = on_open, .on_close = on_socket_close);
  MUST(aloft_http_upgrade(exchange, &options, &callbacks, r));
}

static aloft_listener listen_for(room *r, dice *d, bool is_encrypted) {
  char address[ALOFT_ADDRESS_SIZE];
  any_address(d, address);
  aloft_tls *tls = is_encrypted ? server_tls() : NULL;
  NEW(aloft_connection_options, options, .queued_bytes_max = ONE_OF(d, 8192, 65536, 0, 0),
      .tls = tls);
  NEW(aloft_http_callbacks, http, .on_request = on_request);
  NEW(aloft_callbacks, bare, .on_open = on_open, .on_close = on_close);
  aloft_listener listener;
  if (r->is_websocket) {
    MUST(aloft_http_listen(world.runtime, address, &options, NULL, &http, r, &listener));
  } else {
    MUST(aloft_listen(world.runtime, address, &options, &bare, r, &listener));
  }
  aloft_tls_destroy(tls);
  return listener;
}

static void send_away(void *context) {
  member *m = context;
  if (m->room->is_websocket) {
    aloft_websocket_close(m->connection, 4001, NULL);
  } else {
    aloft_close(m->connection);
  }
}

// ---- Speakers

static aloft_message *compose(speaker *s, uint32_t addressee) {
  char bytes[NOTE_BYTES_MAX];
  uint32_t length = s->room->length;
  note_write(bytes, (note){addressee, s->index, s->number, length});
  aloft_message *m;
  MUST(s->room->is_websocket ? aloft_websocket_frame(ALOFT_WEBSOCKET_BINARY, bytes, length, &m)
                             : aloft_message_create(bytes, length, &m));
  return m;
}

static int tell(speaker *s, member *to) {
  aloft_message *m = compose(s, to->owner);
  const void *bytes = aloft_message_data(m);
  size_t length = aloft_message_length(m);
  aloft_key key = aloft_key_id(to->owner);
  int code;
  switch (below(&s->dice, 3)) {
    case 0: code = aloft_post(to->connection, bytes, length, NULL, NULL); break;
    case 1: code = aloft_registry_send_bytes(world.runtime, key, bytes, length, NORMAL); break;
    default:
      code = aloft_registry_send(world.runtime, key, m, NORMAL);
      if (code == 0) return 0;
  }
  aloft_message_release(m);
  return code;
}

static bool is_far_ahead(speaker *s) {
  room *r = s->room;
  for (member *m = r->members; m < r->members + r->members_count; m++) {
    if (!m->has_left && s->number > m->next[s->index] + r->lead_max) return true;
  }
  return false;
}

static void on_room(int status UNUSED, void *context) {
  speaker *s = promise_keep(context);
  s->is_waiting = false;
}

// For the group, a member or a loop. The answer has to come, whatever ends meanwhile.
static void wait_for_room(speaker *s) {
  room *r = s->room;
  promise *p = promise_new("the task of a wait for room", s);
  uint32_t ms = ONE_OF(&s->dice, 0, 2, 600000);
  s->is_waiting = true;
  switch (below(&s->dice, 3)) {
    case 0:
      MUST(aloft_group_when_room(world.runtime, aloft_key_name(r->name), ms, on_room, p));
      break;
    case 1:
      MUST(aloft_connection_when_room(r->members[s->member].connection, ms, on_room, p));
      break;
    default:
      MUST(aloft_loop_when_room(world.runtime, below(&s->dice, world.loops), ms, on_room, p));
  }
}

static step speak_next(void *context) {
  speaker *s = context;
  room *r = s->room;
  if (s->is_waiting) return BLOCKED;
  if (s->number == r->count) return FINISHED;
  if (is_far_ahead(s)) return BLOCKED;
  if (one_in(&s->dice, 100)) {
    wait_for_room(s);
    return STEPPED;
  }
  if (s->member == 0 && one_in(&s->dice, 2)) {
    aloft_message *m = compose(s, r->owner);
    aloft_group_broadcast(world.runtime, aloft_key_name(r->name), m, NORMAL, NULL);
    aloft_message_release(m);
    s->number++;
    return STEPPED;
  }
  int code = tell(s, &r->members[s->member]);
  if (code == ALOFT_EAGAIN || code == ALOFT_EFULL) return BLOCKED;
  s->member = (s->member + 1) % r->members_count;
  s->number += s->member == 0;
  return STEPPED;
}

static void *speak(void *context) {
  speaker *s = context;
  drive(any_driver(&s->dice), speak_next, s, "a sender to connections");
  return NULL;
}

// ---- Peers

static void upgrade(peer *p) {
  const char request[] =
    "GET / HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
    "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n\r\n";
  peer_write(p, request, sizeof request - 1);
  uint8_t byte;
  for (uint32_t last = 0; last != 0x0d0a0d0a; last = last << 8 | byte) {
    REQUIRE(SET_UP, peer_read(p, &byte, 1), "a request for a WebSocket has no answer");
  }
}

// Reads a data frame's head. False at the end of the connection, or after a close frame.
static bool read_frame_head(member *m) {
  uint8_t head[2], rest[125];
  if (!peer_read(&m->peer, head, 2)) return false;
  if (head[0] == 0x82) return head[1] != 126 || peer_read(&m->peer, rest, 2);
  REQUIRE(DELIVERY, head[0] == 0x88 && head[1] <= sizeof rest, "a frame is damaged");
  if (!peer_read(&m->peer, rest, head[1])) return false;
  peer_has_input(&m->peer, 20);
  peer_write(&m->peer, "\x88\x80mask", 6);
  REQUIRE(ORDER, !peer_read(&m->peer, head, 1), "a WebSocket got bytes after its close frame");
  return false;
}

static bool read_note(member *m) {
  room *r = m->room;
  char bytes[NOTE_BYTES_MAX];
  if (r->is_websocket && !read_frame_head(m)) return false;
  if (!peer_read(&m->peer, bytes, r->length)) return false;
  note head = note_read(bytes, r->length);
  REQUIRE(OWNER, (head.addressee == m->owner || head.addressee == r->owner) && head.lane < 2,
          "a message for %u has reached connection %u", head.addressee, m->owner);
  atomic_uint *next = &m->next[head.lane];
  REQUIRE(ORDER, head.number >= *next, "a connection got message %u of a sender after its %u",
          head.number, *next - 1);
  // A gap is judged at the end: a message that comes late breaks another rule.
  m->has_gap |= head.number > *next;
  *next = head.number + 1;
  m->received++;
  return true;
}

static bool has_last_notes(member *m) {
  for (uint32_t i = 0; i < m->room->speakers_count; i++) {
    if (m->next[i] < m->room->count) return false;
  }
  return true;
}

static void *listen_as_peer(void *context) {
  member *m = context;
  while (!has_last_notes(m) && read_note(m)) {
    if (m->habit == SLOW && m->received % 16 == 0) usleep(1000);
    if (m->received != m->moment) continue;
    if (m->habit == VANISHES) break;
    if (m->habit == PAUSES) usleep(150000);
    if (m->habit == IS_SENT_AWAY) {
      int loop = aloft_connection_loop(world.runtime, m->connection);
      if (loop >= 0) on_loop(loop, send_away, m);
    }
  }
  // What was overtaken by the last message may still come.
  while (m->has_gap && peer_has_input(&m->peer, 100) && read_note(m)) continue;
  REQUIRE(DELIVERY, !m->has_gap, "a connection has a gap: it got %u of the first %u messages",
          m->received, m->next[0] + m->next[1]);
  m->has_left = true;
  peer_close(&m->peer, m->habit == VANISHES);
  AWAIT(ENDS, m->closed->calls == 1, "a connection whose peer has gone doesn't end");
  return NULL;
}

static void admit(room *r, dice *d) {
  bool is_encrypted = one_in(d, 2);
  aloft_listener listener = listen_for(r, d, is_encrypted);
  for (uint32_t i = 0; i < r->members_count; i++) {
    member *m = &r->members[i];
    m->room = r;
    m->owner = owner_new();
    m->habit = below(d, HABITS);
    m->moment = 1 + below(d, r->count / 2);
    m->peer = peer_dial(listener, is_encrypted);
    if (r->is_websocket) upgrade(&m->peer);
    INSIST(ENDS, r->opened > i, "on_open isn't called for a connection");
  }
  MUST(aloft_listener_close(world.runtime, listener));
}

void mix_room(dice *d) {
  if (!set_up_begin()) return;
  room *r = zeroed(sizeof *r);
  r->owner = owner_new();
  r->is_websocket = one_in(d, 2);
  r->members_count = 1 + below(d, MEMBERS_MAX);
  r->speakers_count = 1 + below(d, SPEAKERS_MAX);
  r->count = ONE_OF(d, 20, 300, 1500);
  r->lead_max = ONE_OF(d, 2, 30, r->count, r->count);
  r->length = ONE_OF(d, 16, 200, 3000);
  snprintf(r->name, sizeof r->name, "room-%u", r->owner);
  admit(r, d);
  set_up_end();
  pthread_t threads[MEMBERS_MAX + SPEAKERS_MAX];
  uint32_t count = 0;
  for (uint32_t i = 0; i < r->members_count; i++) {
    threads[count++] = spawn(listen_as_peer, &r->members[i]);
  }
  for (uint32_t i = 0; i < r->speakers_count; i++) {
    r->speakers[i] = (speaker){.room = r, .dice = split(d), .index = i};
    threads[count++] = spawn(speak, &r->speakers[i]);
  }
  while (count > 0) pthread_join(threads[--count], NULL);
}
