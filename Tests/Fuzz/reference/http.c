// llhttp, with -DLLHTTP, and else http_parser: they have the same callbacks, and their headers
// declare the same names.
#include "reference.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#ifdef LLHTTP
#include <llhttp.h>
typedef llhttp_t parser_type;
typedef llhttp_settings_t settings_type;
#define METHOD_NAME llhttp_method_name
#else
#include <http_parser.h>
typedef http_parser parser_type;
typedef http_parser_settings settings_type;
#define METHOD_NAME http_method_str
#endif

// More than the fuzzer's longest input.
static uint8_t transcript[1 << 16];
static size_t used;
static bool is_complete;

static void add(const char *bytes, size_t length) {
  if (length > sizeof transcript - used) abort();
  memcpy(transcript + used, bytes, length);
  used += length;
}

static int on_body(parser_type *parser, const char *bytes, size_t length) {
  (void)parser;
  add(bytes, length);
  return 0;
}

static int on_name(parser_type *parser, const char *bytes, size_t length) {
  (void)parser;
  add(bytes, length);
  add(":", 1);
  return 0;
}

// Both leave it to their caller to drop the blanks behind a value.
static int on_line(parser_type *parser, const char *bytes, size_t length) {
  (void)parser;
  while (length > 0 && (bytes[length - 1] == ' ' || bytes[length - 1] == '\t')) length--;
  add(bytes, length);
  add("\n", 1);
  return 0;
}

static int on_head(parser_type *parser) {
  const char *method = METHOD_NAME(parser->method);
  return on_line(parser, method, strlen(method));
}

static int on_end(parser_type *parser) {
  is_complete = true;
#ifdef LLHTTP
  (void)parser;
  return HPE_PAUSED;
#else
  http_parser_pause(parser, 1);
  return 0;
#endif
}

static const settings_type settings = {
    .on_url = on_line,
    .on_header_field = on_name,
    .on_header_value = on_line,
    .on_headers_complete = on_head,
    .on_body = on_body,
    .on_message_complete = on_end,
};

static reference_result finish(const char *error, size_t length) {
  reference_result result = {error, 0, NULL, 0};
  if (is_complete) result = (reference_result){NULL, length, transcript, used};
  used = 0;
  is_complete = false;
  return result;
}

#ifdef LLHTTP
reference_result reference_llhttp(const uint8_t *bytes, size_t length) {
  llhttp_t parser;
  llhttp_init(&parser, HTTP_REQUEST, &settings);
  llhttp_errno_t error = llhttp_execute(&parser, (const char *)bytes, length);
  if (error == HPE_OK) return finish(NULL, length);
  const uint8_t *end = (const uint8_t *)llhttp_get_error_pos(&parser);
  return finish(llhttp_errno_name(error), (size_t)(end - bytes));
}
#else
reference_result reference_http_parser(const uint8_t *bytes, size_t length) {
  http_parser parser;
  http_parser_init(&parser, HTTP_REQUEST);
  size_t taken = http_parser_execute(&parser, &settings, (const char *)bytes, length);
  enum http_errno error = HTTP_PARSER_ERRNO(&parser);
  return finish(error == HPE_OK ? NULL : http_errno_name(error), taken);
}
#endif
