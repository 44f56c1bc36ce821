/* These functions escape JSON strings, and parse JSON with jansson. To write a document, use
 * json_writer.h. */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct buf;
struct json;

/* Appends a JSON string, including its quotes. Valid UTF-8 is preserved. A byte that is not valid
 * UTF-8 is written as \udcXX, like Python's surrogateescape, so that no information is lost. */
void json_add_string(struct buf *out, const void *bytes, size_t len);

/*
 * Parses a JSON text. Returns NULL if the text is invalid, or if an object has duplicate members.
 * The reason is then written to `error`, which is either NULL or a buffer of at
 * least 200 bytes.
 *
 * Free the result with json_free(). The values that the accessors below return belong to the
 * result, and must not be freed.
 */
[[nodiscard]] struct json *json_parse(const char *text, size_t len, char *error);
/* Parses a directory listing, whose file names need not be UTF-8. nginx writes the bytes of such a
 * name unchanged, and json_add_string() writes them as \udcXX, but jansson rejects both. If the
 * text does not parse, it is therefore parsed again with '?' in place of every non-ASCII byte and
 * every escaped surrogate. `error` describes the first attempt. */
[[nodiscard]] struct json *json_parse_names(const char *text, size_t len, char *error);
void json_free(struct json *json);
static inline void json_free_at(struct json **json)
{
    json_free(*json);
}
/* Declares a local document that is freed when its scope ends, as in `SCOPED_JSON *page = NULL`. */
#define SCOPED_JSON __attribute__((cleanup(json_free_at))) struct json
/* Appends a parsed value as JSON text, on one line. Members keep their order. A missing
 * value is written as null. */
void json_add_value(struct buf *out, const struct json *value);

/* The accessors accept NULL and values of the wrong type. They then return NULL, false, 0 or
 * `fallback`. */
struct json *json_member(const struct json *object, const char *name);
bool json_is_list(const struct json *value);   /* Returns true for any array, even an empty one. */
bool json_is_map(const struct json *value);    /* Returns true for any object, even an empty one. */
bool json_is_absent(const struct json *value); /* Returns true for NULL, and for JSON's null. */
size_t json_count(const struct json *array);
struct json *json_item(const struct json *array, size_t i);
const char *json_text(const struct json *value); /* Returns a string value as UTF-8. */
int64_t json_int(const struct json *value, int64_t fallback);
double json_double(const struct json *value); /* Returns any number, or otherwise -1. */
/* Returns whether the value is this string, or an array that contains it. */
[[nodiscard]] bool json_has_text(const struct json *value, const char *text);
bool json_bool(const struct json *value, bool fallback);
/* Copies a string member, or "" if it is missing. Returns false if it does not fit. */
[[nodiscard]] bool json_copy_text(const struct json *object, const char *name, char *to,
                                  size_t size);
/* Returns the first item of an array whose string_member() `name` equals `value`, or NULL. */
struct json *json_find(const struct json *array, const char *name, const char *value);
/* Calls fn for each member of an object. */
void json_each(const struct json *object,
               void (*fn)(void *arg, const char *name, const struct json *value), void *arg);

/* Returns a numeric member of a JSON object. Returns 0 if the member is negative, or if it is
 * missing, as it may be in the response of an older server. */
[[nodiscard]] static inline uint64_t json_unsigned(const struct json *json, const char *name)
{
    int64_t n = json_int(json_member(json, name), 0);
    return n > 0 ? (uint64_t)n : 0;
}

/* Returns a string member of a JSON object, or "" if there is no such member. */
static inline const char *string_member(const struct json *object, const char *name)
{
    const char *text = json_text(json_member(object, name));
    return text ? text : "";
}
