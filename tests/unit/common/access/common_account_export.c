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
#define GROUP_G(details)       IAM("policy#group#g", details)
#define ANN_WITH_POLICY_P      IAM("ann", "policies=p")
#define ANN_IN_GROUP_G         IAM("ann", "policies= groups=g")
#define JOB_OF_ANN             IAM("job", "parent=ann")
#define ANN_AS_ROOT(secret)    "ann " secret " admin #+keys #root-user\n"
#define GUARD                  EXPORT_GUARD "the Deny of docs\n"

static void load(struct account_table *table, const char *lines)
{
    SCOPED_BUF text = {};
    SCOPED_BUF why = {};
    buf_adds(&text, lines);
    enum status status = account_merge(table, &text, SOURCE_SEPARATE, &why);
    ck_assert_msg(status == ST_OK, "%s", buf_text(&why));
}

/* Exports a store that has these lines and a sign-in secret. Every secret key that an export must
 * omit is "hidden" in these tests. */
static void export_lines(const char *lines, struct buf *file)
{
    struct account_table table = {};
    load(&table, lines);
    account_table_set(&table, WEB_SECRET_ENTRY, WEB_SECRET_ENTRY " hidden download");
    ck_assert(account_export(&table, GUARD, file));
    account_table_free(&table);
}

/* Appends the names that were added, and frees the table. Its earlier entries must not change. */
static enum status import_and_free_table(struct account_import import, struct account_table *table,
                                         struct buf *names)
{
    SCOPED_BUF why = {};
    SCOPED_BUF before = {};
    SCOPED_BUF after = {};
    account_table_add_lines(table, false, &before);

    enum status status = account_import(&import, table, &why);
    for (const struct account_entry *entry = import.added.first; entry; entry = entry->next)
        buf_addf(names, "%s%s", names->len ? " " : "", entry->name);

    account_table_add_lines(table, false, &after);
    ck_assert(strncmp(buf_text(&before), buf_text(&after), before.len) == 0);
    account_import_clear(&import);
    account_table_free(table);
    return status;
}

TEST(an_entry_is_imported_only_if_the_names_that_it_uses_mean_the_same)
{
    static const struct {
        const char *name;
        const char *saved; /* The lines of the exported store. */
        const char *store; /* The lines of the importing store. */
        const char *added; /* The names that the import adds. */
    } rows[] = {
        {"any order", .saved = JOB_OF_ANN ANN_IN_GROUP_G GROUP_G("policies=p") POLICY("p", "A"),
         .store = "", .added = "policy#p policy#group#g ann job"},
        {"an existing access key", .saved = "ann secret admin\n", .store = "ann other read\n",
         .added = ""},
        {"the same policy", .saved = ANN_WITH_POLICY_P POLICY("p", "A"), .store = POLICY("p", "A"),
         .added = "ann"},
        {"another policy", .saved = JOB_OF_ANN ANN_WITH_POLICY_P POLICY("p", "A"),
         .store = POLICY("p", "B"), .added = ""},
        {"another dialect", .saved = ANN_WITH_POLICY_P POLICY("p", "A"),
         .store = POLICY("p", "A dialect=minio"), .added = ""},
        {"a policy that was missing", .saved = ANN_WITH_POLICY_P, .store = POLICY("p", "A"),
         .added = ""},
        {"a built-in policy", .saved = IAM("ann", "policies=readonly"), .store = "",
         .added = "ann"},
        {"the store's override", .saved = IAM("ann", "policies=readonly"),
         .store = POLICY("readonly", "A"), .added = ""},
        {"an override of a used policy",
         .saved = IAM("ann", "policies=readonly") POLICY("readonly", "A"),
         .store = IAM("bob", "policies=readonly"), .added = ""},
        {"another group", .saved = ANN_IN_GROUP_G GROUP_G("policies=readonly"),
         .store = GROUP_G("policies=readwrite"), .added = ""},
        {"a group that was disabled", .saved = ANN_IN_GROUP_G GROUP_G("policies= status=disabled"),
         .store = GROUP_G("policies="), .added = ""},
        {"another policy of the group",
         .saved = ANN_IN_GROUP_G GROUP_G("policies=p") POLICY("p", "A"),
         .store = GROUP_G("policies=p") POLICY("p", "B"), .added = ""},
        {"the same parent", .saved = JOB_OF_ANN "ann secret read\n", .store = "ann secret read\n",
         .added = "job"},
        {"a wider parent", .saved = JOB_OF_ANN "ann secret read\n", .store = "ann secret admin\n",
         .added = ""},
        {"another person", .saved = JOB_OF_ANN "ann secret read\n", .store = "ann other read\n",
         .added = ""},
        {"another policy of the parent", .saved = JOB_OF_ANN ANN_WITH_POLICY_P POLICY("p", "A"),
         .store = ANN_WITH_POLICY_P POLICY("p", "B"), .added = ""},
        {"a new first access key", .saved = JOB_OF_ANN "ann a admin #+keys\n",
         .store = "ann b admin #+keys\n", .added = "job"},
        {"a new root", .saved = JOB_OF_ANN ANN_AS_ROOT("hidden"), .store = ANN_AS_ROOT("new"),
         .added = "job"},
        {"a parent that is now root", .saved = JOB_OF_ANN "ann secret read\n",
         .store = ANN_AS_ROOT("new"), .added = ""},
        {"a parent that was missing", .saved = JOB_OF_ANN, .store = ANN_AS_ROOT("new"),
         .added = ""},
        {"the store's orphan", .saved = "ann secret read\n", .store = JOB_OF_ANN, .added = ""},
        /* A policy that depends on the tags of objects needs --force. */
        {"tags", .saved = ANN_WITH_POLICY_P POLICY("p", "s3:existingobjecttag/a"), .store = "",
         .added = ""},
        /* The export omits the access keys of `larder offsite token`. */
        {"tokens",
         .saved = "a hidden ciphertext / /admin/offsite\nb hidden write / " RESTORE_KEY_MARK "\n",
         .store = "", .added = ""},
    };
    FOR_EACH (row, rows) {
        SCOPED_BUF file = {};
        export_lines(row->saved, &file);
        ck_row(!strstr(file.data, "hidden"));
        struct account_table table = {};
        load(&table, row->store);

        const struct account_import import = {.file = &file, .guards = GUARD};
        SCOPED_BUF added = {};
        ck_row(import_and_free_table(import, &table, &added) == ST_OK);

        ck_row(strcmp(buf_text(&added), row->added) == 0);
    }
}

/* The importing store has another guard than the one that the export needs. */
#define OTHER_GUARD              EXPORT_GUARD "the Deny of docs2\n"
#define A_B_AND_A_POLICY_ON_TAGS "a secret read\nb secret read\n" POLICY("p", "ExistingObjectTag")

TEST(an_import_is_refused_if_the_store_lacks_a_guard)
{
    SCOPED_BUF file = {};
    export_lines(A_B_AND_A_POLICY_ON_TAGS, &file);
    struct account_table table = {};

    const struct account_import import = {.file = &file, .guards = OTHER_GUARD};
    SCOPED_BUF added = {};
    ck_assert_int_eq(import_and_free_table(import, &table, &added), ST_CONDITION);

    ck_assert_str_eq(buf_text(&added), "");
}

TEST(force_overrides_guards_and_tags_but_no_revocation)
{
    SCOPED_BUF file = {};
    export_lines(A_B_AND_A_POLICY_ON_TAGS, &file);

    /* The store has removed "a", and has revoked the secret key of "b". */
    struct account_table table = {};
    load(&table, "a secret read\n");
    account_table_import(&table, "a", NULL);
    const bool is_lasting = true;
    account_table_revoke(&table, "b secret read", is_lasting);

    const struct account_import import = {.file = &file, .guards = OTHER_GUARD, .force = true};
    SCOPED_BUF added = {};
    ck_assert_int_eq(import_and_free_table(import, &table, &added), ST_OK);

    ck_assert_str_eq(buf_text(&added), "policy#p");
}

TEST(a_policy_or_group_that_a_file_has_removed_is_imported_only_with_force)
{
    static const struct {
        const char *name;
        bool force;
        const char *added;
    } rows[] = {
        {"by default", .force = false, .added = "policy#q"},
        {"with force", .force = true, .added = "policy#p policy#q policy#group#g"},
    };
    FOR_EACH (row, rows) {
        SCOPED_BUF file = {};
        export_lines(POLICY("p", "{}") POLICY("q", "{}") GROUP_G("policies="), &file);

        /* Unlike a command, a file removes an entry without revoking it. */
        struct account_table table = {};
        load(&table, POLICY("p", "{}") GROUP_G("policies="));
        account_table_import(&table, "policy#p", NULL);
        account_table_import(&table, "policy#group#g", NULL);

        const struct account_import import = {.file = &file, .guards = GUARD, .force = row->force};
        SCOPED_BUF added = {};
        ck_row(import_and_free_table(import, &table, &added) == ST_OK);

        ck_row(strcmp(buf_text(&added), row->added) == 0);
    }
}

TEST(an_export_may_have_any_line_ends_but_must_be_complete)
{
    unsigned seed = 1;
    for (int round = 0; round < 200; round++) {
        struct account_table table = {};
        SCOPED_BUF original = {};
        SCOPED_BUF file = {};
        SCOPED_BUF added = {};
        const struct account_import import = {.file = &file, .guards = GUARD};
        export_lines(ANN_AS_ROOT("hidden") JOB_OF_ANN "app secret read /docs/\n", &original);

        /* An editor may add a byte order mark, and may change any line end to CRLF. */
        if (rand_r(&seed) % 2)
            buf_adds(&file, "\xef\xbb\xbf");
        for (const char *at = original.data; *at; at++) {
            if (*at == '\n' && rand_r(&seed) % 2)
                buf_addc(&file, '\r');
            buf_addc(&file, *at);
        }
        load(&table, ANN_AS_ROOT("new"));
        ck_assert_int_eq(import_and_free_table(import, &table, &added), ST_OK);

        /* A truncated file adds nothing, so `added` has only the names from the first import. */
        buf_truncate(&file, (size_t)rand_r(&seed) % (file.len - strlen("\r\n")));
        ck_assert_int_ne(import_and_free_table(import, &table, &added), ST_OK);
        ck_assert_str_eq(buf_text(&added), "app job");
    }
}

TEST(an_export_may_have_blanks_at_the_ends_of_its_lines)
{
    SCOPED_BUF original = {};
    export_lines(ANN_AS_ROOT("hidden") JOB_OF_ANN "app secret read /docs/\n", &original);

    SCOPED_BUF file = {};
    for (const char *at = original.data; *at; at++) {
        if (*at == '\n')
            buf_adds(&file, " \t ");
        buf_addc(&file, *at);
    }

    struct account_table table = {};
    load(&table, ANN_AS_ROOT("new"));
    const struct account_import import = {.file = &file, .guards = GUARD};
    SCOPED_BUF added = {};
    ck_assert_int_eq(import_and_free_table(import, &table, &added), ST_OK);

    ck_assert_str_eq(buf_text(&added), "app job");
}

TEST(a_policy_on_tags_is_imported_if_the_objects_have_their_tags_but_guards_still_count)
{
    SCOPED_BUF file = {};
    export_lines(ANN_WITH_POLICY_P POLICY("p", "ExistingObjectTag"), &file);
    struct account_table table = {};
    SCOPED_BUF added = {};

    struct account_import import = {.file = &file, .guards = OTHER_GUARD, .has_tags = true};
    ck_assert_int_eq(import_and_free_table(import, &table, &added), ST_CONDITION);

    import.guards = GUARD;
    ck_assert_int_eq(import_and_free_table(import, &table, &added), ST_OK);
    ck_assert_str_eq(buf_text(&added), "policy#p ann");
}

#define UNTIL(year) ",expires=" #year "-01-01"

TEST(a_restore_leaves_out_what_has_expired_and_what_depends_on_it)
{
    static const struct {
        const char *name, *saved, *added;
    } rows[] = {
        {"not yet expired", "ann secret read" UNTIL(2031) "\n" JOB_OF_ANN, "ann job"},
        {"expired", "ann secret read" UNTIL(2029) "\nbob secret read\n", "bob"},
        {"expired just now", "ann secret read" UNTIL(2030) "\n", ""},
        {"an expired parent", "ann secret read" UNTIL(2029) "\n" JOB_OF_ANN, ""},
        {"a group", GROUP_G("policies=") ANN_IN_GROUP_G JOB_OF_ANN, "policy#group#g ann job"},
        {"an expired group",
         "policy#group#g x download" UNTIL(2029) " #+iam policies=\n" ANN_IN_GROUP_G JOB_OF_ANN,
         ""},
        {"a service account of the root", ANN_AS_ROOT("hidden") JOB_OF_ANN, "job"},
        {"a service account of the job", "ann hidden read / " OFFSITE_KEY_MARK "\n" JOB_OF_ANN, ""},
    };
    uint64_t now_ms;
    ck_assert(credentials_parse_time("2030-01-01", &now_ms));

    FOR_EACH (row, rows) {
        SCOPED_BUF whole = {};
        SCOPED_BUF file = {};
        struct account_table kept = {};
        export_lines(row->saved, &whole);
        ck_row(account_export_keep_valid(buf_text(&whole), now_ms, &file, &kept));
        ck_row(strstr(buf_text(&file), GUARD));

        struct account_table table = {};
        if (strstr(row->saved, "#root-user"))
            load(&table, ANN_AS_ROOT("new"));
        const struct account_import import = {.file = &file, .guards = GUARD};
        SCOPED_BUF added = {};
        ck_row(import_and_free_table(import, &table, &added) == ST_OK);

        ck_row(strcmp(buf_text(&added), row->added) == 0);
        ck_row(!account_table_line(&kept, "job") == !strstr(row->added, "job"));
        account_table_free(&kept);
    }
}

int main(void)
{
    return run_tests();
}
