/* Names the nights of a copy (nights.h), and decides which to keep. It does no I/O. */
#ifndef LARDER_TOOLS_OFFSITE_NIGHT_RULES_H
#define LARDER_TOOLS_OFFSITE_NIGHT_RULES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"

enum { NIGHT_NAME_SIZE = 48, NIGHT_DAY_MS = 24 * 60 * 60 * 1000 };

struct night {
    uint64_t time_ms; /* When the copy ended, rounded down to a second. */
    bool is_complete;
    char name[NIGHT_NAME_SIZE]; /* Such as "2030-01-31T03:00:05Z", perhaps with "-incomplete". */
};

struct nights {
    struct night *items; /* The oldest is first. */
    size_t count, capacity;
};

struct night night_of(uint64_t time_ms, bool is_complete);
/* Returns false unless night_of() could have made this name. */
bool night_parse(const char *name, struct night *night) MUST_CHECK;

/* Returns the newest night that is not later than `time_ms`, or NULL. */
const struct night *night_before(const struct nights *nights, uint64_t time_ms);
bool night_is_kept(const struct nights *nights, size_t index, uint64_t now_ms,
                   uint64_t keep_seconds) MUST_CHECK;

#endif
