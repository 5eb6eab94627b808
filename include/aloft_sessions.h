// Sessions of a cluster, for a node's own program and for clients.
//
// These functions are in libaloft_node. aloft_node.h includes this header, and its head explains
// how to read the comments.
//
// A *session* outlives a connection, a process and a machine: a state, an outbox of numbered events
// and an ID that can't be guessed, kept in PostgreSQL or by all nodes of a cluster. Each is served
// by one node; when that dies, another one takes it over with everything that was acknowledged. Any
// node accepts requests for any session.
//
// An `aloft_sessions` gives access to them, as one principal: for a node's own program
// (aloft_node_sessions), or for a client outside of the cluster, which switches to another node
// when it loses its own (aloft_client_connect). The functions are the same for both.
//
// Each takes a session's ID as text, a string of 32 characters, and reports its result to `done`:
//   done     called exactly once when 0 was returned, on the loop of the node or the client, not
//            from within the call, with the result; or NULL
//   context  kept for `done`
// With `timeout_ms` 0 in the options, requests wait 10,000 ms. Nodes may die meanwhile: a write
// carries a unique key, and is repeated with it, so that it takes effect once.
// Thread: any. Bytes are copied.
// Errors of each: ALOFT_EINVAL, ALOFT_EAGAIN (the loop's inbox is full), ALOFT_ESHUTDOWN.
// `done` gets one of these:
//   0                   done
//   ALOFT_ENOENT        there is no such session, or the ID is invalid
//   ALOFT_ECLOSED       the session is closed, or has expired
//   ALOFT_ESTALE        another write came first: `version` is the present one
//   ALOFT_EACCES        it belongs to another principal
//   ALOFT_ENAMETAKEN    a session with that name exists
//   ALOFT_ELIMIT        a limit of the session's, the principal's or the cluster's: `number`
//   ALOFT_EINVAL        not possible in the session's present state
//   ALOFT_EREFUSED      only `number` nodes vote, too few for the durability
//   ALOFT_EFULL         too many writes are waiting; certainly not done
//   ALOFT_ENODE         no node could answer in time; certainly not done
//   ALOFT_EUNDECIDED    no node answered in time; it may be done now or later
//   ALOFT_ESHUTDOWN     the node, the client or the runtime has ended; on any thread
#ifndef ALOFT_SESSIONS_H
#define ALOFT_SESSIONS_H

#include "aloft_node.h"

#ifdef __cplusplus
extern "C" {
#endif

// The size of a session's ID as text, with its NUL byte.
#define ALOFT_SESSION_ID_SIZE 33

// Access to the sessions: a pointer, valid until aloft_sessions_destroy.
typedef struct aloft_sessions aloft_sessions;

// What an acknowledged write survives.
enum {
  // The loss of any minority of nodes. Needs three nodes that may vote, because of two only one
  // does. On PostgreSQL, the loss of the primary: needs a synchronous standby.
  ALOFT_DURABILITY_REPLICATED = 0,
  ALOFT_DURABILITY_DURABLE = 1, // the end of the process: for a cluster of one or two
  ALOFT_DURABILITY_LOCAL = 2    // nothing: it's in the memory of one node
};

// The phases of a session.
enum {
  ALOFT_PHASE_NEGOTIATING = 0,
  ALOFT_PHASE_ACTIVE = 1,
  ALOFT_PHASE_SUSPENDED = 2,
  ALOFT_PHASE_CLOSED = 3
};

// Options of a new session. A field of 0 means its default.
typedef struct aloft_session_options {
  size_t struct_size;
  uint32_t durability;        // ALOFT_DURABILITY_*
  uint32_t is_negotiating;    // it begins in ALOFT_PHASE_NEGOTIATING, not in _ACTIVE
  // It ends when it wasn't used for this long and no client is attached. Default ALOFT_NEVER.
  uint32_t idle_timeout_ms;
  uint32_t state_max;         // bytes. Default 65,536
  uint64_t lifetime_ms;       // it ends this long after its creation
  uint32_t outbox_events_max; // not acknowledged. Default 256
  uint32_t outbox_bytes_max;  // Default 65,536
  uint32_t keys_max;          // of the last writes, to detect repetitions. Default 8, at most 32
  uint32_t zero;
  uint32_t is_lifetime_firm; // lifetime_ms ends it even while clients are attached
  uint32_t reserved;
} aloft_session_options;

// A session, as returned by a function; fields that the function doesn't name are 0 and NULL. All
// of it is valid until the call returns.
typedef struct aloft_session_result {
  size_t struct_size;   // of the library
  const char *id;       // the session's ID as text
  uint64_t version;     // changes with each write of the state
  uint64_t number;      // of an event; a limit
  uint64_t first_event; // the first one in the outbox that isn't acknowledged
  uint64_t next_event;  // the number of the next event
  const void *state;
  size_t length;
  uint32_t phase; // ALOFT_PHASE_*
  uint32_t zero;
} aloft_session_result;

//   status  see above
//   result  [in] valid until the call returns; NULL on ALOFT_ESHUTDOWN
typedef void (*aloft_session_done)(int status, const aloft_session_result *result,
                                   void *context);

// ---- Access to the sessions ----

// Access for a node's own program. One thread's writes of one session take effect in order.
//   principal   the user for whom it acts, 1 to 255 bytes; NULL for a service that doesn't
//               distinguish its users
//   timeout_ms  how long each request waits; 0 means 10,000
//   sessions    [out] to be given to aloft_sessions_destroy before the node is destroyed
// Thread: any. Errors: ALOFT_EINVAL.
ALOFT_EXPORT int aloft_node_sessions(aloft_node *node, const char *principal,
                                     uint32_t timeout_ms, aloft_sessions **sessions);

// The same for the event loop with the index `loop`: all callbacks are called there, in place of
// the node's. A server makes one for each loop. At a session's owner, aloft_session_get needs no
// other thread once the session is attached or has been read, if its state has at most 64 KiB.
// Nor does it at the one node that is attached, while the owner lends it a copy.
// Other requests, and all for local sessions, go to the node's loop (ALOFT_ENODE after its end).
// Thread: any. Errors: ALOFT_EINVAL, ALOFT_ENOENT (no such loop).
ALOFT_EXPORT int aloft_node_sessions_on(aloft_node *node, uint32_t loop, const char *principal,
                                        uint32_t timeout_ms, aloft_sessions **sessions);

// The states of a client.
enum {
  ALOFT_CLIENT_CONNECTED = 1, // `node` is the number of the node
  ALOFT_CLIENT_RESUMING = 2,  // the connection was lost: requests wait, and are repeated
  ALOFT_CLIENT_FAILED = 3     // for good: `reason` says why. Requests fail
};

typedef struct aloft_client_state {
  size_t struct_size; // of the library
  uint32_t kind;      // ALOFT_CLIENT_*; later versions may add some
  uint32_t node;
  const char *reason; // valid until the call returns
} aloft_client_state;

typedef struct aloft_client_options {
  size_t struct_size;
  // Addresses at which nodes listen for clients (aloft_node_options.session_listen). One is enough;
  // with several, the client switches when a node dies. A host may be a name: all addresses that it
  // resolves to are tried, and it is resolved again when a connection is lost. No default.
  const char *const *addresses; // [in]
  // The client's credential: see aloft_client_token. No default.
  const char *token; // [in]
  // PEM of the authorities that issue the nodes' certificates. Default NULL: plain text, on
  // loopback only.
  const char *authorities; // [in]
  // Called for each change of state, on the client's loop; or NULL.
  void (*on_state)(const aloft_client_state *state, void *context);
  void *context; // kept for on_state, until aloft_sessions_destroy has returned
  uint32_t addresses_count;
  uint32_t loop;        // index of its event loop. Default 0
  uint32_t timeout_ms;  // how long each request waits. Default 10,000
  uint32_t silence_ms;  // a node silent for this long is left. 250 at least, default 2,000
  uint32_t flags;       // ALOFT_PLAINTEXT_OFF_LOOPBACK or 0
  uint32_t zero;
} aloft_client_options;

// Creates a client of a cluster, which connects in the background. on_state reports when it is
// connected; earlier requests wait for that. A client's writes of one session take effect in order.
//   options   [in]
//   sessions  [out] to be given to aloft_sessions_destroy before the runtime is destroyed
// Thread: the loop of options.loop, or one that is no event loop's, which it blocks until the loop
// has processed it.
// Errors: ALOFT_EINVAL (an option, an address, the token), ALOFT_ENOENT (no such loop),
// ALOFT_ESHUTDOWN, ALOFT_EWRONGTHREAD.
ALOFT_EXPORT int aloft_client_connect(aloft_runtime *runtime,
                                      const aloft_client_options *options,
                                      aloft_sessions **sessions);

// Ends the access: waiting requests get ALOFT_ESHUTDOWN, ALOFT_ENODE or ALOFT_EUNDECIDED, and a
// client's connection is closed. The sessions themselves aren't changed.
//   sessions  [in] or NULL, which does nothing. Not to be used any more when 0 is returned.
// Thread: its loop, or one that is no event loop's, which it blocks until the loop has processed
// it: no callback is called once it has returned.
// Errors: ALOFT_EWRONGTHREAD.
ALOFT_EXPORT int aloft_sessions_destroy(aloft_sessions *sessions);

#define ALOFT_CLIENT_TOKEN_SIZE 640

// Makes a token that admits a client as a principal, as long as the key is one of the cluster's. A
// connection that was made with the token ends with it.
//   key        [in] of the cluster
//   principal  1 to 255 bytes
//   valid_s    seconds for which it is valid; 0 for as long as the key is
//   text       [out] `size` bytes of the caller's, at least ALOFT_CLIENT_TOKEN_SIZE for any token
// Thread: any. Errors: ALOFT_EINVAL, ALOFT_EMSGSIZE.
ALOFT_EXPORT int aloft_client_token(const aloft_node_key *key, const char *principal,
                                    uint64_t valid_s, char *text, size_t size);

// ---- Create, find, read ----

// Creates a session.
//   name     up to 255 bytes, unique in the cluster; NULL for an ID that can't be guessed
//   state    [in] `length` bytes; NULL only if `length` is 0
//   options  [in] or NULL
// The result has `id` and `version`.
// With a name this is an atomic open-or-create: of any number of callers at any nodes, one gets 0.
// The others get ALOFT_ENAMETAKEN, and a result with the `id` and `version` of that session.
ALOFT_EXPORT int aloft_session_create(aloft_sessions *sessions, const char *name,
                                      const void *state, size_t length,
                                      const aloft_session_options *options,
                                      aloft_session_done done, void *context);

// Reads the session with this name, which is created if there is none. If it exists, that takes one
// request to its owner.
//   name     1 to 255 bytes
//   state, length, options  as for aloft_session_create; they apply to a new session only
// The result is that of aloft_session_get. Its `number` is 1 for the one caller that has created
// the session, and 0 for all others. If a new session can't be read, the status is ALOFT_ECLOSED
// when it has ended already, and otherwise ALOFT_EUNDECIDED.
ALOFT_EXPORT int aloft_session_open(aloft_sessions *sessions, const char *name, const void *state,
                                    size_t length, const aloft_session_options *options,
                                    aloft_session_done done, void *context);

// The ID of the session with this name, whether or not it exists: the result has `id`. A node needs
// no request for that. A client asks its node, unless it has used the name recently.
ALOFT_EXPORT int aloft_session_find(aloft_sessions *sessions, const char *name,
                                    aloft_session_done done, void *context);

// The read shows everything that was acknowledged before.
#define ALOFT_SESSION_LATEST UINT64_MAX

// Reads a session: the result has all but `number`.
//   at_least  ALOFT_SESSION_LATEST; or a version: the node that gets the request answers by itself
//             if it has that version or a later one, and asks the session's owner otherwise. With
//             the greatest version that you ever received, you never read an older state.
ALOFT_EXPORT int aloft_session_get(aloft_sessions *sessions, const char *id, uint64_t at_least,
                                   aloft_session_done done, void *context);

// Reads as aloft_session_get with ALOFT_SESSION_LATEST does, but doesn't count as use. The result's
// `number` is the remaining lifetime in milliseconds, or 0 if the session has none.
ALOFT_EXPORT int aloft_session_peek(aloft_sessions *sessions, const char *id,
                                    aloft_session_done done, void *context);

// Lists up to 1,024 of the principal's open sessions. None is missing that was created before the
// call: unless all nodes answer in time, the request fails. Listing doesn't count as use.
//   after  NULL for the first page; then the `id` of the result before
// The result's `state` is `number` texts of ALOFT_SESSION_ID_SIZE bytes each. Its `id` is NULL on
// the last page.
ALOFT_EXPORT int aloft_session_list(aloft_sessions *sessions, const char *after,
                                    aloft_session_done done, void *context);

// ---- Write: the result has `version` ----

#define ALOFT_SESSION_ANY_VERSION UINT64_MAX

// Replaces the state.
//   expected  the version that the session must have, or ALOFT_SESSION_ANY_VERSION
//   state     [in] `length` bytes; NULL only if `length` is 0
ALOFT_EXPORT int aloft_session_put(aloft_sessions *sessions, const char *id, uint64_t expected,
                                   const void *state, size_t length, aloft_session_done done,
                                   void *context);

// Appends to the state.
ALOFT_EXPORT int aloft_session_append(aloft_sessions *sessions, const char *id, const void *data,
                                      size_t length, aloft_session_done done, void *context);

// A named field of a state that consists of fields.
typedef struct aloft_session_field {
  const char *name;  // [in] 1 to 255 bytes
  const void *value; // [in] NULL removes the field
  size_t length;
} aloft_session_field;

// Sets and removes named fields.
//   fields  [in] `count` of them, 1 to 64
ALOFT_EXPORT int aloft_session_patch(aloft_sessions *sessions, const char *id,
                                     const aloft_session_field *fields, uint32_t count,
                                     aloft_session_done done, void *context);

// Gets a field, which is valid until the call returns. Returns 0 to stop, or 1 to continue.
typedef int (*aloft_session_field_visitor)(const aloft_session_field *field, void *context);

// Calls `visit` for each field of a state that was read, before it returns.
//   state  [in] `length` bytes; NULL only if `length` is 0
// Thread: any. Errors: ALOFT_EINVAL, also for a state that isn't a list of fields.
ALOFT_EXPORT int aloft_session_for_each_field(const void *state, size_t length,
                                              aloft_session_field_visitor visit, void *context);

// Sets the idle time-out; 0 or ALOFT_NEVER for none. The idle time begins again.
ALOFT_EXPORT int aloft_session_set_idle_timeout(aloft_sessions *sessions, const char *id,
                                                uint32_t timeout_ms, aloft_session_done done,
                                                void *context);

// Makes the session end after this time from now; 0 removes its lifetime.
//   is_firm  nonzero: it ends even while clients are attached
ALOFT_EXPORT int aloft_session_set_lifetime(aloft_sessions *sessions, const char *id,
                                            uint64_t lifetime_ms, int is_firm,
                                            aloft_session_done done, void *context);

// Changes the phase: from negotiating to active, and between active and suspended.
ALOFT_EXPORT int aloft_session_set_phase(aloft_sessions *sessions, const char *id, uint32_t phase,
                                         aloft_session_done done, void *context);

// Ends the session, and deletes its data.
ALOFT_EXPORT int aloft_session_close(aloft_sessions *sessions, const char *id,
                                     aloft_session_done done, void *context);

// Marks the session as used: its idle time starts again. This is not a write: the result has no
// version.
ALOFT_EXPORT int aloft_session_touch(aloft_sessions *sessions, const char *id,
                                     aloft_session_done done, void *context);

// ---- Write with an idempotency key ----

// Replaces the state as aloft_session_put does. But if a write with this key has succeeded before,
// at any node, nothing changes, and the result is that write's. A session remembers its last
// `keys_max` keys.
//   key  1 to 255 bytes, or NULL for none
ALOFT_EXPORT int aloft_session_put_once(aloft_sessions *sessions, const char *id, const char *key,
                                        uint64_t expected, const void *state, size_t length,
                                        aloft_session_done done, void *context);

// The same for aloft_session_append.
ALOFT_EXPORT int aloft_session_append_once(aloft_sessions *sessions, const char *id,
                                           const char *key, const void *data, size_t length,
                                           aloft_session_done done, void *context);

// The same for aloft_session_patch.
ALOFT_EXPORT int aloft_session_patch_once(aloft_sessions *sessions, const char *id, const char *key,
                                          const aloft_session_field *fields, uint32_t count,
                                          aloft_session_done done, void *context);

// The same for aloft_session_publish.
ALOFT_EXPORT int aloft_session_publish_once(aloft_sessions *sessions, const char *id,
                                            const char *key, const void *data, size_t length,
                                            aloft_session_done done, void *context);

// ---- The outbox ----

// Puts an event into the outbox, where it stays until it's acknowledged: the result has `number`.
ALOFT_EXPORT int aloft_session_publish(aloft_sessions *sessions, const char *id, const void *data,
                                       size_t length, aloft_session_done done, void *context);

// Acknowledges all events up to that number, which are then deleted: the result has the first
// remaining one as `number`.
ALOFT_EXPORT int aloft_session_acknowledge(aloft_sessions *sessions, const char *id,
                                           uint64_t through, aloft_session_done done,
                                           void *context);

// An attachment's callbacks, on the loop, one at a time. Each may be NULL.
typedef struct aloft_attachment_callbacks {
  size_t struct_size;
  // An event, in order, each once, even if connections or nodes fail. `data` [in] is valid until
  // the call returns.
  void (*on_event)(uint64_t number, const void *data, size_t length, void *context);
  // The session has ended (ALOFT_ECLOSED, ALOFT_ENOENT), or the access to it. The last call; not
  // after aloft_session_detach. At a node that has been cut off for ten seconds, a watch and an
  // attachment with events end with ALOFT_ENODE.
  void (*on_ended)(int status, void *context);
} aloft_attachment_callbacks;

// Identifies an attachment.
typedef struct aloft_attachment {
  uint64_t id;
} aloft_attachment;

#define ALOFT_SESSION_NO_EVENTS UINT64_MAX

// Attaches to a session: while attached, it doesn't expire, and its events are reported.
//   from        the first event to report, of those that aren't acknowledged;
//               ALOFT_SESSION_NO_EVENTS for none. One beyond the next event's gives ALOFT_EINVAL
//   callbacks   [in] or NULL
//   done        the result has all but `number`. If the status isn't 0, the session isn't attached
//   context     kept for `done` and the callbacks
//   attachment  [out] or NULL: for aloft_session_detach
ALOFT_EXPORT int aloft_session_attach(aloft_sessions *sessions, const char *id, uint64_t from,
                                      const aloft_attachment_callbacks *callbacks,
                                      aloft_session_done done, void *context,
                                      aloft_attachment *attachment);

// The same, but it doesn't count as use: the session expires as if nobody were attached.
ALOFT_EXPORT int aloft_session_watch(aloft_sessions *sessions, const char *id, uint64_t from,
                                     const aloft_attachment_callbacks *callbacks,
                                     aloft_session_done done, void *context,
                                     aloft_attachment *attachment);

// Ends an attachment. No callback is called once this has taken effect; on the loop, that is at
// once.
// Thread: any. Errors: ALOFT_EAGAIN, ALOFT_ESHUTDOWN.
ALOFT_EXPORT int aloft_session_detach(aloft_sessions *sessions, aloft_attachment attachment);

// ---- Serving ----

// Callbacks for each session that the node serves, on the node's loop. Each may be NULL. `session`
// [in] has `id`, and in the first two all but `number`; it's valid until the call returns.
typedef struct aloft_session_handler {
  size_t struct_size;
  // This node serves it from now on. `is_new`: it was just created; otherwise it existed before.
  void (*on_started)(aloft_node *node, const aloft_session_result *session, int is_new,
                     void *context);
  // Its state or phase has changed; `session` has the new one. A change just before the session's
  // end may be reported only as `on_ended`.
  void (*on_changed)(aloft_node *node, const aloft_session_result *session, void *context);
  // An event is in its outbox: `session` has `number`.
  void (*on_published)(aloft_node *node, const aloft_session_result *session, void *context);
  // It has ended.
  void (*on_ended)(aloft_node *node, const aloft_session_result *session, int is_expired,
                   void *context);
  // Another node serves it, or will; or this node stops.
  void (*on_stopped)(aloft_node *node, const aloft_session_result *session, void *context);
} aloft_session_handler;

// Calls the handler for each session that the node serves, beginning with those that it serves
// already.
//   handler  [in] or NULL to remove the present handler
//   context  kept for the handler
// Asked.
ALOFT_EXPORT int aloft_node_serve_sessions(aloft_node *node, const aloft_session_handler *handler,
                                           void *context);

// The address at which the node listens for clients, with the port that the system chose; "" if it
// doesn't.
//   text  [out] `size` bytes of the caller's, at least ALOFT_ADDRESS_SIZE for any address
// Asked. Errors: also ALOFT_EMSGSIZE.
ALOFT_EXPORT int aloft_node_session_address(aloft_node *node, char *text, size_t size);

#ifdef __cplusplus
}
#endif

#endif
