/*
 * The index knows which keys may be suspect, so that reads of other keys can skip the work entry.
 *
 * A key is suspect if one of its replicas may be missing or corrupt. Its work entry, which is the
 * third argument of save(), then says so. `_i` chooses one of three such entries.
 */
#include "tests/unit/master/index/index_fixture.h"

static void open_index(void)
{
    struct index_options as = {.path = path};
    index_is_opened(&as);
}

static void setup(void)
{
    place_is_made();
    open_index();
}

static bool may_be_suspect(const char *name)
{
    struct key key = key_of(name);
    return index_may_be_suspect(tested, &key);
}

START_TEST(only_suspect_keys_are_flagged)
{
    static const char *const works[] = {"W1\nsuspect\n", "W1\nmissing 1\n", "W1\ncorrupt 1\n"};
    ck_assert(!may_be_suspect("/bad"));
    ck_assert_int_eq(save("/good", "v:1", ""), ST_OK);
    ck_assert_int_eq(save("/bad", "v:1", works[_i]), ST_OK);

    /* Only the key with such work is flagged, also after a restart. */
    for (int round = 0; round < 2; round++) {
        ck_assert(may_be_suspect("/bad"));
        ck_assert(!may_be_suspect("/good"));
        close_index();
        open_index();
    }

    /* A recheck clears only the key whose work is done. */
    ck_assert_int_eq(save("/other", "v:1", works[_i]), ST_OK);
    ck_assert_int_eq(save("/bad", "v:1", ""), ST_OK);
    index_recheck_suspects(tested);
    ck_assert(!may_be_suspect("/bad"));
    ck_assert(may_be_suspect("/other"));
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {NULL};
    Suite *suite = suite_create("master_index_suspects");
    TCase *tcase = suite_case(suite, "suspects", tests);
    tcase_add_loop_test(tcase, only_suspect_keys_are_flagged, 0, 3);
    tcase_add_checked_fixture(tcase, setup, place_is_removed);
    return suite_run(suite);
}
