// From any thread: writing to a connection, hearing when a full mailbox has room, and a queue whose
// messages an event loop takes by itself. And a room in which everybody hears all that is said.
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>
#include "check.h"
#include "receive.h"

enum { POSTS = 500, MESSAGES = 5000, CAPACITY = 8 };
// More lines in one turn than another loop's inbox has places.
enum { GUESTS = 20, LINES = 1500 };

static aloft_runtime *runtime;
static aloft_connection served;
static latch opened = LATCH_INIT(1), posted = LATCH_INIT(POSTS), ended = LATCH_INIT(1);
static int taken;

static void on_open(aloft_connection connection, void *context) {
  (void)context;
  served = connection;
  latch_down(&opened);
}

static void was_posted(int status, void *context) {
  (void)context;
  OK(status);
  latch_down(&posted);
}

static void posts(void) {
  aloft_callbacks callbacks = {.struct_size = sizeof callbacks, .on_open = on_open};
  struct sockaddr_in name = {.sin_family = AF_INET};
  aloft_listener listener;
  int s = socket(AF_INET, SOCK_STREAM, 0), i;
  uint32_t number;
  OK(aloft_listen(runtime, "127.0.0.1:0", NULL, &callbacks, NULL, &listener));
  name.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  name.sin_port = htons((uint16_t)aloft_listener_port(runtime, listener));
  CHECK(connect(s, (struct sockaddr *)&name, sizeof name) == 0);
  latch_wait(&opened);
  for (i = 0; i < POSTS; i++) {
    int code;
    number = (uint32_t)i;
    while ((code = aloft_post(served, &number, 4, was_posted, NULL)) == ALOFT_EAGAIN) sched_yield();
    OK(code);
  }
  latch_wait(&posted);
  for (i = 0; i < POSTS; i++) {
    CHECK(receive_all(s, &number, 4) == 4);
    CHECK(number == (uint32_t)i);
  }
  close(s);
  served.id ^= 1; // of nobody's generation, or of one that is gone
  CHECK(aloft_post(served, "x", 1, NULL, NULL) == ALOFT_ECLOSED ||
        aloft_post(served, "x", 1, NULL, NULL) == ALOFT_OK);
}

static void take(aloft_message *message, void *context) {
  CHECK(context == &taken);
  CHECK(*(int *)aloft_message_data(message) == taken);
  EXPECT(1, aloft_loop_index(runtime));
  taken++;
}

static void queue_ended(int status, void *context) {
  (void)context;
  OK(status);
  latch_down(&ended);
}

static void feeding(void) {
  aloft_queue_options options = {.struct_size = sizeof options, .capacity = 64};
  aloft_queue *queue;
  int i;
  OK(aloft_queue_create(&options, &queue));
  EXPECT(ALOFT_ENOENT, aloft_queue_feed(queue, runtime, 9, take, NULL, NULL));
  OK(aloft_queue_feed(queue, runtime, 1, take, queue_ended, &taken));
  for (i = 0; i < MESSAGES; i++) {
    aloft_message *message;
    OK(aloft_message_create(&i, sizeof i, &message));
    OK(aloft_queue_push_within(queue, message, 10000));
  }
  OK(aloft_queue_close(queue));
  latch_wait(&ended);
  CHECK(taken == MESSAGES);
  OK(aloft_queue_destroy(queue));
}

// Two loops that flood each other's small mailbox: each is told when to go on, and neither stops.
typedef struct side {
  aloft_mailbox mine, other;
  int loop, sent, got, refusals;
  latch done;
} side;
static side sides[2] = {{.loop = 0, .done = LATCH_INIT(1)}, {.loop = 1, .done = LATCH_INIT(1)}};

static int on_message(aloft_mailbox mailbox, aloft_message *message, void *context) {
  side *s = context;
  (void)message;
  CHECK(mailbox.id == s->mine.id);
  if (++s->got == MESSAGES) latch_down(&s->done);
  return 0;
}

static void go_on(int status, void *context) {
  side *s = context;
  OK(status);
  EXPECT(s->loop, aloft_loop_index(runtime));
  while (s->sent < MESSAGES) {
    int code = aloft_mailbox_send_bytes(s->other, "x", 1, ALOFT_PRIORITY_NORMAL);
    if (code == ALOFT_EFULL || code == ALOFT_EAGAIN) {
      s->refusals++;
      OK(aloft_mailbox_when_room(s->other, 10000, go_on, s));
      return;
    }
    OK(code);
    s->sent++;
  }
}

static void floods(void) {
  aloft_mailbox_options options = {.struct_size = sizeof options, .capacity = CAPACITY};
  aloft_mailbox_callbacks callbacks = {.struct_size = sizeof callbacks, .on_message = on_message};
  int i;
  for (i = 0; i < 2; i++) {
    OK(aloft_mailbox_open(runtime, (uint32_t)i, &options, &callbacks, &sides[i], &sides[i].mine));
  }
  sides[0].other = sides[1].mine;
  sides[1].other = sides[0].mine;
  for (i = 0; i < 2; i++) OK(aloft_execute(runtime, (uint32_t)i, go_on, &sides[i]));
  for (i = 0; i < 2; i++) latch_wait(&sides[i].done);
  CHECK(sides[0].refusals > 0 && sides[1].refusals > 0);
}

static latch said = LATCH_INIT(LINES);

static void on_guest(aloft_connection connection, void *context) {
  (void)context;
  OK(aloft_group_join(runtime, aloft_key_name("room"), aloft_target_connection(connection)));
}

static void was_heard(uint64_t reached, uint64_t members, void *context) {
  (void)context;
  CHECK(reached == GUESTS && members == GUESTS);
  latch_down(&said);
}

static void say_all(void *context) {
  uint32_t i;
  (void)context;
  for (i = 0; i < LINES; i++) {
    aloft_message *line;
    OK(aloft_message_create(&i, sizeof i, &line));
    CHECK(aloft_group_broadcast_tell(runtime, aloft_key_name("room"), line, ALOFT_PRIORITY_NORMAL,
                                     was_heard, NULL) == GUESTS);
    aloft_message_release(line);
  }
}

static void room(void) {
  aloft_callbacks callbacks = {.struct_size = sizeof callbacks, .on_open = on_guest};
  struct sockaddr_in name = {.sin_family = AF_INET};
  aloft_listener listener;
  int guests[GUESTS], g;
  uint32_t i, number;
  OK(aloft_listen(runtime, "127.0.0.1:0", NULL, &callbacks, NULL, &listener));
  name.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  name.sin_port = htons((uint16_t)aloft_listener_port(runtime, listener));
  for (g = 0; g < GUESTS; g++) {
    guests[g] = socket(AF_INET, SOCK_STREAM, 0);
    CHECK(connect(guests[g], (struct sockaddr *)&name, sizeof name) == 0);
  }
  while (aloft_group_count(runtime, aloft_key_name("room")) < GUESTS) sched_yield();
  on_loop(runtime, 0, say_all, NULL);
  latch_wait(&said);
  for (g = 0; g < GUESTS; g++) {
    for (i = 0; i < LINES; i++) {
      CHECK(receive_all(guests[g], &number, sizeof number) == sizeof number);
      CHECK(number == i);
    }
    close(guests[g]);
  }
}

int main(void) {
  aloft_runtime_options options = {.struct_size = sizeof options, .event_loops = 2,
                                   .connections_max = 64};
  OK(aloft_runtime_create(&options, &runtime));
  posts();
  feeding();
  floods();
  room();
  OK(aloft_runtime_destroy(runtime));
  puts("posts: ok");
  return 0;
}
