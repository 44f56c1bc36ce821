/* Counts and reports what an import does; see job.h. */
#include "tools/larder/import/job.h"

#include "common/format/objects/key.h"
#include "tools/larder/terminal/interrupt.h"

enum { OUTAGES_MAX = 32, LABEL_WIDTH = 16 };

bool import_is_stopping(const struct import *import)
{
    return import->has_given_up || interrupt_seen();
}

bool import_load_record(struct import_job *job)
{
    struct import *import = job->import;
    bool ok = import_record_load(&import->record, import->client, job->bucket);
    import->counts[COUNT_ERRORS] += !ok;
    return ok;
}

bool import_save_record(struct import_job *job)
{
    struct import *import = job->import;
    bool ok =
        import->is_dry_run || import_record_save(&import->record, import->client, job->bucket);
    import->counts[COUNT_ERRORS] += !ok;
    return ok;
}

static const char *name_of(struct buf *name, const struct import_job *job, const char *key)
{
    buf_addf(name, "/%s/", job->bucket);
    key_encode(name, key, strlen(key));
    return buf_text(name);
}

void import_print(const struct import_job *job, const char *what, const char *key, const char *more)
{
    SCOPED_BUF name = {};
    say("%s %s%s\n", what, name_of(&name, job, key), more);
}

/*
 * Besides reporting the error, this gives up the import if larder is too old, if a store cannot be
 * reached, or after OUTAGES_MAX outages in a row.
 */
bool import_fail(struct import_job *job, const char *action, const char *key,
                 const struct remote *remote)
{
    struct import *import = job->import;
    SCOPED_BUF name = {};
    if (import_is_stopping(import))
        return false;

    bool is_outage = remote_failed_temporarily(remote) || remote->http == 507;
    if (remote->st == ST_UNAVAILABLE) {
        import->has_given_up = true;
    } else if (is_outage) {
        unsigned outages = ++import->outages;
        if (outages >= OUTAGES_MAX)
            import->has_given_up = true;
    }

    const char *advice = remote->http == 301 ? ". Use the URL of the bucket's region" : "";
    import->counts[COUNT_ERRORS]++;
    output_error("could not %s %s: %s%s", action, name_of(&name, job, key), remote->why, advice);
    return false;
}

void import_omit(struct import_job *job, const char *what, const char *why)
{
    buf_addf(&job->import->omissions, "  %s: %s%s%s\n", job->bucket, what, why ? ": " : "",
             why ? why : "");
}

static void print_if_any(const char *text, uint64_t count)
{
    if (count)
        progress_print(text, &count);
}

static void print_omissions(const struct import *import)
{
    const _Atomic uint64_t *counts = import->counts;
    if (counts[COUNT_COPIED] || counts[COUNT_NEW_TIME] || import->omissions.len)
        say("Not carried:\n");
    print_if_any("  any ACLs and additional checksums of # object~", counts[COUNT_COPIED]);
    print_if_any(
        "  the modification times of # object~; see larder-migration(7), 'Times and ETags'",
        counts[COUNT_NEW_TIME]);
    print_if_any("  the ETags of # multipart or encrypted object~; each new ETag is an MD5",
                 counts[COUNT_NEW_ETAG]);
    print_if_any("  the encryption of # object~; see larder-encryption(7)",
                 counts[COUNT_DECRYPTED]);
    print_if_any("  the storage class, redirect or unreadable metadata of # object~",
                 counts[COUNT_WITHOUT_EXTRAS]);
    if (counts[COUNT_COPIED])
        say("  any unfinished multipart uploads; their clients must start them again\n");
    if (counts[COUNT_COPIED] && import->is_from_minio)
        say("  MinIO's CORS setting; web pages need 'larder bucket NAME --cors ORIGIN'\n");
    say("%s", buf_text(&import->omissions));

    print_if_any("The bytes of # object~ could not be verified against an ETag of the source.",
                 counts[COUNT_UNVERIFIED]);
}

static bool report_policies(const struct import *import)
{
    const _Atomic uint64_t *counts = import->counts;
    bool is_finished = !import_is_stopping(import) && !counts[COUNT_ERRORS];

    say("Bucket policies:\n");
    progress_row(LABEL_WIDTH, import->is_dry_run ? "to replace" : "replaced", counts[COUNT_UPDATED],
                 "");
    progress_row(LABEL_WIDTH, "unchanged", counts[COUNT_UNCHANGED], "");
    progress_row(LABEL_WIDTH, "kept", counts[COUNT_KEPT],
                 "to replace one, name its bucket and add --overwrite-settings");
    progress_row(LABEL_WIDTH, "not checked", counts[COUNT_UNCHECKED_POLICIES],
                 "if one was imported, remove or rewrite it with an S3 client");
    progress_row(LABEL_WIDTH, "errors", counts[COUNT_ERRORS], "see the messages above");

    print_omissions(import);
    if (import->is_dry_run)
        say("This was a dry run, so nothing was changed.\n");
    else if (!is_finished)
        say("The import is incomplete. Correct any errors, and run the same command again.\n");
    else
        say("No object, and no other setting, was compared or changed.\n");
    return is_finished && !counts[COUNT_KEPT] && !counts[COUNT_UNCHECKED_POLICIES];
}

bool import_report(const struct import *import)
{
    if (import->is_policies_only)
        return report_policies(import);

    const _Atomic uint64_t *counts = import->counts;
    SCOPED_BUF size = {};
    if (counts[COUNT_COPIED])
        progress_bytes(&size, counts[COUNT_BYTES]);

    if (import->buckets.len)
        say("Buckets:\n%s", buf_text(&import->buckets));

    say("Objects:\n");
    progress_row(LABEL_WIDTH, import->is_dry_run ? "to copy" : "copied", counts[COUNT_COPIED],
                 buf_text(&size));
    progress_row(LABEL_WIDTH, import->is_dry_run ? "to update" : "updated", counts[COUNT_UPDATED],
                 "only their tags or locks");
    progress_row(LABEL_WIDTH, "unchanged", counts[COUNT_UNCHANGED], "");
    progress_row(LABEL_WIDTH, "kept", counts[COUNT_KEPT],
                 "changed or deleted in larder; see --overwrite and --copy-deleted");
    progress_row(LABEL_WIDTH, "expired", counts[COUNT_EXPIRED],
                 "by the lifecycle rules of both stores");
    progress_row(LABEL_WIDTH, import->is_dry_run ? "to delete" : "deleted", counts[COUNT_DELETED],
                 "no longer at the source");
    progress_row(LABEL_WIDTH, "only in larder", counts[COUNT_ONLY_IN_LARDER], "not deleted");
    progress_row(LABEL_WIDTH, "different", counts[COUNT_DIFFERENT],
                 "missing or outdated in the final comparison");
    progress_row(LABEL_WIDTH, "errors", counts[COUNT_ERRORS], "see the messages above");
    print_omissions(import);

    bool is_finished =
        !import_is_stopping(import) && !counts[COUNT_ERRORS] && !counts[COUNT_DIFFERENT];
    bool leaves_locks =
        !import->leaves_locked && (counts[COUNT_LOCKED] || counts[COUNT_UNLISTED_VAULTS]);
    if (leaves_locks)
        say("Older versions that %s locked stay behind, because only current objects are copied.\n"
            "Keep the source until their locks end, and accept that with "
            "--leave-locked-versions.\n",
            counts[COUNT_LOCKED] ? "are" : "may be");
    if (import->may_miss_objects)
        say("Objects may be missing, because MinIO does not list a/b if it has an object a.\n"
            "Keep MinIO, and run this again with %s;\n"
            "see larder-migration(7), 'Objects that MinIO hides'.\n",
            import->drives ? "all of its drives in --minio-data" : "--minio-data DIR");

    if (import->is_dry_run)
        say("This was a dry run, so nothing was changed.\n");
    else if (!is_finished)
        say("The import is incomplete. Correct any errors, and run the same command again.\n");
    else if (import->may_miss_objects)
        say("Only the objects that were found have been compared.\n");
    else if (counts[COUNT_KEPT])
        say("The listings were compared: only the kept objects differ from the source.\n");
    else if (leaves_locks)
        say("The listings were compared: only older versions stay behind.\n");
    else
        say("The listings were compared: every object has arrived.\n");
    return is_finished && !import->may_miss_objects && !counts[COUNT_KEPT] && !leaves_locks;
}
