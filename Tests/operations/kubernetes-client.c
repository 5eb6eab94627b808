// The client of check-kubernetes. `ADDRESS TOKEN` creates a session and prints its ID, and
// `ADDRESS TOKEN ID...` writes to each of those. Exit status 0: all were answered.
#include <aloft_node.h>
#include <semaphore.h>
#include <stdio.h>
#include <unistd.h>

static sem_t answered;
static int failure;

static void done(int status, const aloft_session_result *result, void *is_new) {
  if (status != 0) failure = status;
  if (status == 0 && is_new) puts(result->id);
  sem_post(&answered);
}

static void await(int status) {
  if (status == 0) sem_wait(&answered);
  if (status != 0) failure = status;
}

int main(int count, char **words) {
  if (count < 3) return 2;
  const char *address = words[1];
  aloft_client_options options = {.struct_size = sizeof options,
                                  .addresses = &address,
                                  .addresses_count = 1,
                                  .token = words[2],
                                  .timeout_ms = 20000,
                                  .flags = ALOFT_PLAINTEXT_OFF_LOOPBACK};
  aloft_runtime *runtime;
  aloft_sessions *sessions;
  sem_init(&answered, 0, 0);
  if (aloft_runtime_create(NULL, &runtime) || aloft_client_connect(runtime, &options, &sessions)) {
    fprintf(stderr, "%s\n", aloft_last_error_message());
    return 1;
  }
  if (count == 3) await(aloft_session_create(sessions, NULL, "a", 1, NULL, done, words));
  for (int at = 3; at < count && failure == 0; at++) {
    await(aloft_session_put(sessions, words[at], ALOFT_SESSION_ANY_VERSION, "b", 1, done, NULL));
  }
  if (failure != 0) fprintf(stderr, "%s\n", aloft_strerror(failure));
  fflush(NULL);
  _exit(failure != 0);
}
