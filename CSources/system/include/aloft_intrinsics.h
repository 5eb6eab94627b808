// What the hot path needs and Swift lacks: prefetches, thread-local variables, vector loads of
// shared memory, CRC instructions, a validator of UTF-8, hints for ThreadSanitizer.
#ifndef ALOFT_INTRINSICS_H
#define ALOFT_INTRINSICS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

// Addresses of what the calling thread works with; 0 for none.
typedef struct aloft__thread_state {
  uintptr_t event_loop;
  uintptr_t message_pool;
  uintptr_t lane_seats;
  uintptr_t lending_loop;
} aloft__thread_state;

// In the default model: initial-exec could keep the library from being loaded by dlopen. In a
// program the linker makes it an offset from the thread's register anyway.
extern _Thread_local aloft__thread_state aloft__thread;

// Numbers, not a pointer to the struct: a forked child uses them, where Swift must not instantiate
// a generic type, because that takes a lock.
static inline uintptr_t aloft__event_loop(void) { return aloft__thread.event_loop; }
static inline void aloft__set_event_loop(uintptr_t loop) { aloft__thread.event_loop = loop; }
static inline uintptr_t aloft__message_pool(void) { return aloft__thread.message_pool; }
static inline void aloft__set_message_pool(uintptr_t pool) { aloft__thread.message_pool = pool; }
static inline uintptr_t aloft__lane_seats(void) { return aloft__thread.lane_seats; }
static inline void aloft__set_lane_seats(uintptr_t seats) { aloft__thread.lane_seats = seats; }
static inline uintptr_t aloft__lending_loop(void) { return aloft__thread.lending_loop; }
static inline void aloft__set_lending_loop(uintptr_t loop) { aloft__thread.lending_loop = loop; }

// Keeps the compiler from moving memory accesses across it, and emits no instruction.
static inline void aloft__compiler_fence(void) { __atomic_signal_fence(__ATOMIC_SEQ_CST); }

static inline uintptr_t aloft__thread_pointer(void) {
  return (uintptr_t)__builtin_thread_pointer();
}

// Sets the calling thread's name, which top and debuggers show. The kernel keeps 15 bytes of it.
void aloft__thread_set_name(const char *name);

// The kernel's number of the calling thread, which debuggers call its LWP.
int aloft__thread_id(void);

// Weak, because Swift compiles this header without the sanitizer's flags.
void __tsan_acquire(void *address) __attribute__((weak));
static inline bool aloft__has_thread_sanitizer(void) { return __tsan_acquire != 0; }
static inline void aloft__sanitizer_acquire(uintptr_t address) { __tsan_acquire((void *)address); }

#ifdef __clang__
// The address of Swift's task that runs on the calling thread; 0 for none.
static inline uintptr_t aloft__current_task(void) {
  extern __attribute__((swiftcall)) void *swift_task_getCurrent(void);
  return (uintptr_t)swift_task_getCurrent();
}

// The address of the default actor whose calls a job of Swift's runs; 0 for any other job. The
// function, the kind and a job's size are part of Swift's ABI. The actor follows the job.
static inline uintptr_t aloft__job_actor(uintptr_t job) {
  extern __attribute__((swiftcall)) size_t swift_task_getJobFlags(void *);
  enum { kind_mask = 0xff, default_actor_kind = 193, job_words = 8 };
  if ((swift_task_getJobFlags((void *)job) & kind_mask) != default_actor_kind) return 0;
  return ((const uintptr_t *)job)[job_words];
}

// Swift's Task.isCancelled without its three locked instructions: two count a reference to the
// task, and one loads its whole status. Swift 6.3 has the flag at this place on 64-bit systems.
static inline bool aloft__task_is_cancelled(void) {
  enum { status_offset = 96, cancelled_flag = 0x100 };
  const char *task = (const char *)aloft__current_task();
  if (task == 0) return false;
  const uint32_t *flags = (const uint32_t *)(task + status_offset);
  return (__atomic_load_n(flags, __ATOMIC_RELAXED) & cancelled_flag) != 0;
}
#endif

// Unlike a load, a prefetch doesn't hold up the instructions behind it, and its address needn't be
// valid.
static inline void aloft__prefetch(uintptr_t address) { __builtin_prefetch((const void *)address); }

// Also takes the line from the other cores' caches.
static inline void aloft__prefetch_for_writing(uintptr_t address) {
#ifdef __x86_64__
  // Compilers emit it only for certain processors. The others take it for a no-op.
  __asm__ volatile("prefetchw (%0)" : : "r"(address));
#else
  __builtin_prefetch((const void *)address, 1);
#endif
}

// Continues the CRC-32C `sum` over the bytes. Returns false, and leaves it as it is, on a processor
// that has no instruction for it.
bool aloft__crc32c(uint32_t *sum, const void *bytes, size_t count);

// The length of a prefix that consists of whole, valid UTF-8 characters. It ends at most 132 bytes
// before the first error or the end, so the caller has to validate the rest.
size_t aloft__utf8_prefix(const void *bytes, size_t count);

// The same without the instructions that only some processors have.
size_t aloft__utf8_prefix_portable(const void *bytes, size_t count);

#ifdef __x86_64__
// Bit n is set if the low half of word n is `value`, for six words. Other threads may write them:
// the processor reads each half whole, as a relaxed load does, which the sanitizer doesn't know.
__attribute__((no_sanitize("thread")))
static inline uintptr_t aloft__match_low_halves(const void *words, uint32_t value) {
  typedef uint32_t halves __attribute__((vector_size(16), aligned(8), may_alias));
  typedef float lanes __attribute__((vector_size(16)));
  const volatile halves *pairs = (const volatile halves *)words;
  halves a = pairs[0], b = pairs[1], c = pairs[2];
  int first = __builtin_ia32_movmskps((lanes)(__builtin_shufflevector(a, b, 0, 2, 4, 6) == value));
  int last = __builtin_ia32_movmskps((lanes)(__builtin_shufflevector(c, c, 0, 2, 0, 2) == value));
  return (uintptr_t)(first | last << 4) & 0x3f;
}
#endif

#endif
