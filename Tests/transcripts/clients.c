// Clients, and the service's side of their connections. A request is a byte with its number, and an
// answer is an `order`. A client sends its orders before the shutdown, and its steps during it.
#include <arpa/inet.h>
#include <sys/socket.h>

#include "transcript.h"

enum { REQUESTS_MAX = 256, FAREWELL = 255 };

typedef struct query {
  order message;
  aloft_lease lease;
  void *resource;
} query;

typedef struct client {
  int index, socket;
  pthread_t thread;
  // The client's side.
  int answers;
  bool has_farewell, is_answered[REQUESTS_MAX];
  // The service's side.
  aloft_connection connection;
  atomic_bool is_open, is_closed;
  atomic_int taken, drains;
  history calls;
  query queries[REQUESTS_MAX];
  _Atomic uint64_t kept_lease;
} client;

static client clients[PARTS_MAX];
static aloft_pool *pool;

static int number(const client *c, const char *name) { return drawn("client", c->index, name); }

static bool is(const client *c, const char *name, const char *value) {
  return drawn_is("client", c->index, name, value);
}

// In the service

// An answer that is refused is missed by its client.
void client_answer(order message) {
  client *c = &clients[message.client];
  aloft_target target = aloft_target_connection(c->connection);
  if (number(c, "has_name") && aloft_registry_look_up(runtime, aloft_key_id(c->index), &target)) {
    return;
  }
  aloft_post((aloft_connection){target.id}, &message, sizeof message, NULL, NULL);
}

static void end_query(void *context) {
  query *q = context;
  client_answer(q->message);
  slots_give_back(q->resource);
  aloft_pool_return(pool, q->lease, ALOFT_LEASE_SOUND);
}

static void begin_query(int status, aloft_lease lease, void *resource, void *context) {
  query *q = context;
  if (status != 0) return note_lost(1, "leases that end with %s", aloft_err_name(status));
  q->lease = lease;
  slots_borrow(q->resource = resource);
  after_ms(number(&clients[q->message.client], "query_ms"), end_query, q);
}

static void keep_lease(int status, aloft_lease lease, void *resource UNUSED, void *context) {
  client *c = context;
  MUST(status);
  if (is(c, "lease", "bound")) MUST(aloft_pool_bind_connection(pool, lease, c->connection));
  c->kept_lease = lease.id;
}

static void enter(client *c, const char *call) {
  if (c->is_closed) note_wrong("client %d: %s after on_close", c->index, call);
  history_add(&c->calls, call);
}

static void on_open(aloft_connection connection, void *context) {
  client *c = context;
  enter(c, "on_open");
  c->connection = connection;
  aloft_target target = aloft_target_connection(connection);
  if (number(c, "has_name")) {
    MUST(aloft_registry_register(runtime, aloft_key_id(c->index), target, NULL));
  }
  c->is_open = true;
}

static void take(client *c, order message) {
  query *q = &c->queries[message.number];
  q->message = message;
  if (message.number == 0 && !is(c, "lease", "none")) {
    MUST(aloft_pool_lease(pool, ALOFT_NEVER, keep_lease, c));
  }
  if (is(c, "route", "direct")) aloft_write(c->connection, &message, sizeof message);
  if (is(c, "route", "worker")) worker_send(number(c, "target"), message);
  if (is(c, "route", "process")) process_send(number(c, "target"), message);
  if (is(c, "route", "pool")) MUST(aloft_pool_lease(pool, ALOFT_NEVER, begin_query, q));
  c->taken++;
}

static void on_data(aloft_connection _ UNUSED, const void *data, size_t length, void *context) {
  client *c = context;
  enter(c, c->drains > 0 ? "late on_data" : "early on_data");
  for (size_t i = 0; i < length; i++) take(c, (order){c->index, ((const uint8_t *)data)[i]});
}

static void on_drain(aloft_connection connection, void *context) {
  client *c = context;
  enter(c, "on_drain");
  if (c->drains++ > 0) note_wrong("client %d: on_drain is called again", c->index);
  aloft_write(connection, &(order){c->index, FAREWELL}, sizeof(order));
  if (is(c, "drain", "close")) aloft_close(connection);
}

static void on_close(aloft_connection _ UNUSED, int reason, int error UNUSED, void *context) {
  client *c = context;
  enter(c, "on_close");
  history_add(&c->calls, aloft_close_reason_text(reason));
  c->is_closed = true;
  if (is(c, "lease", "unbound")) aloft_pool_return(pool, (aloft_lease){c->kept_lease}, 0);
}

// In the client

static void ask(client *c, uint8_t request) { send(c->socket, &request, 1, MSG_NOSIGNAL); }

static bool receive(client *c) {
  order got;
  if (recv(c->socket, &got, sizeof got, MSG_WAITALL) != sizeof got) return false;
  if (got.client != c->index || c->is_answered[got.number]) {
    note_wrong("client %d: answers that are another's, or come again", c->index);
  } else if (got.number == FAREWELL) {
    c->has_farewell = true;
  } else {
    c->answers++;
  }
  c->is_answered[got.number] = true;
  return true;
}

static bool await_answers(client *c, int count) {
  while (c->answers < count && receive(c)) {}
  return c->answers >= count;
}

static void *go_on(void *context) {
  client *c = context;
  int asked = number(c, "orders");
  if (number(c, "gives_up")) {
    sleep_ms(number(c, "pause_ms"));
    setsockopt(c->socket, SOL_SOCKET, SO_LINGER, &(struct linger){1, 0}, sizeof(struct linger));
  } else {
    for (int steps = number(c, "steps"); await_answers(c, asked) && steps > 0; steps--) {
      sleep_ms(number(c, "pause_ms"));
      ask(c, asked++);
    }
    while (!(c->has_farewell && is(c, "drain", "finish")) && receive(c)) {}
  }
  close(c->socket);
  return NULL;
}

void client_connect(int index, aloft_pool *shared) {
  client *c = &clients[index];
  c->index = index;
  pool = shared;
  NEW(aloft_callbacks, callbacks, .on_open = on_open, .on_data = on_data, .on_close = on_close,
      .on_drain = is(c, "drain", "none") ? NULL : on_drain);
  aloft_listener listener;
  MUST(aloft_listen(runtime, "127.0.0.1:0", NULL, &callbacks, c, &listener));
  struct sockaddr_in to = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)},
                           .sin_port = htons(aloft_listener_port(runtime, listener))};
  c->socket = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  MUST(connect(c->socket, (struct sockaddr *)&to, sizeof to));
  AWAIT(c->is_open);
}

// Returns when the service has taken them all.
void client_order(int index) {
  client *c = &clients[index];
  for (int i = 0; i < number(c, "orders"); i++) ask(c, i);
  AWAIT(c->taken == number(c, "orders") && (is(c, "lease", "none") || c->kept_lease != 0));
}

void client_go_on(int index) { clients[index].thread = spawn(go_on, &clients[index]); }

void client_note(int index) {
  client *c = &clients[index];
  pthread_join(c->thread, NULL);
  note_lost(!c->is_closed, "client %d: on_close", index);
  // What one that gives up has seen, and whether it was told, depends on who was first.
  if (number(c, "gives_up")) return;
  int orders = number(c, "orders"), answered = c->answers < orders ? c->answers : orders;
  note_lost(orders - answered, "client %d: answers to its orders", index);
  note_lost(number(c, "steps") - (c->answers - answered), "client %d: steps of its transaction",
            index);
  note_lost(!is(c, "drain", "none") && !c->has_farewell, "client %d: what on_drain writes", index);
  note_fact(c->calls.text, "client %d: its callbacks", index);
}
