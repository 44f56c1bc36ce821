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
static struct buf text, why;

static void clear(void)
{
    account_table_free(&table);
    account_table_free(&others);
    buf_free(&text);
    buf_free(&why);
}

/* Writes the table to `text` in at most `limit` bytes, and reads it back. */
static void commit(size_t limit)
{
    buf_clear(&text);
    table.size_limit = limit;
    account_table_commit(&table, 0, &text);
    account_table_free(&table);
    ck_assert(text.len <= limit && account_table_parse(&table, text.data));
}

/* `secrets` has the members of a JSON object, with single quotes. */
static enum status rotate(uint64_t revision, const char *secrets, size_t limit)
{
    SCOPED_BUF body = BUF_INIT;
    buf_addf(&body, "{'revision':%u,'secret_keys':{%s}}", (unsigned)revision, secrets);
    for (char *at = body.data; (at = strchr(at, '\''));)
        *at = '"';
    SCOPED_JSON *request = json_parse(body.data, body.len, NULL);
    ck_assert(request);
    return account_rotation_apply(request, &table, &others, limit, &why);
}

START_TEST(only_the_secret_key_changes)
{
    static const struct {
        const char *name, *rest, *secrets;
        const char *secret; /* NULL stands for a random one. */
    } rows[] = {
        {"app", " read /a/ # a comment", "'app':'new'", "new"},
        {"root", ROOT, "'root':'new'", "new"},
        {"expired", " read,expires=2001-01-01T00:00:00Z", "'expired':'new'", "new"},
        {"disabled", DETAILS "policies=a status=disabled", "'disabled':'new'", "new"},
        {"service", DETAILS "parent=app", "'service':'a b'", "with-spaces:a%20b"},
        {"anonymous", " download /a/", "", "old"},
        {"policy#a", DETAILS "document={}", "", "old"},
        {"hidden", " read", "", NULL},
        {WEB_SECRET_ENTRY, DETAILS "document={}", "", NULL},
    };
    FOR_EACH (row, rows) {
        SCOPED_BUF old = BUF_INIT, expected = BUF_INIT;
        buf_addf(&old, "%s old%s", row->name, row->rest);
        buf_addf(&expected, "%s %s%s", row->name, row->secret ? row->secret : "", row->rest);
        account_table_set(&table, row->name, old.data);
        account_table_set(&others, "hidden", "hidden 1 read");
        ck_row(rotate(0, row->secrets, SPACIOUS) == ST_OK);
        const char *line = account_table_line(&table, row->name);
        ck_row(row->secret ? !strcmp(line, expected.data) : !strstr(line, " old "));

        /* The old secret key is revoked exactly if the line has changed. */
        ck_row(!account_table_revoked_at(&table, old.data) == !strcmp(line, old.data));
        clear();
    }
}
END_TEST

START_TEST(a_request_must_match_the_table)
{
    static const struct {
        const char *name, *secrets;
        unsigned revision;
        enum status st;
    } rows[] = {
        {"the usual case", "'a':'3','b':'4'", 9, ST_OK},
        {"a delayed request", "'a':'3','b':'4'", 8, ST_CONDITION},
        {"an added access key", "'a':'3'", 9, ST_CONDITION},
        {"a removed access key", "'a':'3','b':'4','gone':'5'", 9, ST_CONDITION},
        {"one of each", "'a':'3','gone':'5'", 9, ST_CONDITION},
        {"the same secret key", "'a':'3','b':'2'", 9, ST_BAD_REQUEST},
        {"a revoked secret key", "'a':'0','b':'4'", 9, ST_BAD_REQUEST},
        {"a line break", "'a':'3\\nc','b':'4'", 9, ST_BAD_REQUEST},
        {"a number", "'a':3,'b':'4'", 9, ST_BAD_REQUEST},
    };
    FOR_EACH (row, rows) {
        /* The table is at revision 9. The access key "a" has the secret key 1, and its secret key 0
         * is revoked. "b" has the secret key 2, and "gone" has been removed. */
        ck_assert(account_table_parse(&table, "9 0\n5 0 0 a 1 read\n5 0 0 b 2 read\n9 0 0 gone\n"));
        account_table_revoke(&table, "a 0 read", false);
        ck_row(rotate(row->revision, row->secrets, SPACIOUS) == row->st && !why.len == !row->st);
        clear();
    }
}
END_TEST

/* Returns whether merging `file` into a copy of the committed table brings back the secret key
 * "old". */
static bool revives(const char *file, enum account_source source)
{
    SCOPED_BUF content = BUF_INIT, lines = BUF_INIT;
    struct account_table copy = {0};
    buf_adds(&content, file);
    ck_assert(account_table_parse(&copy, text.data) &&
              !account_merge(&copy, &content, source, &why));
    account_table_add_lines(&copy, false, &lines);
    account_table_free(&copy);
    return strstr(lines.data, " old ") != NULL;
}

/* A table remembers at most 2,000 revocations, and fewer if it is full. The access key "own" comes
 * from an imported file, and `remembers_own` says whether there is space for its revocations. */
START_TEST(no_old_file_revives_a_secret_key)
{
    static const struct {
        const char *name;
        size_t users, spare_bytes;
        bool remembers_own;
    } rows[] = {
        {"a small table", 3, SPACIOUS, true},
        {"more access keys than revocations", 2100, SPACIOUS, true},
        {"a full table", 50, 35, false},
    };
    FOR_EACH (row, rows) {
        SCOPED_BUF secrets = BUF_INIT, mirror = BUF_INIT, own = BUF_INIT;
        buf_adds(&secrets, "'root':'new','own':'new'");
        for (size_t i = 0; i < row->users; i++) {
            buf_addf(&mirror, "u%zu old read\n", i);
            buf_addf(&secrets, ",'u%zu':'new'", i);
        }
        buf_adds(&mirror, "root old" ROOT "\n");
        buf_adds(&own, "own old read\n");
        ck_assert(!account_merge(&table, &mirror, SOURCE_SEPARATE, &why) &&
                  !account_merge(&table, &own, SOURCE_IMPORT, &why));
        account_table_revoke(&table, "own earlier read", false);
        commit(SPACIOUS);
        buf_adds(&mirror, own.data);
        revision_line_add(&mirror, table.revision, &table);

        size_t limit = text.len + row->spare_bytes;
        ck_row(rotate(table.revision, secrets.data, limit) == ST_OK);
        commit(limit);
        uint64_t era = table.revision + 1; /* The era identifies the last rotation. */
        ck_row(!revives(mirror.data, SOURCE_MIRROR) && !revives(own.data, SOURCE_IMPORT));
        ck_row(!revives("root old" ROOT "\n", SOURCE_MIRROR));
        ck_row(!row->remembers_own || (!revives("own old write\n", SOURCE_IMPORT) &&
                                       account_table_revoked_at(&table, "own earlier read")));
        table.size_limit = 1; /* The table forgets all that it may. */
        buf_clear(&text);
        account_table_commit(&table, 0, &text);
        ck_row(!revives("root old" ROOT "\n", SOURCE_MIRROR));
        account_table_free(&table);
        ck_row(account_table_parse(&table, text.data) && account_rotation_era(&table) == era);
        clear();
    }
}
END_TEST

/* Stores the root password "old", and takes these steps: 'l' is a leak, 'r' a rotation, 'b' both in
 * one change, and 'p' a change of the password. */
static void take_steps(const char *steps)
{
    account_table_set(&table, "root", "root old" ROOT);
    commit(SPACIOUS);

    for (const char *step = steps; *step; step++) {
        SCOPED_BUF secrets = BUF_INIT;
        buf_addf(&secrets, "'root':'new%zu'", strlen(step));
        if (strchr("lb", *step))
            account_rotation_demand(&table);
        if (strchr("rb", *step))
            ck_assert(rotate(table.revision, secrets.data, SPACIOUS) == ST_OK);
        if (*step == 'p')
            account_table_set(&table, "root", "root other" ROOT);
        commit(SPACIOUS);
    }
}

/* `is_due` says whether a rotation is still needed after the steps. `can_return` says whether an
 * edited mirror can then set the root password "old" again. */
START_TEST(a_leak_demands_a_rotation_that_no_edit_undoes)
{
    static const struct {
        const char *name, *steps;
        bool is_due, can_return;
    } rows[] = {
        {"a new password", "p", false, true},
        {"a routine rotation", "r", false, true},
        {"a leak", "l", true, true},
        {"a leak and its rotation", "lr", false, false},
        {"both in one change", "b", false, false},
        {"a password from before the leak", "plr", false, false},
        {"a leak after a rotation", "rl", true, false},
    };
    FOR_EACH (row, rows) {
        SCOPED_BUF mirror = BUF_INIT;
        take_steps(row->steps);
        ck_row(account_rotation_is_due(&table) == row->is_due);

        /* `larder server` makes this edit if its root password is changed back. */
        buf_adds(&mirror, "root old admin #+keys\n");
        revision_line_add(&mirror, table.revision, &table);
        ck_row(revives(mirror.data, SOURCE_MIRROR) == row->can_return);
        clear();
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {only_the_secret_key_changes, a_request_must_match_the_table,
                                  no_old_file_revives_a_secret_key,
                                  a_leak_demands_a_rotation_that_no_edit_undoes, NULL};
    Suite *suite = suite_create("account_rotation");
    suite_case(suite, "account_rotation", tests);
    return suite_run(suite);
}
