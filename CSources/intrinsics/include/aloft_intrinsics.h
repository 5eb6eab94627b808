// What the hot path needs and Swift lacks: prefetches, and thread-local variables.
#ifndef ALOFT_INTRINSICS_H
#define ALOFT_INTRINSICS_H

#include <stdint.h>

// Addresses of what the calling thread works with; 0 for none.
typedef struct aloft__thread_state {
  uintptr_t event_loop;
  uintptr_t message_pool;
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

#endif
