// `grow COUNT BYTES END <BACKUP >BACKUP` adds so many sessions with states of that size, which is
// much quicker than creating them. They are as a node writes them after a create: durable, with an
// idle time-out of a day, and each fifth with a principal of its own. Unless END is 0, all but one
// in 499 have a lifetime that ends at that second. BackupForm.swift has the file's form.
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { PIECE_BLOCK = 3, END_BLOCK = 4, SESSIONS_PIECE = 2, LAST_PIECE = 3 };
static uint64_t file_sum;
static uint8_t *at;

static uint64_t mixed(uint64_t sum, uint64_t word, int bits) {
  uint64_t product = (sum ^ word) * 0x9e3779b97f4a7c15;
  return product << bits | product >> (64 - bits);
}

static uint64_t sum_of(const void *data, size_t length) {
  uint64_t lanes[4] = {length, 1, 2, 3}, sum = 0;
  for (size_t from = 0; from <= length; from += 32) {
    uint64_t words[4] = {0};
    memcpy(words, (const char *)data + from, length - from < 32 ? length - from : 32);
    for (int i = 0; i < 4; i++) lanes[i] = mixed(lanes[i], words[i], 29);
  }
  for (int i = 0; i < 4; i++) sum = mixed(sum, lanes[i], 31);
  return sum;
}

static void write_block(uint32_t kind, const void *data, uint32_t length) {
  uint32_t head[2] = {length, kind};
  file_sum = mixed(mixed(file_sum, sum_of(head, 8), 31), sum_of(data, length), 31);
  fwrite(head, 8, 1, stdout);
  fwrite(&file_sum, 8, 1, stdout);
  fwrite(data, length, 1, stdout);
}

static uint64_t any(void) { return (uint64_t)random() << 42 ^ (uint64_t)random() << 21 ^ random(); }

static void put(uint64_t value, int length) {
  memcpy(at, &value, length);
  at += length;
}

static void put_session(long number, int size, long end) {
  put(any(), 8), put(any(), 8), put(random() % 16384, 2);            // ID
  put(1, 1), put(1 | 8, 1), put(1 << 16, 8);                         // phase, durability, version
  for (int i = 0; i < 2; i++) put(number % 5 ? 0 : any(), 8);        // principal
  put(86400000, 4), put(number % 499 ? end * 1000 : 0, 8);           // time-outs
  put(1, 8), put(65536, 4), put(65536, 4), put(256, 2), put(0, 2);   // outbox and limits
  put(8, 1), put(1, 1), put(0, 1), put(size, 4), put(0, 4);          // keys and lengths
  at = (uint8_t *)memset(at, 's', size) + size;                      // state
  put(any() | 1, 8), put(1 << 16, 8), put(0, 8);                     // the creation's key
  put(4, 1), put(time(NULL) * 1000, 8), put(0, 1);                   // its time
}

static void write_sessions(long count, int size, long end) {
  static uint8_t piece[1 << 18];
  while (count > 0) {
    at = piece + 4;
    put(SESSIONS_PIECE, 1), put(1, 1), put(0, 2);
    for (; count > 0 && at < piece + (1 << 16); count--) put_session(count, size, end);
    uint32_t length = at - piece;
    memcpy(piece, &length, 4);
    write_block(PIECE_BLOCK, piece, length);
  }
}

int main(int count, char **words) {
  static uint8_t bytes[1 << 22];
  uint32_t head[4];
  if (count != 4 || !fread(bytes, 16, 1, stdin)) return 1;
  fwrite(bytes, 16, 1, stdout);
  file_sum = sum_of(bytes, 16);
  while (fread(head, 16, 1, stdin) && head[0] <= sizeof bytes && fread(bytes, head[0], 1, stdin)) {
    int is_last_piece = head[1] == PIECE_BLOCK && bytes[4] == LAST_PIECE;
    if (is_last_piece) write_sessions(atol(words[1]), atoi(words[2]), atol(words[3]));
    if (is_last_piece || head[1] == END_BLOCK) {
      uint64_t sessions;
      at = bytes + head[0] - 8;
      memcpy(&sessions, at, 8);
      put(sessions + atol(words[1]), 8);
    }
    write_block(head[1], bytes, head[0]);
  }
  return fclose(stdout) != 0;
}
