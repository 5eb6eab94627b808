// Calls and async workers: each call ends exactly once, with its own reply or with the reason why
// there is none; an async worker handles one message at a time, and its state outlives its work.
#include <stdbool.h>
#include <unistd.h>
#include "check.h"

#define NORMAL ALOFT_PRIORITY_NORMAL

static aloft_runtime *runtime;
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;

static void bump(int *count) {
  pthread_mutex_lock(&mutex);
  ++*count;
  pthread_cond_broadcast(&changed);
  pthread_mutex_unlock(&mutex);
}

// Waits until a count has reached `wanted`, and checks that it isn't beyond.
static void await(const int *count, int wanted) {
  pthread_mutex_lock(&mutex);
  while (*count < wanted) pthread_cond_wait(&changed, &mutex);
  CHECK(*count == wanted);
  pthread_mutex_unlock(&mutex);
}

static bool says(aloft_message *message, const char *word) {
  return aloft_message_length(message) == strlen(word) &&
         memcmp(aloft_message_data(message), word, strlen(word)) == 0;
}

// ---- The caller's side ----

typedef struct answer {
  int calls, status;
  pthread_t thread;
  char text[16];
} answer;

static void replied(int status, aloft_message *reply, void *context) {
  answer *a = context;
  CHECK((status == ALOFT_OK) == (reply != NULL));
  a->status = status;
  a->thread = pthread_self();
  if (reply != NULL) memcpy(a->text, aloft_message_data(reply), aloft_message_length(reply));
  bump(&a->calls);
}

static aloft_pending_call ask(aloft_mailbox mailbox, const char *word, uint32_t ms, answer *a) {
  aloft_pending_call call;
  memset(a, 0, sizeof *a);
  OK(aloft_mailbox_call_bytes(mailbox, word, strlen(word), NORMAL, ms, replied, a, &call));
  return call;
}

static int status_of(answer *a) {
  await(&a->calls, 1);
  return a->status;
}

// ---- A mailbox ----

static aloft_message *kept;
static int keeps, numbered;

static int serve(aloft_mailbox mailbox, aloft_message *message, void *context) {
  (void)mailbox, (void)context;
  if (says(message, "keep")) {
    kept = aloft_message_retain(message);
    bump(&keeps);
  } else if (says(message, "refuse")) {
    EXPECT(ALOFT_EINVAL, aloft_message_refuse(message, 0));
    OK(aloft_message_refuse(message, ALOFT_EACCES));
  } else if (says(message, "sent")) {
    CHECK(!aloft_message_is_awaited(message));
    EXPECT(ALOFT_ENOENT, aloft_message_reply_bytes(message, "x", 1));
  } else if (!says(message, "silent")) {
    if (aloft_message_tag(message) != 0) CHECK(aloft_message_tag(message) == (uint64_t)++numbered);
    if (aloft_message_is_awaited(message))
      OK(aloft_message_reply(message, aloft_message_retain(message)));
    EXPECT(ALOFT_ENOENT, aloft_message_reply_bytes(message, "x", 1));
  }
  return 0;
}

static aloft_mailbox open_server(uint32_t capacity) {
  aloft_mailbox_options options = {0};
  aloft_mailbox_callbacks callbacks = {0};
  aloft_mailbox mailbox;
  options.struct_size = sizeof options;
  options.capacity = capacity;
  callbacks.struct_size = sizeof callbacks;
  callbacks.on_message = serve;
  OK(aloft_mailbox_open(runtime, 1, &options, &callbacks, NULL, &mailbox));
  return mailbox;
}

static void test_outcomes(void) {
  aloft_mailbox mailbox = open_server(0);
  aloft_pending_call call;
  answer a;
  OK(aloft_mailbox_send_bytes(mailbox, "sent", 4, NORMAL));
  call = ask(mailbox, "hello", ALOFT_NEVER, &a);
  OK(status_of(&a));
  CHECK(strcmp(a.text, "hello") == 0);
  EXPECT(ALOFT_ENOENT, aloft_pending_call_cancel(call));
  ask(mailbox, "refuse", ALOFT_NEVER, &a);
  EXPECT(ALOFT_EACCES, status_of(&a));
  ask(mailbox, "silent", ALOFT_NEVER, &a);
  EXPECT(ALOFT_ENOREPLY, status_of(&a));
  // Later, from this thread: in time, released unanswered, timed out, cancelled, and closed.
  for (int way = 0; way < 5; way++) {
    static const int ends[] = {0, ALOFT_ENOREPLY, ALOFT_ETIMEDOUT, ALOFT_ECANCELED, ALOFT_ECLOSED};
    call = ask(mailbox, "keep", way == 2 ? 500 : ALOFT_NEVER, &a);
    await(&keeps, way + 1);
    if (way == 0) OK(aloft_message_reply_bytes(kept, "later", 5));
    if (way == 1) aloft_message_release(kept);
    if (way == 3) OK(aloft_pending_call_cancel(call));
    if (way == 4) OK(aloft_mailbox_close(mailbox, 0));
    EXPECT(ends[way], status_of(&a));
    if (way == 1) continue;
    EXPECT(ALOFT_ENOENT, aloft_message_reply_bytes(kept, "late", 4));
    aloft_message_release(kept);
  }
  EXPECT(ALOFT_ECLOSED, aloft_mailbox_call_bytes(mailbox, "", 0, NORMAL, 0, replied, &a, NULL));
  await(&a.calls, 1);
}

// ---- Order: calls wait for a name and then for room, and keep their places ----

enum { MANY = 200 };
static answer answers[MANY];
static pthread_t calling_thread;

static void call_by_name(int from, int to) {
  for (int i = from; i < to; i++) {
    aloft_message *message;
    OK(aloft_message_create("n", 1, &message));
    OK(aloft_message_set_tag(message, (uint64_t)i + 1));
    OK(aloft_registry_call(runtime, aloft_key_name("server"), message, NORMAL, ALOFT_NEVER, replied,
                           &answers[i], NULL));
  }
}

static void call_around_registration(void *mailbox) {
  calling_thread = pthread_self();
  call_by_name(0, MANY / 2);
  OK(aloft_registry_register(runtime, aloft_key_name("server"),
                             aloft_target_mailbox(*(aloft_mailbox *)mailbox), NULL));
  call_by_name(MANY / 2, MANY);
}

static void test_order(bool is_on_loop) {
  aloft_mailbox mailbox = open_server(4);
  memset(answers, 0, sizeof answers);
  numbered = 0;
  if (is_on_loop) {
    on_loop(runtime, 0, call_around_registration, &mailbox);
  } else {
    call_around_registration(&mailbox);
  }
  for (int i = 0; i < MANY; i++) {
    OK(status_of(&answers[i]));
    CHECK(!!pthread_equal(answers[i].thread, calling_thread) == is_on_loop);
  }
  OK(aloft_registry_unregister(runtime, aloft_key_name("server"), aloft_target_mailbox(mailbox),
                               NULL));
}

// ---- An async worker ----

static aloft_work *works[8];
static aloft_message *requests[8];
static aloft_worker *workers[8];
static int begun, cancelled, stopped, freed;

static void begin(aloft_worker *worker, aloft_message *message, aloft_work *work, void *state,
                  void *context) {
  (void)state, (void)context;
  works[begun] = work;
  requests[begun] = message;
  workers[begun] = worker;
  bump(&begun);
}

static void on_cancel(aloft_worker *worker, void *state, void *context) {
  (void)worker, (void)state, (void)context;
  bump(&cancelled);
}

static void on_stop(aloft_worker *worker, void *state, void *context) {
  (void)worker, (void)state, (void)context;
  bump(&stopped);
}

static void on_free(void *state, void *context) {
  (void)state, (void)context;
  bump(&freed);
}

static int never(aloft_worker *worker, aloft_message *message, void *state, void *context) {
  (void)worker, (void)message, (void)state, (void)context;
  abort();
}

static void destroyed(int status, void *count) {
  OK(status);
  bump(count);
}

static aloft_mailbox add_async(aloft_supervisor **supervisor, uint32_t stop_ms) {
  aloft_mailbox_options limits = {0};
  aloft_worker_options options = {0};
  aloft_worker_callbacks callbacks = {0};
  aloft_mailbox mailbox;
  begun = cancelled = stopped = freed = 0;
  limits.struct_size = sizeof limits;
  limits.capacity = 2;
  options.struct_size = sizeof options;
  options.mailbox = &limits;
  options.redeliveries_max = 1;
  options.stop_ms = stop_ms;
  callbacks.struct_size = sizeof callbacks;
  callbacks.on_message = never;
  callbacks.on_message_async = begin;
  callbacks.on_cancel = on_cancel;
  callbacks.on_stop = on_stop;
  callbacks.on_free = on_free;
  OK(aloft_supervisor_create(runtime, 0, NULL, NULL, NULL, supervisor));
  EXPECT(ALOFT_EINVAL, aloft_supervisor_add_worker(*supervisor, "w", 1, NULL, &callbacks, NULL));
  callbacks.on_message = NULL;
  OK(aloft_supervisor_add_worker(*supervisor, "w", 1, &options, &callbacks, NULL));
  OK(aloft_supervisor_mailbox(*supervisor, "w", &mailbox));
  return mailbox;
}

static void finish(int index, const char *word) {
  await(&begun, index + 1);
  CHECK(says(requests[index], word));
  OK(aloft_message_reply_bytes(requests[index], word, strlen(word)));
  OK(aloft_work_complete(works[index], 0));
}

static void test_async_worker(void) {
  aloft_supervisor *supervisor;
  aloft_mailbox mailbox = add_async(&supervisor, 60000);
  answer a, b;
  int ended = 0;
  ask(mailbox, "a", ALOFT_NEVER, &a);
  ask(mailbox, "b", ALOFT_NEVER, &b);
  await(&begun, 1);
  EXPECT(ALOFT_EFULL, aloft_mailbox_send_bytes(mailbox, "c", 1, NORMAL));
  OK(aloft_work_complete(works[0], ALOFT_EPIPE));
  await(&begun, 2);
  await(&freed, 1);
  OK(aloft_supervisor_destroy(supervisor, destroyed, &ended));
  while (aloft_mailbox_is_open(mailbox)) usleep(1000);
  finish(1, "a");
  await(&begun, 3);
  await(&ended, 0);
  finish(2, "b");
  await(&ended, 1);
  OK(status_of(&a));
  OK(status_of(&b));
  await(&stopped, 1);
  await(&freed, 2);
  await(&cancelled, 0);
}

static void fail_stale(void *worker) { EXPECT(ALOFT_ECLOSED, aloft_worker_fail(worker, -1)); }

static void test_cancelled_work(void) {
  aloft_supervisor *supervisor;
  aloft_mailbox mailbox = add_async(&supervisor, 10);
  answer a;
  int ended = 0;
  ask(mailbox, "a", ALOFT_NEVER, &a);
  await(&begun, 1);
  OK(aloft_supervisor_restart(supervisor, "w"));
  await(&cancelled, 1);
  await(&begun, 2);
  await(&freed, 0);
  on_loop(runtime, 1, fail_stale, workers[0]);
  CHECK(says(requests[0], "a"));
  OK(aloft_work_complete(works[0], ALOFT_ECANCELED));
  await(&freed, 1);
  finish(1, "a");
  OK(status_of(&a));
  OK(aloft_supervisor_destroy(supervisor, destroyed, &ended));
  await(&ended, 1);
  await(&freed, 2);
}

static void test_bad_input(void) {
  aloft_mailbox mailbox = open_server(0), remote = {mailbox.id | 1ull << 56};
  aloft_pending_call none = {0};
  answer a = {0};
  EXPECT(ALOFT_EINVAL, aloft_mailbox_call(mailbox, NULL, NORMAL, 0, replied, &a, NULL));
  EXPECT(ALOFT_EINVAL, aloft_mailbox_call_bytes(mailbox, NULL, 1, NORMAL, 0, replied, &a, NULL));
  EXPECT(ALOFT_EINVAL, aloft_mailbox_call_bytes(mailbox, "", 0, 4, 0, replied, &a, NULL));
  EXPECT(ALOFT_EINVAL, aloft_mailbox_call_bytes(mailbox, "", 0, NORMAL, 0, NULL, &a, NULL));
  EXPECT(ALOFT_EMSGSIZE,
         aloft_mailbox_call_bytes(mailbox, "", SIZE_MAX, NORMAL, 0, replied, &a, NULL));
  EXPECT(ALOFT_ENOTSUP, aloft_mailbox_call_bytes(remote, "", 0, NORMAL, 0, replied, &a, NULL));
  EXPECT(ALOFT_EINVAL, aloft_registry_call_bytes(runtime, aloft_key_name(""), "", 0, NORMAL, 0,
                                                 replied, &a, NULL));
  EXPECT(ALOFT_ENOENT, aloft_pending_call_cancel(none));
  EXPECT(ALOFT_EINVAL, aloft_message_reply_bytes(NULL, "", 0));
  EXPECT(ALOFT_EINVAL, aloft_message_reply(NULL, NULL));
  EXPECT(ALOFT_EINVAL, aloft_work_complete(NULL, 0));
  CHECK(!aloft_message_is_awaited(NULL));
  OK(aloft_registry_call_bytes(runtime, aloft_key_id(5), "", 0, NORMAL, 10, replied, &a, NULL));
  EXPECT(ALOFT_ENONAME, status_of(&a));
}

// Calls in hand, in the mailbox, waiting for room and for a name are each told once.
static void test_runtime_ends(void) {
  aloft_supervisor *supervisor;
  aloft_mailbox mailbox = add_async(&supervisor, 60000);
  answer a[4] = {{0}};
  for (int i = 0; i < 3; i++) ask(mailbox, "a", ALOFT_NEVER, &a[i]);
  OK(aloft_registry_call_bytes(runtime, aloft_key_id(5), "", 0, NORMAL, ALOFT_NEVER, replied, &a[3],
                               NULL));
  await(&begun, 1);
  OK(aloft_supervisor_destroy(supervisor, NULL, NULL));
  OK(aloft_runtime_destroy(runtime));
  for (int i = 0; i < 4; i++) {
    CHECK(a[i].calls == 1);
    // The supervisor's stop may refuse the one that waits for room first.
    CHECK(a[i].status == ALOFT_ESHUTDOWN || (i == 2 && a[i].status == ALOFT_ECLOSED));
  }
  CHECK(cancelled == 1 && freed == 0);
  EXPECT(ALOFT_ENOENT, aloft_message_reply_bytes(requests[0], "", 0));
  OK(aloft_work_complete(works[0], 0));
  CHECK(freed == 1);
}

int main(void) {
  aloft_runtime_options options = {0};
  options.struct_size = sizeof options;
  options.event_loops = 2;
  options.connections_max = 64;
  OK(aloft_runtime_create(&options, &runtime));
  test_outcomes();
  test_order(false);
  test_order(true);
  test_async_worker();
  test_cancelled_work();
  test_bad_input();
  test_runtime_ends();
  puts("calls: ok");
  return 0;
}
