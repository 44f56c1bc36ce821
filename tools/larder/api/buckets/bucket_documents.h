/* Converts between a bucket's everyday values (bucket_values.h) and the S3 documents that hold
 * them. These functions send no requests. */
#pragma once

#include "tools/larder/api/buckets/bucket_values.h"
#include "tools/larder/api/buckets/rule_text.h"

struct json;
struct xml;

#define BUCKET_OBJECT_ACL_CAVEAT "If an object has a public ACL of its own, that still applies."

/* The document that holds a field. Both members are NULL if the setting is not configured. */
struct bucket_document {
    struct xml *xml;
    struct json *policy;
};

/* Returns the S3 query parameter of the document that holds a field. */
const char *bucket_document_name(enum bucket_field field);

/* Parses the text of a field's document, which is empty if the setting is not configured. */
[[nodiscard]] bool bucket_document_parse(struct bucket_document *document, enum bucket_field field,
                                         const struct buf *text);
void bucket_document_free(struct bucket_document *document);

/* Sets a field of `values`, which must be off, from its document. Clears the field's `has` if the
 * value does not fit. */
void bucket_document_read(const struct bucket_document *document, enum bucket_field field,
                          struct bucket_values *values);

/* Returns whether the document must be stored even if it already has the wanted value. */
[[nodiscard]] bool bucket_document_needs_rewrite(const struct bucket_document *document,
                                                 enum bucket_field field,
                                                 const struct bucket_values *wanted);

/* Returns whether a public access block, which may be NULL, has turned on the named setting. */
[[nodiscard]] bool bucket_document_blocks(const struct xml *block, const char *name);

/* Returns whether public ACLs count, given a bucket's ownership controls and public access block.
 * Either may be NULL. */
[[nodiscard]] bool bucket_document_heeds_acls(const struct xml *ownership, const struct xml *block);

/* Returns whether a bucket that heeds ACLs has turned them on for uploads too, with ownership
 * controls or with an ACL that is not private. Either may be NULL. */
[[nodiscard]] bool bucket_document_uses_acls(const struct xml *ownership, const struct xml *acl);

/* Appends the document in which the field has its value from `values`, and everything else is
 * unchanged. Appends nothing if the setting should be deleted. */
void bucket_document_write(struct buf *out, const struct bucket_document *document,
                           const char *bucket, enum bucket_field field,
                           const struct bucket_values *values);

/* Returns a sentence if the document has other rules or statements that also bear on the field,
 * and otherwise NULL. */
const char *bucket_document_others(const struct bucket_document *document, enum bucket_field field);

/* Appends a line for each selected rule or statement. It names at most ten, and counts the rest. */
void bucket_document_describe(struct buf *out, const struct bucket_document *document,
                              enum bucket_field field, enum rule_selection selection,
                              const struct bucket_values *wanted);
