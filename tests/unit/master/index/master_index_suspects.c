/*
 * The index knows which keys may be suspect, so that reads of other keys can skip the work entry.
 *
 * A key is suspect if one of its replicas may be missing or corrupt. Its work entry, which is the
 * third argument of save(), then says so. Each test runs once for each of `suspect_work`.
 */
#include "tests/unit/master/index/index_fixture.h"
#include "tests/unit/rows.h"

static void open_index(void)
{
    struct index_options options = {.path = path};
    index_is_opened(&options);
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

static const char *const suspect_work[] = {"W1\nsuspect\n", "W1\nmissing 1\n", "W1\ncorrupt 1\n"};
static const char no_work[] = "";

LOOP_TEST(only_a_suspect_key_is_flagged_before_and_after_a_restart, ROW_COUNT(suspect_work))
{
    ck_assert(!may_be_suspect("/bad"));

    ck_assert_int_eq(save("/good", "v:1", no_work), ST_OK);
    ck_assert_int_eq(save("/bad", "v:1", suspect_work[_i]), ST_OK);
    ck_assert(may_be_suspect("/bad"));
    ck_assert(!may_be_suspect("/good"));

    close_index();
    open_index();
    ck_assert(may_be_suspect("/bad"));
    ck_assert(!may_be_suspect("/good"));
}

LOOP_TEST(a_recheck_clears_only_the_key_whose_work_is_done, ROW_COUNT(suspect_work))
{
    /* The index finds one suspect key at its start, and learns of the other from a commit. */
    ck_assert_int_eq(save("/bad", "v:1", suspect_work[_i]), ST_OK);
    close_index();
    open_index();
    ck_assert(may_be_suspect("/bad"));
    ck_assert_int_eq(save("/other", "v:1", suspect_work[_i]), ST_OK);

    ck_assert_int_eq(save("/bad", "v:1", no_work), ST_OK);
    index_recheck_suspects(tested);

    ck_assert(!may_be_suspect("/bad"));
    ck_assert(may_be_suspect("/other"));
}

int main(void)
{
    return run_tests_with_fixture(setup, place_is_removed);
}
