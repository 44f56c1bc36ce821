/*
 * Finds the bucket in the host name of a request. Also detects requests whose host name contains a
 * bucket that --s3-domain does not cover, so that they are not mistaken for other operations.
 */
#include "master/s3/host.h"

#include <ctype.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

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

/* Sets `bucket` to "/PREFIX/", where PREFIX is the first `len` bytes of `host` in lower case. */
static void name_bucket(struct key *bucket, const char *host, size_t len)
{
    bucket->len = (size_t)snprintf(bucket->bytes, sizeof bucket->bytes, "/%.*s/", (int)len, host);
    for (char *c = bucket->bytes; *c; c++)
        *c = (char)tolower((unsigned char)*c);
}

static bool may_see_bucket(const struct s3 *s3, const struct key *bucket)
{
    return !key_is_admin(bucket->bytes, bucket->len) &&
           account_may_see(s3->signer.account, bucket->bytes, bucket->len);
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

/* Returns the length of the host name in `url` if the first `len` bytes of `host` are that name or
 * one of its subdomains, and otherwise 0. `url` needs no scheme, and may be NULL. */
static size_t matching_length(const char *host, size_t len, const char *url)
{
    if (!url)
        return 0;

    const char *scheme_end = strstr(url, "://");
    const char *name = scheme_end ? scheme_end + strlen("://") : url;
    size_t name_len = name_length(name);
    if (name_len > len || strncasecmp(host + len - name_len, name, name_len) != 0)
        return 0;
    return name_len == len || host[len - name_len - 1] == '.' ? name_len : 0;
}

bool s3_host_has_prefix(const struct config *config, const char *host, struct key *bucket)
{
    const char *const names[] = {"localhost",       config->host_name, config->listen,
                                 config->advertise, config->s3_url,    config->s3_domain};
    size_t len = name_length(host), longest = 0;
    if (!len)
        return false;

    for (size_t i = 0; i < countof(names); i++)
        longest = MAX(longest, matching_length(host, len, names[i]));
    for (size_t i = 0; i < config->names.count; i++)
        longest = MAX(longest, matching_length(host, len, config->names.items[i]));
    if (!longest || longest + 1 >= len)
        return false;

    size_t prefix_len = len - longest - 1;
    if (prefix_len > KEY_BUCKET_MAX || memchr(host, '/', prefix_len))
        return false;

    name_bucket(bucket, host, prefix_len);
    return true;
}

/* Only the master that the client has connected to knows the names at which it is reached. */
bool s3_host_may_contradict_path(const struct s3 *s3, struct key *bucket)
{
    if (s3->hops || s3->probe || !s3_host_may_name_bucket(s3))
        return false;
    return s3_host_has_prefix(s3->worker->master->config, s3_header(s3, "Host"), bucket) &&
           may_see_bucket(s3, bucket);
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

    size_t len = strcspn(host, ".");
    if (!len || len > KEY_BUCKET_MAX)
        return false;

    name_bucket(bucket, host, len);
    return may_see_bucket(s3, bucket);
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
