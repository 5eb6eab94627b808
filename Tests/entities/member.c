// member NAME PORT FORMAT_VERSION_MAX [SEED]: a node for upgrade.py, which also runs with the
// previous release. It answers each line "ENTITY KEY WORD..." with "= STATUS REPLY".
// An entity is a count, and the words are `get`, `add`, `alarm MS` and `send ENTITY`.
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "aloft_entities.h"

static sem_t answer;

// Its replies are long, so that the records become journals.
static int add(aloft_entity *entity, int amount, const char *remark) {
  char text[16] = "", reply[1000] = "";
  aloft_entity_state(entity, text, sizeof text - 1);
  const int length = sprintf(text, "%d", atoi(text) + amount);
  snprintf(reply, sizeof reply, "%s%s", text, remark);
  aloft_entity_reply(entity, reply, sizeof reply);
  return amount ? aloft_entity_save(entity, text, length) : 0;
}

static int on_call(aloft_entity *entity, const void *data, size_t length, void *context) {
  const char *words = data;
  (void)length, (void)context;
  if (strncmp(words, "alarm ", 6) == 0) aloft_entity_set_alarm(entity, atoi(words + 6));
  if (strncmp(words, "send ", 5) == 0) {
    char name[256];
    unsigned delay = 0;
    sscanf(words + 5, "%255s %u", name, &delay);
    if (aloft_entity_send(entity, "count", name, "add", 4, delay)) {
      return add(entity, 0, aloft_last_error_message());
    }
  }
  return add(entity, strcmp(words, "add") == 0, "");
}

static int on_alarm(aloft_entity *entity, void *context) {
  (void)context;
  return add(entity, 1000, "");
}

static void answered(int status, const void *reply, size_t length, void *context) {
  (void)length, (void)context;
  printf("= %d %s\n", status, status ? aloft_last_error_message() : (const char *)reply);
  sem_post(&answer);
}

int main(int count, char **arguments) {
  char address[32], line[600], name[256], key[64], words[280];
  const aloft_node_key secret = {getenv("KEY"), strlen(getenv("KEY"))};
  aloft_node_options options = {.struct_size = sizeof options, .name = arguments[1]};
  aloft_entity_options durable = {sizeof durable, .durability = ALOFT_DURABILITY_DURABLE};
  aloft_entity_callbacks callbacks = {sizeof callbacks, .on_call = on_call, .on_alarm = on_alarm};
  aloft_runtime *runtime;
  aloft_node *node;
  setlinebuf(stdout);
  sem_init(&answer, 0, 0);
  sprintf(address, "127.0.0.1:%s", arguments[2]);
  options.listen = address;
  options.data_directory = arguments[1];
  options.keys = &secret, options.keys_count = 1;
  options.seeds = (const char **)arguments + 4, options.seeds_count = count - 4;
  options.timing = ALOFT_TIMING_RELAXED;
  options.format_version_max = atoi(arguments[3]);
  if (aloft_runtime_create(NULL, &runtime) || aloft_node_join(runtime, &options, 0, 0, &node) ||
      aloft_node_host_entities(node, "count", &durable, &callbacks, NULL)) {
    return fprintf(stderr, "%s\n", aloft_last_error_message()), 1;
  }
  while (fgets(line, sizeof line, stdin)) {
    if (sscanf(line, "%255s %63s %279[^\n]", name, key, words) != 3) break;
    aloft_entity_call_options call = {sizeof call, .timeout_ms = 120000};
    call.key = strcmp(key, "-") ? key : NULL;
    if (aloft_entity_call(node, "count", name, words, strlen(words) + 1, &call, answered, 0)) break;
    sem_wait(&answer);
  }
  aloft_runtime_shutdown(runtime, 30000, NULL, NULL);
  aloft_runtime_wait(runtime);
  aloft_node_destroy(node);
  return aloft_runtime_destroy(runtime);
}
