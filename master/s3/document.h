/* The XML in the body of a request. */
#ifndef LARDER_MASTER_S3_DOCUMENT_H
#define LARDER_MASTER_S3_DOCUMENT_H

#include <stdbool.h>
#include <stddef.h>

struct s3;

/* Its functions get the operation's state. */
struct s3_document {
    const char *root;     /* NULL: any */
    const char *expected; /* what the client is told where it is malformed; may be NULL */
    /* The paths below the root that may occur, such as "Object/Key", ending with NULL. Any other
     * element makes the document malformed. If this is NULL, `element` decides. */
    const char *const *elements;
    size_t bytes_max;  /* 0 means 64 KiB */
    bool may_be_empty; /* a body of zero bytes is accepted too */
    bool checksums;    /* x-amz-checksum-… is of the body */
    bool kept;         /* in s3->document */
    /* An element has ended; it only takes note, since the body is not verified yet. False: the
     * document is malformed. */
    bool (*element)(void *state, const char *name, const char *text);
    void (*read)(void *state); /* all of it, and it is good; else the request is refused */
};

void s3_read_document(struct s3 *s3, const struct s3_document *kind);

#endif
