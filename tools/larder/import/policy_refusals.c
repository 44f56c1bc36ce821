/* Finds the requests that a policy allows on MinIO, but may not allow in larder; see
 * policy_refusals.h. */
#include "tools/larder/import/policy_refusals.h"

#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/json.h"
#include "tools/larder/import/minio_policy.h"

/* What a request acts on, and so which resources of a statement can apply to it. */
enum scope { OBJECTS, BUCKET };

/* A request for which MinIO checks one action, and larder also checks another. */
struct need {
    const char *on_minio;
    const char *on_larder; /* NULL if the translation never allows the request. */
    enum scope minio_scope, larder_scope;
};

/* The statements that govern a user, or the anonymous clients of a bucket. */
struct review {
    const struct json **statements;
    size_t count;
    bool is_of_user;
    /* Whether a condition tests tags, or tests the version ID. `tests_absent` is set if a request
     * that lacks a tested value may be allowed by MinIO, but refused by larder. */
    bool tests_tags, tests_version, tests_absent;
    const struct json *current; /* The statement whose conditions are being read. */
    const char *comparison;
};

static bool is_allow(const struct json *statement)
{
    return !strcmp(string_member(statement, "Effect"), "Allow");
}

/* Returns whether a resource pattern can match something in `scope`. In a user's policy, a pattern
 * for all objects of a bucket also matches the bucket. */
static bool reaches(const struct review *review, const char *resource, enum scope scope)
{
    const char *slash = strchr(resource, '/');
    if (scope == OBJECTS)
        return slash || strchr(resource, '*');
    return !slash || (review->is_of_user && !slash[1 + strspn(slash + 1, "*")]);
}

/* Returns whether the statement may govern the action on something that matches `within`. */
static bool governs(const struct review *review, const struct json *statement, const char *action,
                    enum scope scope, const char *within)
{
    const char *resource;
    if (!minio_covers(statement, action))
        return false;
    for (size_t i = 0; (resource = policy_text(statement, "Resource", i)); i++)
        if (reaches(review, resource, scope) && patterns_may_overlap(resource, within))
            return true;
    return !policy_text(statement, "Resource", 0);
}

/* Returns whether larder's action is certain to be allowed if `allow` applies to `resource`. */
static bool is_granted(const struct review *review, const struct json *allow, const char *resource,
                       const struct need *need)
{
    bool is_same_scope = need->minio_scope == need->larder_scope;
    if (!need->on_larder)
        return false;
    if (is_same_scope && minio_covers(allow, need->on_larder))
        return true;

    /* Otherwise, another Allow without a condition must cover all that larder checks. */
    SCOPED_BUF wanted = {};
    buf_add(&wanted, resource, is_same_scope ? strlen(resource) : strcspn(resource, "/"));
    if (!is_same_scope && need->larder_scope == OBJECTS)
        buf_adds(&wanted, "/*");
    for (size_t i = 0; i < review->count; i++) {
        const struct json *other = review->statements[i];
        if (is_allow(other) && !json_member(other, "Condition") &&
            minio_covers(other, need->on_larder) &&
            policy_matches(json_member(other, "Resource"), buf_text(&wanted)))
            return true;
    }
    return false;
}

/* Returns whether MinIO may allow the request within a pattern of resources, and larder not. */
static bool may_lack(const struct review *review, struct need need, const char *within)
{
    bool is_allowed = false, is_denied = false;
    for (size_t i = 0; i < review->count; i++) {
        const struct json *statement = review->statements[i];
        const char *resource;

        /* A Deny matters if it governs larder's action, unless it refuses the request on MinIO
         * too. */
        if (!is_allow(statement)) {
            is_denied |=
                need.on_larder &&
                governs(review, statement, need.on_larder, need.larder_scope, within) &&
                (need.minio_scope != need.larder_scope || !minio_covers(statement, need.on_minio));
            continue;
        }
        if (!governs(review, statement, need.on_minio, need.minio_scope, within))
            continue;

        /* MinIO may allow the request, so larder must allow it for each of these resources. */
        is_allowed = true;
        if (!policy_text(statement, "Resource", 0) && !is_granted(review, statement, "*", &need))
            return true;
        for (size_t j = 0; (resource = policy_text(statement, "Resource", j)); j++)
            if (reaches(review, resource, need.minio_scope) &&
                patterns_may_overlap(resource, within) &&
                !is_granted(review, statement, resource, &need))
                return true;
    }

    return is_allowed && is_denied;
}

/*
 * Returns whether MinIO may allow the action on anything. A need without `on_larder` is never
 * granted, so may_lack() then only looks for an Allow.
 */
static bool may_allow(const struct review *review, const char *action, enum scope scope)
{
    return may_lack(review, (struct need){action, NULL, scope, scope}, "*");
}

/*
 * Returns whether larder may refuse requests for ACLs and some other settings, for which MinIO
 * checks only the actions for the bucket's policy.
 */
static bool may_lack_acls(const struct review *review)
{
    static const struct need needs[] = {
        {"s3:GetBucketPolicy", "s3:GetBucketAcl", BUCKET, BUCKET},
        {"s3:GetBucketPolicy", "s3:GetObjectAcl", BUCKET, OBJECTS},
        {"s3:GetBucketPolicy", "s3:GetBucketLogging", BUCKET, BUCKET},
        {"s3:GetBucketPolicy", "s3:GetBucketWebsite", BUCKET, BUCKET},
        {"s3:GetBucketPolicy", "s3:GetBucketRequestPayment", BUCKET, BUCKET},
        {"s3:GetBucketPolicy", "s3:GetAccelerateConfiguration", BUCKET, BUCKET},
        {"s3:PutBucketPolicy", "s3:PutBucketAcl", BUCKET, BUCKET},
        {"s3:PutBucketPolicy", "s3:PutObjectAcl", BUCKET, OBJECTS},
        {"s3:PutBucketPolicy", "s3:GetObject", BUCKET, OBJECTS},
    };

    for (const struct need *need = needs; need < needs + countof(needs); need++)
        if (review->is_of_user ? may_lack(review, *need, "*")
                               : may_allow(review, need->on_minio, BUCKET))
            return true;
    return false;
}

/* Returns whether larder may refuse a request that sets a lock in one of the locked buckets. */
static bool may_lack_locks(const struct review *review, const char *locked_buckets)
{
    static const struct need needs[] = {
        {"s3:PutObject", "s3:PutObjectLegalHold", OBJECTS, OBJECTS},
        {"s3:PutObject", "s3:PutObjectRetention", OBJECTS, OBJECTS},
        {"s3:PutObject", NULL, OBJECTS, OBJECTS},
        {"s3:PutObjectRetention", NULL, OBJECTS, OBJECTS},
    };

    /* The first two rows are for a user, and the last two for anonymous clients. */
    const struct need *need = review->is_of_user ? needs : needs + 2;
    for (const char *at = locked_buckets; *at; at += strspn(at, ",")) {
        char within[128];
        int len = (int)strcspn(at, ",");
        (void)snprintf(within, sizeof within, "arn:aws:s3:::%.*s/*", len, at);
        if (may_lack(review, need[0], within) || may_lack(review, need[1], within))
            return true;
        at += len;
    }
    return false;
}

/* Returns whether a statement of a user takes `action` away, but leaves `other`. A Deny does that
 * by covering only `action`, and an Allow with a NotAction by covering only `other`. */
static bool separates(const struct review *review, const char *action, const char *other)
{
    for (size_t i = 0; i < review->count; i++) {
        const struct json *statement = review->statements[i];
        bool is_exception = is_allow(statement);
        if ((!is_exception || policy_text(statement, "NotAction", 0)) &&
            minio_covers(statement, action) != is_exception &&
            minio_covers(statement, other) == is_exception)
            return true;
    }
    return false;
}

/* Returns whether the translation drops an action for versions that has an effect on MinIO. It
 * drops one from an Allow that does not also name the action that MinIO checks. */
static bool drops(const struct review *review, const struct minio_action *action)
{
    for (size_t i = 0; i < review->count; i++)
        if (is_allow(review->statements[i]) && minio_covers(review->statements[i], action->name) &&
            !minio_covers(review->statements[i], action->also))
            return may_allow(review, action->also, OBJECTS);
    return false;
}

/* Returns whether larder may refuse a request for a version that MinIO allows. A user's Allow also
 * covers versions. But larder applies every Deny and every exception to versions, whereas MinIO
 * ignores most of those that name only one action of a pair. */
static bool may_lack_versions(const struct review *review)
{
    for (const struct minio_action *at = minio_actions; at < minio_actions + minio_action_count;
         at++) {
        if (!at->also)
            continue;

        enum scope scope = strstr(at->name, "Bucket") ? BUCKET : OBJECTS;
        if (review->is_of_user) {
            if (separates(review, at->name, at->also) && may_allow(review, at->also, scope))
                return true;
        } else if ((scope == OBJECTS && drops(review, at)) ||
                   may_lack(review, (struct need){at->also, at->name, scope, scope}, "*")) {
            return true;
        }
    }

    if (review->tests_version)
        return true;
    if (separates(review, "s3:ListBucket", "s3:ListBucketVersions") &&
        may_allow(review, "s3:ListBucketVersions", BUCKET))
        return true;

    bool separates_attributes =
        separates(review, "s3:GetObjectAttributes", "s3:GetObjectVersionAttributes") ||
        separates(review, "s3:GetObject", "s3:GetObjectVersion");
    return separates_attributes && may_allow(review, "s3:GetObjectVersionAttributes", OBJECTS);
}

/* For these keys, a user's condition gets the stricter of MinIO's and AWS's results. */
static const char *const strict_keys[] = {"aws:Referer", "aws:UserAgent", "s3:max-keys", NULL};

static void review_condition(void *arg, const char *key, const struct json *values)
{
    struct review *review = arg;
    const char *name = review->comparison;
    review->tests_tags |= strstr(key, TAG_KEY) != NULL;
    review->tests_version |= !strcmp(key, "s3:versionid");
    if (!review->is_of_user || !matches_one_of(strict_keys, key) || strchr(name, ':'))
        return;

    /*
     * Find the condition's result for a request that lacks the key, on AWS and on MinIO. A
     * difference matters if MinIO's result is the more lenient one.
     */
    bool is_null = !strcmp(name, "Null");
    bool on_aws =
        is_null ? policy_is_true(values) : strstr(name, "Not") || strstr(name, "IfExists");
    bool on_minio =
        is_null ? on_aws != minio_has_default(key) : minio_holds_without_key(name, key, values);
    review->tests_absent |= on_minio != on_aws && on_minio == is_allow(review->current);
}

static void review_conditions(void *arg, const char *comparison, const struct json *keys)
{
    struct review *review = arg;
    review->comparison = comparison;
    json_each(keys, review_condition, review);
}

static void name_anonymous_refusals(const struct review *review, const char *locked_buckets,
                                    struct buf *out)
{
    if (may_lack_versions(review))
        buf_adds(out, "anonymous requests for versions: they get 403, unless you allow "
                      "s3:GetObjectVersion or a similar action\n");
    if (may_lack(review, (struct need){"s3:GetObject", "s3:ListBucket", OBJECTS, BUCKET}, "*"))
        buf_adds(out, "anonymous downloads of missing objects: they get 403 instead of 404, unless "
                      "you allow s3:ListBucket, which reveals all keys\n");

    if (may_lack(review, (struct need){"s3:PutObject", "s3:PutObjectTagging", OBJECTS, OBJECTS},
                 "*"))
        buf_adds(out, "anonymous uploads with tags: allow s3:PutObjectTagging\n");
    if (may_allow(review, "s3:PutObject", OBJECTS))
        buf_adds(out, "anonymous copies of tagged objects: allow s3:GetObjectTagging for the "
                      "original, and s3:PutObjectTagging for the copy\n");

    if (may_lack_locks(review, locked_buckets))
        buf_adds(out, "anonymous requests that set a lock: allow s3:PutObjectRetention and "
                      "s3:PutObjectLegalHold, or use an access key\n");
    if (may_lack_acls(review))
        buf_adds(out, "anonymous requests for ACLs and for settings such as logging: use an access "
                      "key\n");

    if (review->tests_tags)
        buf_adds(out,
                 "some anonymous requests under a condition on tags: larder may refuse "
                 "copies and changes of tags, so try your clients; see larder-minio-policies(7)\n");
}

static void name_user_refusals(const struct review *review, const char *locked_buckets,
                               struct buf *out)
{
    if (may_lack_versions(review))
        buf_adds(out, "some requests for versions: check each Deny, NotAction and s3:versionid, "
                      "because larder applies them to more requests than MinIO does\n");

    if (may_lack_locks(review, locked_buckets))
        buf_adds(out, "uploads that set a lock: allow s3:PutObjectRetention and "
                      "s3:PutObjectLegalHold\n");
    if (may_lack_acls(review))
        buf_adds(out,
                 "some requests for ACLs and for settings such as logging: allow their own "
                 "actions, such as s3:GetObjectAcl; sharing an object also needs s3:GetObject\n");

    if (review->tests_tags)
        buf_adds(out, "some requests under a condition on tags: use s3:ExistingObjectTag only for "
                      "reading, and s3:RequestObjectTag only for uploads\n");
    if (review->tests_absent)
        buf_adds(out, "requests that lack a value which a condition tests: have clients send the "
                      "Referer, User-Agent or max-keys, or remove the condition\n");
}

bool policy_name_refusals(const struct buf *text, bool is_of_user, const char *locked_buckets,
                          struct buf *out)
{
    SCOPED_JSON *json = json_parse(buf_text(text), text->len, NULL);
    if (!json)
        return false;

    struct review review = {.is_of_user = is_of_user};
    const struct json *policy;

    size_t most = 1;
    for (size_t i = 0; (policy = policy_item(json, i)); i++)
        most += json_count(json_member(policy, "Statement")) + 1;
    review.statements = (const struct json **)xcalloc(most, sizeof(const struct json *));

    /* Collect the statements that apply, and note what their conditions test. */
    for (size_t i = 0; (policy = policy_item(json, i)); i++)
        for (size_t j = 0; (review.current = policy_item(json_member(policy, "Statement"), j)); j++)
            if (is_of_user || minio_is_for_everyone(review.current)) {
                review.statements[review.count++] = review.current;
                json_each(json_member(review.current, "Condition"), review_conditions, &review);
            }

    if (is_of_user)
        name_user_refusals(&review, locked_buckets, out);
    else
        name_anonymous_refusals(&review, locked_buckets, out);
    if (is_of_user && strstr(text->data, "jwt:"))
        buf_adds(out, "requests that lack a claim, or have *, ? or / in it: give the policy only "
                      "to people from single sign-on, and check their tokens\n");

    free((void *)review.statements);
    return true;
}
