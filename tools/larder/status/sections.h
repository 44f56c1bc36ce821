/* Prints the parts of `larder status` that both layouts have. */
#pragma once

#include "common/base/attr.h"

struct buf;
struct store_status;
struct outage_text;
struct volume_list;

/* Prints a line. If `columns` is not 0, the line is wrapped between words, but not within a
 * 'quoted command'. Further lines are indented. */
void section_line(unsigned columns, const char *format, ...) PRINTF_LIKE(2, 3);
/* Prints `prefix` and `text` as such a line, unless `text` is empty. Frees `text`. */
void section_remark(unsigned columns, const char *prefix, struct buf *text);

/* Prints the master's summary sentence, each problem with its advice, and what the store survives.
 * `columns` is 0 for a pipe. Disclaimers need `verbose`. Prints nothing if the status has no
 * summary. */
void section_health(const struct store_status *status, const struct volume_list *volumes,
                    unsigned columns, bool verbose);
/* Prints the text of an outage, which replaces that summary on a terminal. */
void section_outage_text(const struct store_status *status, const struct outage_text *outage_text,
                         unsigned columns);

/* Prints the tables of machines, shards, buckets and webhook targets, if the store has any.
 * Unless `volumes` is NULL, the machines get their names as well as their addresses. */
void section_tables(const struct store_status *status, const struct volume_list *volumes);
