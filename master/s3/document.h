/* Reads, verifies and parses the XML body of an S3 request. */
#pragma once

#include <stddef.h>

struct s3;

/* Describes the body that an operation expects. The callbacks receive the operation's state
 * (s3_state()). */
struct s3_document {
    const char *root;     /* The name of the root element, or NULL to accept any. */
    const char *expected; /* The error message for a malformed body, or NULL for the default. */
    /* A NULL-terminated list of the allowed paths below the root, such as "Object/Key". Any other
     * element makes the document malformed. If the list itself is NULL, all elements are passed to
     * `element`. */
    const char *const *elements;
    size_t bytes_max;  /* The size limit of the body, or 0 for 64 KiB. */
    bool may_be_empty; /* An empty body is accepted. */
    bool checksums;    /* The x-amz-checksum- headers describe this body. */
    bool keep_body;    /* The body is saved in s3->document. */
    /* Called at the end of each element. It must only record what it needs, because the body has
     * not been verified yet. Returns false if the document is malformed. */
    bool (*element)(void *state, const char *name, const char *text);
    /* Called once the whole body has been parsed and verified. If the body is invalid, the request
     * is refused instead. */
    void (*done)(void *state);
};

void s3_read_document(struct s3 *s3, const struct s3_document *kind);
