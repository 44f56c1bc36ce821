/*
 * What lists and relayed reads tell of a value, as the index keeps it beside the record, under "!i"
 * KEY (larder-files(5), 'Metadata'). It names the version that it is of: minikeyvalue and older
 * masters replace records and know nothing of this. Pure functions.
 */
#ifndef LARDER_COMMON_META_H
#define LARDER_COMMON_META_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/attr.h"

struct buf;

#define META_TYPE_DEFAULT "application/octet-stream" /* of a value without a Content-Type */
enum { META_TYPE_MAX = 255, META_ETAG = 44 };

struct meta {
    uint64_t size;
    uint64_t time_ms;   /* when it was stored: unix time */
    const char *fields; /* lines "Name: value": its type, kept fields, a checksum; never NULL */
};

/* Appends its text. Generation and MD5 ("": not known) are the record's, here and below. */
void meta_encode(struct buf *out, const struct meta *meta, uint64_t generation, const char *md5);
/* Appends the line of a type that volumes keep; `type` may be NULL. */
void meta_add_type(struct buf *headers, const char *type);
/* `meta` points into the text afterwards. False: it is of another version, or no such text. */
bool meta_look(struct meta *meta, const char *text, uint64_t generation,
               const char *md5) MUST_CHECK;
/* The entity tag, with its quotes. */
void meta_etag(const struct meta *meta, const char *md5, char etag[META_ETAG]);

#endif
