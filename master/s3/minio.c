/* Tells the users of MinIO's admin API and of its extensions to S3 what to use instead. */
#include "master/s3/minio.h"

#include <stdcountof.h>
#include <string.h>

#include "common/http/http_head.h"
#include "common/http/server/allow_list.h"
#include "master/s3/dispatch.h"
#include "master/s3/mc_admin/mc_commands.h"
#include "master/s3/objects/versions.h"
#include "master/s3/operations.h"
#include "master/s3/s3.h"

#define NO_ADMIN_API "larder does not have this part of MinIO's admin API. "
#define NO_REPLICATION                                                                             \
    "larder does not replicate buckets to other stores. To keep a copy elsewhere, use "            \
    "'larder follow'; see larder-offsite(7)"

/* The first entry that has one of its words in the request's path applies. */
static const struct {
    const char *words[4];
    const char *advice;
} replacements[] = {
    {{"replication", "remote-target", "batch"}, NO_REPLICATION},
    {{"import-iam"}, NO_ADMIN_API "Use 'larder import --users FILE'"},
    {{"/config", "config-kv", "/service"},
     NO_ADMIN_API "Change the options of 'larder server', and restart it. For webhooks, see "
                  "larder-notifications(7)"},
    {{"trace", "/log"}, NO_ADMIN_API "See larder-access-log(7)"},
    {{"user", "account", "access-key", "polic"},
     NO_ADMIN_API "Use 'larder key' for access keys and their permissions"},
    {{"heal"}, NO_ADMIN_API "Use 'larder scrub --wait'"},
    {{"pools"}, NO_ADMIN_API "Use 'larder status' and 'larder drain'"},
    {{"rebalance"}, NO_ADMIN_API "Use 'larder rebalance'"},
    {{"info"}, NO_ADMIN_API "Use 'larder status'"},
};

static bool path_has(const struct http_head *head, const char *word)
{
    return word && memmem(head->path, head->path_len, word, strlen(word));
}

static bool header_has(const struct s3 *s3, const char *name, const char *word)
{
    const char *value = s3_header(s3, name);
    return value && strstr(value, word);
}

/* These libraries send the same User-Agent from their S3 client and from their admin client. */
static bool is_minio_library(const struct s3 *s3)
{
    return header_has(s3, "User-Agent", "minio-py/") || header_has(s3, "User-Agent", "minio-java/");
}

/* Only the admin clients of those libraries sign without a region, which is their default. */
bool s3_is_from_admin_client(const struct s3 *s3)
{
    return header_has(s3, "User-Agent", "madmin-go") ||
           (!s3->host_bucket[0] && is_minio_library(s3) &&
            header_has(s3, "Authorization", "//s3/aws4_request"));
}

bool s3_is_from_mc(const struct s3 *s3)
{
    return header_has(s3, "User-Agent", " mc/") || header_has(s3, "User-Agent", " mc.exe/") ||
           header_has(s3, "User-Agent", " mcli/") || header_has(s3, "User-Agent", " minio-client/");
}

bool s3_is_minio_admin(const struct s3 *s3)
{
    const struct http_head *head = s3->head;
    if (head->path_len < strlen(MINIO_ADMIN_PATH) ||
        memcmp(head->path, MINIO_ADMIN_PATH, strlen(MINIO_ADMIN_PATH)) != 0)
        return false;
    return s3_is_from_admin_client(s3) ||
           (!s3->host_bucket[0] && s3_header(s3, "Authorization") && mc_is_command(head));
}

/* No request for an object has a command's parameters, or is a POST without parameters. */
bool s3_may_be_minio_object(const struct s3 *s3)
{
    return !s3_is_from_admin_client(s3) && !s3->head->query_len && s3->head->method != HTTP_POST;
}

/* Returns true if the request has a header of the allow list (allow_list.h), with a value. */
static bool has_header(const struct s3 *s3, const char *list)
{
    for (size_t i = 0; i < s3->head->header_count; i++)
        if (*s3->head->headers[i].value && allow_list_has_header(list, &s3->head->headers[i]))
            return true;
    return false;
}

static bool points_into_zip(const struct s3 *s3)
{
    SCOPED_BUF path = {};
    buf_add(&path, s3->key.bytes + s3->bucket_len, s3->key.len - s3->bucket_len);
    return s3_parameter(s3, "prefix", &path) && strstr(buf_text(&path), ".zip/");
}

/*
 * Returns true if mc reads or copies a key with the segment "..". MinIO has no such keys, so mc
 * trusts every key as a path. An uploader could otherwise make `mc mirror` write outside its
 * target, to any file or bucket.
 */
static bool would_mislead_mc(const struct s3 *s3)
{
    if (!s3_is_from_mc(s3))
        return false;

    if (s3->operation->start == s3_get_object)
        return memmem(s3->key.bytes, s3->key.len, "/../", strlen("/../")) != NULL;
    return header_has(s3, "x-amz-copy-source", "/../");
}

bool s3_minio_purges(const struct s3 *s3)
{
    return has_header(s3, "x-minio-force-delete? ");
}

const char *s3_minio_extension(const struct s3 *s3)
{
    const struct s3_operation *op = s3->operation;
    bool uploads =
        op->start == s3_create_upload || (op->start == s3_put_object && !(op->needs & COPIES));
    if (uploads && has_header(s3, "x-amz-meta-snowball-auto-extract? "))
        return "Nothing was stored, because larder does not unpack archives. Upload the files "
               "separately, or leave out x-amz-meta-snowball-auto-extract to store the archive";

    /* DeleteBucket accepts this header, because it succeeds only if nothing is left. */
    if (op->start == s3_delete_object && s3_minio_purges(s3) && s3_is_versioned(s3, &s3->key))
        return S3_NO_PURGE;

    if (s3_reads(s3) && has_header(s3, "x-minio-extract? ") && points_into_zip(s3))
        return "larder does not read the files in a ZIP archive (x-minio-extract). Download the "
               "archive and unpack it";
    if (would_mislead_mc(s3))
        return "mc cannot copy a key that contains '/../', because it would write outside its "
               "target. Use another client for this object";
    return NULL;
}

const char *s3_minio_advice(const struct s3 *s3)
{
    const struct http_head *head = s3->head;
    if (!s3_is_minio_admin(s3)) {
        /* MinIO adds parameters such as ?replication-metrics to S3's ?replication. */
        bool replicates = head->query_len >= strlen("replication") &&
                          memcmp(head->query, "replication", strlen("replication")) == 0;
        return replicates ? NO_REPLICATION : NULL;
    }

    if (mc_is_command(head)) /* The command exists, and has its own reason. */
        return NULL;
    for (size_t i = 0; i < countof(replacements); i++)
        for (size_t n = 0; n < countof(replacements[i].words); n++)
            if (path_has(head, replacements[i].words[n]))
                return replacements[i].advice;
    return NO_ADMIN_API "See 'MinIO equivalents' in larder-migration(7), and 'larder help'";
}
