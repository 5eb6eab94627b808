// Aloft's C API as it stood at commit 5d4be1b: compiled against the headers of then, run with the
// library of today.
#include <aloft.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>
static int checks, failures;
static char first[512];
static void check(int ok, const char *what, int line) {
  checks++;
  if (!ok && failures++ == 0)
    snprintf(first, sizeof first, "line %d, %s (%s)", line, what, aloft_last_error_message());
}
#define CHECK(x) check((x) ? 1 : 0, #x, __LINE__)
#define SOON(x)                                                                                    \
  do {                                                                                             \
    int ok_ = 0;                                                                                   \
    for (int i_ = 0; i_ < 1000 && !(ok_ = (x) ? 1 : 0); i_++) usleep(10000);                       \
    check(ok_, #x, __LINE__);                                                                      \
  } while (0)
// As the header has it: zero a struct, set struct_size, and set what you care for.
#define NEW(type, name)                                                                            \
  type name;                                                                                       \
  memset(&name, 0, sizeof name);                                                                   \
  name.struct_size = sizeof name
// A later library has longer structs, and writes no more than struct_size says.
#define FILLED(type, name, call)                                                                   \
  struct {                                                                                         \
    type s;                                                                                        \
    uint64_t after;                                                                                \
  } name;                                                                                          \
  memset(&name, 0, sizeof name);                                                                   \
  name.s.struct_size = sizeof name.s;                                                              \
  name.after = 77;                                                                                 \
  CHECK((call) == 0 && name.after == 77)
static aloft_runtime *runtime;
static volatile int ran;
static void run(int status, void *body) {
  CHECK(status == 0), (*(void (**)(void))body)(), ran++;
}
static void on_loop(uint32_t loop, void (*body)(void)) { // and waits for it
  int before = ran;
  CHECK(aloft_execute(runtime, loop, run, (void *)&body) == 0);
  SOON(ran != before);
}
static aloft_message *text(const char *s) {
  aloft_message *m = NULL;
  CHECK(aloft_message_create(s, strlen(s), &m) == 0);
  return m;
}
static int is(const void *data, size_t length, const char *s) {
  return length == strlen(s) && memcmp(data, s, length) == 0;
}
static int was(aloft_message *m, const char *s) { // and gives it back
  int same = is(aloft_message_data(m), aloft_message_length(m), s);
  aloft_message_release(m);
  return same;
}

static void errors_and_messages(void) {
  aloft_message *m;
#define SAME(name, value, words)                                                                   \
  CHECK(strcmp(aloft_err_name(value), #name) == 0 && aloft_strerror(ALOFT_##name)[0] != 0);
  ALOFT_ERRNO_MAP(SAME)
  CHECK(aloft_version() >= ALOFT_VERSION && aloft_version_string()[0] != 0 &&
        strcmp(aloft_err_name(-4000), "EUNKNOWN") == 0);
  CHECK(aloft_runtime_create(NULL, NULL) == ALOFT_EINVAL && aloft_last_error_message()[0] != 0);
  CHECK(aloft_close_reason_text(ALOFT_CLOSED_STALLED)[0] != 0);
  m = text("abc");
  CHECK(aloft_message_tag(m) == 0 && aloft_message_set_tag(m, 7) == 0 && aloft_message_tag(m) == 7);
  CHECK(aloft_message_retain(m) == m && was(m, "abc") && was(m, "abc"));
}

static void queues(void) {
  aloft_queue *q;
  aloft_message *m, *many[4];
  NEW(aloft_queue_options, options);
  options.capacity = 2;
  CHECK(aloft_queue_create(&options, &q) == 0);
  CHECK(aloft_queue_pop(q, &m) == ALOFT_EAGAIN &&
        aloft_queue_pop_within(q, &m, 1) == ALOFT_ETIMEDOUT);
  CHECK(aloft_queue_push(q, text("1")) == 0 && aloft_queue_push_within(q, text("2"), 10) == 0);
  m = text("3");
  CHECK(aloft_queue_push(q, m) == ALOFT_EFULL &&
        aloft_queue_push_within(q, m, 1) == ALOFT_ETIMEDOUT);
  CHECK(aloft_queue_pop_within(q, &many[0], ALOFT_NEVER) == 0 && was(many[0], "1") &&
        aloft_queue_push(q, m) == 0);
  CHECK(aloft_queue_pop_many(q, many, 4) == 2 && was(many[0], "2") && was(many[1], "3"));
  CHECK(aloft_queue_close(q) == 0 && aloft_queue_pop(q, &m) == ALOFT_ECLOSED);
  FILLED(aloft_queue_statistics, s, aloft_queue_statistics_get(q, &s.s));
  CHECK(s.s.accepted == 3 && s.s.delivered == 3 && s.s.refused >= 2 && s.s.depth == 0 &&
        aloft_queue_destroy(q) == 0);
  options.overflow = ALOFT_OVERFLOW_DROP_OLDEST;
  CHECK(aloft_queue_create(&options, &q) == 0);
  for (int i = 0; i < 3; i++) CHECK(aloft_queue_push(q, text(i == 0 ? "0" : "x")) == 0);
  CHECK(aloft_queue_pop(q, &m) == 0 && was(m, "x") && aloft_queue_destroy(q) == 0);
}

// ---- Connections: a server of frames, which answers from where the bytes lie
static aloft_connection client;
static char address[ALOFT_ADDRESS_SIZE];
static volatile int opened, answers, closed, why, ticks;
static void serve(aloft_connection c, const void *data, size_t length, void *context) {
  aloft_message *m;
  CHECK(context == address && aloft_message_take(data, length, &m) == 0);
  if (is(data, length, "1")) CHECK(aloft_write_message_frame(c, m) == 0);
  else CHECK(aloft_write_frame(c, data, length) == 0 && (aloft_message_release(m), 1));
}
static void client_open(aloft_connection c, void *context) {
  char peer[ALOFT_ADDRESS_SIZE], own[ALOFT_ADDRESS_SIZE];
  client = c, opened++;
  CHECK(aloft_peer_address(c, peer, sizeof peer) == 0 && strcmp(peer, address) == 0 &&
        aloft_local_address(c, own, sizeof own) == 0);
  CHECK(aloft_set_user_data(c, context) == 0 && aloft_write(c, "\0\0\0\0011", 5) == 0 &&
        aloft_write_frame(c, "22", 2) == 0);
}
static void client_data(aloft_connection c, const void *data, size_t length, void *context) {
  CHECK((answers == 2 ? length == 60 : is(data, length, answers == 0 ? "1" : "22")) &&
        c.id == client.id && aloft_user_data(c) == context);
  answers++;
}
static void client_close(aloft_connection c, int reason, int error, void *context) {
  CHECK(aloft_user_data(c) == (error == 0 ? context : NULL) &&
        aloft_write(c, "x", 1) == ALOFT_ECLOSED && aloft_close(c) == ALOFT_ECLOSED &&
        aloft_reset(c) == ALOFT_ECLOSED);
  why = error != 0 ? error : reason;
  closed++;
}
static void dial(void) {
  NEW(aloft_connection_options, options);
  NEW(aloft_callbacks, callbacks);
  options.framing = ALOFT_FRAMING_LENGTH_PREFIXED;
  options.frame_bytes_max = 100, options.high_water_bytes = 1000, options.low_water_bytes = 10,
  options.queued_bytes_max = 2000;
  options.idle_timeout_ms = ALOFT_NEVER, options.connect_timeout_ms = 5000,
  options.stall_timeout_ms = 5000;
  callbacks.on_open = client_open, callbacks.on_data = client_data,
  callbacks.on_close = client_close;
  CHECK(aloft_connect(runtime, address, "127.0.0.1:0", &options, &callbacks, &client, &client) ==
        0);
}
static void use_client(void) {
  static char big[1900];
  CHECK(aloft_is_open(client) == 1 && aloft_connection_loop(runtime, client) == 1 &&
        aloft_loop_index(runtime) == 1);
  CHECK(aloft_pause_reading(client) == 0 && aloft_resume_reading(client) == 0 &&
        aloft_queued_bytes(client) == 0);
  CHECK(aloft_write_frame(client, big, 60) == 0 && aloft_queued_bytes(client) >= 0 &&
        aloft_finish_writing(client) == 0);
  CHECK(aloft_write(client, "x", 1) == ALOFT_ECLOSED);
}
static aloft_timer periodic, moved;
static void tick(void *context) {
  if (context == &periodic && ++ticks % 100 == 3) CHECK(aloft_timer_cancel(runtime, periodic) == 0);
  if (context == &moved) ticks += 100;
}
static void timers(void) {
  CHECK(aloft_timer_start(runtime, 1, 2, tick, &periodic, &periodic) == 0 &&
        aloft_timer_start(runtime, 60000, 0, tick, &moved, &moved) == 0);
  CHECK(aloft_timer_rearm(runtime, moved, 20) == 0);
}
static void connections(void) {
  NEW(aloft_connection_options, options);
  NEW(aloft_callbacks, callbacks);
  aloft_listener listener;
  options.framing = ALOFT_FRAMING_LENGTH_PREFIXED, options.backlog = 16;
  callbacks.on_data = serve;
  CHECK(aloft_listen(runtime, "127.0.0.1:0", &options, &callbacks, address, &listener) == 0);
  CHECK(aloft_listener_address(runtime, listener, address, sizeof address) == 0 &&
        atoi(strchr(address, ':') + 1) == aloft_listener_port(runtime, listener));
  CHECK(aloft_listen(runtime, "nowhere", NULL, &callbacks, NULL, NULL) == ALOFT_EINVAL);
  on_loop(1, dial);
  SOON(opened == 1 && answers == 2);
  CHECK(aloft_write(client, "x", 1) == ALOFT_EWRONGTHREAD);
  on_loop(1, use_client);
  SOON(closed == 1 && answers == 3);
  CHECK(why == ALOFT_CLOSED_BY_PEER);
  CHECK(aloft_listener_close(runtime, listener) == 0);
  on_loop(1, dial);
  SOON(closed == 2);
  CHECK(why == ALOFT_ECONNREFUSED);
  on_loop(0, timers);
  SOON(ticks == 103);
  FILLED(aloft_statistics, s, aloft_statistics_get(runtime, ALOFT_ALL_LOOPS, &s.s));
  CHECK(s.s.accepted == 1 && s.s.connected == 1 && s.s.closed >= 2 && s.s.bytes_received > 0 &&
        s.s.timers_fired >= 4);
}

// ---- Mailboxes, names, groups
static volatile int received, drained, box_closed, changes, accepted_later;
static char order[16];
static int on_message(aloft_mailbox box, aloft_message *m, void *context) {
  CHECK(aloft_mailbox_is_open(box) >= 0 && context == order && aloft_message_length(m) == 1);
  if (received < 15) order[received] = *(char *)aloft_message_data(m);
  __atomic_fetch_add(&received, 1, __ATOMIC_SEQ_CST); // two loops count
  return 0;
}
static void on_drained(aloft_mailbox box, void *context) {
  (void)box, (void)context, drained++;
}
static void on_box_close(aloft_mailbox box, int reason, void *context) {
  (void)box, (void)context, CHECK(reason == ALOFT_MAILBOX_CLOSED), box_closed++;
}
static void later(int status, void *context) {
  (void)context, CHECK(status == 0), accepted_later++;
}
static void changed(aloft_target gone, aloft_target came, void *context) {
  (void)context, CHECK(gone.id != came.id), changes++;
}
static int visit(aloft_key key, aloft_target target, void *context) {
  return CHECK(key.low == 5 && target.kind == ALOFT_TARGET_MAILBOX), ++*(int *)context;
}
static aloft_mailbox box, other;
static void suspend(void) {
  CHECK(aloft_mailbox_suspend(box) == 0 && aloft_mailbox_set_user_data(box, order) == 0 &&
        aloft_mailbox_user_data(box) == order);
}
static void resume(void) {
  FILLED(aloft_mailbox_statistics, s, aloft_mailbox_statistics_get(box, &s.s));
  CHECK(s.s.depth == 3 && s.s.handled == 0 && aloft_mailbox_attach(box, client) <= 0 &&
        aloft_mailbox_detach(box, client) <= 0 && aloft_mailbox_resume(box) == 0);
}
static void mailboxes(void) {
  NEW(aloft_mailbox_options, options);
  NEW(aloft_mailbox_callbacks, callbacks);
  aloft_sender *sender;
  aloft_watch *watch;
  aloft_target who = {0, 0, 0}, both[2];
  aloft_key keys[2] = {aloft_key_name("box"), aloft_key_wide(1, 2)}, five = aloft_key_id(5),
            group = aloft_key_name("group");
  aloft_message *m, *two[2];
  uint64_t accepted = 0;
  int codes[2], seen = 0;
  options.capacity = 100, options.high_water = 50, options.low_water = 10,
  options.messages_per_turn = 4;
  callbacks.on_message = on_message, callbacks.on_drained = on_drained,
  callbacks.on_close = on_box_close;
  CHECK(aloft_mailbox_open(runtime, 0, &options, &callbacks, order, &box) == 0 &&
        aloft_mailbox_open(runtime, 1, NULL, &callbacks, order, &other) == 0);
  on_loop(0, suspend);
  CHECK(aloft_mailbox_send_bytes(box, "3", 1, ALOFT_PRIORITY_LOW) == 0 &&
        aloft_mailbox_send(box, text("2"), ALOFT_PRIORITY_NORMAL) == 0);
  CHECK(aloft_mailbox_send_within(box, text("1"), ALOFT_PRIORITY_URGENT, 1000, later, NULL) == 0);
  SOON(accepted_later == 1);
  on_loop(0, resume);
  SOON(received == 3);
  CHECK(strcmp(order, "123") == 0);
  CHECK(aloft_sender_create(runtime, &sender) == 0 &&
        aloft_sender_send(sender, box, text("4"), ALOFT_PRIORITY_NORMAL) == 0);
  CHECK(aloft_sender_send_bytes(sender, box, "5", 1, ALOFT_PRIORITY_NORMAL) == 0 &&
        aloft_sender_flush(sender) == 0 && aloft_sender_destroy(sender) == 0);
  SOON(received == 5);
  CHECK(aloft_registry_watch(runtime, keys[0], 1, changed, NULL, &watch, &who) == 0 &&
        who.kind == ALOFT_TARGET_NONE);
  CHECK(aloft_registry_register(runtime, keys[0], aloft_target_mailbox(box), NULL) == 0);
  CHECK(aloft_registry_register(runtime, keys[0], aloft_target_mailbox(other), &who) ==
            ALOFT_ENAMETAKEN &&
        who.id == box.id);
  CHECK(aloft_registry_replace(runtime, keys[0], who, aloft_target_mailbox(other), NULL) == 0);
  CHECK(aloft_registry_take_over(runtime, keys[0], aloft_target_mailbox(box), &who) == 0 &&
        who.id == other.id);
  CHECK(aloft_registry_register(runtime, keys[1], aloft_target_mailbox(other), NULL) == 0 &&
        aloft_registry_register(runtime, five, aloft_target_mailbox(other), NULL) == 0);
  CHECK(aloft_registry_look_up(runtime, keys[0], &who) == 0 && who.id == box.id &&
        aloft_registry_look_up_many(runtime, keys, 2, both) == 2 && both[1].id == other.id);
  CHECK(aloft_registry_unregister(runtime, keys[1], aloft_target_mailbox(box), NULL) ==
        ALOFT_ENOTOWNER);
  two[0] = text("6"), two[1] = text("7");
  CHECK(aloft_registry_send_many(runtime, keys, two, 2, ALOFT_PRIORITY_NORMAL, codes) == 2 &&
        two[0] == NULL && codes[1] == 0);
  CHECK(aloft_registry_send(runtime, keys[0], text("8"), 1) == 0 &&
        aloft_registry_send_bytes(runtime, aloft_key_bytes("bo", 2), "9", 1, 1) == ALOFT_ENONAME);
  CHECK(aloft_registry_unregister(runtime, keys[1], aloft_target_mailbox(other), NULL) == 0 &&
        aloft_registry_count(runtime, ALOFT_KEY_ID) == 1);
  CHECK(aloft_registry_for_each(runtime, ALOFT_KEY_ID, visit, &seen) == 0 && seen == 1);
  SOON(received == 8 && changes == 3);
  CHECK(aloft_watch_cancel(watch, later, NULL) == 0);
  CHECK(aloft_group_join(runtime, group, aloft_target_mailbox(box)) == 0 &&
        aloft_group_join(runtime, group, aloft_target_mailbox(other)) == 0);
  m = text("a");
  CHECK(aloft_group_broadcast(runtime, group, m, ALOFT_PRIORITY_NORMAL, &accepted) == 2 &&
        accepted == 2);
  CHECK(aloft_group_send(runtime, group, ALOFT_PICK_ROUND_ROBIN, m, 1) == 0 &&
        aloft_group_send(runtime, group, ALOFT_PICK_LEAST_QUEUED, text("b"), 1) == 0);
  CHECK(aloft_group_leave(runtime, group, aloft_target_mailbox(box)) == 0 &&
        aloft_group_count(runtime, group) == 1 &&
        aloft_group_members(runtime, group, both, 2) == 1);
  SOON(received == 12 && accepted_later == 2);
  CHECK(aloft_mailbox_loop(runtime, other) == 1 && aloft_link(box, other) == 0 &&
        aloft_mailbox_close(box, 1) == 0); // and the other ends with it
  SOON(drained == 1 && box_closed == 2);
  CHECK(aloft_mailbox_send_bytes(box, "x", 1, 1) == ALOFT_ECLOSED &&
        aloft_registry_look_up(runtime, keys[0], &who) == ALOFT_ENONAME);
}

// ---- Pools
static volatile int pool_ended, leases, cancelled, drained_pool;
static aloft_lease held;
static void open_one(aloft_pool *p, uint32_t slot, uint32_t upstream, void *context) {
  CHECK(upstream == 0 && context == &held);
  CHECK((slot == 1 ? aloft_pool_open_failed(p, slot) : aloft_pool_opened(p, slot, order)) == 0);
}
static void close_one(aloft_pool *p, uint32_t slot, void *resource, void *context) {
  (void)context, CHECK(resource == order && aloft_pool_closed(p, slot) == 0);
}
static void check_one(aloft_pool *p, uint32_t slot, void *resource, void *context) {
  (void)resource, (void)context, CHECK(aloft_pool_checked(p, slot, 1) == 0);
}
static void on_pool_drained(void *context) {
  (void)context, drained_pool++;
}
static void leased(int status, aloft_lease lease, void *resource, void *context) {
  (void)context;
  if (status == 0) CHECK(resource == order), held = lease, leases++;
  else cancelled = status;
}
static void pool_end(int status, void *context) {
  (void)context, CHECK(status == 0), pool_ended++;
}
static void pools(void) {
  NEW(aloft_pool_options, options);
  NEW(aloft_pool_callbacks, callbacks);
  aloft_pool *pool;
  aloft_lease lease;
  aloft_lease_wait wait;
  void *resource;
  options.size = 1, options.size_limit = 2, options.failures_max = 5,
  options.kept_per_loop = ALOFT_NEVER, options.lifetime_ms_max = 60000;
  callbacks.on_open = open_one, callbacks.on_close = close_one, callbacks.on_check = check_one,
  callbacks.on_drained = on_pool_drained;
  CHECK(aloft_pool_create(runtime, 0, &options, &callbacks, &held, &pool) == 0 &&
        aloft_pool_lease(pool, 5000, leased, NULL) == 0);
  SOON(leases == 1);
  CHECK(aloft_pool_try_lease(pool, &lease, &resource) == ALOFT_EAGAIN &&
        aloft_pool_lease_cancellable(pool, ALOFT_NEVER, leased, NULL, &wait) == 0);
  CHECK(aloft_pool_lease_cancel(pool, wait) == 0);
  SOON(cancelled == ALOFT_ECANCELED);
  CHECK(aloft_pool_return(pool, held, ALOFT_LEASE_DOUBTFUL) == 0 &&
        aloft_pool_return(pool, held, ALOFT_LEASE_SOUND) == ALOFT_ESTALE);
  SOON(aloft_pool_try_lease(pool, &lease, &resource) == 0);
  CHECK(resource == order && aloft_pool_bind_loop(pool, lease, 1) == 0 &&
        aloft_pool_return(pool, lease, ALOFT_LEASE_BROKEN) == 0);
  CHECK(aloft_pool_resize(pool, 2, 0, 0) == 0 && aloft_pool_resize(pool, 3, 0, 0) == ALOFT_EINVAL);
  FILLED(aloft_pool_statistics, s, aloft_pool_statistics_get(pool, &s.s));
  CHECK(s.s.leases == 2 && s.s.in_use == 0 && s.s.opened >= 1 && s.s.timed_out == 0);
  CHECK(aloft_pool_destroy(pool, 1000, pool_end, NULL) == 0);
  SOON(pool_ended == 1 && drained_pool == 1);
}

// ---- Supervision
static volatile int starts, frees, worked, child_started, restarting, gone, process_said,
    supervisor_ended;
static int work_start(aloft_worker *w, void **state, void *context) {
  aloft_mailbox self;
  return *state = context, starts++, aloft_worker_mailbox(w, &self);
}
static int work(aloft_worker *w, aloft_message *m, void *state, void *context) {
  CHECK(state == context && aloft_worker_progress(w) == 0);
  if (is(aloft_message_data(m), aloft_message_length(m), "fail") && starts == 1)
    return ALOFT_EINVAL;
  return worked++, 0;
}
static void work_free(void *state, void *context) {
  CHECK(state == context), frees++;
}
static void on_event(int event, const char *name, int error, uint64_t after_ms, void *context) {
  (void)after_ms, (void)context;
  if (event == ALOFT_CHILD_STARTED) child_started++;
  if (event == ALOFT_CHILD_RESTARTING && strcmp(name, "w") == 0)
    CHECK(error == ALOFT_EINVAL), restarting++;
}
static void said(const void *data, size_t length, void *context) {
  (void)context, CHECK(is(data, length, "do")), process_said++;
}
static void monitored(aloft_mailbox m, int reason, void *context) {
  (void)m, (void)context, CHECK(reason > 0), gone++;
}
static void end(int status, void *context) {
  (void)context, CHECK(status == 0), supervisor_ended++;
}
static void supervision(void) {
  static const char *const words[] = {"-c", "exec cat <&3 >&3", NULL};
  NEW(aloft_supervisor_options, options);
  NEW(aloft_worker_options, how);
  NEW(aloft_worker_callbacks, callbacks);
  NEW(aloft_process_options, program);
  NEW(aloft_process_callbacks, told);
  aloft_supervisor *s;
  aloft_mailbox worker;
  aloft_monitor *monitor;
  options.strategy = ALOFT_ONE_FOR_ONE, options.restarts_min = 5, options.backoff_ms = 1,
  how.restart = ALOFT_PERMANENT, how.redeliveries_max = 1;
  callbacks.on_start = work_start, callbacks.on_message = work, callbacks.on_free = work_free,
  told.on_data = said;
  program.path = "/bin/sh", program.arguments = words, program.assignment = "do",
  program.assignment_length = 2, program.stop_ms = 1000;
  CHECK(aloft_supervisor_create(runtime, 0, &options, on_event, NULL, &s) == 0 &&
        aloft_supervisor_add_worker(s, "w", 1, &how, &callbacks, order) == 0);
  CHECK(aloft_supervisor_add_worker(s, "w", 1, &how, &callbacks, order) == ALOFT_ENAMETAKEN &&
        aloft_supervisor_add_process(s, "p", &program, &told, NULL) == 0);
  SOON(child_started == 2 && process_said == 1);
  CHECK(aloft_supervisor_pid(s, "p") > 0 && aloft_supervisor_mailbox(s, "w", &worker) == 0 &&
        aloft_monitor_start(worker, monitored, NULL, &monitor) == 0);
  CHECK(aloft_mailbox_send_bytes(worker, "fail", 4, 1) == 0 &&
        aloft_mailbox_send_bytes(worker, "go on", 5, 1) == 0);
  SOON(restarting == 1 && starts == 2 && frees == 1 && worked == 2);
  FILLED(aloft_supervisor_statistics, counts, aloft_supervisor_statistics_get(s, &counts.s));
  CHECK(counts.s.children == 2 && counts.s.restarts == 1 && aloft_supervisor_restart(s, "w") == 0);
  SOON(starts == 3);
  CHECK(aloft_supervisor_stop(s, "w") == 0);
  SOON(gone == 1);
  CHECK(aloft_monitor_cancel(monitor) == ALOFT_ENOENT && aloft_supervisor_remove(s, "p") == 0 &&
        aloft_supervisor_destroy(s, end, NULL) == 0);
  SOON(supervisor_ended == 1 && frees == 3);
}

// ---- The application's own libuv loop
static void stop(void *context) {
  CHECK(aloft_runtime_shutdown(*(aloft_runtime **)context, 100, later, NULL) == 0);
}
static void own_loop(void) {
  uv_loop_t loop;
  aloft_runtime *guest;
  int before = accepted_later;
  CHECK(uv_loop_init(&loop) == 0 && aloft_runtime_attach(&loop, NULL, &guest) == 0 &&
        aloft_timer_start(guest, 5, 0, stop, &guest, NULL) == 0);
  CHECK(uv_run(&loop, UV_RUN_DEFAULT) == 0 && accepted_later == before + 1 &&
        aloft_runtime_destroy(guest) == 0 && uv_loop_close(&loop) == 0);
}

// ---- Two nodes, and a client of their sessions
#ifdef WITH_NODE
#include <aloft_node.h>
static volatile int joined, heard, replied, stopped, told, outcome, events, served;
static aloft_session_result last;
static char id[ALOFT_SESSION_ID_SIZE];
static uint32_t numbers[2];
static void on_node(aloft_node *n, const aloft_node_event *e, void *context) {
  (void)n, (void)context, joined += e->kind == ALOFT_NODE_JOINED;
}
static void on_stopped(aloft_node *n, int status, void *context) {
  (void)n, (void)context, CHECK(status == 0), stopped++;
}
static void on_call(aloft_node *n, aloft_request r, uint32_t from, uint32_t ms, const void *data,
                    size_t length, void *context) {
  CHECK(from == numbers[0] && ms > 0 && context == order &&
        (is(data, length, "?") ? aloft_node_reply(n, r, "!", 1)
                               : aloft_node_refuse(n, r, 7, "no", 2)) == 0);
}
static void on_post(aloft_node *n, uint32_t from, uint32_t channel, const void *data, size_t length,
                    void *context) {
  (void)n, (void)context, CHECK(from == numbers[0] && channel == 5 && is(data, length, "post")),
      heard++;
}
static void on_reply(int status, const void *data, size_t length, void *context) {
  (void)context, replied += is(data, length, "!") && status == 0    ? 1
                            : is(data, length, "no") && status == 7 ? 10
                                                                    : 100;
}
static void done(int status, const aloft_session_result *r, void *context) {
  if (status == 0) last = *r, (void)(r->id != NULL && strcpy(id, r->id));
  (void)context, outcome = status, told++;
}
static int wait_for(int code) {
  static int asked;
  if (code == 0) {
    asked++;
    SOON(told == asked);
  }
  return code != 0 ? code : outcome;
}
static void on_outbox(uint64_t number, const void *data, size_t length, void *context) {
  (void)number, (void)context, CHECK(is(data, length, "event")), events++;
}
static void on_served(aloft_node *n, const aloft_session_result *s, int is_new, void *context) {
  (void)n, (void)is_new, (void)context, CHECK(strlen(s->id) == 32), served++;
}
static int member(const aloft_node_member *m, void *context) {
  return CHECK(m->state == ALOFT_MEMBER_UP && m->weight == 100 && m->role == ALOFT_ROLE_VOTER),
         ++*(int *)context;
}
static void nodes(const char *directory) {
  aloft_node_key key = {"a key of the cluster's", 22};
  char data[2][256], at[ALOFT_ADDRESS_SIZE], door[ALOFT_ADDRESS_SIZE],
      token[ALOFT_CLIENT_TOKEN_SIZE];
  const char *seed = at, *doors = door;
  aloft_runtime *runtimes[2] = {runtime, NULL};
  aloft_node *node[2];
  aloft_sessions *s;
  aloft_attachment attachment;
  aloft_session_field field = {"colour", "red", 3};
  int members = 0;
  NEW(aloft_node_callbacks, callbacks);
  NEW(aloft_client_options, client_options);
  NEW(aloft_session_options, small);
  NEW(aloft_attachment_callbacks, attached);
  NEW(aloft_session_handler, handler);
  NEW(aloft_runtime_options, few);
  few.connections_max = 100, callbacks.on_event = on_node, callbacks.on_call = on_call,
  callbacks.on_message = on_post, callbacks.on_stopped = on_stopped;
  CHECK(aloft_runtime_create(&few, &runtimes[1]) == 0);
  for (int i = 0; i < 2; i++) {
    NEW(aloft_node_options, options);
    snprintf(data[i], sizeof data[i], "%s/node%d", directory, i);
    options.name = i ? "b" : "a", options.data_directory = data[i], options.keys = &key,
    options.keys_count = 1, options.seeds = &seed, options.seeds_count = (uint32_t)i;
    options.timing = ALOFT_TIMING_RELAXED, options.session_listen = "127.0.0.1:0",
    options.disk_reserve_bytes = 1 << 20;
    CHECK(aloft_node_join(runtimes[i], &options, &callbacks, order, &node[i]) == 0 &&
          aloft_node_address(node[0], at, sizeof at) == 0);
    SOON(joined >= i + 1);
    FILLED(aloft_node_status, status, aloft_node_status_get(node[i], &status.s));
    CHECK((numbers[i] = status.s.node) > 0 && status.s.is_member == 1 &&
          status.s.members == (uint32_t)i + 1);
  }
  CHECK(aloft_node_call(node[0], numbers[1], "?", 1, 0, on_reply, NULL, NULL) == 0 &&
        aloft_node_call(node[0], numbers[1], "", 0, 1000, on_reply, NULL, NULL) == 0);
  CHECK(aloft_node_send(node[0], numbers[1], 5, ALOFT_SEND_ACKNOWLEDGED, "post", 4, NULL, NULL) ==
        0);
  SOON(replied == 11 && heard == 1);
  CHECK(aloft_node_for_each_member(node[0], member, &members) == 2 && members == 2);
  CHECK(aloft_node_slot_owner(node[0], ALOFT_SLOTS - 1) > 0 &&
        aloft_node_slot_owner(node[0], ALOFT_SLOTS) == ALOFT_EINVAL);
  handler.on_started = on_served;
  CHECK(aloft_node_serve_sessions(node[0], &handler, NULL) == 0 &&
        aloft_node_serve_sessions(node[1], &handler, NULL) == 0);
  CHECK(aloft_node_session_address(node[0], door, sizeof door) == 0 &&
        aloft_client_token(&key, "alice", 60, token, sizeof token) == 0);
  client_options.addresses = &doors, client_options.addresses_count = 1,
  client_options.token = token, small.durability = ALOFT_DURABILITY_DURABLE, small.state_max = 64;
  CHECK(aloft_client_connect(runtime, &client_options, &s) == 0 &&
        wait_for(aloft_session_create(s, "mine", "", 0, &small, done, NULL)) == 0);
  CHECK(wait_for(aloft_session_create(s, "mine", "", 0, &small, done, NULL)) == ALOFT_ENAMETAKEN &&
        wait_for(aloft_session_find(s, "mine", done, NULL)) == 0);
  attached.on_event = on_outbox;
  CHECK(wait_for(aloft_session_attach(s, id, 0, &attached, done, NULL, &attachment)) == 0 &&
        wait_for(aloft_session_publish(s, id, "event", 5, done, NULL)) == 0);
  CHECK(wait_for(aloft_session_acknowledge(s, id, last.number, done, NULL)) == 0 &&
        wait_for(aloft_session_patch(s, id, &field, 1, done, NULL)) == 0);
  CHECK(wait_for(aloft_session_put(s, id, last.version, "state", 5, done, NULL)) == 0 &&
        wait_for(aloft_session_put(s, id, last.version - 1, "x", 1, done, NULL)) == ALOFT_ESTALE);
  CHECK(wait_for(aloft_session_append(s, id, "s", 1, done, NULL)) == 0 &&
        wait_for(aloft_session_set_phase(s, id, ALOFT_PHASE_SUSPENDED, done, NULL)) == 0);
  CHECK(wait_for(aloft_session_get(s, id, ALOFT_SESSION_LATEST, done, NULL)) == 0 &&
        last.length == 6 && last.phase == ALOFT_PHASE_SUSPENDED);
  CHECK(wait_for(aloft_session_touch(s, id, done, NULL)) == 0 &&
        aloft_session_detach(s, attachment) == 0 &&
        wait_for(aloft_session_close(s, id, done, NULL)) == 0);
  SOON(events == 1 && served >= 1);
  FILLED(aloft_node_statistics, counts, aloft_node_statistics_get(node[0], &counts.s));
  CHECK(counts.s.links >= 1 && counts.s.calls_started >= 2 &&
        aloft_node_set_keys(node[0], &key, 1) == 0 && aloft_sessions_destroy(s) == 0);
  CHECK(aloft_node_sessions(node[1], NULL, 5000, &s) == 0 &&
        wait_for(aloft_session_get(s, id, 0, done, NULL)) < 0 && aloft_sessions_destroy(s) == 0);
  members = accepted_later;
  CHECK(aloft_node_set_weight(node[0], "b", 50, later, NULL) == 0 &&
        aloft_node_set_draining(node[0], "b", 1, later, NULL) == 0);
  SOON(accepted_later == members + 2);
  CHECK(aloft_node_leave(node[1], 0, later, NULL) == 0);
  SOON(stopped == 1);
  CHECK(aloft_node_destroy(node[1]) == 0 && aloft_node_destroy(node[0]) == 0 && stopped == 2 &&
        aloft_runtime_destroy(runtimes[1]) == 0);
}
#else
static void nodes(const char *directory) {
  (void)directory;
}
#endif

int main(int count, char **words) {
  NEW(aloft_runtime_options, options);
  NEW(aloft_allocator, allocator);
  int code;
  options.event_loops = 2, options.connections_max = 200, options.timers_max = 1000,
  options.inbox_capacity = 64, options.sibling_inbox_capacity = 64;
  errors_and_messages();
  queues();
  CHECK(aloft_runtime_create(&options, &runtime) == 0 && aloft_loop_count(runtime) == 2 &&
        aloft_loop_index(runtime) == ALOFT_EWRONGTHREAD);
  connections();
  mailboxes();
  pools();
  supervision();
  own_loop();
  nodes(count > 1 ? words[1] : ".");
  code = aloft_set_allocator(&allocator); // too late, or a NULL in it
  CHECK(code == ALOFT_EBUSY || code == ALOFT_ENOTSUP || code == ALOFT_EINVAL);
  CHECK(aloft_runtime_shutdown(runtime, 1000, NULL, NULL) == 0 &&
        aloft_runtime_shutdown(runtime, 0, NULL, NULL) == ALOFT_ESHUTDOWN);
  CHECK(aloft_runtime_wait(runtime) == 0 &&
        aloft_execute(runtime, 0, later, NULL) == ALOFT_ESHUTDOWN &&
        aloft_runtime_destroy(runtime) == 0);
  printf("%d of %d checks hold%s%s\n", checks - failures, checks,
         failures ? "; the first that doesn't: " : "", first);
  return failures != 0;
}
