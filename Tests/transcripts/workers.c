// Async workers that take a drawn time for each message, and answer the orders among them.
#include "transcript.h"

typedef struct worker {
  int index;
  aloft_mailbox mailbox;
  atomic_int accepted, handled;
  atomic_bool has_started;
  history calls;
  // Used on its loop.
  aloft_work *work;
  aloft_timer timer;
  order message;
  int next[NO_CLIENT + 1];
} worker;

static worker workers[PARTS_MAX];

static void enter(worker *w, const char *call) {
  history_add(&w->calls, call);
  if (w->work != NULL) note_wrong("worker %d: %s during its work", w->index, call);
}

static int on_start(aloft_worker *self UNUSED, void **state UNUSED, void *context) {
  worker *w = context;
  enter(w, "on_start");
  w->has_started = true;
  return 0;
}

static void complete(worker *w, int status) {
  aloft_work *work = w->work;
  w->work = NULL;
  MUST(aloft_work_complete(work, status));
}

static void finish(void *context) {
  worker *w = context;
  w->handled++;
  if (w->message.client != NO_CLIENT) client_answer(w->message);
  complete(w, 0);
}

static void on_message(aloft_worker *self UNUSED, aloft_message *message, aloft_work *work,
                       void *state UNUSED, void *context) {
  worker *w = context;
  enter(w, "on_message_async");
  memcpy(&w->message, aloft_message_data(message), sizeof w->message);
  int *next = &w->next[w->message.client];
  if (w->message.number < *next) note_wrong("worker %d: messages out of order", w->index);
  *next = w->message.number + 1;
  w->work = work;
  aloft_timer_start(runtime, drawn("worker", w->index, "step_ms"), 0, finish, w, &w->timer);
}

static void on_cancel(aloft_worker *self UNUSED, void *state UNUSED, void *context) {
  worker *w = context;
  history_add(&w->calls, "on_cancel");
  if (w->work == NULL) return note_wrong("worker %d: on_cancel without work", w->index);
  aloft_timer_cancel(runtime, w->timer);
  complete(w, ALOFT_ECANCELED);
}

static void on_stop(aloft_worker *self UNUSED, void *state UNUSED, void *w) { enter(w, "on_stop"); }

static void on_free(void *state UNUSED, void *w) { enter(w, "on_free"); }

void worker_start(aloft_supervisor *supervisor, int index) {
  worker *w = &workers[index];
  char name[] = {'w', '0' + index, 0};
  w->index = index;
  NEW(aloft_worker_options, options, .stop_ms = drawn("worker", index, "stop_ms"));
  NEW(aloft_worker_callbacks, callbacks, .on_start = on_start, .on_message_async = on_message,
      .on_cancel = on_cancel, .on_stop = on_stop, .on_free = on_free);
  uint32_t loop = (index + 1) % aloft_loop_count(runtime);
  MUST(aloft_supervisor_add_worker(supervisor, name, loop, &options, &callbacks, w));
  AWAIT(w->has_started && aloft_supervisor_mailbox(supervisor, name, &w->mailbox) == 0);
}

void worker_send(int index, order message) {
  worker *w = &workers[index];
  int status = aloft_mailbox_send_bytes(w->mailbox, &message, sizeof message, 1);
  w->accepted += status == 0;
  note_lost(status != 0, "worker %d: sends that return %s", index, aloft_err_name(status));
}

void worker_note(int index) {
  worker *w = &workers[index];
  note_lost(w->accepted - w->handled, "worker %d: accepted messages", index);
  note_fact(w->calls.text, "worker %d: its callbacks", index);
}
