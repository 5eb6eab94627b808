// What the peers in C share: the clock, processors, a random order and a hash of names.
#ifndef PEER_H
#define PEER_H

#include <pthread.h>
#include <sched.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define PEER_INLINE static inline __attribute__((always_inline))

// The clock is read once in a slice of operations.
enum { PEER_SLICE = 4096 };

static inline uint64_t peer_now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return (uint64_t)time.tv_sec * 1000000000u + (uint64_t)time.tv_nsec;
}

static inline void peer_pin(int core) {
  cpu_set_t set;
  CPU_ZERO(&set);
  CPU_SET((size_t)core, &set);
  pthread_setaffinity_np(pthread_self(), sizeof set, &set);
}

static inline void peer_fail(const char *what) {
  fprintf(stderr, "peer: %s\n", what);
  exit(1);
}

// A random order (Knuth's linear congruence) that costs one multiplication and no memory.
typedef struct peer_order {
  uint64_t state;
} peer_order;

PEER_INLINE uint64_t peer_next(peer_order *order, uint64_t count) {
  order->state = order->state * 6364136223846793005u + 1442695040888963407u;
  return ((order->state >> 32) * count) >> 32;
}

// Hashes for tables that want one from their user: 128-bit products, folded (as wyhash, Wang 2019).
PEER_INLINE uint64_t peer_fold(uint64_t a, uint64_t b) {
  unsigned __int128 product = (unsigned __int128)a * b;
  return (uint64_t)product ^ (uint64_t)(product >> 64);
}

PEER_INLINE uint64_t peer_hash_name(const uint8_t *bytes, size_t length) {
  uint64_t hash = length ^ 0x8ebc6af09c88c6e3u, a, b;
  size_t at = 0;
  for (; at + 16 < length; at += 16) {
    memcpy(&a, bytes + at, 8);
    memcpy(&b, bytes + at + 8, 8);
    hash = peer_fold(a ^ 0xa0761d6478bd642fu, b ^ hash);
  }
  memcpy(&a, bytes + length - 16, 8);
  memcpy(&b, bytes + length - 8, 8);
  return peer_fold(a ^ 0xe7037ed1a0b428dbu, b ^ hash);
}

#endif
