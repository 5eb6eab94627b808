// Encrypted connections: an echo by a host's name, with what both sides are told of each other;
// certificates that are replaced while a connection is open; refusals with their reasons; HTTPS.
#include <errno.h>
#include <unistd.h>
#include "aloft_http.h"
#include "aloft_tls.h"
#include "check.h"

#define MESSAGE "hello, as plain bytes"

static aloft_runtime *runtime;
static char folder[32] = "/tmp/aloft-tls-";

static const char *path(const char *name) {
  static char paths[8][128];
  static int next;
  char *one = paths[next++ % 8];
  snprintf(one, sizeof paths[0], "%s/%s", folder, name);
  return one;
}

static void shell(const char *command) {
  char line[1024];
  snprintf(line, sizeof line, "cd %s && { %s; } >log 2>&1", folder, command);
  CHECK(system(line) == 0);
}

// An authority, and what it has signed: NAME.pem with NAME.key.
static void make_certificates(void) {
  memset(folder + strlen(folder), 'X', 6); // what mkdtemp replaces
  CHECK(mkdtemp(folder) != NULL);
  shell("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 "
        "-subj /CN=authority -keyout ca.key -out ca.pem && "
        "printf 'subjectAltName=DNS:localhost,IP:127.0.0.1' >names && "
        "for name in first second alice; do "
        "openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=$name "
        "-keyout $name.key -out $name.csr && openssl x509 -req -in $name.csr -CA ca.pem "
        "-CAkey ca.key -CAcreateserial -days 2 -extfile names -out $name.pem || exit 1; done");
}

static aloft_tls_certificate certificate(const char *name) {
  char file[32], key[32];
  aloft_tls_certificate c = {.struct_size = sizeof c};
  snprintf(file, sizeof file, "%s.pem", name);
  snprintf(key, sizeof key, "%s.key", name);
  c.file = path(file);
  c.key_file = path(key);
  return c;
}

// ---------------------------------------------------------------------------------------------

static latch refusals = LATCH_INIT(2);
static char refusal[256];

static void on_refused(const char *address, const char *reason, void *context) {
  CHECK(context == &refusals && strncmp(address, "127.0.0.1:", 10) == 0);
  snprintf(refusal, sizeof refusal, "%s", reason);
  latch_down(&refusals);
}

static void on_server_open(aloft_connection connection, void *context) {
  aloft_tls_details details = {.struct_size = sizeof details};
  (void)context;
  OK(aloft_tls_details_get(connection, &details));
  CHECK(strcmp(details.protocol, "echo/1") == 0);
  // By its address no name is asked for.
  CHECK(details.server_name[0] == '\0' || strcmp(details.server_name, "localhost") == 0);
  CHECK(strcmp(details.peer_subject, "CN=alice") == 0);
}

static void echo(aloft_connection connection, const void *data, size_t length, void *context) {
  (void)context;
  OK(aloft_write(connection, data, length));
}

// A client's connection, and what it hears.
typedef struct visit {
  const char *address;
  const aloft_tls *tls;
  aloft_connection connection;
  size_t received;
  char subject[512], problem[512];
  int64_t certificate_length;
  int reason, error;
  latch answered, closed;
} visit;

static void on_open(aloft_connection connection, void *context) {
  visit *v = context;
  aloft_tls_details details = {.struct_size = sizeof details};
  unsigned char der[4096], small[4] = {0};
  OK(aloft_tls_details_get(connection, &details));
  CHECK(strcmp(details.version, "TLSv1.3") == 0 && details.cipher[0] != '\0');
  memcpy(v->subject, details.peer_subject, sizeof v->subject);
  v->connection = connection;
  v->certificate_length = aloft_tls_peer_certificate(connection, der, sizeof der);
  CHECK(v->certificate_length > 100 && der[0] == 0x30);
  CHECK(aloft_tls_peer_certificate(connection, small, sizeof small) == v->certificate_length);
  CHECK(small[0] == 0);
  OK(aloft_write(connection, MESSAGE, strlen(MESSAGE)));
}

static void on_data(aloft_connection connection, const void *data, size_t length, void *context) {
  visit *v = context;
  (void)connection;
  CHECK(memcmp(data, &MESSAGE[v->received], length) == 0);
  v->received += length;
  if (v->received == strlen(MESSAGE)) latch_down(&v->answered);
}

static void on_close(aloft_connection connection, int reason, int error, void *context) {
  visit *v = context;
  CHECK(connection.id == v->connection.id || v->connection.id == 0);
  v->reason = reason;
  v->error = error;
  snprintf(v->problem, sizeof v->problem, "%s", aloft_last_error_message());
  latch_down(&v->closed);
}

static void dial(void *argument) {
  visit *v = argument;
  aloft_callbacks callbacks = {.struct_size = sizeof callbacks, .on_open = on_open,
                               .on_data = on_data, .on_close = on_close};
  aloft_connection_options options = {.struct_size = sizeof options, .tls = v->tls};
  OK(aloft_connect(runtime, v->address, NULL, &options, &callbacks, v, &v->connection));
}

static void hang_up(void *argument) { OK(aloft_close(((visit *)argument)->connection)); }

static visit begin(const char *address, const aloft_tls *tls) {
  visit v = {.address = address, .tls = tls, .answered = LATCH_INIT(1), .closed = LATCH_INIT(1)};
  return v;
}

static void talk(visit *v) {
  on_loop(runtime, 0, dial, v);
  latch_wait(&v->answered);
}

static void end(visit *v) {
  on_loop(runtime, 0, hang_up, v);
  latch_wait(&v->closed);
  CHECK(v->reason == ALOFT_CLOSED_BY_US && v->error == 0);
}

// ---------------------------------------------------------------------------------------------

static void test_errors(aloft_tls *server, aloft_tls *client) {
  aloft_callbacks callbacks = {.struct_size = sizeof callbacks};
  aloft_connection_options options = {.struct_size = sizeof options, .tls = client};
  aloft_tls_certificate wrong = certificate("first"), both = certificate("first");
  aloft_tls_server_options given = {.struct_size = sizeof given};
  aloft_tls *tls;
  EXPECT(ALOFT_EINVAL, aloft_tls_server(NULL, &tls));
  EXPECT(ALOFT_EINVAL, aloft_tls_server(&given, &tls));
  given.certificates = &wrong;
  given.certificates_count = 1;
  wrong.key_file = path("second.key");
  EXPECT(ALOFT_EINVAL, aloft_tls_server(&given, &tls));
  CHECK(strstr(aloft_last_error_message(), path("second.key")) != NULL);
  wrong.key_file = path("noSuch.key");
  EXPECT(ALOFT_EINVAL, aloft_tls_server(&given, &tls));
  CHECK(strstr(aloft_last_error_message(), "/noSuch.key") != NULL);
  both.pem = "x";
  both.pem_length = 1;
  EXPECT(ALOFT_EINVAL, aloft_tls_replace(server, &both, 1));
  EXPECT(ALOFT_EINVAL, aloft_tls_replace(client, &both, 1));
  wrong = certificate("first");
  given.handshakes_max = UINT32_MAX;
  EXPECT(ALOFT_EINVAL, aloft_tls_server(&given, &tls));
  CHECK(strstr(aloft_last_error_message(), "handshakes_max") != NULL);
  given.handshakes_max = 0;
  given.ticket_secret = "too short";
  given.ticket_secret_length = 9;
  EXPECT(ALOFT_EINVAL, aloft_tls_server(&given, &tls));
  CHECK(strstr(aloft_last_error_message(), "ticket_secret must have at least 32") != NULL);
  EXPECT(ALOFT_EINVAL, aloft_listen(runtime, "127.0.0.1:0", &options, &callbacks, NULL, NULL));
  OK(aloft_tls_destroy(NULL));
}

// What HTTPS answers, and that it ends there.
static latch answered = LATCH_INIT(1);
static char answer[512];

static void on_request(aloft_exchange exchange, const aloft_http_request *request, void *context) {
  aloft_tls_details details = {.struct_size = sizeof details};
  aloft_http_response response = {.struct_size = sizeof response, .body = details.peer_subject};
  (void)context;
  OK(aloft_tls_details_get(exchange.connection, &details));
  CHECK(strcmp(request->path, "/who") == 0);
  response.length = strlen(details.peer_subject);
  OK(aloft_http_respond(exchange, &response));
}

static void ask(aloft_connection connection, void *context) {
  static const char request[] = "GET /who HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n";
  (void)context;
  OK(aloft_write(connection, request, sizeof request - 1));
}

static void on_answer(aloft_connection connection, const void *data, size_t length, void *context) {
  (void)connection, (void)context;
  strncat(answer, data, length);
}

static void on_answered(aloft_connection connection, int reason, int error, void *context) {
  (void)connection, (void)context;
  CHECK(reason != ALOFT_CLOSED_BY_SYSTEM && error == 0);
  latch_down(&answered);
}

static void dial_https(void *argument) {
  static const aloft_callbacks callbacks = {.struct_size = sizeof callbacks, .on_open = ask,
                                            .on_data = on_answer, .on_close = on_answered};
  visit *v = argument;
  aloft_connection_options options = {.struct_size = sizeof options, .tls = v->tls};
  OK(aloft_connect(runtime, v->address, NULL, &options, &callbacks, NULL, NULL));
}

static void test_https(const aloft_tls *server, const aloft_tls *client) {
  aloft_http_callbacks callbacks = {.struct_size = sizeof callbacks, .on_request = on_request};
  aloft_connection_options options = {.struct_size = sizeof options, .tls = server};
  aloft_listener listener;
  char address[ALOFT_ADDRESS_SIZE];
  OK(aloft_http_listen(runtime, "127.0.0.1:0", &options, NULL, &callbacks, NULL, &listener));
  OK(aloft_listener_address(runtime, listener, address, sizeof address));
  visit v = begin(address, client);
  on_loop(runtime, 0, dial_https, &v);
  latch_wait(&answered);
  CHECK(strstr(answer, "\r\n\r\nCN=alice") != NULL);
}

static const char *const protocols[] = {"echo/2", "echo/1"};

// A server that lets the authority's clients in, and one of those.
static void make_ends(aloft_tls **server, aloft_tls **client) {
  aloft_tls_certificate first = certificate("first"), alice = certificate("alice");
  aloft_tls_server_options server_options = {.struct_size = sizeof server_options};
  aloft_tls_client_options client_options = {.struct_size = sizeof client_options};
  server_options.certificates = &first;
  server_options.certificates_count = 1;
  server_options.protocols = protocols;
  server_options.protocols_count = 2;
  server_options.client_authorities_file = path("ca.pem");
  server_options.on_refused = on_refused;
  server_options.context = &refusals;
  OK(aloft_tls_server(&server_options, server));
  client_options.authorities_file = path("ca.pem");
  client_options.certificate = &alice;
  client_options.protocols = protocols + 1;
  client_options.protocols_count = 1;
  OK(aloft_tls_client(&client_options, client));
}

int main(void) {
  aloft_callbacks callbacks = {
      .struct_size = sizeof callbacks, .on_open = on_server_open, .on_data = echo};
  aloft_connection_options options = {.struct_size = sizeof options};
  aloft_tls_certificate second;
  aloft_tls *server, *client, *stranger;
  aloft_listener listener;
  char address[ALOFT_ADDRESS_SIZE], named[ALOFT_ADDRESS_SIZE], command[64];

  make_certificates();
  make_ends(&server, &client);
  OK(aloft_tls_client(NULL, &stranger));
  OK(aloft_runtime_create(NULL, &runtime));
  test_errors(server, client);
  options.tls = server;
  OK(aloft_listen(runtime, "127.0.0.1:0", &options, &callbacks, NULL, &listener));
  OK(aloft_listener_address(runtime, listener, address, sizeof address));
  snprintf(named, sizeof named, "localhost%s", strchr(address, ':'));

  visit by_name = begin(named, client);
  talk(&by_name);
  CHECK(strcmp(by_name.subject, "CN=first") == 0);

  // The connection that is open stays as it is; the next one is shown the new certificate.
  second = certificate("second");
  OK(aloft_tls_replace(server, &second, 1));
  visit by_address = begin(address, client);
  talk(&by_address);
  CHECK(strcmp(by_address.subject, "CN=second") == 0);
  end(&by_address);
  end(&by_name);

  // The system trusts others, and nobody else than the authority's clients is let in.
  visit refused = begin(address, stranger);
  on_loop(runtime, 0, dial, &refused);
  latch_wait(&refused.closed);
  CHECK(refused.reason == ALOFT_CLOSED_BY_SYSTEM && refused.error == -EPROTO);
  CHECK(strstr(refused.problem, "the server's certificate was refused") != NULL);
  refused = begin(named, stranger);
  on_loop(runtime, 0, dial, &refused);
  latch_wait(&refused.closed);
  CHECK(refused.connection.id == 0 && refused.error == -EPROTO);
  CHECK(strstr(refused.problem, "the server's certificate was refused") != NULL);
  latch_wait(&refusals);
  CHECK(refusal[0] != '\0');

  test_https(server, client);

  // What is open keeps what it needs.
  OK(aloft_tls_destroy(client));
  OK(aloft_tls_destroy(server));
  OK(aloft_tls_destroy(stranger));
  OK(aloft_runtime_shutdown(runtime, 0, NULL, NULL));
  OK(aloft_runtime_wait(runtime));
  aloft_tls_details details = {.struct_size = sizeof details};
  EXPECT(ALOFT_ECLOSED, aloft_tls_details_get(by_name.connection, &details));
  EXPECT(ALOFT_ECLOSED, aloft_tls_peer_certificate(by_name.connection, NULL, 0));
  OK(aloft_runtime_destroy(runtime));
  snprintf(command, sizeof command, "rm -r %s", folder);
  CHECK(system(command) == 0);
  puts("tls: ok");
  return 0;
}
