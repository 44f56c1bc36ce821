/*
 * The rule by which `larder rebuild` and `larder restore` suspect a separate store.
 *
 * A master claims every disk that it reaches for its epoch, which is one run of that master. A
 * volume in another epoch than the index's disk was therefore either down, or used by another
 * master. The command runs on the host "a".
 */
#include "tests/unit/suite.h"
#include "tools/larder/commands/machine/new_index_plan.h"

/* clang-format off */
#define OWNER(epoch_id, by) {.store = "store", .epoch.id = "" epoch_id, .master = "" by}
/* clang-format on */

START_TEST(only_another_master_suggests_a_separate_store)
{
    static const struct {
        const char *name;
        struct owner home, other; /* The owners of the index's disk and of another volume. */
        bool expected;
    } cases[] = {
        {"one master", OWNER("1", "a:3000"), OWNER("1", "a:3000"), false},
        {"a former leader of all disks", OWNER("1", "b:3000"), OWNER("1", "b:3000"), false},
        {"down at a restart", OWNER("2", "a:3000"), OWNER("1", "a:3000"), false},
        {"another master", OWNER("2", "a:3000"), OWNER("3", "b:3000"), true},
        {"an unknown master", OWNER("2", "a:3000"), OWNER("3", OWNER_RELEASED), true},
        {"a new volume", OWNER("2", "a:3000"), {.store = ""}, false},
        {"a new disk for the index", {.store = ""}, OWNER("1", "b:3000"), false},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        ck_assert_msg(new_index_may_be_separate(&cases[i].home, &cases[i].other, "a") ==
                          cases[i].expected,
                      "%s", cases[i].name);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {only_another_master_suggests_a_separate_store, NULL};
    Suite *suite = suite_create("new_index");
    (void)suite_case(suite, "new_index", tests);
    return suite_run(suite);
}
