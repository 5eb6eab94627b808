// Requests that need a pool and a worker, cancelled by their clients or overtaken by a shutdown.
#include "peers.h"

typedef struct service {
  aloft_pool *pool;
  aloft_supervisor *supervisor;
  aloft_mailbox worker;
  uint32_t work_us;
  atomic_uint arrived; // the number of the last request that the server has read
} service;

typedef struct request {
  service *service;
  aloft_connection client;
  uint32_t loop, number;
  aloft_lease lease;
  int status;
  promise *ended;
} request;

static void open_resource(aloft_pool *pool, uint32_t slot, uint32_t upstream UNUSED, void *s) {
  aloft_pool_opened(pool, slot, s);
}

static void close_resource(aloft_pool *pool, uint32_t slot, void *resource UNUSED, void *s UNUSED) {
  aloft_pool_closed(pool, slot);
}

static int echo(aloft_worker *worker UNUSED, aloft_message *m, void *state UNUSED, void *context) {
  work(((service *)context)->work_us / 1000.0);
  aloft_message_reply_bytes(m, aloft_message_data(m), aloft_message_length(m));
  return 0;
}

static void answer(int status, void *context);

static void answer_on_loop(int status UNUSED, void *context) {
  request *r = context;
  int code = aloft_execute(world.runtime, r->loop, answer, r);
  if (code == ALOFT_EAGAIN) {
    MUST(aloft_loop_when_room(world.runtime, r->loop, 60000, answer_on_loop, r));
  } else if (code != 0) {
    promise_keep(r->ended);
  }
}

static void answer(int status, void *context) {
  request *r = context;
  promise_keep(r->ended);
  if (status != 0 || aloft_write(r->client, &r->number, sizeof r->number) != 0) return;
  // Without time, the loops end in any order.
  REQUIRE(ENDS, r->status == 0 || (world.is_stopping && world.drain_ms == 0),
          "a request whose client is still there has failed with %s", aloft_err_name(r->status));
  aloft_close(r->client);
}

static void on_replied(int status, aloft_message *reply, void *context) {
  request *r = context;
  REQUIRE(OWNER, status != 0 || memcmp(aloft_message_data(reply), &r->number, 4) == 0,
          "a call has got the reply to another");
  r->status = status;
  aloft_pool_return(r->service->pool, r->lease, ALOFT_LEASE_SOUND);
  answer_on_loop(0, r);
}

static void on_leased(int status, aloft_lease lease, void *resource UNUSED, void *context) {
  request *r = context;
  r->lease = lease;
  r->status = status;
  if (status != 0) return answer_on_loop(0, r);
  int code = aloft_mailbox_call_bytes(r->service->worker, &r->number, sizeof r->number, NORMAL,
                                      ALOFT_NEVER, on_replied, r, NULL);
  if (code != 0) on_replied(code, NULL, r);
}

static void on_request(aloft_connection client, const void *data, size_t length, void *context) {
  request *r = zeroed(sizeof *r);
  REQUIRE(SET_UP, length == sizeof r->number, "a request of four bytes came in parts");
  memcpy(&r->number, data, length);
  r->service = context;
  r->client = client;
  r->loop = MUST(aloft_loop_index(world.runtime));
  r->ended = promise_new("the end of a request", r);
  r->service->arrived = r->number;
  aloft_set_user_data(client, r);
  MUST(aloft_pool_lease(r->service->pool, ALOFT_NEVER, on_leased, r));
}

static void on_drain(aloft_connection client, void *context UNUSED) {
  if (aloft_user_data(client) == NULL) aloft_close(client);
}

static void destroy(void *context) {
  service *s = context;
  MUST(aloft_supervisor_destroy(s->supervisor, NULL, NULL));
  MUST(aloft_pool_destroy(s->pool, 0, NULL, NULL));
}

static void judge_unanswered(void *context UNUSED) {
  NEW(aloft_shutdown_report, report);
  MUST(aloft_runtime_wait_for(world.runtime, 0, &report));
  REQUIRE(DELIVERY, report.connections > 0 || world.drain_ms == 0,
          "a request that had arrived got no answer, and the shutdown reports no connection");
}

static service *service_start(dice *d, aloft_listener *listener) {
  char address[ALOFT_ADDRESS_SIZE];
  service *s = zeroed(sizeof *s);
  s->work_us = ONE_OF(d, 0, 500, 5000);
  NEW(aloft_pool_options, limits, .size = 1 + below(d, 3));
  NEW(aloft_pool_callbacks, resources, .on_open = open_resource, .on_close = close_resource);
  MUST(aloft_pool_create(world.runtime, below(d, world.loops), &limits, &resources, s, &s->pool));
  MUST(aloft_supervisor_create(world.runtime, below(d, world.loops), NULL, NULL, NULL,
                               &s->supervisor));
  NEW(aloft_worker_callbacks, worker, .on_message = echo);
  MUST(aloft_supervisor_add_worker(s->supervisor, "echo", below(d, world.loops), NULL, &worker, s));
  MUST(aloft_supervisor_mailbox(s->supervisor, "echo", &s->worker));
  afterwards(destroy, s);
  any_address(d, address);
  NEW(aloft_callbacks, callbacks, .on_data = on_request, .on_drain = on_drain);
  MUST(aloft_listen(world.runtime, address, NULL, &callbacks, s, listener));
  return s;
}

void mix_requests(dice *d) {
  aloft_listener listener;
  if (!set_up_begin()) return;
  service *s = service_start(d, &listener);
  set_up_end();
  for (uint32_t number = 1; number <= 40 && set_up_begin(); number++) {
    uint32_t answered = 0;
    peer client = peer_dial(listener, false);
    set_up_end();
    bool gives_up = !peer_write(&client, &number, sizeof number) || one_in(d, 5);
    if (gives_up) usleep(below(d, 2000));
    bool is_cut = !gives_up && !peer_read(&client, &answered, sizeof answered);
    peer_close(&client, gives_up);
    if (is_cut) {
      REQUIRE(DELIVERY, world.is_stopping, "a request got no answer");
      if (s->arrived == number) afterwards(judge_unanswered, NULL);
      return;
    }
    REQUIRE(OWNER, gives_up || answered == number, "request %u got answer %u", number, answered);
    book->progress++;
  }
}
