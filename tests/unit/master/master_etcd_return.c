/*
 * When the leader tests whether its commits can return to this machine's member of etcd.
 *
 * After its own member has failed, the leader commits through another machine. It *tests* its own
 * member after a pause of 10 seconds. Each test doubles the pause, up to 640 seconds. The pause
 * returns to 10 seconds if the member is in use 640 seconds after its last test.
 */
#include "master/cluster/etcd_return.h"

#include "tests/unit/suite.h"

/* Each case lists commits: the time in seconds, the member's state, and whether a test is due. */
static const struct commit {
    unsigned seconds;
    enum own_member member;
    bool is_due;
} cases[][8] = {
    /* A member that is in use needs no test. */
    {{100, OWN_IN_USE, false}, {5000, OWN_IN_USE, false}},
    /* The pause begins with the last commit that used the member. */
    {{100, OWN_IN_USE, false}, {109, OWN_HEALTHY, false}, {110, OWN_HEALTHY, true}},
    /* A sick member is never tested, and the pause begins when it has recovered. */
    {{100, OWN_SICK, false},
     {5000, OWN_SICK, false},
     {5009, OWN_HEALTHY, false},
     {5010, OWN_HEALTHY, true}},
    /* A probe in progress delays the test, but does not restart the pause. */
    {{100, OWN_IN_USE, false}, {110, OWN_PROBED, false}, {111, OWN_HEALTHY, true}},
    /* A member that fails its tests is tested less and less often. */
    {{100, OWN_HEALTHY, true},
     {119, OWN_HEALTHY, false},
     {120, OWN_HEALTHY, true},
     {159, OWN_HEALTHY, false},
     {160, OWN_HEALTHY, true}},
    /* So is a member that passes its test, and fails a commit soon afterwards. */
    {{100, OWN_HEALTHY, true},
     {700, OWN_IN_USE, false},
     {719, OWN_HEALTHY, false},
     {720, OWN_HEALTHY, true}},
    /* A member that has worked for long gets the short pause again. */
    {{100, OWN_HEALTHY, true},
     {120, OWN_HEALTHY, true},
     {760, OWN_IN_USE, false},
     {770, OWN_HEALTHY, true}},
};

START_TEST(a_test_is_due_after_a_pause)
{
    struct etcd_return state = {0};
    for (const struct commit *commit = cases[_i]; commit->seconds; commit++)
        ck_assert_msg(etcd_return_is_due(&state, commit->member, commit->seconds * 1000ULL) ==
                          commit->is_due,
                      "case %d is wrong after %u seconds", _i, commit->seconds);
}
END_TEST

/* However many tests fail, the next one is due after 640 seconds. */
START_TEST(the_pause_has_a_limit)
{
    struct etcd_return state = {0};
    for (uint64_t i = 1; i < 100; i++)
        ck_assert(etcd_return_is_due(&state, OWN_HEALTHY, i * 640000));
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {the_pause_has_a_limit, NULL};
    Suite *suite = suite_create("master_etcd_return");
    TCase *rule = suite_case(suite, "rule", tests);
    tcase_add_loop_test(rule, a_test_is_due_after_a_pause, 0, sizeof cases / sizeof *cases);
    return suite_run(suite);
}
