/*
 * Finds the bucket in the host name of a request. Also detects requests whose host name contains a
 * bucket that --s3-domain does not cover, so that they are not mistaken for other operations.
 */
#include "master/s3/host.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/http/server/allow_list.h"
#include "master/config.h"
#include "master/context.h"
#include "master/s3/s3.h"

/* Returns the length of a host without its port and its final dot. */
static size_t name_length(const char *host)
{
    size_t len = host ? strcspn(host, ":") : 0;
    return len && host[len - 1] == '.' ? len - 1 : len;
}

void s3_bucket_of_host(const char *domain, const struct http_head *head,
                       char bucket[KEY_BUCKET_MAX + 1])
{
    const char *host = domain ? http_head_header(head, "Host") : NULL;
    bucket[0] = 0;
    if (!host)
        return;

    size_t len = name_length(host), tail = strlen(domain) + 1;
    if (len <= tail || len - tail > KEY_BUCKET_MAX || host[len - tail] != '.' ||
        strncasecmp(host + len - tail + 1, domain, tail - 1) != 0)
        return;

    for (size_t i = 0; i < len - tail; i++)
        bucket[i] = (char)tolower((unsigned char)host[i]);
    bucket[len - tail] = 0;
}

bool s3_host_may_name_bucket(const struct s3 *s3)
{
    const char *domain = s3->worker->master->config->s3_domain;
    const char *host = s3_header(s3, "Host");
    size_t len = name_length(host);
    if (!len || s3->host_bucket[0] ||
        (domain && strlen(domain) == len && !strncasecmp(host, domain, len)))
        return false;

    /* An IP address, or a name without a dot, contains no bucket. */
    return host[0] != '[' && memchr(host, '.', len) && strspn(host, "0123456789.") < len;
}

/* Returns whether the x-id parameter names an operation on an object. The JavaScript and Go SDKs
 * send that parameter. */
static bool names_object_operation(const struct http_head *head)
{
    static const char operations[] =
        "x-id=PutObject x-id=GetObject x-id=DeleteObject x-id=CopyObject x-id=UploadPart "
        "x-id=UploadPartCopy x-id=ListParts x-id=CreateMultipartUpload "
        "x-id=CompleteMultipartUpload x-id=AbortMultipartUpload ";
    struct parameter parameter;
    for (size_t at = 0; query_next(head->query, head->query_len, &at, &parameter);)
        if (allow_list_has(operations, &parameter))
            return true;
    return false;
}

/* Returns whether this is a content type that SDKs and HTTP libraries send with any request,
 * including CreateBucket. */
static bool is_default_type(const char *type)
{
    return !*type || strcasestr(type, "/xml") || strcasestr(type, "/octet-stream") ||
           strcasestr(type, "/x-www-form-urlencoded");
}

/*
 * Returns whether the request has a header that only an upload would have.
 *
 * If an upload's bucket is in a host name that --s3-domain does not cover, the upload looks like a
 * CreateBucket. s3_create_bucket() refuses such an upload if it has a body, because that body is
 * not a bucket configuration. An empty upload can be recognized only by its headers.
 */
static bool has_object_header(const struct http_head *head)
{
    static const char always[] = "x-amz-meta-* x-amz-copy-source x-amz-sdk-checksum-algorithm "
                                 "Content-Disposition Content-Language Expires ";
    static const char without_body[] = "x-amz-checksum-crc* x-amz-checksum-sha* Content-Encoding ";
    const char *type = http_head_header(head, "Content-Type");
    bool empty = !http_head_has_body(head);

    for (const struct http_header *at = head->headers; at < head->headers + head->header_count;
         at++)
        if (allow_list_has_header(always, at) || (empty && allow_list_has_header(without_body, at)))
            return true;
    return empty && type && !is_default_type(type);
}

bool s3_bucket_suspected_in_host(const struct s3 *s3, struct key *bucket)
{
    const char *host = s3_header(s3, "Host");
    if (!s3_host_may_name_bucket(s3) || http_head_has_body(s3->head) || !strchr(s3->key.bytes, '.'))
        return false;

    int len = (int)strcspn(host, ".");
    if (!len || len > KEY_BUCKET_MAX)
        return false;

    bucket->len = (size_t)snprintf(bucket->bytes, sizeof bucket->bytes, "/%.*s/", len, host);
    for (char *c = bucket->bytes; *c; c++)
        *c = (char)tolower((unsigned char)*c);
    return !key_is_admin(bucket->bytes, bucket->len) &&
           account_may_see(s3->signer.account, bucket->bytes, bucket->len);
}

bool s3_is_misaddressed(const struct s3 *s3)
{
    if (s3->key.len > s3->bucket_len)
        return false;
    if (names_object_operation(s3->head))
        return true;
    if (!s3_host_may_name_bucket(s3))
        return false;

    if (s3_has_parameter(s3, "uploadId"))
        return true;
    if (s3->head->method == HTTP_POST)
        return s3_has_parameter(s3, "uploads");
    return s3->head->method == HTTP_PUT && !s3_has_parameter(s3, "acl") &&
           has_object_header(s3->head);
}
