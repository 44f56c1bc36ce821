/*
 * Points TARGET at an earlier state of a mirror, for this process and every later rclone. `typed`
 * is the text with which TARGET was opened. A function that returns false has printed why.
 */
#pragma once

#include "tools/larder/offsite/target.h"

struct night;

/* Reopens TARGET as one of the nights that release 1.7.0 has linked on a disk. */
[[nodiscard]] bool earlier_open_night(struct offsite_target *target, const char *typed,
                                      const struct night *night);

/* Returns whether TARGET is a configured S3 remote whose bucket has versioning. */
[[nodiscard]] bool earlier_has_versions(const struct offsite_target *target);
/* Reopens such a TARGET with the versions that were current at that time. */
[[nodiscard]] bool earlier_open_versions(struct offsite_target *target, const char *typed,
                                         uint64_t at_ms);
