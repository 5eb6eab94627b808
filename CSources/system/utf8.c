// Validation of UTF-8 (RFC 3629) with the compiler's portable vectors. They become SSE2 or NEON
// instructions, and AVX2 instructions in a second copy for the processors that have those.
#include <string.h>

#include "aloft_intrinsics.h"

typedef int8_t lanes __attribute__((vector_size(32)));
typedef uint8_t unsigned_lanes __attribute__((vector_size(32)));
typedef uint64_t words __attribute__((vector_size(32)));

enum { LANE_COUNT = sizeof(lanes), BLOCK_BYTES = 4 * LANE_COUNT, LOOK_BEHIND = 3 };

#define INLINE static inline __attribute__((always_inline))

// Vectors are passed by address, because their calling convention differs between the two copies.
INLINE bool has_top_bit(const lanes *vector) {
  words all = (words)*vector;
  return ((all[0] | all[1] | all[2] | all[3]) & 0x8080808080808080u) != 0;
}

// Sets the top bit of each lane whose byte may not follow the three bytes before it.
INLINE void add_errors(lanes *errors, const uint8_t *bytes) {
  lanes byte;
  unsigned_lanes last, second, third;
  memcpy(&byte, bytes, LANE_COUNT);
  memcpy(&last, bytes - 1, LANE_COUNT);
  memcpy(&second, bytes - 2, LANE_COUNT);
  memcpy(&third, bytes - 3, LANE_COUNT);
  lanes must_continue = (last >= 0xC0) | (second >= 0xE0) | (third >= 0xF0);
  lanes is_never_used = (((unsigned_lanes)byte & 0xFE) == 0xC0) | ((unsigned_lanes)byte >= 0xF5);
  // As signed numbers, the continuation bytes 0x80 to 0xBF are the lowest.
  lanes continues = byte < (int8_t)-0x40;
  // After 0xE0 and 0xF0, a low byte is an overlong form. After 0xED a high byte is a surrogate, and
  // after 0xF4 it is beyond U+10FFFF.
  unsigned_lanes wrong_lead_of_three = ((unsigned_lanes)(byte < (int8_t)-0x60) & 0x0D) ^ 0xED;
  unsigned_lanes wrong_lead_of_four = ((unsigned_lanes)(byte < (int8_t)-0x70) & 0x04) ^ 0xF4;
  *errors |= (must_continue ^ continues) | is_never_used | (last == wrong_lead_of_three) |
             (last == wrong_lead_of_four);
}

// The three bytes before the block must be readable.
INLINE bool is_valid_block(const uint8_t *block) {
  lanes part, all, errors = {0};
  memcpy(&all, block - LOOK_BEHIND, LANE_COUNT);
  for (int offset = 0; offset < BLOCK_BYTES; offset += LANE_COUNT) {
    memcpy(&part, block + offset, LANE_COUNT);
    all |= part;
  }
  if (!has_top_bit(&all)) return true;
  for (int offset = 0; offset < BLOCK_BYTES; offset += LANE_COUNT) {
    add_errors(&errors, block + offset);
  }
  return !has_top_bit(&errors);
}

INLINE size_t valid_prefix(const uint8_t *bytes, size_t count) {
  if (count < BLOCK_BYTES) return 0;
  uint8_t first[LOOK_BEHIND + BLOCK_BYTES] = {0};
  memcpy(first + LOOK_BEHIND, bytes, BLOCK_BYTES);
  if (!is_valid_block(first + LOOK_BEHIND)) return 0;
  size_t end = BLOCK_BYTES;
  while (count - end >= BLOCK_BYTES && is_valid_block(bytes + end)) end += BLOCK_BYTES;
  // The last character may continue in the next block, so it doesn't count.
  do end--;
  while ((bytes[end] & 0xC0) == 0x80);
  return end;
}

size_t aloft__utf8_prefix_portable(const void *bytes, size_t count) {
  return valid_prefix(bytes, count);
}

#ifdef __x86_64__
#include <cpuid.h>
#include <stdatomic.h>

// The kernel must also save the 256-bit registers, which bits 1 and 2 of XCR0 show.
static bool ask_for_avx2(void) {
  unsigned a, b, c, d;
  if (!__get_cpuid(1, &a, &b, &c, &d) || !(c & bit_OSXSAVE)) return false;
  __asm__("xgetbv" : "=a"(a), "=d"(d) : "c"(0));
  return (a & 6) == 6 && __get_cpuid_count(7, 0, &a, &b, &c, &d) && (b & bit_AVX2);
}

// The processor is asked once, because a hypervisor traps CPUID.
static bool has_avx2(void) {
  enum { UNKNOWN, ABSENT, PRESENT };
  static atomic_int known = UNKNOWN;
  int answer = atomic_load_explicit(&known, memory_order_relaxed);
  if (answer == UNKNOWN) {
    answer = ask_for_avx2() ? PRESENT : ABSENT;
    atomic_store_explicit(&known, answer, memory_order_relaxed);
  }
  return answer == PRESENT;
}

__attribute__((target("avx2"))) static size_t valid_prefix_avx2(const void *bytes, size_t count) {
  return valid_prefix(bytes, count);
}
#endif

size_t aloft__utf8_prefix(const void *bytes, size_t count) {
#ifdef __x86_64__
  if (has_avx2()) return valid_prefix_avx2(bytes, count);
#endif
  return aloft__utf8_prefix_portable(bytes, count);
}
