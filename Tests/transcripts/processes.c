// Worker processes, which are this program again. Each answers all orders, and a drawn share of its
// other messages. It keeps a file with a byte for each message that it has handled.
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include "transcript.h"

enum { CHANNEL = 3, ARGUMENTS_MAX = 256, BEAT_MS = 400, SUMMARY = 's' };

typedef struct process {
  int index;
  aloft_mailbox mailbox;
  atomic_int accepted, starts, summaries;
  atomic_bool has_exited;
  history calls;
} process;

static process processes[PARTS_MAX];

#define NAME(index) ((char[]){'p', '0' + (index), 0})

// In the process

static void say(const void *data, uint8_t length) {
  uint8_t frame[4 + sizeof(order)] = {0, 0, 0, length};
  memcpy(frame + 4, data, length);
  send(CHANNEL, frame, 4 + length, MSG_NOSIGNAL);
}

static void *beat(void *_ UNUSED) {
  for (;; sleep_ms(BEAT_MS)) say("b", 1);
  return NULL;
}

static void handle(int index, order message) {
  int period = drawn("process", index, "answer_period");
  sleep_ms(drawn("process", index, "step_ms"));
  if (message.client != NO_CLIENT) return say(&message, sizeof message);
  if (period > 0 && (message.number + 1) % period == 0) say("a", 1);
}

void process_run(int index) {
  sigset_t term;
  sigemptyset(&term), sigaddset(&term, SIGTERM), sigprocmask(SIG_BLOCK, &term, NULL);
  struct pollfd waits[] = {{CHANNEL, POLLIN, 0}, {signalfd(-1, &term, 0), POLLIN, 0}};
  int file = open(NAME(index), O_WRONLY | O_CREAT | O_APPEND, 0600);
  if (drawn_is("process", index, "talk", "greeting")) say("g", 1);
  if (drawn_is("process", index, "talk", "beats")) spawn(beat, NULL);
  while (poll(waits, 2, -1) > 0 && waits[0].revents != 0) {
    uint8_t frame[4 + sizeof(order)];
    if (recv(CHANNEL, frame, sizeof frame, MSG_WAITALL) != sizeof frame) break;
    handle(index, (order){frame[4], frame[5]});
    if (write(file, ".", 1) != 1) _exit(2);
  }
  if (drawn("process", index, "has_summary")) say((char[]){SUMMARY}, 1);
  // One that waits for the signal also ends if the service is gone.
  while (drawn("process", index, "awaits_signal") && poll(&waits[1], 1, 500) == 0) {
    if (access(NAME(index), F_OK) != 0) _exit(2);
  }
  sleep_ms(drawn("process", index, "cleanup_ms"));
}

// In the service

static void on_start(int pid UNUSED, void *context) {
  process *p = context;
  history_add(&p->calls, "on_start");
  if (p->starts++ > 0) note_wrong("process %d: it is started again", p->index);
}

static void on_data(const void *data, size_t length, void *context) {
  process *p = context;
  const uint8_t *bytes = data;
  history_add(&p->calls, "on_data");
  if (p->has_exited) note_wrong("process %d: on_data after on_end", p->index);
  if (length == sizeof(order)) client_answer((order){bytes[0], bytes[1]});
  if (length == 1 && bytes[0] == SUMMARY) p->summaries++;
}

static void on_end(int code, int signal, void *context) {
  process *p = context;
  char call[48];
  snprintf(call, sizeof call, "on_end (code %d, signal %d)", code, signal);
  history_add(&p->calls, call);
  p->has_exited = code == 0 && signal == 0;
}

void process_start(aloft_supervisor *supervisor, int index) {
  process *p = &processes[index];
  const char *words[ARGUMENTS_MAX] = {"process", NAME(index) + 1};
  for (int i = 2; arguments[i] != NULL && i < ARGUMENTS_MAX - 1; i++) words[i] = arguments[i];
  p->index = index;
  NEW(aloft_process_options, options, .path = arguments[0], .arguments = words,
      .environment = (const char *const *)environ, .stop_ms = drawn("process", index, "stop_ms"));
  NEW(aloft_process_callbacks, callbacks, .on_start = on_start, .on_data = on_data,
      .on_end = on_end);
  MUST(aloft_supervisor_add_process(supervisor, NAME(index), &options, &callbacks, p));
  AWAIT(access(NAME(index), F_OK) == 0);
  AWAIT(aloft_supervisor_mailbox(supervisor, NAME(index), &p->mailbox) == 0);
}

void process_send(int index, order message) {
  process *p = &processes[index];
  int status = aloft_mailbox_send_bytes(p->mailbox, &message, sizeof message, 1);
  p->accepted += status == 0;
  note_lost(status != 0, "process %d: sends that return %s", index, aloft_err_name(status));
}

void process_note(int index) {
  process *p = &processes[index];
  struct stat file;
  MUST(stat(NAME(index), &file));
  note_lost(p->accepted - file.st_size, "process %d: accepted messages", index);
  note_lost(drawn("process", index, "has_summary") - p->summaries, "process %d: summary", index);
  note_lost(!p->has_exited, "process %d: its clean-up, as it didn't end by itself", index);
  note_fact(p->calls.text, "process %d: its callbacks", index);
}
