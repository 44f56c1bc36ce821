/*
 * This module parses durations and sizes as people write them. Examples of durations are "90",
 * "1m30s", "1.5h" and "2 min". Examples of sizes are "64k", "1 GiB" and "1,5G".
 */
#pragma once

#include <stddef.h>

enum { QUANTITY_TEXT = 24 };

enum quantity {
    QUANTITY_DURATION, /* The result is in milliseconds. A number without a unit means seconds. */
    QUANTITY_SIZE,     /* The result is in bytes. All units are powers of 1024. */
    QUANTITY_RATE,     /* A size per second, which may end in "/s". */
    QUANTITY_SPACE,    /* A size or a percentage. Pass the result to quantity_space_of(). */
    /* These are durations whose result, like a number without a unit, is in whole days or
     * minutes. */
    QUANTITY_DAYS,
    QUANTITY_MINUTES
};

/* The results of quantity_parse() that a caller may want to tell from a malformed text. */
extern const char quantity_ambiguous[], quantity_too_large[], quantity_months[];

/* Parses all `len` bytes of the text, and rounds the result up to a whole millisecond or byte.
 * Returns NULL on success. Otherwise, returns a phrase such as "is too large", which the caller can
 * print after the quoted text. */
[[nodiscard]] const char *quantity_parse(enum quantity kind, const char *text, size_t len,
                                         unsigned long long *to);

/* Returns the bytes that a QUANTITY_SPACE stands for on a disk of `total` bytes. */
unsigned long long quantity_space_of(unsigned long long space, unsigned long long total);
/* Returns whether a quantity is written with a unit. */
[[nodiscard]] bool quantity_has_unit(const char *text, size_t len);
/* Returns whether a setting's value is a bare number that is probably not meant as seconds or
 * bytes. That is so if its default, with which `standard` begins, has a larger unit, and the number
 * is plausible in that unit. */
[[nodiscard]] bool quantity_lacks_unit(const char *text, const char *standard);
/* Writes a duration, rounded down to its largest unit up to days, such as "49d". Returns `text`. */
const char *quantity_duration_text(unsigned long long ms, char text[QUANTITY_TEXT]);
