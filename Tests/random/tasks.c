// Numbered tasks for a loop, some of which keep it from its inbox for a moment.
#include "random.h"

typedef struct series {
  dice dice;
  uint32_t loop, count, sent;
  atomic_uint done;
} series;

typedef struct task {
  series *series;
  uint32_t number;
  promise *promise;
} task;

static void run_task(int status, void *context) {
  task *t = context;
  promise_keep(t->promise);
  if (status != 0) return;
  REQUIRE(OWNER, aloft_loop_index(world.runtime) == (int)t->series->loop,
          "a task runs on another loop than its own");
  REQUIRE(ORDER, t->number == t->series->done, "task %u of a sender ran in place of %u", t->number,
          t->series->done);
  t->series->done++;
}

static step execute_next(void *context) {
  series *s = context;
  if (s->sent == s->count) return FINISHED;
  task *t = zeroed(sizeof *t);
  *t = (task){s, s->sent, promise_new("the task of aloft_execute", NULL)};
  int code = aloft_execute(world.runtime, s->loop, run_task, t);
  if (code != 0) {
    promise_keep(t->promise);
    free(t);
    return code == ALOFT_EAGAIN ? BLOCKED : FINISHED;
  }
  if (one_in(&s->dice, 100)) stall(s->loop, 5);
  s->sent++;
  return STEPPED;
}

void mix_tasks(dice *d) {
  series *s = zeroed(sizeof *s);
  s->dice = split(d);
  s->loop = below(d, world.loops);
  s->count = ONE_OF(d, 100, 2000);
  drive(any_driver(d), execute_next, s, "a sender of tasks");
  AWAIT(ENDS, s->done == s->count, "%u of %u tasks ran", s->done, s->count);
}
