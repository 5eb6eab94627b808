// The part of member.c with the calls that are new in 5ab896f. All that they make is durable.
//
// These answer "status id version number state":
//   make NAME IDLE-MS LIFETIME-MS IGNORED STATE | close ID | renew ID PRINCIPAL
//   key (put | append | patch | publish | update | updated) ID KEY BYTES [EXPECTED]
//   keys ID COUNT                      appends the byte 1 that often, with the keys 0, 1, 2...
//   bulk ID COUNT                      puts 65,000 bytes that often
//   crowd COUNT                        creates so many sessions
// These answer "status epoch number":
//   tell TOPIC KEY EVENT | updated TOPIC KEY
//   write (value | field | update) TOPIC KEY EVENT STATE [EPOCH NUMBER]    the key names the field
// These answer the status, and:
//   details ID                         created used left idle state
//   state TOPIC                        epoch number state
//   info TOPIC                         epoch number events-max bytes-max age durability idle events
//                                      bytes state-bytes
//   topics PREFIX                      their names
//   history TOPIC | timeout TOPIC MS | delete TOPIC | revoke TOPIC PRINCIPAL
//   options EVENTS-MAX AGE-MS IGNORED   sets those of the topics in the following requests

static NEW(aloft_topic_options, topic_options, .durability = ALOFT_DURABILITY_DURABLE);

static void say_number(uint64_t value) { SAY(" %" PRIu64, value); }

static void detailed(int code, const aloft_session_details *details, void *context) {
  if (code == 0) {
    say_number(details->created_at_ms);
    say_number(details->last_used_at_ms);
    say_number(details->remaining_lifetime_ms);
    say_number(details->idle_timeout_ms);
    SAY(" ");
    say_bytes(details->state, details->length);
  }
  finished(code, context);
}

static void stated(int code, aloft_cursor cursor, const void *state, size_t length, void *context) {
  if (code == 0) {
    SAY(" %" PRIu64 " %" PRIu64 " ", cursor.epoch, cursor.number);
    say_bytes(state, length);
  }
  finished(code, context);
}

static void described(int code, const aloft_topic_info *info, void *context) {
  if (code == 0) {
    const uint64_t values[] = {
        info->cursor.epoch, info->cursor.number, info->events_max, info->bytes_max, info->age_ms,
        info->durability, info->idle_timeout_ms, info->events, info->event_bytes,
        info->state_bytes};
    for (size_t i = 0; i < sizeof values / sizeof *values; i++) say_number(values[i]);
  }
  finished(code, context);
}

static void visited(const aloft_topic_info *info, void *context) { SAY(" %s", info->name); }

static int write_with_key(const char *kind, const char *id, const char *key, size_t length) {
  const uint64_t any = ALOFT_SESSION_ANY_VERSION;
  aloft_session_field field = {key, data, length};
  if (strcmp(kind, "put") == 0) {
    return aloft_session_put_once(sessions, id, key, any, data, length, done, NULL);
  } else if (strcmp(kind, "append") == 0) {
    return aloft_session_append_once(sessions, id, key, data, length, done, NULL);
  } else if (strcmp(kind, "patch") == 0) {
    return aloft_session_patch_once(sessions, id, key, &field, 1, done, NULL);
  } else if (strcmp(kind, "publish") == 0) {
    return aloft_session_publish_once(sessions, id, key, data, length, done, NULL);
  } else if (strcmp(kind, "update") == 0) {
    return aloft_session_update_once(sessions, id, key, number(5), data, length, done, NULL);
  }
  return aloft_session_find_update(sessions, id, key, done, NULL);
}

static int send_one_of_many(uint64_t place) {
  static const char zeros[65000];
  char key[24];
  NEW(aloft_session_options, options, .durability = ALOFT_DURABILITY_DURABLE);
  if (is("crowd")) return aloft_session_create(sessions, NULL, "*", 1, &options, done, NULL);
  if (is("bulk")) {
    return aloft_session_put(sessions, word[1], ALOFT_SESSION_ANY_VERSION, zeros, sizeof zeros,
                             done, NULL);
  }
  sprintf(key, "%" PRIu64, place);
  return aloft_session_append_once(sessions, word[1], key, "\1", 1, done, NULL);
}

static void send_many(uint64_t count, uint64_t in_flight_max) {
  for (uint64_t sent = 0, answered = 0; answered < count; answered++) {
    for (; sent < count && sent < answered + in_flight_max; sent++) {
      if (send_one_of_many(sent) != 0) exit(1);
    }
    await(0);
  }
}

// Returns 0 if the request is none of these.
static int perform_for_session(void) {
  if (is("make")) {
    NEW(aloft_session_options, options, .durability = ALOFT_DURABILITY_DURABLE,
        .idle_timeout_ms = number(2), .lifetime_ms = number(3));
    await(aloft_session_create(sessions, optional(1), data, decode(5), &options, done, NULL));
  } else if (is("close")) {
    await(aloft_session_close(sessions, word[1], done, NULL));
  } else if (is("renew")) {
    await(aloft_session_regenerate(sessions, word[1], optional(2), done, NULL));
  } else if (is("key")) {
    await(write_with_key(word[1], word[2], word[3], decode(4)));
  } else if (is("details")) {
    await(aloft_session_describe(sessions, word[1], detailed, NULL));
  } else if (is("keys") || is("bulk")) {
    send_many(number(2), is("bulk") ? 16 : 250);
  } else if (is("crowd")) {
    send_many(number(1), 250);
  } else {
    return 0;
  }
  return 1;
}

static int write_topic(void) {
  static unsigned char event[sizeof data];
  NEW(aloft_topic_change, change, .event = event, .event_length = decode(4), .key = optional(3),
      .is_update = strcmp(word[1], "update") == 0);
  memcpy(event, data, change.event_length);
  aloft_session_field field = {word[3], data, decode(5)};
  aloft_cursor since;
  if (strcmp(word[1], "field") == 0) {
    change.fields = &field;
    change.fields_count = 1;
  } else {
    change.state = data;
    change.state_length = field.length;
  }
  if (word[6] != NULL) {
    since = (aloft_cursor){number(6), number(7)};
    change.unchanged_since = &since;
  }
  return aloft_topic_write(sessions, word[2], &topic_options, &change, placed, NULL);
}

// Returns 0 if the request is none of these.
static int perform_for_topic(void) {
  const aloft_topic_options *options = &topic_options;
  const char *topic = word[1];
  if (is("options")) {
    topic_options.events_max = number(1);
    topic_options.age_ms = number(2);
  } else if (is("tell")) {
    await(
        aloft_topic_publish(sessions, topic, options, optional(2), data, decode(3), placed, NULL));
  } else if (is("updated")) {
    await(aloft_topic_find_update(sessions, topic, options, word[2], placed, NULL));
  } else if (is("write")) {
    await(write_topic());
  } else if (is("state")) {
    await(aloft_topic_get(sessions, topic, options, stated, NULL));
  } else if (is("info")) {
    await(aloft_topic_describe(sessions, topic, described, NULL));
  } else if (is("topics")) {
    await(aloft_topic_list(sessions, word[1], visited, finished, NULL));
  } else if (is("history")) {
    await(aloft_topic_set_history(sessions, topic, options, finished, NULL));
  } else if (is("timeout")) {
    await(aloft_topic_set_idle_timeout(sessions, topic, options, number(2), finished, NULL));
  } else if (is("delete")) {
    await(aloft_topic_delete(sessions, topic, finished, NULL));
  } else if (is("revoke")) {
    await(aloft_topic_end_streams(sessions, topic, options, word[2], finished, NULL));
  } else {
    return 0;
  }
  return 1;
}

static int perform_format5(void) { return perform_for_session() || perform_for_topic(); }
