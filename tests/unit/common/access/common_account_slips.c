/*
 * Lines that do not do what they seem to are found, and refused if they are new.
 *
 * An account is a line "ACCESS-KEY SECRET PERMISSIONS [PREFIX...]". Policies after "#+iam" replace
 * the permissions and prefixes. A line with both a prefix and policies is therefore misleading,
 * because the prefix limits nothing. A separate file is a credentials file whose accounts the store
 * does not keep.
 */
#include <string.h>

#include "common/access/accounts/account_merge.h"
#include "common/access/accounts/account_slips.h"
#include "tests/unit/rows.h"

#define MISLEADING "ann s read /photos/ #+iam policies=readonly\n"
#define WRITER     "ann s download #+iam policies=readwrite\n"
/* This line replaces the built-in policy "readwrite", which would apply again without it. */
#define OVERRIDE "policy#readwrite s download #+iam document={}\n"

TEST(an_edit_of_a_separate_file_must_not_add_a_misleading_line)
{
    static const struct {
        const char *name, *before, *after;
        bool is_accepted;
    } rows[] = {
        {"a new line", "", MISLEADING, .is_accepted = false},
        {"a policy after a prefix", "ann s read /photos/", MISLEADING, .is_accepted = false},
        {"another policy", WRITER, MISLEADING, .is_accepted = false},
        {"a service account", "", "job s read /photos/ #+iam parent=root", .is_accepted = false},
        {"a group", "", "policy#group#g s read /photos/ #+iam policies=readonly",
         .is_accepted = false},
        {"a deleted list of policies", WRITER, "ann s download #+iam", .is_accepted = false},
        {"an unchanged line", MISLEADING, MISLEADING "ben s read", .is_accepted = true},
        {"a rotation", MISLEADING, "ann new read /photos/ #+iam policies=readonly",
         .is_accepted = true},
        {"disabling", MISLEADING, "ann s read /a/ #+iam policies=readonly status=disabled",
         .is_accepted = true},
        {"the manual's form", "", "ann s download /admin/policy #+iam policies=readonly",
         .is_accepted = true},
        {"no prefix", "", WRITER, .is_accepted = true},
        {"an override in use", WRITER OVERRIDE, WRITER, .is_accepted = false},
        {"an override and its user", WRITER OVERRIDE, "", .is_accepted = true},
    };
    FOR_EACH (row, rows) {
        SCOPED_BUF before = {};
        buf_addf(&before, "root s keys\n%s", row->before);
        SCOPED_BUF after = {};
        buf_addf(&after, "root s keys\n%s", row->after);

        SCOPED_BUF why = {};
        bool is_accepted = account_slips_check_edit(&before, &after, &why);

        ck_row(is_accepted == row->is_accepted);
        bool has_reason = why.len > 0;
        ck_row(has_reason == !is_accepted);
    }
}

/* "#root-user" marks the root access key, and "#+keys" lets an admin manage access keys. With a
 * space, "# root-user" is an ordinary comment. */
TEST(a_limited_root_key_causes_a_warning)
{
    static const struct {
        const char *name, *line;
        bool warns;
    } rows[] = {
        {"no limit", "root s admin #+keys #root-user", .warns = false},
        {"a prefix that covers everything", "root s admin / #+keys #root-user", .warns = false},
        {"no keys permission", "root s admin #root-user", .warns = true},
        {"a prefix", "root s admin /photos/ #+keys #root-user", .warns = true},
        {"an expiry", "root s admin,expires=2030-01-01 #+keys #root-user", .warns = true},
        {"an ordinary comment", "ann s read # root-user", .warns = false},
    };

    FOR_EACH (row, rows) {
        bool warns = account_slips_root_warning(row->line) != NULL;
        ck_row(warns == row->warns);
    }
}

/* Release 1.6.0 imported the comment "# root-user" as the mark "#root-user". When the same file is
 * imported again, its line must not count as changed, because that would undo the later limit to
 * /photos/. */
TEST(a_guessed_root_mark_does_not_undo_later_limits)
{
    struct account_table table = {};
    SCOPED_BUF as_guessed = {};
    SCOPED_BUF file = {};
    SCOPED_BUF why = {};
    buf_adds(&as_guessed, "ann s read,write #root-user\n");
    buf_adds(&file, "ann s read,write # root-user\n");
    ck_assert(account_merge(&table, &as_guessed, SOURCE_IMPORT, &why) == ST_OK);
    account_table_set(&table, "ann", "ann s read /photos/ #root-user");

    ck_assert(account_merge(&table, &file, SOURCE_IMPORT, &why) == ST_OK);
    ck_assert(strstr(account_table_line(&table, "ann"), "read /photos/"));
    account_table_free(&table);
}

int main(void)
{
    return run_tests();
}
