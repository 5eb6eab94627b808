// A tool server on a cluster: three nodes in this process. A call is taken over when its node ends,
// and goes on from what it has saved.
#include <ftw.h>
#include <time.h>
#include "aloft_node_mcp.h"
#include "client.h"

enum { SERVERS = 3, STEPS = 4 };

static char root[40] = "/tmp/aloft-tools-c-";
static const char secret[] = "a key for the tests of tools";
static aloft_tools *servers[SERVERS];
static char addresses[SERVERS][64];
static int numbers[SERVERS];
static int first; // the server that runs the call first
static latch has_saved = LATCH_INIT(1);

static void pause_ms(long ms) {
  struct timespec time = {0, ms * 1000000};
  nanosleep(&time, NULL);
}

// Takes four steps. The first node to run it stays at the third one until the node ends.
static void on_render(aloft_tool_call call, void *context) {
  static int runs;
  const char *saved = aloft_tool_saved(call);
  const int is_first = __atomic_fetch_add(&runs, 1, __ATOMIC_RELAXED) == 0;
  char text[64];
  int step;
  CHECK((saved == NULL) == is_first);
  for (step = saved == NULL ? 0 : atoi(saved); step < STEPS; step++) {
    if (is_first && step == 2) {
      first = *(int *)context;
      latch_down(&has_saved);
      while (!aloft_tool_is_cancelled(call)) pause_ms(1);
      EXPECT(ALOFT_EFAILED, aloft_tool_save(call, "lost"));
      OK(aloft_tool_fail(call, "the node has ended"));
      return;
    }
    snprintf(text, sizeof text, "%d", step + 1);
    OK(aloft_tool_report(call, step + 1, STEPS, NULL));
    OK(aloft_tool_save(call, text));
    CHECK(strcmp(aloft_tool_saved(call), text) == 0);
  }
  snprintf(text, sizeof text, "rendered by %d from step %s", *(int *)context, saved);
  OK(aloft_tool_answer(call, text));
}

// An address that nobody listens on.
static void find_address(char *text, size_t size) {
  struct sockaddr_in address = {0};
  socklen_t length = sizeof address;
  const int probe = socket(AF_INET, SOCK_STREAM, 0);
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  CHECK(bind(probe, (struct sockaddr *)&address, sizeof address) == 0);
  CHECK(getsockname(probe, (struct sockaddr *)&address, &length) == 0);
  close(probe);
  snprintf(text, size, "127.0.0.1:%d", ntohs(address.sin_port));
}

static void start(int number) {
  const aloft_node_key key = {secret, sizeof secret - 1};
  static char seed[ALOFT_ADDRESS_SIZE];
  const char *seeds[] = {seed};
  char name[] = {(char)('a' + number), 0}, data[80];
  aloft_tool render = {.struct_size = sizeof render, .name = "render", .about = "Renders."};
  aloft_node_options options = {.struct_size = sizeof options, .name = name};
  aloft_tools *tools;
  render.on_call = on_render;
  render.context = &numbers[number];
  render.flags = ALOFT_TOOL_RESUMABLE;
  numbers[number] = number;
  OK(aloft_tools_create("works", "1.0", NULL, &tools));
  OK(aloft_tools_add(tools, &render));

  snprintf(data, sizeof data, "%s/%s", root, name);
  EXPECT(ALOFT_EINVAL, aloft_tools_join(tools, &options, ALOFT_DURABILITY_REPLICATED));
  options.data_directory = data;
  options.keys = &key;
  options.keys_count = 1;
  options.timing = ALOFT_TIMING_RELAXED; // on a busy machine the others take the slow for dead
  options.join_timeout_ms = 60000;
  if (number == 0) {
    find_address(seed, sizeof seed);
    options.listen = seed;
  } else {
    options.seeds = seeds;
    options.seeds_count = 1;
  }
  EXPECT(ALOFT_EINVAL, aloft_tools_join(tools, &options, ALOFT_DURABILITY_LOCAL));
  OK(aloft_tools_join(tools, &options, ALOFT_DURABILITY_REPLICATED));
  EXPECT(ALOFT_EBUSY, aloft_tools_join(tools, &options, ALOFT_DURABILITY_REPLICATED));
  OK(aloft_tools_listen(tools, "127.0.0.1:0"));
  OK(aloft_tools_address(tools, addresses[number], sizeof addresses[number]));
  servers[number] = tools;
}

// Asks a server for a task, or something about one.
static void ask(int number, const char *method, const char *params) {
  char all[1024];
  snprintf(all, sizeof all,
           "%s,\"_meta\":{\"io.modelcontextprotocol/protocolVersion\":\"2026-07-28\","
           "\"io.modelcontextprotocol/clientCapabilities\":"
           "{\"extensions\":{\"io.modelcontextprotocol/tasks\":{}}}}",
           params);
  use_server(addresses[number]);
  receive(send_request(method, all));
}

// The same until the answer has a word in it, for two minutes at most.
static void ask_until(int number, const char *method, const char *params, const char *word) {
  int left = 12000;
  for (ask(number, method, params); strstr(answer, word) == NULL; ask(number, method, params)) {
    if (--left == 0) expect(word);
    pause_ms(10);
  }
}

static int remove_one(const char *path, const struct stat *s, int kind, struct FTW *place) {
  (void)s;
  (void)kind;
  (void)place;
  return remove(path);
}

int __lsan_do_recoverable_leak_check(void) __attribute__((weak));

// A server's tasks may hold its ended node for a moment. LeakSanitizer can't follow Swift's pointer
// from a living object to its side table, so only a report that lasts is a leak.
static void exit_without_leaks(void) {
  int left = 120;
  while (__lsan_do_recoverable_leak_check() != 0) {
    CHECK(--left > 0);
    pause_ms(250);
  }
  fflush(stdout);
  _exit(0);
}

int main(void) {
  char task[200] = "", *id;
  int number, second, third;
  strcat(root, "XX" "XX" "XX");
  CHECK(mkdtemp(root) != NULL);
  for (number = 0; number < SERVERS; number++) start(number);

  // It is refused until all three nodes vote.
  ask_until(0, "tools/call", "\"name\":\"render\"", "\"taskId\"");
  id = strstr(answer, "\"taskId\"");
  CHECK(id != NULL);
  strncat(task, id, strcspn(id, ","));
  latch_wait(&has_saved);
  second = (first + 1) % SERVERS;
  third = (first + 2) % SERVERS;
  ask_until(second, "tasks/get", task, "2 of 4");
  OK(aloft_tools_destroy(servers[first]));
  ask_until(third, "tasks/get", task, "\"status\":\"completed\"");
  expect("from step 2");

  OK(aloft_tools_finish(servers[second], 60000));
  OK(aloft_tools_destroy(servers[second]));
  OK(aloft_tools_destroy(servers[third]));
  CHECK(nftw(root, remove_one, 16, FTW_DEPTH | FTW_PHYS) == 0);
  puts("tools_node: ok");
  if (__lsan_do_recoverable_leak_check != NULL) exit_without_leaks();
  return 0;
}
