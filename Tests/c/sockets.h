// Plain, blocking clients of a runtime's listeners.
#ifndef SOCKETS_H
#define SOCKETS_H

#include <errno.h>
#include <netinet/in.h>
#include <stddef.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>
#include "check.h"
#include "receive.h"

// Takes "127.0.0.1:PORT", "unix:/path" or "unix:@name". Returns a socket, or -errno.
static inline int dial_address(const char *address) {
  struct sockaddr_in inet = {.sin_family = AF_INET};
  struct sockaddr_un local = {.sun_family = AF_UNIX};
  const char *rest = strchr(address, ':') + 1;
  int is_local = strncmp(address, "unix:", 5) == 0, status;
  int client = socket(is_local ? AF_UNIX : AF_INET, SOCK_STREAM, 0);
  CHECK(client >= 0 && strlen(rest) < sizeof local.sun_path);
  if (is_local) {
    memcpy(local.sun_path, rest, strlen(rest));
    if (rest[0] == '@') local.sun_path[0] = 0;
    status = connect(client, (struct sockaddr *)&local,
                     (socklen_t)(offsetof(struct sockaddr_un, sun_path) + strlen(rest)));
  } else {
    inet.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    inet.sin_port = htons((uint16_t)atoi(rest));
    status = connect(client, (struct sockaddr *)&inet, sizeof inet);
  }
  if (status == 0) return client;
  status = -errno;
  close(client);
  return status;
}

static inline int dial_surely(const char *address) {
  int client = dial_address(address);
  CHECK(client >= 0);
  return client;
}

// Listens, and writes the address that was bound over the one that was given.
static inline aloft_listener listen_at(aloft_runtime *runtime, char address[ALOFT_ADDRESS_SIZE],
                                       aloft_callbacks callbacks) {
  aloft_listener listener;
  callbacks.struct_size = sizeof callbacks;
  OK(aloft_listen(runtime, address, NULL, &callbacks, NULL, &listener));
  OK(aloft_listener_address(runtime, listener, address, ALOFT_ADDRESS_SIZE));
  return listener;
}

#endif
