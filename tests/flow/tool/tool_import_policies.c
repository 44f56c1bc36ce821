/*
 * When `larder import` sets, keeps or removes the policy of a bucket.
 *
 * The source is MinIO, unless a row says AWS. MinIO applies a bucket policy only to unsigned
 * requests, so the import translates a Deny by adding that condition. In a row, `source` is the
 * source's policy, and `before` and `after` are larder's.
 */
#include "common/format/xml.h"
#include "tests/unit/policy_fixture.h"
#include "tools/larder/import/history.h"
#include "tools/larder/import/job.h"
#include "tools/larder/import/policies_only.h"
#include "tools/larder/import/settings.h"
#include "tools/larder/import/users_canonical.h"

#define OPEN       ALLOW(ANYONE TO("GetObject") ON("b/*"))
#define OTHER      ALLOW(ANYONE TO("GetObject") ON("b/a"))
#define LOCAL      ALLOW(ANYONE TO("GetObject") ON("b/*") PROVIDED("IpAddress", "aws:SourceIp", "::1"))
#define SHUT       DENY(ANYONE TO("PutObject") ON("b/*"))
#define TRANSLATED DENY(ANYONE TO("PutObject") ON("b/*") WHEN(IS_UNSIGNED))

struct row {
    const char *name;
    const char *source, *before, *after; /* The statements, or "" for no policy. */
    const char
        *meanwhile;    /* larder's statements while the objects arrive, unless they are `after`. */
    const char *omits; /* A part of the list of what was not carried. */
    int source_status, put_status; /* These fail the source's policy, and larder's first PUT. */
    unsigned errors, kept; /* The expected counts of errors, and of policies left as they are. */
    bool replaces;         /* The user has asked for larder's settings to be replaced. */
    bool is_in_use, has_only_imports; /* larder's bucket has objects, and all were imported. */
    bool is_dry_run, is_from_aws, trusts_source_ip;
};

static struct row current;
static struct buf stored; /* larder's policy. */

FAKE(void, history_begin, struct import_job *job UNUSED)
{
}

FAKE(bool, remote_get, struct remote *remote, const char *bucket UNUSED, const char *key UNUSED,
     const char *query)
{
    static const char none[] = "<Error><Code>NoSuchBucketPolicy</Code></Error>";
    bool is_policy = !strcmp(query, "policy="), is_source = remote->endpoint.is_source;
    buf_clear(&remote->body);
    xml_free(remote->error);
    remote->error = NULL;
    if (is_policy && is_source && (remote->http = current.source_status))
        return false;
    if (is_policy && !is_source)
        buf_adds(&remote->body, buf_text(&stored));
    else if (is_policy && *current.source)
        add_policy(&remote->body, current.source);
    remote->http = remote->body.len ? 200 : 404;
    ck_assert(remote->body.len || !xml_parse(&remote->error, none, strlen(none)));
    return remote->body.len;
}

FAKE(bool, remote_send, struct remote *remote, const struct remote_request *request)
{
    ck_assert(!remote->endpoint.is_source && !strcmp(request->query, "policy="));
    ck_assert_str_eq(request->method, request->body ? "PUT" : "DELETE");
    remote->http = current.put_status ? current.put_status : 204;
    current.put_status = 0;
    if (remote->http != 204)
        return false;
    buf_clear(&stored);
    buf_adds(&stored, request->body ? request->body->data : "");
    return true;
}

static void expect_stored(const char *statements)
{
    SCOPED_BUF text = BUF_INIT;
    ck_assert_msg(*statements
                      ? users_canonical_equal(buf_text(&stored), add_policy(&text, statements))
                      : !stored.len,
                  "%s: %s", current.name, buf_text(&stored));
}

/* Runs an import for the row, and checks larder's policy, the counts and the omissions. */
static void expect_with(void (*run)(struct import_job *job), struct row row)
{
    struct import import = {.replaces_settings = row.replaces,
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
    run(&job);
    expect_stored(row.after);
    ck_assert_msg(import.counts[COUNT_ERRORS] == row.errors &&
                      import.counts[COUNT_KEPT] == row.kept &&
                      strstr(buf_text(&import.omissions), or_else(row.omits, "")),
                  "%s: %s", row.name, buf_text(&import.omissions));
    remote_close(&job.source);
    remote_close(&job.larder);
    buf_free(&job.settings);
    buf_free(&import.omissions);
    buf_free(&stored);
}

/* Runs the steps of a complete import that concern the policy, before and after the objects. */
static void import_everything(struct import_job *job)
{
    bool ok = import_replace_denying_policy(job) && import_settings(job, BEFORE_OBJECTS);
    expect_stored(or_else(current.meanwhile, current.after));
    ok = ok && import_settings(job, AFTER_OBJECTS);
    ck_assert_msg(ok || current.errors, "%s", current.name);
}

START_TEST(an_import_opens_no_bucket_unasked)
{
    static const struct row rows[] = {
        {"an Allow", OPEN, "", OPEN, .omits = "missing objects"},
        {"a Deny", OPEN SHUT, "", OPEN TRANSLATED, .meanwhile = ""},
        {"AWS's Deny", SHUT, OPEN, SHUT, .meanwhile = OPEN, .replaces = true, .is_from_aws = true},
        {"a dry run", SHUT, OPEN, OPEN, .replaces = true, .is_dry_run = true},
        {"a bucket in use", OPEN, "", "", .is_in_use = true, .omits = "already had objects"},
        {"a bucket of imports", OPEN, "", OPEN, .is_in_use = true, .has_only_imports = true},
        {"another policy", SHUT, OTHER, OTHER, .omits = "differs"},
        {"a replaced policy", OPEN, OTHER, OPEN, .is_in_use = true, .replaces = true},
        {"a new Deny comes first", OPEN SHUT, OPEN, OPEN TRANSLATED, .replaces = true},
        {"only larder has one", "", OPEN, OPEN, .omits = "still in force"},
        {"a removed policy", "", OPEN, "", .replaces = true},
        {"a removal in a dry run", "", OPEN, OPEN, .replaces = true, .is_dry_run = true},

        /* If the source cannot report its policy, larder's policy stays. */
        {"a source without policies", "", SHUT, SHUT, .source_status = 501, .is_from_aws = true,
         .replaces = true},
        {"an unreadable source", "", SHUT, SHUT, .source_status = 403, .replaces = true,
         .omits = "the policy"},
        {"an outage of the source", "", SHUT, SHUT, .source_status = 503, .replaces = true,
         .errors = 1},

        /* A policy with conditions on addresses is withheld unless they are trusted. */
        {"addresses", LOCAL, OPEN, "", .replaces = true, .errors = 1, .omits = "withheld"},
        {"trusted addresses", LOCAL, "", LOCAL, .trusts_source_ip = true},

        /* If larder refuses a policy, the old policy loses its Allows but keeps its Denies. */
        {"a refused Allow", OTHER, OPEN, "", .put_status = 501, .replaces = true,
         .omits = "was removed"},
        {"a refused Deny", SHUT, SHUT OPEN TRANSLATED, SHUT TRANSLATED, .put_status = 400,
         .replaces = true, .errors = 1},

        /* An outage or a malformed policy changes nothing. */
        {"an outage of larder", OTHER, OPEN, OPEN, .put_status = 503, .replaces = true,
         .errors = 1},
        {"no JSON", "{", OPEN, OPEN, .replaces = true, .errors = 1},
    };

    FOR_EACH (row, rows)
        expect_with(import_everything, *row);
}
END_TEST

static void import_only_policy(struct import_job *job)
{
    import_policy(job, "b");
}

/* --bucket-policies-only replaces a policy that is a verbatim copy of the source's. Any other
 * policy may have been changed on purpose, so it is kept unless the row `replaces` it. */
START_TEST(only_an_untranslated_copy_is_corrected)
{
    static const struct row rows[] = {
        {"a copy in another order", OPEN SHUT, SHUT OPEN, .after = OPEN TRANSLATED},
        {"a dry run", SHUT, SHUT, SHUT, .is_dry_run = true},
        {"a translated policy", SHUT, TRANSLATED, .after = TRANSLATED},
        {"a second run", LOCAL SHUT, TRANSLATED, TRANSLATED, .errors = 1},
        {"nothing is left", LOCAL, LOCAL, "", .errors = 1},
        {"a changed resource", OPEN, OTHER, OTHER, .kept = 1},
        {"a changed element", OPEN, ALLOW(ANYONE TO("GetObject") NOT_ON("b/*")),
         ALLOW(ANYONE TO("GetObject") NOT_ON("b/*")), .kept = 1},
        {"a closed bucket", OPEN, "", "", .kept = 1},
        {"only larder has one", "", SHUT, SHUT, .kept = 1},
        {"a replaced policy", OPEN, SHUT, OPEN, .replaces = true},
        {"a source without policies", "", SHUT, SHUT, .source_status = 501, .replaces = true,
         .errors = 1},
        {"a refused policy", SHUT, SHUT, SHUT, .put_status = 400, .errors = 1},
    };

    FOR_EACH (row, rows)
        expect_with(import_only_policy, *row);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {an_import_opens_no_bucket_unasked,
                                  only_an_untranslated_copy_is_corrected, NULL};
    Suite *suite = suite_create("import_policies");
    suite_case(suite, "import_policies", tests);
    return suite_run(suite);
}
