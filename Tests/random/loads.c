// Loads that test time and memory: a long chain, a thread's burst, a backlog of slow handlers.
#include "random.h"

typedef int (*handler)(aloft_mailbox, aloft_message *, void *);

static aloft_mailbox open_unbounded(uint32_t loop, handler on_message, void *context) {
  NEW(aloft_mailbox_callbacks, callbacks, .on_message = on_message);
  aloft_mailbox mailbox;
  MUST(aloft_mailbox_open(world.runtime, loop, NULL, &callbacks, context, &mailbox));
  return mailbox;
}

// ---- One message that two mailboxes send to each other

typedef struct ring {
  aloft_mailbox mailboxes[2];
  uint32_t hops_max;
  atomic_uint hops;
} ring;

static int forward(aloft_mailbox mailbox, aloft_message *m, void *context) {
  ring *r = context;
  note_read(aloft_message_data(m), aloft_message_length(m));
  if (++r->hops >= r->hops_max) return 0;
  aloft_mailbox other = r->mailboxes[mailbox.id == r->mailboxes[0].id];
  if (aloft_mailbox_send(other, aloft_message_retain(m), NORMAL) != 0) {
    MUST(aloft_mailbox_send_within(other, m, NORMAL, 600000, NULL, NULL));
  }
  return 0;
}

void mix_forwarding(dice *d) {
  if (!set_up_begin()) return;
  ring *r = zeroed(sizeof *r);
  uint32_t first = below(d, world.loops), second = below(d, world.loops);
  r->hops_max = first == second ? ONE_OF(d, 1000, 20000, 600000) : 500;
  r->mailboxes[0] = open_unbounded(first, forward, r);
  r->mailboxes[1] = open_unbounded(second, forward, r);
  set_up_end();
  note head = {.length = sizeof head};
  aloft_message *m;
  MUST(aloft_message_create(&head, sizeof head, &m));
  MUST(aloft_mailbox_send_within(r->mailboxes[0], m, NORMAL, 600000, NULL, NULL));
  AWAIT(DELIVERY, r->hops == r->hops_max, "a forwarded message is lost at hop %u", r->hops);
}

// ---- Up to 90 MiB from a thread that then ends, or is idle: they have to come back

typedef struct burst {
  target target;
  lane *lane;
  uint32_t count;
} burst;

static int book_it(aloft_mailbox mailbox UNUSED, aloft_message *m, void *context) {
  receive(((target *)context)->owner, aloft_message_data(m), aloft_message_length(m));
  return 0;
}

static void suspend(void *context) { aloft_mailbox_suspend(((target *)context)->mailbox); }
static void resume(void *context) { aloft_mailbox_resume(((target *)context)->mailbox); }

static step burst_next(void *context) {
  burst *b = context;
  char bytes[900];
  if (b->lane->accepted == b->count) return FINISHED;
  note_write(bytes, (note){b->target.owner, b->lane - book->lanes, b->lane->accepted, 900});
  int code = aloft_mailbox_send_bytes(b->target.mailbox, bytes, sizeof bytes, NORMAL);
  b->lane->accepted += code == 0;
  return code == 0 ? STEPPED : code == ALOFT_EAGAIN ? BLOCKED : FINISHED;
}

static void *send_burst(void *context) {
  drive(THIS_THREAD, burst_next, context, "a burst");
  return NULL;
}

void mix_burst(dice *d) {
  if (!set_up_begin()) return;
  burst *b = zeroed(sizeof *b);
  uint32_t loop = below(d, world.loops);
  b->lane = lane_new();
  b->count = world.inbox_capacity >= 256 ? 100000 : 2000;
  b->target.owner = owner_new();
  b->target.mailbox = open_unbounded(loop, book_it, &b->target);
  set_up_end();
  on_loop(loop, suspend, &b->target);
  if (one_in(d, 2)) {
    send_burst(b);
  } else {
    pthread_join(spawn(send_burst, b), NULL);
  }
  on_loop(loop, resume, &b->target);
  await_handled(&b->target, b->lane, "a mailbox that was resumed");
  if (!world.is_stopping) await_memory("after a thread's burst was handled");
}

// ---- Many mailboxes with slow handlers, filled in one turn: program.c watches the timers

typedef struct backlog {
  uint32_t loop, mailboxes, accepted;
  atomic_uint handled;
} backlog;

static int handle_slowly(aloft_mailbox mailbox UNUSED, aloft_message *m UNUSED, void *context) {
  work(0.1);
  ((backlog *)context)->handled++;
  book->progress++;
  return 0;
}

static void fill(void *context) {
  backlog *b = context;
  for (uint32_t i = 0; i < b->mailboxes; i++) {
    aloft_mailbox mailbox = open_unbounded(b->loop, handle_slowly, b);
    for (int k = 0; k < 40; k++) b->accepted += !aloft_mailbox_send_bytes(mailbox, "", 1, NORMAL);
  }
}

void mix_backlog(dice *d) {
  if (!set_up_begin()) return;
  backlog *b = zeroed(sizeof *b);
  b->loop = below(d, world.loops);
  b->mailboxes = ONE_OF(d, 5, 20, 80);
  on_loop(b->loop, fill, b);
  set_up_end();
  AWAIT(DELIVERY, b->handled == b->accepted, "%u of a backlog's %u messages were handled",
        b->handled, b->accepted);
}
