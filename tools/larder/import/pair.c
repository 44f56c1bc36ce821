/* Uploads an original, or changes its copy in place, and retries such steps. Every change is
 * conditional on the copy that was examined, so a concurrent write to larder wins. */
#include "tools/larder/import/pair.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/format/iso_time.h"
#include "common/format/objects/tags.h"
#include "common/format/xml.h"
#include "common/protocol/encryption_header.h"
#include "common/protocol/import_claim.h"
#include "tools/larder/api/tagging_document.h"
#include "tools/larder/import/id_table.h"
#include "tools/larder/import/kept_upload.h"
#include "tools/larder/import/settings.h"

enum { RACES_MAX = 3, CLOCK_SKEW_MS = 15 * 60 * 1000 };

/* --- Describing --- */

static struct object_name original_name(const struct import_job *job, const struct pair *pair)
{
    return (struct object_name){job->bucket, pair->entry->key, pair->version};
}

/* pairing.h recognizes a copy by the time in the listing, which some stores round up in their
 * headers. Only the version "null" can have been replaced since the listing. */
static bool takes_listed_time(const struct pair *pair)
{
    uint64_t listed_ms = pair->entry->modified_ms;
    if (!pair->version || !listed_ms)
        return false;
    return strcmp(pair->version, "null") != 0 || pair->original.modified_ms - listed_ms < 1000;
}

struct remote *pair_describe_original(struct import_job *job, struct pair *pair, bool wants_bytes)
{
    /* Use HEAD for an empty object, as later runs will. MinIO's GET can describe an empty encrypted
     * object differently, which would look like a change. */
    pair->order.has_bytes = wants_bytes && pair->entry->size && pair->entry->size <= TRANSFER_PIECE;
    if (!description_fetch(&pair->original, &job->source, original_name(job, pair),
                           pair->order.has_bytes ? &job->bytes : NULL))
        return &job->source;

    description_refine_time(&pair->original, pair->entry);
    if (takes_listed_time(pair))
        pair->original.modified_ms = pair->entry->modified_ms;

    pair->expiry =
        expiry_judge(&job->rules, pair->entry->key, &pair->original, loop_wall_ms(), &pair->rule);
    return NULL;
}

struct remote *pair_describe_copy(struct import_job *job, struct pair *pair)
{
    const struct object_name name = {job->bucket, pair->entry->key, pair->copy_version};
    return description_fetch(&pair->copy, &job->larder, name, NULL) ? NULL : &job->larder;
}

/* --- Reporting --- */

static bool has_permanent_lock(const struct description *object)
{
    return object->retention.mode == RETENTION_COMPLIANCE && !object->is_retention_over;
}

static void count_permanent_lock(struct import *import, const struct description *original)
{
    _Atomic uint64_t *last_ms = &import->counts[COUNT_PERMANENT_UNTIL_MS];
    import->counts[COUNT_PERMANENT]++;
    import->counts[COUNT_PERMANENT_BYTES] += original->size;

    uint64_t known_ms = *last_ms, until_ms = original->retention.until_ms;
    while (known_ms < until_ms && !atomic_compare_exchange_weak(last_ms, &known_ms, until_ms))
        continue;
}

/* Prints the line of a dry run. */
static void predict(const struct import_job *job, const struct pair *pair, const char *what,
                    bool is_permanent)
{
    SCOPED_BUF lock = {};
    char until[ISO_TIME_TEXT];
    if (is_permanent)
        buf_addf(&lock, ", with a compliance lock until %s",
                 iso_time_text(pair->original.retention.until_ms, until));
    import_print_version(job, what, pair->entry->key, pair->is_old ? pair->version : NULL,
                         buf_text(&lock));
}

/* --- Changing the tags and the lock, without adding a version --- */

static void add_retention(struct buf *out, const struct description *original)
{
    char until[ISO_TIME_TEXT];
    buf_adds(out, "<Retention>");
    if (original->retention.mode && !original->is_retention_over)
        buf_addf(out, "<Mode>%s</Mode><RetainUntilDate>%s</RetainUntilDate>",
                 retention_mode_name(original->retention.mode),
                 iso_time_text(original->retention.until_ms, until));
    buf_adds(out, "</Retention>");
}

static void add_hold(struct buf *out, const struct description *original)
{
    buf_addf(out, "<LegalHold><Status>%s</Status></LegalHold>",
             original->values[OF_HOLD].len ? "ON" : "OFF");
}

static void add_tags(struct buf *out, const struct description *original)
{
    const struct buf *tags = &original->values[OF_TAGS];
    (void)tagging_document_add(out, buf_text(tags), tags->len);
}

static const struct {
    const char *headers;
    void (*add_document)(struct buf *out, const struct description *original);
} operations[PROPERTIES] = {
    [OF_RETENTION] = {"x-amz-bypass-governance-retention: true\n", add_retention},
    [OF_HOLD] = {"", add_hold},
    [OF_TAGS] = {"", add_tags},
};

/* Changes one property. The request also replaces the stamp, so that another run can continue from
 * the result. */
static bool put_property(struct import_job *job, struct object_name name, struct description *copy,
                         const struct description *original, enum property property)
{
    SCOPED_BUF headers = {}, body = {};
    const struct buf *old = &copy->values[property];
    uint64_t condition = import_stamp_condition(copy->stamp, buf_text(old), old->len);
    description_adopt(copy, original, property);

    buf_addf(&headers, "%s" IMPORT_HEADER ": %s%016" PRIx64 "\n", operations[property].headers,
             copy->stamp, condition);
    operations[property].add_document(&body, original);
    const struct remote_request request = {.method = "PUT",
                                           .bucket = name.bucket,
                                           .key = name.key,
                                           .version = name.version,
                                           .query = property_queries[property],
                                           .headers = headers.data,
                                           .body = &body};

    return remote_send(&job->larder, &request);
}

/* Gives larder's object the original's properties, and updates `copy`. Each request fails with 412
 * if someone has changed what it would replace. After a failure, job->larder has the reason. */
static bool put_properties(struct import_job *job, struct pair *pair)
{
    const struct object_name name = {job->bucket, pair->entry->key, pair->copy_version};
    const struct description *original = &pair->original;
    struct description *copy = &pair->copy;
    for (enum property i = 0; i < PROPERTIES; i++)
        if (description_differs_in(copy, original, i) &&
            !put_property(job, name, copy, original, i))
            return false;

    /* If only a retention that is over has changed, setting the same tags renews the stamp. */
    if (stamp_matches_original(copy, original))
        return true;
    return put_property(job, name, copy, original, OF_TAGS);
}

/* --- Uploading --- */

const char *pair_add_conditions(struct buf *lines, const struct pair *pair)
{
    const struct description *copy = &pair->copy;
    if (copy->exists)
        buf_addf(lines, "If-Match: \"%s\"\n", copy->etag);
    else
        buf_adds(lines, "If-None-Match: *\n");

    if (*copy->modified)
        buf_addf(lines, "If-Unmodified-Since: %s\n", copy->modified);
    buf_adds(lines, pair->place ? pair->place : "");
    return buf_text(lines);
}

/* Returns a description that shares the original's memory. */
static struct description without_tags(const struct description *original)
{
    struct description untagged = *original;
    untagged.properties[OF_TAGS] = (struct buf){};
    return untagged;
}

/* Uploads the object. If its tags do not fit into the request's headers, this marks them as lost,
 * so that no policy takes the object for an untagged one, and sets *lacks_tags. The stamp then
 * shows that the copy is outdated. */
static struct remote *upload(struct import_job *job, const struct pair *pair, bool *lacks_tags)
{
    SCOPED_BUF lines = {};
    struct remote *failed = transfer_store(&pair->order, pair_add_conditions(&lines, pair));
    *lacks_tags =
        failed == &job->larder && job->larder.http == 431 && pair->original.values[OF_TAGS].len;
    if (!*lacks_tags)
        return failed;

    struct description untagged = without_tags(&pair->original);
    struct transfer_order order = pair->order;
    order.original = &untagged;
    buf_adds(&lines, "x-amz-tagging: " TAGS_LOST "\n");
    return transfer_store(&order, buf_text(&lines));
}

/* Adds the tags that upload() has left out. It fails with 412 if a client has changed the copy. */
static bool add_missing_tags(struct import_job *job, const struct pair *pair)
{
    /* Compute the copy's stamp, because a policy may deny reading an object with lost tags. */
    struct description copy = {}, untagged = without_tags(&pair->original);
    for (enum property i = 0; i < PROPERTIES; i++)
        description_adopt(&copy, &untagged, i);

    const struct object_name name = {job->bucket, pair->entry->key, NULL};
    bool ok = put_property(job, name, &copy, &pair->original, OF_TAGS);
    description_free(&copy);
    return ok;
}

/* These three examine the response to the upload. In a dry run, they predict it. */
static bool keeps_time(const struct import_job *job, const struct pair *pair)
{
    if (job->import->is_dry_run)
        return pair->original.modified_ms && pair->original.modified_ms <= loop_wall_ms();
    return kept_upload_has_time(&job->larder);
}

static bool keeps_etag(const struct import_job *job, const struct pair *pair)
{
    if (job->import->is_dry_run)
        return transfer_knows_md5(&pair->order) || import_claim_count_parts(pair->original.etag);
    return strstr(remote_header(&job->larder, "ETag"), pair->original.etag) != NULL;
}

static bool keeps_encryption(const struct import_job *job)
{
    if (job->import->is_dry_run)
        return job->import->encryption == ENCRYPTION_CONFIRMED;
    return *remote_header(&job->larder, ENCRYPTION_HEADER) != '\0';
}

bool pair_is_unencryptable(const struct import_job *job, const struct pair *pair)
{
    return pair->original.is_encrypted && job->import->encryption == ENCRYPTION_REFUSED;
}

void pair_withdraw_announcement(struct import_job *job)
{
    if (job->announced)
        journal_withdraw(job->import->journal, job->announced);
    job->announced = 0;
}

/* Announces an original that the listing has not described, because it is hidden or has changed
 * since. After a failure, job->larder has the reason. */
static bool announce(struct import_job *job, const struct pair *pair)
{
    SCOPED_BUF why = {}, message = {};
    if (job->announced == pair->digest || pair->arrival != ARRIVAL_NEVER)
        return true;

    pair_withdraw_announcement(job);
    if (journal_announce(job->import->journal, &pair->digest, 1, &why)) {
        job->announced = pair->digest;
        return true;
    }

    buf_addf(&message, "could not save the journal%s", buf_text(&why));
    job->larder.st = ST_OK;
    job->larder.http = 0;
    return remote_reject(&job->larder, buf_text(&message));
}

static void count_upload(struct import_job *job, const struct pair *pair)
{
    const struct description *original = &pair->original;
    _Atomic uint64_t *counts = job->import->counts;
    if (original->modified_ms > loop_wall_ms() + CLOCK_SKEW_MS)
        import_print(job, "new time for", pair->entry->key, ": the source's is in the future");

    counts[pair->is_old ? COUNT_OLD_VERSIONS : COUNT_COPIED]++;
    counts[pair->is_old ? COUNT_OLD_BYTES : COUNT_BYTES] += original->size;
    counts[COUNT_NEW_TIME] += !keeps_time(job, pair);
    counts[COUNT_NEW_ETAG] += !keeps_etag(job, pair);
    counts[COUNT_DECRYPTED] += original->is_encrypted && !keeps_encryption(job);
    counts[COUNT_WITHOUT_EXTRAS] += original->has_extras;
    counts[COUNT_WITHOUT_CHECKSUM] += original->has_checksum;
    counts[COUNT_WITHOUT_ACL] += job->may_have_acls;
}

struct remote *pair_store(struct import_job *job, struct pair *pair)
{
    struct description *copy = &pair->copy;
    bool is_permanent = has_permanent_lock(&pair->original), lacks_tags = false;
    if (job->import->is_dry_run) {
        bool replaces = copy->exists && !job->has_history;
        predict(job, pair, replaces ? "would replace" : "would copy", is_permanent);
        *copy->version_id = '\0';
    } else {
        if (!announce(job, pair))
            return &job->larder;

        struct remote *failed = upload(job, pair, &lacks_tags);
        if (!failed || (failed == &job->larder && remote_lost_response(failed)))
            job->announced = 0;
        if (failed)
            return failed;

        /* The response has no ID for the version "null". */
        const char *id = remote_header(&job->larder, "x-amz-version-id");
        (void)snprintf(copy->version_id, sizeof copy->version_id, "%s", *id ? id : "null");
        etag_unquote(copy->etag, remote_header(&job->larder, "ETag"));
    }

    count_upload(job, pair);
    if (is_permanent)
        count_permanent_lock(job->import, &pair->original);
    if (lacks_tags && !add_missing_tags(job, pair))
        return &job->larder;

    const char *source_id = pair->version ? pair->version : pair->original.version_id;
    id_table_add(job->import->ids,
                 (struct id_row){job->bucket, pair->entry->key, source_id, copy->version_id});
    return NULL;
}

/* --- Updating --- */

/* Returns whether the original really lacks each property that the copy would lose. */
static bool confirm_removals(struct import_job *job, const struct pair *pair)
{
    for (enum property i = 0; i < PROPERTIES; i++)
        if (!pair->original.properties[i].len &&
            description_differs_in(&pair->copy, &pair->original, i) &&
            !property_is_readable(&job->source, original_name(job, pair), i))
            return false;
    return true;
}

/* Returns whether the copy may stand for the original. A lock must not reach the copy of another
 * version, even if that has the same bytes. */
static bool may_be_same_version(const struct pair *pair)
{
    const struct description *original = &pair->original, *copy = &pair->copy;
    bool has_other_time = pair->version && copy->has_kept_time &&
                          original->modified_ms / 1000 != copy->modified_ms / 1000;
    return copy->exists && description_has_same_headers(copy, original) &&
           !description_is_rewritten(original, copy) && !has_other_time;
}

struct remote *pair_update_in_place(struct import_job *job, struct pair *pair, bool *needs_upload)
{
    const struct description *original = &pair->original, *copy = &pair->copy;
    *needs_upload = true;
    if (!may_be_same_version(pair))
        return NULL;

    bool is_same = description_has_same_bytes(copy, original);
    bool is_locked = description_is_locked(copy) || description_is_locked(original);
    struct remote *failed = NULL;

    /* Compare the bytes of a locked object before uploading it again. The stamp cannot show that
     * they are the same if it covers an expired retention. */
    if (!is_same && is_locked && !transfer_knows_md5(&pair->order))
        failed = transfer_compare(&pair->order, copy->etag, &is_same);
    if (failed || !is_same)
        return failed;

    /* If a compliance lock has become weaker, the original must be another version. */
    if (!confirm_removals(job, pair))
        return &job->source;
    if (!retention_may_change(&copy->retention, &original->retention, loop_wall_ms(), true))
        return NULL;

    bool is_permanent =
        has_permanent_lock(original) && description_differs_in(original, copy, OF_RETENTION);
    *needs_upload = false;
    if (job->import->is_dry_run)
        predict(job, pair, "would update", is_permanent);
    else if (!put_properties(job, pair))
        return &job->larder;

    job->import->counts[pair->is_old ? COUNT_UPDATED_VERSIONS : COUNT_UPDATED]++;
    if (is_permanent)
        count_permanent_lock(job->import, original);
    return NULL;
}

/* --- Running steps --- */

/* Only the first thread that gets here prints the error. */
void pair_stop_for_rule(struct import_job *job, const struct pair *pair)
{
    SCOPED_BUF rule = {}, key = {};
    if (atomic_exchange(&job->import->has_given_up, true))
        return;

    expiry_name_rule(&rule, pair->rule->id);
    key_encode(&key, pair->entry->key, strlen(pair->entry->key));
    job->import->counts[COUNT_ERRORS]++;

    output_error("the import has stopped, because larder's lifecycle rule %s would delete /%s/%s "
                 "earlier than the source would. Imported objects keep their age. Disable that "
                 "rule, or take the source's rules with --overwrite-settings and an access key "
                 "that may read them",
                 buf_text(&rule), job->bucket, buf_text(&key));
}

static void report_failure(struct import_job *job, const struct pair *pair, const char *action,
                           const struct remote *failed)
{
    SCOPED_BUF text = {};
    buf_adds(&text, action);
    if (pair->is_old) {
        buf_adds(&text, " version ");
        key_encode(&text, pair->version, strlen(pair->version));
        buf_adds(&text, " of");
    }

    job->import->counts[COUNT_IMPOSSIBLE] += pair->original.needs_key;
    (void)import_fail(job, buf_text(&text), pair->entry->key, failed);
}

bool pair_persist(struct import_job *job, const struct pair *model, pair_step *step,
                  const char *action)
{
    uint64_t since_ms = 0;
    for (unsigned tries = 0; !import_is_stopping(job->import); tries++) {
        struct pair pair = *model;
        pair.order =
            (struct transfer_order){job, pair.entry->key, pair.version, &pair.original, false};
        pair.is_retry = tries > 0;
        const struct remote *failed = step(job, &pair);
        description_free(&pair.original);
        description_free(&pair.copy);

        if (!failed) {
            job->import->outages = 0;
            return true;
        }

        /*
         * Retry after a lost race, after lifting the quota, or after a temporary failure of larder.
         * remote_send() has already retried the failures of reads.
         */
        bool lost_race = failed->http == 412 || failed->http == 409 || failed->http == 404;
        bool is_over_quota = xml_has_text(failed->error, "Code", "QuotaExceeded");
        bool has_written = failed == &job->larder && (pair.original.exists || pair.place);
        bool should_retry = tries < RACES_MAX && lost_race;
        if (tries < RACES_MAX && !lost_race && is_over_quota)
            should_retry = import_lift_quota(job);
        if (!should_retry && has_written)
            should_retry = remote_should_retry(failed, &since_ms);
        if (!should_retry) {
            report_failure(job, &pair, action, failed);
            return false;
        }
    }
    return false;
}
