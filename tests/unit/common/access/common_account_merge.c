/*
 * Tests how a credentials file is merged into the table of a store's accounts.
 *
 * An account is a line "NAME SECRET-KEY PERMISSIONS". Every change raises the table's revision,
 * which normally follows the clock. A mirror is a credentials file with a copy of the table, which
 * an operator may edit. Its last line, the revision line, has the table's revision and digests of
 * the accounts that the mirror was written from, its base. Whatever differs from the base is an
 * edit.
 *
 * The far side is a part of the store that has continued separately, as after a takeover. A table
 * may have forgotten the removals up to the revision that is its horizon. A doubtful table may be
 * outdated. A provisional table is empty, or is unchanged since a mirror filled it. A newer mirror
 * replaces a doubtful or provisional table.
 */
#include <inttypes.h>
#include <string.h>

#include "common/access/accounts/account_merge.h"
#include "common/access/accounts/revision_line.h"
#include "common/access/oidc_options.h"
#include "common/access/web_session.h"
#include "tests/unit/common/access/token_fixture.h"

#define ADMIN "admin 1 admin #+keys\n"
#define APP   "app 2 read\n"

enum { NOW_MS = 1000000, LATER_MS = 2000000, MUCH_LATER_MS = 3000000 };

static struct account_table store; /* Every file is merged into this table. */
static struct account_table far;   /* The table of the far side. */
static struct buf file;            /* The file that merge_file() merges. */
static struct buf stored_form;     /* The output of the last commit. */
static struct buf refused;         /* The names for which the last merge did not follow the file. */
static struct buf account_lines;   /* The memory of stored_accounts(). */

/* Commits the table, and reads it back from its stored form. */
static void commit(struct account_table *table, uint64_t now_ms)
{
    buf_clear(&stored_form);
    account_table_commit(table, now_ms, &stored_form);

    account_table_free(table);
    ck_assert(account_table_parse(table, stored_form.data));
}

static void set_account(struct account_table *table, const char *name, const char *line,
                        uint64_t now_ms)
{
    account_table_set(table, name, line);
    commit(table, now_ms);
}

static void remove_account(struct account_table *table, const char *name, uint64_t now_ms)
{
    set_account(table, name, NULL, now_ms);
}

static void write_file(const char *lines)
{
    buf_clear(&file);
    buf_adds(&file, lines);
}

static void write_mirror(const struct account_table *table)
{
    buf_clear(&file);
    const bool only_confirmed = false;
    account_table_add_lines(table, only_confirmed, &file);
    ck_assert(revision_line_add(&file, table->revision, table));
}

/* Writes a mirror as an earlier release did. */
static void write_mirror_without_base(const struct account_table *table)
{
    const struct account_table no_base = {};
    buf_clear(&file);
    const bool only_confirmed = false;
    account_table_add_lines(table, only_confirmed, &file);
    ck_assert(revision_line_add(&file, table->revision, &no_base));
}

/* Writes a mirror of the table in which an operator has replaced the accounts with `lines`. */
static void write_edited_mirror(const struct account_table *table, const char *lines)
{
    write_file(lines);
    ck_assert(revision_line_add(&file, table->revision, table));
}

/* Merges the file that was written last into the store, and commits any change. */
static void merge_file(enum account_source source)
{
    SCOPED_BUF why = {};
    enum status status = account_merge(&store, &file, source, &why);
    ck_assert_msg(status == ST_OK, "%s", buf_text(&why));

    buf_clear(&refused);
    buf_adds(&refused, buf_text(&store.refused));
    if (store.changed)
        commit(&store, NOW_MS);
}

static const char *stored_accounts(void)
{
    buf_clear(&account_lines);
    const bool only_confirmed = false;
    account_table_add_lines(&store, only_confirmed, &account_lines);
    return buf_text(&account_lines);
}

static void reset(void)
{
    account_table_free(&store);
    account_table_free(&far);
    buf_free(&file);
    buf_free(&stored_form);
    buf_free(&refused);
    buf_free(&account_lines);
}

/* Both tables get the accounts ADMIN and APP in the same revision. */
static void give_both_sides_admin_and_app(void)
{
    account_table_set(&store, "admin", "admin 1 admin #+keys");
    set_account(&store, "app", "app 2 read", NOW_MS);
    ck_assert(account_table_parse(&far, stored_form.data));
}

/* The store removes "app" and adds "new", and the far side adds "far", at these times. */
static void let_the_sides_diverge(uint64_t removal_ms, uint64_t addition_ms, uint64_t far_ms)
{
    give_both_sides_admin_and_app();
    remove_account(&store, "app", removal_ms);
    set_account(&store, "new", "new 3 read", addition_ms);
    set_account(&far, "far", "far 4 read", far_ms);
}

static const uint64_t clocks_ms[] = {1, NOW_MS + 1, LATER_MS, MUCH_LATER_MS};

TEST(the_far_side_changes_nothing_whatever_the_clocks_say)
{
    FOR_EACH (removal_ms, clocks_ms)
        FOR_EACH (addition_ms, clocks_ms)
            FOR_EACH (far_ms, clocks_ms) {
                let_the_sides_diverge(*removal_ms, *addition_ms, *far_ms);

                write_mirror(&far);
                merge_file(SOURCE_MIRROR);

                ck_assert_str_eq(stored_accounts(), ADMIN "new 3 read\n");
                ck_assert_ptr_nonnull(strstr(buf_text(&refused), "'far'"));
                reset();
            }
}

TEST(a_far_mirror_without_a_base_changes_nothing_whatever_the_clocks_say)
{
    /* Without a base, a mirror is trusted if the store has had its revision. This avoids that. */
    const uint64_t far_offset_ms = 500;

    FOR_EACH (removal_ms, clocks_ms)
        FOR_EACH (addition_ms, clocks_ms)
            FOR_EACH (far_ms, clocks_ms) {
                let_the_sides_diverge(*removal_ms, *addition_ms, *far_ms + far_offset_ms);

                write_mirror_without_base(&far);
                merge_file(SOURCE_MIRROR);

                ck_assert_str_eq(stored_accounts(), ADMIN "new 3 read\n");
                ck_assert_ptr_nonnull(strstr(buf_text(&refused), "'far'"));
                reset();
            }
}

TEST(edits_on_the_far_side_revive_nothing)
{
    give_both_sides_admin_and_app();
    set_account(&store, "both", "both 5 read", NOW_MS);
    remove_account(&store, "both", NOW_MS);
    remove_account(&store, "app", LATER_MS);
    set_account(&far, "far", "far 4 read", MUCH_LATER_MS);

    /* The editor changes "app" and adds "both", which the store has removed, and adds "hand". */
    write_edited_mirror(&far, ADMIN "app 9 write\nboth 5 read\nhand 6 read\n");
    merge_file(SOURCE_MIRROR);

    ck_assert_str_eq(stored_accounts(), ADMIN "hand 6 read\n");
    ck_assert_str_eq(buf_text(&refused), "'app', 'both'");
}

TEST(a_removal_in_a_mirror_wins_over_new_permissions_but_applies_only_once)
{
    give_both_sides_admin_and_app();
    set_account(&store, "app", "app 2 write", LATER_MS);

    write_edited_mirror(&far, ADMIN);
    merge_file(SOURCE_MIRROR);
    ck_assert_str_eq(stored_accounts(), ADMIN);

    /* The same file does not remove a later account, even one with the same secret key. */
    set_account(&store, "app", "app 2 read", LATER_MS);
    merge_file(SOURCE_MIRROR);
    ck_assert_str_eq(stored_accounts(), ADMIN APP);
}

TEST(a_rotation_in_a_mirror_applies_until_the_store_rotates_the_secret_key)
{
    give_both_sides_admin_and_app();
    set_account(&store, "app", "app 2 write", LATER_MS);

    /* The editor rotates the secret key, and the store keeps its new permissions. */
    write_edited_mirror(&far, ADMIN "app 7 read\n");
    merge_file(SOURCE_MIRROR);
    ck_assert_str_eq(stored_accounts(), ADMIN "app 7 write\n");

    /* Once the store has rotated it again, the same file changes nothing. */
    set_account(&store, "app", "app 8 write", LATER_MS);
    merge_file(SOURCE_MIRROR);
    ck_assert_str_eq(stored_accounts(), ADMIN "app 8 write\n");

    /* A removal from the old mirror is refused too. */
    write_edited_mirror(&far, ADMIN);
    merge_file(SOURCE_MIRROR);
    ck_assert_str_eq(stored_accounts(), ADMIN "app 8 write\n");
    ck_assert_str_eq(buf_text(&refused), "'app'");
}

TEST(no_old_file_brings_back_a_rotated_secret_key)
{
    give_both_sides_admin_and_app();
    set_account(&store, "app", "app 3 read", LATER_MS);

    /* An old mirror changes nothing. */
    write_mirror(&far);
    merge_file(SOURCE_MIRROR);
    ck_assert_str_eq(stored_accounts(), ADMIN "app 3 read\n");
    ck_assert_str_eq(buf_text(&refused), "");

    /* A mirror without a revision line is refused. */
    write_file(ADMIN APP);
    merge_file(SOURCE_MIRROR);
    ck_assert_str_eq(stored_accounts(), ADMIN "app 3 read\n");
    ck_assert_str_eq(buf_text(&refused), "'app'");

    /* An imported file cannot restore the old secret key either. */
    write_file("app 2 write\n");
    merge_file(SOURCE_IMPORT);
    ck_assert_str_eq(stored_accounts(), ADMIN "app 3 read\n");

    /* That file may still go back to a secret key that only it has replaced. */
    static const char *const edits[] = {"app 4 read\n", "app 5 read\n", "app 4 read\n"};
    FOR_EACH (edit, edits) {
        write_file(*edit);
        merge_file(SOURCE_IMPORT);
        ck_assert_ptr_nonnull(strstr(stored_accounts(), *edit));
    }
}

TEST(mirrors_replace_a_lost_table_only_until_the_store_changes)
{
    give_both_sides_admin_and_app();
    account_table_free(&store); /* The table is lost. */

    write_mirror(&far);
    merge_file(SOURCE_MIRROR);
    ck_assert_str_eq(stored_accounts(), ADMIN APP);

    /* A newer mirror replaces the table again. */
    remove_account(&far, "app", LATER_MS);
    write_mirror(&far);
    merge_file(SOURCE_MIRROR);
    ck_assert_str_eq(stored_accounts(), ADMIN);

    /* A change of the store's own ends that, even if the store's clock is far behind. */
    const uint64_t long_ago_ms = 1;
    set_account(&store, "new", "new 3 read", long_ago_ms);
    set_account(&far, "far", "far 4 read", MUCH_LATER_MS);
    write_mirror(&far);
    merge_file(SOURCE_MIRROR);
    ck_assert_str_eq(stored_accounts(), ADMIN "new 3 read\n");
}

TEST(an_older_mirror_completes_a_lost_table_that_was_started_again)
{
    give_both_sides_admin_and_app();
    /* The table is lost, and is filled first as by a file without a revision line. */
    account_table_free(&store);
    set_account(&store, "admin", "admin 1 admin #+keys", LATER_MS);

    write_mirror(&far);
    merge_file(SOURCE_MIRROR);

    ck_assert_str_eq(stored_accounts(), ADMIN APP);
}

TEST(a_table_does_not_count_as_lost_because_every_account_has_changed)
{
    give_both_sides_admin_and_app();
    set_account(&far, "far", "far 4 read", NOW_MS);
    remove_account(&store, "app", LATER_MS);
    set_account(&store, "admin", "admin 5 admin #+keys", LATER_MS);

    write_mirror(&far);
    merge_file(SOURCE_MIRROR);

    ck_assert_str_eq(stored_accounts(), "admin 5 admin #+keys\n");
}

TEST(a_full_table_still_shrinks)
{
    give_both_sides_admin_and_app();
    size_t limit = stored_form.len;
    store.size_limit = limit;

    /* The removal of "app" applies, but the addition of "more" does not. */
    write_edited_mirror(&far, ADMIN "more 3 read\n");
    merge_file(SOURCE_MIRROR);
    ck_assert_str_eq(stored_accounts(), ADMIN);
    commit(&store, LATER_MS);
    ck_assert_uint_le(stored_form.len, limit);

    /* An unedited mirror that still has "app" does not bring it back. */
    write_mirror(&far);
    merge_file(SOURCE_MIRROR);
    ck_assert_str_eq(stored_accounts(), ADMIN);
}

/* --- One merge for each rule --- */

#define A            "a 1 read\n"
#define B            "b 2 read\n"
#define C            "c 3 read\n"
#define ROOT(secret) "root " secret " admin " ACCOUNT_ROOT_MARK "\n"
/* Details follow this text. Its expiry makes releases without details refuse the access key. */
#define GUARDED         " download,expires=1970-01-01T00:00:01Z /admin/policy #+iam "
#define POLICY(name)    POLICY_ENTRY name " none" GUARDED "document={}\n"
#define SIGN_IN(secret) WEB_SECRET_ENTRY " " secret GUARDED "document={}\n"
#define CHILD_OF_B      "child 4" GUARDED "parent=b\n"
#define LIMITED(secret) "b " secret " read /photos/\n"
/* This line grants more than it seems to, because the policy replaces the prefix. */
#define MISLEADING(secret) "b " secret " read /photos/ #+iam policies=readonly\n"
#define READER(secret)     "b " secret GUARDED "policies=readonly\n"
#define WRITER             "w 8" GUARDED "policies=readwrite\n"
/* These macros write the stored form of a table, which begins with its revision and its horizon. A
 * table is provisional if its revision is its horizon plus 1. */
#define HEADER(revision, horizon) #revision " " #horizon "\n"
#define EMPTY_TABLE               HEADER(0, 0)
/* This starts an entry that last changed in this revision. A name alone is a removed account. */
#define AT(revision) #revision " 0 0 "
/* This starts an entry of revision 50 that the last imported file had. */
#define IMPORTED  "50 0 1 "
#define TABLE_A   HEADER(100, 0) AT(50) A
#define TABLE_A_B TABLE_A AT(100) B

struct merge_row {
    const char *name;

    const char *table;   /* The stored form of the table before the merge. */
    const char *revoked; /* The table has revoked this line's secret key in revision 100. */
    bool is_doubtful;
    bool is_full;
    bool needs_strong_root;

    const char *file;
    uint64_t revision; /* That of the file's revision line, or 0 if it has none. */
    const char *base;  /* The accounts from which the mirror was written. */

    const char *result;  /* The accounts after the merge. */
    const char *refused; /* The names for which the table does not follow the file. */
    const char *revokes; /* The merge must revoke this line's secret key. */
};

static void add_revision_line(uint64_t revision, const char *base_lines)
{
    SCOPED_BUF lines = {};
    buf_adds(&lines, base_lines);
    struct account_table base = {};
    SCOPED_BUF why = {};
    ck_assert_int_eq(account_merge(&base, &lines, SOURCE_SEPARATE, &why), ST_OK);

    ck_assert(revision_line_add(&file, revision, &base));
    account_table_free(&base);
}

/* No file may remove a stored policy that hides a built-in policy which sign-in sessions use. */
static void let_sessions_use_readonly_writeonly_and_team(void)
{
    static char *policies[] = {"readonly", "team"};
    static char *subjects[] = {"job=writeonly"};
    static const struct oidc_options options = {.policies = {policies, ROW_COUNT(policies)},
                                                .subjects = {subjects, ROW_COUNT(subjects)}};
    web_session_setup(&options);
}

static void check_merge(const struct merge_row *row, enum account_source source)
{
    buf_adds(&stored_form, row->table);
    if (row->revoked)
        buf_addf(&stored_form, AT(100) "#%016" PRIx64 "\n",
                 account_line_digest(row->revoked, ACCOUNT_SECRET));
    ck_row(account_table_parse(&store, stored_form.data));
    store.is_doubtful = row->is_doubtful;
    store.needs_strong_root = row->needs_strong_root;
    if (row->is_full)
        store.size_limit = 1000; /* Any limit marks the table as full. */
    write_file(row->file);
    if (row->revision)
        add_revision_line(row->revision, or_else(row->base, ""));

    merge_file(source);

    assert_text(row->name, stored_accounts(), row->result);
    assert_text(row->name, buf_text(&refused), or_else(row->refused, ""));
    if (row->revokes)
        ck_row(account_table_revoked_at(&store, row->revokes) == store.revision);
    reset();
}

TEST(an_edit_of_a_mirror_applies_unless_it_is_outdated_or_unsafe)
{
    static const struct merge_row rows[] = {
        {"an addition", .table = TABLE_A_B, .revision = 100, .base = A B, .file = A B C,
         .result = A B C},
        {"a removal", .table = TABLE_A_B, .revision = 100, .base = A B, .file = A, .result = A,
         .revokes = B},
        {"a rotation", .table = TABLE_A_B, .revision = 100, .base = A B, .file = A "b 7 write\n",
         .result = A "b 7 write\n", .revokes = B},
        {"an edit of a line that has changed since", .table = TABLE_A_B, .revision = 50,
         .base = A B, .file = A "b 2 admin\n", .result = A B, .refused = "'b'"},
        {"an edit of a line that the store never had", .table = TABLE_A_B, .revision = 200,
         .base = A "b 2 write\n", .file = A "b 2 admin\n", .result = A B, .refused = "'b'"},
        {"an edit of a name that the store never had", .table = TABLE_A_B, .revision = 200,
         .base = A B C, .file = A B "c 3 write\n", .result = A B, .refused = "'c'"},
        {"a late rotation", .table = TABLE_A_B, .revision = 50, .base = A B, .file = A "b 7 read\n",
         .result = A "b 7 read\n", .revokes = B},
        {"an account that the editor did not see", .table = TABLE_A_B, .revision = 50, .base = A,
         .file = A, .result = A B},
        {"a deliberate revival", .table = TABLE_A AT(100) "b\n", .revoked = B, .revision = 100,
         .base = A, .file = A B, .result = A B},
        {"a revival from an unknown history", .table = TABLE_A AT(100) "b\n", .revoked = B,
         .revision = 200, .base = A, .file = A B, .result = A, .refused = "'b'"},
        {"the removal of a revived account", .table = TABLE_A_B, .revoked = B, .revision = 100,
         .base = A B, .file = A, .result = A},
        {"an addition from before the horizon", .table = HEADER(100, 60) AT(50) A, .revision = 50,
         .base = A, .file = A C, .result = A, .refused = "'c'"},
        {"a parent takes its service accounts along", .table = TABLE_A_B AT(100) CHILD_OF_B,
         .revision = 100, .base = A B CHILD_OF_B, .file = A CHILD_OF_B, .result = A,
         .revokes = CHILD_OF_B},
        {"a revoked root key", .table = TABLE_A AT(100) ROOT("6"), .revoked = ROOT("5"),
         .revision = 100, .base = A ROOT("6"), .file = A ROOT("5"), .result = A ROOT("6")},
        {"a revoked root key of another name", .table = TABLE_A_B AT(100) ROOT("6"),
         .revoked = "old 5", .revision = 100, .base = A B ROOT("6"),
         .file = A "old 5 admin #root-user\n", .result = A ROOT("6")},
        {"a revoked root key with a mistyped mark", .table = TABLE_A AT(100) ROOT("6"),
         .revoked = ROOT("5"), .revision = 100, .base = A ROOT("6"),
         .file = A "root 5 admin # Root-User\n", .result = A ROOT("6")},
        {"a stored root key with a mistyped mark",
         .table = TABLE_A AT(100) "root 6 admin #+root-user\n", .revision = 100,
         .base = A ROOT("6"), .file = A "root 6 admin #+root-user\n",
         .result = A "root 6 admin #+root-user\n"},
        {"a comment that was stored as the root key's mark", .table = TABLE_A AT(100) ROOT("6"),
         .revision = 100, .base = A ROOT("6"), .file = A "root 6 admin # root-user\n",
         .result = A "root 6 admin # root-user\n"},
        {"a new misleading line", .table = TABLE_A, .revision = 100, .base = A,
         .file = A MISLEADING("2") C, .result = A C, .refused = "'b'"},
        {"a policy after a prefix", .table = TABLE_A AT(100) LIMITED("2"), .revision = 100,
         .base = A LIMITED("2"), .file = A MISLEADING("7"), .result = A LIMITED("7"),
         .refused = "'b'", .revokes = B},
        {"an unchanged misleading line", .table = TABLE_A AT(100) READER("2"), .revision = 100,
         .base = A READER("2"), .file = A MISLEADING("2"), .result = A READER("2")},
        {"a rotated misleading line", .table = TABLE_A AT(100) READER("2"), .revision = 100,
         .base = A READER("2"), .file = A MISLEADING("7"), .result = A READER("7")},
        {"a misleading line of a lost table", .table = EMPTY_TABLE, .revision = 100,
         .base = A READER("2"), .file = A MISLEADING("2"), .result = A READER("2")},
        {"a deleted list of policies", .table = TABLE_A AT(100) READER("2"), .revision = 100,
         .base = A READER("2"), .file = A "b 2 download #+iam\n", .result = A READER("2"),
         .refused = "'b'"},
        {"a user's override", .table = TABLE_A AT(50) POLICY("readwrite") AT(50) WRITER,
         .revision = 100, .base = A POLICY("readwrite") WRITER, .file = A WRITER,
         .result = A POLICY("readwrite") WRITER, .refused = "'policy#readwrite'"},
        {"a full table", .table = TABLE_A_B, .is_full = true, .revision = 100, .base = A B,
         .file = "a 1 write\nb 7 read\n" C, .result = A "b 7 read\n"},
        {"an old sign-in secret", .table = TABLE_A AT(100) SIGN_IN("2"), .revision = 100, .base = A,
         .file = A SIGN_IN("1"), .result = A SIGN_IN("2")},
        {"a policy that hides a built-in one", .table = TABLE_A AT(50) POLICY("readonly"),
         .revision = 100, .base = A POLICY("readonly"), .file = A, .result = A POLICY("readonly"),
         .refused = "'policy#readonly'"},
    };

    let_sessions_use_readonly_writeonly_and_team();
    FOR_EACH (row, rows)
        check_merge(row, SOURCE_MIRROR);
}

TEST(no_edit_shortens_a_root_password_that_protects_the_key)
{
#define STRONG    ROOT("sixteen-letters-")
#define OF_STRONG .table = TABLE_A AT(100) STRONG, .revision = 100, .base = A STRONG
    static const struct merge_row rows[] = {
        {"a short password", OF_STRONG, .needs_strong_root = true,
         .file = A C ROOT("fifteen-letters"), .result = A STRONG C, .refused = "'root'"},
        {"a short password without the mark", OF_STRONG, .needs_strong_root = true,
         .file = A "root 5 admin\n", .result = A STRONG, .refused = "'root'"},
        {"a short password under another name", OF_STRONG, .needs_strong_root = true,
         .file = A "new 5 admin #root-user\n", .result = A STRONG, .refused = "'new'"},
        {"another long password", OF_STRONG, .needs_strong_root = true,
         .file = A ROOT("sixteen-others--"), .result = A ROOT("sixteen-others--")},
        {"an outdated mirror with a former password", .table = TABLE_A AT(100) STRONG,
         .revision = 90, .base = A ROOT("5"), .needs_strong_root = true, .file = A ROOT("5"),
         .result = A STRONG},
        {"a store without a key", OF_STRONG, .file = A ROOT("5"), .result = A ROOT("5")},
    };

    FOR_EACH (row, rows)
        check_merge(row, SOURCE_MIRROR);
}

TEST(the_revision_line_decides_how_far_a_mirror_is_trusted)
{
    static const struct merge_row rows[] = {
        {"no base, but the current revision", .table = TABLE_A, .revision = 100, .file = C,
         .result = C},
        {"no base, but an earlier revision", .table = TABLE_A_B, .revision = 50, .file = C,
         .result = B C},
        {"no base, and a rotation", .table = TABLE_A_B, .revision = 100, .file = A "b 7 read\n",
         .result = A "b 7 read\n", .revokes = B},
        {"no base, and an unknown revision", .table = TABLE_A_B, .revision = 70, .file = C,
         .result = A B, .refused = "'c', 'a'"},
        {"the oldest revision line counts", .table = TABLE_A_B, .revision = 100,
         .file = A "#revision=50\n", .result = A B},
        {"a revision line inside a comment", .table = TABLE_A_B, .file = A "# #revision=100\n",
         .result = A B},
        {"a mistyped revision line", .table = TABLE_A_B,
         .file = A "b 2 admin\n # Revision = 50 1 2 3\n", .result = A B, .refused = "'b'"},
        {"a mistyped revision line beside a new one", .table = TABLE_A_B, .revision = 100,
         .file = A "# revision=50 1 2 3\n", .result = A},
        {"a comment about a revision", .table = TABLE_A_B, .file = C "# Revision = 70\n",
         .result = A B C},
        {"a lost table", .table = TABLE_A_B, .revision = 40, .base = "a 9 read\n" C,
         .file = "a 9 read\n" C, .result = A B C},
        {"a table with the revision line's revision was not lost", .table = TABLE_A_B,
         .revision = 50, .base = A C, .file = A C, .result = A B, .refused = "'c'"},
        {"a table with a horizon was not lost", .table = HEADER(100, 45) AT(50) A, .revision = 40,
         .base = C, .file = C, .result = A},
        {"a doubtful table and a newer mirror", .table = TABLE_A_B AT(100) SIGN_IN("1"),
         .is_doubtful = true, .revision = 101, .base = A C, .file = A C, .result = A C},
        {"a doubtful table and a mirror of its age", .table = TABLE_A_B AT(100) SIGN_IN("1"),
         .is_doubtful = true, .revision = 100, .base = A, .file = A, .result = A SIGN_IN("1")},
        {"a doubtful table and an older mirror", .table = TABLE_A AT(100) "b\n",
         .is_doubtful = true, .revision = 50, .base = A B, .file = A B, .result = A},
        {"a provisional table", .table = HEADER(100, 99) AT(100) B, .revision = 200, .base = A,
         .file = A, .result = A},
        {"a provisional table that is full", .table = HEADER(100, 99) AT(100) B, .is_full = true,
         .revision = 200, .base = A, .file = A, .result = B},
        {"no revision line removes nothing", .table = TABLE_A IMPORTED B, .file = A, .result = A B},
        {"no revision line, and a new root key", .table = TABLE_A AT(50) ROOT("5"),
         .file = ROOT("6"), .result = A ROOT("6"), .revokes = ROOT("5")},
        {"only 'admin' gains the keys permission", .table = EMPTY_TABLE, .file = "boss 1 admin\n",
         .result = "boss 1 admin\n"},
        {"a limited 'admin' does not gain it", .table = EMPTY_TABLE, .file = "admin 1 admin /a/\n",
         .result = "admin 1 admin /a/\n"},
        {"an 'admin' who only writes does not gain it", .table = EMPTY_TABLE,
         .file = "admin 1 read,write\n", .result = "admin 1 read,write\n"},
        {"a later 'admin' does not gain it", .table = TABLE_A, .file = "admin 1 admin\n",
         .result = A "admin 1 admin\n"},
    };

    let_sessions_use_readonly_writeonly_and_team();
    FOR_EACH (row, rows)
        check_merge(row, SOURCE_MIRROR);
}

/* An imported file is never written, and the lines that differ from its last import count. */
TEST(an_imported_file_applies_its_changes_unless_they_are_unsafe)
{
    static const struct merge_row rows[] = {
        {"'admin' gains nothing", .table = EMPTY_TABLE, .file = "admin 1 admin\n",
         .result = "admin 1 admin\n"},
        {"a revision line means nothing", .table = TABLE_A_B, .revision = 100, .base = A B,
         .file = A, .result = A B},
        {"an empty file", .table = TABLE_A IMPORTED B, .file = "# nobody\n", .result = A B},
        {"a removed parent", .table = TABLE_A IMPORTED B AT(50) CHILD_OF_B, .file = A, .result = A},
        {"a revoked secret key", .table = TABLE_A, .revoked = B, .file = A B, .result = A,
         .refused = "'b'"},
        {"a secret key that the store has revived", .table = TABLE_A_B, .revoked = B,
         .file = "b 2 write\n", .result = A "b 2 write\n"},
        {"'anonymous' has no secret key to revoke", .table = TABLE_A, .revoked = "anonymous -",
         .file = "anonymous - read\n", .result = A "anonymous - read\n"},
        {"policies that sessions rely on",
         .table = TABLE_A IMPORTED POLICY("readonly") IMPORTED POLICY("writeonly"), .file = A,
         .result = A POLICY("readonly") POLICY("writeonly"),
         .refused = "'policy#readonly', 'policy#writeonly'"},
        {"a user's override", .table = TABLE_A IMPORTED POLICY("readwrite") IMPORTED WRITER,
         .file = A WRITER, .result = A POLICY("readwrite") WRITER, .refused = "'policy#readwrite'"},
        {"an override and its last user",
         .table = TABLE_A IMPORTED POLICY("readwrite") IMPORTED WRITER, .file = A, .result = A},
        {"a policy after a prefix", .table = TABLE_A IMPORTED LIMITED("2"),
         .file = A MISLEADING("7"), .result = A LIMITED("7"), .refused = "'b'"},
        {"an unchanged misleading line", .table = TABLE_A IMPORTED READER("2"),
         .file = A MISLEADING("2"), .result = A READER("2")},
        {"a short root password under another name", .table = TABLE_A IMPORTED STRONG,
         .needs_strong_root = true, .file = A "new 5 admin #root-user\n", .result = A STRONG,
         .refused = "'new'"},
        {"a short root password, and a removed access key that the file drops",
         .table = TABLE_A IMPORTED "b\n" IMPORTED STRONG, .needs_strong_root = true,
         .file = A ROOT("5"), .result = A STRONG, .refused = "'root'"},
        {"other policies", .table = TABLE_A IMPORTED POLICY("team") IMPORTED POLICY("readwrite"),
         .file = A, .result = A},
    };

    let_sessions_use_readonly_writeonly_and_team();
    FOR_EACH (row, rows)
        check_merge(row, SOURCE_IMPORT);
}

/* The accounts of a separate file exist in addition to the stored ones. */
TEST(a_separate_file_hides_stored_accounts_but_not_the_sign_in_secret)
{
    static const struct merge_row rows[] = {
        {"an account", .table = TABLE_A_B, .file = "b 7 write\n" C, .result = A "b 7 write\n" C},
        {"the sign-in secret", .table = TABLE_A AT(50) SIGN_IN("2"), .file = A SIGN_IN("1"),
         .result = A SIGN_IN("2")},
    };

    let_sessions_use_readonly_writeonly_and_team();
    FOR_EACH (row, rows)
        check_merge(row, SOURCE_SEPARATE);
}

/* An ordinary commit never chooses the horizon plus 1 as its revision, even if the clock shows
 * 101. */
TEST(only_a_mirror_leaves_a_table_provisional)
{
    static const uint64_t times_ms[] = {0, 100, 101, 102};
    FOR_EACH (now_ms, times_ms) {
        ck_assert(account_table_parse(&store, HEADER(100, 100)));

        set_account(&store, "a", "a 1 read", *now_ms);

        ck_assert_uint_gt(store.revision, 100);
        ck_assert(!account_table_is_provisional(&store));
        ck_assert_uint_eq(store.horizon, 100);
        reset();
    }
}

int main(void)
{
    return run_tests_with_fixture(NULL, reset);
}
