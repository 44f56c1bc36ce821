/* Counts and reports what an import does; see job.h. */
#include "tools/larder/import/job.h"

#include "common/format/iso_time.h"
#include "common/format/objects/key.h"
#include "tools/larder/import/journal.h"
#include "tools/larder/terminal/interrupt.h"

enum { OUTAGES_MAX = 32, LABEL_WIDTH = 16 };

bool import_is_stopping(const struct import *import)
{
    return import->has_given_up || interrupt_seen();
}

/* In a closed bucket, a copy that stayed could pass for the current object. */
bool import_deletes(const struct import_job *job)
{
    return job->import->deletes || job->is_closed;
}

bool import_announce(struct import_job *job, const struct buf *digests)
{
    struct import *import = job->import;
    const uint64_t *all = (const void *)digests->data;
    size_t count = digests->len / sizeof *all;
    SCOPED_BUF why = {};

    for (size_t at = 0; at < count; at += NUMBER_LIST_MAX) {
        size_t len = count - at < NUMBER_LIST_MAX ? count - at : NUMBER_LIST_MAX;
        if (journal_announce(import->journal, all + at, len, &why))
            continue;

        output_error("could not save the journal of the imports into /%s/%s", job->bucket,
                     buf_text(&why));
        import->counts[COUNT_ERRORS]++;
        import->has_given_up = true;
        return false;
    }
    return true;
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
    import_print_version(job, what, key, NULL, more);
}

void import_print_version(const struct import_job *job, const char *what, const char *key,
                          const char *version, const char *more)
{
    SCOPED_BUF name = {};
    (void)name_of(&name, job, key);
    if (version) {
        buf_adds(&name, ", version ");
        key_encode(&name, version, strlen(version));
    }
    say("%s %s%s\n", what, buf_text(&name), more);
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

void import_omit_as(struct import_job *job, enum omission_rank rank, const char *what,
                    const char *why)
{
    buf_addf(&job->import->omissions[rank], "  %s: %s%s%s\n", job->bucket, what, why ? ": " : "",
             why ? why : "");
}

void import_omit(struct import_job *job, const char *what, const char *why)
{
    import_omit_as(job, OMITTED_SETTING, what, why);
}

static void add_if_any(struct buf *out, const char *text, uint64_t count)
{
    if (count)
        progress_counts(out, text, &count);
}

/* The list begins with what a user would miss most. */
static void print_omissions(const struct import *import)
{
    const _Atomic uint64_t *counts = import->counts;
    SCOPED_BUF list = {};
    add_if_any(&list, "  the encryption of # object~; see larder-encryption(7)\n",
               counts[COUNT_DECRYPTED]);
    for (enum omission_rank rank = 0; rank < OMISSION_RANKS; rank++)
        buf_adds(&list, buf_text(&import->omissions[rank]));

    add_if_any(
        &list,
        "  the modification times of # object~; see larder-migration(7), 'Times and ETags'\n",
        counts[COUNT_NEW_TIME]);
    add_if_any(&list, "  the ETags of # multipart or encrypted object~; each new ETag is an MD5\n",
               counts[COUNT_NEW_ETAG]);
    add_if_any(&list, "  any ACLs of # object~\n", counts[COUNT_WITHOUT_ACL]);
    add_if_any(&list, "  the storage class, redirect or unreadable metadata of # object~\n",
               counts[COUNT_WITHOUT_EXTRAS]);
    add_if_any(&list, "  the additional checksums of # object~\n", counts[COUNT_WITHOUT_CHECKSUM]);

    /* MinIO accepts all web pages by default, and cannot say whether any has used that. */
    if (counts[COUNT_COPIED] && import->is_from_minio)
        buf_adds(&list,
                 "  MinIO's CORS setting; web pages need 'larder bucket NAME --cors ORIGIN'\n");
    if (list.len)
        say("Not carried:\n%s", buf_text(&list));

    if (counts[COUNT_UNVERIFIED])
        progress_print(
            "The bytes of # object~ could not be verified against an ETag of the source.",
            (uint64_t[]){counts[COUNT_UNVERIFIED]});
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

static void print_history(const struct import *import)
{
    const _Atomic uint64_t *counts = import->counts;
    const char *copied = import->is_dry_run ? "to copy" : "copied";
    SCOPED_BUF size = {};
    uint64_t total = 0;
    for (enum import_count i = COUNT_OLD_VERSIONS; i <= COUNT_LEFT_OUT; i++)
        total += counts[i];
    if (!total)
        return;

    progress_bytes(&size, counts[COUNT_OLD_BYTES]);
    buf_addf(&size, " %s", copied);
    say("History:\n");
    progress_row(LABEL_WIDTH, "old versions", counts[COUNT_OLD_VERSIONS], buf_text(&size));
    progress_row(LABEL_WIDTH, "delete markers", counts[COUNT_MARKERS], copied);
    progress_row(LABEL_WIDTH, "tags or locks", counts[COUNT_UPDATED_VERSIONS],
                 import->is_dry_run ? "to update" : "updated");
    progress_row(LABEL_WIDTH, import->is_dry_run ? "to destroy" : "destroyed",
                 counts[COUNT_DELETED_VERSIONS], "no longer at the source");
    progress_row(LABEL_WIDTH, "surplus", counts[COUNT_SURPLUS_VERSIONS],
                 "no longer at the source; --delete destroys those that are not locked");
    progress_row(LABEL_WIDTH, "left out", counts[COUNT_LEFT_OUT], "see the messages above");
}

static void print_warnings(const struct import *import)
{
    const _Atomic uint64_t *counts = import->counts;
    if (counts[COUNT_PERMANENT]) {
        SCOPED_BUF text = {};
        char until[ISO_TIME_TEXT];
        progress_counts(&text, "# version~ (", (uint64_t[]){counts[COUNT_PERMANENT]});
        progress_bytes(&text, counts[COUNT_PERMANENT_BYTES]);
        say("%s) %s a compliance lock, which nobody can lift. The last ends at %s.\n",
            buf_text(&text), import->is_dry_run ? "would get" : "got",
            iso_time_text(counts[COUNT_PERMANENT_UNTIL_MS], until));
    }

    if (counts[COUNT_UNENCRYPTABLE])
        say("Objects that the source has encrypted are not copied, because this store cannot "
            "encrypt.\nTo change that, see larder-encryption(7). To store them as plain text "
            "instead, run\n'larder config set allow-unencrypted on'.\n");
    if (import->closed_buckets.len)
        say("These buckets stay closed to clients until an import completes them:%s\n"
            "To do without the rest of their history, add --current-only.\n",
            buf_text(&import->closed_buckets));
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
    progress_row(LABEL_WIDTH, "not encryptable", counts[COUNT_UNENCRYPTABLE], "not copied");
    progress_row(LABEL_WIDTH, "errors", counts[COUNT_ERRORS], "see the messages above");
    print_history(import);
    print_omissions(import);
    print_warnings(import);

    bool is_finished = !import_is_stopping(import) && !counts[COUNT_ERRORS] &&
                       !counts[COUNT_DIFFERENT] && !counts[COUNT_UNENCRYPTABLE];
    bool keeps_differences = counts[COUNT_KEPT] || counts[COUNT_LEFT_OUT];
    bool leaves_locks =
        !import->leaves_locked && (counts[COUNT_LOCKED] || counts[COUNT_UNLISTED_VAULTS]);
    if (leaves_locks)
        say("Older versions that %s locked stay behind; see 'Not carried' above.\n"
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
    else if (counts[COUNT_LEFT_OUT])
        say("The listings were compared: only what was kept or left out differs from the "
            "source.\n");
    else if (counts[COUNT_KEPT])
        say("The listings were compared: only the kept objects differ from the source.\n");
    else if (leaves_locks)
        say("The listings were compared: only older versions stay behind.\n");
    else
        say("The listings were compared: every object has arrived.\n");
    return is_finished && !import->may_miss_objects && !keeps_differences && !leaves_locks;
}
