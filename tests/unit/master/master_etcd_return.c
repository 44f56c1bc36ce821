/*
 * When the leader tests whether its commits can return to this machine's member of etcd.
 *
 * After its own member has failed, the leader commits through another machine. It *tests* its own
 * member after a pause of 10 seconds. Each test doubles the pause, up to 640 seconds. The pause
 * returns to 10 seconds if the member is in use 640 seconds after its last test.
 */
#include "master/cluster/etcd_return.h"

#include "tests/unit/suite.h"

/* Records a commit at this time, while the leader's own member is in this state. Returns whether
 * the leader should test the member now. */
static bool test_is_due_at(struct etcd_return *state, uint64_t seconds, enum own_member member)
{
    return etcd_return_is_due(state, member, seconds * 1000);
}

TEST(a_member_in_use_needs_no_test)
{
    struct etcd_return state = {};

    ck_assert(!test_is_due_at(&state, 100, OWN_IN_USE));
    ck_assert(!test_is_due_at(&state, 5000, OWN_IN_USE));
}

TEST(the_pause_begins_with_the_last_commit_through_the_member)
{
    struct etcd_return state = {};

    ck_assert(!test_is_due_at(&state, 100, OWN_IN_USE));
    ck_assert(!test_is_due_at(&state, 109, OWN_HEALTHY));
    ck_assert(test_is_due_at(&state, 110, OWN_HEALTHY));
}

TEST(the_pause_of_a_sick_member_begins_when_it_has_recovered)
{
    struct etcd_return state = {};

    ck_assert(!test_is_due_at(&state, 100, OWN_SICK));
    ck_assert(!test_is_due_at(&state, 5000, OWN_SICK));
    ck_assert(!test_is_due_at(&state, 5009, OWN_HEALTHY));
    ck_assert(test_is_due_at(&state, 5010, OWN_HEALTHY));
}

TEST(a_probe_in_progress_delays_the_test_but_does_not_restart_the_pause)
{
    struct etcd_return state = {};

    ck_assert(!test_is_due_at(&state, 100, OWN_IN_USE));
    ck_assert(!test_is_due_at(&state, 110, OWN_PROBED));
    ck_assert(test_is_due_at(&state, 111, OWN_HEALTHY));
}

TEST(each_failed_test_doubles_the_pause)
{
    struct etcd_return state = {};

    ck_assert(test_is_due_at(&state, 100, OWN_HEALTHY));
    ck_assert(!test_is_due_at(&state, 119, OWN_HEALTHY));
    ck_assert(test_is_due_at(&state, 120, OWN_HEALTHY));
    ck_assert(!test_is_due_at(&state, 159, OWN_HEALTHY));
    ck_assert(test_is_due_at(&state, 160, OWN_HEALTHY));
}

TEST(the_pause_stays_doubled_if_the_member_fails_soon_after_its_test)
{
    struct etcd_return state = {};

    ck_assert(test_is_due_at(&state, 100, OWN_HEALTHY));
    ck_assert(!test_is_due_at(&state, 700, OWN_IN_USE));
    ck_assert(!test_is_due_at(&state, 719, OWN_HEALTHY));
    ck_assert(test_is_due_at(&state, 720, OWN_HEALTHY));
}

TEST(a_member_that_has_worked_for_long_gets_the_short_pause_again)
{
    struct etcd_return state = {};

    ck_assert(test_is_due_at(&state, 100, OWN_HEALTHY));
    ck_assert(test_is_due_at(&state, 120, OWN_HEALTHY));
    ck_assert(!test_is_due_at(&state, 760, OWN_IN_USE));
    ck_assert(test_is_due_at(&state, 770, OWN_HEALTHY));
}

TEST(the_pause_never_exceeds_640_seconds)
{
    struct etcd_return state = {};

    for (uint64_t test = 1; test < 100; test++)
        ck_assert(test_is_due_at(&state, test * 640, OWN_HEALTHY));
}

int main(void)
{
    return run_tests();
}
