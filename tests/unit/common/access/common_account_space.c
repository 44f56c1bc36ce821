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
static struct buf text, names;

/* Passes the table through its stored form, which stays in `text`. */
static void commit(void)
{
    buf_clear(&text);
    account_table_commit(&table, 0, &text);
    account_table_free(&table);
    ck_assert(buf_ok(&text) && account_table_parse(&table, text.data));
}

static void clear(void)
{
    account_table_free(&table);
    buf_free(&text);
    buf_free(&names);
}

START_TEST(only_old_service_accounts_leave_a_crowded_table)
{
    enum { CROWDED = 10, SPACIOUS = 1000 }; /* Size limits in bytes. */
    static const struct {
        const char *line;
        size_t limit;
        uint64_t now_ms;
        bool is_new, is_removed;
    } cases[] = {
        {JOB, CROWDED, EXPIRY_MS + 30 * DAY_MS + 1, false, true},
        {JOB, CROWDED, EXPIRY_MS + 30 * DAY_MS, false, false},
        {JOB, CROWDED, 0, false, false},
        {JOB, SPACIOUS, EXPIRY_MS + 99 * DAY_MS, false, false},
        /* The account has changed since the last commit. */
        {JOB, CROWDED, EXPIRY_MS + 99 * DAY_MS, true, false},
        /* The account never expires. */
        {"job 2" DETAILS "parent=admin", CROWDED, EXPIRY_MS, false, false},
        /* These two accounts have no parent, so they are no service accounts. */
        {"job 2" DETAILS EXPIRY " policies=a", CROWDED, EXPIRY_MS + 99 * DAY_MS, false, false},
        {"job 2 read," EXPIRY, CROWDED, EXPIRY_MS + 99 * DAY_MS, false, false},
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        account_table_set(&table, "admin", ADMIN);
        account_table_set(&table, "job", cases[i].line);
        if (!cases[i].is_new)
            commit();

        account_space_reclaim(&table, cases[i].limit, cases[i].now_ms, &names);
        ck_assert_msg(!account_table_line(&table, "job") == cases[i].is_removed, "case %zu", i);
        ck_assert_str_eq(buf_text(&names), cases[i].is_removed ? "job " : "");
        clear();
    }
}
END_TEST

START_TEST(no_old_file_brings_them_back)
{
    static const struct {
        enum account_source source;
        bool has_revision_line;
    } cases[] = {{SOURCE_MIRROR, true}, {SOURCE_MIRROR, false}, {SOURCE_IMPORT, false}};

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        SCOPED_BUF file = BUF_INIT, why = BUF_INIT;
        buf_adds(&file, ADMIN "\n" JOB "\n");
        ck_assert(!account_merge(&table, &file, cases[i].source, &why));
        commit();
        if (cases[i].has_revision_line)
            revision_line_add(&file, table.revision, &table);

        account_space_reclaim(&table, 1, EXPIRY_MS + 99 * DAY_MS, &names);
        ck_assert_str_eq(buf_text(&names), "job ");
        commit();

        ck_assert(!account_merge(&table, &file, cases[i].source, &why));
        ck_assert_msg(!account_table_line(&table, "job") && !table.refused.len, "case %zu", i);
        clear();
    }
}
END_TEST

/* The test adds and removes 6,000 access keys, but a table remembers only 2,000 removals. */
START_TEST(removals_are_bounded)
{
    char name[32], line[64];
    size_t halfway = 0;
    account_table_set(&table, "admin", ADMIN);

    for (unsigned round = 100; round < 160; round++) {
        for (unsigned i = 100; i < 200; i++) {
            (void)snprintf(name, sizeof name, "key-%u-%u", round, i);
            (void)snprintf(line, sizeof line, "%s secret read", name);
            account_table_set(&table, name, line);
            account_table_set(&table, name, NULL);
        }
        commit();
        if (round == 130)
            halfway = text.len;
    }

    /* The table has nearly stopped growing, and removals do not count as used space. */
    ck_assert_uint_le(text.len, halfway + halfway / 10);
    ck_assert_uint_eq(account_space_percent(&table, 10000), 0);
    clear();
}
END_TEST

/* The demand is the space that the accounts would take if all were enabled, and each secret key had
 * at least 40 characters. A change that does not raise the demand may exceed the size limit. */
START_TEST(no_revocation_raises_the_demand)
{
    static const struct {
        const char *name, *before, *after;
        bool raises;
    } rows[] = {
        {"a rotation", "a 1 read", "a 0123456789abcdef0123456789abcdef read", false},
        {"disabling", "a 1 read", "a 1 read,expires=1970-01-01T00:00:01Z #+iam status=disabled",
         false},
        {"a removal", "a 1 read", NULL, false},
        {"a long secret key", "a 1 read", "a 0123456789abcdef0123456789abcdef012345678 read", true},
        {"another prefix", "a 1 read /a/", "a 1 read /a/ /b/", true},
        {"a new access key", NULL, "a 1" DETAILS "policies= status=disabled", true},
    };

    FOR_EACH (row, rows) {
        account_table_set(&table, "a", row->before);
        size_t before = account_space_demand(&table);
        account_table_set(&table, "a", row->after);
        ck_row((account_space_demand(&table) > before) == row->raises);
        clear();
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {only_old_service_accounts_leave_a_crowded_table,
                                  no_old_file_brings_them_back, removals_are_bounded,
                                  no_revocation_raises_the_demand, NULL};
    Suite *suite = suite_create("account_space");
    suite_case(suite, "account_space", tests);
    return suite_run(suite);
}
