// Seeded random programs over the C API, judged by six rules: see docs/internals/TESTING.md.
//
// A seed's process (program.c) draws a runtime and some *activities*, which run concurrently, each
// on a thread of its own. What callbacks may refer to is never freed: the process is short-lived.
#ifndef RANDOM_H
#define RANDOM_H

#include <aloft.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define NEW(type, name, ...) type name = {.struct_size = sizeof name, __VA_ARGS__}
#define COUNT(array) (sizeof(array) / sizeof *(array))
#define UNUSED __attribute__((unused))
#define NORMAL ALOFT_PRIORITY_NORMAL

// ---- Random numbers, for one thread at a time

typedef struct dice {
  uint64_t state;
} dice;

// SplitMix64 (Steele, Lea and Flood, 2014).
static inline uint64_t roll(dice *d) {
  uint64_t z = d->state += 0x9e3779b97f4a7c15;
  z = (z ^ z >> 30) * 0xbf58476d1ce4e5b9;
  z = (z ^ z >> 27) * 0x94d049bb133111eb;
  return z ^ z >> 31;
}
static inline uint32_t below(dice *d, uint32_t limit) { return roll(d) % limit; }
static inline bool one_in(dice *d, uint32_t n) { return below(d, n) == 0; }
static inline dice split(dice *d) { return (dice){roll(d)}; }
#define ONE_OF(d, ...) (((uint32_t[]){__VA_ARGS__})[below(d, COUNT(((uint32_t[]){__VA_ARGS__})))])

// ---- ledger.c: what was sent, received and promised

// The rules, by their numbers. SET_UP is a call that had no reason to fail.
typedef enum rule { SET_UP, DELIVERY, ORDER, OWNER, TURNS, ENDS, RESOURCES, RULES } rule;

// The head of each numbered message.
typedef struct note {
  uint32_t addressee, lane, number, length;
} note;
enum { NOTE_BYTES_MAX = 4096 };

// The kinds of work that a shutdown has to account for. Those from CALLS on need a link.
typedef enum work_kind {
  UNCOUNTED, MAIL, PROCESS_MAIL, QUEUED,
  WRITES, POSTS, ANSWERS, PROCESS_ANSWERS, RELAYED, LATE_ANSWERS, RESULTS,
  JOBS, ENDLESS_JOBS, TASKS, LEASES, HOLDS,
  CALLS, NODE_MAIL, ACKNOWLEDGED, ORPHANED, WORK_KINDS
} work_kind;

// Lost is what wasn't delivered in ample time, or else was neither delivered nor reported.
typedef struct tally {
  uint64_t accepted, lost;
} tally;

// The messages of one sender to one destination.
typedef struct lane {
  work_kind kind;
  pid_t thread;         // on which send_notes has sent
  uint32_t numbered;    // the sender's next number
  atomic_uint accepted; // as the sender was told
  atomic_uint owed;     // of those, what a shutdown with ample time has to deliver
  // Of those, what on_undelivered has reported, a queue still has, or a process has read in part.
  atomic_uint told;
  atomic_uint told_late; // and of those, during the shutdown
  atomic_uint waiting;  // sends whose outcome isn't known yet
  atomic_uint waiting_in_process; // what a process may have read, and hasn't booked
  atomic_uint crashed;  // messages that a process has begun to read, and never answers
  atomic_uint handled;
  atomic_uint next; // one more than the highest number handled
  bool is_cut_off;  // a connection in the shutdown's report is taken to be this lane's
} lane;

// What the processes of one worker do, and have done.
typedef struct process_plan {
  uint64_t seed;
  uint32_t owner, work_us, crashes_max, crashes_every;
  bool crashes_in_shutdown; // and not before
  atomic_uint starts, crashes;
} process_plan;

enum { ACTIVITIES_MAX = 5 };

// A mapped file, shared by the runner, the seed's process and the processes that this starts.
typedef struct ledger {
  uint32_t patience_s;
  atomic_bool is_broken;
  rule broken_rule;
  char finding[300], program[300];
  atomic_ulong progress, delivered;
  atomic_ulong shutdown_us; // just before the shutdown began, or 0
  atomic_uint lanes_count, owners_count, plans_count;
  process_plan plans[ACTIVITIES_MAX];
  lane lanes[1024];
  tally tallies[WORK_KINDS];
} ledger;
extern ledger *book;

// Maps the ledger of the current directory, which is created if need be.
void ledger_open(void);
// Records the seed's first finding, and ends the process.
_Noreturn void broken(rule which, const char *format, ...) __attribute__((format(printf, 2, 3)));
#define REQUIRE(which, condition, ...) ((condition) ? (void)0 : broken(which, __VA_ARGS__))
#define MUST(call) must((call), #call)
int must(int code, const char *call);

lane *lane_new(void);
uint32_t owner_new(void);
// Writes `head` and its filling, head.length bytes in all.
void note_write(void *bytes, note head);
// Checks that the bytes are an intact note.
note note_read(const void *bytes, size_t length);
// Books a message that `owner` has got, and checks its addressee and its order.
note receive(uint32_t owner, const void *bytes, size_t length);

// A callback that has to come exactly once before the runtime is destroyed.
typedef struct promise {
  const char *what;
  void *subject;
  atomic_uint calls;
  struct promise *older;
} promise;
promise *promise_new(const char *what, void *subject);
// Returns the subject. Also for a promise that is void because its call was refused.
void *promise_keep(promise *p);
// An aloft_task whose context is a promise.
void promise_task(int status, void *context);
void promises_judge(void);

// A wait gives up only when nothing at all has made progress for patience_s.
typedef struct waiter {
  unsigned long progress, naps;
} waiter;
bool nap(waiter *w);
#define INSIST(which, condition, ...)                                     \
  for (waiter waiter_ = {0, 0}; !(condition);)                            \
  REQUIRE(which, nap(&waiter_) || (condition), __VA_ARGS__)
// The same, but the runtime's end excuses the condition.
#define AWAIT(which, condition, ...) INSIST(which, (condition) || world.has_ended, __VA_ARGS__)

// ---- accounts.c: the conservation law of a shutdown

extern const char *const work_names[WORK_KINDS];
// A lane that the law covers. A connection has one lane of output.
lane *lane_of(work_kind kind);
// Books accepted work, which is owed unless the shutdown has begun.
void lane_accept(lane *l);
// Books accepted work that is owed in any case.
void lane_owe(lane *l);
// Fills the ledger's tallies in, and holds them against the report.
void accounts_judge(aloft_shutdown_report report);

// ---- senders.c: numbered messages for mailboxes

// A mailbox, with the ways to reach it.
typedef struct target {
  aloft_mailbox mailbox;
  uint32_t owner;
  uint32_t work_us; // for each message
  char name[24]; // or "" for none
  bool has_group; // of that name, whose only member it is
  atomic_bool has_ended;
} target;

// Gives it a name and a group.
void target_publish(target *t);
// Opens a published mailbox with random limits, which books what it gets.
void target_open(target *t, dice *d);
// Sends `count` messages by a mix of functions, until the target ends. `loop` is as for `drive`.
void send_notes(target *t, lane *l, dice *d, int loop, uint32_t count, uint32_t length);
// Waits until all that was accepted has been handled, or the target has ended.
void await_handled(target *t, lane *l, const char *receiver);
// In a counted program: calls await_start, and sends messages of which some wait at the shutdown.
lane *send_mail_into_shutdown(target *t, work_kind kind, dice *d);

// ---- program.c: one seed

// A limit that only a fault reaches.
enum { AMPLE_MS = 600000 };

typedef struct program {
  aloft_runtime *runtime;
  uint32_t loops, inbox_capacity;
  uint32_t drain_ms;   // the limit of its shutdown
  bool drains_at_rest; // it shuts down after all activities, and with ample time
  bool has_small_sockets; // its peers use an Ethernet's segments and small buffers
  bool sends_on;       // its senders go on during the shutdown
  uint32_t overtime_us; // for how long endless work goes on in a shutdown with ample time
  uint32_t traffic_us; // from await_start until the shutdown is prepared
  atomic_bool is_stopping, has_ended, has_lost_link;
  atomic_ulong failures, dropped; // uncaught errors, and the messages that they report
  target shared[3];
} program;
extern program world;

// Runs a seed. `only` is NULL, or the name of the one kind of activity to draw. A *counted* program
// has only activities that book all their work, and a shutdown overtakes them.
void program_run(uint64_t seed, const char *only);
bool is_activity(const char *name);
bool is_counted(uint64_t seed, const char *only);
// Each activity of a counted program calls this once. It waits until all of them are set up.
void await_start(void);
static inline bool has_ample_time(void) { return world.drain_ms == AMPLE_MS; }
// Whether an activity spares the shutdown the wait for half of its limit. With ample time it must.
static inline bool avoids_delay(dice *d) { return one_in(d, 2) || has_ample_time(); }
// Whether the shutdown has certainly used less than half of its limit.
bool is_before_half_time(void);
// Endless work would take the whole limit, so it ends a while after an ample shutdown has begun.
bool is_overtime_over(void);
bool senders_have_stopped(void);
// The programs also run on the previous release, which refuses the fields that it doesn't know.
static inline bool is_previous_release(void) { return aloft_version() < ALOFT_VERSION; }
// Holds the shutdown back until set_up_end. False if it has begun.
bool set_up_begin(void);
void set_up_end(void);
// Waits until resident memory is about what it was before the activities.
void await_memory(const char *when);
// Calls `judge` after the runtime has ended, before it is destroyed.
void afterwards(void (*judge)(void *), void *subject);

// ---- drivers.c: who makes the calls

typedef enum step { STEPPED, BLOCKED, FINISHED } step;
enum { THIS_THREAD = -1 };

// A loop's index, or THIS_THREAD.
int any_driver(dice *d);
// Calls `next` on a loop or on this thread, until it has finished or the runtime has ended.
void drive(int loop, step (*next)(void *), void *subject, const char *what);
// Calls `body` on a loop and waits for it, unless the runtime ends first.
void on_loop(uint32_t loop, void (*body)(void *), void *subject);
// Has a loop sleep in a callback, so that what is sent meanwhile arrives in one turn.
void stall(uint32_t loop, uint32_t ms);
// Has each of a loop's next turns take 10 ms, so that its inboxes fill.
void slow_down(uint32_t loop, uint32_t turns);
pthread_t spawn(void *(*body)(void *), void *subject);
void *zeroed(size_t size);
uint64_t now_us(void);
double thread_ms(void);
// Uses processor time.
void work(double ms);
// An on_drain for connections that are owed nothing once the runtime is quiet.
void close_at_drain(aloft_connection connection, void *context);

// ---- stacks.c

// Prints the state and the stack of each thread of a process.
void show_stacks(pid_t process);

// ---- The activities

void mix_senders(dice *d), mix_tasks(dice *d), mix_lives(dice *d), mix_forwarding(dice *d);
void mix_burst(dice *d), mix_backlog(dice *d), mix_room(dice *d), mix_handshakes(dice *d);
void mix_pipeline(dice *d), mix_pool(dice *d), mix_worker(dice *d), mix_process(dice *d);
void mix_nodes(dice *d), mix_crowd(dice *d), mix_upstream(dice *d), mix_requests(dice *d);
void mix_mail(dice *d), mix_feed(dice *d), mix_orders(dice *d), mix_partner(dice *d);
void mix_queries(dice *d), mix_holds(dice *d), mix_relay(dice *d), mix_late(dice *d);
void mix_queue(dice *d), mix_steady_process(dice *d), mix_crashes(dice *d);

// A supervisor with the default options, which is destroyed after the runtime's end.
aloft_supervisor *counted_supervisor(dice *d);
// A supervised worker that never fails. It books each note, and passes it to `then`.
target *steady_worker(dice *d, void (*then)(note));

// The process that a counted program supervises: its argument is the index of its plan.
_Noreturn void worker_process(const char *number);

// The process that mix_nodes starts: its arguments are a seed address, an owner and a capacity.
_Noreturn void second_node(char **arguments);

#endif
