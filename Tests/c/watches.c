// Watches of descriptors, also of those that are closed, replaced or duplicated behind their backs.
#include <fcntl.h>
#include "sockets.h"

static aloft_runtime *runtime;
static aloft_descriptor_watch watch, other;
static int ends[2], calls;
static latch *told;

static void open_pair(void) { CHECK(socketpair(AF_UNIX, SOCK_STREAM, 0, ends) == 0); }

static void never(aloft_descriptor_watch own, uint32_t events, void *context) {
  (void)own, (void)events, (void)context;
  CHECK(!"this watch has no event");
}

// A byte at a time, up to the end.
static void read_byte(aloft_descriptor_watch own, uint32_t events, void *context) {
  char byte;
  ssize_t count = recv(ends[0], &byte, 1, MSG_DONTWAIT);
  CHECK(count >= 0 && events == ALOFT_READABLE && own.id == watch.id && context == ends);
  calls += (int)count;
  if (count > 0) return;
  close(ends[0]);
  OK(aloft_descriptor_watch_cancel(runtime, own));
  EXPECT(ALOFT_ENOENT, aloft_descriptor_watch_cancel(runtime, own));
  EXPECT(ALOFT_ENOENT, aloft_descriptor_watch_update(runtime, own, 0, ALOFT_READABLE));
  latch_down(told);
}

static int start(int descriptor, uint32_t events, aloft_descriptor_ready ready) {
  aloft_descriptor_watch *place = ready == never ? &other : &watch;
  return aloft_descriptor_watch_start(runtime, descriptor, events, ready, ends, place);
}

static void send_three(void) {
  CHECK(write(ends[1], "abc", 3) == 3);
  close(ends[1]);
}

static void refuse(void *unused) {
  int file = open("/proc/self/exe", O_RDONLY);
  (void)unused;
  open_pair();
  EXPECT(ALOFT_EPERM, start(file, ALOFT_READABLE, never));
  close(file);
  EXPECT(-EBADF, start(file, ALOFT_READABLE, never));
  EXPECT(-EBADF, start(-1, ALOFT_READABLE, never));
  EXPECT(ALOFT_EINVAL, start(ends[0], 4, never));
  EXPECT(ALOFT_EINVAL, start(ends[0], ALOFT_READABLE, NULL));
  OK(start(ends[0], ALOFT_WRITABLE, never));
  EXPECT(ALOFT_EEXIST, start(ends[0], ALOFT_READABLE, read_byte));
  OK(aloft_descriptor_watch_update(runtime, other, ends[0], 0));
  OK(start(ends[0], ALOFT_READABLE, read_byte));
  CHECK((fcntl(ends[0], F_GETFL) & O_NONBLOCK) == 0);
  send_three();
}

// The number gets another socket. The old one is ready, and lives on as in a forked child.
static void replace_socket(void) {
  int number = ends[0];
  send_three();
  CHECK(dup(number) >= 0);
  open_pair();
  CHECK(dup2(ends[0], number) == number);
  close(ends[0]);
  ends[0] = number;
}

static void send_later(void *unused) { (void)unused, send_three(); }

static void follow(void *unused) {
  open_pair();
  OK(start(ends[0], ALOFT_READABLE, read_byte));
  replace_socket();
  OK(aloft_descriptor_watch_update(runtime, watch, ends[0], ALOFT_READABLE));
  OK(aloft_timer_start(runtime, 5, 0, send_later, unused, NULL));
}

static void cancel_late(void *unused) {
  open_pair();
  OK(start(ends[0], ALOFT_READABLE, never));
  replace_socket();
  OK(start(ends[0], ALOFT_READABLE, read_byte));
  OK(aloft_descriptor_watch_cancel(runtime, other));
  OK(aloft_timer_start(runtime, 5, 0, send_later, unused, NULL));
}

static void leave_running(void *unused) {
  (void)unused;
  open_pair();
  OK(start(ends[0], ALOFT_READABLE, never));
}

static void cancel_elsewhere(void *unused) {
  (void)unused;
  EXPECT(ALOFT_EWRONGTHREAD, aloft_descriptor_watch_cancel(runtime, other));
}

static void expect_three(void (*begin)(void *)) {
  latch done = LATCH_INIT(1);
  told = &done;
  calls = 0;
  on_loop(runtime, 0, begin, NULL);
  latch_wait(&done);
  CHECK(calls == 3);
}

int main(void) {
  aloft_runtime_options options = {.struct_size = sizeof options, .event_loops = 2};
  OK(aloft_runtime_create(&options, &runtime));
  EXPECT(ALOFT_EWRONGTHREAD, start(0, ALOFT_READABLE, never));
  expect_three(refuse);
  expect_three(follow);
  expect_three(cancel_late);
  on_loop(runtime, 0, leave_running, NULL);
  on_loop(runtime, 1, cancel_elsewhere, NULL);
  OK(aloft_runtime_destroy(runtime));
  CHECK(write(ends[0], "x", 1) == 1);
  puts("watches: ok");
  return 0;
}
