/*
 * An import adds only the entries that mean what they meant in the exported store.
 *
 * A line of a credentials file is "NAME SECRET-KEY PERMISSIONS [PREFIX...]". Details may follow the
 * mark "#+iam": a user has `policies` and perhaps `groups`, and a service account has a `parent`.
 * The entry "policy#NAME" is a policy with its `document`, and "policy#group#NAME" is a group.
 * "#+keys" grants the permission to manage access keys.
 *
 * `larder key export` writes such a file, and `larder key import` reads it. The export also lists
 * the store's guards, which are the bucket settings that restrict access keys. An override is a
 * stored policy with the name of a built-in policy, such as "readonly".
 */
#include <stdlib.h>
#include <string.h>

#include "common/access/accounts/account_export.h"
#include "common/access/accounts/account_merge.h"
#include "common/access/accounts/restore_key.h"
#include "common/access/web_session.h"
#include "tests/unit/rows.h"

#define IAM(name, details)     name " secret download #+iam " details "\n"
#define POLICY(name, document) IAM("policy#" name, "document=" document)
#define GROUP(details)         IAM("policy#group#g", details)
#define USER                   IAM("ann", "policies=p")
#define MEMBER                 IAM("ann", "policies= groups=g")
#define JOB                    IAM("job", "parent=ann")
#define ROOT(secret)           "ann " secret " admin #+keys #root-user\n"
#define GUARD                  EXPORT_GUARD "the Deny of docs\n"

static void load(struct account_table *table, const char *lines)
{
    SCOPED_BUF text = BUF_INIT, why = BUF_INIT;
    buf_adds(&text, lines);
    enum status st = account_merge(table, &text, SOURCE_SEPARATE, &why);
    ck_assert_msg(!st, "%s", buf_text(&why));
}

/* Exports a store that has these lines and a sign-in secret. Every secret key that an export must
 * omit is "hidden" in these tests. */
static void export_lines(const char *lines, struct buf *file)
{
    struct account_table table = {0};
    load(&table, lines);
    account_table_set(&table, WEB_SECRET_ENTRY, WEB_SECRET_ENTRY " hidden download");
    account_export(&table, GUARD, file);
    account_table_free(&table);
}

/* Appends the names that were added, and frees the table. Its earlier entries must not change. */
static enum status run_import(struct account_import import, struct account_table *table,
                              struct buf *names)
{
    SCOPED_BUF why = BUF_INIT, before = BUF_INIT, after = BUF_INIT;
    account_table_add_lines(table, false, &before);

    enum status st = account_import(&import, table, &why);
    for (const struct account_entry *entry = import.added.first; entry; entry = entry->next)
        buf_addf(names, "%s%s", names->len ? " " : "", entry->name);

    account_table_add_lines(table, false, &after);
    ck_assert(strncmp(buf_text(&before), buf_text(&after), before.len) == 0);
    account_import_clear(&import);
    account_table_free(table);
    return st;
}

START_TEST(a_name_must_mean_the_same)
{
    static const struct {
        /* The exported store's lines, the importing store's lines, and the names that are added. */
        const char *name, *saved, *store, *added;
    } rows[] = {
        {"any order", JOB MEMBER GROUP("policies=p") POLICY("p", "A"), "",
         "policy#p policy#group#g ann job"},
        {"an existing access key", "ann secret admin\n", "ann other read\n", ""},
        {"the same policy", USER POLICY("p", "A"), POLICY("p", "A"), "ann"},
        {"another policy", JOB USER POLICY("p", "A"), POLICY("p", "B"), ""},
        {"another dialect", USER POLICY("p", "A"), POLICY("p", "A dialect=minio"), ""},
        {"a policy that was missing", USER, POLICY("p", "A"), ""},
        {"a built-in policy", IAM("ann", "policies=readonly"), "", "ann"},
        {"the store's override", IAM("ann", "policies=readonly"), POLICY("readonly", "A"), ""},
        {"an override of a used policy", IAM("ann", "policies=readonly") POLICY("readonly", "A"),
         IAM("bob", "policies=readonly"), ""},
        {"another group", MEMBER GROUP("policies=readonly"), GROUP("policies=readwrite"), ""},
        {"a group that was disabled", MEMBER GROUP("policies= status=disabled"), GROUP("policies="),
         ""},
        {"another policy of the group", MEMBER GROUP("policies=p") POLICY("p", "A"),
         GROUP("policies=p") POLICY("p", "B"), ""},
        {"the same parent", JOB "ann secret read\n", "ann secret read\n", "job"},
        {"a wider parent", JOB "ann secret read\n", "ann secret admin\n", ""},
        {"another person", JOB "ann secret read\n", "ann other read\n", ""},
        {"another policy of the parent", JOB USER POLICY("p", "A"), USER POLICY("p", "B"), ""},
        {"a new first access key", JOB "ann a admin #+keys\n", "ann b admin #+keys\n", "job"},
        {"a new root", JOB ROOT("hidden"), ROOT("new"), "job"},
        {"a parent that is now root", JOB "ann secret read\n", ROOT("new"), ""},
        {"a parent that was missing", JOB, ROOT("new"), ""},
        {"the store's orphan", "ann secret read\n", JOB, ""},
        /* A policy that depends on the tags of objects needs --force. */
        {"tags", USER POLICY("p", "s3:existingobjecttag/a"), "", ""},
        /* The export omits the access keys of `larder offsite token`. */
        {"tokens", "a hidden ciphertext / /admin/offsite\nb hidden write / " RESTORE_KEY_MARK "\n",
         "", ""},
    };
    FOR_EACH (row, rows) {
        struct account_table table = {0};
        SCOPED_BUF file = BUF_INIT, added = BUF_INIT;
        export_lines(row->saved, &file);
        ck_row(!strstr(file.data, "hidden"));

        load(&table, row->store);
        ck_row(
            !run_import((struct account_import){.file = &file, .guards = GUARD}, &table, &added));
        ck_row(strcmp(buf_text(&added), row->added) == 0);
    }
}
END_TEST

START_TEST(force_overrides_guards_and_tags_but_no_revocation)
{
    struct account_table table = {0};
    SCOPED_BUF file = BUF_INIT, added = BUF_INIT;
    /* The importing store has another guard than the one that the export needs. */
    struct account_import import = {.file = &file, .guards = EXPORT_GUARD "the Deny of docs2\n"};
    export_lines("a secret read\nb secret read\n" POLICY("p", "ExistingObjectTag"), &file);
    ck_assert_int_eq(run_import(import, &table, &added), ST_CONDITION);

    /* The store has removed "a", and has revoked the secret key of "b". */
    load(&table, "a secret read\n");
    account_table_import(&table, "a", NULL);
    account_table_revoke(&table, "b secret read", true);
    import.force = true;
    ck_assert_int_eq(run_import(import, &table, &added), ST_OK);
    ck_assert_str_eq(buf_text(&added), "policy#p");
}
END_TEST

START_TEST(an_export_may_have_any_line_ends_but_must_be_complete)
{
    unsigned seed = 1;
    for (int round = 0; round < 200; round++) {
        struct account_table table = {0};
        SCOPED_BUF original = BUF_INIT, file = BUF_INIT, added = BUF_INIT;
        const struct account_import import = {.file = &file, .guards = GUARD};
        export_lines(ROOT("hidden") JOB "app secret read /docs/\n", &original);

        buf_adds(&file, rand_r(&seed) % 2 ? "\xef\xbb\xbf" : "");
        for (const char *at = original.data; *at; at++)
            buf_addf(&file, "%s%c", *at == '\n' && rand_r(&seed) % 2 ? "\r" : "", *at);
        load(&table, ROOT("new"));
        ck_assert_int_eq(run_import(import, &table, &added), ST_OK);

        /* A truncated file adds nothing, so `added` has only the names from the first import. */
        buf_truncate(&file, (size_t)rand_r(&seed) % (file.len - 2));
        ck_assert_int_ne(run_import(import, &table, &added), ST_OK);
        ck_assert_str_eq(buf_text(&added), "app job");
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_name_must_mean_the_same,
                                  force_overrides_guards_and_tags_but_no_revocation,
                                  an_export_may_have_any_line_ends_but_must_be_complete, NULL};
    Suite *suite = suite_create("account_export");
    suite_case(suite, "account_export", tests);
    return suite_run(suite);
}
