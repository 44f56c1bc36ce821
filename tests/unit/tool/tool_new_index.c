/*
 * The rule by which `larder rebuild` and `larder restore` suspect a separate store.
 *
 * A master claims every disk that it reaches for its epoch, which is one run of that master. A
 * volume in another epoch than the index's disk was therefore either down, or used by another
 * master. The command runs on the host "a".
 */
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"
#include "tools/larder/commands/machine/new_index_plan.h"

TEST(only_another_master_suggests_a_separate_store)
{
    static const struct {
        const char *name;
        struct owner index_disk, other_volume; /* A new disk has no store. */
        bool may_be_separate;
    } cases[] = {
        {.name = "one master",
         .index_disk = {.store = "store", .epoch.id = "1", .master = "a:3000"},
         .other_volume = {.store = "store", .epoch.id = "1", .master = "a:3000"},
         .may_be_separate = false},
        {.name = "a former leader of all disks",
         .index_disk = {.store = "store", .epoch.id = "1", .master = "b:3000"},
         .other_volume = {.store = "store", .epoch.id = "1", .master = "b:3000"},
         .may_be_separate = false},
        {.name = "down at a restart",
         .index_disk = {.store = "store", .epoch.id = "2", .master = "a:3000"},
         .other_volume = {.store = "store", .epoch.id = "1", .master = "a:3000"},
         .may_be_separate = false},
        {.name = "another master",
         .index_disk = {.store = "store", .epoch.id = "2", .master = "a:3000"},
         .other_volume = {.store = "store", .epoch.id = "3", .master = "b:3000"},
         .may_be_separate = true},
        {.name = "an unknown master",
         .index_disk = {.store = "store", .epoch.id = "2", .master = "a:3000"},
         .other_volume = {.store = "store", .epoch.id = "3", .master = OWNER_RELEASED},
         .may_be_separate = true},
        {.name = "a new volume",
         .index_disk = {.store = "store", .epoch.id = "2", .master = "a:3000"},
         .other_volume = {.store = ""},
         .may_be_separate = false},
        {.name = "a new disk for the index",
         .index_disk = {.store = ""},
         .other_volume = {.store = "store", .epoch.id = "1", .master = "b:3000"},
         .may_be_separate = false},
    };

    FOR_EACH (row, cases) {
        bool result = new_index_may_be_separate(&row->index_disk, &row->other_volume, "a");
        ck_row(result == row->may_be_separate);
    }
}

int main(void)
{
    return run_tests();
}
