// Every function of libaloft, called after the runtime's end and before its destruction: from a
// plain thread, from on_ended, and from a callback that itself comes after the end. None traps or
// waits, and each promised callback comes. LateCallTests checks that no function is missing.
#include "aloft_http.h"
#include "sockets.h"

#define LONG_MS 600000 // longer than the test may take

// What is left of a runtime.
static struct {
  aloft_runtime *runtime;
  aloft_listener listener;
  aloft_connection connection, socket;
  aloft_exchange exchange;
  aloft_timer timer;
  aloft_descriptor_watch watch;
  aloft_blocking_job job;
  aloft_mailbox mailbox;
  aloft_message *request;
  aloft_pending_call call;
  aloft_sender *sender;
  aloft_watch *names;
  aloft_monitor *monitor;
  aloft_pool *pool;
  aloft_lease leases[4];
  aloft_lease_wait wait;
  aloft_supervisor *supervisor;
  aloft_worker *worker;
  aloft_work *work;
  aloft_message *message;
} old;
static int clients[3], ends[2];
static latch ready = LATCH_INIT(0), owed = LATCH_INIT(0);

static void *promise(latch *l) {
  pthread_mutex_lock(&l->mutex);
  l->left++;
  pthread_mutex_unlock(&l->mutex);
  return l;
}

// The call is refused, and so its callback never comes; or it is taken, and that reports the end.
#define REFUSED(code, call) do { void *context = NULL; EXPECT(code, call); } while (0)
#define TOLD(call) do { void *context = promise(&owed); OK(call); } while (0)

static void told(void *context) {
  CHECK(context != NULL);
  latch_down(context);
}
static void done(int status, void *context) { (void)status, told(context); }
static void failed(int status, void *context) {
  CHECK(status < 0);
  told(context);
}
static void nothing(void *context) { (void)context; }
static void replied(int status, aloft_message *reply, void *context) {
  CHECK(reply == NULL);
  failed(status, context);
}
static void not_leased(int status, aloft_lease lease, void *resource, void *context) {
  (void)lease, (void)resource, failed(status, context);
}
static void monitored(aloft_mailbox mailbox, int reason, void *context) {
  (void)mailbox, (void)reason, told(context);
}
static void reached(uint64_t count, uint64_t members, void *context) {
  CHECK(count == 0 && members == 0);
  told(context);
}
static void taken(aloft_snapshot *snapshot, void *context) {
  aloft_snapshot_free(snapshot), told(context);
}
static void never_ready(aloft_descriptor_watch watch, uint32_t events, void *context) {
  (void)watch, (void)events, (void)context, abort();
}
static void never_fired(aloft_connection connection, void *context) {
  (void)connection, (void)context, abort();
}
static void never_fed(aloft_message *message, void *context) {
  (void)message, (void)context, abort();
}
static int never_visited(aloft_key key, aloft_target target, void *context) {
  (void)key, (void)target, (void)context, abort();
}
static void changed(aloft_target gone, aloft_target came, void *context) {
  (void)gone, (void)came, (void)context;
}

// ---- The runtime's life

static void opened(aloft_connection connection, void *context) {
  (void)context;
  old.connection = connection;
  latch_down(&ready);
}

static void socket_opened(aloft_connection socket, void *context) {
  (void)context;
  old.socket = socket;
  latch_down(&ready);
}

static const aloft_websocket_callbacks socket_calls = {.struct_size = sizeof socket_calls,
                                                       .on_open = socket_opened};

static void requested(aloft_exchange exchange, const aloft_http_request *request, void *context) {
  if (aloft_http_value(request, "upgrade") != NULL) {
    OK(aloft_http_upgrade(exchange, NULL, &socket_calls, context));
    return;
  }
  old.exchange = exchange;
  latch_down(&ready);
}

static int keep_request(aloft_mailbox mailbox, aloft_message *message, void *context) {
  (void)mailbox, (void)context;
  old.request = aloft_message_retain(message);
  latch_down(&ready);
  return 0;
}

static void keep_work(aloft_worker *worker, aloft_message *message, aloft_work *work, void *state,
                      void *context) {
  (void)message, (void)state, (void)context;
  old.worker = worker;
  old.work = work;
  latch_down(&ready);
}

static void open_slot(aloft_pool *pool, uint32_t slot, uint32_t upstream, void *context) {
  (void)upstream, (void)context;
  OK(aloft_pool_opened(pool, slot, &old));
}

static void close_slot(aloft_pool *pool, uint32_t slot, void *resource, void *context) {
  (void)resource, (void)context;
  OK(aloft_pool_closed(pool, slot));
}

static void leased(int status, aloft_lease lease, void *resource, void *context) {
  CHECK(status == 0 && resource == &old);
  *(aloft_lease *)context = lease;
  latch_down(&ready);
}

static const aloft_callbacks calls = {.struct_size = sizeof calls, .on_open = opened};
static const aloft_http_callbacks http_calls = {.struct_size = sizeof http_calls,
                                                .on_request = requested};
static const aloft_mailbox_callbacks mailbox_calls = {.struct_size = sizeof mailbox_calls,
                                                      .on_message = keep_request};
static const aloft_worker_callbacks worker_calls = {.struct_size = sizeof worker_calls,
                                                    .on_message_async = keep_work};
static const aloft_pool_options pool_options = {.struct_size = sizeof pool_options, .size = 4};
static const aloft_pool_callbacks pool_calls = {
    .struct_size = sizeof pool_calls, .on_open = open_slot, .on_close = close_slot};

static void start_on_loop(void *unused) {
  OK(aloft_timer_start(old.runtime, LONG_MS, 0, nothing, unused, &old.timer));
  OK(aloft_descriptor_watch_start(old.runtime, ends[0], ALOFT_READABLE, never_ready, NULL,
                                  &old.watch));
  OK(aloft_blocking_run(old.runtime, 0, nothing, done, promise(&ready), &old.job));
}

static int ask(aloft_listener listener, const char *text) {
  char address[ALOFT_ADDRESS_SIZE];
  OK(aloft_listener_address(old.runtime, listener, address, sizeof address));
  promise(&ready);
  int client = dial_surely(address);
  CHECK(write(client, text, strlen(text)) == (ssize_t)strlen(text));
  return client;
}

static void live(void) {
  aloft_runtime_options options = {.struct_size = sizeof options, .event_loops = 2};
  aloft_listener web;
  aloft_mailbox worker;
  OK(aloft_runtime_create(&options, &old.runtime));
  OK(aloft_runtime_hold(old.runtime));
  OK(aloft_message_create("m", 1, &old.message));
  OK(aloft_listen(old.runtime, "127.0.0.1:0", NULL, &calls, NULL, &old.listener));
  OK(aloft_http_listen(old.runtime, "127.0.0.1:0", NULL, NULL, &http_calls, NULL, &web));
  clients[0] = ask(old.listener, "");
  clients[1] = ask(web, "GET / HTTP/1.1\r\nhost: a\r\n\r\n");
  clients[2] = ask(web, "GET / HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\n"
                        "upgrade: websocket\r\nsec-websocket-version: 13\r\n"
                        "sec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n");
  on_loop(old.runtime, 0, start_on_loop, NULL);
  OK(aloft_mailbox_open(old.runtime, 0, NULL, &mailbox_calls, NULL, &old.mailbox));
  promise(&ready);
  TOLD(aloft_mailbox_call_bytes(old.mailbox, "c", 1, 1, LONG_MS, replied, context, &old.call));
  TOLD(aloft_monitor_start(old.mailbox, monitored, context, &old.monitor));
  OK(aloft_sender_create(old.runtime, &old.sender));
  OK(aloft_sender_send_bytes(old.sender, old.mailbox, "gathered", 8, 1));
  OK(aloft_registry_watch(old.runtime, aloft_key_name("n"), 1, changed, NULL, &old.names, NULL));
  OK(aloft_pool_create(old.runtime, 0, &pool_options, &pool_calls, NULL, &old.pool));
  for (int i = 0; i < 4; i++) {
    promise(&ready);
    OK(aloft_pool_lease(old.pool, LONG_MS, leased, &old.leases[i]));
  }
  OK(aloft_supervisor_create(old.runtime, 0, NULL, NULL, NULL, &old.supervisor));
  OK(aloft_supervisor_add_worker(old.supervisor, "w", 1, NULL, &worker_calls, NULL));
  while (aloft_supervisor_mailbox(old.supervisor, "w", &worker) != 0) sched_yield();
  promise(&ready);
  OK(aloft_mailbox_send_bytes(worker, "w", 1, 1));
  latch_wait(&ready);
  TOLD(aloft_pool_lease_cancellable(old.pool, LONG_MS, not_leased, context, &old.wait));
}

// ---- After its end

static void use_runtime(aloft_runtime *r) {
  aloft_statistics statistics = {.struct_size = sizeof statistics};
  aloft_shutdown_report report = {.struct_size = sizeof report};
  aloft_snapshot *snapshot;
  EXPECT(ALOFT_ESHUTDOWN, aloft_runtime_shutdown(r, 0, NULL, NULL));
  EXPECT(1, aloft_runtime_is_shutting_down(r));
  OK(aloft_runtime_wait_for(r, LONG_MS, &report));
  EXPECT(ALOFT_ESHUTDOWN, aloft_runtime_hold(r));
  OK(aloft_runtime_release_hold(r));
  EXPECT(ALOFT_EINVAL, aloft_runtime_on_uncaught_error(r, NULL, NULL));
  EXPECT(2, aloft_loop_count(r));
  EXPECT(ALOFT_EWRONGTHREAD, aloft_loop_index(r));
  OK(aloft_statistics_get(r, 0, &statistics));
  OK(aloft_snapshot_take(r, LONG_MS, &snapshot));
  aloft_snapshot_free(snapshot);
  TOLD(aloft_snapshot_request(r, LONG_MS, taken, context));
  REFUSED(ALOFT_ESHUTDOWN, aloft_execute(r, 0, failed, context));
  TOLD(aloft_loop_when_room(r, 0, LONG_MS, failed, context));
  EXPECT(ALOFT_EWRONGTHREAD, aloft_timer_start(r, 0, 0, told, NULL, NULL));
  EXPECT(ALOFT_EWRONGTHREAD, aloft_timer_rearm(r, old.timer, 0));
  EXPECT(ALOFT_EWRONGTHREAD, aloft_timer_cancel(r, old.timer));
  EXPECT(ALOFT_EWRONGTHREAD, aloft_descriptor_watch_start(r, ends[0], 1, never_ready, NULL, NULL));
  EXPECT(ALOFT_EWRONGTHREAD, aloft_descriptor_watch_update(r, old.watch, ends[0], 1));
  EXPECT(ALOFT_EWRONGTHREAD, aloft_descriptor_watch_cancel(r, old.watch));
  EXPECT(ALOFT_EWRONGTHREAD, aloft_blocking_run(r, 0, told, failed, NULL, NULL));
  EXPECT(ALOFT_EWRONGTHREAD, aloft_blocking_cancel(r, old.job));
}

static void use_connection(aloft_runtime *r, aloft_connection c) {
  char text[ALOFT_ADDRESS_SIZE];
  aloft_listener listener;
  EXPECT(ALOFT_ESHUTDOWN, aloft_listen(r, "127.0.0.1:0", NULL, &calls, NULL, &listener));
  CHECK(aloft_listener_port(r, old.listener) > 0);
  OK(aloft_listener_address(r, old.listener, text, sizeof text));
  EXPECT(ALOFT_EWRONGTHREAD, aloft_connect(r, text, NULL, NULL, &calls, NULL, NULL));
  OK(aloft_listener_close(r, old.listener));
  CHECK(aloft_connection_loop(r, c) >= 0);
  REFUSED(ALOFT_ECLOSED, aloft_post(c, "p", 1, failed, context));
  EXPECT(ALOFT_ECLOSED, aloft_post_close(c));
  EXPECT(ALOFT_ECLOSED, aloft_post_reset(c));
  TOLD(aloft_connection_when_room(c, LONG_MS, failed, context));
  EXPECT(ALOFT_ECLOSED, aloft_write(c, "w", 1));
  EXPECT(ALOFT_ECLOSED, aloft_write_frame(c, "w", 1));
  EXPECT(ALOFT_ECLOSED, aloft_write_message(c, old.message));
  EXPECT(ALOFT_ECLOSED, aloft_write_message_frame(c, old.message));
  EXPECT(ALOFT_ECLOSED, aloft_finish_writing(c));
  EXPECT(ALOFT_ECLOSED, aloft_close(c));
  EXPECT(ALOFT_ECLOSED, aloft_reset(c));
  EXPECT(ALOFT_ECLOSED, aloft_pause_reading(c));
  EXPECT(ALOFT_ECLOSED, aloft_resume_reading(c));
  EXPECT(ALOFT_ECLOSED, aloft_is_reading_paused(c));
  EXPECT(ALOFT_ECLOSED, aloft_is_held_up(c));
  EXPECT(0, aloft_is_open(c));
  EXPECT(ALOFT_ECLOSED, aloft_queued_bytes(c));
  EXPECT(ALOFT_ECLOSED, aloft_set_user_data(c, &old));
  CHECK(aloft_user_data(c) == NULL);
  EXPECT(ALOFT_ECLOSED, aloft_peer_address(c, text, sizeof text));
  EXPECT(ALOFT_ECLOSED, aloft_local_address(c, text, sizeof text));
  EXPECT(ALOFT_ECLOSED, aloft_connection_timer_start(c, 0, 0, never_fired, NULL, NULL));
}

static void use_http(aloft_runtime *r, aloft_exchange e) {
  aloft_http_response response = {.struct_size = sizeof response, .status = 200};
  aloft_listener web;
  EXPECT(ALOFT_ESHUTDOWN, aloft_http_listen(r, "127.0.0.1:0", NULL, NULL, &http_calls, NULL, &web));
  EXPECT(ALOFT_ECLOSED, aloft_http_respond(e, &response));
  FILE *file = tmpfile();
  EXPECT(ALOFT_ECLOSED, aloft_http_respond_file(e, &response, fileno(file), 0));
  fclose(file);
  EXPECT(ALOFT_ECLOSED, aloft_http_begin(e, &response));
  EXPECT(ALOFT_ECLOSED, aloft_http_write(e, "w", 1));
  EXPECT(ALOFT_ECLOSED, aloft_http_finish(e));
  EXPECT(ALOFT_ECLOSED, aloft_http_abort(e));
  EXPECT(ALOFT_ECLOSED, aloft_http_pause_body(e));
  EXPECT(ALOFT_ECLOSED, aloft_http_resume_body(e));
  aloft_http_request request = {.struct_size = sizeof request, .method = "GET", .path = "/"};
  char value[2];
  EXPECT(ALOFT_ECLOSED, aloft_http_respond_folder(e, &request, ".", "/", NULL));
  OK(aloft_http_query_value("a=1", "a", 0, value, sizeof value, NULL));
  EXPECT(ALOFT_ECLOSED, aloft_http_upgrade(e, NULL, &socket_calls, NULL));
  EXPECT(ALOFT_ECLOSED, aloft_websocket_send(old.socket, ALOFT_WEBSOCKET_TEXT, "t", 1));
  EXPECT(ALOFT_ECLOSED, aloft_websocket_ping(old.socket, "p", 1));
  EXPECT(ALOFT_ECLOSED, aloft_websocket_close(old.socket, 1000, ""));
}

// A reference for a call that takes one.
static aloft_message *message(void) { return aloft_message_retain(old.message); }

static void use_mailbox(aloft_runtime *r, aloft_mailbox m) {
  aloft_mailbox_statistics statistics = {.struct_size = sizeof statistics};
  aloft_mailbox other;
  aloft_monitor *monitor;
  aloft_sender *sender;
  EXPECT(ALOFT_ESHUTDOWN, aloft_mailbox_open(r, 0, NULL, &mailbox_calls, NULL, &other));
  EXPECT(ALOFT_ECLOSED, aloft_mailbox_send(m, old.message, 1));
  EXPECT(ALOFT_ECLOSED, aloft_mailbox_send_bytes(m, "b", 1, 1));
  TOLD(aloft_mailbox_send_within(m, message(), 1, LONG_MS, failed, context));
  TOLD(aloft_mailbox_when_room(m, LONG_MS, failed, context));
  REFUSED(ALOFT_ECLOSED, aloft_mailbox_call(m, old.message, 1, LONG_MS, replied, context, NULL));
  REFUSED(ALOFT_ECLOSED, aloft_mailbox_call_bytes(m, "b", 1, 1, LONG_MS, replied, context, NULL));
  EXPECT(ALOFT_ENOENT, aloft_pending_call_cancel(old.call));
  EXPECT(0, aloft_message_is_awaited(old.request));
  EXPECT(ALOFT_ENOENT, aloft_message_reply(old.request, old.message));
  EXPECT(ALOFT_ENOENT, aloft_message_reply_bytes(old.request, "r", 1));
  EXPECT(ALOFT_ENOENT, aloft_message_refuse(old.request, ALOFT_EINVAL));
  CHECK(aloft_message_length(old.request) == 1 && *(char *)aloft_message_data(old.request) == 'c');
  aloft_message_release(old.request);
  EXPECT(ALOFT_ECLOSED, aloft_mailbox_close(m, 1));
  EXPECT(0, aloft_mailbox_is_open(m));
  EXPECT(0, aloft_mailbox_loop(r, m));
  EXPECT(ALOFT_ECLOSED, aloft_mailbox_suspend(m));
  EXPECT(ALOFT_ECLOSED, aloft_mailbox_resume(m));
  EXPECT(ALOFT_ECLOSED, aloft_mailbox_set_user_data(m, &old));
  CHECK(aloft_mailbox_user_data(m) == NULL);
  EXPECT(ALOFT_ECLOSED, aloft_mailbox_attach(m, old.connection));
  EXPECT(ALOFT_ECLOSED, aloft_mailbox_detach(m, old.connection));
  EXPECT(ALOFT_ECLOSED, aloft_mailbox_statistics_get(m, &statistics));
  OK(aloft_link(m, m));
  TOLD(aloft_monitor_start(m, monitored, context, &monitor));
  EXPECT(ALOFT_ENOENT, aloft_monitor_cancel(monitor));
  EXPECT(ALOFT_ENOENT, aloft_monitor_cancel(old.monitor));
  EXPECT(ALOFT_ECLOSED, aloft_sender_send(old.sender, m, old.message, 1));
  EXPECT(ALOFT_ECLOSED, aloft_sender_send_bytes(old.sender, m, "b", 1, 1));
  EXPECT(ALOFT_ECLOSED, aloft_sender_send_within(old.sender, m, old.message, 1, LONG_MS));
  OK(aloft_sender_flush(old.sender));
  OK(aloft_sender_flush_within(old.sender, LONG_MS));
  OK(aloft_sender_destroy(old.sender));
  OK(aloft_sender_create(r, &sender));
  OK(aloft_sender_destroy(sender));
}

static void use_registry(aloft_runtime *r, aloft_key k, aloft_target t) {
  aloft_target found;
  aloft_watch *watch;
  int code;
  EXPECT(ALOFT_ECLOSED, aloft_registry_register(r, k, t, NULL));
  EXPECT(ALOFT_ECLOSED, aloft_registry_take_over(r, k, t, NULL));
  EXPECT(ALOFT_ECLOSED, aloft_registry_replace(r, k, t, t, NULL));
  EXPECT(ALOFT_ENONAME, aloft_registry_unregister(r, k, t, NULL));
  EXPECT(ALOFT_ENONAME, aloft_registry_look_up(r, k, &found));
  EXPECT(0, aloft_registry_look_up_many(r, &k, 1, &found));
  EXPECT(0, aloft_registry_count(r, ALOFT_KEY_NAME));
  OK(aloft_registry_for_each(r, ALOFT_KEY_NAME, never_visited, NULL));
  EXPECT(ALOFT_ENONAME, aloft_registry_send(r, k, old.message, 1));
  EXPECT(ALOFT_ENONAME, aloft_registry_send_bytes(r, k, "b", 1, 1));
  EXPECT(0, aloft_registry_send_many(r, &k, &old.message, 1, 1, &code));
  REFUSED(ALOFT_ESHUTDOWN, aloft_registry_call(r, k, old.message, 1, 0, replied, context, NULL));
  REFUSED(ALOFT_ESHUTDOWN, aloft_registry_call_bytes(r, k, "b", 1, 1, 0, replied, context, NULL));
  EXPECT(ALOFT_ECLOSED, aloft_group_join(r, k, t));
  EXPECT(ALOFT_ENONAME, aloft_group_leave(r, k, t));
  EXPECT(0, aloft_group_count(r, k));
  EXPECT(0, aloft_group_members(r, k, &found, 1));
  EXPECT(ALOFT_ENONAME, aloft_group_send(r, k, ALOFT_PICK_ROUND_ROBIN, old.message, 1));
  EXPECT(0, aloft_group_broadcast(r, k, message(), 1, NULL));
  TOLD(aloft_group_broadcast_tell(r, k, message(), 1, reached, context));
  TOLD(aloft_group_when_room(r, k, LONG_MS, done, context));
  TOLD(aloft_watch_cancel(old.names, done, context));
  OK(aloft_registry_watch(r, k, 0, changed, NULL, &watch, NULL));
  TOLD(aloft_watch_cancel(watch, done, context));
  OK(aloft_group_watch(r, k, 0, changed, NULL, &watch));
  TOLD(aloft_watch_cancel(watch, done, context));
}

static void use_pool(aloft_runtime *r, aloft_pool *p) {
  aloft_pool_statistics statistics = {.struct_size = sizeof statistics};
  aloft_pool *other;
  aloft_lease lease;
  uint32_t attempt;
  void *resource;
  EXPECT(ALOFT_ESHUTDOWN, aloft_pool_create(r, 0, &pool_options, &pool_calls, NULL, &other));
  EXPECT(ALOFT_EAGAIN, aloft_pool_try_lease(p, &lease, &resource));
  TOLD(aloft_pool_lease(p, LONG_MS, not_leased, context));
  EXPECT(ALOFT_ESTALE, aloft_pool_lease_cancel(p, old.wait));
  TOLD(aloft_pool_lease_cancellable(p, LONG_MS, not_leased, context, &old.wait));
  OK(aloft_pool_set_name(p, "late"));
  OK(aloft_pool_resize(p, 1, 0, 0));
  OK(aloft_pool_evict(p, &old));
  EXPECT(ALOFT_ESHUTDOWN, aloft_pool_statistics_get(p, &statistics));
  EXPECT(ALOFT_ESTALE, aloft_pool_attempt(p, 0, done, NULL, &attempt));
  EXPECT(ALOFT_ESTALE, aloft_pool_opened(p, 0, &old));
  EXPECT(ALOFT_ESTALE, aloft_pool_opened_connection(p, 0, &old, old.connection));
  EXPECT(ALOFT_ESTALE, aloft_pool_open_failed(p, 0));
  EXPECT(ALOFT_ESTALE, aloft_pool_checked(p, 0, 1));
  EXPECT(ALOFT_ESTALE, aloft_pool_closed(p, 0));
  OK(aloft_pool_return(p, old.leases[0], ALOFT_LEASE_SOUND));
  OK(aloft_pool_bind_loop(p, old.leases[1], 0));
  OK(aloft_pool_bind_mailbox(p, old.leases[2], old.mailbox));
  OK(aloft_pool_bind_connection(p, old.leases[3], old.connection));
  TOLD(aloft_pool_destroy(p, 0, done, context));
}

static void use_supervisor(aloft_runtime *r, aloft_supervisor *s) {
  aloft_supervisor_statistics statistics = {.struct_size = sizeof statistics};
  aloft_process_options process = {.struct_size = sizeof process, .path = "/bin/true"};
  aloft_process_callbacks process_calls = {.struct_size = sizeof process_calls};
  aloft_supervisor *other;
  aloft_mailbox mailbox;
  EXPECT(ALOFT_ESHUTDOWN, aloft_supervisor_create(r, 0, NULL, NULL, NULL, &other));
  EXPECT(ALOFT_ESHUTDOWN, aloft_supervisor_add_worker(s, "x", 0, NULL, &worker_calls, NULL));
  EXPECT(ALOFT_ESHUTDOWN, aloft_supervisor_add_process(s, "x", &process, &process_calls, NULL));
  EXPECT(ALOFT_ESHUTDOWN, aloft_supervisor_mailbox(s, "w", &mailbox));
  EXPECT(ALOFT_ESHUTDOWN, aloft_supervisor_pid(s, "w"));
  EXPECT(ALOFT_ESHUTDOWN, aloft_supervisor_stop(s, "w"));
  EXPECT(ALOFT_ESHUTDOWN, aloft_supervisor_start(s, "w"));
  EXPECT(ALOFT_ESHUTDOWN, aloft_supervisor_restart(s, "w"));
  EXPECT(ALOFT_ESHUTDOWN, aloft_supervisor_remove(s, "w"));
  EXPECT(ALOFT_ESHUTDOWN, aloft_supervisor_statistics_get(s, &statistics));
  EXPECT(ALOFT_EWRONGTHREAD, aloft_worker_mailbox(old.worker, &mailbox));
  EXPECT(ALOFT_EWRONGTHREAD, aloft_worker_finish(old.worker));
  EXPECT(ALOFT_EWRONGTHREAD, aloft_worker_fail(old.worker, ALOFT_EINVAL));
  EXPECT(ALOFT_EWRONGTHREAD, aloft_worker_progress(old.worker));
  OK(aloft_work_complete(old.work, 0));
  TOLD(aloft_supervisor_destroy(s, failed, context));
}

static void use_all(int status, void *context) {
  aloft_queue *queue;
  (void)status;
  use_runtime(old.runtime);
  use_connection(old.runtime, old.connection);
  use_http(old.runtime, old.exchange);
  use_mailbox(old.runtime, old.mailbox);
  use_registry(old.runtime, aloft_key_name("n"), aloft_target_mailbox(old.mailbox));
  use_pool(old.runtime, old.pool);
  use_supervisor(old.runtime, old.supervisor);
  OK(aloft_queue_create(NULL, &queue));
  OK(aloft_queue_feed(queue, old.runtime, 0, never_fed, failed, promise(&owed)));
  OK(aloft_queue_destroy(queue));
  told(context);
}

// The end of a feed is reported while this thread serves what has come late for the loop.
static void use_all_in_callback(void) {
  aloft_queue *queue;
  OK(aloft_queue_create(NULL, &queue));
  OK(aloft_queue_feed(queue, old.runtime, 0, never_fed, use_all, promise(&owed)));
  OK(aloft_queue_destroy(queue));
}

int main(void) {
  enum { PLAIN_THREAD, ON_ENDED, LATE_CALLBACK };
  CHECK(pipe(ends) == 0);
  for (int place = PLAIN_THREAD; place <= LATE_CALLBACK; place++) {
    live();
    if (place == ON_ENDED) OK(aloft_runtime_shutdown(old.runtime, 0, use_all, promise(&owed)));
    else OK(aloft_runtime_shutdown(old.runtime, 0, NULL, NULL));
    OK(aloft_runtime_wait(old.runtime));
    if (place == PLAIN_THREAD) use_all(0, promise(&owed));
    if (place == LATE_CALLBACK) use_all_in_callback();
    latch_wait(&owed);
    OK(aloft_runtime_wait(old.runtime));
    OK(aloft_runtime_destroy(old.runtime));
    aloft_message_release(old.message);
    for (int i = 0; i < 3; i++) close(clients[i]);
  }
  puts("ended: ok");
  return 0;
}
