// Mailboxes that close or drain and are replaced, with monitors, and sends to their stale handles.
#include "random.h"

typedef struct life {
  target target;
  lane *lane;
  dice dice;
  int drains;
  bool monitors_first;
  aloft_monitor *monitor;
  atomic_bool is_reported;
} life;

static int on_message(aloft_mailbox mailbox UNUSED, aloft_message *m, void *context) {
  life *l = ((promise *)context)->subject;
  receive(l->target.owner, aloft_message_data(m), aloft_message_length(m));
  REQUIRE(ENDS, !l->target.has_ended, "a mailbox got a message after its on_close");
  REQUIRE(ENDS, !l->is_reported, "a monitor reported the end of a mailbox that still handles mail");
  return 0;
}

static void on_close(aloft_mailbox mailbox UNUSED, int reason UNUSED, void *context) {
  life *l = promise_keep(context);
  l->target.has_ended = true;
}

static void on_monitored(aloft_mailbox mailbox, int reason UNUSED, void *context) {
  life *l = promise_keep(context);
  REQUIRE(OWNER, mailbox.id == l->target.mailbox.id, "a monitor reports another mailbox");
  l->is_reported = true;
}

static void monitor(life *l) {
  MUST(aloft_monitor_start(l->target.mailbox, on_monitored, promise_new("a monitor", l),
                           &l->monitor));
}

// The last messages and the close, from one callback or one thread.
static step end_life(void *context) {
  life *l = context;
  // A thread stands in for a loop that has ended or has no timer left. That is another sender.
  if (l->lane->thread != gettid()) l->lane = lane_new();
  for (uint32_t left = below(&l->dice, 200); left > 0; left--) {
    note head = {l->target.owner, l->lane - book->lanes, l->lane->numbered++, sizeof head};
    l->lane->accepted +=
      aloft_mailbox_send_bytes(l->target.mailbox, &head, sizeof head, NORMAL) == 0;
  }
  aloft_mailbox_close(l->target.mailbox, l->drains);
  if (!l->monitors_first) monitor(l);
  return FINISHED;
}

static life *begin_life(dice *d) {
  if (!set_up_begin()) return NULL;
  life *l = zeroed(sizeof *l);
  l->target.owner = owner_new();
  l->lane = lane_new();
  l->dice = split(d);
  l->drains = !one_in(d, 3);
  l->monitors_first = one_in(d, 2);
  NEW(aloft_mailbox_options, options, .capacity = ONE_OF(d, 0, 0, 8, 100));
  NEW(aloft_mailbox_callbacks, callbacks, .on_message = on_message, .on_close = on_close);
  MUST(aloft_mailbox_open(world.runtime, below(d, world.loops), &options, &callbacks,
                          promise_new("on_close of a mailbox", l), &l->target.mailbox));
  set_up_end();
  if (l->monitors_first) monitor(l);
  return l;
}

static void use_stale(life *l) {
  note head = {l->target.owner, l->lane - book->lanes, l->lane->numbered++, sizeof head};
  int code = aloft_mailbox_send_bytes(l->target.mailbox, &head, sizeof head, NORMAL);
  REQUIRE(OWNER, code == ALOFT_ECLOSED, "a send to a stale handle returned %d", code);
  code = aloft_mailbox_close(l->target.mailbox, 0);
  REQUIRE(OWNER, code == ALOFT_ECLOSED, "closing a stale handle returned %d", code);
}

static void judge_drain(life *l, lane *from) {
  REQUIRE(DELIVERY, !l->drains || world.is_stopping || from->handled == from->accepted,
          "a mailbox that drained has handled %u of %u accepted messages", from->handled,
          from->accepted);
}

void mix_lives(dice *d) {
  life *lives[12];
  for (uint32_t i = 0, count = 2 + below(d, COUNT(lives) - 1); i < count; i++) {
    life *l = lives[i] = begin_life(d);
    if (l == NULL) return;
    for (uint32_t older = 0; older < i; older++) use_stale(lives[older]);
    int loop = any_driver(d);
    lane *first = l->lane;
    send_notes(&l->target, first, d, loop, below(d, 100), 64);
    drive(loop, end_life, l, "the closer of a mailbox");
    INSIST(ENDS, l->target.has_ended, "a mailbox that was closed doesn't end");
    if (l->monitor != NULL) {
      INSIST(ENDS, l->is_reported, "a monitor doesn't report a mailbox's end");
      aloft_monitor_cancel(l->monitor);
    }
    judge_drain(l, first);
    judge_drain(l, l->lane);
  }
}
