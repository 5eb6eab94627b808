// io_uring by liburing, which is loaded at run time.
#include "uring.h"

#include <assert.h>
#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "internal.h"

#if __has_include(<liburing.h>)
#include <liburing.h>
_Static_assert(sizeof(liburing_ring) == sizeof(struct io_uring), "liburing's ABI");
_Static_assert(offsetof(liburing_ring, completions_head) == offsetof(struct io_uring, cq.khead),
               "liburing's ABI");
_Static_assert(offsetof(liburing_ring, descriptor) == offsetof(struct io_uring, ring_fd),
               "liburing's ABI");
#else
#include <linux/io_uring.h>
#endif

// IORING_SETUP_SUBMIT_ALL, which headers before Linux 5.18 lack, and their kernels refuse.
#define SETUP_SUBMIT_ALL (1u << 7)

static struct {
  int (*queue_init)(unsigned entries, liburing_ring *ring, unsigned flags);
  int (*register_ring_fd)(liburing_ring *ring);
  struct io_uring_sqe *(*get_sqe)(liburing_ring *ring);
  int (*submit_and_wait)(liburing_ring *ring, unsigned completions);
  unsigned (*peek_batch_cqe)(liburing_ring *ring, struct io_uring_cqe **into, unsigned count);
  void (*queue_exit)(liburing_ring *ring);
  int is_loaded;
  int is_forced; // ALOFT_IO_URING=1
} liburing;

// Every sanitizer's runtime defines it.
extern void __sanitizer_print_stack_trace(void) __attribute__((weak));

#define RESOLVE(library, name) \
  ((liburing.name = (__typeof__(liburing.name))dlsym(library, "io_uring_" #name)) != NULL)

static void load(void) {
  const char *setting = getenv("ALOFT_IO_URING");
  if (setting != NULL && strcmp(setting, "0") == 0) return;
  liburing.is_forced = setting != NULL && strcmp(setting, "1") == 0;
  // Sanitizers intercept send() to check its bytes, and to order it before the peer's recv().
  if (__sanitizer_print_stack_trace != NULL && !liburing.is_forced) return;
  void *library = dlopen("liburing.so.2", RTLD_NOW | RTLD_LOCAL);
  liburing.is_loaded = library != NULL && RESOLVE(library, queue_init) &&
                       RESOLVE(library, register_ring_fd) && RESOLVE(library, get_sqe) &&
                       RESOLVE(library, submit_and_wait) && RESOLVE(library, peek_batch_cqe) &&
                       RESOLVE(library, queue_exit);
  if (!liburing.is_loaded) (void)dlerror(); // it isn't the application's error
}

void aloft__uring_load(void) {
  static pthread_once_t once = PTHREAD_ONCE_INIT;
  pthread_once(&once, load);
}

void aloft__uring_allow(uring *u) {
  assert(u->state == URING_OFF);
  if (liburing.is_loaded) u->state = URING_ALLOWED;
}

static int open_ring(liburing_ring *ring) {
  int status = liburing.is_forced ? 0 : aloft__check_unfiltered();
  if (status == 0) status = liburing.queue_init(URING_SENDS_MAX, ring, SETUP_SUBMIT_ALL);
  if (status != 0) return status;
  if (liburing.register_ring_fd(ring) != 1) {
    liburing.queue_exit(ring);
    return -ENOTSUP;
  }
  // The thread holds the ring now. So it takes no connection's descriptor, in whichever table.
  close(ring->descriptor);
  ring->descriptor = -1;
  return 0;
}

int aloft__uring_open(uring *u) {
  if (u->state == URING_ALLOWED) {
    int status = open_ring(&u->ring);
    if (status != -EMFILE && status != -ENFILE) u->state = status == 0 ? URING_OPEN : URING_OFF;
  }
  return u->state == URING_OPEN;
}

void aloft__uring_close(uring *u) {
  if (u->state == URING_OPEN) liburing.queue_exit(&u->ring);
  u->state = URING_OFF;
}

static void prepare(uring *u, const uring_send *send, uint32_t index) {
  struct io_uring_sqe *entry = liburing.get_sqe(&u->ring);
  assert(entry != NULL);
  memset(entry, 0, sizeof *entry);
  entry->fd = send->descriptor;
  entry->user_data = index;
  // Without MSG_DONTWAIT the kernel would wait for room, even on a non-blocking socket.
  entry->msg_flags = MSG_DONTWAIT | MSG_NOSIGNAL;
  if (send->message.msg_iovlen == 1) {
    entry->opcode = IORING_OP_SEND;
    entry->addr = (uintptr_t)send->message.msg_iov->iov_base;
    entry->len = (uint32_t)send->message.msg_iov->iov_len;
  } else {
    entry->opcode = IORING_OP_SENDMSG;
    entry->addr = (uintptr_t)&send->message;
    entry->len = 1;
  }
}

// Takes the results that are there, and returns their number.
static unsigned reap(uring *u, uring_send *sends) {
  struct io_uring_cqe *results[URING_SENDS_MAX];
  unsigned count = liburing.peek_batch_cqe(&u->ring, results, URING_SENDS_MAX);
  for (unsigned i = 0; i < count; i++) sends[results[i]->user_data].result = results[i]->res;
  unsigned *head = u->ring.completions_head;
  __atomic_store_n(head, *head + count, __ATOMIC_RELEASE);
  return count;
}

void aloft__uring_send(uring *u, uring_send *sends, uint32_t count) {
  assert(u->state == URING_OPEN && count <= URING_SENDS_MAX);
  for (uint32_t i = 0; i < count; i++) {
    sends[i].result = -ECANCELED;
    prepare(u, &sends[i], i);
  }
  int submitted = liburing.submit_and_wait(&u->ring, count);
  // The bytes are the caller's again after this, so each send must have ended. They do so within
  // the submission; should a signal cut its wait short, the rest follows.
  for (int ended = (int)reap(u, sends); ended < submitted; ended += (int)reap(u, sends)) usleep(50);
  // Entries that the kernel has left in the ring must never be submitted.
  if (submitted != (int)count) aloft__uring_close(u);
}
