// Replaces the shim where it can't be compiled, because libraft 0.15 is missing.
#include "internal.h"

#ifdef ALOFT__RAFT_IS_BUILT
bool aloft__raft_is_built(void) { return true; }
#else
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

bool aloft__raft_is_built(void) { return false; }

int aloft__raft_open(
    aloft__raft **out, const aloft__raft_options *options, const char *directory,
    aloft__raft_wake wake, void *context, char text[ALOFT__RAFT_TEXT]) {
  (void)out, (void)options, (void)directory, (void)wake, (void)context;
  snprintf(
      text, ALOFT__RAFT_TEXT,
      "This build has no libraft: let all nodes of the cluster keep their log with the engine aloft"
      " (--log-engine aloft).");
  return -ENOTSUP;
}

// Nothing else is called, because no log was opened; but programs refer to all functions. Only the
// names matter here.
#define NEVER_CALLED(name) \
  void never_called_##name(void) __asm__("aloft__raft_" #name); \
  void never_called_##name(void) { abort(); }

NEVER_CALLED(barrier)
NEVER_CALLED(change)
NEVER_CALLED(check_message)
NEVER_CALLED(feign_stall)
NEVER_CALLED(free)
NEVER_CALLED(give_back)
NEVER_CALLED(hold_appends)
NEVER_CALLED(hold_snapshots)
NEVER_CALLED(image_add)
NEVER_CALLED(image_begin)
NEVER_CALLED(image_drop)
NEVER_CALLED(inject)
NEVER_CALLED(lag)
NEVER_CALLED(lost)
NEVER_CALLED(propose)
NEVER_CALLED(propose_essential)
NEVER_CALLED(reach)
NEVER_CALLED(read_health)
NEVER_CALLED(read_statistics)
NEVER_CALLED(receive)
NEVER_CALLED(remove_guards)
NEVER_CALLED(snapshot)
NEVER_CALLED(snapshot_image)
NEVER_CALLED(stop)
NEVER_CALLED(take)
NEVER_CALLED(tolerate)
NEVER_CALLED(transfer)
#endif
