/*
 * Parses XML with expat, either as a stream or into a small tree.
 *
 * Both forms drop namespace prefixes, and convert text to UTF-8. They refuse a DOCTYPE, nesting
 * deeper than 8 levels, more than 1 KiB of distinct names, and a single text or tag of more than
 * 128 KiB. The functions do not block, and may be called from any thread.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"

struct buf;

/* --- Trees --- */

enum { XML_ELEMENTS_MAX = 65536 };

/* An element. Its members belong to the tree. */
struct xml {
    const char *name;
    const char *text;  /* The text as it was written, or "" if the element has children. */
    const char *type;  /* The attribute xsi:type, or NULL. Other attributes are dropped. */
    struct xml *first; /* The first child, or NULL. */
    struct xml *next;  /* The next sibling, or NULL. */
};

/* Parses a document. Returns ST_BAD_REQUEST if it is malformed or exceeds a limit. `*root` is then
 * NULL. */
[[nodiscard]] enum status xml_parse(struct xml **root, const char *text, size_t len);
void xml_free(struct xml *root); /* Accepts NULL. */
static inline void xml_free_at(struct xml **root)
{
    xml_free(*root);
}
/* Declares a local tree that is freed when its scope ends, as in `SCOPED_XML *root = NULL`. */
#define SCOPED_XML __attribute__((cleanup(xml_free_at))) struct xml

/* These functions accept NULL for `parent`, and treat it as an element without children. */

/* Returns the first child with this name, or NULL. */
const struct xml *xml_child(const struct xml *parent, const char *name);
/* Returns the text of the first child with this name, or NULL if there is no such child. */
const char *xml_text(const struct xml *parent, const char *name);
/* Returns the decimal number in that child, or 0 if there is none. */
uint64_t xml_number(const struct xml *parent, const char *name);
/* Returns whether the first child with this name exists, and has this text. */
[[nodiscard]] bool xml_has_text(const struct xml *parent, const char *name, const char *text);
/* Returns the number of children with this name. */
size_t xml_count(const struct xml *parent, const char *name);
/*
 * Returns whether the children match `shape`, which lists the allowed names in any order, separated
 * by spaces. A name must occur exactly once, unless it ends with '?' (at most once), '*' (any
 * number of times) or '+' (at least once). A child must have only text, unless its name in `shape`
 * is followed by '/'. Such a child must have no text, and the caller checks its children.
 *
 * An example is "ID? Status Prefix* Filter/? Rule/+".
 */
[[nodiscard]] bool xml_has_shape(const struct xml *parent, const char *shape);

/* Returns the next sibling that has the same name as `element`, or NULL. */
const struct xml *xml_next(const struct xml *element);

/* --- Writing --- */

/* Appends text with XML escapes. Invalid UTF-8 would make the whole document unreadable, so it is
 * replaced with U+FFFD. */
void xml_add_text(struct buf *out, const char *text, size_t len);
/* Appends an element and its descendants in UTF-8, without white space between the elements. */
void xml_add_element(struct buf *out, const struct xml *element);

/* --- Streams --- */

/* A callback returns false to reject the document. Its strings are valid only during the call. */
struct xml_events {
    /* `type` is the attribute xsi:type, or NULL. */
    bool (*started)(void *arg, const char *name, const char *type);
    /* `text` is the text since the previous start or end tag. */
    bool (*ended)(void *arg, const char *name, const char *text);
};

struct xml_stream;

/* Creates a stream. `events` must outlive the stream. */
[[nodiscard]] struct xml_stream *xml_stream_new(const struct xml_events *events, void *arg);
/* Parses the next bytes, which end the document if `last` is set. Returns false if the document is
 * malformed, exceeds a limit or was rejected. */
[[nodiscard]] bool xml_stream_add_eager(struct xml_stream *stream, const char *data, size_t len,
                                        bool last);
void xml_stream_free(struct xml_stream *stream); /* Accepts NULL. */
