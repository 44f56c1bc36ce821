/* Which differences in tags and ACLs keep an old disk from being erased. They are header lines in a
 * sidecar, which is an internal object that overrides these properties of another object. */
#include "common/format/objects/properties.h"
#include "common/format/objects/tags.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"
#include "tools/larder/recovery/old_sidecar.h"

#define TAGS(text) PROPERTY_TAGS ": " text "\n"
#define ACL(text)  PROPERTY_ACL ": " text "\n"

START_TEST(missing_tags_or_another_acl_keep_the_disk)
{
    static const struct row {
        const char *name;
        const char *ours, *theirs; /* The lines in the store, and those on the old disk. */
        bool lacks;                /* The store lacks the old disk's tags, or has another ACL. */
    } rows[] = {
        {"another order", TAGS("t=a") ACL("ann"), ACL("ann") TAGS("t=a"), false},
        {"no tags", "", TAGS("t=a"), true},
        {"other tags", TAGS("t=b"), TAGS("t=a"), true},
        {"a longer value", TAGS("t=ab"), TAGS("t=a"), true},
        {"the store has lost the tags", TAGS(TAGS_LOST), TAGS("t=a"), true},
        {"the old disk had lost the tags", TAGS("t=a"), TAGS(TAGS_LOST), false},
        {"only the store has tags", TAGS("t=a"), "", false},
        {"no ACL", "", ACL("ann"), true},
        {"another ACL", ACL("bob"), ACL("ann"), true},
        {"a revoked ACL has returned", ACL("ann"), "", true},
    };

    FOR_EACH (row, rows)
        ck_assert_msg(old_sidecar_lacks_access(row->ours, row->theirs) == row->lacks, "%s",
                      row->name);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {missing_tags_or_another_acl_keep_the_disk, NULL};
    Suite *suite = suite_create("tool/old_sidecar");
    (void)suite_case(suite, "rules", tests);
    return suite_run(suite);
}
