// Traffic between two nodes that a shutdown overtakes. The partner has a runtime of its own. It
// calls and gets messages; or it ends under acknowledged messages, and returns or is forgotten.
#include <aloft_node.h>

#include "random.h"

enum { SLOW_CALLS = 5, LEAD_MAX = 200, LARGE_BYTES = 400000 };
typedef enum fate { STAYS, RETURNS, IS_FORGOTTEN } fate;

typedef struct stream {
  lane *lane;
  uint32_t flags, length, lead_max;
  int loop;
  atomic_uint refused;
  char *bytes;
} stream;

// A runtime has one node.
static struct {
  aloft_node *own, *partner;
  aloft_runtime *runtime; // the partner's
  uint32_t loop;
  fate fate;
  target mailbox;
  stream streams[2];
  lane *calls, *mail;
  aloft_request slow[SLOW_CALLS];
  atomic_uint joined, own_number, partner_number, slow_count, calls_under_way;
  atomic_bool is_down, is_forgotten;
} pair;

// ---- Both nodes

static void on_event(aloft_node *node UNUSED, const aloft_node_event *event, void *is_partner) {
  if (event->kind == ALOFT_NODE_JOINED) {
    *(is_partner ? &pair.partner_number : &pair.own_number) = event->node;
    pair.joined++;
  }
  if (event->kind == ALOFT_NODE_DOWN && !is_partner) pair.is_down = true;
  // A node that gets no processor for seconds loses its link, and so messages.
  if (event->kind == ALOFT_NODE_SUSPECTED && pair.fate == STAYS) world.has_lost_link = true;
  book->progress++;
}

static void join(aloft_runtime *runtime, const char *seed, aloft_node_callbacks callbacks,
                 aloft_node **node) {
  static const char secret[] = "the key of the random programs";
  aloft_node_key key = {secret, sizeof secret - 1};
  const char *name = seed != NULL ? "partner" : "own";
  NEW(aloft_node_options, options, .name = name, .data_directory = name, .keys = &key,
      .keys_count = 1, .seeds = &seed, .seeds_count = seed != NULL,
      .loop = seed != NULL ? 0 : pair.loop,
      .role = seed != NULL ? ALOFT_ROLE_STANDBY : ALOFT_ROLE_VOTER, .timing = ALOFT_TIMING_RELAXED,
      .join_timeout_ms = AMPLE_MS, .disk_reserve_bytes = 1 << 20);
  unsigned before = pair.joined;
  callbacks.on_event = on_event;
  MUST(aloft_node_join(runtime, &options, &callbacks, seed != NULL ? &pair : NULL, node));
  INSIST(ENDS, pair.joined > before, "the node '%s' doesn't join", name);
}

// ---- The partner

static void on_message(aloft_node *node UNUSED, uint32_t from UNUSED, uint32_t channel UNUSED,
                       const void *data, size_t length, void *context UNUSED) {
  receive(pair.mailbox.owner, data, length);
}

static int on_mail(aloft_mailbox mailbox UNUSED, aloft_message *m, void *context UNUSED) {
  receive(pair.mailbox.owner, aloft_message_data(m), aloft_message_length(m));
  return 0;
}

static void start_partner(void) {
  char seed[ALOFT_ADDRESS_SIZE];
  aloft_mailbox mailbox;
  NEW(aloft_runtime_options, options, .connections_max = 64);
  MUST(aloft_runtime_create(&options, &pair.runtime));
  NEW(aloft_mailbox_callbacks, mail, .on_message = on_mail);
  MUST(aloft_mailbox_open(pair.runtime, 0, NULL, &mail, NULL, &mailbox));
  MUST(aloft_registry_register(pair.runtime, aloft_key_name(pair.mailbox.name),
                               aloft_target_mailbox(mailbox), NULL));
  MUST(aloft_node_address(pair.own, seed, sizeof seed));
  NEW(aloft_node_callbacks, callbacks, .on_message = on_message);
  join(pair.runtime, seed, callbacks, &pair.partner);
}

static void end_partner(void) {
  MUST(aloft_runtime_shutdown(pair.runtime, AMPLE_MS, NULL, NULL));
  INSIST(ENDS, aloft_runtime_wait_for(pair.runtime, 0, NULL) == 0, "the partner doesn't end");
  MUST(aloft_node_destroy(pair.partner));
  MUST(aloft_runtime_destroy(pair.runtime));
}

static uint64_t links_of(aloft_node *node) {
  NEW(aloft_node_statistics, statistics);
  MUST(aloft_node_statistics_get(node, &statistics));
  return statistics.links;
}

static bool is_mailbox_known(void) {
  aloft_target found;
  aloft_key name = aloft_key_name(pair.mailbox.name);
  if (aloft_registry_look_up(world.runtime, name, &found) != 0) return false;
  pair.mailbox.mailbox.id = found.id;
  return true;
}

// ---- The partner's calls: a few slow ones, beside quick ones without an end

static void on_call(aloft_node *node, aloft_request request, uint32_t from UNUSED,
                    uint32_t timeout_ms UNUSED, const void *data UNUSED, size_t is_slow,
                    void *context UNUSED) {
  lane_accept(pair.calls);
  if (is_slow) {
    pair.slow[pair.slow_count] = request;
    pair.slow_count++;
  } else {
    aloft_node_reply(node, request, NULL, 0);
  }
}

static void on_answered(int status, const void *data UNUSED, size_t length UNUSED, void *context) {
  promise_keep(context);
  pair.calls->handled += status == 0;
  pair.calls_under_way--;
}

static void call(bool is_slow) {
  pair.calls_under_way++;
  MUST(aloft_node_call(pair.partner, pair.own_number, "s", is_slow, AMPLE_MS, on_answered,
                       promise_new("the answer to a call", NULL), NULL));
}

static void *call_quickly(void *context UNUSED) {
  for (; !world.has_ended; usleep(1000)) {
    if (pair.calls_under_way < 2 * SLOW_CALLS) call(false);
  }
  return NULL;
}

static void answer_slow_calls(dice *d) {
  INSIST(ENDS, world.is_stopping, "the shutdown doesn't begin");
  for (uint32_t i = 0; i < SLOW_CALLS; i++) {
    if (!world.has_ended) usleep(below(d, 100000));
    INSIST(ENDS, aloft_node_reply(pair.own, pair.slow[i], NULL, 0) != ALOFT_EAGAIN,
           "there is no room for an answer");
  }
}

// ---- Messages for the partner

static void on_undelivered(aloft_node *node UNUSED, uint32_t to UNUSED, uint32_t channel,
                           uint32_t count, void *context UNUSED) {
  pair.streams[channel].lane->told += count;
  if (world.is_stopping) pair.streams[channel].lane->told_late += count;
}

static void on_sent(int status, void *context) {
  stream *s = promise_keep(context);
  if (status == 0) lane_accept(s->lane);
  s->refused += status != 0;
}

static step send_next(void *context) {
  stream *s = context;
  lane *l = s->lane;
  if (senders_have_stopped()) return FINISHED;
  if (l->numbered >= l->handled + l->told + s->refused + s->lead_max) return BLOCKED;
  note_write(s->bytes, (note){pair.mailbox.owner, l - book->lanes, l->numbered++, s->length});
  promise *p = promise_new("done of aloft_node_send", s);
  int code = aloft_node_send(pair.own, pair.partner_number, s - pair.streams, s->flags, s->bytes,
                             s->length, on_sent, p);
  if (code != 0 || aloft_loop_index(world.runtime) == (int)pair.loop) on_sent(code, p);
  // A stream has no end of its own, and must leave the processor to the others.
  return code != 0 || l->numbered % 16 == 0 ? BLOCKED : STEPPED;
}

static void *send_stream(void *context) {
  stream *s = context;
  drive(s->loop, send_next, s, "a sender to another node");
  return NULL;
}

static pthread_t start_stream(stream *s, work_kind kind, dice *d) {
  s->lane = lane_of(kind);
  s->flags = kind == NODE_MAIL ? 0 : ALOFT_SEND_ACKNOWLEDGED;
  s->length = kind == ORPHANED ? 100 : ONE_OF(d, 16, 3000, LARGE_BYTES);
  s->lead_max = s->length == LARGE_BYTES ? 4 : LEAD_MAX;
  s->bytes = zeroed(s->length);
  s->loop = one_in(d, 2) ? (int)pair.loop : any_driver(d);
  return spawn(send_stream, s);
}

static void *send_mail(void *context) {
  dice *d = context;
  int loop = any_driver(d);
  send_notes(&pair.mailbox, pair.mail, d, loop, 3000, ONE_OF(d, 16, 3000));
  return NULL;
}

// ---- The partner's fates

static void stay(dice *d) {
  pthread_t threads[4];
  uint32_t count = 0;
  dice own = split(d);
  bool calls = one_in(d, 2);
  pair.calls = lane_of(CALLS);
  pair.mail = lane_of(NODE_MAIL);
  for (uint32_t i = 0; calls && i < SLOW_CALLS; i++) call(true);
  INSIST(DELIVERY, !calls || pair.slow_count == SLOW_CALLS, "calls don't arrive");
  await_start();
  if (calls) threads[count++] = spawn(call_quickly, NULL);
  if (one_in(d, 2)) threads[count++] = start_stream(&pair.streams[0], ACKNOWLEDGED, d);
  if (one_in(d, 3)) threads[count++] = start_stream(&pair.streams[1], NODE_MAIL, d);
  if (one_in(d, 3)) threads[count++] = spawn(send_mail, &own);
  if (calls) answer_slow_calls(d);
  while (count > 0) pthread_join(threads[--count], NULL);
}

static void on_forgotten(int status, void *context UNUSED) {
  MUST(status);
  pair.is_forgotten = true;
}

static void forget_partner(void) {
  INSIST(ENDS, pair.is_down, "a node that has stopped isn't declared down");
  INSIST(ENDS, aloft_node_forget(pair.own, "partner", on_forgotten, NULL) == 0,
         "a node can't be asked to forget another");
  INSIST(ENDS, pair.is_forgotten, "a node isn't forgotten");
}

static void end_under_messages(dice *d) {
  pthread_t thread = start_stream(&pair.streams[0], ORPHANED, d);
  lane *l = pair.streams[0].lane;
  usleep(below(d, 10000));
  end_partner();
  if (pair.fate == RETURNS) {
    unsigned before = l->handled;
    start_partner();
    INSIST(DELIVERY, l->handled > before, "a node that has returned gets no messages");
  } else {
    forget_partner();
  }
  await_start();
  pthread_join(thread, NULL);
}

// The partner reads what the kernel still has, up to the end of the link.
static void finish(void *context UNUSED) {
  aloft_node_destroy(pair.own);
  if (pair.fate == IS_FORGOTTEN) return;
  INSIST(ENDS, links_of(pair.partner) == 0, "the link to a node that has ended stays up");
  INSIST(ENDS, pair.calls_under_way == 0, "calls to a node that has ended stay under way");
  end_partner();
}

void mix_partner(dice *d) {
  static atomic_bool is_taken;
  if (atomic_exchange(&is_taken, true)) return await_start();
  pair.loop = below(d, world.loops);
  pair.fate = ONE_OF(d, STAYS, STAYS, STAYS, STAYS, RETURNS, IS_FORGOTTEN);
  pair.mailbox.owner = owner_new();
  strcpy(pair.mailbox.name, "partner's mailbox");
  NEW(aloft_node_callbacks, callbacks, .on_call = on_call, .on_undelivered = on_undelivered);
  join(world.runtime, NULL, callbacks, &pair.own);
  start_partner();
  INSIST(ENDS, is_mailbox_known(), "a name of the partner doesn't become known");
  afterwards(finish, NULL);
  (pair.fate == STAYS ? stay : end_under_messages)(d);
}
