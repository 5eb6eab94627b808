// Sending a file on a connection's socket, from a thread that may wait for the disk.
#include <errno.h>
#include <signal.h>
#include <sys/sendfile.h>
#include <time.h>
#include "internal.h"

int aloft__connection_duplicate(aloft__loop *loop, uint32_t slot) {
  connection *c = slot_at(loop, slot);
  if (c->state != SLOT_OPEN) return -ENOTCONN;
  if (aloft__descriptor_table() != 0) return -EBADF;
  int descriptor = aloft__duplicate(descriptor_of(c), 3);
  return descriptor >= 0 ? descriptor : -errno;
}

void aloft__duplicate_close(int descriptor) { aloft__close(descriptor); }

// sendfile has no MSG_NOSIGNAL. The signal would stay pending on this thread, where later work of
// the program might unblock it.
static void discard_sigpipe(void) {
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, SIGPIPE);
  (void)sigtimedwait(&signals, NULL, &(struct timespec){0});
}

size_t aloft__send_file(int socket, int file, off_t offset, size_t count) {
  size_t total = 0;
  while (total < count) {
    ssize_t sent = sendfile(socket, file, &offset, count - total);
    if (sent < 0 && errno == EINTR) continue;
    if (sent < 0 && errno != EAGAIN) discard_sigpipe();
    if (sent <= 0) break;
    total += (size_t)sent;
  }
  return total;
}
