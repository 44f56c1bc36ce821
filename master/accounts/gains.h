/* Finds what users would gain by an edit of an access key, a group or a policy. */
#pragma once

#include "master/accounts/reach.h"

struct account_table;

/* Applies the question's edit to `table`, which must be a copy, and fills in a zeroed report. An
 * edit that is not acceptable gains nothing. If no access key gains by the edit of a group or
 * a policy, the report has what a future user would gain. Returns ST_CORRUPT if a line of the
 * table is invalid, or an error of reach_measure(). Call it on a thread of the pool. */
[[nodiscard]] enum status gains_find(struct reach reach, struct account_table *table,
                                     const struct access_question *question,
                                     struct access_report *report);
