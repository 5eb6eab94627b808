// `open-aloft KEY ADDRESS...`: the generator of open_loop.h for Aloft. Its clients have the default
// options, are spread evenly over the nodes, and replace the states of replicated sessions.
// Except while they measure the capacity, they also read those sessions, and a client of another
// principal creates others.
#include <aloft_sessions.h>
#include <errno.h>
#include <semaphore.h>
#include <unistd.h>

#include "open_loop.h"

// A generator that is behind must still read its answers, so a tick offers no more than this.
enum { TICK_WRITES_MAX = 2048, WAIT_S = 80, BYSTANDER_PERIOD_NS = 10000000 };

static aloft_runtime *runtime;
static aloft_node_key cluster_key;
static const char *const *addresses;
static size_t address_count, client_count;
// There are always OPEN_CLIENTS principals, who have the clients and the sessions in turn.
static aloft_sessions *clients[OPEN_CLIENTS_MAX];
static aloft_sessions *light;
static char ids[OPEN_KEYS][ALOFT_SESSION_ID_SIZE];
static const char state[OPEN_BYTES];
static size_t created_count;
static aloft_timer ticks;
// Calls reach their clients through the loop's jobs. No more are made while some wait there, or a
// slow generator would count writes as offered that no client has seen.
static bool are_calls_queued;
// Posted by the loop, which has all other variables while the main thread waits for it.
static sem_t finished;

static void must(int status) {
  if (status != 0) peer_fail(aloft_strerror(status));
}

static void await(aloft_task task) {
  struct timespec limit = {.tv_sec = time(NULL) + WAIT_S};
  must(aloft_execute(runtime, 0, task, NULL));
  while (sem_timedwait(&finished, &limit) != 0)
    if (errno != EINTR) peer_fail("the cluster hasn't answered within 80 s");
}

// ---- The clients ----

static aloft_sessions *connect_as(size_t writer, size_t node) {
  char principal[16], token[ALOFT_CLIENT_TOKEN_SIZE];
  snprintf(principal, sizeof principal, "writer %u", (unsigned)(writer % 100));
  must(aloft_client_token(&cluster_key, principal, 0, token, sizeof token));
  aloft_client_options options = {.struct_size = sizeof options,
                                  .addresses = &addresses[node % address_count],
                                  .addresses_count = 1,
                                  .token = token};
  aloft_sessions *client;
  must(aloft_client_connect(runtime, &options, &client));
  return client;
}

static void connect_clients(size_t count) {
  for (; client_count < count; client_count++)
    clients[client_count] = connect_as(client_count % OPEN_CLIENTS, client_count);
}

// ---- The sessions ----

static void create(uintptr_t key);

static void created(int status, const aloft_session_result *result, void *context) {
  uintptr_t key = (uintptr_t)context;
  if (status == ALOFT_EFULL || status == ALOFT_ENODE || status == ALOFT_EUNDECIDED) {
    create(key);
    return;
  }
  must(status);
  memcpy(ids[key], result->id, ALOFT_SESSION_ID_SIZE);
  if (key + OPEN_WINDOW < OPEN_KEYS) create(key + OPEN_WINDOW);
  if (++created_count == OPEN_KEYS) sem_post(&finished);
}

static void create(uintptr_t key) {
  must(aloft_session_create(clients[key % OPEN_CLIENTS], NULL, state, sizeof state, NULL, created,
                            (void *)key));
}

static void create_all(int status, void *context) {
  (void)context;
  must(status);
  for (uintptr_t key = 0; key < OPEN_WINDOW; key++) create(key);
}

// ---- A step ----

static void written(int status, const aloft_session_result *result, void *due_at) {
  (void)result;
  open_outcome outcome = status == 0                  ? OPEN_DONE
                         : status == ALOFT_EFULL      ? OPEN_BUSY
                         : status == ALOFT_EUNDECIDED ? OPEN_UNCERTAIN
                                                      : OPEN_FAILED;
  open_answered(outcome, (uintptr_t)due_at, peer_now());
}

// Returns false if no write is due, or the loop's inbox has no room for it yet.
static bool offer_next(uint64_t now) {
  uint64_t due_at = step.rate == 0 ? now : open_due_at(step.offered);
  if (due_at > now || (step.rate == 0 && step.under_way >= step.window)) return false;
  size_t key = step.offered % OPEN_KEYS;
  int status = aloft_session_put(clients[key % step.clients], ids[key], ALOFT_SESSION_ANY_VERSION,
                                 state, sizeof state, written, (void *)(uintptr_t)due_at);
  if (status == ALOFT_EAGAIN) return false;
  must(status);
  step.offered++;
  step.under_way++;
  if (step.rate != 0) open_record(&step.lag, now - due_at);
  return true;
}

static void answered_beside(open_bystander *bystander, int status, void *due_at) {
  step.under_way--;
  if (status == 0) open_record(&bystander->done, peer_now() - (uintptr_t)due_at);
  bystander->failed += status != 0;
}

static void read_done(int status, const aloft_session_result *result, void *due_at) {
  (void)result;
  answered_beside(&step.reads, status, due_at);
}

static void login_done(int status, const aloft_session_result *result, void *due_at) {
  (void)result;
  answered_beside(&step.logins, status, due_at);
}

// Returns false if none is due, or the loop's inbox has no room for it yet.
static bool offer_beside(open_bystander *bystander, uint64_t now) {
  uint64_t due_at = step.began + bystander->offered * BYSTANDER_PERIOD_NS;
  bool is_capacity = step.rate == 0 && step.window == OPEN_CLIENTS * OPEN_WINDOW;
  if (is_capacity || due_at > now || now >= step.ends) return false;
  size_t key = bystander->offered % OPEN_KEYS;
  void *context = (void *)(uintptr_t)due_at;
  int status = bystander == &step.reads
                   ? aloft_session_get(clients[key % OPEN_CLIENTS], ids[key], ALOFT_SESSION_LATEST,
                                       read_done, context)
                   : aloft_session_create(light, NULL, state, sizeof state, NULL, login_done,
                                          context);
  if (status == ALOFT_EAGAIN) return false;
  must(status);
  bystander->offered++;
  step.under_way++;
  return true;
}

static void calls_taken(int status, void *context) {
  (void)context;
  must(status);
  are_calls_queued = false;
}

static void tick(void *context) {
  if (are_calls_queued) return;
  uint64_t now = peer_now();
  while (offer_beside(&step.reads, now) || offer_beside(&step.logins, now)) {}
  for (int count = 0; now < step.ends && count < TICK_WRITES_MAX; count++)
    if (!offer_next(now)) break;
  if (!open_is_over(now)) {
    are_calls_queued = aloft_execute(runtime, 0, calls_taken, context) == 0;
    return;
  }
  aloft_timer_cancel(runtime, ticks);
  sem_post(&finished);
}

static void begin(int status, void *context) {
  must(status);
  must(aloft_timer_start(runtime, 1, 1, tick, context, &ticks));
}

static void run(void) {
  connect_clients(step.clients);
  await(begin);
}

int main(int count, char **words) {
  if (count < 3) peer_fail("usage: open-aloft KEY ADDRESS...");
  cluster_key = (aloft_node_key){words[1], strlen(words[1])};
  // Each request has a timer, and a client holds 65,536 at most.
  _Static_assert(OPEN_CLIENTS * 65536 < 1 << 20, "the default of timers_max is too low");
  must(aloft_runtime_create(NULL, &runtime));
  sem_init(&finished, 0, 0);
  addresses = (const char *const *)words + 2;
  address_count = (size_t)count - 2;
  light = connect_as(OPEN_CLIENTS, 0);
  connect_clients(OPEN_CLIENTS);
  await(create_all);
  open_offer_as_told(run);
  // The loop still runs, and has nothing to save.
  _exit(0);
}
