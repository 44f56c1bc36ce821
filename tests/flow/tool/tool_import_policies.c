/*
 * When `larder import` sets, keeps or removes the policy of a bucket.
 *
 * The source is MinIO, unless a row says AWS. MinIO applies a bucket policy only to unsigned
 * requests, so the import translates a Deny by adding that condition. In a row, `source` is the
 * source's policy, and `before` and `after` are larder's.
 */
#include "common/format/xml.h"
#include "tests/unit/policy_fixture.h"
#include "tools/larder/import/bucket.h"
#include "tools/larder/import/digest.h"
#include "tools/larder/import/history.h"
#include "tools/larder/import/job.h"
#include "tools/larder/import/policies_only.h"
#include "tools/larder/import/settings.h"
#include "tools/larder/import/users_canonical.h"

/* These are statements. DENY_UNSIGNED_WRITES is what the import makes of MinIO's DENY_WRITES. */
#define ALLOW_READS   ALLOW(ANYONE TO("GetObject") ON("b/*"))
#define ALLOW_ONE_KEY ALLOW(ANYONE TO("GetObject") ON("b/a"))
#define ALLOW_LOCALHOST                                                                            \
    ALLOW(ANYONE TO("GetObject") ON("b/*") PROVIDED("IpAddress", "aws:SourceIp", "::1"))
#define DENY_WRITES          DENY(ANYONE TO("PutObject") ON("b/*"))
#define DENY_UNSIGNED_WRITES DENY(ANYONE TO("PutObject") ON("b/*") WHEN(IS_UNSIGNED))

struct row {
    const char *name;

    /* Each policy is a list of statements, or "" for no policy. */
    const char *source;
    const char *before;
    const char *imported; /* What the record says that an import has left, if it is not `before`. */
    enum record_past unrecorded; /* If this is set, the record has this past, and no policy. */
    bool is_from_aws;
    int source_status;     /* If this is set, reading the source's policy fails with it. */
    int put_status;        /* If this is set, the first change of larder's policy fails with it. */
    bool is_in_use;        /* larder's bucket has objects. */
    bool has_only_imports; /* All of those objects were imported. */
    bool has_own_objects;  /* Some were written in larder since the last import. */

    /* The options. */
    bool replaces_settings;
    bool overwrites_settings;
    bool is_dry_run;
    bool trusts_source_ip;

    /* The expected results. */
    const char *after;
    const char *meanwhile; /* larder's policy while the objects arrive, if it is not `after`. */
    const char *omits;     /* A part of the list of what was not imported. */
    unsigned errors;
    unsigned kept; /* The number of policies that were left as they are. */
};

static struct row current;
static struct buf stored; /* larder's policy. */

FAKE(void, history_begin, struct import_job *)
{
}

FAKE(bool, import_find_own_objects, struct import_job *job)
{
    job->import->record.has_own_objects = current.has_own_objects;
    return true;
}

/* import_and_check() has filled in the record already. */
FAKE(bool, import_record_load, struct import_record *, struct client *, const char *bucket)
{
    ck_assert_str_eq(bucket, "b");
    return true;
}

FAKE(bool, import_record_save, struct import_record *, struct client *, const char *bucket)
{
    ck_assert_str_eq(bucket, "b");
    ck_assert(!current.is_dry_run);
    return true;
}

/* Serves the policies of both sides. Every other setting of the bucket is absent. */
FAKE(bool, remote_get, struct remote *remote, const char *, const char *, const char *query)
{
    static const char none[] = "<Error><Code>NoSuchBucketPolicy</Code></Error>";
    bool is_policy = !strcmp(query, "policy=");
    bool is_source = remote->endpoint.is_source;
    buf_clear(&remote->body);
    xml_free(remote->error);
    remote->error = NULL;

    if (is_policy && is_source && current.source_status) {
        remote->http = current.source_status;
        return false;
    }
    if (is_policy && !is_source)
        buf_adds(&remote->body, buf_text(&stored));
    else if (is_policy && *current.source)
        add_policy(&remote->body, current.source);

    if (remote->body.len == 0) {
        remote->http = 404;
        ck_assert(!xml_parse(&remote->error, none, strlen(none)));
        return false;
    }
    remote->http = 200;
    return true;
}

/* Replaces or removes larder's policy. */
FAKE(bool, remote_send, struct remote *remote, const struct remote_request *request)
{
    ck_assert(!remote->endpoint.is_source);
    ck_assert(!strcmp(request->query, "policy="));
    ck_assert_str_eq(request->method, request->body ? "PUT" : "DELETE");
    if (current.put_status) {
        remote->http = current.put_status;
        current.put_status = 0;
        return false;
    }

    remote->http = 204;
    buf_clear(&stored);
    buf_adds(&stored, request->body ? request->body->data : "");
    return true;
}

static void expect_stored(const char *statements)
{
    if (!*statements) {
        ck_assert_msg(stored.len == 0, "%s: %s", current.name, buf_text(&stored));
        return;
    }
    SCOPED_BUF expected = {};
    add_policy(&expected, statements);
    ck_assert_msg(users_canonical_equal(buf_text(&stored), buf_text(&expected)), "%s: %s",
                  current.name, buf_text(&stored));
}

static void fill_record(struct import *import, const struct row *row)
{
    import->record.past = row->unrecorded ? row->unrecorded : PAST_RECORDED;
    if (row->unrecorded)
        return;

    SCOPED_BUF policy = {};
    const char *statements = or_else(row->imported, row->before);
    if (*statements)
        add_policy(&policy, statements);
    import_remember(import, RECORD_POLICY, &policy, &policy);
}

/* Runs an import for the row, and checks larder's policy, the counts and the omissions. */
static void import_and_check(void (*run)(struct import_job *job), struct row row)
{
    struct import import = {.replaces_settings = row.replaces_settings || row.overwrites_settings,
                            .overwrites_settings = row.overwrites_settings,
                            .is_dry_run = row.is_dry_run,
                            .trusts_source_ip = row.trusts_source_ip};
    struct import_job job = {.import = &import,
                             .bucket = "b",
                             .source.endpoint = {.is_source = true, .is_minio = !row.is_from_aws},
                             .was_empty = !row.is_in_use,
                             .has_only_imports = row.has_only_imports};
    current = row;
    if (*row.before)
        add_policy(&stored, row.before);
    fill_record(&import, &row);

    run(&job);

    expect_stored(row.after);
    ck_assert_msg(import.counts[COUNT_ERRORS] == row.errors, "%s: wrong count of errors", row.name);
    ck_assert_msg(import.counts[COUNT_KEPT] == row.kept, "%s: wrong count of kept policies",
                  row.name);
    ck_assert_msg(strstr(buf_text(&import.omissions[OMITTED_SETTING]), or_else(row.omits, "")),
                  "%s: %s", row.name, buf_text(&import.omissions[OMITTED_SETTING]));

    remote_close(&job.source);
    remote_close(&job.larder);
    buf_free(&job.settings);
    buf_free(&import.omissions[OMITTED_SETTING]);
    buf_free(&stored);
}

/* Runs the steps of a complete import that concern the policy, before and after the objects. */
static void import_everything(struct import_job *job)
{
    bool ok = import_replace_denying_policy(job);
    if (ok)
        ok = import_settings(job, BEFORE_OBJECTS);
    expect_stored(or_else(current.meanwhile, current.after));

    if (ok)
        ok = import_settings(job, AFTER_OBJECTS);
    ck_assert_msg(ok || current.errors, "%s", current.name);
}

TEST(an_import_opens_no_bucket_unasked)
{
    static const struct row rows[] = {
        {.name = "an Allow",
         .source = ALLOW_READS,
         .before = "",
         .after = ALLOW_READS,
         .omits = "missing objects"},
        {.name = "a Deny",
         .source = ALLOW_READS DENY_WRITES,
         .before = "",
         .after = ALLOW_READS DENY_UNSIGNED_WRITES,
         .meanwhile = ""},
        {.name = "AWS's Deny",
         .source = DENY_WRITES,
         .before = ALLOW_READS,
         .after = DENY_WRITES,
         .meanwhile = ALLOW_READS,
         .replaces_settings = true,
         .is_from_aws = true},
        {.name = "a dry run",
         .source = DENY_WRITES,
         .before = ALLOW_READS,
         .after = ALLOW_READS,
         .replaces_settings = true,
         .is_dry_run = true},
        {.name = "a bucket in use",
         .source = ALLOW_READS,
         .before = "",
         .after = "",
         .is_in_use = true,
         .omits = "already had objects"},
        {.name = "a bucket of imports",
         .source = ALLOW_READS,
         .before = "",
         .after = ALLOW_READS,
         .is_in_use = true,
         .has_only_imports = true},
        {.name = "another policy",
         .source = DENY_WRITES,
         .before = ALLOW_ONE_KEY,
         .after = ALLOW_ONE_KEY,
         .omits = "differs"},
        {.name = "a replaced policy",
         .source = ALLOW_READS,
         .before = ALLOW_ONE_KEY,
         .after = ALLOW_READS,
         .is_in_use = true,
         .replaces_settings = true},
        {.name = "a new Deny comes first",
         .source = ALLOW_READS DENY_WRITES,
         .before = ALLOW_READS,
         .after = ALLOW_READS DENY_UNSIGNED_WRITES,
         .replaces_settings = true},
        {.name = "only larder has one",
         .source = "",
         .before = ALLOW_READS,
         .after = ALLOW_READS,
         .omits = "still in force"},
        {.name = "a removed policy",
         .source = "",
         .before = ALLOW_READS,
         .after = "",
         .replaces_settings = true},
        {.name = "a removal in a dry run",
         .source = "",
         .before = ALLOW_READS,
         .after = ALLOW_READS,
         .replaces_settings = true,
         .is_dry_run = true},
    };

    FOR_EACH (row, rows)
        import_and_check(import_everything, *row);
}

TEST(larders_policy_stays_if_the_source_cannot_report_a_policy)
{
    static const struct row rows[] = {
        {.name = "a source without policies",
         .source = "",
         .before = DENY_WRITES,
         .after = DENY_WRITES,
         .source_status = 501,
         .is_from_aws = true,
         .replaces_settings = true},
        {.name = "an unreadable source",
         .source = "",
         .before = DENY_WRITES,
         .after = DENY_WRITES,
         .source_status = 403,
         .replaces_settings = true,
         .omits = "the policy"},
        {.name = "an outage of the source",
         .source = "",
         .before = DENY_WRITES,
         .after = DENY_WRITES,
         .source_status = 503,
         .replaces_settings = true,
         .errors = 1},
    };

    FOR_EACH (row, rows)
        import_and_check(import_everything, *row);
}

TEST(a_policy_about_addresses_is_withheld_unless_they_are_trusted)
{
    static const struct row rows[] = {
        {.name = "addresses",
         .source = ALLOW_LOCALHOST,
         .before = ALLOW_READS,
         .after = "",
         .replaces_settings = true,
         .errors = 1,
         .omits = "withheld"},
        {.name = "trusted addresses",
         .source = ALLOW_LOCALHOST,
         .before = "",
         .after = ALLOW_LOCALHOST,
         .trusts_source_ip = true},
    };

    FOR_EACH (row, rows)
        import_and_check(import_everything, *row);
}

TEST(the_old_policy_keeps_only_its_denies_if_larder_refuses_the_new_policy)
{
    static const struct row rows[] = {
        {.name = "a refused Allow",
         .source = ALLOW_ONE_KEY,
         .before = ALLOW_READS,
         .after = "",
         .put_status = 501,
         .replaces_settings = true,
         .omits = "was removed"},
        {.name = "a refused Deny",
         .source = DENY_WRITES,
         .before = DENY_WRITES ALLOW_READS DENY_UNSIGNED_WRITES,
         .after = DENY_WRITES DENY_UNSIGNED_WRITES,
         .put_status = 400,
         .replaces_settings = true,
         .errors = 1},
    };

    FOR_EACH (row, rows)
        import_and_check(import_everything, *row);
}

TEST(an_outage_or_a_malformed_policy_changes_nothing)
{
    static const struct row rows[] = {
        {.name = "an outage of larder",
         .source = ALLOW_ONE_KEY,
         .before = ALLOW_READS,
         .after = ALLOW_READS,
         .put_status = 503,
         .replaces_settings = true,
         .errors = 1},
        {.name = "no JSON",
         .source = "{",
         .before = ALLOW_READS,
         .after = ALLOW_READS,
         .replaces_settings = true,
         .errors = 1},
    };

    FOR_EACH (row, rows)
        import_and_check(import_everything, *row);
}

static void import_only_policy(struct import_job *job)
{
    import_policy(job, "b");
}

/* --bucket-policies-only replaces a policy that is a verbatim copy of the source's. Any other
 * imported policy is kept except with `replaces_settings`. */
TEST(only_an_untranslated_copy_is_corrected)
{
    static const struct row rows[] = {
        {.name = "a copy in another order",
         .source = ALLOW_READS DENY_WRITES,
         .before = DENY_WRITES ALLOW_READS,
         .after = ALLOW_READS DENY_UNSIGNED_WRITES},
        {.name = "a dry run",
         .source = DENY_WRITES,
         .before = DENY_WRITES,
         .after = DENY_WRITES,
         .is_dry_run = true},
        {.name = "a translated policy",
         .source = DENY_WRITES,
         .before = DENY_UNSIGNED_WRITES,
         .after = DENY_UNSIGNED_WRITES},
        {.name = "a second run",
         .source = ALLOW_LOCALHOST DENY_WRITES,
         .before = DENY_UNSIGNED_WRITES,
         .after = DENY_UNSIGNED_WRITES,
         .errors = 1},
        {.name = "nothing is left",
         .source = ALLOW_LOCALHOST,
         .before = ALLOW_LOCALHOST,
         .after = "",
         .errors = 1},
        {.name = "a changed resource",
         .source = ALLOW_READS,
         .before = ALLOW_ONE_KEY,
         .after = ALLOW_ONE_KEY,
         .kept = 1},
        {.name = "a changed element",
         .source = ALLOW_READS,
         .before = ALLOW(ANYONE TO("GetObject") NOT_ON("b/*")),
         .after = ALLOW(ANYONE TO("GetObject") NOT_ON("b/*")),
         .kept = 1},
        {.name = "a closed bucket", .source = ALLOW_READS, .before = "", .after = "", .kept = 1},
        {.name = "only larder has one",
         .source = "",
         .before = DENY_WRITES,
         .after = DENY_WRITES,
         .kept = 1},
        {.name = "a replaced policy",
         .source = ALLOW_READS,
         .before = DENY_WRITES,
         .after = ALLOW_READS,
         .replaces_settings = true},
        {.name = "a copy without a record",
         .source = DENY_WRITES,
         .unrecorded = PAST_UNRECORDED,
         .before = DENY_WRITES,
         .after = DENY_UNSIGNED_WRITES},
        {.name = "a closed bucket without a record",
         .source = ALLOW_READS,
         .unrecorded = PAST_UNRECORDED,
         .before = "",
         .after = "",
         .replaces_settings = true,
         .kept = 1},
        {.name = "a source without policies",
         .source = "",
         .before = DENY_WRITES,
         .after = DENY_WRITES,
         .source_status = 501,
         .replaces_settings = true,
         .errors = 1},
        {.name = "a refused policy",
         .source = DENY_WRITES,
         .before = DENY_WRITES,
         .after = DENY_WRITES,
         .put_status = 400,
         .errors = 1},
    };

    FOR_EACH (row, rows)
        import_and_check(import_only_policy, *row);
}

TEST(a_change_in_larder_is_undone_only_with_overwrite_settings)
{
    static const struct row rows[] = {
        {.name = "a closed bucket that has only imported objects",
         .source = ALLOW_READS DENY_WRITES,
         .imported = ALLOW_READS DENY_UNSIGNED_WRITES,
         .before = "",
         .after = "",
         .is_in_use = true,
         .has_only_imports = true,
         .omits = "--overwrite-settings"},
        {.name = "a Deny that was added in larder",
         .source = "",
         .imported = "",
         .before = DENY_WRITES,
         .after = DENY_WRITES,
         .replaces_settings = true,
         .omits = "--overwrite-settings"},
        {.name = "a change in both stores",
         .source = ALLOW_ONE_KEY,
         .imported = ALLOW_READS,
         .before = "",
         .after = "",
         .replaces_settings = true,
         .errors = 1},
        {.name = "a change only at the source",
         .source = ALLOW_ONE_KEY,
         .imported = ALLOW_READS,
         .before = ALLOW_READS,
         .after = ALLOW_ONE_KEY,
         .replaces_settings = true},
        {.name = "the same change in both stores",
         .source = ALLOW_ONE_KEY,
         .imported = ALLOW_READS,
         .before = ALLOW_ONE_KEY,
         .after = ALLOW_ONE_KEY,
         .replaces_settings = true},
        {.name = "a policy that was set before the first import",
         .source = ALLOW_READS,
         .unrecorded = PAST_RECORDED,
         .before = DENY_WRITES,
         .after = DENY_WRITES,
         .replaces_settings = true,
         .errors = 1},
        {.name = "the same, if the source has none",
         .source = "",
         .unrecorded = PAST_RECORDED,
         .before = DENY_WRITES,
         .after = DENY_WRITES,
         .replaces_settings = true,
         .omits = "--overwrite-settings"},
        {.name = "a bucket that may have been closed after an unrecorded import",
         .source = ALLOW_READS,
         .unrecorded = PAST_JOURNALED,
         .before = "",
         .after = "",
         .replaces_settings = true,
         .errors = 1},
        {.name = "a bucket that the source may have closed after an unrecorded import",
         .source = "",
         .unrecorded = PAST_JOURNALED,
         .before = ALLOW_READS,
         .after = ALLOW_READS,
         .replaces_settings = true,
         .errors = 1},
        {.name = "a private bucket with objects of its own",
         .source = ALLOW_READS,
         .before = "",
         .after = "",
         .is_in_use = true,
         .has_own_objects = true,
         .replaces_settings = true,
         .errors = 1},
        {.name = "a further Allow for such a bucket",
         .source = ALLOW_ONE_KEY ALLOW_READS,
         .before = ALLOW_ONE_KEY,
         .after = ALLOW_ONE_KEY,
         .is_in_use = true,
         .has_own_objects = true,
         .replaces_settings = true,
         .errors = 1},
        {.name = "a changed Allow of such a bucket",
         .source = ALLOW_ONE_KEY,
         .before = ALLOW_READS,
         .after = "",
         .is_in_use = true,
         .has_own_objects = true,
         .replaces_settings = true,
         .errors = 1},
        {.name = "a new Deny for such a bucket",
         .source = ALLOW_READS DENY_WRITES,
         .before = ALLOW_READS,
         .after = ALLOW_READS DENY_UNSIGNED_WRITES,
         .is_in_use = true,
         .has_own_objects = true,
         .replaces_settings = true},
        {.name = "a removed Deny of such a bucket",
         .source = "",
         .before = DENY_UNSIGNED_WRITES,
         .after = DENY_UNSIGNED_WRITES,
         .is_in_use = true,
         .has_own_objects = true,
         .replaces_settings = true,
         .errors = 1},
        {.name = "a removed Allow of such a bucket",
         .source = "",
         .before = ALLOW_READS,
         .after = "",
         .is_in_use = true,
         .has_own_objects = true,
         .replaces_settings = true},
        {.name = "an untranslated copy in such a bucket",
         .source = DENY_WRITES,
         .before = DENY_WRITES,
         .after = DENY_UNSIGNED_WRITES,
         .is_in_use = true,
         .has_own_objects = true,
         .replaces_settings = true},
        {.name = "a closed bucket that the user wants to reopen",
         .source = ALLOW_READS,
         .imported = ALLOW_READS,
         .before = "",
         .after = ALLOW_READS,
         .overwrites_settings = true},
    };

    FOR_EACH (row, rows)
        import_and_check(import_everything, *row);
}

int main(void)
{
    return run_tests();
}
