// Other parsers, with which the fuzzers compare ours. Each writes down what it has read, in a form
// that the fuzzer writes for ours, too.
#ifndef ALOFT_FUZZ_REFERENCE_H
#define ALOFT_FUZZ_REFERENCE_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

// Its memory is valid until the same parser is called again.
typedef struct {
  // The parser's name for its error; NULL without one.
  const char *error;
  // Bytes of the input that the request or value has; 0 if it is refused or incomplete.
  size_t length;
  const uint8_t *transcript;
  size_t transcript_length;
} reference_result;

// The first request of the bytes: "TARGET\nNAME:VALUE\n...METHOD\nBODY", then trailers as fields.
reference_result reference_llhttp(const uint8_t *bytes, size_t length);
reference_result reference_http_parser(const uint8_t *bytes, size_t length);

// A JSON text: a letter for each value's kind, then its bytes or its parts.
reference_result reference_simdjson(const uint8_t *bytes, size_t length);

#ifdef __cplusplus
}
#endif

#endif
