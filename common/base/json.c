/*
 * This file writes JSON strings, and wraps jansson for reading so that no other file includes its
 * header. json_writer.c writes everything else.
 */
#include "common/base/json.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/control_characters.h"
#include "common/base/text.h"

/* Returns the number of leading bytes that are printable ASCII and need no escaping. */
static size_t plain_length(const unsigned char *s, size_t len)
{
    size_t n = 0;
    while (n < len && s[n] >= 0x20 && s[n] < 0x7f && s[n] != '"' && s[n] != '\\')
        n++;
    return n;
}

/* Listings consist almost entirely of strings, and most need no escaping, so runs of such bytes are
 * copied at once. More control characters are escaped than JSON requires, because terminals
 * interpret them. */
void json_add_string(struct buf *out, const void *bytes, size_t len)
{
    const unsigned char *s = bytes;
    buf_addc(out, '"');

    for (size_t i = 0; i < len;) {
        size_t plain = plain_length(s + i, len - i);
        size_t n = plain ? plain : text_utf8(s + i, len - i);
        if (n == 0) {
            buf_addf(out, "\\udc%02x", s[i]);
            n = 1;
        } else if (s[i] == '"' || s[i] == '\\') {
            buf_addf(out, "\\%c", s[i]);
        } else if (control_code(s + i) >= 0) {
            buf_addf(out, "\\u%04x", (unsigned)control_code(s + i));
        } else {
            buf_add(out, s + i, n);
        }
        i += n;
    }

    buf_addc(out, '"');
}

/* jansson would otherwise report a lack of memory as invalid JSON. */
[[gnu::constructor]] static void use_allocator(void)
{
    json_set_alloc_funcs(xmalloc, free);
}

/* `struct json` is never defined. A pointer to it is really a pointer to jansson's json_t. */
static const json_t *unwrap(const struct json *json)
{
    return (const json_t *)(const void *)json;
}

static struct json *wrap(json_t *json)
{
    return (struct json *)(void *)json;
}

struct json *json_parse(const char *text, size_t len, char *error)
{
    json_error_t failure;
    /* Duplicate members are rejected, because parsers disagree about which one counts. */
    json_t *json = json_loadb(text, len, JSON_REJECT_DUPLICATES, &failure);
    if (!json && error)
        (void)snprintf(error, 200, "line %d: %.150s", failure.line, failure.text);
    return wrap(json);
}

/* Returns true if `escape` starts with an escaped surrogate, \ud800 to \udfff. */
static bool is_surrogate(const char *escape, size_t len)
{
    return len >= 6 && escape[1] == 'u' && hex_value(escape[2]) == 0xd &&
           hex_value(escape[3]) >= 8 && hex_value(escape[4]) >= 0 && hex_value(escape[5]) >= 0;
}

/* Copies the text, and replaces each non-ASCII byte and each escaped surrogate with '?', because
 * jansson may reject them. Returns the new length, which is at most `len`. */
static size_t replace_non_ascii(char *to, const char *text, size_t len)
{
    size_t n = 0;
    for (size_t i = 0; i < len; i++) {
        if ((unsigned char)text[i] >= 0x80) {
            to[n++] = '?';
        } else if (text[i] == '\\' && is_surrogate(text + i, len - i)) {
            to[n++] = '?';
            i += 5;
        } else {
            to[n++] = text[i];
            /* Copy the escaped character too, so that "\\" does not start another escape. */
            if (text[i] == '\\' && i + 1 < len)
                to[n++] = text[++i];
        }
    }
    return n;
}

struct json *json_parse_names(const char *text, size_t len, char *error)
{
    struct json *json = json_parse(text, len, error);
    if (json)
        return json;

    char *copy = xmalloc(len);
    json = json_parse(copy, replace_non_ascii(copy, text, len), NULL);
    free(copy);
    return json;
}

void json_free(struct json *json)
{
    json_decref((json_t *)(void *)json);
}

void json_add_value(struct buf *out, const struct json *value)
{
    char *text = json_dumps(unwrap(value), JSON_COMPACT | JSON_ENCODE_ANY);
    buf_adds(out, text ? text : "null");
    free(text);
}

struct json *json_member(const struct json *object, const char *name)
{
    return wrap(json_object_get(unwrap(object), name));
}

bool json_is_list(const struct json *value)
{
    return json_is_array(unwrap(value));
}

bool json_is_map(const struct json *value)
{
    return json_is_object(unwrap(value));
}

bool json_is_absent(const struct json *value)
{
    return !value || json_is_null(unwrap(value));
}

size_t json_count(const struct json *array)
{
    return json_array_size(unwrap(array));
}

struct json *json_item(const struct json *array, size_t i)
{
    return wrap(json_array_get(unwrap(array), i));
}

struct json *json_find(const struct json *array, const char *name, const char *value)
{
    for (size_t i = 0; i < json_count(array); i++)
        if (strcmp(string_member(json_item(array, i), name), value) == 0)
            return json_item(array, i);
    return NULL;
}

const char *json_text(const struct json *value)
{
    return json_string_value(unwrap(value));
}

bool json_copy_text(const struct json *object, const char *name, char *to, size_t size)
{
    return (size_t)snprintf(to, size, "%s", string_member(object, name)) < size;
}

int64_t json_int(const struct json *value, int64_t fallback)
{
    return json_is_integer(unwrap(value)) ? (int64_t)json_integer_value(unwrap(value)) : fallback;
}

double json_double(const struct json *value)
{
    return json_is_number(unwrap(value)) ? json_number_value(unwrap(value)) : -1;
}

bool json_has_text(const struct json *value, const char *text)
{
    for (size_t i = 0; i < (json_is_list(value) ? json_count(value) : 1); i++) {
        const char *item = json_text(json_is_list(value) ? json_item(value, i) : value);
        if (item && !strcmp(item, text))
            return true;
    }
    return false;
}

bool json_bool(const struct json *value, bool fallback)
{
    return json_is_boolean(unwrap(value)) ? json_is_true(unwrap(value)) : fallback;
}

void json_each(const struct json *object,
               void (*fn)(void *arg, const char *name, const struct json *value), void *arg)
{
    /* jansson's iterator requires a non-const pointer, although it modifies nothing. */
    json_t *writable = (json_t *)(uintptr_t)object;
    for (void *iter = json_object_iter(writable); iter;
         iter = json_object_iter_next(writable, iter))
        fn(arg, json_object_iter_key(iter), wrap(json_object_iter_value(iter)));
}
