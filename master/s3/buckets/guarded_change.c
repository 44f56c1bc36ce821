/* Changes a bucket's settings only while the bucket exists, and repeats a change that another one
 * has overtaken. guarded_change.h lists the steps. */
#include "master/s3/buckets/guarded_change.h"

#include <string.h>

#include "common/http/conditions.h"
#include "master/s3/buckets/bucket_settings.h"
#include "master/s3/buckets/leftovers.h"
#include "master/s3/operations.h"
#include "master/s3/s3.h"

struct guarded {
    struct leftovers leftovers;
    struct settings_change change; /* Owns its strings. */
    bool may_repeat;               /* An overtaken change is tried again with the new number. */
    unsigned attempts;
    unsigned required; /* A bit for each setting that must exist afterwards. */
    void (*then)(struct s3 *s3);
};

static void guarded_clear(void *state)
{
    settings_change_free(&((struct guarded *)state)->change);
}

/* Checks If-Match and If-None-Match if the change concerns the policy. Returns false if it has
 * refused the request. */
static bool check_conditions(struct s3 *s3)
{
    if (!((const struct guarded *)s3->state)->change.text[SETTING_POLICY])
        return true;

    const char *policy = s3_settings(s3)->text[SETTING_POLICY];
    const char *match = s3_header(s3, "If-Match");
    const char *none_match = s3_header(s3, "If-None-Match");
    char etag[POLICY_ETAG_SIZE];
    if (policy && !s3_check(s3, policy_etag(policy, etag), NULL))
        return false;

    bool match_holds = !match || (policy && conditions_match(match, etag, false));
    bool none_match_holds = !none_match || !policy || !conditions_match(none_match, etag, true);
    if (match_holds && none_match_holds)
        return true;

    s3_refuse(s3, S3_PreconditionFailed,
              "The bucket's policy is not the one that the request expects. Read the policy again");
    return false;
}

/* Ends the request after step 4. `st` is ST_NOT_FOUND if the bucket has been deleted meanwhile. */
static void end_if_found(struct s3 *s3, enum status st)
{
    const struct guarded *guarded = s3->state;

    /*
     * A required setting also counts as lacking if the bucket has a deletion mark, because that
     * DeleteBucket may have deleted the marker before this request wrote it.
     */
    bool lacks_setting = guarded->required && s3_settings(s3)->text[SETTING_DELETING];
    for (enum setting i = 0; i < SETTING_COUNT; i++)
        lacks_setting |= guarded->required >> i & 1 && !s3_settings(s3)->text[i];

    if (st == ST_NOT_FOUND)
        s3_refuse(s3, S3_NoSuchBucket, NULL);
    else if (lacks_setting)
        s3_refuse(
            s3, S3_OperationAborted,
            "The bucket lacks a requested setting, because another request deleted or changed "
            "the bucket during its creation. Delete the bucket, and create it again");
    else if (s3_check(s3, st, NULL))
        guarded->then(s3);
}

static void attempt(struct guarded *guarded);

static void stored(void *arg, enum status st, const struct setting_error *error)
{
    struct guarded *guarded = arg;
    struct s3 *s3 = guarded->leftovers.s3;
    if (guarded->may_repeat && !strcmp(error->code, SETTINGS_OVERTAKEN))
        attempt(guarded);
    else if (s3_check_settings_change(s3, st, error))
        s3_remove_leftovers(s3, end_if_found);
}

static void store_if_found(struct s3 *s3, enum status st)
{
    struct guarded *guarded = s3->state;
    if (st == ST_NOT_FOUND)
        s3_refuse(s3, S3_NoSuchBucket, NULL);
    else if (s3_check(s3, st, NULL))
        s3_start_settings_change(s3, &guarded->change, stored, guarded);
}

static void attempt(struct guarded *guarded)
{
    struct s3 *s3 = guarded->leftovers.s3;
    guarded->change.if_number = s3_settings(s3)->number;
    if (guarded->attempts++ == SETTINGS_ATTEMPTS_MAX)
        s3_refuse(s3, S3_SlowDown, SETTINGS_CONTESTED);
    else if (check_conditions(s3))
        s3_find_bucket_eager(s3, &s3->key, false, store_if_found);
}

/*
 * Continues after step 1, which is a conditional change of nothing. That change is overtaken if the
 * settings have a number already, which is no error.
 */
static void numbered(void *arg, enum status st, const struct setting_error *error)
{
    struct guarded *guarded = arg;
    if (!strcmp(error->code, SETTINGS_OVERTAKEN) ||
        s3_check_settings_change(guarded->leftovers.s3, st, error))
        attempt(guarded);
}

/* Starts a guarded change. `required` has a bit for each setting that must exist afterwards. */
static void start(struct s3 *s3, const struct settings_change *change, unsigned required,
                  void (*then)(struct s3 *s3))
{
    static const struct settings_change nothing = {.is_conditional = true};
    const struct bucket_settings *settings = s3_settings(s3);
    if (!s3_check_quota_change(s3, change))
        return;

    struct settings_change copy; /* The strings of `change` may belong to the current state. */
    settings_change_copy(&copy, change);

    struct guarded *guarded = s3_state(s3, sizeof *guarded, guarded_clear);
    guarded->change = copy;
    guarded->required = required;
    guarded->then = then;
    if (copy.is_conditional) {
        s3_start_settings_change(s3, &copy, stored, guarded);
        return;
    }

    guarded->may_repeat = true;
    guarded->change.is_conditional = true;
    /* Step 1 is needed only if the change stores a document. */
    if (!settings->unknown && settings_change_stores(&copy))
        s3_start_settings_change(s3, &nothing, numbered, guarded);
    else
        attempt(guarded);
}

void s3_change_guarded(struct s3 *s3, const struct settings_change *change,
                       void (*then)(struct s3 *s3))
{
    start(s3, change, 0, then);
}

void s3_confirm_settings(struct s3 *s3, const struct settings_change *initial,
                         void (*then)(struct s3 *s3))
{
    unsigned required = 0;
    for (enum setting i = 0; i < SETTING_COUNT; i++)
        if (initial->text[i] && *initial->text[i])
            required |= 1U << i;
    start(s3, &(struct settings_change){}, required, then);
}
