// The cookies and states of the part `logins`, which Benchmarks/login-server has, too.
#ifndef PEER_LOGINS_H
#define PEER_LOGINS_H

#include "peer_writers.h"

// A cookie is a session's ID, followed by its user's name.
enum { ID_BYTES = 32, USER_BYTES = 10, COOKIE_BYTES = ID_BYTES + USER_BYTES, STATE_BYTES = 200 };

// The user's name, and spaces. An update adds one to the last byte.
static inline void login_state(char state[STATE_BYTES], const char *user) {
  memset(mempcpy(state, user, USER_BYTES), ' ', STATE_BYTES - USER_BYTES);
}

#endif
