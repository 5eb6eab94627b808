// A tool server in C: its one tool adds two numbers. Standard input's end ends it.
#include <aloft_mcp.h>
#include <stdio.h>

// Called on a thread of the server, with arguments that have been checked.
static void add(aloft_tool_call call, void *context) {
  char sum[32];
  (void)context;
  snprintf(sum, sizeof sum, "%g", aloft_tool_number(call, "a") + aloft_tool_number(call, "b"));
  aloft_tool_answer(call, sum);
}

int main(int count, char **words) {
  const char *address = count > 1 ? words[1] : "127.0.0.1:8080";
  const aloft_tool_argument arguments[] = {{"a", "One number", ALOFT_ARGUMENT_NUMBER},
                                           {"b", "Another one", ALOFT_ARGUMENT_NUMBER}, {0}};
  const aloft_tool tool = {.struct_size = sizeof tool, .name = "add", .arguments = arguments,
                           .about = "Adds two numbers.", .on_call = add};
  aloft_tools *tools;
  if (aloft_tools_create("calculator", "1.0", NULL, &tools) != ALOFT_OK ||
      aloft_tools_add(tools, &tool) != ALOFT_OK ||
      aloft_tools_listen(tools, address) != ALOFT_OK) {
    fprintf(stderr, "%s\n", aloft_last_error_message());
    return 1;
  }
  printf("http://%s/mcp\n", address);
  fflush(stdout);
  while (getchar() != EOF) continue;
  return aloft_tools_destroy(tools);
}
