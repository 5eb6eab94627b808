// Files of a folder and decoded queries, as aloft_http.h describes them.
#include <aloft_http.h>
#include <sys/stat.h>
#include "client.h"

static char folder[] = "/tmp/aloft-web-XXXXXX";
static aloft_exchange late;
static latch came = LATCH_INIT(1);

static void on_request(aloft_exchange exchange, const aloft_http_request *request, void *context) {
  (void)context;
  if (strcmp(request->path, "/late") == 0) {
    late = exchange;
    latch_down(&came);
    return;
  }
  EXPECT(ALOFT_EINVAL, aloft_http_respond_folder(exchange, NULL, folder, "/", NULL));
  EXPECT(ALOFT_EINVAL, aloft_http_respond_folder(exchange, request, NULL, "/", NULL));
  EXPECT(ALOFT_EINVAL, aloft_http_respond_folder(exchange, request, folder, NULL, NULL));
  EXPECT(ALOFT_EINVAL, aloft_http_respond_folder(exchange, request, folder, "a.txt", NULL));
  OK(aloft_http_respond_folder(exchange, request, folder, request->path + strlen("/files"), NULL));
}

static void ask(const char *line, const char *wanted) {
  receive(send_body(line, ""));
  expect(wanted);
}

static void test_files(void) {
  ask("GET /files/a%20b.txt", "\r\n\r\n0123456789");
  expect("content-type: text/plain; charset=utf-8");
  expect("cache-control: no-cache");
  ask("GET /files?a=1", "location: ./files/?a=1");
  ask("GET /files/../files/a%20b.txt", "404");
  ask("POST /files/a%20b.txt", "allow: GET, HEAD");
  fields = "range: bytes=2-4\r\n";
  ask("GET /files/a%20b.txt", "\r\n\r\n234");
  expect("content-range: bytes 2-4/10");
  fields = "";
}

static void test_other_thread(void) {
  const int connection = send_body("GET /late", "");
  const aloft_http_request request = {.struct_size = sizeof request, .method = "GET", .path = "/"};
  latch_wait(&came);
  OK(aloft_http_respond_folder(late, &request, folder, "/a%20b.txt", "max-age=60"));
  receive(connection);
  expect("cache-control: max-age=60");
  expect("0123456789");
}

static void test_queries(void) {
  const char *query = "a+b=caf%C3%A9+%2B&n=1&n=2&empty&zero=x%00y&bad=%ff%";
  char text[8];
  size_t length = 0;
  OK(aloft_http_query_value(query, "a b", 0, text, sizeof text, &length));
  CHECK(length == 7 && strcmp(text, "caf\xC3\xA9 +") == 0);
  length = 0;
  EXPECT(ALOFT_EMSGSIZE, aloft_http_query_value(query, "a b", 0, text, 7, &length));
  CHECK(length == 7);
  OK(aloft_http_query_value(query, "n", 1, text, sizeof text, NULL));
  CHECK(strcmp(text, "2") == 0);
  OK(aloft_http_query_value(query, "empty", 0, text, sizeof text, NULL));
  CHECK(text[0] == 0);
  OK(aloft_http_query_value(query, "bad", 0, text, sizeof text, NULL));
  CHECK(strcmp(text, "\xEF\xBF\xBD%") == 0);
  OK(aloft_http_query_value(query, "zero", 0, text, sizeof text, &length));
  CHECK(length == 3 && memcmp(text, "x\0y", 4) == 0);
  EXPECT(ALOFT_EINVAL, aloft_http_query_value(query, "zero", 0, text, sizeof text, NULL));
  EXPECT(ALOFT_ENOENT, aloft_http_query_value(query, "n", 2, text, sizeof text, NULL));
  EXPECT(ALOFT_ENOENT, aloft_http_query_value(NULL, "n", 0, text, sizeof text, NULL));
  EXPECT(ALOFT_EINVAL, aloft_http_query_value(query, NULL, 0, text, sizeof text, NULL));
  EXPECT(ALOFT_EINVAL, aloft_http_query_value(query, "n", 0, NULL, 0, NULL));
}

int main(void) {
  aloft_http_callbacks callbacks = {.struct_size = sizeof callbacks, .on_request = on_request};
  aloft_runtime *runtime;
  aloft_listener listener;
  char path[64], address[32];
  CHECK(mkdtemp(folder) != NULL);
  snprintf(path, sizeof path, "%s/a b.txt", folder);
  FILE *file = fopen(path, "w");
  CHECK(file != NULL && fputs("0123456789", file) >= 0 && fclose(file) == 0);
  OK(aloft_runtime_create(NULL, &runtime));
  OK(aloft_http_listen(runtime, "127.0.0.1:0", NULL, NULL, &callbacks, NULL, &listener));
  snprintf(address, sizeof address, "127.0.0.1:%d", aloft_listener_port(runtime, listener));
  use_server(address);
  test_queries();
  test_files();
  test_other_thread();
  OK(aloft_runtime_shutdown(runtime, 10000, NULL, NULL));
  OK(aloft_runtime_wait(runtime));
  OK(aloft_runtime_destroy(runtime));
  CHECK(unlink(path) == 0 && rmdir(folder) == 0);
  puts("web: ok");
  return 0;
}
