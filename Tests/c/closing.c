// Ends that lose nothing: aloft_close sends all that was written although the peer goes on sending,
// and what a peer had sent before it reset the connection is read whole, at once, slowly or after a
// pause.
#include "sockets.h"

enum { ANSWER = 4 << 20, PART = 60000 };
enum { AT_ONCE, SLOWLY, PAUSED };

static char answer[ANSWER];
static aloft_runtime *runtime;

static void answer_and_close(aloft_connection connection, const void *data, size_t length,
                             void *context) {
  (void)data;
  (void)length;
  (void)context;
  OK(aloft_write(connection, answer, ANSWER));
  OK(aloft_close(connection));
}

// A client that says more than the server wants to hear, before and after the server has closed.
static void talkative_client(const char *given) {
  static char buffer[65536];
  char address[ALOFT_ADDRESS_SIZE];
  aloft_callbacks callbacks = {.struct_size = sizeof callbacks, .on_data = answer_and_close};
  aloft_listener listener;
  size_t all = 0;
  ssize_t got;
  int s, said = 0;
  OK(aloft_listen(runtime, given, NULL, &callbacks, NULL, &listener));
  OK(aloft_listener_address(runtime, listener, address, sizeof address));
  s = dial_surely(address);
  CHECK(write(s, "?", 1) == 1);
  while ((got = read(s, buffer, sizeof buffer)) > 0) {
    all += (size_t)got;
    if (said++ % 8 == 0) CHECK(send(s, "and another thing", 17, MSG_NOSIGNAL) == 17);
  }
  CHECK(got == 0); // an end, no reset
  CHECK(all == ANSWER);
  close(s);
  OK(aloft_listener_close(runtime, listener));
}

static int how, listening;
static size_t heard;
static aloft_connection client;
static latch over;

static void *answer_and_reset(void *context) {
  char byte;
  int s = accept(listening, NULL, NULL);
  (void)context;
  // One byte of two is left unread, which makes the close a reset.
  CHECK(read(s, &byte, 1) == 1);
  CHECK(write(s, answer, PART * 2) == PART * 2);
  usleep(20000);
  close(s);
  return NULL;
}

static void resume(void *context) {
  (void)context;
  OK(aloft_resume_reading(client));
}

static void asked(aloft_connection connection, void *context) {
  (void)context;
  client = connection;
  OK(aloft_write(connection, "?\n", 2));
  if (how != PAUSED) return;
  OK(aloft_pause_reading(connection));
  OK(aloft_timer_start(runtime, 100, 0, resume, NULL, NULL));
}

static void told(aloft_connection connection, const void *data, size_t length, void *context) {
  (void)connection;
  (void)data;
  (void)context;
  heard += length;
  if (how == SLOWLY) usleep(50000);
}

static void closed(aloft_connection connection, int reason, int error, void *context) {
  (void)connection;
  (void)context;
  CHECK(reason == ALOFT_CLOSED_BY_SYSTEM && error == ALOFT_ECONNRESET);
  latch_down(&over);
}

static void connect_there(void *address) {
  aloft_callbacks callbacks = {.struct_size = sizeof callbacks, .on_open = asked, .on_data = told,
                               .on_close = closed};
  OK(aloft_connect(runtime, address, NULL, NULL, &callbacks, NULL, NULL));
}

static void hasty_server(int as) {
  struct sockaddr_un local = {.sun_family = AF_UNIX};
  latch fresh = LATCH_INIT(1);
  int length = sprintf(local.sun_path + 1, "aloft-hasty-%d-%d", getpid(), as);
  socklen_t size = (socklen_t)(sizeof(sa_family_t) + 1 + (size_t)length);
  char address[ALOFT_ADDRESS_SIZE];
  pthread_t server;
  listening = socket(AF_UNIX, SOCK_STREAM, 0);
  CHECK(bind(listening, (struct sockaddr *)&local, size) == 0 && listen(listening, 1) == 0);
  snprintf(address, sizeof address, "unix:@%s", local.sun_path + 1);
  how = as;
  heard = 0;
  over = fresh;
  CHECK(pthread_create(&server, NULL, answer_and_reset, NULL) == 0);
  on_loop(runtime, 0, connect_there, address);
  latch_wait(&over);
  pthread_join(server, NULL);
  close(listening);
  CHECK(heard == PART * 2);
}

int main(void) {
  char name[64];
  aloft_runtime_options options = {.struct_size = sizeof options, .event_loops = 1};
  OK(aloft_runtime_create(&options, &runtime));
  snprintf(name, sizeof name, "unix:@aloft-closing-%d", getpid());
  talkative_client("127.0.0.1:0");
  talkative_client(name);
  hasty_server(AT_ONCE);
  hasty_server(SLOWLY);
  hasty_server(PAUSED);
  OK(aloft_runtime_destroy(runtime));
  puts("closing: ok");
  return 0;
}
