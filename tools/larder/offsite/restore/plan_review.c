/* Prints the plan of a restore, and finds what needs the user's consent or forbids the restore. */
#include "common/base/json.h"
#include "tools/larder/api/object_list.h"
#include "tools/larder/offsite/restore/plan.h"
#include "tools/larder/offsite/restore/restore_rules.h"
#include "tools/larder/offsite/restore/restore_settings.h"
#include "tools/larder/terminal/output.h"

struct review {
    struct plan *plan;
    const struct offsite_options *options;
    enum plan_verdict verdict;
    bool lacks_tags; /* Some objects will be uploaded without their tags. */
};

static void ask_consent_if(struct review *review, bool is_needed)
{
    if (is_needed && review->verdict == PLAN_HARMLESS)
        review->verdict = PLAN_NEEDS_CONSENT;
}

bool plan_is_for_other_store(const struct plan *plan)
{
    const char *copied = plan->source->chosen.copied;
    return *copied && strcmp(copied, plan->store->token.store) != 0;
}

/* --- The store --- */

/* Refuses to restore protected objects into a store without access keys, which can neither close a
 * bucket nor enforce a Deny. */
static bool check_access_keys(const struct plan *plan)
{
    bool needs_keys = plan->source->chosen.target.needs_keys;
    for (size_t i = 0; i < plan->count; i++)
        needs_keys |= restore_policy_denies(string_member(plan->buckets[i]->saved, "policy"));
    if (!needs_keys || *plan->store->token.access_key || plan->source->options->without_settings)
        return true;

    output_error("cannot restore, because the copied store demanded credentials, but this store "
                 "has no access keys. Restart it with a root access key; see "
                 "larder-one-machine(7). To restore unprotected objects, add --without-settings");
    return false;
}

/* Names the store, and asks for consent if the token may be that of an unrelated store. */
static void show_store(struct review *review)
{
    struct client *client = review->plan->store->client;
    say("Restoring into the store at %s.\n", client_responder(client));
    if (!plan_is_for_other_store(review->plan))
        return;

    bool is_empty = object_list_find_folder(client, "", 0) == OBJECT_ABSENT;
    say("The copy was made from another store%s.\n",
        is_empty ? "" : ", and this store is not empty, so check that it is the right one");
    ask_consent_if(review, !is_empty);
}

static void check_users_policies(struct review *review)
{
    const struct buf *names = &review->plan->store->token.tag_readers;
    if (!review->lacks_tags || !names->len || review->options->without_tags)
        return;

    review->verdict = PLAN_REFUSED;
    output_error("a restore could expose objects, because the copy lacks their tags, and these "
                 "users' policies depend on tags: %s. Make sure that they give no access to an "
                 "object without tags, and then add --without-tags",
                 names->data);
}

/* --- A bucket --- */

static void show_objects(const struct review *review, const struct restored_bucket *bucket)
{
    static const char *const places[] = {[COURSE_OPEN] = "",
                                         [COURSE_MISSING] = " in a new bucket",
                                         [COURSE_UNFINISHED] = " in an unfinished bucket",
                                         [COURSE_EMPTY] = " in an empty bucket"};
    const struct bucket_figures *figures = &bucket->figures;
    SCOPED_BUF line = {};

    const char *path = review->plan->source->path.data;
    if (strchr(path + 1, '/'))
        buf_adds(&line, path);
    else if (*bucket->name)
        buf_addf(&line, "/%s/", bucket->name);
    else
        buf_adds(&line, "Outside buckets");

    progress_counts(&line, ": add # object~", &figures->absent);
    if (figures->history)
        progress_counts(&line, " and # old version~ or delete marker~", &figures->history);
    buf_adds(&line, " (");
    progress_bytes(&line, figures->bytes);
    buf_addc(&line, ')');
    if (figures->existing)
        progress_counts(&line,
                        review->options->overwrite
                            ? ", compare # existing object~, and overwrite any that differ"
                            : ", and keep # existing object~",
                        &figures->existing);
    say("%s%s\n", buf_text(&line), places[bucket->course]);
}

static void show_losses(const struct review *review, const struct restored_bucket *bucket)
{
    const struct bucket_figures *figures = &bucket->figures;
    bool is_bare = bucket->course == COURSE_OPEN || !bucket->saved;
    uint64_t acls = is_bare ? figures->with_acl : 0, locks = is_bare ? figures->with_lock : 0;
    if (figures->lost_history || acls || locks)
        progress_print("  It does not get back # old version~, # lock~ and # ACL~, which return "
                       "only into a missing or empty bucket with its settings.",
                       (uint64_t[]){figures->lost_history, locks, acls});
    if (review->options->overwrite && figures->existing && bucket->course == COURSE_OPEN)
        say("  An object that is overwritten gets the present time, and loses its ACL and any "
            "multipart ETag.\n");
}

static void check_tags(struct review *review, const struct restored_bucket *bucket,
                       const struct json *settings)
{
    review->lacks_tags |= bucket->lacks_tags;
    if (!bucket->lacks_tags || review->options->without_tags || !restore_depends_on_tags(settings))
        return;

    review->verdict = PLAN_REFUSED;
    output_error("cannot restore /%s/, because its policy or lifecycle rules depend on objects' "
                 "tags, which the copy lacks. %s",
                 bucket->name,
                 bucket->course != COURSE_OPEN
                     ? "With --without-tags, the bucket gets a policy that refuses whatever tags "
                       "would decide"
                     : "Make sure that they neither expose nor expire an object without tags, and "
                       "then add --without-tags");
}

/* Refuses the restore if the open bucket lacks a protection that the copy has. */
static void check_protection(struct review *review, const struct restored_bucket *bucket)
{
    SCOPED_BUF missing = {};
    restore_add_missing_protection(&missing, bucket->saved, bucket->present);
    if (!missing.len)
        return;

    review->verdict = PLAN_REFUSED;
    say("  The bucket lacks this saved protection:\n%s", buf_text(&missing));
    output_error("cannot restore /%s/, because the bucket lacks a saved Deny or public access "
                 "block. Set that again. If you have lifted the protection on purpose, restore "
                 "this bucket alone, with --without-settings",
                 bucket->name);
}

static void review_open_bucket(struct review *review, const struct restored_bucket *bucket)
{
    restore_show_differences(bucket->saved, bucket->present);
    if (!bucket->figures.absent && !(review->options->overwrite && bucket->figures.existing))
        return;

    check_tags(review, bucket, bucket->present);
    check_protection(review, bucket);
    ask_consent_if(review, *bucket->name && plan_is_for_other_store(review->plan));
}

/* The saved settings must not lift a protection that the empty bucket has. */
static void review_empty_bucket(struct review *review, const struct restored_bucket *bucket)
{
    const struct offsite_store *store = review->plan->store;
    SCOPED_BUF lifted = {};
    ask_consent_if(review, restore_show_replaced(bucket->saved, bucket->present));
    restore_add_missing_protection(&lifted, bucket->present, bucket->saved);

    const char *why = NULL;
    if (lifted.len)
        why = "it has a Deny or public access block that the copy lacks. Delete the bucket";
    else if (*store->token.access_key && !store->owns_key)
        why = "a token cannot give an existing bucket its saved settings, history, locks and "
              "ACLs. Delete the bucket, or run the restore on the store's machine without a token";
    if (!why)
        return;

    review->verdict = PLAN_REFUSED;
    output_error("cannot restore the empty bucket /%s/, because %s. To keep its present settings "
                 "and add only the current objects, restore it alone, with --without-settings",
                 bucket->name, why);
}

static void review_closed_bucket(struct review *review, const struct restored_bucket *bucket)
{
    if (!bucket->saved) {
        say("  without saved settings. If it had a Deny, versioning or a default retention, first "
            "create it with those yourself.\n");
        ask_consent_if(review, true);
    }
    ask_consent_if(review, restore_show_settings(bucket->saved));
    if (bucket->saved && bucket->figures.with_acl) {
        progress_print("  with the ACLs of # object~, which may share them",
                       &bucket->figures.with_acl);
        ask_consent_if(review, true);
    }

    /* An empty bucket that has object lock need not have it in the copy. */
    ask_consent_if(review, bucket->figures.with_lock);
    check_tags(review, bucket, bucket->saved);
    if (bucket->course == COURSE_EMPTY)
        review_empty_bucket(review, bucket);
}

/* Objects if the bucket would be opened without some of what only a closed bucket can get. */
static void check_early_opening(struct review *review, const struct restored_bucket *bucket)
{
    if (bucket->forfeited)
        progress_print("  PATH leaves out # key~ with old versions, locks or ACLs, which cannot "
                       "return once the bucket is in use.",
                       &bucket->forfeited);
    if (bucket->forfeited && !review->options->without_history) {
        review->verdict = PLAN_REFUSED;
        output_error("cannot restore only a part of /%s/, because the rest would lose its history "
                     "for good. Restore the whole bucket, or get these objects as files with --to "
                     "DIR. To give up that history, add --without-history",
                     bucket->name);
    }

    if (bucket->course == COURSE_UNFINISHED && review->options->settings_only) {
        say("  The bucket opens unfinished. Its remaining old versions, locks and ACLs can then "
            "never return, and a key may show an old version until you restore it with "
            "--overwrite.\n");
        ask_consent_if(review, true);
    }
}

/* Leaves out a bucket whose settings the store would refuse after all its objects were written. */
static bool refuse_if_unencrypted(struct plan *plan, struct restored_bucket *bucket)
{
    bucket->is_refused = bucket->course != COURSE_OPEN && plan->store->token.has_plain_disks &&
                         restore_needs_encrypted_disks(bucket->saved);
    if (bucket->is_refused)
        output_error("cannot restore /%s/, because its settings promise encryption, but this store "
                     "can neither use its key nor declares its disks as encrypted. See "
                     "larder-encryption(7), and repeat the restore with a new token, if you use "
                     "one. To get only its current objects, "
                     "restore it alone with --without-settings",
                     bucket->name);
    plan->has_refused_bucket |= bucket->is_refused;
    return bucket->is_refused;
}

/* Returns whether the plan includes the bucket. */
static bool review_bucket(struct review *review, struct restored_bucket *bucket)
{
    if (!plan_includes(review->plan, bucket) || refuse_if_unencrypted(review->plan, bucket))
        return false;

    show_objects(review, bucket);
    if (bucket->course == COURSE_OPEN)
        review_open_bucket(review, bucket);
    else
        review_closed_bucket(review, bucket);
    show_losses(review, bucket);
    check_early_opening(review, bucket);

    /* An object outside buckets may exist although the plan could not list it. */
    ask_consent_if(review,
                   review->options->overwrite && (bucket->figures.existing || !*bucket->name));
    return true;
}

enum plan_verdict plan_review(struct plan *plan)
{
    struct review review = {.plan = plan, .options = plan->source->options};
    if (!check_access_keys(plan))
        return PLAN_REFUSED;
    show_store(&review);

    bool has_any = review_bucket(&review, &plan->outside);
    for (size_t i = 0; i < plan->count; i++)
        has_any |= review_bucket(&review, plan->buckets[i]);
    if (!has_any && !plan->has_refused_bucket) {
        source_report_nothing(plan->source);
        return PLAN_REFUSED;
    }
    check_users_policies(&review);

    if (review.options->at)
        say("A restore deletes nothing, so objects that were created since then remain.\n");
    if (plan->source->chosen.is_mirror)
        say("This copy is a mirror, which omits the buckets' version histories, empty folders and "
            "objects outside buckets, and the objects' tags, locks, ACLs and Expires headers.\n");
    return output_flush() ? review.verdict : PLAN_REFUSED;
}
