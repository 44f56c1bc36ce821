/*
 * Decides whether an operation keeps, drops or refuses a header.
 *
 * Clients send their configured headers with every request, so a known header is dropped if it
 * means nothing for the operation. It is refused only if it could restrict or protect an operation
 * that does not implement it. A write also refuses an unknown x-amz- header, which could do either.
 */
#include "master/s3/header_rules.h"

#include <stdcountof.h>
#include <string.h>

#include "common/http/server/allow_list.h"
#include "master/s3/operations.h"

#define RANGES "Content-Range Range "

/* Clients send these headers with every request of an upload or a copy, although only some of the
 * requests use them. */
static const char repeated_headers[] =
    "x-amz-meta-* x-amz-metadata-directive=COPY x-amz-metadata-directive=REPLACE "
    "x-amz-tagging-directive x-amz-object-annotation-directive x-amz-sdk-checksum-algorithm ";

/* The kinds of operations that the rules tell apart. */
enum {
    READS_OBJECT = 1 << 0,
    PUTS_DATA = 1 << 1, /* An object or a part, from the body or from a copy's source. */
    BEGINS_OR_COMPLETES = 1 << 2,
    DELETES_OBJECTS = 1 << 3,
    SETS_LOCK = 1 << 4,
    CREATES_BUCKET = 1 << 5,
    CHANGES_STORE = 1 << 6, /* The operation may change more than the parts of an upload. */
    UPLOADS = PUTS_DATA | BEGINS_OR_COMPLETES
};

/*
 * The first row that has a header applies to all operations that do not use that header. The kinds
 * of operations in `refused_by` refuse it, and all others drop it.
 */
static const struct {
    const char *headers;
    unsigned refused_by;
} known[] = {
    {CONDITIONS IMPORTING APPENDING, CHANGES_STORE},
    /* The client would expect only a part of the object to change. */
    {RANGES, UPLOADS | DELETES_OBJECTS},
    /* Success would seem to confirm the encryption. */
    {KMS, UPLOADS | READS_OBJECT},
    /* These operations take the lock from elsewhere, and that may ask for less. */
    {LOCKING, SETS_LOCK | CREATES_BUCKET},
    /* A copy whose target lacks the object's name must not seem to succeed. */
    {"x-amz-copy-source ", CREATES_BUCKET},
    /* A copy that has lost its source must not store an empty object. */
    {COPYING "x-amz-copy-source-range ", PUTS_DATA},
    {NEW_BUCKET S3_GRANTS, CREATES_BUCKET},
    {KEYED CHECKSUMS TRANSITIONS, 0},
    {"x-amz-mp-object-size x-amz-object-attributes x-amz-max-parts x-amz-part-number-marker "
     "x-amz-bucket-object-lock-token x-amz-skip-destination-validation "
     "x-amz-confirm-remove-self-bucket-access ",
     0},
};

static bool is_read(const struct s3_operation *op)
{
    return op->method == HTTP_GET || op->method == HTTP_HEAD;
}

static unsigned kinds_of(const struct s3_operation *op)
{
    static const struct {
        void (*start)(struct s3 *s3);
        unsigned kinds;
    } operations[] = {
        {s3_get_object, READS_OBJECT},
        {s3_get_attributes, READS_OBJECT},
        {s3_upload_part, PUTS_DATA},
        {s3_abort_upload, 0},
        {s3_put_object, CHANGES_STORE | PUTS_DATA},
        {s3_create_upload, CHANGES_STORE | BEGINS_OR_COMPLETES},
        {s3_complete_upload, CHANGES_STORE | BEGINS_OR_COMPLETES},
        {s3_delete_object, CHANGES_STORE | DELETES_OBJECTS},
        {s3_delete_objects, CHANGES_STORE | DELETES_OBJECTS},
        {s3_put_retention, CHANGES_STORE | SETS_LOCK},
        {s3_put_legal_hold, CHANGES_STORE | SETS_LOCK},
        {s3_create_bucket, CHANGES_STORE | CREATES_BUCKET},
        {s3_create_with_policy, CHANGES_STORE | CREATES_BUCKET},
    };

    for (size_t i = 0; i < countof(operations); i++)
        if (operations[i].start == op->start)
            return operations[i].kinds;
    return is_read(op) ? 0 : CHANGES_STORE;
}

/*
 * Returns true if the header could ask for something that the operation must not ignore. A read
 * changes nothing, but it could seem to confirm an encryption or a condition.
 */
static bool could_matter(const struct s3_operation *op, const struct http_header *header)
{
    static const char in_reads[] = "x-amz-server-side-encryption* x-amz-if-* " SOURCE_KEYED;
    bool is_amz = allow_is_amz(header->name, strlen(header->name));

    if (is_read(op))
        return is_amz && allow_list_has_header(in_reads, header);
    return is_amz || allow_list_has_header(CONDITIONS RANGES, header);
}

enum header_verdict s3_judge_header(const struct s3_operation *op, const struct http_head *head,
                                    const struct http_header *header)
{
    if (!could_matter(op, header) || allow_header(op->headers, header) ||
        allow_list_has_header(repeated_headers, header))
        return HEADER_KEPT;

    /*
     * Drop the encryption key of a copy's source if the request also has its own key. The client
     * has then not sent the source's key in place of the object's.
     */
    const char *own_key = http_head_header(head, S3_CLIENT_KEY "key");
    if (own_key && *own_key && allow_list_has_header(SOURCE_KEYED, header))
        return HEADER_DROPPED;

    for (size_t i = 0; i < countof(known); i++)
        if (allow_list_has_header(known[i].headers, header))
            return known[i].refused_by & kinds_of(op) ? HEADER_REFUSED : HEADER_DROPPED;
    return HEADER_REFUSED;
}
