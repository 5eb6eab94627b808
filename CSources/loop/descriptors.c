// The sockets that loops own. A child of fork() closes its copies of them: otherwise a port would
// stay taken, and a peer would hear of no end, for as long as the child lives.
//
// A socket is made and marked, or unmarked and closed, under a shared lock, which fork() takes
// exclusively. So the child's marks are exact, and it closes no number that the application has
// been given since. Nothing under the lock calls malloc, whose own locks fork() takes, too.
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <unistd.h>
#include "internal.h"

// Marks come in chunks of 2^20, for every number that an int can have.
#define CHUNK_SHIFT 20
#define CHUNK_WORDS (1u << (CHUNK_SHIFT - 6))
#define CHUNK_BYTES (CHUNK_WORDS * sizeof(uint64_t))
#define CHUNKS_MAX (1u << (31 - CHUNK_SHIFT))
// How long fork() waits in the parent for a child that doesn't run, such as one under a debugger.
#define CHILD_WAIT_MS 1000

// The marks of one descriptor table: the process's, or that of a loop which has its own.
typedef struct descriptor_table {
  _Atomic uint64_t *_Atomic chunks[CHUNKS_MAX];
  _Atomic uint32_t words; // no mark is in a later one
  // Of a private table: a socket that no older table has. Threads that the loop's thread starts
  // share its table, and find the marks by this.
  int token;
  struct stat identity;
  struct descriptor_table *older;
} descriptor_table;

// A flood of connections must not starve fork().
static pthread_rwlock_t lock = PTHREAD_RWLOCK_WRITER_NONRECURSIVE_INITIALIZER_NP;
static descriptor_table of_process;
static descriptor_table *newest_private;
static _Thread_local descriptor_table *of_thread;
// During a fork: the table that is copied, and a pipe that ends when the child has closed all.
static descriptor_table *of_child;
static int child_done[2];

// close() and poll() are cancellation points, and a thread that ended there would keep the lock.
// Nor may they make one of fork(). Returns the state to restore.
static int disable_cancellation(void) {
  int state;
  pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &state);
  return state;
}

static descriptor_table *current_table(void) {
  if (of_thread != NULL) return of_thread;
  for (descriptor_table *table = newest_private; table != NULL; table = table->older) {
    struct stat found;
    if (fstat(table->token, &found) == 0 && found.st_dev == table->identity.st_dev &&
        found.st_ino == table->identity.st_ino) {
      return table;
    }
  }
  return &of_process;
}

// NULL if its chunk was never needed.
static _Atomic uint64_t *word_at(descriptor_table *table, uint32_t index) {
  _Atomic uint64_t *words = table->chunks[index / CHUNK_WORDS];
  return words != NULL ? words + index % CHUNK_WORDS : NULL;
}

// Without memory for the mark a child keeps the socket.
static void mark(int descriptor) {
  descriptor_table *table = current_table();
  uint32_t index = (uint32_t)descriptor / 64;
  if (word_at(table, index) == NULL) {
    _Atomic uint64_t *none = NULL, *fresh = aloft__pages_allocate(CHUNK_BYTES);
    if (fresh == NULL) return;
    if (!atomic_compare_exchange_strong(&table->chunks[index / CHUNK_WORDS], &none, fresh)) {
      aloft__pages_free((void *)fresh, CHUNK_BYTES);
    }
  }
  atomic_fetch_or(word_at(table, index), 1ull << descriptor % 64);
  uint32_t words = table->words;
  while (words <= index && !atomic_compare_exchange_weak(&table->words, &words, index + 1)) {
  }
}

// Ends a section that has made a descriptor, or has failed to. errno stays.
static int mark_and_unlock(int descriptor) {
  int error = errno;
  if (descriptor >= 0) mark(descriptor);
  pthread_rwlock_unlock(&lock);
  errno = error;
  return descriptor;
}

int aloft__socket(int family) {
  pthread_rwlock_rdlock(&lock);
  return mark_and_unlock(socket(family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
}

int aloft__accept(int listening) {
  pthread_rwlock_rdlock(&lock);
  return mark_and_unlock(accept4(listening, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC));
}

int aloft__socket_pair(int ends[2]) {
  pthread_rwlock_rdlock(&lock);
  if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) return mark_and_unlock(-1);
  mark(ends[0]);
  mark_and_unlock(ends[1]);
  return 0;
}

int aloft__duplicate(int descriptor, int floor) {
  pthread_rwlock_rdlock(&lock);
  return mark_and_unlock(fcntl(descriptor, F_DUPFD_CLOEXEC, floor));
}

void aloft__own(int descriptor) {
  pthread_rwlock_rdlock(&lock);
  mark_and_unlock(descriptor);
}

void aloft__close(int descriptor) {
  if (descriptor < 0) return;
  int cancellation = disable_cancellation();
  pthread_rwlock_rdlock(&lock);
  _Atomic uint64_t *word = word_at(current_table(), (uint32_t)descriptor / 64);
  if (word != NULL) atomic_fetch_and(word, ~(1ull << descriptor % 64));
  close(descriptor);
  pthread_rwlock_unlock(&lock);
  pthread_setcancelstate(cancellation, NULL);
}

static void before_fork(void) {
  int error = errno;
  pthread_rwlock_wrlock(&lock);
  of_child = current_table();
  if (of_child->words == 0 || pipe2(child_done, O_CLOEXEC) != 0) child_done[0] = child_done[1] = -1;
  errno = error;
}

// What the parent closes once fork() has returned must be closed for good.
static void in_parent(void) {
  int error = errno;
  int cancellation = disable_cancellation();
  struct pollfd done = {.fd = child_done[0], .events = POLLIN};
  if (done.fd >= 0) close(child_done[1]);
  pthread_rwlock_unlock(&lock);
  if (done.fd >= 0) {
    uint64_t deadline = aloft__now() + CHILD_WAIT_MS * 1000000ull;
    for (uint64_t now = aloft__now(); now < deadline; now = aloft__now()) {
      if (poll(&done, 1, (int)((deadline - now) / 1000000) + 1) >= 0 || errno != EINTR) break;
    }
    close(done.fd);
  }
  pthread_setcancelstate(cancellation, NULL);
  errno = error;
}

// Only close(): a shutdown, an option or a change of the shared epoll set would reach the parent.
// The marks go, so that a grandchild keeps what this child opens under the same numbers.
static void in_child(void) {
  int error = errno;
  int cancellation = disable_cancellation();
  for (uint32_t index = 0; index < of_child->words; index++) {
    _Atomic uint64_t *word = word_at(of_child, index);
    if (word == NULL || *word == 0) continue;
    for (uint64_t marks = atomic_exchange(word, 0); marks != 0; marks &= marks - 1) {
      close((int)index * 64 + __builtin_ctzll(marks));
    }
  }
  of_child->words = 0;
  if (child_done[0] >= 0) {
    close(child_done[0]);
    close(child_done[1]);
  }
  // The lock knows its writer by a thread's ID, which is another one here.
  lock = (pthread_rwlock_t)PTHREAD_RWLOCK_WRITER_NONRECURSIVE_INITIALIZER_NP;
  pthread_setcancelstate(cancellation, NULL);
  errno = error;
}

// Handlers that were added first prepare last, and are the first in the child. So the application
// has taken its own locks before fork() takes this one: a loop may hold one of those while it makes
// or closes a socket.
__attribute__((constructor(101))) static void watch_forks(void) {
  pthread_atfork(before_fork, in_parent, in_child);
}

int aloft__unshare_descriptors(void) {
  descriptor_table *table = aloft__pages_allocate(sizeof *table);
  if (table == NULL) return -ENOMEM;
  pthread_rwlock_wrlock(&lock);
  int status = unshare(CLONE_FILES) == 0 ? 0 : -errno;
  if (status == 0) {
    table->token = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    (void)fstat(table->token, &table->identity);
    table->older = newest_private;
    newest_private = of_thread = table;
  }
  pthread_rwlock_unlock(&lock);
  if (status != 0) aloft__pages_free(table, sizeof *table);
  return status;
}

uintptr_t aloft__descriptor_table(void) {
  pthread_rwlock_rdlock(&lock);
  descriptor_table *table = current_table();
  pthread_rwlock_unlock(&lock);
  return table == &of_process ? 0 : (uintptr_t)table;
}

void aloft__forget_private_descriptors(void) {
  descriptor_table *table = of_thread;
  if (table == NULL) return;
  pthread_rwlock_wrlock(&lock);
  descriptor_table **link = &newest_private;
  while (*link != table) link = &(*link)->older;
  *link = table->older;
  of_thread = NULL;
  pthread_rwlock_unlock(&lock);
  for (uint32_t i = 0; i < CHUNKS_MAX; i++) {
    if (table->chunks[i] != NULL) aloft__pages_free((void *)table->chunks[i], CHUNK_BYTES);
  }
  aloft__pages_free(table, sizeof *table);
}
