/* Which differences in tags and ACLs keep an old disk from being erased. They are header lines in a
 * sidecar, which is an internal object that overrides these properties of another object. */
#include "common/format/objects/properties.h"
#include "common/format/objects/tags.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"
#include "tools/larder/recovery/old_sidecar.h"

#define TAGS(text) PROPERTY_TAGS ": " text "\n"
#define ACL(text)  PROPERTY_ACL ": " text "\n"

TEST(missing_tags_or_another_acl_keep_the_disk)
{
    static const struct row {
        const char *name;
        const char *in_store, *on_old_disk; /* The header lines. */
        bool keeps_disk; /* The store lacks the old disk's tags, or has another ACL. */
    } rows[] = {
        {.name = "another order",
         .in_store = TAGS("t=a") ACL("ann"),
         .on_old_disk = ACL("ann") TAGS("t=a"),
         .keeps_disk = false},
        {.name = "no tags", .in_store = "", .on_old_disk = TAGS("t=a"), .keeps_disk = true},
        {.name = "other tags",
         .in_store = TAGS("t=b"),
         .on_old_disk = TAGS("t=a"),
         .keeps_disk = true},
        {.name = "a longer value",
         .in_store = TAGS("t=ab"),
         .on_old_disk = TAGS("t=a"),
         .keeps_disk = true},
        {.name = "the store has lost the tags",
         .in_store = TAGS(TAGS_LOST),
         .on_old_disk = TAGS("t=a"),
         .keeps_disk = true},
        {.name = "the old disk had lost the tags",
         .in_store = TAGS("t=a"),
         .on_old_disk = TAGS(TAGS_LOST),
         .keeps_disk = false},
        {.name = "only the store has tags",
         .in_store = TAGS("t=a"),
         .on_old_disk = "",
         .keeps_disk = false},
        {.name = "no ACL", .in_store = "", .on_old_disk = ACL("ann"), .keeps_disk = true},
        {.name = "another ACL",
         .in_store = ACL("bob"),
         .on_old_disk = ACL("ann"),
         .keeps_disk = true},
        {.name = "a revoked ACL has returned",
         .in_store = ACL("ann"),
         .on_old_disk = "",
         .keeps_disk = true},
    };

    FOR_EACH (row, rows)
        ck_row(old_sidecar_lacks_access(row->in_store, row->on_old_disk) == row->keeps_disk);
}

int main(void)
{
    return run_tests();
}
