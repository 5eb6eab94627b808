// An HTTP server that trusts a proxy at 127.0.0.1, and responds with the client's address and its
// own. Its argument, if any, is a PEM file for TLS. It prints its port, then each refused
// handshake, and exits at the end of its input.
#include <aloft_http.h>
#include <aloft_tls.h>
#include <stdio.h>
#include <stdlib.h>

static void must(int code) {
  if (code >= 0) return;
  fprintf(stderr, "proxied: %s\n", aloft_last_error_message());
  exit(1);
}

static void on_request(aloft_exchange exchange, const aloft_http_request *request, void *context) {
  (void)request, (void)context;
  char peer[ALOFT_ADDRESS_SIZE], local[ALOFT_ADDRESS_SIZE], body[2 * ALOFT_ADDRESS_SIZE];
  must(aloft_peer_address(exchange.connection, peer, sizeof peer));
  must(aloft_local_address(exchange.connection, local, sizeof local));
  aloft_http_response response = {.struct_size = sizeof response, .body = body};
  response.length = snprintf(body, sizeof body, "%s %s", peer, local);
  must(aloft_http_respond(exchange, &response));
}

static void on_refused(const char *address, const char *reason, void *context) {
  (void)context;
  printf("refused %s: %s\n", address, reason);
}

static aloft_tls *load(const char *file) {
  aloft_tls_certificate certificate = {.struct_size = sizeof certificate, .file = file};
  aloft_tls_server_options options = {.struct_size = sizeof options, .on_refused = on_refused};
  options.certificates = &certificate;
  options.certificates_count = 1;
  aloft_tls *tls;
  must(aloft_tls_server(&options, &tls));
  return tls;
}

int main(int count, char **words) {
  setvbuf(stdout, NULL, _IOLBF, 0);
  aloft_runtime *runtime;
  must(aloft_runtime_create(NULL, &runtime));
  aloft_tls *tls = count > 1 ? load(words[1]) : NULL;
  aloft_connection_options options = {.struct_size = sizeof options, .tls = tls};
  options.trusted_proxies = "127.0.0.1";
  aloft_http_callbacks callbacks = {.struct_size = sizeof callbacks, .on_request = on_request};
  aloft_listener listener;
  must(aloft_http_listen(runtime, "127.0.0.1:0", &options, NULL, &callbacks, NULL, &listener));
  printf("%d\n", aloft_listener_port(runtime, listener));
  while (getchar() != EOF) continue;
  must(aloft_runtime_destroy(runtime));
  aloft_tls_destroy(tls);
}
