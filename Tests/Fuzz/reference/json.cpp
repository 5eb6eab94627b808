// simdjson's DOM parser, which checks a whole text.
#include "reference.h"

#include <simdjson.h>
#include <string>

using simdjson::dom::element_type;

static std::string transcript;

// 0xFF is no byte of UTF-8.
static void add_string(std::string_view text) { transcript.append("s").append(text).append("\xFF"); }

template <typename Number> static void add_number(const char *kind, Number number) {
  transcript.append(kind).append(reinterpret_cast<const char *>(&number), sizeof number);
}

static void add(simdjson::dom::element value) {
  switch (value.type()) {
  case element_type::OBJECT:
    transcript += '{';
    for (auto member : simdjson::dom::object(value)) {
      add_string(member.key);
      add(member.value);
    }
    transcript += '}';
    break;
  case element_type::ARRAY:
    transcript += '[';
    for (auto element : simdjson::dom::array(value)) add(element);
    transcript += ']';
    break;
  case element_type::STRING: add_string(std::string_view(value)); break;
  case element_type::INT64: add_number("i", int64_t(value)); break;
  case element_type::BOOL: transcript += bool(value) ? 't' : 'f'; break;
  case element_type::NULL_VALUE: transcript += 'n'; break;
  // The sum makes 0 of -0.
  default: add_number("d", double(value) + 0.0);
  }
}

reference_result reference_simdjson(const uint8_t *bytes, size_t length) {
  static simdjson::dom::parser parser;
  simdjson::dom::element root;
  if (auto error = parser.parse(bytes, length).get(root)) {
    bool is_number = error == simdjson::NUMBER_ERROR;
    return {is_number ? "NUMBER_ERROR" : simdjson::error_message(error), 0, nullptr, 0};
  }
  transcript.clear();
  add(root);
  return {nullptr, length, reinterpret_cast<const uint8_t *>(transcript.data()), transcript.size()};
}
