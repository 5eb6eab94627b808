// Uses many sessions of one principal through the C interface:
//
//   driver KEY node NAME        with a node of its own, whose data directory has that name
//   driver KEY client ADDRESS
//
// Each line of its input is `VERB COUNT WINDOW`, with `create`, `put`, `get`, `attach`, `list`,
// `save`, `load`, or at a node `release`. The answer is the number that succeeded, or was listed.
// `follow` attaches to the first session, and `publish` waits until so many have got its event.
// At a node, `serve` waits until a handler has so many sessions, and `stop` answers with the number
// of those and of followers that were told before the node's end.
#include <aloft.h>
#include <aloft_node.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { IDS_MAX = 1 << 20, TIMEOUT_MS = 300000 };
static aloft_node *node;
static aloft_sessions *sessions;
static char verb[16], state[200], ids[IDS_MAX][ALOFT_SESSION_ID_SIZE];
static long id_count, total, window, begun, ended, succeeded;
static sem_t finished, accepting;

static int is(const char *word) { return strcmp(verb, word) == 0; }
static void pump(int status, void *context);

static void check(int status) {
  if (status == 0) return;
  fprintf(stderr, "%s\n", aloft_last_error_message());
  exit(1);
}

static void done(int status, const aloft_session_result *result, void *context) {
  if (status == 0) succeeded += is("list") ? result->number : 1;
  if (status == 0 && is("create") && id_count < IDS_MAX) strcpy(ids[id_count++], result->id);
  if (status == 0 && is("list") && result->id != NULL) {
    check(aloft_session_list(sessions, result->id, done, NULL));
  } else if (++ended == total) {
    sem_post(&finished);
  } else {
    pump(0, NULL);
  }
}

static void count_one(void) {
  if (++succeeded == total) sem_post(&finished);
}

static void on_published(uint64_t number, const void *data, size_t length, void *context) {
  count_one();
}

static void on_served(aloft_node *node, const aloft_session_result *session, int is_new,
                      void *context) {
  count_one();
}

static void on_unserved(aloft_node *node, const aloft_session_result *session, void *context) {
  succeeded++;
}

static void on_ended(int status, void *context) { succeeded++; }
static void on_stopped(aloft_node *node, int status, void *context) { sem_post(&finished); }

static int request(long number) {
  aloft_session_options options = {sizeof options, ALOFT_DURABILITY_DURABLE,
                                   .idle_timeout_ms = 86400000};
  if (is("create")) {
    return aloft_session_create(sessions, NULL, state, sizeof state, &options, done, NULL);
  }
  if (is("list")) return aloft_session_list(sessions, NULL, done, NULL);
  aloft_attachment_callbacks reader = {sizeof reader, on_published, on_ended};
  if (is("follow")) return aloft_session_attach(sessions, ids[0], 1, &reader, done, NULL, NULL);
  const char *id = ids[number % id_count];
  if (is("get")) return aloft_session_get(sessions, id, ALOFT_SESSION_LATEST, done, NULL);
  if (is("attach")) return aloft_session_attach(sessions, id, 1, NULL, done, NULL, NULL);
  return aloft_session_put(sessions, id, ALOFT_SESSION_ANY_VERSION, state, sizeof state, done,
                           NULL);
}

static void pump(int status, void *context) {
  while (begun < total && begun - ended < window) check(request(begun++));
}

static void on_event(aloft_node *node, const aloft_node_event *event, void *context) {
  if (event->kind == ALOFT_NODE_ACCEPTING && event->is_accepting) sem_post(&accepting);
}

static void open_sessions(aloft_runtime *runtime, char **words) {
  aloft_node_key key = {words[1], strlen(words[1])};
  if (strcmp(words[2], "node") == 0) {
    aloft_node_options options = {sizeof options, words[3], words[3], &key, NULL, 1,
                                  .timing = ALOFT_TIMING_RELAXED, .join_timeout_ms = TIMEOUT_MS};
    aloft_node_callbacks callbacks = {sizeof callbacks, on_event, .on_stopped = on_stopped};
    check(aloft_node_join(runtime, &options, &callbacks, NULL, &node));
    sem_wait(&accepting);
    check(aloft_node_sessions(node, "tenant", TIMEOUT_MS, &sessions));
    return;
  }
  char token[ALOFT_CLIENT_TOKEN_SIZE];
  aloft_client_token(&key, "tenant", 0, token, sizeof token);
  aloft_client_options options = {sizeof options, (const char *const *)words + 3, token,
                                  .addresses_count = 1, .timeout_ms = TIMEOUT_MS};
  check(aloft_client_connect(runtime, &options, &sessions));
}

static int begin(aloft_runtime *runtime) {
  aloft_session_handler handler = {sizeof handler, on_served, .on_stopped = on_unserved};
  if (is("serve")) return aloft_node_serve_sessions(node, &handler, NULL);
  if (is("publish")) return aloft_session_publish(sessions, ids[0], "e", 1, NULL, NULL);
  if (is("stop")) return aloft_node_stop(node);
  return aloft_execute(runtime, 0, pump, NULL);
}

int main(int count, char **words) {
  aloft_runtime *runtime;
  if (count != 4) return 64;
  sem_init(&finished, 0, 0);
  sem_init(&accepting, 0, 0);
  check(aloft_runtime_create(&(aloft_runtime_options){sizeof(aloft_runtime_options)}, &runtime));
  open_sessions(runtime, words);
  while (scanf("%15s %ld %ld", verb, &total, &window) == 3) {
    begun = ended = succeeded = 0;
    if (is("save") || is("load")) {
      FILE *file = fopen("ids", is("save") ? "w" : "r");
      id_count = is("save") ? fwrite(ids, sizeof *ids, id_count, file)
                            : fread(ids, sizeof *ids, IDS_MAX, file);
      succeeded = fclose(file) == 0;
    } else if (is("release")) {
      succeeded = aloft_sessions_destroy(sessions) == 0;
    } else {
      check(begin(runtime));
      sem_wait(&finished);
    }
    printf("%ld\n", succeeded);
    fflush(stdout);
  }
  _Exit(0);
}
