// Orders that a shutdown overtakes. A connection without on_drain passes each to a worker or a
// process, whose answer is sent by name. Clients order in one burst, or until they see the end.
#include <arpa/inet.h>

#include "peers.h"

enum { CLIENTS_MAX = 3, ORDER_BYTES = 32, WINDOW_MAX = 300 };

typedef struct client {
  target *worker;
  peer peer;
  lane *orders, *answers;
  uint32_t owner, count, window;
  atomic_uint refused;
} client;

typedef struct shop {
  atomic_uint opened;
  client clients[CLIENTS_MAX];
} shop;

// By the lane of their orders.
static client *clients[COUNT(book->lanes)];

static void on_open(aloft_connection connection, void *context) {
  shop *s = context;
  client *c = &s->clients[s->opened]; // Peers connect one after the other.
  MUST(aloft_set_user_data(connection, c));
  MUST(aloft_registry_register(world.runtime, aloft_key_id(c->owner),
                               aloft_target_connection(connection), NULL));
  s->opened++;
}

static void on_order(aloft_connection connection, const void *data, size_t length, void *s UNUSED) {
  client *c = aloft_user_data(connection);
  if (aloft_mailbox_send_bytes(c->worker->mailbox, data, length, NORMAL) == 0) {
    lane_owe(c->orders);
  } else {
    c->refused++;
  }
}

static void answer(note order) {
  client *c = clients[order.lane];
  note head = {c->owner, c->answers - book->lanes, order.number, sizeof head};
  lane_owe(c->answers);
  aloft_registry_send_bytes(world.runtime, aloft_key_id(c->owner), &head, sizeof head, NORMAL);
}

static void order(client *c, uint32_t count) {
  struct {
    uint32_t length;
    char bytes[ORDER_BYTES];
  } frames[WINDOW_MAX];
  for (uint32_t i = 0; i < count; i++) {
    frames[i].length = htonl(ORDER_BYTES);
    note head = {c->worker->owner, c->orders - book->lanes, c->orders->numbered++, ORDER_BYTES};
    note_write(frames[i].bytes, head);
  }
  peer_write(&c->peer, frames, count * sizeof *frames);
}

// Orders what its window allows. Returns whether an answer or the end has come.
static bool order_and_look(client *c) {
  uint32_t sent = c->orders->numbered, room = c->window - (sent - c->answers->handled - c->refused);
  if (room > 0 && sent < c->count && peer_has_room(&c->peer)) order(c, room);
  return peer_has_input(&c->peer, 0);
}

static void *shop_to_end(void *context) {
  client *c = context;
  for (note head;; receive(c->owner, &head, sizeof head)) {
    INSIST(ENDS, order_and_look(c), "a client gets neither an answer nor an end");
    if (!peer_read(&c->peer, &head, sizeof head)) break;
  }
  peer_close(&c->peer, false);
  return NULL;
}

void mix_orders(dice *d) {
  shop *s = zeroed(sizeof *s);
  bool is_process = one_in(d, 3), is_encrypted = one_in(d, 2);
  target *worker = steady_child(d, is_process, answer);
  NEW(aloft_callbacks, callbacks, .on_open = on_open, .on_data = on_order);
  aloft_listener listener =
    listen_roomily(d, ALOFT_FRAMING_LENGTH_PREFIXED, is_encrypted, &callbacks, s);
  uint32_t count = 1 + below(d, CLIENTS_MAX);
  for (uint32_t i = 0; i < count; i++) {
    client *c = &s->clients[i];
    c->worker = worker;
    c->owner = owner_new();
    c->orders = lane_of(is_process ? PROCESS_MAIL : MAIL);
    c->answers = lane_of(ANSWERS);
    c->window = ONE_OF(d, 1, 20, WINDOW_MAX);
    c->count = ONE_OF(d, c->window, UINT32_MAX, UINT32_MAX);
    clients[c->orders - book->lanes] = c;
    c->peer = peer_dial(listener, is_encrypted);
    INSIST(ENDS, s->opened > i, "on_open isn't called for a connection");
  }
  await_start();
  pthread_t threads[CLIENTS_MAX];
  for (uint32_t i = 0; i < count; i++) threads[i] = spawn(shop_to_end, &s->clients[i]);
  for (uint32_t i = 0; i < count; i++) pthread_join(threads[i], NULL);
}
