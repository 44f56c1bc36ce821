/* Parses, compares and formats the zones and weights of volumes. */
#include "common/format/placement/zoning.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/quantity.h"

enum { TIB_BITS = 40, WEIGHT_INPUT_MAX = 64 };
static const uint64_t weight_max = 1000000ULL * WEIGHT_ONE;

/* Advances `*text` past leading white space, and returns the length without trailing white
 * space. */
static size_t trim(const char **text)
{
    *text += strspn(*text, " \t\r\n");
    size_t len = strlen(*text);
    while (len && isspace((unsigned char)(*text)[len - 1]))
        len--;
    return len;
}

const char *zoning_parse_zone(struct zoning *zoning, const char *text)
{
    size_t len = trim(&text);
    if (len > ZONE_MAX)
        return "is longer than 255 characters";
    for (size_t i = 0; i < len; i++)
        if ((unsigned char)text[i] > 127 || !(isalnum(text[i]) || strchr(".-_:", text[i])))
            return "is not a zone name; use only ASCII letters, digits, '.', '-', '_' and ':'";

    for (size_t i = 0; i < len; i++)
        zoning->zone[i] = (char)tolower(text[i]);
    zoning->zone[len] = 0;
    return NULL;
}

const char *zoning_parse_weight(struct zoning *zoning, const char *text)
{
    static const char malformed[] =
        "is not a weight; use a positive number such as 2 or 0.5, or a size such as 4T or 500G";
    char size[WEIGHT_INPUT_MAX + 3];
    unsigned long long bytes;
    size_t len = trim(&text);
    if (!len || len > WEIGHT_INPUT_MAX)
        return malformed;

    /* A bare number is parsed as a size in TiB. A weight such as 1.819 is common, so it gets a
     * fourth decimal, which keeps quantity_parse() from suspecting a thousands separator. */
    const char *unit = isalpha((unsigned char)text[len - 1]) ? "" : "T";
    bool pads = *unit && len > 4 && text[len - 4] == '.';
    (void)snprintf(size, sizeof size, "%.*s%s%s", (int)len, text, pads ? "0" : "", unit);

    const char *problem = quantity_parse(QUANTITY_SIZE, size, strlen(size), &bytes);
    if (problem == quantity_ambiguous)
        return problem;
    if (problem && problem != quantity_too_large)
        return malformed;
    if (problem || bytes > (weight_max / WEIGHT_ONE) << TIB_BITS)
        return "is above the largest weight, 1000000; a size needs a unit, as in 4T";

    uint64_t tib = 1ULL << TIB_BITS;
    uint64_t weight = bytes / tib * WEIGHT_ONE + (bytes % tib * WEIGHT_ONE + tib / 2) / tib;
    if (!weight)
        return "is below the smallest weight, 0.000001 or 1M; to empty a volume, drain it";
    zoning->weight = weight;
    return NULL;
}

uint64_t zoning_weight(const struct zoning *zoning)
{
    return zoning->weight ? zoning->weight : WEIGHT_ONE;
}

const char *zoning_weight_text(const struct zoning *zoning, char text[WEIGHT_TEXT])
{
    uint64_t weight = zoning_weight(zoning);
    int len = snprintf(text, WEIGHT_TEXT, "%" PRIu64 ".%06" PRIu64, weight / WEIGHT_ONE,
                       weight % WEIGHT_ONE);

    /* Remove the trailing zeros, and then the point if no decimal is left. */
    while (text[len - 1] == '0')
        len--;
    if (text[len - 1] == '.')
        len--;
    text[len] = 0;
    return text;
}

bool zoning_merge(struct zoning *to, const struct zoning *from)
{
    bool zone = from->zone[0] && strcmp(to->zone, from->zone) != 0;
    bool weight = from->weight && to->weight != from->weight;
    if (zone)
        memcpy(to->zone, from->zone, sizeof to->zone);
    if (weight)
        to->weight = from->weight;
    return zone || weight;
}

bool zoning_equal(const struct zoning *a, const struct zoning *b)
{
    return strcmp(a->zone, b->zone) == 0 && zoning_weight(a) == zoning_weight(b);
}

void zoning_describe(struct buf *out, const struct zoning *zoning)
{
    if (zoning->zone[0])
        json_put_text(out, "zone", zoning->zone);
    if (zoning->weight)
        json_put_uint(out, "weight_millionths", zoning->weight);
}

void zoning_read(struct zoning *zoning, const struct json *object)
{
    const char *zone = json_text(json_member(object, "zone"));
    uint64_t weight = (uint64_t)json_int(json_member(object, "weight_millionths"), 0);
    *zoning = (struct zoning){.weight = weight <= weight_max ? weight : 0};
    if (zone)
        (void)zoning_parse_zone(zoning, zone);
}
