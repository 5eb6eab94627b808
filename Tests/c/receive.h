// A blocking read of a whole count.
#ifndef RECEIVE_H
#define RECEIVE_H

#include <errno.h>
#include <sys/socket.h>

// Returns less only at the stream's end or at an error. MSG_WAITALL alone won't do: from libuv 1.45
// on a loop has an io_uring, whose end interrupts the thread that created it, as a signal would.
static inline ssize_t receive_all(int socket, void *bytes, size_t count) {
  size_t taken = 0;
  while (taken < count) {
    ssize_t got = recv(socket, (char *)bytes + taken, count - taken, MSG_WAITALL);
    if (got < 0 && errno == EINTR) continue;
    if (got <= 0) return taken > 0 ? (ssize_t)taken : got;
    taken += (size_t)got;
  }
  return (ssize_t)taken;
}

#endif
