// Listeners: arriving connections, and what to do when they can't be taken.
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <sys/random.h>
#include <unistd.h>
#include "internal.h"

void aloft__discard(int descriptor) {
  aloft__reset_on_close(descriptor);
  aloft__close(descriptor);
}

// What no errno value is.
#define BOUND_BY_TWO (-5000)

static void refused(listener *l, int status, uint8_t flags) {
  aloft__event *event = event_add(l->loop, ALOFT__EVENT_REFUSED, NO_SLOT);
  event->tag = l->index;
  event->status = status;
  event->flags = flags;
}

// No descriptor is left: the spare one answers, so that the peer learns it and the backlog moves.
// Returns 0 for one turned away, else an errno value. EAGAIN: the system looks for a descriptor
// first, so its EMFILE doesn't mean that anybody waits.
static int refuse_with_spare(listener *l) {
  aloft__loop *loop = l->loop;
  if (loop->spare < 0) return EMFILE;
  close(loop->spare);
  int fd = aloft__accept(l->descriptor);
  int error = fd >= 0 ? 0 : errno;
  if (fd >= 0) aloft__discard(fd);
  loop->spare = open("/dev/null", O_RDONLY | O_CLOEXEC);
  return error;
}

static void pause_listener(listener *l, int status) {
  uv_poll_stop(&l->poll);
  l->paused = 1;
  refused(l, status, ALOFT__FLAG_LISTENER_PAUSED);
}

// Returns whether the round goes on.
static int accept_failed(listener *l, int error) {
  switch (error) {
  case EAGAIN:
    return 0;
  // The peer gave up while it waited, or the network said something about it: its own affair.
  case EINTR: case ECONNABORTED: case EPROTO: case EPERM: case ENETDOWN: case ENOPROTOOPT:
  case EHOSTDOWN: case ENONET: case EHOSTUNREACH: case EOPNOTSUPP: case ENETUNREACH:
    return 1;
  case EMFILE: case ENFILE:
    if (aloft__linger_cut(l->loop)) return 1;
    switch (refuse_with_spare(l)) {
    case 0:
      refused(l, -error, 0);
      return 1;
    case EAGAIN:
      return 0;
    }
    break;
  }
  pause_listener(l, -error);
  return 0;
}

// How many connections to accept in this round. An accept that finds none is dear, because the
// kernel makes the socket first. So a TCP listener is asked how many wait, which Linux reports in
// `tcpi_unacked` (see tcp_get_info). Other listeners accept until none is left.
static uint32_t round_length(const listener *l) {
  struct tcp_info info;
  socklen_t length = sizeof info;
  int status = getsockopt(l->descriptor, IPPROTO_TCP, TCP_INFO, &info, &length);
  uint32_t waiting = status == 0 ? info.tcpi_unacked : 0;
  return waiting > 0 && waiting < ACCEPTS_PER_TURN ? waiting : ACCEPTS_PER_TURN;
}

static void on_arrival(uv_poll_t *handle, int status, int events) {
  listener *l = (listener *)handle;
  aloft__loop *loop = l->loop;
  (void)events;
  if (status < 0) {
    pause_listener(l, status);
    return;
  }
  for (uint32_t left = round_length(l); left > 0; left--) {
    if (l->descriptor < 0 || l->paused) return; // closed by a flush on the way
    int fd = aloft__accept(l->descriptor);
    if (fd < 0) {
      if (accept_failed(l, errno)) continue;
      return;
    }
    if (l->keep_alive_s > 0) aloft__keep_alive(fd, l->keep_alive_s);
    if (l->hand_over) {
      aloft__event *event = event_add(loop, ALOFT__EVENT_HANDED, NO_SLOT);
      event->tag = l->index;
      event->length = (uint32_t)fd;
      continue;
    }
    uint32_t slot;
    int opened = aloft__open(loop, fd, SLOT_OPEN, &slot);
    if (opened < 0) {
      aloft__discard(fd);
      refused(l, opened, 0);
      continue;
    }
    event_add(loop, ALOFT__EVENT_ACCEPTED, slot)->tag = l->index;
  }
}

int aloft__listener_start(listener *l) { return uv_poll_start(&l->poll, UV_READABLE, on_arrival); }

// A port belongs to one program. Two that bind it at the same time both may, for that is what
// SO_REUSEADDR is about; that one listens is what the system refuses to the other. So the first
// socket joins those that share the port only when it listens, and its siblings' come behind.
static int bind_and_listen(int fd, const struct sockaddr *address, socklen_t length, int backlog,
                           int first) {
  int on = 1;
  if (address->sa_family != AF_UNIX) {
    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0) return -errno;
    // Accepted sockets inherit it, which saves a system call each.
    if (setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) != 0) return -errno;
    if (!first && setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &on, sizeof on) != 0) return -errno;
  }
  // What a sibling binds is ours: only one that tries to listen there, and can't, is in the way.
  if (bind(fd, address, length) != 0) return errno == EADDRINUSE && !first ? BOUND_BY_TWO : -errno;
  if (listen(fd, backlog) != 0) return errno == EADDRINUSE ? BOUND_BY_TWO : -errno;
  if (address->sa_family != AF_UNIX && first &&
      setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &on, sizeof on) != 0) return -errno;
  return 0;
}

// A wait of 0.2 to 3.3 ms. The clock can't choose it: two that are refused together read the same.
static void wait_by_chance(void) {
  uint16_t chance = (uint16_t)getpid();
  (void)!getrandom(&chance, sizeof chance, GRND_NONBLOCK);
  usleep(200 + chance % 3072);
}

// Makes a socket that listens. Of two that have bound one port and then listen, the system may
// refuse both; after a wait of chance length one comes first.
static int listening_socket(const struct sockaddr *address, socklen_t length, int backlog,
                            int first, uint16_t keep_alive_s) {
  if (aloft__has_file(address)) {
    return aloft__listen_at_path((const struct sockaddr_un *)address, length, backlog);
  }
  for (int tries = 8; ; tries--) {
    int fd = aloft__socket(address->sa_family);
    if (fd < 0) return -errno;
    // Accepted sockets inherit these options, which saves four system calls each.
    if (keep_alive_s > 0) aloft__keep_alive(fd, keep_alive_s);
    int status = bind_and_listen(fd, address, length, backlog, first);
    if (status == 0) return fd;
    aloft__close(fd);
    if (status != BOUND_BY_TWO) return status;
    if (tries == 0) return -EADDRINUSE;
    wait_by_chance();
  }
}

// Begins to watch a socket that listens, which is the listener's with a return of 0.
static int watch(aloft__loop *loop, uint16_t index, int fd, int hand_over, int inherited,
                 struct sockaddr_storage *bound, socklen_t *bound_length) {
  int status = 0;
  *bound_length = sizeof *bound;
  if (getsockname(fd, (struct sockaddr *)bound, bound_length) != 0) status = -errno;
  listener *l = status == 0 ? calloc(1, sizeof *l) : NULL;
  if (status == 0 && l == NULL) status = -ENOMEM;
  if (status == 0) status = uv_poll_init(loop->uv, &l->poll, fd);
  if (status < 0) {
    free(l);
    return status;
  }
  l->loop = loop;
  l->descriptor = fd;
  l->index = index;
  l->hand_over = (uint8_t)hand_over;
  l->inherited = (uint8_t)inherited;
  // Who made it needs the name for the next who inherits it.
  if (!inherited) aloft__note_file(l);
  l->poll.data = l;
  loop->listeners[index] = l;
  loop->handles_open++;
  return aloft__listener_start(l);
}

int aloft__listen(aloft__loop *loop, uint16_t index, const struct sockaddr *address,
                  socklen_t length, int backlog, int first, int hand_over, uint16_t keep_alive_s,
                  struct sockaddr_storage *bound, socklen_t *bound_length) {
  if (index >= LISTENERS_MAX || loop->listeners[index] != NULL) return -EINVAL;
  int fd = listening_socket(address, length, backlog, first, keep_alive_s);
  if (fd < 0) return fd;
  int status = watch(loop, index, fd, hand_over, 0, bound, bound_length);
  if (status < 0 && loop->listeners[index] == NULL) aloft__close(fd);
  return status;
}

int aloft__listen_inherited(aloft__loop *loop, uint16_t index, int fd, int hand_over,
                            uint16_t keep_alive_s, struct sockaddr_storage *bound,
                            socklen_t *bound_length) {
  if (index >= LISTENERS_MAX || loop->listeners[index] != NULL) return -EINVAL;
  int is_listening = 0, on = 1;
  socklen_t length = sizeof is_listening;
  if (getsockopt(fd, SOL_SOCKET, SO_ACCEPTCONN, &is_listening, &length) != 0) return -errno;
  if (!is_listening) return -EINVAL;
  int flags = fcntl(fd, F_GETFL);
  if (flags < 0 || fcntl(fd, F_SETFL, flags | O_NONBLOCK) < 0) return -errno;
  if (fcntl(fd, F_SETFD, FD_CLOEXEC) < 0) return -errno;
  // Not for a Unix-domain socket, which has no such option.
  int is_tcp = setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) == 0;
  int status = watch(loop, index, fd, hand_over, 1, bound, bound_length);
  if (status == 0 && is_tcp) loop->listeners[index]->keep_alive_s = keep_alive_s;
  return status;
}

int aloft__listener_resume(aloft__loop *loop, uint16_t index) {
  listener *l = index < LISTENERS_MAX ? loop->listeners[index] : NULL;
  if (l == NULL) return -ENOENT;
  if (!l->paused) return 0;
  if (loop->spare < 0) loop->spare = open("/dev/null", O_RDONLY | O_CLOEXEC);
  l->paused = 0;
  return aloft__listener_start(l);
}

uint32_t aloft__listener_quiesce(aloft__loop *loop, uint16_t index) {
  listener *l = index < LISTENERS_MAX ? loop->listeners[index] : NULL;
  if (l == NULL) return 0;
  if (l->inherited) {
    aloft__listener_close(loop, index);
    return 0;
  }
  // Nobody finds a Unix-domain socket without its file.
  aloft__remove_file(l);
  l->inode = 0;
  struct tcp_info info;
  socklen_t length = sizeof info;
  if (getsockopt(l->descriptor, IPPROTO_TCP, TCP_INFO, &info, &length) != 0) return 0;
  // No SYN matches a listener that is bound to an interface that doesn't exist, while begun
  // handshakes and the queue are unaffected. A socket filter may need CAP_NET_ADMIN.
  // This may fail before Linux 5.7 or in a sandbox. Then the listener accepts until it closes.
  const int no_interface = INT32_MAX;
  (void)setsockopt(l->descriptor, SOL_SOCKET, SO_BINDTOIFINDEX, &no_interface, sizeof(int));
  return info.tcpi_unacked;
}

static void on_listener_closed(uv_handle_t *handle) {
  listener *l = (listener *)handle;
  aloft__loop *loop = l->loop;
  free(l);
  aloft__handle_closed(loop);
}

void aloft__listener_close(aloft__loop *loop, uint16_t index) {
  listener *l = index < LISTENERS_MAX ? loop->listeners[index] : NULL;
  if (l == NULL) return;
  loop->listeners[index] = NULL;
  uv_close((uv_handle_t *)&l->poll, on_listener_closed);
  aloft__remove_file(l);
  aloft__close(l->descriptor);
  l->descriptor = -1;
}
