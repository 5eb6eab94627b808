// A store of sessions on three processes, each of which can read and write all of it:
//
//   session_store a /tmp/a                  prints its address
//   session_store b /tmp/b 127.0.0.1:PORT   and the same for c
//
// Lines of standard input are `set NAME TEXT` and `get NAME`. The script kill-one starts all three,
// kills one with kill -9, and reads everything back through the others.
#include <aloft_node.h>
#include <semaphore.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { NODES = 3, TEXT_MAX_BYTES = 1024, TIMEOUT_MS = 60000 };

// The result of a request, for the thread that waits for it.
typedef struct answer {
  sem_t is_there;
  int status;
  char id[ALOFT_SESSION_ID_SIZE];
  char text[TEXT_MAX_BYTES];
} answer;

// Called on the node's event loop. The result is valid until it returns.
static void answered(int status, const aloft_session_result *result, void *context) {
  answer *a = context;
  a->status = status;
  if (status == 0 && result->id != NULL) strcpy(a->id, result->id);
  if (status == 0) {
    snprintf(a->text, sizeof a->text, "%.*s", (int)result->length, (const char *)result->state);
  }
  sem_post(&a->is_there);
}

// Waits for the result of a request that was accepted (`code` is 0), and returns it.
static int wait_for(answer *a, int code) {
  if (code != 0) return code;
  while (sem_wait(&a->is_there) != 0) continue;
  return a->status;
}

// A majority has it on disk when this returns 0.
static int set(aloft_sessions *sessions, answer *a, const char *name, const char *text) {
  size_t length = strlen(text);
  int code = wait_for(a, aloft_session_create(sessions, name, text, length, NULL, answered, a));
  if (code != ALOFT_ENAMETAKEN) return code;
  code = wait_for(a, aloft_session_find(sessions, name, answered, a));
  if (code != 0) return code;
  return wait_for(a, aloft_session_put(sessions, a->id, ALOFT_SESSION_ANY_VERSION, text, length,
                                       answered, a));
}

static int get(aloft_sessions *sessions, answer *a, const char *name) {
  int code = wait_for(a, aloft_session_find(sessions, name, answered, a));
  if (code != 0) return code;
  return wait_for(a, aloft_session_get(sessions, a->id, ALOFT_SESSION_LATEST, answered, a));
}

static void serve(aloft_sessions *sessions) {
  char line[TEXT_MAX_BYTES], name[256], text[TEXT_MAX_BYTES];
  int code;
  answer a;
  sem_init(&a.is_there, 0, 0);
  while (fgets(line, sizeof line, stdin) != NULL) {
    if (sscanf(line, "set %255s %1023[^\n]", name, text) == 2) {
      code = set(sessions, &a, name, text);
      printf("%s\n", code == 0 ? "stored" : aloft_strerror(code));
    } else if (sscanf(line, "get %255s", name) == 1) {
      code = get(sessions, &a, name);
      printf("%s\n", code == 0 ? a.text : aloft_strerror(code));
    } else {
      printf("set NAME TEXT, or get NAME\n");
    }
  }
  sem_destroy(&a.is_there);
}

static int count_voter(const aloft_node_member *member, void *context) {
  *(int *)context += (int)member->is_voter;
  return 1;
}

int main(int count, char **words) {
  aloft_node_key key = {.bytes = "a key that all nodes have", .length = 25};
  aloft_node_options options = {.struct_size = sizeof options, .keys = &key, .keys_count = 1};
  char address[ALOFT_ADDRESS_SIZE];
  aloft_runtime *runtime;
  aloft_node *node;
  aloft_sessions *sessions;
  if (count < 3) return fprintf(stderr, "usage: session_store NAME DIRECTORY [ADDRESS]\n"), 2;
  options.name = words[1];
  options.data_directory = words[2];
  options.seeds = (const char *const *)&words[3];
  options.seeds_count = (uint32_t)count - 3;
  options.timing = ALOFT_TIMING_RELAXED; // three nodes on one machine delay each other
  setvbuf(stdout, NULL, _IOLBF, 0);
  if (aloft_runtime_create(NULL, &runtime) != 0 ||
      aloft_node_join(runtime, &options, NULL, NULL, &node) != 0 ||
      aloft_node_address(node, address, sizeof address) != 0 ||
      aloft_node_sessions(node, NULL, TIMEOUT_MS, &sessions) != 0) {
    return fprintf(stderr, "%s\n", aloft_last_error_message()), 1;
  }
  printf("%s\n", address);
  // Once all three vote, any one of them can be lost without losing data.
  for (int voters = 0; voters < NODES; usleep(10000)) {
    voters = 0;
    if (aloft_node_for_each_member(node, count_voter, &voters) < 0) return 1;
  }
  printf("ready\n");
  serve(sessions);
  aloft_sessions_destroy(sessions);
  aloft_node_destroy(node);
  return aloft_runtime_destroy(runtime) == 0 ? 0 : 1;
}
