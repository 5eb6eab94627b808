// Hints to the processor's caches, which Swift lacks. Unlike a load, a hint doesn't hold up the
// instructions behind it, and its address needn't be valid.
#ifndef ALOFT_CACHE_H
#define ALOFT_CACHE_H

#include <stdint.h>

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
