// The other end of connections: sockets and OpenSSL, without Aloft.
#include "peers.h"

#include <aloft_tls.h>
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <openssl/pem.h>
#include <poll.h>
#include <sys/un.h>

static BIO *pem;
static SSL_CTX *clients;

void peers_prepare(void) {
  EVP_PKEY *key = EVP_RSA_gen(2048); // whose signatures are slow, as a burst of handshakes needs
  X509 *certificate = X509_new();
  X509_NAME *name = X509_get_subject_name(certificate);
  X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_ASC, (const uint8_t *)"localhost", -1, -1, 0);
  X509_set_issuer_name(certificate, name);
  X509_gmtime_adj(X509_getm_notBefore(certificate), -3600);
  X509_gmtime_adj(X509_getm_notAfter(certificate), 365 * 86400);
  X509_set_pubkey(certificate, key);
  X509_sign(certificate, key, EVP_sha256());
  pem = BIO_new(BIO_s_mem());
  PEM_write_bio_X509(pem, certificate);
  PEM_write_bio_PrivateKey(pem, key, NULL, NULL, 0, NULL, NULL);
  clients = SSL_CTX_new(TLS_client_method());
  SSL_CTX_clear_mode(clients, SSL_MODE_AUTO_RETRY);
}

aloft_tls *server_tls(void) {
  char *text;
  size_t length = BIO_get_mem_data(pem, &text);
  NEW(aloft_tls_certificate, certificate, .pem = text, .pem_length = length);
  NEW(aloft_tls_server_options, options, .certificates = &certificate, .certificates_count = 1,
      .handshake_timeout_ms = 600000);
  aloft_tls *tls;
  MUST(aloft_tls_server(&options, &tls));
  return tls;
}

SSL *client_tls(void) { return SSL_new(clients); }

void any_address(dice *d, char address[ALOFT_ADDRESS_SIZE]) {
  // Only TCP has segments.
  if (one_in(d, 2) || world.has_small_sockets) {
    strcpy(address, "127.0.0.1:0");
  } else {
    snprintf(address, ALOFT_ADDRESS_SIZE, "unix:socket-%u", owner_new());
  }
}

aloft_listener listen_roomily(dice *d, uint32_t framing, bool is_encrypted,
                              const aloft_callbacks *callbacks, void *context) {
  char address[ALOFT_ADDRESS_SIZE];
  any_address(d, address);
  // Only TCP has output under way that a close can lose.
  if (one_in(d, 2)) strcpy(address, "127.0.0.1:0");
  aloft_tls *tls = is_encrypted ? server_tls() : NULL;
  NEW(aloft_connection_options, options, .framing = framing, .queued_bytes_max = 64 << 20,
      .stall_timeout_ms = AMPLE_MS, .tls = tls);
  aloft_listener listener;
  MUST(aloft_listen(world.runtime, address, &options, callbacks, context, &listener));
  aloft_tls_destroy(tls);
  return listener;
}

// With loopback's own segments the kernel buffers megabytes, which hides lost output.
static void make_small(int socket) {
  MUST(setsockopt(socket, IPPROTO_TCP, TCP_MAXSEG, &(int){1400}, sizeof(int)));
  MUST(setsockopt(socket, SOL_SOCKET, SO_RCVBUF, &(int){16384}, sizeof(int)));
  MUST(setsockopt(socket, SOL_SOCKET, SO_SNDBUF, &(int){16384}, sizeof(int)));
}

peer peer_dial(aloft_listener listener, bool is_encrypted) {
  int port = MUST(aloft_listener_port(world.runtime, listener)), code;
  peer p = {socket(port != 0 ? AF_INET : AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0), NULL};
  if (port != 0) {
    if (world.has_small_sockets) make_small(p.socket);
    struct sockaddr_in to = {AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}, {0}};
    code = connect(p.socket, (struct sockaddr *)&to, sizeof to);
  } else {
    char address[ALOFT_ADDRESS_SIZE];
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    MUST(aloft_listener_address(world.runtime, listener, address, sizeof address));
    memcpy(to.sun_path, address + strlen("unix:"), strlen(address) - strlen("unix:"));
    code = connect(p.socket, (struct sockaddr *)&to, sizeof to);
  }
  REQUIRE(SET_UP, code == 0, "a peer can't connect: %m");
  if (is_encrypted) {
    p.tls = client_tls();
    SSL_set_fd(p.tls, p.socket);
    while ((code = SSL_connect(p.tls)) != 1) {
      REQUIRE(SET_UP, SSL_get_error(p.tls, code) == SSL_ERROR_WANT_READ, "a handshake has failed");
    }
  }
  return p;
}

bool peer_has_input(peer *p, int ms) {
  struct pollfd wanted = {p->socket, POLLIN, 0};
  return (p->tls != NULL && SSL_has_pending(p->tls)) || poll(&wanted, 1, ms) > 0;
}

bool peer_has_data(peer *p) {
  if (!peer_has_input(p, 0)) return false;
  if (p->tls == NULL) return true;
  int count = SSL_peek(p->tls, &(char){0}, 1);
  return count > 0 || SSL_get_error(p->tls, count) != SSL_ERROR_WANT_READ;
}

bool peer_has_room(peer *p) {
  struct pollfd wanted = {p->socket, POLLOUT, 0};
  return poll(&wanted, 1, 0) > 0;
}

bool peer_read(peer *p, void *bytes, size_t length) {
  for (size_t got = 0; got < length;) {
    if (!peer_has_input(p, 5)) {
      INSIST(DELIVERY, peer_has_input(p, 0), "a peer gets neither its next message nor an end");
    }
    char *rest = (char *)bytes + got;
    int more = p->tls ? SSL_read(p->tls, rest, length - got) : read(p->socket, rest, length - got);
    if (more > 0) {
      got += more;
    } else if (p->tls == NULL || SSL_get_error(p->tls, more) != SSL_ERROR_WANT_READ) {
      return false;
    }
  }
  return true;
}

bool peer_write(peer *p, const void *bytes, size_t length) {
  ssize_t written = p->tls ? SSL_write(p->tls, bytes, length) : write(p->socket, bytes, length);
  return written == (ssize_t)length;
}

void peer_close(peer *p, bool resets) {
  struct linger at_once = {1, 0};
  if (resets) setsockopt(p->socket, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
  SSL_free(p->tls);
  close(p->socket);
}
