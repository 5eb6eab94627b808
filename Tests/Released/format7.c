// The part of member.c with entities that send each other messages. All that they store is durable.
//
//   boxes KIND                -> status; hosts a kind whose state lists the messages that it got
//   hang                      -> status, and how many steps hang; from now on some never end
//   show KIND NAME            -> status senders alarms state messages sum-of-the-messages
//   message KIND NAME PLACE   -> status id receiver due-in-ms
//   withdraw KIND NAME ID     -> status; removes a message from the outbox
// `entity` of format6.c calls a box. Its steps are these, and its alarm notes the word `rung`:
//   note WORD                      appends the word and a full stop to its state
//   hold WORD                      does the same; after `hang` it stores that, and never ends
//   lose WORD                      does the same; after `hang` it does nothing, and never ends
//   alarm MS
//   send KIND,NAME,MS,STEP,WORD    sends "STEP WORD" with that delay
//   fill KIND,NAME,LENGTH          sends so many bytes, which are noted as LENGTH/SUM

static _Atomic int is_hanging, hung_count;

static uint64_t weighted_sum(const unsigned char *bytes, size_t length) {
  uint64_t sum = 0;
  for (size_t i = 0; i < length; i++) sum += bytes[i] * (uint64_t)(i + 1);
  return sum;
}

static int note(aloft_entity *entity, const char *text) {
  int size = aloft_entity_state(entity, entity_state, sizeof entity_state);
  size += sprintf((char *)entity_state + size, "%s.", text);
  return aloft_entity_save(entity, entity_state, size);
}

static void count_hung(int code, void *context) { hung_count += code == 0; }

static int hang(void) {
  count_hung(0, NULL);
  return ALOFT_ENTITY_PENDING;
}

static int send_from_box(aloft_entity *entity, const char *value) {
  char kind[64], name[64], step[16], text[64], message[96];
  uint64_t delay_ms;
  const char *format = "%63[^,],%63[^,],%" SCNu64 ",%15[^,],%63s";
  int count = sscanf(value, format, kind, name, &delay_ms, step, text);
  if (count == 5) {
    size_t length = sprintf(message, "%s %s", step, text) + 1;
    return aloft_entity_send(entity, kind, name, message, length, delay_ms);
  }
  // A `fill` has its length in the place of the delay.
  fill_state(delay_ms);
  return count == 3 ? aloft_entity_send(entity, kind, name, entity_state, delay_ms, 0) : -1;
}

static int on_box_call(aloft_entity *entity, const void *message, size_t length, void *context) {
  char step[16], value[256];
  if (length == 0 || *(const char *)message == 0) {
    sprintf(value, "%zu/%" PRIu64, length, weighted_sum(message, length));
    return note(entity, value);
  }
  if (sscanf(message, "%15s %255s", step, value) != 2) return -1;
  if (strcmp(step, "send") == 0 || strcmp(step, "fill") == 0) return send_from_box(entity, value);
  if (strcmp(step, "alarm") == 0) return aloft_entity_set_alarm(entity, strtoull(value, NULL, 10));
  if (strcmp(step, "lose") == 0 && is_hanging) return hang();
  int code = note(entity, value);
  if (code != 0 || strcmp(step, "hold") != 0 || !is_hanging) return code;
  return aloft_entity_flush_ending(entity, count_hung, NULL) == 0 ? ALOFT_ENTITY_PENDING : -1;
}

static int on_box_alarm(aloft_entity *entity, void *context) {
  return is_hanging ? hang() : note(entity, "rung");
}

static void shown(int code, const aloft_entity_info *info, void *context) {
  if (code == 0 && is("show")) {
    uint64_t sum = 0;
    for (size_t i = 0; i < info->outbox_count; i++) {
      sum += (i + 1) * weighted_sum(info->outbox[i].data, info->outbox[i].length);
    }
    SAY(" %u %u ", info->sender_count, info->has_alarm);
    SAY("%.*s", (int)info->state_length, info->state_length ? (const char *)info->state : "");
    SAY("%s %zu %" PRIu64, info->state_length ? "" : "-", info->outbox_count, sum);
  } else if (code == 0 && number(3) < info->outbox_count) {
    const aloft_entity_message *message = &info->outbox[number(3)];
    SAY(" %" PRIu64 " %s/%s %" PRId64, message->id, message->kind, message->name,
        message->due_in_ms);
  }
  finished(code, context);
}

// Returns 0 if the request is none of these.
static int perform_format7(void) {
  if (is("boxes")) {
    NEW(aloft_entity_options, options, .durability = ALOFT_DURABILITY_DURABLE);
    NEW(aloft_entity_callbacks, callbacks, .on_call = on_box_call, .on_alarm = on_box_alarm);
    status = aloft_node_host_entities(node, word[1], &options, &callbacks, NULL);
  } else if (is("hang")) {
    is_hanging = 1;
    say_number(hung_count);
  } else if (is("show") || is("message")) {
    await(aloft_entity_describe(node, word[1], word[2], shown, NULL));
  } else if (is("withdraw")) {
    await(aloft_entity_remove_message(node, word[1], word[2], number(3), finished, NULL));
  } else {
    return 0;
  }
  return 1;
}
