// A pool whose resources take time to open, check and close. As 0.4.0 allowed, the program keeps
// their state by slot, so it notes each callback that doesn't fit the state of its slot.
#include "transcript.h"

typedef enum { CLOSED, OPENING, OPEN, CHECKING, CLOSING } phase;

static const char *const phase_names[] = {"closed", "being opened", "open", "being checked",
                                          "being closed"};

typedef struct slot {
  _Atomic phase phase;
  atomic_int borrowers;
} slot;

enum { SLOTS_MAX = 64 };

static slot slots[SLOTS_MAX];
static aloft_pool *_Atomic home;
static int opens, checks;
static atomic_bool is_drained;

static slot *enter(uint32_t index, const char *call, phase expected, phase next) {
  if (index >= SLOTS_MAX) must(ALOFT_ELIMIT, call);
  slot *s = &slots[index];
  phase found = atomic_exchange(&s->phase, next);
  if (found != expected) note_wrong("%s for a slot that is %s", call, phase_names[found]);
  if (s->borrowers > 0 && !aloft_runtime_is_shutting_down(runtime)) {
    note_wrong("%s for a slot that is lent", call);
  }
  if (is_drained) note_wrong("%s after on_drained", call);
  return s;
}

static void opened(void *context) {
  slot *s = context;
  if (opens++ < drawn("pool", 0, "failing_opens")) {
    s->phase = CLOSED;
    aloft_pool_open_failed(home, s - slots);
    return;
  }
  s->phase = OPEN;
  if (aloft_pool_opened(home, s - slots, s) != 0) s->phase = CLOSED;
}

static void closed(void *context) {
  slot *s = context;
  s->phase = CLOSED;
  aloft_pool_closed(home, s - slots);
}

static void checked(void *context) {
  slot *s = context;
  int period = drawn("pool", 0, "failing_check");
  atomic_compare_exchange_strong(&s->phase, &(phase){CHECKING}, OPEN);
  aloft_pool_checked(home, s - slots, period == 0 || ++checks % period != 0);
}

static void on_open(aloft_pool *pool, uint32_t index, uint32_t upstream UNUSED, void *_ UNUSED) {
  home = pool;
  after_ms(drawn("pool", 0, "open_ms"), opened, enter(index, "on_open", CLOSED, OPENING));
}

static void on_close(aloft_pool *pool UNUSED, uint32_t index, void *resource, void *_ UNUSED) {
  slot *s = enter(index, "on_close", OPEN, CLOSING);
  if (resource != s) note_wrong("on_close with another slot's resource");
  after_ms(drawn("pool", 0, "close_ms"), closed, s);
}

static void on_check(aloft_pool *pool UNUSED, uint32_t index, void *it UNUSED, void *_ UNUSED) {
  after_ms(drawn("pool", 0, "check_ms"), checked, enter(index, "on_check", OPEN, CHECKING));
}

static void on_drained(void *_ UNUSED) { is_drained = true; }

aloft_pool *slots_start(void) {
  NEW(aloft_pool_options, options, .size = drawn("pool", 0, "size"),
      .size_min = drawn("pool", 0, "size_min"), .overflow = drawn("pool", 0, "overflow"));
  NEW(aloft_pool_callbacks, callbacks, .on_open = on_open, .on_close = on_close,
      .on_check = drawn("pool", 0, "has_check") ? on_check : NULL, .on_drained = on_drained);
  aloft_pool *pool;
  MUST(aloft_pool_create(runtime, 0, &options, &callbacks, NULL, &pool));
  return pool;
}

void slots_borrow(void *resource) {
  slot *s = resource;
  phase found = s->phase;
  if (found != OPEN) note_wrong("borrowers get a resource that is %s", phase_names[found]);
  if (s->borrowers++ > 0) note_wrong("borrowers get a resource that is lent");
}

void slots_give_back(void *resource) { ((slot *)resource)->borrowers--; }

void slots_note(void) {
  int open = 0;
  for (slot *s = slots; s < slots + SLOTS_MAX; s++) open += s->phase == OPEN;
  note_lost(open, "calls of on_close for open resources");
}
