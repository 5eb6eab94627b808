// `KEY STORE LISTEN JOIN_LIMIT_MS`: runs a node named `joined` until the end of its input.
#include <aloft_node.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static void check(int status) {
  if (status == 0) return;
  fprintf(stderr, "%s: %s\n", aloft_strerror(status), aloft_last_error_message());
  _exit(1);
}

static void on_stopped(aloft_node *node, int status, void *context) { check(status); }

int main(int count, const char **words) {
  if (count != 5) return 2;
  aloft_runtime *runtime;
  check(aloft_runtime_create(NULL, &runtime));
  aloft_node_key key = {.bytes = words[1], .length = strlen(words[1])};
  aloft_node_options options = {.struct_size = sizeof options, .keys = &key, .keys_count = 1};
  options.name = "joined";
  options.store = words[2];
  options.listen = words[3];
  options.join_timeout_ms = (uint32_t)atoi(words[4]);
  options.flags = ALOFT_PLAINTEXT_OFF_LOOPBACK;
  aloft_node_callbacks callbacks = {.struct_size = sizeof callbacks, .on_stopped = on_stopped};
  aloft_node *node;
  check(aloft_node_join(runtime, &options, &callbacks, NULL, &node));
  getchar();
  _exit(0);
}
