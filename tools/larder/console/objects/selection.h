/*
 * A selection is the set of rows that the user has ticked in a folder's list. A form sends each as
 * a field "object" or "folder", whose value is the name within that folder. The value itself is
 * percent-encoded, because a browser would alter line breaks and invalid UTF-8. For a deleted
 * object, "?" and the ID of its delete marker follow.
 */
#pragma once

#include "common/format/objects/key.h"
#include "common/format/objects/version.h"

struct buf;

/* A selection is also its own iterator: copy it to walk over the rest twice. */
struct selection {
    const char *folder; /* It ends with '/'. */
    const struct buf *form;
    size_t at;    /* The offset of the next field in `form`. */
    bool invalid; /* selection_next() has met a field that names no object or folder. */
};

struct selected {
    struct key key;
    bool folder;
    struct version_id marker; /* A deleted object's delete marker, or VERSION_NONE. */
};

/* Reads the next row. Returns false at the end, or at an invalid field. */
[[nodiscard]] bool selection_next(struct selection *selection, struct selected *row);

/* Starts a table, up to the checkbox in its first heading, which selects all rows. */
void selection_begin_table(struct buf *out, bool selectable);
/* Appends the checkbox of a row. `marker` is "" unless the object is deleted. */
void selection_add_checkbox(struct buf *out, const char *field, const char *name,
                            const char *marker);
/* Appends a hidden field for each of the remaining rows. */
void selection_add_fields(struct buf *out, struct selection selection);
