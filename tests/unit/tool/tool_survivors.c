/*
 * The rule that says whether a store needs a takeover.
 *
 * In a takeover, one surviving machine becomes the only master. A machine has a seat if it runs one
 * of the three members of etcd, and two of those form a quorum. Each macro describes a machine. If
 * no takeover is needed, the witness is a machine that shows why.
 */
#include <string.h>

#include "tests/unit/rows.h"
#include "tests/unit/suite.h"
#include "tools/larder/commands/machine/survivors.h"

#define DOWN                                                                                       \
    {                                                                                              \
        .has_seat = true                                                                           \
    }
#define NO_QUORUM                                                                                  \
    {                                                                                              \
        .has_seat = true, .responds = true, .has_index = true                                      \
    }
#define NO_INDEX                                                                                   \
    {                                                                                              \
        .has_seat = true, .responds = true                                                         \
    }
/* The machine has a quorum, and knows a leader. */
#define LED                                                                                        \
    {                                                                                              \
        .has_seat = true, .responds = true, .has_index = true, .has_leader = true                  \
    }
/* Its master runs without a cluster. */
#define SOLE                                                                                       \
    {                                                                                              \
        .responds = true, .has_index = true, .is_sole = true                                       \
    }
/* The machine runs, but has no seat. */
#define FOURTH                                                                                     \
    {                                                                                              \
        .responds = true, .has_index = true                                                        \
    }

/* The first machine runs the command. */
static const struct row {
    const char *name;
    struct survivor machines[4];
    enum survivors_verdict verdict;
} rows[] = {
    {"two are down", {NO_QUORUM, DOWN, DOWN}, SURVIVORS_NEED_TAKEOVER},
    {"two have only just failed", {LED, DOWN, DOWN}, SURVIVORS_NEED_TAKEOVER},
    {"all are stopped", {DOWN, DOWN, DOWN}, SURVIVORS_NEED_TAKEOVER},
    {"a fourth is left too", {NO_QUORUM, DOWN, DOWN, FOURTH}, SURVIVORS_NEED_TAKEOVER},
    {"the others have lost their indexes", {DOWN, NO_INDEX, NO_INDEX}, SURVIVORS_NEED_TAKEOVER},
    {"one is down", {LED, NO_INDEX, DOWN}, SURVIVORS_SERVE},
    {"the others have a quorum", {NO_QUORUM, LED, LED}, SURVIVORS_SERVE},
    {"another has taken over", {NO_QUORUM, SOLE, DOWN}, SURVIVORS_SERVE},
    {"this machine would complete a quorum", {DOWN, NO_QUORUM, DOWN}, SURVIVORS_NEED_START},
};

START_TEST(a_takeover_is_the_last_resort)
{
    FOR_EACH (row, rows) {
        struct survivor machines[4];
        const struct survivor *witness = NULL;
        memcpy(machines, row->machines, sizeof machines);
        machines[0].is_self = true;

        ck_row(survivors_judge(machines, 4, &witness) == row->verdict);
        ck_row((witness == NULL) == (row->verdict == SURVIVORS_NEED_TAKEOVER));
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_takeover_is_the_last_resort, NULL};
    Suite *suite = suite_create("survivors");
    (void)suite_case(suite, "survivors", tests);
    return suite_run(suite);
}
