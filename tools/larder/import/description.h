/* Describes an object in a form that is the same for the source and for larder. The "original" is
 * the source's object, and the "copy" is larder's. */
#pragma once

#include "common/base/buf.h"
#include "common/format/objects/import_stamp.h"
#include "common/format/objects/properties.h"
#include "tools/larder/import/page.h"

struct remote;

enum property { OF_RETENTION, OF_HOLD, OF_TAGS, PROPERTIES };

extern const char *const property_queries[PROPERTIES];

struct description {
    bool exists, has_delete_marker;
    char version_id[VERSION_SIZE]; /* It is "" unless the bucket has versioning. */
    uint64_t size;
    uint64_t origin; /* A digest of the URL of the store that was asked. */
    char etag[ETAG_SIZE], modified[64];
    uint64_t modified_ms; /* 0 if the time is unknown. */
    bool has_kept_time;   /* The copy's time comes from a source; see modified_time.h. */
    struct buf headers, properties[PROPERTIES]; /* These are header lines for a PUT. */
    struct buf values[PROPERTIES]; /* The properties in the form in which larder stores them. */
    struct retention retention;
    bool is_retention_over;
    bool is_encrypted, has_checksum;
    bool needs_key;       /* The description has failed because of SSE-C. */
    bool has_opaque_etag; /* Because of encryption, the ETag says nothing about the bytes. */
    bool has_extras; /* It has a storage class, a redirect, or metadata that HTTP cannot carry. */
    char stamp[IMPORT_STAMP_LENGTH + 1]; /* Empty unless an import has stored the object. */
};

/* Names an object. `version` is NULL for the current one. */
struct object_name {
    const char *bucket, *key, *version;
};

/* Returns the `origin` of the store's objects. */
uint64_t description_origin(const struct remote *remote);

/* Fills a zeroed description. If `body` is not NULL, it receives the object's bytes. A missing
 * object is no failure. After a failure, the remote has the reason. */
[[nodiscard]] bool description_fetch(struct description *object, struct remote *remote,
                                     struct object_name name, struct buf *body);
void description_free(struct description *object);

/* Adds the milliseconds, which only a listing has, unless the object has changed since then. */
void description_refine_time(struct description *object, const struct import_page_entry *entry);

/* Fills a zeroed description with only the lock in the remote's last response. */
[[nodiscard]] bool description_read_lock(struct description *object, struct remote *remote);
/* A store silently omits a property that the access key may not read. This asks for the property,
 * and returns whether it can be read. */
[[nodiscard]] bool property_is_readable(struct remote *remote, struct object_name name,
                                        enum property property);
[[nodiscard]] bool description_is_locked(const struct description *object);

/* Compares everything except the bytes, the ETags and retentions that are over. */
[[nodiscard]] bool description_matches(const struct description *a, const struct description *b);

/* Returns whether the copy has kept a time, and the original has been written again since then. */
[[nodiscard]] bool description_is_rewritten(const struct description *original,
                                            const struct description *copy);

/* Appends the headers of the PUT that imports the object. They include a stamp of two digests: one
 * of the original, and one of its origin and of the tags and lock that the copy gets. They also
 * claim its time and, unless `part_ends` is NULL, its ETag (import_claim.h), and ask for encryption
 * if the original has it. */
void description_add_headers(struct buf *lines, const struct description *original,
                             const uint64_t *part_ends);
/* Returns whether the stamp or the ETag shows that the two have the same bytes. */
[[nodiscard]] bool description_has_same_bytes(const struct description *copy,
                                              const struct description *original);
[[nodiscard]] bool description_has_same_headers(const struct description *a,
                                                const struct description *b);
/* Returns whether the property differs, apart from retentions that are over. */
[[nodiscard]] bool description_differs_in(const struct description *a, const struct description *b,
                                          enum property property);
/* Gives `copy` the original's property, and the stamp that goes with the result. */
void description_adopt(struct description *copy, const struct description *original,
                       enum property property);
/* Writes the stamp of a delete marker that an import from the original's store adds. */
void stamp_for_marker(char stamp[IMPORT_STAMP_LENGTH + 1], const struct description *original);
/* Return whether the stamp shows that the original, or the copy, is as it was at the import.
 * A copy from another source counts as changed, so that this import leaves it alone. */
[[nodiscard]] bool stamp_matches_original(const struct description *copy,
                                          const struct description *original);
[[nodiscard]] bool stamp_matches_copy(const struct description *copy,
                                      const struct description *original);
