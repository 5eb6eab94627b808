// The two entry points of Swift's runtime behind withTaskCancellationHandler. They are part of its
// ABI, because that function is compiled into programs for older systems, but Swift code may not
// name them. Sources/Runtime/Aloft/Suspension.swift is the only caller.
#ifndef ALOFT_PUBLIC_TASK_API
#define SWIFTCALL __attribute__((swiftcall))

SWIFTCALL void *swift_task_addCancellationHandler(void *function, void *context);
SWIFTCALL void swift_task_removeCancellationHandler(void *record);

SWIFTCALL void *aloft__add_cancellation_handler(void *function, void *context) {
  return swift_task_addCancellationHandler(function, context);
}

SWIFTCALL void aloft__remove_cancellation_handler(void *record) {
  swift_task_removeCancellationHandler(record);
}
#endif
