// Reads what was drawn, and prints observations: a kind, a subject and a value in each line.
#include "transcript.h"

#include <stdarg.h>
#include <time.h>

aloft_runtime *runtime;
char **arguments;

static atomic_bool has_lost;
static pthread_mutex_t histories = PTHREAD_MUTEX_INITIALIZER;

static const char *find(const char *part, int index, const char *name) {
  char key[64];
  size_t length = snprintf(key, sizeof key, "%s%d.%s", part, index, name);
  for (char **word = arguments; *word != NULL; word++) {
    if (strncmp(*word, key, length) != 0) continue;
    if (*name == 0) return *word;
    if ((*word)[length] == '=') return *word + length + 1;
  }
  if (*name != 0) fprintf(stderr, "%s wasn't drawn\n", key), _exit(2);
  return NULL;
}

int drawn(const char *part, int index, const char *name) { return atoi(find(part, index, name)); }

bool drawn_is(const char *part, int index, const char *name, const char *value) {
  return strcmp(find(part, index, name), value) == 0;
}

int drawn_count(const char *part) {
  int count = 0;
  while (count < PARTS_MAX && find(part, count, "") != NULL) count++;
  return count;
}

#define PRINT(kind, value_format, value)                        \
  do {                                                          \
    char subject[200];                                          \
    va_list values;                                             \
    va_start(values, format);                                   \
    vsnprintf(subject, sizeof subject, format, values);         \
    va_end(values);                                             \
    printf(kind "\t%s\t" value_format "\n", subject, (value)); \
  } while (0)

void note_wrong(const char *format, ...) { PRINT("wrong", "%d", 1); }

void note_lost(long count, const char *format, ...) {
  if (count <= 0) return;
  has_lost = true;
  PRINT("lost", "%ld", count);
}

void note_fact(const char *value, const char *format, ...) { PRINT("fact", "%s", value); }

void note_cost(double amount, const char *subject) { printf("cost\t%s\t%.1f\n", subject, amount); }

// After all losses have been noted.
void note_report(aloft_shutdown_report report) {
  const char *kinds[] = {"connections", "tasks", "messages", "leases", "supervisors"};
  uint64_t counts[] = {report.connections, report.tasks, report.messages, report.leases,
                       report.supervisors};
  for (size_t i = 0; i < sizeof counts / sizeof *counts; i++) {
    note_fact(counts[i] > 0 ? "some" : "none", "the report's %s", kinds[i]);
    if (counts[i] == 0 || has_lost) continue;
    printf("alarm\t%s in the report, although nothing was lost\t%lu\n", kinds[i], counts[i]);
  }
}

void must(int status, const char *call) {
  if (status >= 0) return;
  note_wrong("%.*s returns %s", (int)strcspn(call, "("), call, aloft_err_name(status));
  _exit(1);
}

void history_add(history *calls, const char *call) {
  pthread_mutex_lock(&histories);
  size_t length = strlen(calls->text);
  if (strstr(calls->text, call) == NULL) {
    snprintf(calls->text + length, sizeof calls->text - length, "%s%s", length ? ", " : "", call);
  }
  pthread_mutex_unlock(&histories);
}

double now_s(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec + time.tv_nsec / 1e9;
}

void sleep_ms(int ms) {
  if (ms > 0) nanosleep(&(struct timespec){ms / 1000, ms % 1000 * 1000000L}, NULL);
}

// A loop that ends starts no timer, and what waited for that is seen as lost.
void after_ms(int ms, aloft_timer_fired then, void *context) {
  if (ms == 0) return then(context);
  aloft_timer_start(runtime, ms, 0, then, context, NULL);
}

pthread_t spawn(void *(*body)(void *), void *context) {
  pthread_t thread;
  MUST(-pthread_create(&thread, NULL, body, context));
  return thread;
}

int main(int count, char **words) {
  if (count < 3) return 2;
  arguments = words;
  setvbuf(stdout, NULL, _IOLBF, 0);
  if (strcmp(words[1], "process") == 0) return process_run(atoi(words[2])), 0;
  NEW(aloft_runtime_options, options, .event_loops = drawn("runtime", 0, "loops"),
      .connections_max = 64);
  MUST(aloft_runtime_create(&options, &runtime));
  if (strcmp(words[1], "borrowers") == 0) {
    run_borrowers();
  } else {
    run_service();
  }
  _exit(0);
}
