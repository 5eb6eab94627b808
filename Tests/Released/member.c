// Does with a cluster's sessions and topics what standard input says, a line a request, and answers
// each with a line. It also takes the requests of format5.c, format6.c and format7.c. Words are
// separated by blanks; `-` stands for none; bytes are in hexadecimal.
//
//   client TOKEN ADDRESS
//   node NAME KEY DIRECTORY SEED STORE WEIGHT     `as`, `leave` and topics need a node
//   as PRINCIPAL | leave
// These answer "status id version number state":
//   create DURABILITY IDLE-MS LIFETIME-MS IGNORED STATE
//   peek ID | once ID KEY BYTES | event ID KEY BYTES | idle ID MS | life ID MS IGNORED
//   burst ID COUNT                         appends 0, 1, 2... without waiting for the answers
// These answer "status epoch number":
//   publish TOPIC EVENTS-MAX DURABILITY IDLE-MS KEY BYTES | cursor TOPIC
// These answer the status and a list:
//   list                                   the IDs of the principal's sessions
//   read TOPIC EPOCH NUMBER LAST           "gap" or "epoch-number:bytes"; epoch 0 for the oldest
#include <aloft_topics.h>
#include <errno.h>
#include <inttypes.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define PATIENCE_MS 100000
#define NEW(type, name, ...) type name = {.struct_size = sizeof name, __VA_ARGS__}
#define SAY(...) (end += sprintf(end, __VA_ARGS__))

static aloft_runtime *runtime;
static aloft_node *node;
static aloft_sessions *sessions;
static aloft_reader *reader;
static sem_t told;
static int status;
static char *word[8], said[1 << 20], *end, last_listed[ALOFT_SESSION_ID_SIZE];
static unsigned char data[2048];

static int is(const char *name) { return strcmp(word[0], name) == 0; }
static uint64_t number(int place) { return strtoull(word[place], NULL, 10); }
static const char *optional(int place) { return strcmp(word[place], "-") ? word[place] : NULL; }

// Decodes a word into `data`, and returns the length.
static size_t decode(int place) {
  size_t length = strlen(word[place]) / 2;
  for (size_t i = 0; i < length; i++) sscanf(word[place] + 2 * i, "%2hhx", &data[i]);
  return length;
}

static void say_bytes(const unsigned char *bytes, size_t length) {
  for (size_t i = 0; i < length; i++) SAY("%02x", bytes[i]);
  if (length == 0) SAY("-");
}

static void finished(int code, void *context) {
  if (status == 0) status = code;
  sem_post(&told);
}

// Waits for the answer to a call that has returned this code. Without one the program ends.
static void await(int code) {
  struct timespec limit = {time(NULL) + 2 * PATIENCE_MS / 1000, 0};
  if (code != 0) status = code;
  while (code == 0 && sem_timedwait(&told, &limit) != 0) {
    if (errno != EINTR) exit(1);
  }
}

static void done(int code, const aloft_session_result *result, void *context) {
  end = said;
  if (result != NULL) {
    SAY(" %s %" PRIu64 " %" PRIu64 " ", result->id ? result->id : "-", result->version,
        result->number);
    say_bytes(result->state, result->length);
  }
  finished(code, context);
}

static void listed(int code, const aloft_session_result *result, void *context) {
  for (size_t i = 0; code == 0 && i < result->number; i++) {
    SAY(" %s", (const char *)result->state + i * ALOFT_SESSION_ID_SIZE);
  }
  strcpy(last_listed, code == 0 && result->id ? result->id : "");
  finished(code, context);
}

static void placed(int code, aloft_cursor cursor, void *context) {
  SAY(" %" PRIu64 " %" PRIu64, cursor.epoch, cursor.number);
  finished(code, context);
}

static void stop_reading(int code, void *context) {
  aloft_reader_close(reader);
  finished(code, context);
}

static int on_gap(aloft_cursor cursor, void *context) {
  SAY(" gap");
  return 0;
}

static int on_event(aloft_cursor cursor, const void *bytes, size_t length, void *context) {
  SAY(" %" PRIu64 "-%" PRIu64 ":", cursor.epoch, cursor.number);
  say_bytes(bytes, length);
  if (cursor.number >= number(4)) stop_reading(0, context);
  return 0;
}

static void begin_reading(int code, void *context) {
  NEW(aloft_reader_callbacks, callbacks, .on_event = on_event, .on_gap = on_gap,
      .on_ended = stop_reading);
  aloft_cursor after = {number(2), number(3)};
  const aloft_cursor *start = after.epoch ? &after : NULL;
  code = aloft_topic_read(sessions, word[1], NULL, start, &callbacks, NULL, &reader);
  if (code != 0) finished(code, context);
}

static void on_node(aloft_node *own, const aloft_node_event *event, void *context) {
  static int joins;
  if (event->kind == ALOFT_NODE_JOINED && joins++ == 0) finished(0, context);
}

static void join(void) {
  aloft_node_key key = {word[2], strlen(word[2])};
  NEW(aloft_node_callbacks, callbacks, .on_event = on_node);
  NEW(aloft_node_options, options, .name = word[1], .keys = &key, .keys_count = 1,
      .cluster = "keep", .timing = ALOFT_TIMING_RELAXED, .listen = "127.83.0.1:0",
      .join_timeout_ms = PATIENCE_MS, .store = optional(5), .weight = number(6));
  if (options.store != NULL) {
    options.store_replicated = 1;
  } else {
    options.data_directory = word[3];
    options.seeds = (const char *const *)&word[4];
    options.seeds_count = 1;
    options.role = ALOFT_ROLE_STANDBY;
  }
  await(aloft_node_join(runtime, &options, &callbacks, NULL, &node));
}

static void use_sessions(void) {
  if (is("create")) {
    NEW(aloft_session_options, options, .durability = number(1), .idle_timeout_ms = number(2),
        .lifetime_ms = number(3));
    await(aloft_session_create(sessions, NULL, data, decode(5), &options, done, NULL));
  } else if (is("peek")) {
    await(aloft_session_peek(sessions, word[1], done, NULL));
  } else if (is("once")) {
    await(aloft_session_append_once(sessions, word[1], word[2], data, decode(3), done, NULL));
  } else if (is("event")) {
    await(aloft_session_publish_once(sessions, word[1], word[2], data, decode(3), done, NULL));
  } else if (is("idle")) {
    await(aloft_session_set_idle_timeout(sessions, word[1], number(2), done, NULL));
  } else if (is("life")) {
    await(aloft_session_set_lifetime(sessions, word[1], number(2), number(3), done, NULL));
  } else if (is("burst")) {
    for (unsigned char i = 0; i < number(2); i++) {
      if (aloft_session_append(sessions, word[1], &i, 1, done, NULL) != 0) exit(1);
    }
    for (unsigned char i = 0; i < number(2); i++) await(0);
  } else if (is("list")) {
    last_listed[0] = 0;
    do await(aloft_session_list(sessions, last_listed[0] ? last_listed : NULL, listed, NULL));
    while (status == 0 && last_listed[0]);
  } else {
    exit(1);
  }
}

#include "format5.c"
#include "format6.c"
#include "format7.c"

static void perform(void) {
  if (perform_format5() || perform_format6() || perform_format7()) return;
  if (is("client")) {
    NEW(aloft_client_options, options, .timeout_ms = PATIENCE_MS, .silence_ms = 5000,
        .token = word[1], .addresses = (const char *const *)&word[2], .addresses_count = 1);
    aloft_sessions_destroy(sessions);
    status = aloft_client_connect(runtime, &options, &sessions);
  } else if (is("node")) {
    join();
  } else if (is("as")) {
    aloft_sessions_destroy(sessions);
    status = aloft_node_sessions(node, word[1], PATIENCE_MS, &sessions);
  } else if (is("leave")) {
    await(aloft_node_leave(node, 0, finished, NULL));
  } else if (is("publish")) {
    NEW(aloft_topic_options, options, .events_max = number(2), .durability = number(3),
        .idle_timeout_ms = number(4));
    await(aloft_topic_publish(sessions, word[1], &options, optional(5), data, decode(6), placed,
                              NULL));
  } else if (is("cursor")) {
    await(aloft_topic_cursor(sessions, word[1], NULL, placed, NULL));
  } else if (is("read")) {
    await(aloft_execute(runtime, 0, begin_reading, NULL));
  } else {
    use_sessions();
  }
}

int main(void) {
  static char line[4096];
  sem_init(&told, 0, 0);
  if (aloft_runtime_create(NULL, &runtime) != 0) {
    fprintf(stderr, "%s\n", aloft_last_error_message());
    return 1;
  }
  while (fgets(line, sizeof line, stdin) != NULL) {
    char *rest = line;
    for (int i = 0; i < 8; i++) word[i] = strtok_r(rest, " \n", &rest);
    end = said;
    said[0] = 0;
    status = 0;
    perform();
    printf("%d%s\n", status, said);
    fflush(stdout);
  }
  _Exit(0);
}
