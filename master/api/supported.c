/*
 * Refuses native requests that ask for something that larder would otherwise silently ignore.
 *
 * A write accepts only the parameters and x-amz- headers on its allow list. Anything else could be
 * meant to narrow the write, and ignoring it would overwrite or delete the entire object.
 *
 * A read accepts unknown parameters, because links carry many of them for caches and scripts. It
 * refuses only the parameters with which S3 asks for something other than the object, and those
 * that should narrow a listing but would not.
 */
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>

#include "common/access/digests.h"
#include "common/format/objects/import_stamp.h"
#include "common/format/objects/meta.h"
#include "common/format/objects/stored_headers.h"
#include "common/format/objects/version.h"
#include "common/http/server/allow_list.h"
#include "common/http/server/http_request.h"
#include "master/api/api.h"
#include "master/http/input.h"

/* The parameters with which S3 asks for something other than the object. `names` is an allow list
 * (allow_list.h), in which a space follows each name. */
static const struct {
    const char *names, *why;
} s3_features[] = {
    {"partNumber uploadId uploads ", "multipart uploads are not supported on this port. Send the "
                                     "object in one PUT, or use the S3 port (--s3)"},
    {"acl annotation attributes legal-hold retention tagging torrent ",
     "S3 subresources such as ACLs and tags are not supported on this port"},
};

/* Responds with an error, and returns false. Every check below returns false if it has refused the
 * request. */
static bool refuse(struct http_request *req, enum status st, const char *why)
{
    http_reply_status(req, st, why);
    return false;
}

bool supported_parameters(struct http_request *req, const char *allowed)
{
    const struct http_head *head = http_request_head(req);
    struct parameter parameter;
    char why[320];
    for (size_t at = 0; allowed && query_next(head->query, head->query_len, &at, &parameter);) {
        if (allow_parameter(allowed, &parameter))
            continue;

        (void)snprintf(why, sizeof why,
                       "this request does not support the query parameter '%.*s', or not with this "
                       "value, so nothing was changed. Check its spelling, or leave it out",
                       parameter.name_len < ALLOW_NAME_SHOWN ? (int)parameter.name_len
                                                             : ALLOW_NAME_SHOWN,
                       parameter.name);
        return refuse(req, ST_BAD_REQUEST, why);
    }
    return true;
}

/* The parameters with which S3 pages a listing. */
#define S3_PAGING "continuation-token key-marker marker max-keys start-after "

/* The form of a listing, which decides the parameters that it can use. */
struct listing_form {
    bool is_unlinked, is_detailed;
};

/* Returns why a listing would ignore a parameter that should change its result, or NULL. */
static const char *why_ignored(struct listing_form form, const struct parameter *parameter)
{
    bool groups = allow_list_has("delimiter ", parameter) && parameter->value_len;
    bool pages = allow_list_has(S3_PAGING, parameter) && parameter->value_len;

    if (pages)
        return "S3's parameters for paging are not supported on this port. Use limit= and start=";
    if (form.is_unlinked && (groups || allow_list_has("sizes versions ", parameter)))
        return "?unlinked lists only keys. Leave out sizes, versions and delimiter";
    if (groups && !form.is_detailed)
        return "this form of listing has no folders, so it cannot use a delimiter. Add &sizes";
    return NULL;
}

bool supported_listing(struct http_request *req)
{
    const struct listing_form form = {.is_unlinked = http_request_has(req, "unlinked"),
                                      .is_detailed = http_request_has(req, "sizes") ||
                                                     http_request_has(req, "versions") ||
                                                     http_request_has(req, "totals")};

    const struct http_head *head = http_request_head(req);
    struct parameter parameter;
    for (size_t at = 0; query_next(head->query, head->query_len, &at, &parameter);) {
        const char *why = why_ignored(form, &parameter);
        if (why)
            return refuse(req, ST_BAD_REQUEST, why);
    }
    return true;
}

static bool check_s3_features(struct http_request *req)
{
    const struct http_head *head = http_request_head(req);
    struct parameter parameter;
    for (size_t at = 0; query_next(head->query, head->query_len, &at, &parameter);)
        for (size_t i = 0; i < countof(s3_features); i++)
            if (allow_list_has(s3_features[i].names, &parameter))
                return refuse(req, ST_NOT_IMPLEMENTED, s3_features[i].why);
    return true;
}

/* Checks that a versionId is valid, and that the request can act on a version. Every request
 * accepts versionId=null, whose generation is 0, because some clients add it for a bucket without
 * versioning. */
static bool check_version(struct http_request *req)
{
    enum http_method method = http_request_method(req);
    struct version_id id;
    if (!input_version(req, "versionId", &id))
        return refuse(
            req, ST_BAD_REQUEST,
            "versionId is not a version ID. GET /KEY?list&versions shows the key's versions");

    if (!id.generation)
        return true;

    bool is_copy = method == HTTP_PUT && http_request_has(req, "from");
    bool is_deletion = method == HTTP_DELETE && !http_request_has(req, "unlink");
    bool is_read = (method == HTTP_GET || method == HTTP_HEAD) && !http_request_has(req, "record");
    if (is_copy || is_deletion || is_read)
        return true;
    return refuse(req, ST_BAD_REQUEST,
                  "this request cannot act on a version. versionId applies only to GET, HEAD, "
                  "DELETE and a PUT with ?from=");
}

/* Returns whether the body uses S3's chunked encoding. Clients declare that in either of two
 * headers, or in both. */
static bool is_aws_chunked(const struct http_request *req)
{
    const char *digest = http_request_header(req, "x-amz-content-sha256");
    const char *encoding = http_request_header(req, "Content-Encoding");
    return (digest && strncmp(digest, "STREAMING-", strlen("STREAMING-")) == 0) ||
           (encoding && strcasestr(encoding, "aws-chunked"));
}

/* Returns the allow list of a write's x-amz- headers. An upload with a claim (import_claim.h) also
 * brings back the user metadata that an object has inherited as a copy. */
static const char *allowed_headers(const struct http_request *req)
{
    const char *claim = http_request_header(req, IMPORT_HEADER);
    bool is_upload = http_request_method(req) == HTTP_PUT && !http_request_has(req, "from");
    return is_upload && claim && *claim ? IMPORT_HEADER " " STORED_USER_PREFIX "* " : "";
}

/* Checks the headers of a write. */
static bool check_headers(struct http_request *req)
{
    const struct http_head *head = http_request_head(req);
    const char *ambiguous = allow_find_ambiguous(head);
    char why[320];
    if (ambiguous) {
        (void)snprintf(why, sizeof why, ALLOW_AMBIGUOUS, ALLOW_NAME_SHOWN, ambiguous);
        return refuse(req, ST_BAD_REQUEST, why);
    }

    if (http_request_header(req, "Content-Range") || http_request_header(req, "Range"))
        return refuse(req, ST_BAD_REQUEST, /* RFC 9110, section 14.5 */
                      "partial writes (Content-Range or Range) are not supported. Send the entire "
                      "object (with curl, leave out -C and -r)");
    if (is_aws_chunked(req))
        return refuse(req, ST_NOT_IMPLEMENTED,
                      "aws-chunked bodies are not supported on this port. Send the object "
                      "unencoded (S3 clients: set x-amz-content-sha256: UNSIGNED-PAYLOAD)");

    for (size_t i = 0; i < head->header_count; i++) {
        const struct http_header *header = &head->headers[i];
        if (!allow_is_amz(header->name, strlen(header->name)) ||
            allow_header(allowed_headers(req), header))
            continue;

        (void)snprintf(why, sizeof why,
                       "the header '%.*s' is not supported on this port, so nothing was changed. "
                       "Leave it out, or send S3 requests to the S3 port (--s3)",
                       ALLOW_NAME_SHOWN, header->name);
        return refuse(req, ST_NOT_IMPLEMENTED, why);
    }
    return true;
}

static bool check_put(struct http_request *req)
{
    const struct http_head *head = http_request_head(req);
    const char *type = http_head_header(head, "Content-Type");
    const char *why = NULL;
    if (type && strlen(type) > META_TYPE_MAX)
        return refuse(req, ST_METADATA_TOO_LARGE,
                      "the Content-Type is longer than 255 bytes, so it cannot be stored. Send a "
                      "shorter one");

    /* If there is a body, put_request.c checks the digests. */
    enum status st = http_head_has_body(head) ? ST_OK : digests_check_empty(head, &why);
    if (st)
        return refuse(req, st, why);
    return true;
}

bool supported_on_key(struct http_request *req, const char *allowed)
{
    enum http_method method = http_request_method(req);
    if (!check_s3_features(req) || !check_version(req))
        return false;
    if (method == HTTP_PUT && http_request_has_body(req) && http_request_has(req, "from"))
        return refuse(req, ST_BAD_REQUEST,
                      "a PUT with ?from= copies another key, so it cannot have a body. Send "
                      "only one of the two");

    bool is_write = method == HTTP_PUT || method == HTTP_DELETE || method == HTTP_UNLINK;
    if (is_write && !check_headers(req))
        return false;
    if (!supported_parameters(req, allowed))
        return false;
    if (method == HTTP_PUT)
        return check_put(req);
    return true;
}
