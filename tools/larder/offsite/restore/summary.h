/* Counts and names what happens to the objects of a restore. Any thread may count and name. */
#pragma once

#include <stdatomic.h>

#include "tools/larder/offsite/copy/line.h"

/* The summary has its lines in this order. */
enum restore_result {
    RESULT_RESTORED, /* This counts current objects. */
    RESULT_OLD_VERSION,
    RESULT_MARKER,
    RESULT_BUCKET,
    RESULT_IDENTICAL,
    RESULT_KEPT,
    RESULT_UNCHECKED,
    RESULT_ENCRYPTED,
    RESULT_RENEWED,

    /* The others make the restore exit with 1. */
    RESULT_FIRST_FAULT,
    RESULT_UNREADABLE = RESULT_FIRST_FAULT,
    RESULT_NEVER_COPIED,
    RESULT_MISSING,
    RESULT_CORRUPT,
    RESULT_TRUNCATED,
    RESULT_NO_HEADERS,
    RESULT_NO_KEY,
    RESULT_SALVAGED,
    RESULT_HIDDEN,
    RESULT_GAP,
    RESULT_NO_HISTORY,
    RESULT_NO_TIME,
    RESULT_NO_TAGS,
    RESULT_NO_LOCK,
    RESULT_NO_ACL,
    RESULT_FAILED,
    RESULT_NO_SETTING,
    RESULTS
};

/* A zeroed struct is empty. */
struct summary {
    _Atomic uint64_t counts[RESULTS];
};

/* Counts a result of one of the key's lines, and names the line if the result is unusual. */
void summary_note(struct summary *summary, enum restore_result result,
                  const struct key_lines *lines, const struct line *line);
/* Notes RESULT_FAILED with its reason. */
void summary_fail(struct summary *summary, const struct key_lines *lines, const struct line *line,
                  const char *why);

/* Prints the counts. Returns false if any of them is that of a fault. */
[[nodiscard]] bool summary_print(const struct summary *summary);
/* Ends a dry run instead, which has noted only the faults that it foresees. */
[[nodiscard]] bool summary_end_dry_run(const struct summary *summary);
