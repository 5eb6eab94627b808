// Descriptors that belong to the program, which may close or replace them at any time.
//
// libuv aborts, or stops watching another socket, if a descriptor is closed under its handle. So
// these are in an epoll set of their own, and libuv watches only that. Each entry fires once: one
// whose file outlives its descriptor, as in a forked child, can't be removed any more.
#include <errno.h>
#include <poll.h>
#include <sys/epoll.h>
#include <unistd.h>
#include "internal.h"

// Further ones keep the set ready, and come with the next poll.
#define WATCHES_PER_POLL 64

static void on_watches(uv_poll_t *handle, int status, int events) {
  (void)status;
  (void)events;
  aloft__loop *loop = handle->data;
  struct epoll_event ready[WATCHES_PER_POLL];
  int count = epoll_wait(loop->watch_set, ready, WATCHES_PER_POLL, 0);
  for (int i = 0; i < count; i++) {
    aloft__event *event = event_add(loop, ALOFT__EVENT_READY, (uint32_t)(ready[i].data.u64 >> 32));
    event->length = (uint32_t)ready[i].data.u64;
    if (ready[i].events & (EPOLLIN | EPOLLERR | EPOLLHUP)) event->flags |= UV_READABLE;
    if (ready[i].events & (EPOLLOUT | EPOLLERR | EPOLLHUP)) event->flags |= UV_WRITABLE;
  }
}

static int open_set(aloft__loop *loop, int descriptor) {
  int set = epoll_create1(EPOLL_CLOEXEC);
  if (set < 0) return -errno;
  int status = set == descriptor ? -EBADF : uv_poll_init(loop->uv, &loop->watches, set);
  if (status < 0) {
    close(set);
    return status;
  }
  loop->watch_set = set;
  loop->watches.data = loop;
  loop->handles_open++;
  return uv_poll_start(&loop->watches, UV_READABLE, on_watches);
}

int aloft__watch_arm(aloft__loop *loop, int descriptor, int events, uint32_t serial, int is_new) {
  int status = loop->watches.data == NULL ? open_set(loop, descriptor) : 0;
  if (status < 0) return status;
  struct epoll_event entry = {EPOLLONESHOT, {.u64 = (uint64_t)(uint32_t)descriptor << 32 | serial}};
  if (events & UV_READABLE) entry.events |= EPOLLIN;
  if (events & UV_WRITABLE) entry.events |= EPOLLOUT;
  if (!is_new && epoll_ctl(loop->watch_set, EPOLL_CTL_MOD, descriptor, &entry) == 0) return 0;
  return epoll_ctl(loop->watch_set, EPOLL_CTL_ADD, descriptor, &entry) == 0 ? 0 : -errno;
}

void aloft__watch_remove(aloft__loop *loop, int descriptor) {
  (void)epoll_ctl(loop->watch_set, EPOLL_CTL_DEL, descriptor, NULL);
}

int aloft__watch_readiness(int descriptor) {
  struct pollfd entry = {descriptor, POLLIN | POLLOUT, 0};
  if (poll(&entry, 1, 0) != 1) return 0;
  return (entry.revents & (POLLIN | POLLERR | POLLHUP) ? UV_READABLE : 0) |
         (entry.revents & (POLLOUT | POLLERR | POLLHUP) ? UV_WRITABLE : 0);
}

static void on_watches_closed(uv_handle_t *handle) { aloft__handle_closed(handle->data); }

void aloft__watches_close(aloft__loop *loop) {
  if (loop->watches.data == NULL) return;
  uv_close((uv_handle_t *)&loop->watches, on_watches_closed);
  close(loop->watch_set);
}
