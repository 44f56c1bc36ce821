/*
 * A crowded table of accounts drops its old service accounts, and does not grow with its age.
 *
 * An account is a line "ACCESS-KEY SECRET PERMISSIONS [PREFIX...]". A service account is an account
 * with a `parent`. A table is crowded at 80% of its size limit, and then drops the service accounts
 * that expired more than 30 days ago. A mirror is a credentials file that holds a copy of the
 * stored accounts, and an imported file is one that larder only reads.
 */
#include <stdio.h>
#include <string.h>

#include "common/access/accounts/account_merge.h"
#include "common/access/accounts/account_space.h"
#include "common/access/accounts/revision_line.h"
#include "tests/unit/rows.h"

/* EXPIRY_MS and EXPIRY are the same time. DETAILS precedes details such as a parent, and its expiry
 * in 1970 only makes earlier releases refuse the access key. */
#define DAY_MS    UINT64_C(86400000)
#define EXPIRY_MS UINT64_C(1893456000000)
#define EXPIRY    "expires=2030-01-01T00:00:00Z"
#define DETAILS   " download,expires=1970-01-01T00:00:01Z /admin/policy #+iam "
#define ADMIN     "admin 1 admin #+keys"
#define JOB       "job 2" DETAILS EXPIRY " parent=admin"

static struct account_table table;
static struct buf stored_form;   /* The stored form from the last commit. */
static struct buf removed_names; /* The names that account_space_reclaim() has removed. */

/* Passes the table through its stored form. */
static void commit(void)
{
    buf_clear(&stored_form);
    account_table_commit(&table, 0, &stored_form);
    account_table_free(&table);
    ck_assert(account_table_parse(&table, stored_form.data));
}

static void reset(void)
{
    account_table_free(&table);
    buf_free(&stored_form);
    buf_free(&removed_names);
}

#define DAYS_AFTER_EXPIRY(days) (EXPIRY_MS + (days) * DAY_MS)

TEST(only_old_service_accounts_leave_a_crowded_table)
{
    enum { CROWDED = 10, SPACIOUS = 1000 }; /* Size limits in bytes. */
    static const struct {
        const char *name, *line;
        size_t limit;
        uint64_t now_ms;
        bool is_uncommitted, is_removed;
    } rows[] = {
        {"expired for more than 30 days", JOB, CROWDED, DAYS_AFTER_EXPIRY(30) + 1,
         .is_removed = true},
        {"expired for exactly 30 days", JOB, CROWDED, DAYS_AFTER_EXPIRY(30), .is_removed = false},
        {"not expired", JOB, CROWDED, .now_ms = 0, .is_removed = false},
        {"a spacious table", JOB, SPACIOUS, DAYS_AFTER_EXPIRY(99), .is_removed = false},
        {"changed since the last commit", JOB, CROWDED, DAYS_AFTER_EXPIRY(99),
         .is_uncommitted = true, .is_removed = false},
        {"no expiry", "job 2" DETAILS "parent=admin", CROWDED, EXPIRY_MS, .is_removed = false},
        {"a user with policies", "job 2" DETAILS EXPIRY " policies=a", CROWDED,
         DAYS_AFTER_EXPIRY(99), .is_removed = false},
        {"a plain access key", "job 2 read," EXPIRY, CROWDED, DAYS_AFTER_EXPIRY(99),
         .is_removed = false},
    };

    FOR_EACH (row, rows) {
        account_table_set(&table, "admin", ADMIN);
        account_table_set(&table, "job", row->line);
        if (!row->is_uncommitted)
            commit();

        account_space_reclaim(&table, row->limit, row->now_ms, &removed_names);

        bool is_removed = account_table_line(&table, "job") == NULL;
        ck_row(is_removed == row->is_removed);
        ck_assert_str_eq(buf_text(&removed_names), is_removed ? "job " : "");
        reset();
    }
}

TEST(no_old_file_brings_back_a_dropped_service_account)
{
    static const struct {
        const char *name;
        enum account_source source;
        bool has_revision_line;
    } rows[] = {
        {"a mirror", SOURCE_MIRROR, .has_revision_line = true},
        {"a mirror without its revision", SOURCE_MIRROR, .has_revision_line = false},
        {"an imported file", SOURCE_IMPORT, .has_revision_line = false},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF file = {};
        buf_adds(&file, ADMIN "\n" JOB "\n");
        SCOPED_BUF why = {};
        ck_row(account_merge(&table, &file, row->source, &why) == ST_OK);
        commit();
        if (row->has_revision_line)
            ck_assert(revision_line_add(&file, table.revision, &table));

        const size_t tiny_limit = 1;
        account_space_reclaim(&table, tiny_limit, DAYS_AFTER_EXPIRY(99), &removed_names);
        ck_assert_str_eq(buf_text(&removed_names), "job ");
        commit();

        ck_row(account_merge(&table, &file, row->source, &why) == ST_OK);
        ck_row(account_table_line(&table, "job") == NULL);
        ck_row(table.refused.len == 0);
        reset();
    }
}

/* Adds and removes 100 access keys in one commit. The numbers in their names have three digits. */
static void add_and_remove_100_access_keys(unsigned batch)
{
    for (unsigned i = 0; i < 100; i++) {
        char name[32];
        (void)snprintf(name, sizeof name, "key-%u-%u", 100 + batch, 100 + i);
        char line[64];
        (void)snprintf(line, sizeof line, "%s secret read", name);
        account_table_set(&table, name, line);
        account_table_set(&table, name, NULL);
    }
    commit();
}

/* The test adds and removes 6,000 access keys, but a table remembers only 2,000 removals. */
TEST(removals_do_not_make_the_table_grow_without_limit)
{
    enum { BATCHES = 60 };
    account_table_set(&table, "admin", ADMIN);

    size_t size_halfway = 0;
    for (unsigned batch = 0; batch < BATCHES; batch++) {
        add_and_remove_100_access_keys(batch);
        if (batch == BATCHES / 2)
            size_halfway = stored_form.len;
    }

    /* The table has nearly stopped growing, and removals do not count as used space. */
    ck_assert_uint_le(stored_form.len, size_halfway + size_halfway / 10);
    const size_t limit = 10000;
    ck_assert_uint_eq(account_space_percent(&table, limit), 0);
    reset();
}

/* The demand is the space that the accounts would take if all were enabled, and each secret key had
 * at least 40 characters. A change that does not raise the demand may exceed the size limit. */
TEST(no_revocation_raises_the_demand)
{
    static const struct {
        const char *name, *before, *after;
        bool raises;
    } rows[] = {
        {"a rotation", "a 1 read", "a 0123456789abcdef0123456789abcdef read", .raises = false},
        {"disabling", "a 1 read", "a 1 read,expires=1970-01-01T00:00:01Z #+iam status=disabled",
         .raises = false},
        {"a removal", "a 1 read", NULL, .raises = false},
        {"a long secret key", "a 1 read", "a 0123456789abcdef0123456789abcdef012345678 read",
         .raises = true},
        {"another prefix", "a 1 read /a/", "a 1 read /a/ /b/", .raises = true},
        {"a new access key", NULL, "a 1" DETAILS "policies= status=disabled", .raises = true},
    };

    FOR_EACH (row, rows) {
        account_table_set(&table, "a", row->before);
        size_t before = account_space_demand(&table);
        account_table_set(&table, "a", row->after);
        size_t after = account_space_demand(&table);
        ck_row((after > before) == row->raises);
        reset();
    }
}

int main(void)
{
    return run_tests();
}
