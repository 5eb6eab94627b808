// A tool server behind HTTPS, which answers to its own names alone.
#include "aloft_mcp.h"
#include "aloft_tls.h"
#include "check.h"

static void output_of(const char *command, char *text, size_t size) {
  FILE *output = popen(command, "r");
  CHECK(output != NULL);
  text[fread(text, 1, size - 1, output)] = 0;
  CHECK(pclose(output) == 0);
}

static void ping(const char *address, const char *host, const char *expected) {
  char command[512], response[512];
  snprintf(command, sizeof command,
           "curl -sk --noproxy '*' -m 60 https://%s/mcp -H 'host: %s' "
           "-d '{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"ping\"}'",
           address, host);
  output_of(command, response, sizeof response);
  CHECK(strstr(response, expected) != NULL);
}

int main(void) {
  const char *hosts[] = {"Tools.example", NULL};
  char pem[4096], address[64];
  aloft_tls_certificate certificate = {.struct_size = sizeof certificate, .pem = pem};
  const aloft_tls_server_options server = {
      .struct_size = sizeof server, .certificates = &certificate, .certificates_count = 1};
  aloft_tools_listen_options options = {.struct_size = sizeof options, .hosts = hosts};
  aloft_tools *tools;
  aloft_tls *tls;
  output_of("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 "
            "-subj /CN=localhost -keyout - 2>/dev/null",
            pem, sizeof pem);
  certificate.pem_length = strlen(pem);
  OK(aloft_tls_server(&server, &tls));
  options.tls = tls;
  OK(aloft_tools_create("secure", "1.0", NULL, &tools));
  OK(aloft_tools_listen_with_options(tools, "127.0.0.1:0", &options));
  OK(aloft_tls_destroy(tls));
  OK(aloft_tools_address(tools, address, sizeof address));
  ping(address, "tools.example", "\"result\"");
  ping(address, "other.example", "has no name");
  OK(aloft_tools_destroy(tools));
  puts("tools_tls: ok");
  return 0;
}
