/*
 * An object that has the store's key (key_ring.h) shows clients the MD5 and the checksum of its
 * plain text. Those would tell anyone with a disk which known file the object is, so they are
 * stored *masked*:
 *
 *   Larder-Checksum: ~TEXT    TEXT is the MD5, a space, and the usual value; either may be empty
 *   Larder-Joined: ...        the digits of the ETag's MD5 are masked
 *   Larder-Import: ...        so is the stamp, which has digests of the ETag (import_stamp.h)
 *
 * The functions take the keys from the ring of the process, and may run on any thread.
 */
#pragma once

#include "common/base/buf.h"
#include "common/base/hashes/md5.h"
#include "common/base/status.h"
#include "common/encryption/cipher_label.h"
#include "common/format/objects/import_stamp.h"
#include "common/format/objects/meta.h"

struct checksum_value;

/* Returns the store's key of an object, or NULL if it has none, or if the ring lacks it. */
const struct client_key *meta_store_key(const struct meta *meta);
/* Returns why an object that has the store's key cannot be read, or NULL if the ring has that key.
 * The text is valid until the thread's next call. */
const char *store_key_why_missing(const struct meta *meta);
/* Checks that an object which has the store's key can be decrypted as `name`. Returns
 * ST_UNAVAILABLE if the ring lacks the key, and ST_ALTERED if the label is not valid. */
[[nodiscard]] enum status store_key_verify(const struct meta *meta, const struct key *name);

/* These two work on the stored headers of a new object or part. They do nothing unless those have
 * a label with the store's key. */

/* Appends the line with the masked digests, if it fits, and unless it is there already. `parts` is
 * as for stored_checksum_add(). The index has no limit, so the line always fits there. */
void masked_digests_add(struct buf *lines, const char *md5, const struct checksum_value *checksum,
                        const char *parts, bool is_for_index);
/* Masks the ETag of a multipart object. Call it once. */
void masked_digests_hide_etag(struct buf *lines);

/* These two copy an import's stamp. If the object with these stored headers has the store's key,
 * they mask it or unmask it. */
void masked_digests_hide_stamp(const char *lines, const char *stamp, char to[IMPORT_STAMP_LENGTH]);
void masked_digests_show_stamp(const char *lines, const char *stamp, char to[IMPORT_STAMP_LENGTH]);

/* An object's metadata and MD5 as clients see them. The MD5 is "" if it is unknown. */
struct client_meta {
    struct meta meta;
    char md5[MD5_HEX + 1];
    struct buf lines; /* The unmasked headers. It is empty unless the object has the store's key. */
};
#define SCOPED_CLIENT_META [[gnu::cleanup(client_meta_free)]] struct client_meta

/* `md5` is that of the object's record. The result may point into `stored`. */
[[nodiscard]] struct client_meta client_meta_of(const struct meta *stored, const char *md5);
void client_meta_free(struct client_meta *shown);
/* Writes the ETag that clients see, like meta_etag(). */
void client_etag(const struct meta *stored, const char *md5, char etag[META_ETAG]);
