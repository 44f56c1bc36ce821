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

static struct account_table table;
static struct buf text;
static uint64_t now_ms = 1000000;

/* Passes the table through its stored form. */
static void commit(void)
{
    buf_clear(&text);
    account_table_commit(&table, now_ms += 1000, &text);
    account_table_free(&table);
    ck_assert(buf_ok(&text) && account_table_parse(&table, text.data));
}

/* Merges a file that has this `revision` unless that is 0, and returns the resulting accounts. */
static const char *merge(enum account_source source, const char *lines, uint64_t revision)
{
    struct buf file = BUF_INIT, why = BUF_INIT;
    buf_adds(&file, lines);
    if (revision)
        buf_addf(&file, REVISION_LINE_PREFIX "%" PRIu64 "\n", revision);
    ck_assert_msg(!account_merge(&table, &file, source, &why), "%s", buf_text(&why));
    buf_free(&file);
    commit();
    buf_clear(&text);
    account_table_add_lines(&table, false, &text);
    return buf_text(&text);
}

static void clear(void)
{
    account_table_free(&table);
    buf_free(&text);
}

START_TEST(mirrors_change_only_what_they_have_seen)
{
    /* The account "admin" of the first mirror also gets the permission to manage access keys. */
    ck_assert_str_eq(merge(SOURCE_MIRROR, "admin 1 ADMIN\nb 2 read\nc 3 read\n", 0),
                     "admin 1 admin #+keys\nb 2 read\nc 3 read\n");
    uint64_t first = table.revision;

    /* An edit of the current mirror removes and adds accounts. */
    ck_assert_str_eq(merge(SOURCE_MIRROR, "c 3 read\nd 4 read\n", first), "c 3 read\nd 4 read\n");

    /* An outdated mirror changes only "c", because "b" and "d" have changed since it was
     * written. */
    ck_assert_str_eq(merge(SOURCE_MIRROR, "b 2 write\nc 5 read\n", first), "c 5 read\nd 4 read\n");

    /* A mirror without a revision revives nothing, and an empty mirror changes nothing. */
    ck_assert_str_eq(merge(SOURCE_MIRROR, "b 9 read\nc 3 read\n", 0), "c 5 read\nd 4 read\n");
    ck_assert_str_eq(merge(SOURCE_MIRROR, "", table.revision), "c 5 read\nd 4 read\n");

    /* A current mirror may add a removed account again. */
    ck_assert_str_eq(merge(SOURCE_MIRROR, "b 2 read\n", table.revision), "b 2 read\n");
    clear();
}
END_TEST

/* The table starts empty, as after the loss of the index. It follows the mirror with the highest
 * revision. */
START_TEST(the_newest_mirror_replaces_lost_accounts)
{
    (void)merge(SOURCE_MIRROR, "a 1 read\ngone 2 read\n", 200);
    ck_assert_str_eq(merge(SOURCE_MIRROR, "a 1 read\nb 3 read\n", 300), "a 1 read\nb 3 read\n");
    ck_assert_str_eq(merge(SOURCE_MIRROR, "older 4 read\n", 100), "a 1 read\nb 3 read\n");
    clear();
}
END_TEST

START_TEST(an_imported_file_undoes_only_its_own_changes)
{
    (void)merge(SOURCE_MIRROR, "admin 0 admin\n", 0);
    ck_assert_str_eq(merge(SOURCE_IMPORT, "a 1 read\nb 2 read\n", 0), "a 1 read\nb 2 read\n");

    /* Apart from the file, an admin removes "b" and adds "c". Later imports undo neither change. */
    account_table_set(&table, "b", NULL);
    account_table_set(&table, "c", "c 3 read");
    commit();
    ck_assert_str_eq(merge(SOURCE_IMPORT, "d 4 read\n", 0), "c 3 read\nd 4 read\n");
    ck_assert_str_eq(merge(SOURCE_IMPORT, "a 1 read\nb 2 read\n", 0), "a 1 read\nc 3 read\n");
    clear();
}
END_TEST

#define ROOT_LINE "root 1 admin " ACCOUNT_ROOT_MARK "\n"

START_TEST(an_imported_file_removes_the_root_key_only_if_it_had_it)
{
    (void)merge(SOURCE_MIRROR, ROOT_LINE, 0);
    ck_assert_str_eq(merge(SOURCE_IMPORT, "a 2 read\n", 0), ROOT_LINE "a 2 read\n");
    (void)merge(SOURCE_IMPORT, ROOT_LINE "a 2 read\n", 0);
    ck_assert_str_eq(merge(SOURCE_IMPORT, "a 2 read\n", 0), "a 2 read\n");
    clear();
    /* The root key takes over an access key of the first mirror. */
    (void)merge(SOURCE_MIRROR, "root 0 admin\n", 0);
    (void)merge(SOURCE_MIRROR, ROOT_LINE, table.revision);
    ck_assert_str_eq(merge(SOURCE_IMPORT, "a 2 read\n", 0), ROOT_LINE "a 2 read\n");
    clear();
}
END_TEST

START_TEST(forgotten_removals_revive_nothing)
{
    (void)merge(SOURCE_MIRROR, "a 1 read\n", 0);
    uint64_t old = table.revision;

    /* Each removal leaves a name and a revoked secret key, and the table remembers 2,000 of
     * these. */
    for (int i = 0; i < 1500; i++) {
        char name[16], line[32];
        (void)snprintf(name, sizeof name, "n%d", i);
        (void)snprintf(line, sizeof line, "%s 1 read", name);
        account_table_set(&table, name, line);
        account_table_set(&table, name, NULL);
        if (i % 100 == 99)
            commit();
    }

    /* The oldest removals are forgotten, but an old mirror still cannot revive them. */
    ck_assert(!strstr(text.data, " n0\n") && strstr(text.data, " n500\n"));
    ck_assert_str_eq(merge(SOURCE_MIRROR, "a 1 read\nn0 1 read\n", old), "a 1 read\n");
    clear();
}
END_TEST

START_TEST(lines_are_normalized)
{
    /* After the permissions, "keys" is a prefix. As a permission, it is stored as "admin #+keys".
     * The mark "#+keys" is dropped from an account that is no admin. */
    ck_assert_str_eq(merge(SOURCE_SEPARATE,
                           "a 1 Read, expires=2030-01-31 keys # old prefix\nb 2 keys # boss\n"
                           "c 3 read #+keys\n",
                           0),
                     "a 1 read,expires=2030-01-31T00:00:00Z /keys # old prefix\n"
                     "b 2 admin #+keys # boss\nc 3 read\n");
    clear();

    /* This line must keep the bytes that earlier releases have stored. */
    ck_assert_str_eq(merge(SOURCE_SEPARATE, "a 1 admin #+keys for Bill\n", 0),
                     "a 1 admin #+keys for Bill\n");
    clear();
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {mirrors_change_only_what_they_have_seen,
                                  the_newest_mirror_replaces_lost_accounts,
                                  an_imported_file_undoes_only_its_own_changes,
                                  an_imported_file_removes_the_root_key_only_if_it_had_it,
                                  forgotten_removals_revive_nothing,
                                  lines_are_normalized,
                                  NULL};
    Suite *suite = suite_create("account_table");
    suite_case(suite, "account_table", tests);
    return suite_run(suite);
}
