/* Corrects the policies of buckets, and leaves their objects alone; see policies_only.h. */
#include "tools/larder/import/policies_only.h"

#include "common/format/xml.h"
#include "tools/larder/import/digest.h"
#include "tools/larder/import/history.h"
#include "tools/larder/import/job.h"
#include "tools/larder/import/settings.h"

/* Replaces larder's policy with `wanted`. If larder refuses it, that is an error, and the present
 * policy stays in force. */
static void replace_policy(struct import_job *job, const struct buf *wanted,
                           const struct buf *present)
{
    struct import *import = job->import;
    const struct remote_request request = {.method = wanted->len ? "PUT" : "DELETE",
                                           .bucket = job->bucket,
                                           .query = "policy=",
                                           .body = wanted->len ? wanted : NULL};
    if (!import->is_dry_run && !remote_send(&job->larder, &request)) {
        (void)import_fail(job, "replace the policy of", "", &job->larder);
        return;
    }

    import_print(job, import->is_dry_run ? "would replace the policy of" : "replaced the policy of",
                 "", "");
    say("  old: %s\n  new: %s\n", present->len ? buf_text(present) : "none",
        wanted->len ? buf_text(wanted) : "none");
    import->counts[COUNT_UPDATED]++;
    import_remember(import, RECORD_POLICY, wanted, wanted);
}

/* Replaces larder's policy with the translation of `original` if it is still the untranslated copy
 * that release 1.3.0 made. With --replace-settings, it also replaces a policy that is as an import
 * has left it. Any other policy takes --overwrite-settings, because someone may have changed or
 * removed it to close the bucket. */
static void correct_policy(struct import_job *job, struct buf *original, const struct buf *present)
{
    struct import *import = job->import;
    SCOPED_BUF wanted = {};
    bool is_copy = import_digest(present) == import_digest(original);
    bool may_replace = import->replaces_settings || is_copy;
    may_replace &= !import_keeps_change(import, RECORD_POLICY, present, original);
    if (original->len)
        history_begin(job); /* The differences from MinIO depend on object lock. */

    buf_adds(&wanted, buf_text(original));
    if (!import_translate_policy(job, &wanted, may_replace))
        return;

    if (import_digest(present) == import_digest(&wanted)) {
        import->counts[COUNT_UNCHANGED]++;
        import_remember(import, RECORD_POLICY, &wanted, present);
        if (!may_replace) /* The translation above was silent, so report its differences now. */
            (void)import_translate_policy(job, original, true);
    } else if (may_replace) {
        if (!is_copy && !import_spare_own_objects(job, RECORD_POLICY, &wanted, present, true))
            return;
        if (import_digest(present) != import_digest(&wanted))
            replace_policy(job, &wanted, present);
    } else {
        const char *why = ": it differs from the source's, and may have been changed on purpose";
        if (!present->len)
            why = ": only the source has one, so the bucket may have been closed on purpose, or "
                  "its policy was never imported";
        else if (!original->len)
            why = ": only larder has one";
        import_print(job, "kept the policy of", "", why);
        import->counts[COUNT_KEPT]++;
    }
}

void import_policy(struct import_job *job, const char *bucket)
{
    SCOPED_BUF original = {}, present = {};
    job->bucket = bucket;
    if (import_is_stopping(job->import) || !import_load_record(job))
        return;

    if (!import_fetch_policy(job, &job->source, &original))
        (void)import_fail(job, "read the source's policy of", "", &job->source);
    else if (import_fetch_policy(job, &job->larder, &present))
        correct_policy(job, &original, &present);
    else if (xml_has_text(job->larder.error, "Code", "NoSuchBucket"))
        import_print(job, "skipped", "", ": larder has no such bucket");
    else
        (void)import_fail(job, "read larder's policy of", "", &job->larder);

    (void)import_save_record(job);
}

void import_report_unchecked_policy(struct import_job *job, const char *bucket)
{
    SCOPED_BUF present = {};
    job->bucket = bucket;
    if (import_is_stopping(job->import))
        return;

    if (!import_fetch_policy(job, &job->larder, &present)) {
        (void)import_fail(job, "read larder's policy of", "", &job->larder);
    } else if (present.len) {
        import_print(job, "could not check the policy of", "",
                     ": the source does not list that bucket");
        job->import->counts[COUNT_UNCHECKED_POLICIES]++;
    }
}
