/* Matches the actions, principals and conditions of a policy as MinIO does; see minio_policy.h. */
#include "tools/larder/import/minio_policy.h"

#include <fnmatch.h>
#include <stdcountof.h>
#include <string.h>

#include "common/base/json.h"

const struct minio_action minio_actions[] = {
    {"s3:GetObject", NULL},
    {"s3:GetObjectVersion", "s3:GetObject"},
    {"s3:GetObjectAttributes", NULL},
    {"s3:GetObjectVersionAttributes", "s3:GetObjectVersion"},
    {"s3:GetObjectTagging", NULL},
    {"s3:GetObjectVersionTagging", "s3:GetObjectTagging"},
    {"s3:PutObjectTagging", NULL},
    {"s3:PutObjectVersionTagging", "s3:PutObjectTagging"},
    {"s3:DeleteObjectTagging", NULL},
    {"s3:DeleteObjectVersionTagging", "s3:DeleteObjectTagging"},
    {"s3:DeleteObject", NULL},
    {"s3:DeleteObjectVersion", "s3:DeleteObject"},
    {"s3:ListBucket", NULL},
    {"s3:ListBucketVersions", "s3:ListBucket"},
    {"s3:PutObject", NULL},
    {"s3:GetObjectRetention", NULL},
    {"s3:BypassGovernanceRetention", NULL},
    {"s3:AbortMultipartUpload", NULL},
    {"s3:ListMultipartUploadParts", NULL},
    {"s3:ListBucketMultipartUploads", NULL},
    {"s3:CreateBucket", NULL},
    {"s3:DeleteBucket", NULL},
    {"s3:GetBucketLocation", NULL},
    {"s3:GetBucketPolicyStatus", NULL},
    {"s3:DeleteBucketPolicy", NULL},
    {"s3:GetObjectLegalHold", NULL},
    {"s3:PutObjectLegalHold", NULL},
    {"s3:GetBucketPolicy", NULL},
    {"s3:PutBucketPolicy", NULL},
    {"s3:GetBucketCors", NULL},
    {"s3:PutBucketCors", NULL},
    {"s3:GetBucketTagging", NULL},
    {"s3:PutBucketTagging", NULL},
    {"s3:GetBucketVersioning", NULL},
    {"s3:PutBucketVersioning", NULL},
    {"s3:GetBucketNotification", NULL},
    {"s3:PutBucketNotification", NULL},
    {"s3:GetBucketObjectLockConfiguration", NULL},
    {"s3:PutBucketObjectLockConfiguration", NULL},
    {"s3:GetLifecycleConfiguration", NULL},
    {"s3:PutLifecycleConfiguration", NULL},
    {"s3:GetEncryptionConfiguration", NULL},
    {"s3:PutEncryptionConfiguration", NULL},
    {"s3:GetReplicationConfiguration", NULL},
    {"s3:PutReplicationConfiguration", NULL},
};

const size_t minio_action_count = countof(minio_actions);
static_assert(sizeof minio_actions <= 64 * sizeof *minio_actions, "a set of actions has 64 bits");

const struct json *policy_item(const struct json *items, size_t i)
{
    if (json_is_list(items))
        return json_item(items, i);
    return i ? NULL : items;
}

const char *policy_text(const struct json *object, const char *name, size_t i)
{
    return json_text(policy_item(json_member(object, name), i));
}

bool matches_one_of(const char *const *patterns, const char *text)
{
    while (*patterns && fnmatch(*patterns, text, 0) != 0)
        patterns++;
    return *patterns != NULL;
}

bool policy_is_true(const struct json *values)
{
    return json_has_text(values, "true") || json_bool(policy_item(values, 0), false);
}

bool policy_matches(const struct json *patterns, const char *text)
{
    const char *pattern;
    for (size_t i = 0; (pattern = json_text(policy_item(patterns, i))); i++)
        if (!strchr(pattern, '[') && !fnmatch(pattern, text, FNM_NOESCAPE))
            return true;
    return false;
}

/* Compares the texts before the first wildcards. If one text is shorter, a wildcard must follow
 * it. */
bool patterns_may_overlap(const char *first, const char *second)
{
    size_t a = strcspn(first, "*?"), b = strcspn(second, "*?");
    return !strncmp(first, second, a < b ? a : b) && (a <= b || second[b]) && (b <= a || first[a]);
}

bool minio_is_for_everyone(const struct json *statement)
{
    const struct json *principal = json_member(statement, "Principal");
    return policy_matches(json_is_map(principal) ? json_member(principal, "AWS") : principal, "");
}

/* On MinIO, naming s3:GetObjectVersion also names s3:GetObject. */
static bool lists_action(const struct json *patterns, const char *name)
{
    return policy_matches(patterns, name) ||
           (!strcmp(name, "s3:GetObject") && json_has_text(patterns, "s3:GetObjectVersion"));
}

bool minio_covers(const struct json *statement, const char *name)
{
    return (!policy_text(statement, "Action", 0) ||
            lists_action(json_member(statement, "Action"), name)) &&
           !lists_action(json_member(statement, "NotAction"), name);
}

bool minio_has_default(const char *key)
{
    static const char *const keys[] = {
        "aws:Referer",         "aws:UserAgent", "aws:username", "aws:userid",
        "s3:signatureversion", "s3:authType",   "s3:versionid", NULL};
    return matches_one_of(keys, key);
}

bool minio_holds_without_key(const char *comparison, const char *key, const struct json *values)
{
    bool negated = strstr(comparison, "Not");
    if (!strstr(comparison, "String"))
        return strstr(comparison, "IfExists") || !strcmp(comparison, "NotIpAddress");
    if (minio_has_default(key)) {
        bool matches_empty =
            strstr(comparison, "Like") ? policy_matches(values, "") : json_has_text(values, "");
        return matches_empty != negated;
    }

    /* Without any value, "ForAllValues:" holds and other tests fail. A negation reverses that. */
    return (strstr(comparison, "ForAllValues:") != NULL) != negated;
}
