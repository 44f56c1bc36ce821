/* Tests the counting of a memory budget. */
#include <stdint.h>

#include "common/base/memory_budget.h"
#include "tests/unit/suite.h"

TEST(the_budget_refuses_more_than_is_left)
{
    struct memory_budget budget = {.total = 100};
    ck_assert(!memory_budget_take(&budget, 101));

    ck_assert(memory_budget_take(&budget, 60));
    ck_assert(!memory_budget_take(&budget, 41));
    ck_assert(!memory_budget_take(&budget, SIZE_MAX));
    ck_assert(memory_budget_take(&budget, 40));
    ck_assert(!memory_budget_take(&budget, 1));

    memory_budget_release(&budget, 60);
    ck_assert(memory_budget_take(&budget, 60));
}

int main(void)
{
    return run_tests();
}
