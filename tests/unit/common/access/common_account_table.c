/*
 * The rules by which credentials files change the stored accounts.
 *
 * An account is a line "ACCESS-KEY SECRET PERMISSIONS [PREFIX...]". Each commit raises the revision
 * of the table. A mirror is a credentials file that holds a copy of the stored accounts, and an
 * imported file is one that larder only reads. A mirror normally names the revision that it was
 * written from.
 */
#include <inttypes.h>
#include <stdio.h>

#include "common/access/accounts/account_merge.h"
#include "common/access/accounts/revision_line.h"
#include "common/base/buf.h"
#include "tests/unit/suite.h"

enum { NO_REVISION = 0 };

/* Each test starts with an empty table. `text` has the output of commit() or stored_accounts(). */
static struct account_table table;
static struct buf text;
static uint64_t now_ms = 1000000;

/* Commits the table one second after the last commit, and reads it back from its stored form. */
static void commit(void)
{
    now_ms += 1000;
    buf_clear(&text);
    account_table_commit(&table, now_ms, &text);

    account_table_free(&table);
    ck_assert(account_table_parse(&table, text.data));
}

/* Merges a file into the table, and commits the result. */
static void merge(enum account_source source, const char *lines, uint64_t revision)
{
    SCOPED_BUF file = {};
    buf_adds(&file, lines);
    if (revision != NO_REVISION)
        buf_addf(&file, REVISION_LINE_PREFIX "%" PRIu64 "\n", revision);

    SCOPED_BUF why = {};
    enum status status = account_merge(&table, &file, source, &why);
    ck_assert_msg(status == ST_OK, "%s", buf_text(&why));
    commit();
}

static void merge_mirror(const char *lines, uint64_t revision)
{
    merge(SOURCE_MIRROR, lines, revision);
}

static void import_file(const char *lines)
{
    merge(SOURCE_IMPORT, lines, NO_REVISION);
}

/* Returns the table's accounts as the lines of a credentials file. */
static const char *stored_accounts(void)
{
    buf_clear(&text);
    const bool only_confirmed = false;
    account_table_add_lines(&table, only_confirmed, &text);
    return buf_text(&text);
}

static void teardown(void)
{
    account_table_free(&table);
    buf_free(&text);
}

/* Each step builds on the history that the earlier steps have left. */
TEST(mirrors_change_only_what_they_have_seen)
{
    /* The account "admin" of the first mirror also gets the permission to manage access keys. */
    merge_mirror("admin 1 ADMIN\nb 2 read\nc 3 read\n", NO_REVISION);
    ck_assert_str_eq(stored_accounts(), "admin 1 admin #+keys\nb 2 read\nc 3 read\n");
    uint64_t first_revision = table.revision;

    /* An edit of the current mirror removes and adds accounts. */
    merge_mirror("c 3 read\nd 4 read\n", first_revision);
    ck_assert_str_eq(stored_accounts(), "c 3 read\nd 4 read\n");

    /* An outdated mirror changes only "c", because "b" and "d" have changed since it was
     * written. */
    merge_mirror("b 2 write\nc 5 read\n", first_revision);
    ck_assert_str_eq(stored_accounts(), "c 5 read\nd 4 read\n");

    /* A mirror without a revision revives neither "b" nor the old secret key of "c". */
    merge_mirror("b 9 read\nc 3 read\n", NO_REVISION);
    ck_assert_str_eq(stored_accounts(), "c 5 read\nd 4 read\n");

    /* An empty mirror changes nothing. */
    merge_mirror("", table.revision);
    ck_assert_str_eq(stored_accounts(), "c 5 read\nd 4 read\n");

    /* A current mirror may add a removed account again. */
    merge_mirror("b 2 read\n", table.revision);
    ck_assert_str_eq(stored_accounts(), "b 2 read\n");
}

/* The table starts empty, as after the loss of the index. */
TEST(the_newest_mirror_replaces_lost_accounts)
{
    enum { OLDEST_REVISION = 100, MIDDLE_REVISION = 200, NEWEST_REVISION = 300 };
    merge_mirror("a 1 read\ngone 2 read\n", MIDDLE_REVISION);

    merge_mirror("a 1 read\nb 3 read\n", NEWEST_REVISION);
    ck_assert_str_eq(stored_accounts(), "a 1 read\nb 3 read\n");

    merge_mirror("older 4 read\n", OLDEST_REVISION);
    ck_assert_str_eq(stored_accounts(), "a 1 read\nb 3 read\n");
}

TEST(an_imported_file_undoes_only_its_own_changes)
{
    merge_mirror("admin 0 admin\n", NO_REVISION);
    import_file("a 1 read\nb 2 read\n");
    ck_assert_str_eq(stored_accounts(), "a 1 read\nb 2 read\n");

    /* Apart from the file, an admin removes "b" and adds "c". */
    account_table_set(&table, "b", NULL);
    account_table_set(&table, "c", "c 3 read");
    commit();

    /* The file removes its own account "a", but not "c". */
    import_file("d 4 read\n");
    ck_assert_str_eq(stored_accounts(), "c 3 read\nd 4 read\n");

    /* The original file brings back "a", but not "b". */
    import_file("a 1 read\nb 2 read\n");
    ck_assert_str_eq(stored_accounts(), "a 1 read\nc 3 read\n");
}

#define ROOT_LINE "root 1 admin " ACCOUNT_ROOT_MARK "\n"

TEST(an_imported_file_removes_the_root_key_only_if_it_had_it)
{
    merge_mirror(ROOT_LINE, NO_REVISION);

    import_file("a 2 read\n");
    ck_assert_str_eq(stored_accounts(), ROOT_LINE "a 2 read\n");

    import_file(ROOT_LINE "a 2 read\n");
    import_file("a 2 read\n");
    ck_assert_str_eq(stored_accounts(), "a 2 read\n");
}

TEST(an_imported_file_keeps_a_root_key_that_was_an_ordinary_access_key)
{
    merge_mirror("root 0 admin\n", NO_REVISION);
    merge_mirror(ROOT_LINE, table.revision);

    import_file("a 2 read\n");

    ck_assert_str_eq(stored_accounts(), ROOT_LINE "a 2 read\n");
}

TEST(an_old_mirror_cannot_revive_an_account_whose_removal_is_forgotten)
{
    enum { REMOVALS = 1500, REMOVALS_PER_COMMIT = 100 };
    merge_mirror("a 1 read\n", NO_REVISION);
    uint64_t old_revision = table.revision;

    /* Each removal leaves a name and a revoked secret key, and the table remembers 2,000 of
     * these. It therefore forgets the accounts n0 to n499. */
    for (int i = 0; i < REMOVALS; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "n%d", i);
        char line[32];
        (void)snprintf(line, sizeof line, "%s 1 read", name);
        account_table_set(&table, name, line);
        account_table_set(&table, name, NULL);
        if ((i + 1) % REMOVALS_PER_COMMIT == 0)
            commit();
    }
    ck_assert_ptr_null(strstr(text.data, " n0\n"));
    ck_assert_ptr_nonnull(strstr(text.data, " n500\n"));

    merge_mirror("a 1 read\nn0 1 read\n", old_revision);

    ck_assert_str_eq(stored_accounts(), "a 1 read\n");
}

/* After the permissions, "keys" is a prefix. As a permission, it is stored as "admin #+keys". The
 * mark "#+keys" is dropped from an account that is no admin. */
TEST(lines_are_normalized)
{
    merge(SOURCE_SEPARATE,
          "a 1 Read, expires=2030-01-31 keys # old prefix\n"
          "b 2 keys # boss\n"
          "c 3 read #+keys\n",
          NO_REVISION);

    ck_assert_str_eq(stored_accounts(), "a 1 read,expires=2030-01-31T00:00:00Z /keys # old prefix\n"
                                        "b 2 admin #+keys # boss\n"
                                        "c 3 read\n");
}

/* This line must keep the bytes that earlier releases have stored. */
TEST(a_comment_after_the_keys_mark_is_stored_unchanged)
{
    merge(SOURCE_SEPARATE, "a 1 admin #+keys for Bill\n", NO_REVISION);

    ck_assert_str_eq(stored_accounts(), "a 1 admin #+keys for Bill\n");
}

int main(void)
{
    return run_tests_with_fixture(NULL, teardown);
}
