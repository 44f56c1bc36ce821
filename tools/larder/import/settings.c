/*
 * Copies the settings of a bucket; see settings.h. If a setting differs, the bucket's record shows
 * whether larder's is still as an import has left it. If so, --replace-settings replaces it. Any
 * other setting may be a user's work, and replacing it needs --overwrite-settings.
 */
#include "tools/larder/import/settings.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdcountof.h>

#include "common/base/json.h"
#include "common/base/lock.h"
#include "common/format/network/url.h"
#include "common/format/objects/import_stamp.h"
#include "common/format/xml.h"
#include "common/protocol/import_history.h"
#include "tools/larder/import/bucket.h"
#include "tools/larder/import/digest.h"
#include "tools/larder/import/expiry.h"
#include "tools/larder/import/job.h"
#include "tools/larder/import/policy_refusals.h"
#include "tools/larder/import/policy_translation.h"

enum treatment {
    PLAIN,
    PERMANENT,  /* It cannot be removed. */
    PROTECTIVE, /* Removing it could make objects public, so the import never does. */
    GUARDED,    /* It can expose or delete objects, so a bucket that is in use does not get it. */
    LATE,       /* It could refuse the import's own writes, so it is set after the objects. */
    UNSUPPORTED /* It is not copied, but only reported. */
};

struct setting {
    const char *query, *title;
    const char *root; /* The root element, or NULL for the policy, which is the only JSON. */
    enum treatment treatment;
    /* Appends the source's document without what larder would refuse. May be NULL. */
    void (*adapt)(struct import_job *job, const struct xml *root, struct buf *out);
};

/* --- Adapting the source's documents --- */

static void adapt_versioning(struct import_job *job, const struct xml *root, struct buf *out)
{
    if (!xml_child(root, "Status"))
        return;

    if (xml_child(root, "ExcludedPrefixes") || xml_has_text(root, "ExcludeFolders", "true"))
        import_omit(job, "the exclusions from versioning", NULL);
    if (xml_has_text(root, "MfaDelete", "Enabled"))
        import_omit(job, "MFA delete", NULL);

    buf_addf(out, "<%s>", root->name);
    xml_add_element(out, xml_child(root, "Status"));
    buf_addf(out, "</%s>", root->name);
}

/* Removes the events about reads, which `mc event add` asks for by default, and the rules that have
 * no other event. */
static void adapt_notification(struct import_job *job, const struct xml *root, struct buf *out)
{
    bool has_reads = false, has_rules = false;
    buf_addf(out, "<%s>", root->name);

    for (const struct xml *rule = root->first; rule; rule = rule->next) {
        size_t start = out->len, reads = 0;
        buf_addf(out, "<%s>", rule->name);
        for (const struct xml *part = rule->first; part; part = part->next)
            if (!strcmp(part->name, "Event") && strstr(part->text, ":ObjectAccessed:"))
                reads++;
            else
                xml_add_element(out, part);
        buf_addf(out, "</%s>", rule->name);

        if (reads && reads == xml_count(rule, "Event"))
            buf_truncate(out, start);
        has_reads |= reads > 0;
        has_rules |= out->len > start;
    }
    buf_addf(out, "</%s>", root->name);

    if (!has_rules)
        buf_truncate(out, 0);
    if (has_reads)
        import_omit(job, "notifications about reads", NULL);
}

/* larder has no KMS, so it encrypts with its own key whatever the source's default was. */
static void adapt_encryption(struct import_job *, const struct xml *root, struct buf *out)
{
    const struct xml *rule = xml_child(root, "Rule");
    const struct xml *method = xml_child(rule, "ApplyServerSideEncryptionByDefault");
    const char *algorithm = xml_text(method, "SSEAlgorithm");
    if (!algorithm || !strcmp(algorithm, "AES256")) {
        xml_add_element(out, root);
        return;
    }

    buf_addf(out, "<%s><Rule><%s><SSEAlgorithm>AES256</SSEAlgorithm></%s>", root->name,
             method->name, method->name);
    if (xml_child(rule, "BlockedEncryptionTypes"))
        xml_add_element(out, xml_child(rule, "BlockedEncryptionTypes"));
    buf_addf(out, "</Rule></%s>", root->name);
}

/* Keeps the ACL only if it has more than the owner's grant, which every bucket has. The other
 * grants name accounts of the source, or groups. */
static void adapt_acl(struct import_job *, const struct xml *root, struct buf *out)
{
    if (xml_count(xml_child(root, "AccessControlList"), "Grant") > 1)
        xml_add_element(out, root);
}

static void adapt_lifecycle(struct import_job *job, const struct xml *root, struct buf *out)
{
    SCOPED_BUF refused = {};
    expiry_select_rules(root, out, &refused);
    for (char *rest = refused.data, *line; (line = strsep(&rest, "\n")) && *line;)
        import_omit(job, line, NULL);
}

static void report_translation(struct import_job *job, struct policy_translation *translation)
{
    for (char *rest = translation->differences.data, *line; (line = strsep(&rest, "\n")) && *line;)
        import_omit(job, "part of the policy", line);
    if (!translation->withholds)
        return;

    job->import->counts[COUNT_ERRORS]++;
    output_error(
        "could not copy the whole policy of /%s/: it depends on aws:SourceIp, and behind a proxy "
        "larder may see the proxy's address for every client. Behind a proxy that only forwards "
        "TCP connections, such a policy cannot work. Otherwise, name any HTTP proxy in larder's "
        "--trusted-proxy, and then run 'larder import --bucket-policies-only --replace-settings "
        "--trust-source-ip %s %s'. Give --trust-source-ip to any later import too",
        job->bucket, job->source.endpoint.url, job->bucket);
}

static bool report_refusals(struct import_job *job, const struct buf *policy)
{
    SCOPED_BUF lines = {};
    bool ok = policy_name_refusals(policy, false, job->has_locks ? job->bucket : "", &lines);
    for (char *rest = lines.data, *line; (line = strsep(&rest, "\n")) && *line;)
        import_omit(job, line, NULL);
    return ok;
}

bool import_translate_policy(struct import_job *job, struct buf *policy, bool reports)
{
    struct policy_translation translation = {};
    if (!policy->len || !job->source.endpoint.is_minio)
        return true;

    bool ok = policy_translate(policy, job->import->trusts_source_ip, &translation);
    if (ok && reports)
        report_translation(job, &translation);
    if (ok && reports && translation.policy.len)
        ok = report_refusals(job, policy);

    buf_free(&translation.differences);
    buf_free(policy);
    *policy = translation.policy;
    if (ok)
        return true;

    (void)remote_reject(&job->source, "the policy is not valid JSON");
    return import_fail(job, "translate the policy of", "", &job->source);
}

static const struct setting settings[] = {
    [RECORD_VERSIONING] = {"versioning=", "versioning", "VersioningConfiguration", PERMANENT,
                           adapt_versioning},
    [RECORD_OBJECT_LOCK] = {"object-lock=", "object lock", "ObjectLockConfiguration", PERMANENT,
                            NULL},
    [RECORD_TAGS] = {"tagging=", "the bucket tags", "Tagging", PLAIN, NULL},
    [RECORD_CORS] = {"cors=", "the CORS rules", "CORSConfiguration", PLAIN, NULL},
    [RECORD_ENCRYPTION] = {"encryption=", "default encryption", "ServerSideEncryptionConfiguration",
                           PLAIN, adapt_encryption},
    [RECORD_NOTIFICATIONS] = {"notification=", "the notification rules",
                              "NotificationConfiguration", PLAIN, adapt_notification},
    [RECORD_OWNERSHIP] = {"ownershipControls=", "the ownership controls", "OwnershipControls",
                          PROTECTIVE, NULL},
    [RECORD_ACCESS_BLOCK] = {"publicAccessBlock=", "the public access block",
                             "PublicAccessBlockConfiguration", PROTECTIVE, NULL},
    [RECORD_LIFECYCLE] = {"lifecycle=", "the lifecycle rules", LIFECYCLE_ROOT, GUARDED,
                          adapt_lifecycle},
    [RECORD_POLICY] = {"policy=", "the policy", NULL, GUARDED, NULL},
    [RECORD_QUOTA] = {"quota=", "the quota", "BucketQuota", LATE, NULL},
    /* The record has no place for the remaining ones. */
    [RECORD_SETTINGS] = {"acl=", "the bucket's ACL", "AccessControlPolicy", UNSUPPORTED, adapt_acl},
    {"replication=", "replication", "ReplicationConfiguration", UNSUPPORTED, NULL},
    {"website=", "website hosting", "WebsiteConfiguration", UNSUPPORTED, NULL},
    {"logging=", "logging to a bucket", "BucketLoggingStatus", UNSUPPORTED, NULL},
};

/* --- Reading. `out` stays empty if the setting is not configured. --- */

static bool fetch_minio_quota(struct import_job *job, struct buf *out)
{
    struct remote *source = &job->source;
    SCOPED_BUF query = {};
    url_put_text(&query, "bucket", job->bucket);

    if (!remote_get(source, "minio", "admin/v3/get-bucket-quota", query.data + 1))
        return source->http == 404;

    SCOPED_JSON *json = json_parse(buf_text(&source->body), source->body.len, NULL);
    uint64_t bytes = json_unsigned(json, json_unsigned(json, "size") ? "size" : "quota");
    if (bytes)
        buf_addf(out, "<BucketQuota><Bytes>%" PRIu64 "</Bytes></BucketQuota>", bytes);
    return true;
}

/* Reads a setting into `out`. A store that does not know the setting either refuses the request or
 * lists the bucket instead, and `out` stays empty in both cases. */
static bool fetch(struct import_job *job, struct remote *remote, const struct setting *setting,
                  struct buf *out)
{
    SCOPED_XML *root = NULL;
    if (remote->endpoint.is_minio && !strcmp(setting->query, "quota="))
        return fetch_minio_quota(job, out);
    if (!remote_get(remote, job->bucket, NULL, setting->query))
        return remote_lacks_setting(remote);
    if (import_policy_closes(buf_text(&remote->body)))
        return true;

    if (xml_parse(&root, buf_text(&remote->body), remote->body.len)) {
        buf_adds(out, buf_text(&remote->body));
    } else if (setting->root && !strcmp(root->name, setting->root) && root->first) {
        if (setting->adapt && remote->endpoint.is_source)
            setting->adapt(job, root, out);
        else
            xml_add_element(out, root);
    }
    return true;
}

/* --- Changes in larder --- */

static const struct buf no_document;

/* The setting must not be UNSUPPORTED. */
static enum record_setting place_of(const struct setting *setting)
{
    return (enum record_setting)(setting - settings);
}

void import_remember(struct import *import, enum record_setting setting, const struct buf *wanted,
                     const struct buf *present)
{
    import->record.settings[setting] =
        (struct record_digests){.source = import_digest(wanted), .larder = import_digest(present)};
}

/* Records the result of a change that the import has made. It reads the setting back, because
 * larder may have rewritten the document. If that fails, as after a Deny, it assumes `wanted`. */
static void remember_change(struct import_job *job, const struct setting *setting,
                            const struct buf *wanted)
{
    SCOPED_BUF present = {};
    bool is_read = fetch(job, &job->larder, setting, &present);
    import_remember(job->import, place_of(setting), wanted, is_read ? &present : wanted);
}

bool import_keeps_change(const struct import *import, enum record_setting setting,
                         const struct buf *present, const struct buf *original)
{
    uint64_t recorded = import->record.settings[setting].larder;
    if (import->overwrites_settings)
        return false;
    if (recorded)
        return import_digest(present) != recorded;

    /* Without a record, only an exact copy counts as imported. Release 1.3.0 made such copies of
     * MinIO's policies. */
    if (present->len)
        return import_digest(present) != import_digest(original);

    /* An import without a record may have copied the setting, and a user may have removed it. */
    return import->record.past != PAST_RECORDED && settings[setting].treatment != PERMANENT;
}

/* Returns whether the source's setting may have changed since an import has copied it. */
static bool may_have_changed_at_source(const struct import_record *record,
                                       const struct setting *setting, const struct buf *wanted)
{
    uint64_t recorded = record->settings[place_of(setting)].source;
    if (recorded)
        return import_digest(wanted) != recorded;
    return wanted->len || record->past != PAST_RECORDED;
}

/* Reports a setting that stays as it is in larder. That is an error if the source's has changed
 * too, and the user has asked for it. */
static void report_change(struct import_job *job, const struct setting *setting,
                          const struct buf *wanted)
{
    struct import *import = job->import;
    if (!import->replaces_settings ||
        !may_have_changed_at_source(&import->record, setting, wanted)) {
        import_omit(job, setting->title,
                    "larder may have changes of its own; --overwrite-settings undoes them");
        return;
    }

    import->counts[COUNT_ERRORS]++;
    output_error("could not copy %s of /%s/, because both stores may have changes of their own. "
                 "Make the two equal, or add --overwrite-settings to take the source's",
                 setting->title, job->bucket);
}

/* --- Copying --- */

/* Returns whether the document is a policy that has a Deny. */
static bool denies(const struct setting *setting, const struct buf *document)
{
    return !setting->root && strstr(buf_text(document), "\"Deny\"");
}

/* Reports a setting that could not be copied. A refusal goes into the final list of what was not
 * carried. An outage is an error, and returns false. */
static bool report(struct import_job *job, const struct setting *setting,
                   const struct remote *remote)
{
    if (!remote->http || remote->http == 507 || remote_failed_temporarily(remote))
        return import_fail(job, "copy the settings of", "", remote);
    import_omit(job, setting->title, remote->why);
    return true;
}

/* Removes larder's policy, except for its Deny statements, which may be all that protects an object
 * from an access key or from a public ACL. */
static bool remove_grants(struct import_job *job, const struct setting *setting,
                          const struct buf *present)
{
    SCOPED_BUF denials = {};
    if (!policy_keep_denials(present, &denials))
        return remote_reject(&job->larder, "the policy is not valid JSON");

    const struct remote_request request = {.method = denials.len ? "PUT" : "DELETE",
                                           .bucket = job->bucket,
                                           .query = setting->query,
                                           .body = denials.len ? &denials : NULL};
    return remote_send(&job->larder, &request);
}

/* Reports that larder has refused the policy `wanted`. It also removes the grants of the `present`
 * policy, because they may allow more than `wanted` does. */
static bool report_refused_policy(struct import_job *job, const struct setting *setting,
                                  const struct buf *wanted, const struct buf *present)
{
    bool is_refused = job->larder.http == 400 || job->larder.http == 501;
    bool ok;
    if (denies(setting, wanted))
        ok = import_fail(job, "copy the policy, which has a Deny, of", "", &job->larder);
    else
        ok = report(job, setting, &job->larder);

    if (!present->len || !is_refused)
        return ok;
    if (!remove_grants(job, setting, present))
        return import_fail(job, "remove the earlier policy of", "", &job->larder);
    remember_change(job, setting, &no_document);
    import_omit(job, setting->title,
                "larder's earlier policy was removed, except for any Deny, as it may allow more");
    return ok;
}

/* Notes for the summary that larder has the source's setting. A policy can be applied twice in a
 * run. */
static void note(struct import_job *job, const struct setting *setting)
{
    const char *name = setting->title + (strncmp(setting->title, "the ", 4) ? 0 : 4);
    if (!strstr(buf_text(&job->settings), name))
        buf_addf(&job->settings, "%s%s", job->settings.len ? ", " : " with ", name);
}

/* Returns whether all objects in larder's bucket come from its first import, which may have been
 * resumed. */
static bool is_first_import(const struct import_job *job)
{
    return job->was_empty || (job->is_closed && !job->import->record.has_own_objects);
}

/* Fills an empty `safe` with as much of `wanted` as can expose or delete no further object, and
 * sets *is_complete if that is all of it. */
static bool find_safe_part(const struct setting *setting, const struct buf *wanted,
                           const struct buf *present, struct buf *safe, bool *is_complete)
{
    if (!setting->root)
        return policy_intersect(wanted, present, safe, is_complete);

    *is_complete = !wanted->len || import_digest(present) == import_digest(wanted);
    buf_adds(safe, buf_text(present));
    return true;
}

bool import_spare_own_objects(struct import_job *job, enum record_setting place, struct buf *wanted,
                              const struct buf *present, bool reports)
{
    struct import *import = job->import;
    const struct setting *setting = &settings[place];
    if (setting->treatment != GUARDED || is_first_import(job) || import->overwrites_settings)
        return true;

    SCOPED_BUF safe = {};
    bool is_complete;
    if (!find_safe_part(setting, wanted, present, &safe, &is_complete)) {
        (void)remote_reject(&job->source, "the policy is not valid JSON");
        return import_fail(job, "copy the settings of", "", &job->source);
    }
    if (is_complete)
        return true;

    if (!import_find_own_objects(job))
        return false;
    if (!import->record.has_own_objects)
        return true;

    buf_free(wanted);
    *wanted = safe;
    safe = (struct buf){};
    if (!reports)
        return true;

    import->counts[COUNT_ERRORS]++;
    output_error("could not copy %s of /%s/, because that could %s objects that were written in "
                 "larder. %sCheck the source's setting, and then import this bucket with "
                 "--overwrite-settings",
                 setting->title, job->bucket, setting->root ? "delete" : "expose",
                 setting->root ? "" : "Only its restrictions are copied. ");
    return true;
}

/* Returns why larder's bucket does not get a GUARDED setting unasked, or NULL if it does. */
static const char *why_withheld(const struct import_job *job, const struct setting *setting)
{
    const struct import *import = job->import;
    bool deletes = setting->adapt == adapt_lifecycle;
    bool is_harmless = deletes ? job->has_nothing_to_lose : job->has_only_imports;
    if (setting->treatment != GUARDED || is_first_import(job) || is_harmless ||
        import->replaces_settings)
        return NULL;

    if (import->record.has_own_objects)
        return "larder's bucket already had objects of its own, which this could expose or delete; "
               "use --overwrite-settings";
    return "larder's bucket already had objects; use --replace-settings";
}

/* Returns whether the document is a default encryption that the store would refuse. */
static bool is_beyond_store(const struct import *import, const struct setting *setting,
                            const struct buf *wanted)
{
    return setting->adapt == adapt_encryption && strstr(buf_text(wanted), "SSEAlgorithm") &&
           (import->encryption == ENCRYPTION_IGNORED || import->encryption == ENCRYPTION_REFUSED);
}

static bool opens_bucket(const struct import_job *job, const struct setting *setting)
{
    return !setting->root && job->is_closed;
}

/*
 * Gives larder's bucket the source's setting, or reports why it does not. Returns false only after
 * an error.
 */
static bool apply(struct import_job *job, const struct setting *setting, const struct buf *wanted,
                  const struct buf *present)
{
    const struct remote_request request = {.method = "PUT",
                                           .bucket = job->bucket,
                                           .query = setting->query,
                                           .headers =
                                               opens_bucket(job, setting) ? IMPORT_MARK_LINE : NULL,
                                           .body = wanted};
    if (present->len && import_digest(present) == import_digest(wanted)) {
        import_remember(job->import, place_of(setting), wanted, present);
        note(job, setting);
        return true;
    }

    const char *why = why_withheld(job, setting);
    if (present->len && !job->import->replaces_settings)
        why = "larder's setting differs; use --replace-settings";
    if (why) {
        import_omit(job, setting->title, why);
        return true;
    }
    if (is_beyond_store(job->import, setting, wanted)) {
        import_omit_as(job, OMITTED_DATA, setting->title,
                       "this store cannot encrypt; see larder-encryption(7)");
        return true;
    }
    if (job->import->is_dry_run) {
        say("would set %s of /%s/\n", setting->title, job->bucket);
        return true;
    }

    if (!remote_send(&job->larder, &request))
        return setting->root ? report(job, setting, &job->larder)
                             : report_refused_policy(job, setting, wanted, present);
    if (!setting->root)
        job->is_closed = false;
    remember_change(job, setting, wanted);
    note(job, setting);
    return true;
}

/* Returns whether the source, which has just returned no setting, could have had it. MinIO responds
 * to a request for CORS rules, but cannot store any. */
static bool is_supported(const struct remote *source, const struct setting *setting)
{
    return source->http != 405 && source->http != 501 &&
           !strstr(buf_text(&source->body), "<ListBucketResult") &&
           !(source->endpoint.is_minio && !strcmp(setting->query, "cors="));
}

static void note_removal(struct import_job *job, const struct setting *setting, const char *more)
{
    remember_change(job, setting, &no_document);
    say("removed %s of /%s/%s\n", setting->title, job->bucket, more);
}

/* Handles a setting that only larder's bucket has, perhaps from an earlier run. */
static bool withdraw(struct import_job *job, const struct setting *setting)
{
    /* Remove notification rules by putting an empty list, because S3 has no DELETE for them. */
    char text[] = "<NotificationConfiguration/>";
    const struct buf no_rules = {.data = text, .len = strlen(text)};
    bool is_put = setting->adapt == adapt_notification;
    const struct remote_request request = {.method = is_put ? "PUT" : "DELETE",
                                           .bucket = job->bucket,
                                           .query = setting->query,
                                           .body = is_put ? &no_rules : NULL};

    if (setting->treatment == PERMANENT)
        import_omit(job, setting->title, "the source has none, but larder's cannot be removed");
    else if (setting->treatment == PROTECTIVE)
        import_omit(job, setting->title,
                    "the source has none, but removing larder's could expose objects");
    else if (!job->import->replaces_settings)
        import_omit(
            job, setting->title,
            "the source has none, but larder's is still in force; --replace-settings removes it");
    else if (job->import->is_dry_run)
        say("would remove %s of /%s/\n", setting->title, job->bucket);
    else if (!remote_send(&job->larder, &request))
        return import_fail(job, "remove a setting of", "", &job->larder);
    else
        note_removal(job, setting, "");
    return true;
}

static enum import_phase phase_of(const struct import_job *job, const struct setting *setting,
                                  const struct buf *document)
{
    /* Lifecycle rules could expire old objects before the listings have been compared. */
    bool is_late = setting->treatment == LATE || setting->adapt == adapt_lifecycle;
    return is_late || opens_bucket(job, setting) || denies(setting, document) ? AFTER_OBJECTS
                                                                              : BEFORE_OBJECTS;
}

static bool copy_setting(struct import_job *job, const struct setting *setting,
                         enum import_phase phase)
{
    SCOPED_BUF wanted = {}, present = {};

    /* The phase of an XML setting is known in advance, but that of the policy depends on its
     * text. */
    if (setting->root && phase_of(job, setting, &wanted) != phase)
        return true;

    /* The lifecycle rules, and the policy that opens the bucket, wait for the whole history. */
    bool needs_history = setting->root ? setting->adapt == adapt_lifecycle : job->is_closed;
    if (needs_history && job->is_incomplete)
        return true;

    bool is_read = fetch(job, &job->source, setting, &wanted);

    /* larder's setting is withdrawn only if the source is known to have none. */
    bool is_known = wanted.len || is_supported(&job->source, setting);
    if (phase_of(job, setting, &wanted) != phase && (is_read || job->source.http == 403))
        return true; /* The policy belongs to the other phase. */
    if (!is_read)
        return report(job, setting, &job->source);

    if (setting->treatment == UNSUPPORTED) {
        if (wanted.len)
            import_omit(job, setting->title, NULL);
        return true;
    }

    if (!fetch(job, &job->larder, setting, &present))
        return report(job, setting, &job->larder);

    bool is_kept = import_keeps_change(job->import, place_of(setting), &present, &wanted);
    bool is_copy = import_digest(&present) == import_digest(&wanted);
    if (!setting->root && !import_translate_policy(job, &wanted, true))
        return false;
    if (!is_known)
        return true;

    /* Versioning that has never been enabled is simply copied, so larder's must be suspended. */
    bool differs = import_digest(&present) != import_digest(&wanted);
    bool stays = is_kept || !job->import->replaces_settings;
    if (setting->adapt == adapt_versioning && differs && present.len && stays)
        job->lacks_versioning = strstr(buf_text(&wanted), "Enabled") != NULL;

    /* withdraw() explains a setting that no option removes. */
    bool is_removable = setting->treatment != PERMANENT && setting->treatment != PROTECTIVE;
    if (is_kept && differs && (wanted.len || is_removable)) {
        report_change(job, setting, &wanted);
        return true;
    }

    if (job->import->replaces_settings && !is_copy &&
        !import_spare_own_objects(job, place_of(setting), &wanted, &present, true))
        return false;

    if (wanted.len)
        return apply(job, setting, &wanted, &present);
    if (present.len)
        return withdraw(job, setting);

    import_remember(job->import, place_of(setting), &wanted, &present);
    return true;
}

/* Does not report a policy that cannot be read, or its differences from MinIO, because
 * copy_setting() does that later. */
bool import_replace_denying_policy(struct import_job *job)
{
    const struct setting *setting = &settings[RECORD_POLICY];
    SCOPED_BUF wanted = {}, present = {};
    if (!job->import->replaces_settings || job->import->is_dry_run ||
        !job->source.endpoint.is_minio)
        return true;

    if (!fetch(job, &job->larder, setting, &present) || !present.len)
        return true;
    if (!fetch(job, &job->source, setting, &wanted))
        return true;
    if (import_keeps_change(job->import, RECORD_POLICY, &present, &wanted))
        return true;
    if (!denies(setting, &present) && !denies(setting, &wanted))
        return true;

    bool is_copy = import_digest(&present) == import_digest(&wanted);
    if (!import_translate_policy(job, &wanted, false))
        return false;
    if (!is_copy && !import_spare_own_objects(job, RECORD_POLICY, &wanted, &present, false))
        return false;

    if (wanted.len)
        return apply(job, setting, &wanted, &present);
    return withdraw(job, setting);
}

static bool lift_quota(struct import_job *job)
{
    const struct setting *setting = &settings[RECORD_QUOTA];
    SCOPED_BUF wanted = {}, present = {};
    if (!fetch(job, &job->source, setting, &wanted) || !is_supported(&job->source, setting))
        return false;
    if (!fetch(job, &job->larder, setting, &present))
        return false;
    if (import_keeps_change(job->import, RECORD_QUOTA, &present, &wanted))
        return false;

    const struct remote_request request = {
        .method = "DELETE", .bucket = job->bucket, .query = setting->query};
    if (!remote_send(&job->larder, &request))
        return false;

    /* If the import is killed, the next one must not take this removal for a user's. */
    remember_change(job, setting, &no_document);
    (void)import_save_record(job);
    return true;
}

/* The workers take turns, because each may change the record. */
bool import_lift_quota(struct import_job *job)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    if (!job->import->replaces_settings)
        return false;

    SCOPED_LOCK(&lock);
    return lift_quota(job);
}

/* Sets *rules to the store's lifecycle rules that larder accepts, or to NULL if there are none.
 * Appends their document to `text`. */
static bool fetch_rules(struct import_job *job, struct remote *remote, struct buf *text,
                        struct lifecycle **rules)
{
    SCOPED_XML *root = NULL;
    SCOPED_BUF refused = {};
    struct lifecycle_error error;
    struct xml *selected;
    if (!remote_get(remote, job->bucket, NULL, "lifecycle="))
        return remote_lacks_setting(remote);

    if (!xml_parse(&root, buf_text(&remote->body), remote->body.len))
        expiry_select_rules(root, text, &refused);
    if (!text->len)
        return true;

    if (xml_parse(&selected, text->data, text->len))
        return remote_reject(remote, "its lifecycle rules are not valid XML");
    *rules = lifecycle_read(selected, &error);
    return *rules || remote_reject(remote, error.why);
}

bool import_prepare_rules(struct import_job *job)
{
    const struct remote_request removal = {
        .method = "DELETE", .bucket = job->bucket, .query = "lifecycle="};
    const struct setting *setting = &settings[RECORD_LIFECYCLE];
    struct import_rules *rules = &job->rules;
    SCOPED_BUF present = {}, wanted = {};
    if (!fetch_rules(job, &job->larder, &present, &rules->larder))
        return import_fail(job, "read larder's lifecycle rules of", "", &job->larder);
    if (!rules->larder)
        return true;

    /* If the source hides its rules, it is assumed to keep every object. */
    bool is_read = fetch_rules(job, &job->source, &wanted, &rules->source);
    if (!is_read && remote_failed_temporarily(&job->source))
        return import_fail(job, "read the lifecycle rules of", "", &job->source);
    bool is_known = is_read && is_supported(&job->source, setting);
    if (!job->import->replaces_settings || !is_known ||
        (wanted.len && import_digest(&present) == import_digest(&wanted)))
        return true;

    /* The record has the digest of the whole document, and `present` has only its rules. */
    SCOPED_BUF document = {};
    if (!fetch(job, &job->larder, setting, &document))
        return import_fail(job, "read larder's lifecycle rules of", "", &job->larder);
    if (import_keeps_change(job->import, RECORD_LIFECYCLE, &document, &wanted))
        return true;

    if (!job->import->is_dry_run && !remote_send(&job->larder, &removal))
        return import_fail(job, "remove the earlier lifecycle rules of", "", &job->larder);
    if (!job->import->is_dry_run)
        note_removal(job, setting, wanted.len ? "; it gets the source's after its objects" : "");

    lifecycle_free(rules->larder);
    rules->larder = NULL;
    return true;
}

/* Appends the store's lifecycle rules that larder accepts. */
static bool fetch_rule_text(struct import_job *job, struct remote *remote, struct buf *text)
{
    struct lifecycle *rules = NULL;
    bool is_read = fetch_rules(job, remote, text, &rules);
    lifecycle_free(rules);
    return is_read || import_fail(job, "read the lifecycle rules of", "", remote);
}

static bool expires_current_objects(const struct buf *rules)
{
    return strstr(buf_text(rules), "<Days>") || strstr(buf_text(rules), "<Date>");
}

bool import_check_versioning(struct import_job *job)
{
    SCOPED_BUF wanted = {}, present = {};
    if (!job->lacks_versioning)
        return true;

    if (!fetch_rule_text(job, &job->source, &wanted) ||
        !fetch_rule_text(job, &job->larder, &present))
        return false;
    if (!expires_current_objects(&wanted) && !expires_current_objects(&present))
        return true;

    job->import->counts[COUNT_ERRORS]++;
    output_error(
        "could not import /%s/: its versioning is suspended in larder, so a lifecycle rule "
        "would destroy objects that the source keeps as old versions. Run 'larder bucket "
        "%s --versioning on', and import it again",
        job->bucket, job->bucket);
    return false;
}

bool import_settings(struct import_job *job, enum import_phase phase)
{
    for (size_t i = 0; i < countof(settings); i++)
        if (import_is_stopping(job->import) || !copy_setting(job, &settings[i], phase))
            return false;
    return true;
}

bool import_fetch_policy(struct import_job *job, struct remote *remote, struct buf *out)
{
    if (!fetch(job, remote, &settings[RECORD_POLICY], out))
        return false;
    if (out->len || xml_has_text(remote->error, "Code", "NoSuchBucketPolicy"))
        return true;

    if (import_policy_closes(buf_text(&remote->body)))
        return remote_reject(remote, "the bucket is closed until its import is complete");
    if (remote->http / 100 == 2)
        return remote_reject(remote, "its response is not a policy");
    return false;
}
