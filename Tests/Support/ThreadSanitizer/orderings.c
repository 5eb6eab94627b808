// Shows ThreadSanitizer two orderings that Swift's libraries make, which aren't compiled for it.
// script/sanitize links this file into every program of that build, and into no other. Each
// function takes the place of the library's own, and calls it. SanitizerTwinTests proves that
// correct code is not reported with them, and that a race beside them is.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#define SWIFT_CALL __attribute__((swiftcall))
#define SWIFT_SELF __attribute__((swift_context))

// Methods of Synchronization._MutexHandle.
#define LOCK_SLOW "$s15Synchronization12_MutexHandleV9_lockSlowyys6UInt32VF"
#define TRY_LOCK_SLOW "$s15Synchronization12_MutexHandleV12_tryLockSlowSbyF"
#define UNLOCK_SLOW "$s15Synchronization12_MutexHandleV11_unlockSlowyyF"

void __tsan_acquire(void *address);
void __tsan_release(void *address);

SWIFT_CALL void lock_slow(uint32_t thread_id, SWIFT_SELF void *mutex) __asm__(LOCK_SLOW);
SWIFT_CALL bool try_lock_slow(SWIFT_SELF void *mutex) __asm__(TRY_LOCK_SLOW);
SWIFT_CALL void unlock_slow(SWIFT_SELF void *mutex) __asm__(UNLOCK_SLOW);
SWIFT_CALL void swift_task_dealloc(void *memory);
SWIFT_CALL void *swift_task_getCurrent(void) __attribute__((weak));

// The library's own function, looked up at the first call: a program that never calls it need not
// have loaded its library.
static void *original(void **cache, const char *name) {
  void *function = __atomic_load_n(cache, __ATOMIC_RELAXED);
  if (function != NULL) return function;
  function = dlsym(RTLD_NEXT, name);
  if (function == NULL) {
    fprintf(stderr, "orderings.c: Swift's libraries have no %s\n", name);
    abort();
  }
  __atomic_store_n(cache, function, __ATOMIC_RELAXED);
  return function;
}

// An uncontended Mutex is an inlined compare-and-swap on the handle, which the sanitizer sees. A
// contended one is handed on by the library and the kernel, so the same address is released and
// acquired here.

SWIFT_CALL void lock_slow(uint32_t thread_id, SWIFT_SELF void *mutex) {
  static void *cache;
  __typeof__(lock_slow) *lock = original(&cache, LOCK_SLOW);
  lock(thread_id, mutex);
  __tsan_acquire(mutex);
}

SWIFT_CALL bool try_lock_slow(SWIFT_SELF void *mutex) {
  static void *cache;
  __typeof__(try_lock_slow) *try_lock = original(&cache, TRY_LOCK_SLOW);
  bool is_locked = try_lock(mutex);
  if (is_locked) __tsan_acquire(mutex);
  return is_locked;
}

SWIFT_CALL void unlock_slow(SWIFT_SELF void *mutex) {
  static void *cache;
  __typeof__(unlock_slow) *unlock = original(&cache, UNLOCK_SLOW);
  __tsan_release(mutex);
  unlock(mutex);
}

// The runtime releases a task's address whenever its continuation is resumed, but acquires it only
// if the task had suspended by then. The first thing that a caller does after any asynchronous call
// is to free that call's frame, so the missing acquire is made here. It orders the task after
// those who have resumed or enqueued it, and after nobody else.
SWIFT_CALL void swift_task_dealloc(void *memory) {
  static void *cache;
  __typeof__(swift_task_dealloc) *dealloc = original(&cache, "swift_task_dealloc");
  void *task = swift_task_getCurrent();
  if (task != NULL) __tsan_acquire(task);
  dealloc(memory);
}
