/*
 * A rotation replaces all secret keys or none, and no old file brings one back.
 *
 * An account is a line "ACCESS-KEY SECRET PERMISSIONS [PREFIX...]". The table holds the stored
 * accounts, and each commit raises its revision. A mirror is a credentials file that holds a copy
 * of the stored accounts, and an imported file is one that larder only reads. The last line of a
 * mirror has the revision that it was written from.
 */
#include <stdio.h>
#include <string.h>

#include "common/access/accounts/account_merge.h"
#include "common/access/accounts/account_rotation.h"
#include "common/access/accounts/revision_line.h"
#include "common/access/web_session.h"
#include "common/base/json.h"
#include "tests/unit/rows.h"

/* The part of a line that precedes details such as policies or a parent. Its expiry in 1970 makes
 * earlier releases refuse the access key. */
#define DETAILS " download,expires=1970-01-01T00:00:01Z /admin/policy #+iam "
#define ROOT    " admin #+keys #root-user"

enum { SPACIOUS = 1000000 }; /* A size limit in bytes that no table here reaches. */

/* An access key in `others` hides the stored access key of the same name. */
static struct account_table table, others;
static struct buf stored_form; /* The stored form from the last commit. */
static struct buf why;

static void reset(void)
{
    account_table_free(&table);
    account_table_free(&others);
    buf_free(&stored_form);
    buf_free(&why);
}

/* Writes the table to `stored_form` in at most `limit` bytes, and reads it back. */
static void commit(size_t limit)
{
    buf_clear(&stored_form);
    table.size_limit = limit;
    account_table_commit(&table, 0, &stored_form);
    account_table_free(&table);
    ck_assert_uint_le(stored_form.len, limit);
    ck_assert(account_table_parse(&table, stored_form.data));
}

/* Requests a rotation of the table at this revision, within a size limit. `secrets` has the members
 * of a JSON object that maps access keys to their new secret keys, with single quotes. */
static enum status rotate(uint64_t revision, const char *secrets, size_t limit)
{
    SCOPED_BUF body = {};
    buf_addf(&body, "{'revision':%u,'secret_keys':{%s}}", (unsigned)revision, secrets);
    for (size_t i = 0; i < body.len; i++)
        if (body.data[i] == '\'')
            body.data[i] = '"';
    SCOPED_JSON *request = json_parse(body.data, body.len, NULL);
    ck_assert(request);
    return account_rotation_apply(request, &table, &others, limit, &why);
}

/* Stores an account with the secret key "old", after which its line continues with `rest`. */
static void add_account(const char *name, const char *rest)
{
    SCOPED_BUF line = {};
    buf_addf(&line, "%s old%s", name, rest);
    account_table_set(&table, name, line.data);
}

static bool is_old_secret_revoked(const char *name, const char *rest)
{
    SCOPED_BUF line = {};
    buf_addf(&line, "%s old%s", name, rest);
    return account_table_revoked_at(&table, line.data) != 0;
}

static bool has_line(const char *name, const char *secret, const char *rest)
{
    SCOPED_BUF line = {};
    buf_addf(&line, "%s %s%s", name, secret, rest);
    return strcmp(account_table_line(&table, name), line.data) == 0;
}

TEST(a_rotation_changes_only_the_secret_key_and_revokes_the_old_one)
{
    static const struct {
        const char *name, *rest, *secrets, *stored_secret;
    } rows[] = {
        {.name = "app",
         .rest = " read /a/ # a comment",
         .secrets = "'app':'new'",
         .stored_secret = "new"},
        {.name = "root", .rest = ROOT, .secrets = "'root':'new'", .stored_secret = "new"},
        {.name = "expired",
         .rest = " read,expires=2001-01-01T00:00:00Z",
         .secrets = "'expired':'new'",
         .stored_secret = "new"},
        {.name = "disabled",
         .rest = DETAILS "policies=a status=disabled",
         .secrets = "'disabled':'new'",
         .stored_secret = "new"},
        {.name = "service",
         .rest = DETAILS "parent=app",
         .secrets = "'service':'a b'",
         .stored_secret = "with-spaces:a%20b"},
    };
    FOR_EACH (row, rows) {
        add_account(row->name, row->rest);
        account_table_set(&others, "hidden", "hidden 1 read");

        ck_row(rotate(table.revision, row->secrets, SPACIOUS) == ST_OK);

        ck_row(has_line(row->name, row->stored_secret, row->rest));
        ck_row(is_old_secret_revoked(row->name, row->rest));
        reset();
    }
}

TEST(a_rotation_skips_the_anonymous_account_and_policies)
{
    static const struct {
        const char *name, *rest;
    } rows[] = {{"anonymous", " download /a/"}, {"policy#a", DETAILS "document={}"}};
    FOR_EACH (row, rows) {
        add_account(row->name, row->rest);
        account_table_set(&others, "hidden", "hidden 1 read");

        ck_row(rotate(table.revision, "", SPACIOUS) == ST_OK);

        ck_row(has_line(row->name, "old", row->rest));
        ck_row(!is_old_secret_revoked(row->name, row->rest));
        reset();
    }
}

TEST(a_hidden_access_key_and_the_sign_in_secret_are_rotated_without_being_named)
{
    static const struct {
        const char *name, *rest;
    } rows[] = {{"hidden", " read"}, {WEB_SECRET_ENTRY, DETAILS "document={}"}};
    FOR_EACH (row, rows) {
        add_account(row->name, row->rest);
        account_table_set(&others, "hidden", "hidden 1 read");

        ck_row(rotate(table.revision, "", SPACIOUS) == ST_OK);

        ck_row(!strstr(account_table_line(&table, row->name), " old "));
        ck_row(is_old_secret_revoked(row->name, row->rest));
        reset();
    }
}

TEST(a_request_must_match_the_table)
{
    enum { CURRENT_REVISION = 9, EARLIER_REVISION = 8 };
    static const struct {
        const char *name, *secrets;
        unsigned revision;
        enum status status;
    } rows[] = {
        {"the usual case", "'a':'3','b':'4'", CURRENT_REVISION, ST_OK},
        {"a delayed request", "'a':'3','b':'4'", EARLIER_REVISION, ST_CONDITION},
        {"an added access key", "'a':'3'", CURRENT_REVISION, ST_CONDITION},
        {"a removed access key", "'a':'3','b':'4','gone':'5'", CURRENT_REVISION, ST_CONDITION},
        {"one of each", "'a':'3','gone':'5'", CURRENT_REVISION, ST_CONDITION},
        {"the same secret key", "'a':'3','b':'2'", CURRENT_REVISION, ST_BAD_REQUEST},
        {"a revoked secret key", "'a':'0','b':'4'", CURRENT_REVISION, ST_BAD_REQUEST},
        {"a line break", "'a':'3\\nc','b':'4'", CURRENT_REVISION, ST_BAD_REQUEST},
        {"a number", "'a':3,'b':'4'", CURRENT_REVISION, ST_BAD_REQUEST},
    };
    FOR_EACH (row, rows) {
        /* The table is at revision 9. The access key "a" has the secret key 1, and its secret key 0
         * is revoked. "b" has the secret key 2, and "gone" has been removed. */
        ck_assert(account_table_parse(&table, "9 0\n5 0 0 a 1 read\n5 0 0 b 2 read\n9 0 0 gone\n"));
        const bool is_lasting = false;
        account_table_revoke(&table, "a 0 read", is_lasting);

        enum status status = rotate(row->revision, row->secrets, SPACIOUS);

        ck_row(status == row->status);
        bool has_reason = why.len > 0;
        ck_row(has_reason == (status != ST_OK));
        reset();
    }
}

/* Returns whether merging `file` into a copy of the committed table brings back the secret key
 * "old". */
static bool revives(const char *file, enum account_source source)
{
    struct account_table copy = {};
    ck_assert(account_table_parse(&copy, stored_form.data));
    SCOPED_BUF content = {};
    buf_adds(&content, file);

    ck_assert_int_eq(account_merge(&copy, &content, source, &why), ST_OK);

    SCOPED_BUF lines = {};
    const bool only_confirmed = false;
    account_table_add_lines(&copy, only_confirmed, &lines);
    account_table_free(&copy);
    return strstr(lines.data, " old ") != NULL;
}

/* A table remembers at most 2,000 revocations, and fewer if it is full. The access key "own" comes
 * from an imported file, and `remembers_own` says whether there is space for its revocations. */
TEST(no_old_file_revives_a_secret_key)
{
    static const struct {
        const char *name;
        size_t users, spare_bytes;
        bool remembers_own;
    } rows[] = {
        {"a small table", .users = 3, .spare_bytes = SPACIOUS, .remembers_own = true},
        {"more access keys than revocations", .users = 2100, .spare_bytes = SPACIOUS,
         .remembers_own = true},
        {"a full table", .users = 50, .spare_bytes = 35, .remembers_own = false},
    };
    FOR_EACH (row, rows) {
        /* Store the users, root and "own", all with the secret key "old". */
        SCOPED_BUF mirror = {};
        SCOPED_BUF secrets = {};
        buf_adds(&secrets, "'root':'new','own':'new'");
        for (size_t i = 0; i < row->users; i++) {
            buf_addf(&mirror, "u%zu old read\n", i);
            buf_addf(&secrets, ",'u%zu':'new'", i);
        }
        buf_adds(&mirror, "root old" ROOT "\n");
        ck_row(account_merge(&table, &mirror, SOURCE_SEPARATE, &why) == ST_OK);
        SCOPED_BUF imported = {};
        buf_adds(&imported, "own old read\n");
        ck_row(account_merge(&table, &imported, SOURCE_IMPORT, &why) == ST_OK);
        const bool is_lasting = false;
        account_table_revoke(&table, "own earlier read", is_lasting);
        commit(SPACIOUS);

        /* Complete the mirror of that table, and then rotate all secret keys. */
        buf_adds(&mirror, imported.data);
        ck_assert(revision_line_add(&mirror, table.revision, &table));
        size_t limit = stored_form.len + row->spare_bytes;
        ck_row(rotate(table.revision, secrets.data, limit) == ST_OK);
        commit(limit);
        uint64_t era = table.revision + 1; /* The era identifies the last rotation. */

        ck_row(!revives(mirror.data, SOURCE_MIRROR));
        ck_row(!revives(imported.data, SOURCE_IMPORT));
        ck_row(!revives("root old" ROOT "\n", SOURCE_MIRROR));
        if (row->remembers_own) {
            ck_row(!revives("own old write\n", SOURCE_IMPORT));
            ck_row(account_table_revoked_at(&table, "own earlier read") != 0);
        }

        /* A table that forgets all that it may still has root's revocation and the era. */
        table.size_limit = 1;
        buf_clear(&stored_form);
        account_table_commit(&table, 0, &stored_form);
        ck_row(!revives("root old" ROOT "\n", SOURCE_MIRROR));
        account_table_free(&table);
        ck_row(account_table_parse(&table, stored_form.data));
        ck_row(account_rotation_era(&table) == era);
        reset();
    }
}

enum step { END, LEAK, ROTATION, LEAK_AND_ROTATION, NEW_PASSWORD };

/* Stores the root password "old", and then commits each step as one change. */
static void take_steps(const enum step *steps)
{
    account_table_set(&table, "root", "root old" ROOT);
    commit(SPACIOUS);

    for (size_t i = 0; steps[i] != END; i++) {
        if (steps[i] == LEAK || steps[i] == LEAK_AND_ROTATION)
            account_rotation_demand(&table);
        if (steps[i] == ROTATION || steps[i] == LEAK_AND_ROTATION) {
            SCOPED_BUF secrets = {};
            buf_addf(&secrets, "'root':'new%zu'", i);
            ck_assert_int_eq(rotate(table.revision, secrets.data, SPACIOUS), ST_OK);
        }
        if (steps[i] == NEW_PASSWORD)
            account_table_set(&table, "root", "root other" ROOT);
        commit(SPACIOUS);
    }
}

/* `is_due` says whether a rotation is still needed after the steps. `can_return` says whether an
 * edited mirror can then set the root password "old" again. */
TEST(a_leak_demands_a_rotation_that_no_edit_undoes)
{
    static const struct {
        const char *name;
        enum step steps[4];
        bool is_due, can_return;
    } rows[] = {
        {"a new password", {NEW_PASSWORD}, .is_due = false, .can_return = true},
        {"a routine rotation", {ROTATION}, .is_due = false, .can_return = true},
        {"a leak", {LEAK}, .is_due = true, .can_return = true},
        {"a leak and its rotation", {LEAK, ROTATION}, .is_due = false, .can_return = false},
        {"both in one change", {LEAK_AND_ROTATION}, .is_due = false, .can_return = false},
        {"a password from before the leak",
         {NEW_PASSWORD, LEAK, ROTATION},
         .is_due = false,
         .can_return = false},
        {"a leak after a rotation", {ROTATION, LEAK}, .is_due = true, .can_return = false},
    };
    FOR_EACH (row, rows) {
        SCOPED_BUF mirror = {};
        take_steps(row->steps);
        ck_row(account_rotation_is_due(&table) == row->is_due);

        /* `larder server` makes this edit if its root password is changed back. */
        buf_adds(&mirror, "root old admin #+keys\n");
        ck_assert(revision_line_add(&mirror, table.revision, &table));
        ck_row(revives(mirror.data, SOURCE_MIRROR) == row->can_return);
        reset();
    }
}

int main(void)
{
    return run_tests();
}
