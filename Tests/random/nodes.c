// A bounded mailbox on a second node, whose process is killed and restarted with another mailbox.
#include <aloft_node.h>
#include <signal.h>
#include <spawn.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include "random.h"

static atomic_bool has_joined;

static void on_event(aloft_node *node UNUSED, const aloft_node_event *event, void *context UNUSED) {
  if (event->kind == ALOFT_NODE_JOINED) has_joined = true;
  book->progress++;
}

static void on_stopped(aloft_node *node UNUSED, int status UNUSED, void *context) {
  promise_keep(context);
}

static aloft_node *join(const char *name, const char *seed, uint32_t loop, uint32_t queue_max) {
  static const char secret[] = "the key of the random programs";
  aloft_node_key key = {secret, sizeof secret - 1};
  NEW(aloft_node_options, options, .name = name, .data_directory = name, .keys = &key,
      .keys_count = 1, .seeds = &seed, .seeds_count = seed != NULL, .loop = loop,
      .role = seed != NULL ? ALOFT_ROLE_STANDBY : ALOFT_ROLE_VOTER, .queue_max = queue_max,
      .timing = ALOFT_TIMING_RELAXED, .join_timeout_ms = 600000, .disk_reserve_bytes = 1 << 20);
  NEW(aloft_node_callbacks, callbacks, .on_event = on_event, .on_stopped = on_stopped);
  aloft_node *node;
  MUST(aloft_node_join(world.runtime, &options, &callbacks, promise_new("on_stopped", NULL),
                       &node));
  INSIST(ENDS, has_joined, "the %s node doesn't join", name);
  return node;
}

// ---- The second node

static int on_message(aloft_mailbox mailbox UNUSED, aloft_message *m, void *context) {
  receive(((target *)context)->owner, aloft_message_data(m), aloft_message_length(m));
  work(0.02);
  return 0;
}

void second_node(char **arguments) {
  static target t;
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  ledger_open();
  NEW(aloft_runtime_options, runtime, .connections_max = 64);
  MUST(aloft_runtime_create(&runtime, &world.runtime));
  t.owner = atoi(arguments[1]);
  NEW(aloft_mailbox_options, options, .capacity = atoi(arguments[2]));
  NEW(aloft_mailbox_callbacks, callbacks, .on_message = on_message);
  MUST(aloft_mailbox_open(world.runtime, 0, &options, &callbacks, &t, &t.mailbox));
  target_publish(&t);
  join("second", arguments[0], 0, 0);
  for (;;) pause();
}

// ---- The first node

typedef struct remote {
  target target; // which has ended when the link has
  pid_t pid;
  aloft_monitor *monitor;
} remote;

static void on_monitored(aloft_mailbox mailbox UNUSED, int reason UNUSED, void *context) {
  ((target *)promise_keep(context))->has_ended = true;
}

static bool is_found(remote *r) {
  aloft_target found;
  if (aloft_registry_look_up(world.runtime, aloft_key_name(r->target.name), &found)) return false;
  r->target.mailbox.id = found.id;
  return true;
}

static remote *start_second(aloft_node *first, dice *d) {
  remote *r = zeroed(sizeof *r);
  target *t = &r->target;
  t->owner = owner_new();
  snprintf(t->name, sizeof t->name, "mailbox-%u", t->owner);
  char seed[ALOFT_ADDRESS_SIZE], owner[16], capacity[16];
  MUST(aloft_node_address(first, seed, sizeof seed));
  snprintf(owner, sizeof owner, "%u", t->owner);
  snprintf(capacity, sizeof capacity, "%u", ONE_OF(d, 0, 8, 100));
  char *arguments[] = {"random", "--second-node", seed, owner, capacity, NULL};
  MUST(-posix_spawn(&r->pid, "/proc/self/exe", NULL, NULL, arguments, environ));
  INSIST(ENDS, is_found(r), "a name of the second node doesn't become known");
  MUST(aloft_monitor_start(t->mailbox, on_monitored, promise_new("a monitor", t), &r->monitor));
  return r;
}

static void kill_second(remote *r) {
  int status;
  kill(r->pid, SIGKILL);
  waitpid(r->pid, &status, 0);
  REQUIRE(RESOURCES, WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL,
          "the second node has ended by itself, with status %#x", status);
  INSIST(ENDS, r->target.has_ended, "a monitor doesn't report the end of a node that was killed");
  aloft_monitor_cancel(r->monitor);
}

static void deliver(remote *r, dice *d) {
  lane *l = lane_new();
  int loop = any_driver(d);
  uint32_t count = ONE_OF(d, 5, 300, 3000);
  send_notes(&r->target, l, d, loop, count, ONE_OF(d, 16, 1000));
  await_handled(&r->target, l, "a mailbox of a healthy node");
}

typedef struct straggler {
  target *to;
  dice dice;
} straggler;

static void *send_until_killed(void *context) {
  straggler *s = context;
  send_notes(s->to, lane_new(), &s->dice, any_driver(&s->dice), 3000, 100);
  return NULL;
}

void mix_nodes(dice *d) {
  static atomic_bool is_taken; // A runtime has one node, which has to end before it.
  if (atomic_exchange(&is_taken, true) || !set_up_begin()) return;
  uint32_t loop = below(d, world.loops);
  aloft_node *first = join("first", NULL, loop, ONE_OF(d, 0, 64));
  remote *old = start_second(first, d);
  deliver(old, d);
  straggler s = {&old->target, split(d)};
  pthread_t thread = spawn(send_until_killed, &s);
  usleep(below(d, 10000));
  kill_second(old);
  pthread_join(thread, NULL);
  remote *new = start_second(first, d);
  // The new mailbox sees whether it gets this.
  note head = {old->target.owner, lane_new() - book->lanes, 0, sizeof head};
  int code = aloft_mailbox_send_bytes(old->target.mailbox, &head, sizeof head, NORMAL);
  deliver(new, d);
  REQUIRE(OWNER, code != 0, "a send to a mailbox of a node's former life was accepted");
  kill_second(new);
  MUST(aloft_node_destroy(first));
  set_up_end();
}
