/*
 * Checks the query parameters and headers of a request against allow lists. allow_list.h describes
 * the syntax of a list.
 */
#include "common/http/server/allow_list.h"

#include <stdcountof.h>
#include <string.h>
#include <strings.h>

/* Clients add these parameters to bypass caches. Names of a single character, such as "v" and "_",
 * count as cache busters too. */
static const char cache_busters[] =
    "cb ts rand random timestamp nocache no-cache cachebust cachebuster cacheBust cacheBuster ";

static const char harmless_headers[] =
    /* These belong to the signature, or describe the client. */
    "x-amz-date x-amz-content-sha256 x-amz-decoded-content-length x-amz-security-token "
    "x-amz-user-agent x-amz-api-version x-amz-sdk-invocation-id x-amz-sdk-request x-amz-sdk-retry "
    /* CloudFront adds the first. Some clients repeat the others from an earlier response. */
    "x-amz-cf-id x-amz-request-id x-amz-id-2 "
    /* These ask for extras that a response may omit. */
    "x-amz-te x-amz-checksum-mode x-amz-optional-object-attributes "
    /* These concern billing, AWS accounts and protections that are never enabled here. */
    "x-amz-request-payer x-amz-expected-bucket-owner x-amz-source-expected-bucket-owner x-amz-mfa "
    "x-amz-bypass-governance-retention x-amz-server-side-encryption-bucket-key-enabled "
    /* These turn a feature off. */
    "x-amz-object-lock-legal-hold=OFF x-amz-object-lock-event-hold=OFF "
    "x-amz-bucket-object-lock-enabled=false "
    /* Clients repeat this one in requests that do not create an object. */
    "x-amz-tagging "
    /* These are accepted and have no effect; see larder-api-details(7). */
    "x-amz-acl x-amz-storage-class x-amz-server-side-encryption=AES256 ";

static bool value_is(const struct parameter *item, const char *value, size_t len)
{
    return item->value_len == len && !strncasecmp(item->value, value, len);
}

static bool turns_on(const struct parameter *flag)
{
    return !flag->value_len || value_is(flag, "true", 4) || value_is(flag, "yes", 3) ||
           value_is(flag, "y", 1) || value_is(flag, "on", 2) || value_is(flag, "1", 1);
}

/* Returns whether an entry of the list matches the item. allow_list.h has the forms of an entry. */
static bool find(const char *list, const struct parameter *item,
                 int (*compare)(const char *, const char *, size_t))
{
    for (const char *end; (end = strchr(list, ' ')); list = end + 1) {
        size_t len = strcspn(list, " *=?");
        const char *mark = list + len;
        bool length_fits = *mark == '*' ? item->name_len >= len : item->name_len == len;
        if (!length_fits || compare(list, item->name, len) != 0)
            continue;

        bool value_fits = true;
        if (*mark == '?')
            value_fits = turns_on(item);
        else if (*mark == '=')
            value_fits = value_is(item, mark + 1, (size_t)(end - mark) - 1);
        if (value_fits)
            return true;
    }
    return false;
}

bool allow_list_has(const char *list, const struct parameter *parameter)
{
    return find(list, parameter, strncmp);
}

bool allow_is_amz(const char *name, size_t len)
{
    return len >= strlen("x-amz-") && !strncasecmp(name, "x-amz-", strlen("x-amz-"));
}

/* Returns whether a parameter is only a label, such as the "x-id" that the AWS SDKs add. S3
 * reserves names that start with "x-" for its users' logs. A name with a percent escape is not a
 * label, because it could decode to an x-amz- name. */
static bool is_label(const char *name, size_t len)
{
    return len > 2 && !strncasecmp(name, "x-", 2) && !allow_is_amz(name, len) &&
           !memchr(name, '%', len);
}

bool allow_parameter(const char *list, const struct parameter *parameter)
{
    return parameter->name_len <= 1 || is_label(parameter->name, parameter->name_len) ||
           allow_list_has(list, parameter) || allow_list_has(cache_busters, parameter);
}

bool allow_list_has_header(const char *list, const struct http_header *header)
{
    const struct parameter item = {.name = header->name,
                                   .name_len = strlen(header->name),
                                   .value = header->value,
                                   .value_len = strlen(header->value)};
    return find(list, &item, strncasecmp);
}

bool allow_header(const char *list, const struct http_header *header)
{
    return !*header->value || allow_list_has_header(harmless_headers, header) ||
           allow_list_has_header(list, header);
}

/* Returns the name of a parameter that has two different values, or "versionId" if that parameter
 * is empty. Returns NULL otherwise. The operations themselves refuse an empty "uploadId",
 * "partNumber" or "from". */
static const char *ambiguous_parameter(const struct http_head *head)
{
    static const char *const targets[] = {"versionId", "uploadId", "partNumber", "from"};
    for (size_t i = 0; i < countof(targets); i++) {
        struct parameter first = {}, next;
        for (size_t at = 0; query_next(head->query, head->query_len, &at, &next);) {
            if (next.name_len != strlen(targets[i]) ||
                memcmp(next.name, targets[i], next.name_len) != 0)
                continue;

            if (!first.name)
                first = next;

            /* The list "versionId= " matches an empty versionId. */
            if (allow_list_has("versionId= ", &next) || next.value_len != first.value_len ||
                memcmp(next.value, first.value, next.value_len) != 0)
                return targets[i];
        }
    }
    return NULL;
}

const char *allow_find_ambiguous(const struct http_head *head)
{
    static const char never_empty[] = "If-Match If-None-Match If-Unmodified-Since x-amz-if-* "
                                      "x-amz-copy-source-if-* x-amz-write-offset-bytes ";
    static const char single[] =
        "If-Unmodified-Since Content-MD5 x-amz-content-sha256 "
        "x-amz-copy-source* x-amz-metadata-directive x-amz-mp-object-size ";

    for (const struct http_header *header = head->headers;
         header < head->headers + head->header_count; header++) {
        bool empty = !header->value[strspn(header->value, ", \t")];
        if (empty && allow_list_has_header(never_empty, header))
            return header->name;
        if (allow_list_has_header(single, header) &&
            strcmp(http_head_header(head, header->name), header->value) != 0)
            return header->name;
    }

    return ambiguous_parameter(head);
}
