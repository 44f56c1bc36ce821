/* This file converts version IDs and history keys (version.h) to and from text. */
#include "common/format/objects/version.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/text.h"

enum { PREFIX = sizeof KEY_HISTORY - 1, DIGITS = VERSION_TAIL - 1, SEPARATOR = 1 };

static const char letters[] = {
    [VERSION_NULL] = '0', [VERSION_OBJECT] = 'v', [VERSION_MARKER] = 'd', [VERSION_SIDECAR] = 's'};

static enum version_kind kind_of(char letter)
{
    for (enum version_kind kind = VERSION_NULL; kind <= VERSION_SIDECAR; kind++)
        if (letters[kind] == letter)
            return kind;
    return VERSION_NONE;
}

struct version_id version_id_of(uint64_t generation, enum naming naming)
{
    if (naming_is_null(naming))
        return (struct version_id){VERSION_NULL, 0};
    return (struct version_id){naming == NAMING_VERSION ? VERSION_OBJECT : VERSION_MARKER,
                               generation};
}

bool version_id_parse(struct version_id *id, const char *text)
{
    size_t len = strlen(text);
    *id = (struct version_id){VERSION_NULL, 0};
    if (strcmp(text, "null") == 0)
        return true;

    id->kind = len < 2 ? VERSION_NONE : kind_of(text[len - 1]);
    return (id->kind == VERSION_OBJECT || id->kind == VERSION_MARKER) && text[0] != '0' &&
           decimal_parse_bytes(text, len - 1, &id->generation);
}

const char *version_id_text(struct version_id id, char text[VERSION_ID_TEXT])
{
    if (id.kind == VERSION_NONE || id.kind == VERSION_NULL)
        (void)snprintf(text, VERSION_ID_TEXT, "%s", id.kind == VERSION_NULL ? "null" : "");
    else
        (void)snprintf(text, VERSION_ID_TEXT, "%" PRIu64 "%c", id.generation, letters[id.kind]);
    return text;
}

enum status version_key(struct key *to, const struct key *key, struct version_id id)
{
    size_t len = key->len;
    uint64_t inverted = id.kind == VERSION_NULL ? 0 : ~id.generation;
    if (PREFIX + len + 1 + VERSION_TAIL > KEY_CAPACITY)
        return ST_URI_TOO_LONG;

    memmove(to->bytes + PREFIX, key->bytes, len);
    memcpy(to->bytes, KEY_HISTORY, PREFIX);

    char *at = to->bytes + PREFIX + len;
    *at++ = SEPARATOR;
    for (int shift = 4 * (DIGITS - 1); shift >= 0; shift -= 4)
        *at++ = "0123456789abcdef"[inverted >> shift & 15];
    *at++ = letters[id.kind];
    *at = 0;
    to->len = (size_t)(at - to->bytes);
    return ST_OK;
}

enum status version_sidecar_key(struct key *to, const struct key *key, uint64_t generation)
{
    return version_key(to, key, (struct version_id){VERSION_SIDECAR, generation});
}

/*
 * Parses the TAIL of a history key, whose digits must be in lower case. Only a sidecar and the null
 * version can have generation 0.
 */
static bool parse_tail(const char *tail, struct version_id *id)
{
    uint64_t inverted = 0;
    for (size_t i = 0; i < DIGITS; i++) {
        int digit = hex_value(tail[i]);
        if (digit < 0 || (digit > 9 && tail[i] < 'a'))
            return false;
        inverted = inverted << 4 | (unsigned)digit;
    }

    id->kind = kind_of(tail[DIGITS]);
    id->generation = id->kind == VERSION_NULL ? 0 : ~inverted;
    if (id->kind == VERSION_NULL)
        return inverted == 0;
    return id->kind == VERSION_SIDECAR || (id->kind != VERSION_NONE && id->generation);
}

bool version_key_split(const char *bytes, size_t len, struct version_parts *parts)
{
    struct version_id id;
    *parts = (struct version_parts){.key = bytes, .len = len};
    if (len < PREFIX + KEY_MIN + 1 + VERSION_TAIL ||
        memcmp(bytes, KEY_HISTORY "/", PREFIX + 1) != 0)
        return false;

    const char *tail = bytes + len - VERSION_TAIL;
    if (tail[-1] != SEPARATOR || !parse_tail(tail, &id))
        return false;
    *parts = (struct version_parts){bytes + PREFIX, len - PREFIX - 1 - VERSION_TAIL, id};
    return true;
}

struct version_id version_key_object(struct key *to, const struct key *key)
{
    struct version_parts parts;
    (void)version_key_split(key->bytes, key->len, &parts);
    memmove(to->bytes, parts.key, parts.len);
    to->bytes[parts.len] = 0;
    to->len = parts.len;
    return parts.id;
}
