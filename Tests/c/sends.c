// A turn's writes to many connections arrive whole and in order: through io_uring, without it, and
// under seccomp filters that refuse it or kill for it. Each case has a process of its own.
#include <dlfcn.h>
#include <errno.h>
#include <linux/io_uring.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>
#include <uv/version.h>
#include "forbid.h"

// More peers than one submission takes. The slow ones get more than their sockets hold.
enum { PEERS = 80, SLOW_PEERS = 3, SLOW_BYTES = 40000, LEAVER = 7 };

static aloft_connection connections[PEERS];
static int sockets[PEERS], accepted, plain_sends;
static size_t written[PEERS];
static latch all_open = LATCH_INIT(PEERS), leaver_closed = LATCH_INIT(1);

// These two take the place of libc's in the library.
ssize_t send(int socket, const void *bytes, size_t length, int flags) {
  plain_sends++;
  return sendto(socket, bytes, length, flags, NULL, 0);
}

ssize_t sendmsg(int socket, const struct msghdr *message, int flags) {
  plain_sends++;
  return syscall(SYS_sendmsg, socket, message, flags);
}

static unsigned char letter(int peer, size_t at) { return (unsigned char)(peer + at % 251); }

static void write_to(int peer, size_t length) {
  static unsigned char bytes[SLOW_BYTES];
  for (size_t i = 0; i < length; i++) bytes[i] = letter(peer, written[peer]++);
  OK(aloft_write(connections[peer], bytes, length));
}

// Writes that alternate between connections become several pieces for each.
static void write_to_all(void *pieces) {
  for (int i = 0; i < *(int *)pieces * PEERS; i++) write_to(i % PEERS, 1 + i % 50);
}

static void write_to_slow_peers(void *length) {
  for (int peer = 0; peer < SLOW_PEERS; peer++) write_to(peer, *(int *)length);
}

// The loop learns of the peer's end from the send, which must raise no SIGPIPE.
static void write_and_close(void *pieces) {
  close(sockets[LEAVER]);
  write_to_all(pieces);
  for (int peer = 0; peer < PEERS; peer++) {
    if (peer != LEAVER) OK(aloft_close(connections[peer]));
  }
}

static void on_open(aloft_connection connection, void *context) {
  (void)context;
  connections[accepted++] = connection;
  latch_down(&all_open);
}

static void on_data(aloft_connection connection, const void *data, size_t length, void *context) {
  (void)connection, (void)data, (void)context;
  CHECK(length == 0);
}

static void on_close(aloft_connection connection, int reason, int error, void *context) {
  (void)context;
  if (connection.id != connections[LEAVER].id) return;
  CHECK(reason == ALOFT_CLOSED_BY_SYSTEM && (error == -EPIPE || error == -ECONNRESET));
  latch_down(&leaver_closed);
}

// Reads all that was written to a peer since the last time.
static void read_from(int peer) {
  static size_t taken[PEERS];
  unsigned char bytes[4096];
  while (taken[peer] < written[peer]) {
    ssize_t count = read(sockets[peer], bytes, sizeof bytes);
    CHECK(count > 0);
    for (ssize_t i = 0; i < count; i++) CHECK(bytes[i] == letter(peer, taken[peer]++));
  }
}

static aloft_runtime *connect_peers(void) {
  aloft_runtime *runtime;
  aloft_listener listener;
  aloft_callbacks callbacks = {
      .struct_size = sizeof callbacks,
      .on_open = on_open,
      .on_data = on_data,
      .on_close = on_close,
  };
  struct sockaddr_un name = {.sun_family = AF_UNIX};
  char address[64];
  int length = sprintf(name.sun_path + 1, "aloft-sends-%d", (int)getpid());
  sprintf(address, "unix:@aloft-sends-%d", (int)getpid());
  OK(aloft_runtime_create(NULL, &runtime));
  OK(aloft_listen(runtime, address, NULL, &callbacks, NULL, &listener));
  for (int peer = 0; peer < PEERS; peer++) {
    sockets[peer] = socket(AF_UNIX, SOCK_STREAM, 0);
    socklen_t size = offsetof(struct sockaddr_un, sun_path) + 1 + length;
    CHECK(connect(sockets[peer], (struct sockaddr *)&name, size) == 0);
  }
  latch_wait(&all_open);
  return runtime;
}

static void exchange(int uses_ring) {
  aloft_runtime *runtime = connect_peers();
  int pieces;
  for (pieces = 1; pieces <= 6; pieces++) {
    on_loop(runtime, 0, write_to_all, &pieces);
    for (int peer = 0; peer < PEERS; peer++) read_from(peer);
    if (pieces == 2) CHECK(plain_sends == (uses_ring ? 0 : 2 * PEERS));
  }
  // A socket that fills up takes a part of some sizes, and nothing of others.
  for (int length = SLOW_BYTES; length > SLOW_BYTES / 2; length -= 2500) {
    for (int round = 0; round < 12; round++) on_loop(runtime, 0, write_to_slow_peers, &length);
    on_loop(runtime, 0, write_to_all, &pieces);
    for (int peer = 0; peer < PEERS; peer++) read_from(peer);
  }
  pieces = 1;
  on_loop(runtime, 0, write_and_close, &pieces);
  for (int peer = 0; peer < PEERS; peer++) {
    char end;
    if (peer == LEAVER) continue;
    read_from(peer);
    CHECK(read(sockets[peer], &end, 1) == 0);
  }
  latch_wait(&leaver_closed);
  OK(aloft_runtime_destroy(runtime));
}

// `call`: the system call that a filter answers with `action`, or 0 for no filter.
static void run_case(const char *setting, unsigned call, unsigned action, int uses_ring) {
  int status;
  pid_t child = fork();
  CHECK(child >= 0);
  if (child == 0) {
    alarm(100);
    signal(SIGPIPE, SIG_DFL);
    setenv("ALOFT_IO_URING", setting, 1);
    if (call != 0) forbid(call, action);
    exchange(uses_ring);
    _exit(0);
  }
  CHECK(waitpid(child, &status, 0) == child);
  if (status != 0) fprintf(stderr, "with \"%s\" and call %u: status %d\n", setting, call, status);
  CHECK(status == 0);
}

static int has_ring(void) {
  struct io_uring_params parameters = {.flags = IORING_SETUP_SUBMIT_ALL};
  void *library = dlopen("liburing.so.2", RTLD_NOW);
  return library != NULL && dlsym(library, "io_uring_register_ring_fd") != NULL &&
         syscall(SYS_io_uring_setup, 1, &parameters) >= 0;
}

int main(void) {
  const int is_available = prctl(PR_GET_SECCOMP) == 0 && has_ring();
  run_case("", 0, 0, is_available);
  run_case("0", 0, 0, 0);
  // From 1.45 on, libuv sets up and enters a ring of its own, but doesn't register it.
  const int libuv_has_ring = UV_VERSION_HEX >= 0x012d00;
  const unsigned first_own_call = libuv_has_ring ? SYS_io_uring_register : SYS_io_uring_setup;
  run_case("", first_own_call, SECCOMP_RET_KILL_PROCESS, 0);
  if (is_available) {
    run_case("1", SYS_acct, SECCOMP_RET_KILL_PROCESS, 1);
    run_case("1", SYS_io_uring_setup, SECCOMP_RET_ERRNO | EPERM, 0);
    run_case("1", SYS_io_uring_register, SECCOMP_RET_ERRNO | EPERM, 0);
    if (!libuv_has_ring) run_case("1", SYS_io_uring_enter, SECCOMP_RET_ERRNO | EPERM, 0);
  }
  printf("sends: ok, %s io_uring\n", is_available ? "with" : "without");
  return 0;
}
