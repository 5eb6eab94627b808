// Orders that a shutdown overtakes. Connections pass them to a supplier, whose answers are posted,
// written on any thread, or sent by name. Clients order in one burst, or until they see the end.
#include "orders.h"

#include <arpa/inet.h>

#include "peers.h"

enum { CLIENTS_MAX = 3, WINDOW_MAX = 300 };
_Static_assert(CLIENTS_MAX * WINDOW_MAX <= ORDERS_MAX, "a supplier has room for all orders");

typedef struct shop shop;

typedef struct client {
  shop *shop;
  peer peer;
  aloft_connection connection;
  lane *orders, *answers;
  uint32_t owner, count, window;
  bool ends_in_frame;
  atomic_uint refused;
  atomic_bool is_closed; // by the program
} client;

struct shop {
  supplier supplier;
  bool answers_by_name, uses_plain_calls, closes_when_settled;
  atomic_uint opened;
  client clients[CLIENTS_MAX];
};

// By the lane of their orders.
static client *clients[COUNT(book->lanes)];

// ---- The server

static void on_open(aloft_connection connection, void *context) {
  shop *s = context;
  client *c = &s->clients[s->opened]; // Peers connect one after the other.
  c->connection = connection;
  MUST(aloft_set_user_data(connection, c));
  if (s->answers_by_name) {
    MUST(aloft_registry_register(world.runtime, aloft_key_id(c->owner),
                                 aloft_target_connection(connection), NULL));
  }
  s->opened++;
}

static void on_order(aloft_connection connection, const void *data, size_t length, void *context) {
  supplier *from = &((shop *)context)->supplier;
  client *c = aloft_user_data(connection);
  REQUIRE(DELIVERY, length == ORDER_BYTES, "a connection gets %zu bytes of an order", length);
  if (from->take(from->subject, data)) {
    lane_owe(c->orders);
  } else {
    c->refused++;
  }
}

bool take_by_mail(void *subject, const void *order) {
  return aloft_mailbox_send_bytes(((target *)subject)->mailbox, order, ORDER_BYTES, NORMAL) == 0;
}

// Returns false if the sender is told that it won't arrive.
static bool send_answer(client *c, note head) {
  if (c->shop->answers_by_name) {
    aloft_registry_send_bytes(world.runtime, aloft_key_id(c->owner), &head, sizeof head, NORMAL);
    return true;
  }
  int code = c->shop->uses_plain_calls ? aloft_write(c->connection, &head, sizeof head)
                                       : aloft_post(c->connection, &head, sizeof head, NULL, NULL);
  REQUIRE(DELIVERY, code != ALOFT_EAGAIN, "a post is refused although its loop's backlog has room");
  return code == 0;
}

void answer_order(note order) {
  client *c = clients[order.lane];
  lane *l = c->answers;
  l->accepted++;
  bool is_sent = send_answer(c, (note){c->owner, l - book->lanes, l->numbered++, sizeof order});
  // The runtime can't report an answer that it doesn't expect, and that comes after half its time.
  l->owed += is_before_half_time() || (is_sent && c->shop->supplier.sight == SEEN);
}

static uint32_t answers_due(client *c) { return c->orders->accepted - c->orders->crashed; }

static bool is_settled(client *c) { return c->answers->handled == answers_due(c); }

static void close_if_settled(void *context) {
  client *c = context;
  if (!is_settled(c)) return;
  aloft_close(c->connection);
  c->is_closed = true;
}

// With ample time, each order that was read is owed its answer.
static void claim_answers(void *context) {
  shop *s = context;
  for (client *c = s->clients; c < s->clients + s->opened; c++) {
    c->answers->owed = c->answers->accepted = answers_due(c);
  }
}

// ---- Clients

static void order(client *c, uint32_t count) {
  struct {
    uint32_t length;
    char bytes[ORDER_BYTES];
  } frames[WINDOW_MAX];
  for (uint32_t i = 0; i < count; i++) {
    frames[i].length = htonl(ORDER_BYTES);
    note head = {c->shop->supplier.owner, c->orders - book->lanes, c->orders->numbered++,
                 ORDER_BYTES};
    note_write(frames[i].bytes, head);
  }
  peer_write(&c->peer, frames, count * sizeof *frames);
  if (c->ends_in_frame) peer_write(&c->peer, frames, sizeof *frames / 2);
}

// Orders what its window allows. Returns whether an answer or the end has come.
static bool order_and_look(client *c) {
  uint32_t sent = c->orders->numbered;
  uint32_t room = c->window - (sent - c->answers->handled - c->refused - c->orders->crashed);
  if (room > 0 && sent < c->count && peer_has_room(&c->peer)) order(c, room);
  // Only a settled connection's loop is asked, because tasks would keep the runtime from its quiet.
  if (c->shop->closes_when_settled && world.is_stopping && !c->is_closed && is_settled(c)) {
    int loop = aloft_connection_loop(world.runtime, c->connection);
    if (loop >= 0) on_loop(loop, close_if_settled, c);
  }
  return peer_has_data(&c->peer);
}

static void *shop_to_end(void *context) {
  client *c = context;
  for (note head;; receive(c->owner, &head, sizeof head)) {
    INSIST(ENDS, order_and_look(c), "a client has %u of %u answers, and gets no more and no end",
           c->answers->handled, answers_due(c));
    if (!peer_read(&c->peer, &head, sizeof head)) break;
  }
  peer_close(&c->peer, false);
  return NULL;
}

static void admit(shop *s, client *c, aloft_listener listener, bool is_encrypted, dice *d) {
  c->shop = s;
  c->owner = owner_new();
  c->orders = lane_of(s->supplier.orders);
  c->answers = lane_of(s->supplier.answers);
  c->window = ONE_OF(d, 1, 20, WINDOW_MAX);
  c->count = ONE_OF(d, c->window, UINT32_MAX, UINT32_MAX);
  c->ends_in_frame = c->count == c->window && one_in(d, 2);
  clients[c->orders - book->lanes] = c;
  c->peer = peer_dial(listener, is_encrypted);
  INSIST(ENDS, s->clients + s->opened > c, "on_open isn't called for a connection");
}

void serve_orders(supplier from, dice *d) {
  shop *s = zeroed(sizeof *s);
  s->supplier = from;
  s->answers_by_name = one_in(d, 3);
  // The previous release takes the plain calls only on the connection's loop.
  s->uses_plain_calls = one_in(d, 2) && !is_previous_release();
  bool is_encrypted = one_in(d, 2), ends_soon = avoids_delay(d);
  s->closes_when_settled = from.sight != SEEN && ends_soon;
  NEW(aloft_callbacks, callbacks, .on_open = on_open, .on_data = on_order);
  if (from.sight == SEEN ? ends_soon : from.sight == IN_PROCESS && one_in(d, 2)) {
    callbacks.on_drain = close_at_drain;
  }
  aloft_listener listener =
    listen_roomily(d, ALOFT_FRAMING_LENGTH_PREFIXED, is_encrypted, &callbacks, s);
  uint32_t count = 1 + below(d, CLIENTS_MAX);
  for (uint32_t i = 0; i < count; i++) admit(s, &s->clients[i], listener, is_encrypted, d);
  if (has_ample_time()) afterwards(claim_answers, s);
  await_start();
  pthread_t threads[CLIENTS_MAX];
  for (uint32_t i = 0; i < count; i++) threads[i] = spawn(shop_to_end, &s->clients[i]);
  for (uint32_t i = 0; i < count; i++) pthread_join(threads[i], NULL);
}

void mix_orders(dice *d) {
  target *worker = steady_worker(d, answer_order);
  serve_orders((supplier){SEEN, MAIL, ANSWERS, worker->owner, take_by_mail, worker}, d);
}
