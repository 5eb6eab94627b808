// What clients of sessions and their servers say to each other.
#ifndef BENCH_CLIENTS_WIRE_H
#define BENCH_CLIENTS_WIRE_H

#include "include/bench_clients.h"

enum ask_kind { ASK_CREATE = 1, ASK_RESUME = 2, ASK_READ = 3, ASK_UPDATE = 4 };
enum answer_code { ANSWER_DONE, ANSWER_REFUSED, ANSWER_UNCERTAIN, ANSWER_GONE };

// Behind four bytes of length, big-endian, in both directions. Then comes a state, or when a
// session was made or is to be resumed, its name. Both ends are on one machine, so numbers are as
// they lie in memory.
struct wire {
  uint8_t kind;
  uint8_t code;
  uint16_t unused;
  uint32_t owner;   // in answers: the number of the node that serves the session
  uint64_t number;  // of a write
};

enum {
  FRAME_HEAD = 4,
  FRAME_MAX = FRAME_HEAD + sizeof(struct wire) + BENCH_STATE_MAX,
  NAME_BYTES = 32,  // of a session, as the cluster names it to the world outside
};

#endif
