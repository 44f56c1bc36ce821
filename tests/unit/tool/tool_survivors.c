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

#define DOWN              {.has_seat = true, .responds = false}
#define UP_WITHOUT_QUORUM {.has_seat = true, .responds = true, .has_index = true}
#define UP_WITHOUT_INDEX  {.has_seat = true, .responds = true}
#define UP_WITH_LEADER  {.has_seat = true, .responds = true, .has_index = true, .has_leader = true}
#define UP_WITHOUT_SEAT {.responds = true, .has_index = true}
/* Its master runs without a cluster. */
#define SOLE_MASTER {.responds = true, .has_index = true, .is_sole = true}

enum { MACHINES_MAX = 4 };

/* The first machine runs the command. */
static const struct row {
    const char *name;
    struct survivor machines[MACHINES_MAX];
    enum survivors_verdict verdict;
} rows[] = {
    {"two are down", {UP_WITHOUT_QUORUM, DOWN, DOWN}, SURVIVORS_NEED_TAKEOVER},
    {"two have only just failed", {UP_WITH_LEADER, DOWN, DOWN}, SURVIVORS_NEED_TAKEOVER},
    {"all are stopped", {DOWN, DOWN, DOWN}, SURVIVORS_NEED_TAKEOVER},
    {"a fourth is left too",
     {UP_WITHOUT_QUORUM, DOWN, DOWN, UP_WITHOUT_SEAT},
     SURVIVORS_NEED_TAKEOVER},
    {"the others have lost their indexes",
     {DOWN, UP_WITHOUT_INDEX, UP_WITHOUT_INDEX},
     SURVIVORS_NEED_TAKEOVER},
    {"one is down", {UP_WITH_LEADER, UP_WITHOUT_INDEX, DOWN}, SURVIVORS_SERVE},
    {"the others have a quorum",
     {UP_WITHOUT_QUORUM, UP_WITH_LEADER, UP_WITH_LEADER},
     SURVIVORS_SERVE},
    {"another has taken over", {UP_WITHOUT_QUORUM, SOLE_MASTER, DOWN}, SURVIVORS_SERVE},
    {"this machine would complete a quorum", {DOWN, UP_WITHOUT_QUORUM, DOWN}, SURVIVORS_NEED_START},
};

TEST(a_takeover_is_needed_only_if_the_survivors_cannot_serve)
{
    FOR_EACH (row, rows) {
        struct survivor machines[MACHINES_MAX];
        memcpy(machines, row->machines, sizeof machines);
        machines[0].is_self = true;

        const struct survivor *witness = NULL;
        enum survivors_verdict verdict = survivors_judge(machines, MACHINES_MAX, &witness);

        ck_row(verdict == row->verdict);
        if (verdict == SURVIVORS_NEED_TAKEOVER)
            ck_row(witness == NULL);
        else
            ck_row(witness != NULL);
    }
}

int main(void)
{
    return run_tests();
}
