/* Interprets --at, and selects the list or the old night that it means. It does no I/O. */
#pragma once

#include "tools/larder/offsite/copy/catalog.h"
#include "tools/larder/offsite/copy/night_rules.h"

/* Parses a time of past_time.h, or the time in the name of a list or an old night. *until_ms gets
 * the end of a day or a minute, and otherwise the time itself. Returns NULL, or a phrase that can
 * follow the quoted text. */
[[nodiscard]] const char *chosen_time_parse(const char *text, uint64_t now_ms, uint64_t *at_ms,
                                            uint64_t *until_ms);

/* At most one member is set. */
struct chosen_time {
    const struct catalog_entry *list;
    const struct night *old_night;
};

/* Chooses the last state up to `at_ms`. */
struct chosen_time chosen_time_select(const struct catalog *catalog, const struct nights *old,
                                      uint64_t at_ms);
/* Returns the time of the last night after `at_ms` and up to `until_ms`, or 0 if there is none. */
uint64_t chosen_time_later_night(const struct catalog *catalog, const struct nights *old,
                                 uint64_t at_ms, uint64_t until_ms);
/* Returns the time of the oldest state, or 0 if there is none. */
uint64_t chosen_time_oldest(const struct catalog *catalog, const struct nights *old);
