/*
 * Handles PUT /BUCKET?create-with-policy. The marker is written before the policy, and only the
 * request that has created the marker goes on to write the policy. A failure therefore leaves a
 * private bucket or none, and a repeated request changes nothing.
 *
 * The policy is stored only if the settings still have the number that they had before the marker
 * was written. The request first makes sure that this number is not 0, so that a DeleteBucket or a
 * DeleteBucketPolicy advances it (objects/settings_change.h).
 */
#include <stdlib.h>
#include <string.h>

#include "common/access/accounts/restore_key.h"
#include "common/base/alloc.h"
#include "master/buckets/access_settings.h"
#include "master/context.h"
#include "master/s3/allows.h"
#include "master/s3/buckets/bucket_settings.h"
#include "master/s3/buckets/buckets.h"
#include "master/s3/buckets/leftovers.h"
#include "master/s3/operations.h"
#include "master/s3/s3.h"
#include "master/shards/settings_copies.h"

/* The state of a request that creates a bucket with a policy. */
struct opening {
    struct leftovers leftovers;
    char *policy;
    uint64_t number; /* The number of the settings before the marker was written. */
};

static void opening_clear(void *state)
{
    free(((struct opening *)state)->policy);
}

static void opening_marked(void *arg, enum status st, const char *why, const char *)
{
    struct s3 *s3 = arg;
    const struct opening *opening = s3->state;
    const struct settings_change change = {.text[SETTING_POLICY] = opening->policy,
                                           .is_conditional = true,
                                           .if_number = opening->number};
    if (st == ST_EXISTS)
        s3_refuse(s3, S3_BucketAlreadyOwnedByYou, NULL);
    else if (s3_check(s3, st, why))
        s3_change_settings(s3, &change, 200);
}

static void mark_if_missing(struct s3 *s3, enum status st)
{
    if (st == ST_NOT_FOUND)
        s3_change_marker(s3, true, opening_marked);
    else if (s3_check(s3, st, NULL))
        s3_refuse(s3, S3_BucketAlreadyOwnedByYou, NULL);
}

/*
 * Runs when the leftovers are gone and the settings have a number. The bucket is looked up again,
 * because a native PUT creates it without a marker.
 */
static void prepared(struct s3 *s3, enum status)
{
    struct opening *opening = s3->state;
    opening->number = s3_settings(s3)->number;
    s3_find_bucket_eager(s3, &s3->key, false, mark_if_missing);
}

/*
 * Returns whether the bucket may have its name. A restore of an offsite copy, which is recognized
 * by its policy, may also create buckets whose names only the native API allows.
 */
static bool accepts_name(const struct s3 *s3, const char *policy)
{
    char name[KEY_BUCKET_MAX + 1];
    s3_bucket_name(s3, name);
    return restore_policy_closes(policy) ? restore_is_bucket_name(name)
                                         : s3_is_valid_bucket_name(s3);
}

/*
 * Starts to create the bucket if it is missing. If it exists with the same policy, the request is a
 * repetition, and succeeds. Nothing is created while the policy is certain to fail, so that a later
 * attempt can succeed.
 */
static void open_missing(struct s3 *s3, enum status st)
{
    const struct opening *opening = s3->state;
    const struct bucket_settings *settings = s3_settings(s3);
    const char *stored = settings->text[SETTING_POLICY];
    char why[SHARDS_WHY];

    if (!st && stored && !strcmp(stored, opening->policy))
        s3_respond(s3, 200);
    else if (!st)
        s3_refuse(s3, S3_BucketAlreadyOwnedByYou, NULL);
    else if (st != ST_NOT_FOUND)
        s3_fail(s3, st, NULL);
    else if (!accepts_name(s3, opening->policy))
        s3_refuse(s3, S3_InvalidBucketName, NULL);
    else if (settings->unknown)
        s3_fail(s3, ST_LAGGING, SETTINGS_UNKNOWN);
    else if (!settings_can_spread(s3->worker->master->shards, why))
        s3_fail(s3, ST_SHARD_UNAVAILABLE, why);
    else if (s3_check_policy(s3, opening->policy))
        s3_remove_leftovers(s3, prepared);
}

/* Returns false if it has refused the request. */
static bool check_policy_syntax(struct s3 *s3, const char *text)
{
    char bucket[KEY_BUCKET_MAX + 1];
    struct setting_error error = {};
    void *parsed = NULL;
    s3_bucket_name(s3, bucket);
    bool valid = policy_kind.parse(bucket, text, strlen(text), &parsed, &error);
    if (parsed)
        policy_kind.free(parsed);

    if (!valid)
        s3_refuse_setting(s3, &error);
    return valid;
}

static void opening_read(struct s3 *s3, const char *text)
{
    if (!check_policy_syntax(s3, text))
        return;

    struct opening *opening = s3_state(s3, sizeof *opening, opening_clear);
    opening->leftovers.needs_number = true;
    opening->policy = xstrdup(text);
    s3_find_bucket_eager(s3, &s3->key, false, open_missing);
}

void s3_create_with_policy(struct s3 *s3)
{
    if (s3_may(s3, RIGHT_WRITE, &s3->key) &&
        s3_allows(s3, ACTION_CreateBucket, s3->key.bytes, s3->key.len))
        s3_read_setting(s3, SETTING_POLICY, opening_read);
    else
        s3_deny_extra(s3, ACTION_CreateBucket, "creating a bucket needs the write permission");
}
