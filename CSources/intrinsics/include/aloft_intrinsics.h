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

static inline aloft__thread_state *aloft__this_thread(void) { return &aloft__thread; }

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
