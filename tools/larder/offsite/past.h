/* Selects the state of TARGET that `restore` and `check` read. */
#ifndef LARDER_TOOLS_OFFSITE_PAST_H
#define LARDER_TOOLS_OFFSITE_PAST_H

#include "tools/larder/offsite/nights/nights.h"

/* These functions print why if they return false. */

/* Parses the value of --at, unless it is NULL. */
bool offsite_parse_at(const char *text, uint64_t *at_ms) MUST_CHECK;
/* Reopens TARGET as it was at that time, for this process and every later rclone. */
bool offsite_go_back(struct offsite_target *target, uint64_t at_ms) MUST_CHECK;
/* Sets `found` to the newest night that has this file or folder, if its plain name shows that. */
bool offsite_find_last_night(const struct offsite_target *target, const char *name,
                             struct night *found) MUST_CHECK;

#endif
