// The two entry points of Swift's runtime behind withTaskCancellationHandler. They are part of its
// ABI, because that function is compiled into programs for older systems, but Swift code may not
// name them. The callers are Suspension.swift and OtherWriters.swift in Sources/Runtime/Aloft.
#include <stdbool.h>
#include <stddef.h>

#define SWIFTCALL __attribute__((swiftcall))

SWIFTCALL void *swift_task_addCancellationHandler(void *function, void *context);
SWIFTCALL void swift_task_removeCancellationHandler(void *record);

#ifndef ALOFT_PUBLIC_TASK_API
SWIFTCALL void *aloft__add_cancellation_handler(void *function, void *context) {
  return swift_task_addCancellationHandler(function, context);
}

SWIFTCALL void aloft__remove_cancellation_handler(void *record) {
  swift_task_removeCancellationHandler(record);
}
#endif

// An entry in a task's list of status records. Only the task itself adds and removes those that
// are older than its newest one. Records of other kinds than these two end before `first_child`.
enum { kind_mask = 0xff, async_let_kind = 1, task_group_kind = 2 };
struct status_record {
  size_t flags;
  const struct status_record *older;
  void *first_child;
};

static SWIFTCALL void ignore_cancellation(void) {}

// Whether the calling task is within the scope of an `async let`, or has a task group with tasks.
// Swift has no public call for that. A cancellation handler's record leads to the older records.
SWIFTCALL bool aloft__has_child_tasks(void) {
  struct status_record *newest =
      swift_task_addCancellationHandler((void *)ignore_cancellation, NULL);
  if (newest == NULL) return true;
  bool has_children = false;
  for (const struct status_record *at = newest->older; at && !has_children; at = at->older) {
    size_t kind = at->flags & kind_mask;
    has_children = kind == async_let_kind ||
                   (kind == task_group_kind && __atomic_load_n(&at->first_child, __ATOMIC_RELAXED));
  }
  swift_task_removeCancellationHandler(newest);
  return has_children;
}
