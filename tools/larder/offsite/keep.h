/* Decides how long a copy keeps its nights. It does no I/O. */
#ifndef LARDER_TOOLS_OFFSITE_KEEP_H
#define LARDER_TOOLS_OFFSITE_KEEP_H

#include "tools/larder/offsite/night_rules.h"

enum { KEEP_DAY_SECONDS = 24 * 60 * 60 };

/* Parses the value of --keep, and rounds it up to whole days. Returns NULL, or a phrase that can
 * follow the quoted text. */
const char *keep_parse(const char *text, uint64_t *seconds) MUST_CHECK;
/* Returns the period for a machine's first setup. That is 30 days, or long enough for the nights
 * that TARGET has, because the period of a lost machine is unknown. */
uint64_t keep_default(const struct nights *nights, uint64_t now_ms);

#endif
