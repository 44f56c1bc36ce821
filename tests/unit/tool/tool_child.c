/* Starting a child process. */
#include <signal.h>
#include <sys/wait.h>

#include "tests/unit/suite.h"
#include "tools/larder/server/processes/child.h"

static void swallow(int number)
{
    (void)number;
}

/* The signal races with the start of the program, so the test tries many times. */
TEST(the_parents_handler_does_not_swallow_a_signal_for_a_new_child)
{
    ck_assert(signal(SIGTERM, swallow) != SIG_ERR);

    for (int i = 0; i < 100; i++) {
        struct child child = {};
        child_set_path(&child, "sleep", "sleep");
        child_add(&child, "20");
        ck_assert(child_start(&child));

        child_signal(&child, SIGTERM);
        ck_assert_int_eq(waitpid(child.pid, &child.status, 0), child.pid);
        ck_assert(child_was_killed(&child));
        child_free(&child);
    }
}

int main(void)
{
    return run_tests();
}
