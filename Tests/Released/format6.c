// The part of member.c with the calls that are new in a745d10. All that they make is durable.
//
//   host KIND                          -> status
//   rung KIND                          -> status, and how many alarms of that kind have rung here
//   confirmed ID                       -> status id version number state
//   serve                              -> status port; GET /TOPIC there streams events with proofs
//   entity KIND NAME KEY STEP [VALUE]  -> status reply
// An entity's steps are these, and its alarm appends the byte ff:
//   echo TEXT                          replies with the text
//   append BYTES                       replies with the first 64 bytes of the new state
//   get                                replies with 0 or 1 for an alarm, the state's length and
//                                      weighted sum, and its first 64 bytes
//   fill LENGTH | alarm MS | disarm    replace the state, or set or remove the alarm
#include <aloft_entities.h>

static struct {
  char name[64];
  _Atomic int rung;
} kinds[4];
// Used on the node's loop only.
static unsigned char entity_state[512 << 10];

static void fill_state(size_t length) {
  for (size_t i = 0; i < length; i++) entity_state[i] = i % 251;
}

static int on_entity_call(aloft_entity *entity, const void *message, size_t length, void *context) {
  char step[16], value[256], reply[256], *at = reply;
  int size = aloft_entity_state(entity, entity_state, sizeof entity_state);
  if (size < 0 || sscanf(message, "%15s %255s", step, value) != 2) return -1;
  if (strcmp(step, "echo") == 0) return aloft_entity_reply(entity, value, strlen(value));
  if (strcmp(step, "alarm") == 0) return aloft_entity_set_alarm(entity, strtoull(value, NULL, 10));
  if (strcmp(step, "disarm") == 0) return aloft_entity_cancel_alarm(entity);
  if (strcmp(step, "fill") == 0) {
    fill_state(atoi(value));
    return aloft_entity_save(entity, entity_state, atoi(value));
  }
  if (strcmp(step, "append") == 0) {
    for (size_t i = 0; i + 1 < strlen(value); i += 2) {
      sscanf(value + i, "%2hhx", &entity_state[size++]);
    }
    if (aloft_entity_save(entity, entity_state, size) != 0) return -1;
  } else {
    uint64_t sum = 0;
    for (int i = 0; i < size; i++) sum += entity_state[i] * (uint64_t)(i + 1);
    at += sprintf(at, "%d %d %" PRIu64 " ", aloft_entity_has_alarm(entity), size, sum);
  }
  for (int i = 0; i < size && i < 64; i++) at += sprintf(at, "%02x", entity_state[i]);
  return aloft_entity_reply(entity, reply, at - reply);
}

static int on_alarm(aloft_entity *entity, void *rung) {
  int size = aloft_entity_state(entity, entity_state, sizeof entity_state);
  ++*(_Atomic int *)rung;
  entity_state[size] = 0xff;
  return aloft_entity_save(entity, entity_state, size + 1);
}

static void replied(int code, const void *reply, size_t length, void *context) {
  if (code == 0) SAY(" %.*s", (int)length, (const char *)reply);
  finished(code, context);
}

static void on_request(aloft_exchange exchange, const aloft_http_request *request, void *context) {
  const char *topic = request->path + 1, *cursor = aloft_http_value(request, "last-event-id");
  NEW(aloft_topic_stream, stream, .topics = &topic, .topics_count = 1, .from_oldest = 1,
      .options = &topic_options);
  if (aloft_http_respond_topics(exchange, sessions, &stream, cursor, NULL) != 0) {
    aloft_http_abort(exchange);
  }
}

// That of the request's kind, or the first free one.
static int place_of_kind(void) {
  int place = 0;
  while (kinds[place].name[0] && strcmp(kinds[place].name, word[1]) != 0) place++;
  return place;
}

// Returns 0 if the request is none of these.
static int perform_format6(void) {
  if (is("host")) {
    int place = place_of_kind();
    NEW(aloft_entity_options, options, .durability = ALOFT_DURABILITY_DURABLE);
    NEW(aloft_entity_callbacks, callbacks, .on_call = on_entity_call, .on_alarm = on_alarm);
    strcpy(kinds[place].name, word[1]);
    status = aloft_node_host_entities(node, word[1], &options, &callbacks, &kinds[place].rung);
  } else if (is("entity")) {
    char message[300];
    size_t length = sprintf(message, "%s %s", word[4], word[5] ? word[5] : "-") + 1;
    NEW(aloft_entity_call_options, options, .key = optional(3), .timeout_ms = PATIENCE_MS);
    await(aloft_entity_call(node, word[1], word[2], message, length, &options, replied, NULL));
  } else if (is("serve")) {
    NEW(aloft_http_callbacks, callbacks, .on_request = on_request);
    aloft_listener listener;
    status = aloft_http_listen(runtime, "127.83.0.1:0", NULL, NULL, &callbacks, NULL, &listener);
    if (status == 0) say_number(aloft_listener_port(runtime, listener));
  } else if (is("rung")) {
    say_number(kinds[place_of_kind()].rung);
  } else if (is("confirmed")) {
    await(aloft_session_get_confirmed(sessions, word[1], done, NULL));
  } else {
    return 0;
  }
  return 1;
}
