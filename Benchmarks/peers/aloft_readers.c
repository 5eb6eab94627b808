// aloft_readers FOLDER: 1,000 readers in C on a node's loop, for `script/measure readers`. The last
// one that gets an event publishes the next. Prints the nanoseconds of processor time for a
// reader's event. Tests/Support/SessionProbe/TopicReaders.swift is its twin.
#include <aloft_sessions.h>
#include <aloft_topics.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

enum { reader_count = 1000, warm_up_count = 20, event_count = 1000 };

static const aloft_topic_options durable = {
    .struct_size = sizeof durable, .durability = ALOFT_DURABILITY_DURABLE};
static aloft_sessions *sessions;
static long read_count;
static clock_t began;

static void check(int status) {
  if (status >= 0) return;
  fprintf(stderr, "aloft_readers: %s\n", aloft_last_error_message());
  _exit(1);
}

static void published(int status, aloft_cursor cursor, void *context) {
  (void)cursor, (void)context;
  check(status);
}

static void publish(void) {
  static const char bytes[64] = {7};
  check(aloft_topic_publish(sessions, "room", &durable, NULL, bytes, sizeof bytes, published,
                            NULL));
}

static int on_event(aloft_cursor cursor, const void *data, size_t length, void *context) {
  (void)cursor, (void)data, (void)length, (void)context;
  if (++read_count % reader_count != 0) return 0;
  if (read_count / reader_count == warm_up_count) began = clock();
  if (read_count / reader_count == warm_up_count + event_count) {
    printf("%ld\n", (long)(clock() - began) * 1000 / (event_count * reader_count));
    fflush(stdout);
    _exit(0);
  }
  publish();
  return 0;
}

static int on_gap(aloft_cursor cursor, void *context) {
  (void)cursor, (void)context;
  fputs("aloft_readers: a reader has missed events\n", stderr);
  _exit(1);
}

static void begin(int status, aloft_cursor start, void *context) {
  static const aloft_reader_callbacks callbacks = {
      .struct_size = sizeof callbacks, .on_event = on_event, .on_gap = on_gap};
  check(status);
  for (int index = 0; index < reader_count; index++) {
    aloft_reader *reader;
    check(aloft_topic_read(sessions, "room", &durable, &start, &callbacks, context, &reader));
  }
  publish();
}

int main(int count, char **words) {
  if (count != 2) {
    fputs("usage: aloft_readers FOLDER\n", stderr);
    return 64;
  }
  static const char secret[] = "a key for this probe alone";
  aloft_node_key key = {secret, sizeof secret - 1};
  aloft_runtime_options one_loop = {.struct_size = sizeof one_loop, .event_loops = 1};
  aloft_node_options options = {.struct_size = sizeof options, .name = "probe",
                                .data_directory = words[1], .keys = &key, .keys_count = 1,
                                .timing = ALOFT_TIMING_RELAXED};
  aloft_runtime *runtime;
  aloft_node *node;
  check(aloft_runtime_create(&one_loop, &runtime));
  check(aloft_node_join(runtime, &options, NULL, NULL, &node));
  check(aloft_node_sessions(node, NULL, 0, &sessions));
  check(aloft_topic_cursor(sessions, "room", &durable, begin, NULL));
  for (;;) pause();
}
