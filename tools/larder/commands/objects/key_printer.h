/* Prints the rows of `larder ls` and `larder find`, as lines or as one JSON document. */
#pragma once

#include <stdint.h>

#include "common/base/status.h"

struct info;
struct listed_object;

/* The caller sets the members before `has_headings`, and zeroes the rest. */
struct key_printer {
    bool long_format, human_readable, has_size_columns, versions, json;
    bool raw;         /* Keys are not percent-encoded. */
    bool null;        /* Like `raw`, but each key is followed by a NUL. */
    bool has_records; /* The keys come from /admin/keys. */
    bool unlinked;    /* The keys are unlinked. */
    bool has_headings, on_terminal, has_warned;
    uint64_t count; /* The number of keys printed so far. */
};

void key_printer_begin(struct key_printer *printer);
/* These print one row. For a record, `object` is NULL if its size and time are not known. */
void key_printer_add_record(struct key_printer *printer, const struct info *info,
                            const struct listed_object *object);
void key_printer_add_object(struct key_printer *printer, const struct listed_object *object);
/* Ends a listing whose last result was `st`, and returns the exit status. The JSON document is
 * closed even after a failure, so that the partial result can be parsed. */
[[nodiscard]] int key_printer_end(const struct key_printer *printer, enum status st);
