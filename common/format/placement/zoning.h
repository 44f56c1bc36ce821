/*
 * A volume's "zoning" is its zone and its weight; see larder-disks(7), 'Zones and weights'. This
 * module parses both as people write them, and converts them to and from JSON.
 */
#pragma once

#include <stdint.h>

struct buf;
struct json;

enum {
    ZONE_MAX = 255,       /* The maximum length of a zone's name, which fits any host name. */
    WEIGHT_ONE = 1000000, /* Weights are counted in millionths. */
    WEIGHT_TEXT = 32      /* The buffer size for zoning_weight_text(). */
};

/* A zeroed struct means that neither was given. */
struct zoning {
    char zone[ZONE_MAX + 1]; /* In lower case, or "" if the volume is a zone of its own. */
    uint64_t weight;         /* In millionths, or 0 for the default of 1. */
};

/* Each of these parses one member, and leaves the other unchanged. They return NULL on success.
 * Otherwise they change nothing, and return a phrase such as "is too long", which the caller can
 * print after the quoted text. An empty zone is valid, and means that there is none. */
[[nodiscard]] const char *zoning_parse_zone(struct zoning *zoning, const char *text);
[[nodiscard]] const char *zoning_parse_weight(struct zoning *zoning, const char *text);

/* Returns the weight in millionths, with the default applied. */
uint64_t zoning_weight(const struct zoning *zoning);
/* Writes the weight as a decimal number, such as "1" or "0.25", and returns `text`. */
const char *zoning_weight_text(const struct zoning *zoning, char text[WEIGHT_TEXT]);

/* Copies the members that are set in `from`, and returns true if that changed `to`. */
bool zoning_merge(struct zoning *to, const struct zoning *from);
/* Returns true if both have the same effect on placement. */
[[nodiscard]] bool zoning_equal(const struct zoning *a, const struct zoning *b);

/* Adds the members "zone" and "weight_millionths" to an open JSON object, each only if it
 * is set. zoning_read() reads them from an object, and zeroes those that are missing or invalid. */
void zoning_describe(struct buf *out, const struct zoning *zoning);
void zoning_read(struct zoning *zoning, const struct json *object);
