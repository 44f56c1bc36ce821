/*
 * Mirrors that come from another time, or from another side of the store, undo nothing.
 *
 * The table has a store's accounts, as lines of the form "NAME SECRET-KEY PERMISSIONS". Every
 * change raises its revision, which normally follows the clock. A mirror is a credentials file with
 * a copy of the table, which an operator may edit. Its last line, the revision line or stamp, has
 * the table's revision and digests of the accounts that the mirror was written from, its base.
 * Whatever differs from the base is an edit. `refused` lists the names for which the table has not
 * followed the file.
 *
 * `far` is the table of a part of the store that has continued separately, as after a takeover. A
 * table may have forgotten the removals up to its horizon. A doubtful table may be outdated. A
 * provisional table is empty, or is unchanged since a mirror filled it. A newer mirror replaces a
 * doubtful or provisional table.
 */
#include <inttypes.h>
#include <string.h>

#include "common/access/accounts/account_merge.h"
#include "common/access/accounts/revision_line.h"
#include "common/access/oidc_options.h"
#include "common/access/web_session.h"
#include "tests/unit/common/access/token_fixture.h"

#define START "admin 1 admin #+keys\napp 2 read\n"

enum { NOW_MS = 1000000, LATER_MS = 2000000, MUCH_LATER_MS = 3000000 };

static struct account_table store, far;
static struct buf text, refused, mirror;

/* Passes the table through its stored form. */
static void commit(struct account_table *table, uint64_t now_ms)
{
    buf_clear(&text);
    account_table_commit(table, now_ms, &text);
    account_table_free(table);
    ck_assert(buf_ok(&text) && account_table_parse(table, text.data));
}

/* Sets the line of an account, or removes the account if `line` is NULL, and commits at this
 * time. */
static void change(struct account_table *table, const char *name, const char *line, uint64_t now_ms)
{
    account_table_set(table, name, line);
    commit(table, now_ms);
}

/* Makes `mirror` a mirror of the table, whose accounts have been edited to `lines` unless that is
 * NULL. An earlier release writes no base. */
static void write_mirror(const struct account_table *table, const char *lines, bool has_base)
{
    buf_clear(&mirror);
    if (lines)
        buf_adds(&mirror, lines);
    else
        account_table_add_lines(table, false, &mirror);
    revision_line_add(&mirror, table->revision, has_base ? table : &(struct account_table){0});
}

/* Merges `mirror` into the store, and returns the resulting accounts. */
static const char *merge(enum account_source source)
{
    struct buf why = BUF_INIT;
    ck_assert_msg(!account_merge(&store, &mirror, source, &why), "%s", buf_text(&why));
    buf_clear(&refused);
    buf_adds(&refused, buf_text(&store.refused));
    if (store.changed)
        commit(&store, NOW_MS);
    buf_clear(&text);
    account_table_add_lines(&store, false, &text);
    return buf_text(&text);
}

/* Merges a file that has no revision line. */
static const char *merge_unstamped(enum account_source source, const char *lines)
{
    buf_clear(&mirror);
    buf_adds(&mirror, lines);
    return merge(source);
}

static void clear(void)
{
    account_table_free(&store);
    account_table_free(&far);
    buf_free(&text);
    buf_free(&refused);
    buf_free(&mirror);
}

/* Gives both sides the same past. */
static void start(void)
{
    clear();
    account_table_set(&store, "admin", "admin 1 admin #+keys");
    change(&store, "app", "app 2 read", NOW_MS);
    ck_assert(account_table_parse(&far, text.data));
}

START_TEST(the_far_side_changes_nothing_whatever_the_clocks_say)
{
    static const uint64_t clocks[] = {1, NOW_MS + 1, LATER_MS, MUCH_LATER_MS};

    /* Try every combination of three clocks, with and without a base. */
    for (unsigned i = 0; i < 2 * 4 * 4 * 4; i++) {
        bool has_base = i % 2;
        uint64_t first = clocks[i / 2 % 4], second = clocks[i / 8 % 4], theirs = clocks[i / 32];
        start();
        change(&store, "app", NULL, first);
        change(&store, "new", "new 3 read", second);
        /* Without a base, a mirror is trusted if the store has had its revision. The 500 avoids
         * that. */
        change(&far, "far", "far 4 read", has_base ? theirs : theirs + 500);

        write_mirror(&far, NULL, has_base);
        ck_assert_str_eq(merge(SOURCE_MIRROR), "admin 1 admin #+keys\nnew 3 read\n");
        ck_assert(strstr(buf_text(&refused), "'far'"));
    }

    clear();
}
END_TEST

START_TEST(edits_on_the_far_side_revive_nothing)
{
    start();
    change(&store, "both", "both 5 read", NOW_MS);
    change(&store, "both", NULL, NOW_MS);
    change(&store, "app", NULL, LATER_MS);
    change(&far, "far", "far 4 read", MUCH_LATER_MS);
    /* The editor changes "app" and adds "both", which the store has removed, and adds "hand". */
    write_mirror(&far, "admin 1 admin #+keys\napp 9 write\nboth 5 read\nhand 6 read\n", true);
    ck_assert_str_eq(merge(SOURCE_MIRROR), "admin 1 admin #+keys\nhand 6 read\n");
    ck_assert_str_eq(buf_text(&refused), "'app', 'both'");
    clear();
}
END_TEST

START_TEST(a_revocation_wins_over_another_change)
{
    start();
    /* The editor removes "app", whose permissions the store has changed meanwhile. */
    change(&store, "app", "app 2 write", LATER_MS);
    write_mirror(&far, "admin 1 admin #+keys\n", true);
    ck_assert_str_eq(merge(SOURCE_MIRROR), "admin 1 admin #+keys\n");
    /* The same request does not apply to a later account, even one with the same secret key. */
    change(&store, "app", "app 2 read", LATER_MS);
    ck_assert_str_eq(merge(SOURCE_MIRROR), START);

    /* The editor rotates the secret key instead, and the store keeps its new permissions. */
    start();
    change(&store, "app", "app 2 write", LATER_MS);
    write_mirror(&far, "admin 1 admin #+keys\napp 7 read\n", true);
    ck_assert_str_eq(merge(SOURCE_MIRROR), "admin 1 admin #+keys\napp 7 write\n");
    /* Once the store has rotated it again, neither that edit nor a removal applies. */
    change(&store, "app", "app 8 write", LATER_MS);
    ck_assert_str_eq(merge(SOURCE_MIRROR), "admin 1 admin #+keys\napp 8 write\n");
    write_mirror(&far, "admin 1 admin #+keys\n", true);
    ck_assert_str_eq(merge(SOURCE_MIRROR), "admin 1 admin #+keys\napp 8 write\n");
    ck_assert_str_eq(buf_text(&refused), "'app'");
    clear();
}
END_TEST

START_TEST(no_old_file_brings_back_a_rotated_secret_key)
{
    static const char rotated[] = "admin 1 admin #+keys\napp 3 read\n";
    start();
    change(&store, "app", "app 3 read", LATER_MS);

    /* An old mirror changes nothing. */
    write_mirror(&far, NULL, true);
    ck_assert_str_eq(merge(SOURCE_MIRROR), rotated);
    ck_assert_str_eq(buf_text(&refused), "");

    /* Files without a revision line cannot restore the old secret key either. */
    ck_assert_str_eq(merge_unstamped(SOURCE_MIRROR, START), rotated);
    ck_assert_str_eq(buf_text(&refused), "'app'");
    ck_assert_str_eq(merge_unstamped(SOURCE_IMPORT, "app 2 write\n"), rotated);

    /* A file may still go back to a secret key that only it has replaced. */
    ck_assert(strstr(merge_unstamped(SOURCE_IMPORT, "app 4 read\n"), "app 4"));
    ck_assert(strstr(merge_unstamped(SOURCE_IMPORT, "app 5 read\n"), "app 5"));
    ck_assert(strstr(merge_unstamped(SOURCE_IMPORT, "app 4 read\n"), "app 4"));
    clear();
}
END_TEST

START_TEST(mirrors_stand_in_only_until_the_store_changes)
{
    /* The table is lost. Each newer mirror replaces it, until the store makes a change of its
     * own. */
    start();
    account_table_free(&store);
    write_mirror(&far, NULL, true);
    ck_assert_str_eq(merge(SOURCE_MIRROR), START);
    change(&far, "app", NULL, LATER_MS);
    write_mirror(&far, NULL, true);
    ck_assert_str_eq(merge(SOURCE_MIRROR), "admin 1 admin #+keys\n");
    change(&store, "new", "new 3 read", 1);
    change(&far, "far", "far 4 read", MUCH_LATER_MS);
    write_mirror(&far, NULL, true);
    ck_assert_str_eq(merge(SOURCE_MIRROR), "admin 1 admin #+keys\nnew 3 read\n");

    /* A file without a revision line was the first to fill the lost table. */
    start();
    account_table_free(&store);
    change(&store, "admin", "admin 1 admin #+keys", LATER_MS);
    write_mirror(&far, NULL, true);
    ck_assert_str_eq(merge(SOURCE_MIRROR), START);

    /* A table in which every account has changed since the mirror was written was not lost. */
    start();
    change(&far, "far", "far 4 read", NOW_MS);
    change(&store, "app", NULL, LATER_MS);
    change(&store, "admin", "admin 5 admin #+keys", LATER_MS);
    write_mirror(&far, NULL, true);
    ck_assert_str_eq(merge(SOURCE_MIRROR), "admin 5 admin #+keys\n");
    clear();
}
END_TEST

START_TEST(a_full_table_still_shrinks)
{
    start();
    /* The table is full, so the removal of "app" applies, but the addition of "more" does not. */
    store.size_limit = text.len;
    size_t limit = text.len;
    write_mirror(&far, "admin 1 admin #+keys\nmore 3 read\n", true);
    ck_assert_str_eq(merge(SOURCE_MIRROR), "admin 1 admin #+keys\n");
    commit(&store, LATER_MS);
    ck_assert_uint_le(text.len, limit);
    /* An unedited mirror that still has "app" does not bring it back. */
    write_mirror(&far, NULL, true);
    ck_assert_str_eq(merge(SOURCE_MIRROR), "admin 1 admin #+keys\n");
    clear();
}
END_TEST

/* --- One merge for each rule --- */

#define A            "a 1 read\n"
#define B            "b 2 read\n"
#define C            "c 3 read\n"
#define ROOT(secret) "root " secret " admin " ACCOUNT_ROOT_MARK "\n"
/* Details follow this text. Its expiry makes releases without details refuse the access key. */
#define GUARDED         " download,expires=1970-01-01T00:00:01Z /admin/policy #+iam "
#define POLICY(name)    POLICY_ENTRY name " none" GUARDED "document={}\n"
#define SIGN_IN(secret) WEB_SECRET_ENTRY " " secret GUARDED "document={}\n"
#define CHILD           "child 4" GUARDED "parent=b\n"
#define LIMITED(secret) "b " secret " read /photos/\n"
/* This line grants more than it seems to, because the policy replaces the prefix. */
#define MISLEADING(secret) "b " secret " read /photos/ #+iam policies=readonly\n"
#define READER(secret)     "b " secret GUARDED "policies=readonly\n"
#define WRITER             "w 8" GUARDED "policies=readwrite\n"
/* These macros write the stored form. Its first line is "REVISION HORIZON". Each entry starts with
 * the revision of its last change, and a name alone is a removed account. The last imported file
 * had the entries that are LISTED. A table is provisional if its revision is its horizon plus 1. */
#define AT(revision) #revision " 0 0 "
#define LISTED       "50 0 1 "
#define TABLE        "100 0\n" AT(50) A
#define USUAL        TABLE AT(100) B

struct merge_row {
    const char *name, *table, *file, *result, *refused;
    uint64_t revision;   /* That of the file's revision line, or 0 if it has none. */
    const char *base;    /* The accounts from which the mirror was written. */
    const char *revoked; /* The table has revoked this secret key in revision 100. */
    const char *revokes; /* The merge must revoke this secret key. */
    bool is_doubtful, is_full;
};

static void add_stamp(const struct merge_row *row)
{
    SCOPED_BUF base = BUF_INIT, why = BUF_INIT;
    buf_adds(&base, or_else(row->base, ""));
    ck_assert(!account_merge(&far, &base, SOURCE_SEPARATE, &why));
    revision_line_add(&mirror, row->revision, &far);
}

static void check_merge(const struct merge_row *row, enum account_source source)
{
    /* Sign-in sessions use these policies. No file may remove a stored policy that hides a built-in
     * policy of these names. */
    static char *policies[] = {"readonly", "team"}, *subjects[] = {"job=writeonly"};
    static const struct oidc_options options = {.policies = {policies, 2},
                                                .subjects = {subjects, 1}};
    web_session_setup(&options);
    buf_adds(&text, row->table);
    if (row->revoked)
        buf_addf(&text, AT(100) "#%016" PRIx64 "\n",
                 account_line_digest(row->revoked, ACCOUNT_SECRET));
    ck_assert_msg(account_table_parse(&store, text.data), "%s", row->name);
    store.is_doubtful = row->is_doubtful;
    store.size_limit = row->is_full ? 1000 : 0;
    buf_adds(&mirror, row->file);
    if (row->revision)
        add_stamp(row);
    assert_text(row->name, merge(source), row->result);
    assert_text(row->name, buf_text(&refused), or_else(row->refused, ""));
    ck_assert_msg(!row->revokes || account_table_revoked_at(&store, row->revokes) == store.revision,
                  "%s", row->name);
    clear();
}

START_TEST(edits_of_a_mirror)
{
    static const struct merge_row rows[] = {
        {"an addition", USUAL, .revision = 100, .base = A B, .file = A B C, .result = A B C},
        {"a removal", USUAL, .revision = 100, .base = A B, .file = A, .result = A, .revokes = B},
        {"a rotation", USUAL, .revision = 100, .base = A B, .file = A "b 7 write\n",
         .result = A "b 7 write\n", .revokes = B},
        {"an edit of a line that has changed since", USUAL, .revision = 50, .base = A B,
         .file = A "b 2 admin\n", .result = A B, .refused = "'b'"},
        {"an edit of a line that the store never had", USUAL, .revision = 200,
         .base = A "b 2 write\n", .file = A "b 2 admin\n", .result = A B, .refused = "'b'"},
        {"an edit of a name that the store never had", USUAL, .revision = 200, .base = A B C,
         .file = A B "c 3 write\n", .result = A B, .refused = "'c'"},
        {"a late rotation", USUAL, .revision = 50, .base = A B, .file = A "b 7 read\n",
         .result = A "b 7 read\n", .revokes = B},
        {"an account that the editor did not see", USUAL, .revision = 50, .base = A, .file = A,
         .result = A B},
        {"a deliberate revival", TABLE AT(100) "b\n", .revoked = B, .revision = 100, .base = A,
         .file = A B, .result = A B},
        {"a revival from an unknown history", TABLE AT(100) "b\n", .revoked = B, .revision = 200,
         .base = A, .file = A B, .result = A, .refused = "'b'"},
        {"the removal of a revived account", USUAL, .revoked = B, .revision = 100, .base = A B,
         .file = A, .result = A},
        {"an addition from before the horizon", "100 60\n" AT(50) A, .revision = 50, .base = A,
         .file = A C, .result = A, .refused = "'c'"},
        {"a parent takes its service accounts along", USUAL AT(100) CHILD, .revision = 100,
         .base = A B CHILD, .file = A CHILD, .result = A, .revokes = CHILD},
        {"a revoked root key", TABLE AT(100) ROOT("6"), .revoked = ROOT("5"), .revision = 100,
         .base = A ROOT("6"), .file = A ROOT("5"), .result = A ROOT("6")},
        {"a revoked root key of another name", USUAL AT(100) ROOT("6"), .revoked = "old 5",
         .revision = 100, .base = A B ROOT("6"), .file = A "old 5 admin #root-user\n",
         .result = A ROOT("6")},
        {"a revoked root key with a mistyped mark", TABLE AT(100) ROOT("6"), .revoked = ROOT("5"),
         .revision = 100, .base = A ROOT("6"), .file = A "root 5 admin # Root-User\n",
         .result = A ROOT("6")},
        {"a stored root key with a mistyped mark", TABLE AT(100) "root 6 admin #+root-user\n",
         .revision = 100, .base = A ROOT("6"), .file = A "root 6 admin #+root-user\n",
         .result = A "root 6 admin #+root-user\n"},
        {"a comment that was stored as the root key's mark", TABLE AT(100) ROOT("6"),
         .revision = 100, .base = A ROOT("6"), .file = A "root 6 admin # root-user\n",
         .result = A "root 6 admin # root-user\n"},
        {"a new misleading line", TABLE, .revision = 100, .base = A, .file = A MISLEADING("2") C,
         .result = A C, .refused = "'b'"},
        {"a policy after a prefix", TABLE AT(100) LIMITED("2"), .revision = 100,
         .base = A LIMITED("2"), .file = A MISLEADING("7"), .result = A LIMITED("7"),
         .refused = "'b'", .revokes = B},
        {"an unchanged misleading line", TABLE AT(100) READER("2"), .revision = 100,
         .base = A READER("2"), .file = A MISLEADING("2"), .result = A READER("2")},
        {"a rotated misleading line", TABLE AT(100) READER("2"), .revision = 100,
         .base = A READER("2"), .file = A MISLEADING("7"), .result = A READER("7")},
        {"a misleading line of a lost table", "0 0\n", .revision = 100, .base = A READER("2"),
         .file = A MISLEADING("2"), .result = A READER("2")},
        {"a deleted list of policies", TABLE AT(100) READER("2"), .revision = 100,
         .base = A READER("2"), .file = A "b 2 download #+iam\n", .result = A READER("2"),
         .refused = "'b'"},
        {"a user's override", TABLE AT(50) POLICY("readwrite") AT(50) WRITER, .revision = 100,
         .base = A POLICY("readwrite") WRITER, .file = A WRITER,
         .result = A POLICY("readwrite") WRITER, .refused = "'policy#readwrite'"},
        {"a full table", USUAL, .is_full = true, .revision = 100, .base = A B,
         .file = "a 1 write\nb 7 read\n" C, .result = A "b 7 read\n"},
        {"an old sign-in secret", TABLE AT(100) SIGN_IN("2"), .revision = 100, .base = A,
         .file = A SIGN_IN("1"), .result = A SIGN_IN("2")},
        {"a policy that hides a built-in one", TABLE AT(50) POLICY("readonly"), .revision = 100,
         .base = A POLICY("readonly"), .file = A, .result = A POLICY("readonly"),
         .refused = "'policy#readonly'"},
    };

    FOR_EACH (row, rows)
        check_merge(row, SOURCE_MIRROR);
}
END_TEST

START_TEST(mirrors_of_other_origins)
{
    static const struct merge_row rows[] = {
        {"no base, but the current revision", TABLE, .revision = 100, .file = C, .result = C},
        {"no base, but an earlier revision", USUAL, .revision = 50, .file = C, .result = B C},
        {"no base, and a rotation", USUAL, .revision = 100, .file = A "b 7 read\n",
         .result = A "b 7 read\n", .revokes = B},
        {"no base, and an unknown revision", USUAL, .revision = 70, .file = C, .result = A B,
         .refused = "'c', 'a'"},
        {"the oldest revision line counts", USUAL, .revision = 100, .file = A "#revision=50\n",
         .result = A B},
        {"a revision line inside a comment", USUAL, .file = A "# #revision=100\n", .result = A B},
        {"a mistyped revision line", USUAL, .file = A "b 2 admin\n # Revision = 50 1 2 3\n",
         .result = A B, .refused = "'b'"},
        {"a mistyped revision line beside a new one", USUAL, .revision = 100,
         .file = A "# revision=50 1 2 3\n", .result = A},
        {"a comment about a revision", USUAL, .file = C "# Revision = 70\n", .result = A B C},
        {"a lost table", USUAL, .revision = 40, .base = "a 9 read\n" C, .file = "a 9 read\n" C,
         .result = A B C},
        {"a table with the revision line's revision was not lost", USUAL, .revision = 50,
         .base = A C, .file = A C, .result = A B, .refused = "'c'"},
        {"a table with a horizon was not lost", "100 45\n" AT(50) A, .revision = 40, .base = C,
         .file = C, .result = A},
        {"a doubtful table and a newer mirror", USUAL AT(100) SIGN_IN("1"), .is_doubtful = true,
         .revision = 101, .base = A C, .file = A C, .result = A C},
        {"a doubtful table and a mirror of its age", USUAL AT(100) SIGN_IN("1"),
         .is_doubtful = true, .revision = 100, .base = A, .file = A, .result = A SIGN_IN("1")},
        {"a doubtful table and an older mirror", TABLE AT(100) "b\n", .is_doubtful = true,
         .revision = 50, .base = A B, .file = A B, .result = A},
        {"a provisional table", "100 99\n" AT(100) B, .revision = 200, .base = A, .file = A,
         .result = A},
        {"a provisional table that is full", "100 99\n" AT(100) B, .is_full = true, .revision = 200,
         .base = A, .file = A, .result = B},
        {"no stamp removes nothing", TABLE LISTED B, .file = A, .result = A B},
        {"no stamp, and a new root key", TABLE AT(50) ROOT("5"), .file = ROOT("6"),
         .result = A ROOT("6"), .revokes = ROOT("5")},
        {"only 'admin' gains the keys permission", "0 0\n", .file = "boss 1 admin\n",
         .result = "boss 1 admin\n"},
        {"a limited 'admin' does not gain it", "0 0\n", .file = "admin 1 admin /a/\n",
         .result = "admin 1 admin /a/\n"},
        {"an 'admin' who only writes does not gain it", "0 0\n", .file = "admin 1 read,write\n",
         .result = "admin 1 read,write\n"},
        {"a later 'admin' does not gain it", TABLE, .file = "admin 1 admin\n",
         .result = A "admin 1 admin\n"},
    };

    FOR_EACH (row, rows)
        check_merge(row, SOURCE_MIRROR);
}
END_TEST

/* An imported file is never written, and the lines that differ from its last import count. The
 * accounts of a separate file exist in addition to the stored ones. */
START_TEST(imported_and_separate_files)
{
    static const struct merge_row imported[] =
        {
            {"'admin' gains nothing", "0 0\n", .file = "admin 1 admin\n",
             .result = "admin 1 admin\n"},
            {"a revision line means nothing", USUAL, .revision = 100, .base = A B, .file = A,
             .result = A B},
            {"an empty file", TABLE LISTED B, .file = "# nobody\n", .result = A B},
            {"a removed parent", TABLE LISTED B AT(50) CHILD, .file = A, .result = A},
            {"a revoked secret key", TABLE, .revoked = B, .file = A B, .result = A,
             .refused = "'b'"},
            {"a secret key that the store has revived", USUAL, .revoked = B, .file = "b 2 write\n",
             .result = A "b 2 write\n"},
            {"'anonymous' has no secret key to revoke", TABLE, .revoked = "anonymous -",
             .file = "anonymous - read\n", .result = A "anonymous - read\n"},
            {"policies that sessions rely on",
             TABLE LISTED POLICY("readonly") LISTED POLICY("writeonly"), .file = A,
             .result = A POLICY("readonly") POLICY("writeonly"),
             .refused = "'policy#readonly', 'policy#writeonly'"},
            {"a user's override", TABLE LISTED POLICY("readwrite") LISTED WRITER, .file = A WRITER,
             .result = A POLICY("readwrite") WRITER, .refused = "'policy#readwrite'"},
            {"an override and its last user", TABLE LISTED POLICY("readwrite") LISTED WRITER,
             .file = A, .result = A},
            {"a policy after a prefix", TABLE LISTED LIMITED("2"), .file = A MISLEADING("7"),
             .result = A LIMITED("7"), .refused = "'b'"},
            {"an unchanged misleading line", TABLE LISTED READER("2"), .file = A MISLEADING("2"),
             .result = A READER("2")},
            {"other policies", TABLE LISTED POLICY("team") LISTED POLICY("readwrite"), .file = A,
             .result = A},
        },
                                  separate[] = {
                                      {"the file hides stored accounts", USUAL,
                                       .file = "b 7 write\n" C, .result = A "b 7 write\n" C},
                                      {"but not the sign-in secret", TABLE AT(50) SIGN_IN("2"),
                                       .file = A SIGN_IN("1"), .result = A SIGN_IN("2")},
                                  };

    FOR_EACH (row, imported)
        check_merge(row, SOURCE_IMPORT);
    FOR_EACH (row, separate)
        check_merge(row, SOURCE_SEPARATE);
}
END_TEST

/* An ordinary commit never chooses the horizon plus 1 as its revision, even if the clock shows
 * 101. */
START_TEST(only_a_mirror_leaves_a_table_provisional)
{
    static const uint64_t clocks[] = {0, 100, 101, 102};
    FOR_EACH (row, clocks) {
        ck_assert(account_table_parse(&store, "100 100\n"));
        change(&store, "a", "a 1 read", *row);
        ck_assert(store.revision > 100 && !account_table_is_provisional(&store));
        ck_assert_uint_eq(store.horizon, 100);
        clear();
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {the_far_side_changes_nothing_whatever_the_clocks_say,
                                  edits_on_the_far_side_revive_nothing,
                                  a_revocation_wins_over_another_change,
                                  no_old_file_brings_back_a_rotated_secret_key,
                                  mirrors_stand_in_only_until_the_store_changes,
                                  a_full_table_still_shrinks,
                                  edits_of_a_mirror,
                                  mirrors_of_other_origins,
                                  imported_and_separate_files,
                                  only_a_mirror_leaves_a_table_provisional,
                                  NULL};
    Suite *suite = suite_create("account_merge");
    suite_case(suite, "account_merge", tests);
    return suite_run(suite);
}
