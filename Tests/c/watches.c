// Watches of descriptors, also of those that are closed, replaced or duplicated behind their backs.
#include <fcntl.h>
#include <netinet/tcp.h>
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

// A client always has more input, and each piece renews a watch whose descriptor is ready.
enum renewal { UPDATE, REST_AND_RESUME, START_ANEW, REPLACE_BY_IDLE };
enum { TURNS = 200 };
static enum renewal renewal;
static int client, turns;

static void count_call(aloft_descriptor_watch own, uint32_t events, void *context) {
  CHECK(own.id == watch.id && events == ALOFT_READABLE && context == ends);
  calls++;
}

static void renew(aloft_connection connection, const void *data, size_t length, void *context) {
  (void)connection, (void)data, (void)length, (void)context;
  if (turns == 0) OK(start(ends[0], ALOFT_READABLE, count_call));
  if (++turns == TURNS) {
    OK(aloft_descriptor_watch_cancel(runtime, watch));
    latch_down(told);
    return;
  }
  CHECK(write(client, "m", 1) == 1);
  if (renewal == REST_AND_RESUME) OK(aloft_descriptor_watch_update(runtime, watch, ends[0], 0));
  if (renewal == START_ANEW) {
    OK(aloft_descriptor_watch_cancel(runtime, watch));
    OK(start(ends[0], ALOFT_READABLE, count_call));
  }
  // The old socket's event of this turn isn't the new one's.
  if (renewal == REPLACE_BY_IDLE && turns == TURNS / 2) replace_socket(), calls = 0;
  OK(aloft_descriptor_watch_update(runtime, watch, ends[0], ALOFT_READABLE));
}

static void expect_calls(enum renewal how) {
  char address[ALOFT_ADDRESS_SIZE] = "127.0.0.1:0";
  latch done = LATCH_INIT(1);
  told = &done;
  renewal = how;
  calls = turns = 0;
  open_pair();
  CHECK(write(ends[1], "a", 1) == 1);
  listen_at(runtime, address, (aloft_callbacks){.on_data = renew});
  client = dial_surely(address);
  CHECK(setsockopt(client, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) == 0);
  CHECK(write(client, "m", 1) == 1);
  latch_wait(&done);
  // The first turn starts the watch, and the last one cancels it.
  CHECK(how == REPLACE_BY_IDLE ? calls == 0 : calls >= TURNS - 2);
  close(client);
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
  for (int how = UPDATE; how <= REPLACE_BY_IDLE; how++) expect_calls((enum renewal)how);
  on_loop(runtime, 0, leave_running, NULL);
  on_loop(runtime, 1, cancel_elsewhere, NULL);
  OK(aloft_runtime_destroy(runtime));
  CHECK(write(ends[0], "x", 1) == 1);
  puts("watches: ok");
  return 0;
}
