/*
 * This module defines an object's metadata: its size, time and stored headers. The index keeps the
 * metadata under INDEX_META (larder-files(5), 'Metadata'). It is used for listings, and for reads
 * in which the master sends the object itself instead of a redirect.
 *
 * minikeyvalue and earlier releases of larder replace records without updating the metadata. To
 * detect that, the metadata includes the generation and part of the MD5 of the version that it
 * describes. In the functions below, `generation` and `md5` come from the record, and `md5` is ""
 * if it is unknown.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct buf;

#define META_TYPE_DEFAULT "application/octet-stream" /* The default Content-Type. */
enum { META_TYPE_MAX = 255, META_ETAG = 44 };

struct meta {
    uint64_t stored_size; /* Clients see less if the object is encrypted; see meta_client_size(). */
    uint64_t time_ms;     /* When the object was stored, in Unix milliseconds. */
    /* The Content-Type, the other stored headers and the S3 checksum, as "Name: value" lines. Never
     * NULL. */
    const char *headers;
};

/* Appends the encoded metadata to `out`. */
void meta_encode(struct buf *out, const struct meta *meta, uint64_t generation, const char *md5);
/* Appends a Content-Type line, unless `type` is NULL, empty, too long or the default. */
void meta_add_type(struct buf *headers, const char *type);
/* Decodes `text`, into which `meta` then points. Returns false if the text is invalid or describes
 * a different version. */
[[nodiscard]] bool meta_decode(struct meta *meta, const char *text, uint64_t generation,
                               const char *md5);
/* Returns the size in `len` bytes of encoded metadata, whichever version it describes. Returns 0 if
 * the text is invalid. */
[[nodiscard]] int64_t meta_size(const char *text, size_t len);
/* Writes the object's ETag, including the quotes. */
void meta_etag(const struct meta *meta, const char *md5, char etag[META_ETAG]);
