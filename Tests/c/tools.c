// A tool server: arguments, every kind of result, resources, prompts, progress, cancellation, both
// transports, the end.
#include "aloft_mcp.h"
#include "client.h"

static aloft_tools *tools;

static void *answer_later(void *context) {
  aloft_tool_call *call = context;
  usleep(1000);
  OK(aloft_tool_answer(*call, NULL));
  free(call);
  return NULL;
}

static void on_add(aloft_tool_call call, void *context) {
  char text[64];
  CHECK(context == &server);
  snprintf(text, sizeof text, "%g", aloft_tool_number(call, "a") + aloft_tool_number(call, "b"));
  EXPECT(ALOFT_EWRONGTHREAD, aloft_tools_destroy(tools));
  OK(aloft_tool_answer(call, text));
  EXPECT(ALOFT_ESTALE, aloft_tool_answer(call, text));
  CHECK(aloft_tool_string(call, "a", NULL) == NULL);
}

// Ends on another thread, after this has returned.
static void on_describe(aloft_tool_call call, void *context) {
  size_t length;
  pthread_t thread;
  aloft_tool_call *kept = malloc(sizeof call);
  (void)context;
  CHECK(strcmp(aloft_tool_string(call, "name", &length), "a \"b\"\n\xC3\xA9") == 0 && length == 8);
  CHECK(aloft_tool_string(call, "name", NULL) == aloft_tool_string(call, "name", NULL));
  CHECK(strcmp(aloft_tool_string(call, "any", NULL), "[1, 2]") == 0);
  CHECK(aloft_tool_string(call, "left_out", &length) == NULL && length == 0);
  CHECK(aloft_tool_integer(call, "count") == 3 && aloft_tool_boolean(call, "flag") == 1);
  CHECK(aloft_tool_string(call, NULL, NULL)[0] == '{');
  OK(aloft_tool_report(call, 1, 2, "half"));
  OK(aloft_tool_log(call, ALOFT_LEVEL_DEBUG, "not wanted"));
  OK(aloft_tool_log(call, ALOFT_LEVEL_WARNING, "a slow disk"));
  EXPECT(ALOFT_EINVAL, aloft_tool_log(call, 8, "too grave"));
  EXPECT(ALOFT_EINVAL, aloft_tool_set_speaker(call, ALOFT_SPEAKER_MODEL));
  EXPECT(ALOFT_EINVAL, aloft_tool_answer_bytes(call, "dot", 3));
  OK(aloft_tool_add_text(call, "a dot"));
  OK(aloft_tool_add_image(call, "dot", 3, "image/png"));
  OK(aloft_tool_add_audio(call, "dot", 3, "audio/wav"));
  OK(aloft_tool_add_resource(call, "dots://1", "one dot", "text/plain"));
  OK(aloft_tool_add_resource_bytes(call, "dots://2", "dot", 3, NULL));
  OK(aloft_tool_add_link(call, "dots://3", "third"));
  EXPECT(ALOFT_EINVAL, aloft_tool_set_structured(call, "{1}"));
  EXPECT(ALOFT_EINVAL, aloft_tool_set_structured(call, "[]"));
  OK(aloft_tool_set_structured(call, "{\"size\": 1}"));
  *kept = call;
  CHECK(pthread_create(&thread, NULL, answer_later, kept) == 0);
  pthread_detach(thread);
}

static void on_refuse(aloft_tool_call call, void *context) {
  (void)context;
  OK(aloft_tool_fail(call, aloft_tool_string(call, NULL, NULL)));
}

static void on_read(aloft_tool_call call, void *context) {
  const char *name = aloft_tool_string(call, "name", NULL);
  CHECK(strncmp(aloft_tool_string(call, "uri", NULL), "dots://", 7) == 0);
  EXPECT(ALOFT_EINVAL, aloft_tool_report(call, 1, 2, NULL));
  EXPECT(ALOFT_EINVAL, aloft_tool_log(call, ALOFT_LEVEL_ERROR, "none"));
  EXPECT(ALOFT_EINVAL, aloft_tool_add_text(call, "part"));
  EXPECT(ALOFT_EINVAL, aloft_tool_answer(call, NULL));
  if (context == NULL) {
    OK(aloft_tool_answer_bytes(call, "dot", 3));
  } else if (strcmp(name, "big dot") == 0) {
    OK(aloft_tool_answer(call, name));
  } else {
    OK(aloft_tool_fail(call, "no such dot"));
  }
}

static void on_praise(aloft_tool_call call, void *context) {
  (void)context;
  CHECK(aloft_tool_string(call, "tone", NULL) == NULL);
  EXPECT(ALOFT_EINVAL, aloft_tool_set_structured(call, "{}"));
  EXPECT(ALOFT_EINVAL, aloft_tool_set_speaker(call, 2));
  OK(aloft_tool_add_text(call, aloft_tool_string(call, "colour", NULL)));
  OK(aloft_tool_set_speaker(call, ALOFT_SPEAKER_MODEL));
  OK(aloft_tool_add_image(call, "dot", 3, "image/png"));
  OK(aloft_tool_answer(call, "What a dot!"));
}

static latch begun = LATCH_INIT(1), cancelled = LATCH_INIT(1), kept = LATCH_INIT(1);

static void on_wait(aloft_tool_call call, void *context) {
  (void)context;
  CHECK(aloft_tool_is_cancelled(call) == 0);
  latch_down(&begun);
  latch_wait(&cancelled);
  CHECK(aloft_tool_is_cancelled(call) == 1);
  OK(aloft_tool_answer(call, "too late"));
}

static void on_cancelled(aloft_tool_call call, void *context) {
  (void)call;
  (void)context;
  latch_down(&cancelled);
}

// Never ends.
static void on_keep(aloft_tool_call call, void *context) {
  (void)context;
  CHECK(aloft_tool_is_cancelled(call) == 0);
  latch_down(&kept);
}

// Sends a call of a tool.
static int begin(const char *tool, const char *arguments) {
  char params[1024];
  snprintf(params, sizeof params,
           "\"name\":\"%s\",\"arguments\":%s,\"_meta\":{\"progressToken\":7}", tool, arguments);
  return send_request("tools/call", params);
}

// What the server answers to a call.
static const char *ask(const char *tool, const char *arguments) {
  return receive(begin(tool, arguments));
}

static void test_errors(void) {
  aloft_tools_options options = {sizeof options, NULL, 0, 8};
  const aloft_tool_argument wrong[] = {{"a", "One", 9}, {0}};
  aloft_tool tool = {.struct_size = sizeof tool, .name = "a b", .about = "", .on_call = on_add};
  char text[64];
  EXPECT(ALOFT_EINVAL, aloft_tools_create(NULL, "1", NULL, &tools));
  EXPECT(ALOFT_EINVAL, aloft_tools_create("test", "1", &options, &tools));
  OK(aloft_tools_create("test", "1", NULL, &tools));
  EXPECT(ALOFT_EINVAL, aloft_tools_add(tools, &tool));
  CHECK(strstr(aloft_last_error_message(), "'a b'") != NULL);
  tool.name = "a";
  tool.arguments = wrong;
  EXPECT(ALOFT_EINVAL, aloft_tools_add(tools, &tool));
  tool.schema = "{\"type\": \"object\"}";
  EXPECT(ALOFT_EINVAL, aloft_tools_add(tools, &tool));
  tool.arguments = NULL;
  tool.schema = "{}";
  EXPECT(ALOFT_EINVAL, aloft_tools_add(tools, &tool));
  tool.schema = NULL;
  tool.flags = 64;
  EXPECT(ALOFT_EINVAL, aloft_tools_add(tools, &tool));
  EXPECT(ALOFT_ENOENT, aloft_tools_remove(tools, "a"));
  EXPECT(ALOFT_ENOENT, aloft_tools_address(tools, text, sizeof text));
  EXPECT(ALOFT_EINVAL, aloft_tools_listen(tools, "nowhere"));
}

static void add_tools(void) {
  const aloft_tool_argument numbers[] = {{"a", "One number", ALOFT_ARGUMENT_NUMBER},
                                         {"b", "Another one", ALOFT_ARGUMENT_NUMBER},
                                         {0}};
  const aloft_tool_argument all[] = {
      {"name", "A name", ALOFT_ARGUMENT_STRING},
      {"count", "A count", ALOFT_ARGUMENT_INTEGER},
      {"flag", "A flag", ALOFT_ARGUMENT_BOOLEAN},
      {"any", "Anything", ALOFT_ARGUMENT_JSON},
      {"left_out", "More", ALOFT_ARGUMENT_STRING | ALOFT_ARGUMENT_OPTIONAL},
      {0}};
  const aloft_tool given[] = {
      {sizeof *given, "add", "Adds.", numbers, NULL, on_add, NULL, &server, ALOFT_TOOL_READ_ONLY,
       0},
      {sizeof *given, "describe", "Describes.", all, NULL, on_describe, NULL, NULL, 0, 0},
      {sizeof *given, "refuse", "Fails.", NULL, "{\"type\": \"object\"}", on_refuse, NULL, NULL, 0,
       0},
      {sizeof *given, "wait", "Waits.", NULL, NULL, on_wait, on_cancelled, NULL, 0, 0},
      {sizeof *given, "keep", "Never ends.", NULL, NULL, on_keep, NULL, NULL, 0, 0}};
  for (size_t i = 0; i < sizeof given / sizeof *given; i++) OK(aloft_tools_add(tools, given + i));
}

static void test_calls(void) {
  char text[64];
  int connection;
  OK(aloft_tools_listen(tools, "127.0.0.1:0"));
  EXPECT(ALOFT_EBUSY, aloft_tools_listen(tools, "127.0.0.1:0"));
  EXPECT(ALOFT_EMSGSIZE, aloft_tools_address(tools, text, 5));
  OK(aloft_tools_address(tools, text, sizeof text));
  use_server(text);

  ask("add", "{\"a\": 1, \"b\": 2.5}");
  expect("\"text\":\"3.5\"");
  ask("add", "{\"a\": \"x\"}");
  expect("'a' must be a number, not \\\"x\\\"; 'b' is missing");
  ask("describe",
      "{\"name\": \"a \\\"b\\\"\\n\\u00e9\", \"count\": 3, \"flag\": true, \"any\": [1, 2]}");
  expect("\"message\":\"half\"");
  expect("\"text\":\"a dot\"");
  expect("\"level\":\"warning\",\"data\":\"a slow disk\"");
  CHECK(strstr(answer, "not wanted") == NULL);
  expect("\"data\":\"ZG90\",\"mimeType\":\"image/png\"");
  expect("{\"type\":\"audio\",\"data\":\"ZG90\",\"mimeType\":\"audio/wav\"}");
  expect("{\"uri\":\"dots://1\",\"mimeType\":\"text/plain\",\"text\":\"one dot\"}");
  expect("{\"uri\":\"dots://2\",\"blob\":\"ZG90\"}");
  expect("{\"type\":\"resource_link\",\"uri\":\"dots://3\",\"name\":\"third\"}");
  expect("\"structuredContent\":{\"size\": 1}");
  ask("refuse", "{\"left\": 1}");
  expect("{\\\"left\\\": 1}");
  expect("\"isError\":true");

  // The client leaves.
  connection = begin("wait", "{}");
  latch_wait(&begun);
  close(connection);
  latch_wait(&cancelled);
}

static void test_resources(void) {
  aloft_resource dot = {sizeof dot, "dots://1", "dot", NULL, "image/png", on_read, NULL, NULL};
  aloft_resource dots = {sizeof dots, "dots://{name", "dots", "All.", NULL, on_read, NULL, &server};
  EXPECT(ALOFT_EINVAL, aloft_tools_add_resource(tools, &dots));
  CHECK(strstr(aloft_last_error_message(), "dots://{name'") != NULL);
  dots.uri = "dots://{=name}";
  EXPECT(ALOFT_EINVAL, aloft_tools_add_resource(tools, &dots));
  dots.uri = "dots://{name}/size";
  OK(aloft_tools_add_resource(tools, &dots));
  OK(aloft_tools_add_resource(tools, &dot));
  dot.on_read = NULL;
  EXPECT(ALOFT_EINVAL, aloft_tools_add_resource(tools, &dot));

  receive(send_request("resources/list", ""));
  expect("{\"uri\":\"dots://1\",\"name\":\"dot\",\"mimeType\":\"image/png\"}");
  receive(send_request("resources/templates/list", ""));
  expect("\"uriTemplate\":\"dots://{name}/size\",\"name\":\"dots\",\"description\":\"All.\"");
  receive(send_request("resources/read", "\"uri\":\"dots://1\""));
  expect("{\"uri\":\"dots://1\",\"mimeType\":\"image/png\",\"blob\":\"ZG90\"}");
  receive(send_request("resources/read", "\"uri\":\"dots://big%20dot/size\""));
  expect("{\"uri\":\"dots://big%20dot/size\",\"text\":\"big dot\"}");
  receive(send_request("resources/read", "\"uri\":\"dots://other/size\""));
  expect("'dots://other/size' can't be read: no such dot");

  EXPECT(ALOFT_ENOENT, aloft_tools_remove_resource(tools, "dots://2"));
  OK(aloft_tools_remove_resource(tools, "dots://1"));
  OK(aloft_tools_remove_resource(tools, "dots://{name}/size"));
  receive(send_request("resources/read", "\"uri\":\"dots://big%20dot/size\""));
  expect("there is no resource");
}

// Reads what a client hears that has subscribed to a resource.
static void test_changes(void) {
  const aloft_resource dot = {sizeof dot, "dots://1", "dot", NULL, NULL, on_read, NULL, NULL};
  int connection;
  OK(aloft_tools_add_resource(tools, &dot));
  connection = send_request(
      "subscriptions/listen",
      "\"notifications\":{\"resourceSubscriptions\":[\"dots://1\"]},"
      "\"_meta\":{\"io.modelcontextprotocol/protocolVersion\":\"2026-07-28\","
      "\"io.modelcontextprotocol/clientCapabilities\":{}}");
  // The first message says that it listens.
  receive_until(connection, "acknowledged");
  OK(aloft_tools_resource_changed(tools, "dots://2"));
  OK(aloft_tools_resource_changed(tools, "dots://1"));
  receive_until(connection, "notifications/resources/updated");
  expect("\"uri\":\"dots://1\"}");
  CHECK(strstr(answer, "dots://2") == NULL);
  close(connection);
  EXPECT(ALOFT_EINVAL, aloft_tools_resource_changed(tools, NULL));
  OK(aloft_tools_remove_resource(tools, "dots://1"));
}

static void test_prompts(void) {
  const char *colours[] = {"red", "green", "grey", NULL};
  aloft_prompt_argument arguments[] = {
      {"colour", "Its colour", colours, ALOFT_ARGUMENT_STRING},
      {"tone", "How", NULL, ALOFT_ARGUMENT_STRING | ALOFT_ARGUMENT_OPTIONAL},
      {0}};
  const aloft_prompt praise = {sizeof praise, "praise", "Praises a dot.", arguments,
                               on_praise,     NULL,     NULL};
  arguments[1].kind = ALOFT_ARGUMENT_NUMBER;
  EXPECT(ALOFT_EINVAL, aloft_tools_add_prompt(tools, &praise));
  arguments[1].kind = ALOFT_ARGUMENT_STRING | ALOFT_ARGUMENT_OPTIONAL;
  OK(aloft_tools_add_prompt(tools, &praise));

  receive(send_request("prompts/list", ""));
  expect("{\"name\":\"tone\",\"description\":\"How\",\"required\":false}");
  receive(send_request("prompts/get", "\"name\":\"praise\",\"arguments\":{\"colour\":\"red\"}"));
  expect("{\"role\":\"user\",\"content\":{\"type\":\"text\",\"text\":\"red\"}}");
  expect("{\"role\":\"assistant\",\"content\":{\"type\":\"image\",\"data\":\"ZG90\"");
  expect("{\"role\":\"assistant\",\"content\":{\"type\":\"text\",\"text\":\"What a dot!\"}}");
  receive(send_request("prompts/get", "\"name\":\"praise\",\"arguments\":{\"colour\":\"blue\"}"));
  expect("'colour' must be one of red, green, grey, not \\\"blue\\\"");
  receive(send_request("completion/complete",
                       "\"ref\":{\"type\":\"ref/prompt\",\"name\":\"praise\"},"
                       "\"argument\":{\"name\":\"colour\",\"value\":\"gr\"}"));
  expect("\"values\":[\"green\",\"grey\"],\"total\":2");

  EXPECT(ALOFT_ENOENT, aloft_tools_remove_prompt(tools, "blame"));
  OK(aloft_tools_remove_prompt(tools, "praise"));
  receive(send_request("prompts/get", "\"name\":\"praise\""));
  expect("there is no prompt 'praise'");
}

// Prints, and runs a program that reads its standard input to the end.
static void on_chat(aloft_tool_call call, void *context) {
  (void)context;
  puts("words of a tool");
  fflush(stdout);
  CHECK(system("cat") == 0);
  OK(aloft_tool_answer(call, "has chatted"));
}

// The client: closes the server's input once it has its answers.
static void *read_answers(void *context) {
  const int *ends = context;
  receive_until(ends[0], "has chatted");
  close(ends[1]);
  return NULL;
}

static void test_standard_streams(void) {
  const aloft_tool chat = {sizeof chat, "chat", "Chats.", NULL, NULL, on_chat, NULL, NULL, 0, 0};
  // Some clients begin with a byte order mark.
  const char requests[] =
      "\xEF\xBB\xBF{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"tools/list\",\"params\":null}\n"
      "{\"jsonrpc\":\"2.0\",\"id\":2,\"method\":\"tools/call\",\"params\":{\"name\":\"chat\"}}\n";
  int in[2], out[2], ends[2], input = dup(0), output = dup(1);
  pthread_t client;
  OK(aloft_tools_add(tools, &chat));
  CHECK(pipe(in) == 0 && pipe(out) == 0);
  CHECK(write(in[1], requests, sizeof requests - 1) == sizeof requests - 1);
  ends[0] = out[0];
  ends[1] = in[1];
  fflush(stdout);
  dup2(in[0], 0);
  dup2(out[1], 1);
  printf("words before");
  CHECK(pthread_create(&client, NULL, read_answers, ends) == 0);
  OK(aloft_tools_serve_standard_streams(tools));
  CHECK(pthread_join(client, NULL) == 0);
  dup2(input, 0);
  dup2(output, 1);
  expect("\"name\":\"add\",\"description\":\"Adds.\"");
  expect("\"readOnlyHint\":true");
  CHECK(answer[0] == '{' && strstr(answer, "words") == NULL);
}

int main(void) {
  int connection;
  test_errors();
  add_tools();
  test_calls();
  test_resources();
  test_changes();
  test_prompts();
  test_standard_streams();
  OK(aloft_tools_remove(tools, "refuse"));
  ask("refuse", "{}");
  expect("there is no tool 'refuse'");
  // A call that nobody ends doesn't hold up the end.
  connection = begin("keep", "{}");
  latch_wait(&kept);
  OK(aloft_tools_destroy(tools));
  close(connection);
  puts("tools: ok");
  return 0;
}
