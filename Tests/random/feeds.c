// Output that a shutdown overtakes. One speaker writes, posts, sends by name or broadcasts, without
// waiting for room. Peers read slowly and keep sending, and the program may close them first.
// A foreign speaker writes and closes with the plain calls, on any thread or loop.
#include "peers.h"

enum { READERS_MAX = 3, BURST = 8 };
typedef enum way { WRITE, FOREIGN_WRITE, POST, BY_NAME, BROADCAST } way;
typedef struct feed feed;

typedef struct reader {
  feed *feed;
  peer peer;
  lane *lane;
  aloft_connection connection;
  uint32_t owner, pause_us; // after each 4 KiB
  bool keeps_sending;
} reader;

struct feed {
  uint32_t owner, readers_count, count, length;
  uint32_t number, turn; // the speaker's next message, and its reader
  uint32_t closed;
  way way;
  bool closes;
  char name[24];
  atomic_uint opened;
  reader readers[READERS_MAX];
};

// ---- The server

static void on_open(aloft_connection connection, void *context) {
  feed *f = context;
  reader *r = &f->readers[f->opened]; // Peers connect one after the other.
  aloft_target target = aloft_target_connection(connection);
  r->connection = connection;
  MUST(aloft_registry_register(world.runtime, aloft_key_id(r->owner), target, NULL));
  MUST(aloft_group_join(world.runtime, aloft_key_name(f->name), target));
  f->opened++;
}

static void close_reader(int status, void *context) {
  if (status == 0) aloft_close(((reader *)context)->connection);
}

static int broadcast(feed *f, const void *bytes) {
  aloft_message *m;
  uint64_t accepted = 0;
  MUST(aloft_message_create(bytes, f->length, &m));
  aloft_group_broadcast(world.runtime, aloft_key_name(f->name), m, NORMAL, &accepted);
  aloft_message_release(m);
  // If some have ended, it is unknown which. Nothing is owed to them by then.
  for (uint32_t i = 0; i < f->readers_count; i++) lane_accept(f->readers[i].lane);
  f->number++;
  return accepted == f->readers_count ? 0 : ALOFT_ECLOSED;
}

static int tell_next(feed *f) {
  char bytes[NOTE_BYTES_MAX];
  reader *r = &f->readers[f->turn];
  note_write(bytes, (note){f->owner, 0, f->number, f->length});
  int code;
  switch (f->way) {
    case BROADCAST: return broadcast(f, bytes);
    case WRITE:
    case FOREIGN_WRITE: code = aloft_write(r->connection, bytes, f->length); break;
    case POST: code = aloft_post(r->connection, bytes, f->length, NULL, NULL); break;
    default:
      code = aloft_registry_send_bytes(world.runtime, aloft_key_id(r->owner), bytes, f->length,
                                       NORMAL);
  }
  if (code != 0) return code;
  (f->way == WRITE ? lane_owe : lane_accept)(r->lane);
  f->turn = (f->turn + 1) % f->readers_count;
  f->number += f->turn == 0;
  return 0;
}

// The speaker's own order puts each close behind its messages.
static step close_next(feed *f) {
  if (!f->closes || f->closed == f->readers_count) return FINISHED;
  reader *r = &f->readers[f->closed];
  int loop = aloft_connection_loop(world.runtime, r->connection);
  if (f->way == FOREIGN_WRITE) {
    int code = aloft_close(r->connection);
    REQUIRE(DELIVERY, code == 0 || world.is_stopping, "a close from elsewhere returned %s",
            aloft_err_name(code));
  } else if (loop >= 0 && aloft_execute(world.runtime, loop, close_reader, r) == ALOFT_EAGAIN) {
    return BLOCKED;
  }
  f->closed++;
  return STEPPED;
}

static step speak_next(void *context) {
  feed *f = context;
  if (f->number == f->count || senders_have_stopped()) return close_next(f);
  for (int i = 0; i < BURST && f->number < f->count; i++) {
    if (senders_have_stopped()) break;
    int code = tell_next(f);
    if (code == ALOFT_EAGAIN) return BLOCKED;
    if (code == 0) continue;
    REQUIRE(DELIVERY, world.is_stopping, "a send to an open connection returned %s",
            aloft_err_name(code));
    return FINISHED;
  }
  return STEPPED;
}

// ---- Peers

static void *read_to_end(void *context) {
  reader *r = context;
  feed *f = r->feed;
  char bytes[NOTE_BYTES_MAX];
  for (size_t unpaused = 0; peer_read(&r->peer, bytes, f->length);) {
    note head = note_read(bytes, f->length);
    REQUIRE(OWNER, head.addressee == f->owner, "a connection got a message of another feed");
    REQUIRE(DELIVERY, head.number == r->lane->handled, "a connection got message %u in place of %u",
            head.number, r->lane->handled);
    r->lane->handled++;
    unpaused += f->length;
    if (unpaused < 4096) continue;
    unpaused = 0;
    if (r->keeps_sending && peer_has_room(&r->peer)) peer_write(&r->peer, "ack", 3);
    if (r->pause_us > 0) usleep(r->pause_us);
  }
  peer_close(&r->peer, false);
  return NULL;
}

static void admit(feed *f, dice *d) {
  bool is_encrypted = one_in(d, 2);
  NEW(aloft_callbacks, callbacks, .on_open = on_open);
  if (one_in(d, 2)) callbacks.on_drain = close_at_drain;
  f->closes = callbacks.on_drain == NULL ? avoids_delay(d) : one_in(d, 2);
  aloft_listener listener = listen_roomily(d, ALOFT_FRAMING_NONE, is_encrypted, &callbacks, f);
  for (uint32_t i = 0; i < f->readers_count; i++) {
    reader *r = &f->readers[i];
    *r = (reader){.feed = f, .lane = lane_of(f->way == WRITE ? WRITES : POSTS)};
    r->owner = owner_new();
    r->pause_us = ONE_OF(d, 0, 1000, 4000, 4000, 4000);
    r->keeps_sending = !one_in(d, 4);
    r->peer = peer_dial(listener, is_encrypted);
    if (!world.has_small_sockets) {
      setsockopt(r->peer.socket, SOL_SOCKET, SO_RCVBUF, &(int){65536}, sizeof(int));
    }
    INSIST(ENDS, f->opened > i, "on_open isn't called for a connection");
  }
}

static int last_loop_but(int other) {
  int last = world.loops - 1;
  return last == other && last > 0 ? last - 1 : last;
}

void mix_feed(dice *d) {
  feed *f = zeroed(sizeof *f);
  f->owner = owner_new();
  f->way = ONE_OF(d, WRITE, WRITE, FOREIGN_WRITE, FOREIGN_WRITE, FOREIGN_WRITE, POST, BY_NAME,
                  BY_NAME, BROADCAST, BROADCAST, BROADCAST);
  // The previous release takes the plain calls only on the connection's loop.
  if (f->way == FOREIGN_WRITE && is_previous_release()) f->way = POST;
  f->readers_count = f->way == WRITE ? 1 : 1 + below(d, READERS_MAX);
  f->length = ONE_OF(d, 16, 200, 1000, 3000);
  f->count = ONE_OF(d, 40000, 800000, 800000, 1200000) / (f->length + 100);
  snprintf(f->name, sizeof f->name, "feed-%u", f->owner);
  admit(f, d);
  int home = MUST(aloft_connection_loop(world.runtime, f->readers[0].connection));
  int loop = f->way == WRITE ? home : one_in(d, 3) ? any_driver(d) : last_loop_but(home);
  await_start();
  if (loop != home && !one_in(d, 4)) slow_down(home, 30);
  pthread_t threads[READERS_MAX];
  for (uint32_t i = 0; i < f->readers_count; i++) threads[i] = spawn(read_to_end, &f->readers[i]);
  // A burst shortly before the shutdown is still on its way then.
  if (one_in(d, 2)) usleep(world.traffic_us);
  drive(loop, speak_next, f, "a sender to connections");
  for (uint32_t i = 0; i < f->readers_count; i++) pthread_join(threads[i], NULL);
}
