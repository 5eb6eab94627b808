// The plainest pool for threads: free resources in an array, a mutex, and a condition to wait for.
//
// Says `ready` and answers each line `pool POOLS SIZE CALLERS CYCLES STREAK` with `did`, then names
// of figures and their values. Callers take turns on two threads, as Aloft's do; a thread comes by
// all pools, STREAK cycles each.
#include "peer.h"

enum { SIZE_MAX_ = 64, THREADS_MAX = 2 };

typedef struct resource {
  uint64_t uses;
} resource;

typedef struct pool {
  pthread_mutex_t mutex;
  pthread_cond_t returned;
  unsigned free, size;
  resource *resources[SIZE_MAX_];
} __attribute__((aligned(128))) pool;

static resource *pool_lease(pool *pool) {
  pthread_mutex_lock(&pool->mutex);
  while (pool->free == 0) pthread_cond_wait(&pool->returned, &pool->mutex);
  resource *leased = pool->resources[--pool->free];
  pthread_mutex_unlock(&pool->mutex);
  return leased;
}

static void pool_return(pool *pool, resource *leased) {
  pthread_mutex_lock(&pool->mutex);
  pool->resources[pool->free++] = leased;
  pthread_mutex_unlock(&pool->mutex);
  pthread_cond_signal(&pool->returned);
}

typedef struct caller {
  pool *pools;
  unsigned count, first;
  uint64_t cycles, streak;
} caller;

static void *take_turns(void *context) {
  caller *self = context;
  unsigned at = self->first;
  for (uint64_t left = self->cycles; left > 0;) {
    uint64_t slice = left < self->streak ? left : self->streak;
    pool *pool = &self->pools[at];
    for (uint64_t cycle = 0; cycle < slice; cycle++) {
      resource *leased = pool_lease(pool);
      leased->uses++;
      pool_return(pool, leased);
    }
    left -= slice;
    if (++at == self->count) at = 0;
  }
  return NULL;
}

static void measure(unsigned count, unsigned size, unsigned callers, uint64_t cycles,
                    unsigned streak) {
  pool *pools = aligned_alloc(128, count * sizeof *pools);
  resource *resources = calloc((size_t)count * size, sizeof *resources);
  if (!pools || !resources) peer_fail("no memory");
  for (unsigned i = 0; i < count; i++) {
    pthread_mutex_init(&pools[i].mutex, NULL);
    pthread_cond_init(&pools[i].returned, NULL);
    pools[i].free = pools[i].size = size;
    for (unsigned j = 0; j < size; j++) pools[i].resources[j] = &resources[i * size + j];
  }
  unsigned threads = callers < THREADS_MAX ? callers : THREADS_MAX;
  caller team[THREADS_MAX];
  pthread_t handles[THREADS_MAX];
  uint64_t begin = peer_now();
  for (unsigned i = 0; i < threads; i++) {
    team[i] = (caller){pools, count, i * count / threads, cycles / threads, streak};
    if (pthread_create(&handles[i], NULL, take_turns, &team[i])) peer_fail("no thread");
  }
  for (unsigned i = 0; i < threads; i++) pthread_join(handles[i], NULL);
  uint64_t taken = peer_now() - begin, done = cycles / threads * threads, uses = 0;
  for (size_t i = 0; i < (size_t)count * size; i++) uses += resources[i].uses;
  printf("did cycles_per_s %.0f lost %lld\n", (double)done * 1e9 / (double)taken,
         (long long)(done - uses));
  free(resources);
  free(pools);
}

int main(void) {
  char line[128];
  puts("ready");
  fflush(stdout);
  while (fgets(line, sizeof line, stdin)) {
    unsigned pools, size, callers, streak;
    unsigned long long cycles;
    if (sscanf(line, "pool %u %u %u %llu %u", &pools, &size, &callers, &cycles, &streak) != 5
        || !pools || !callers || !streak || size < 1 || size > SIZE_MAX_)
      peer_fail("wants pool POOLS SIZE CALLERS CYCLES STREAK");
    measure(pools, size, callers, cycles, streak);
    fflush(stdout);
  }
  return 0;
}
