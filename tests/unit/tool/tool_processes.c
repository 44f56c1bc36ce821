/* The supervisor keeps track of every process that it has started. */
#include "tools/larder/server/processes/processes.h"

#include <signal.h>

#include "tests/unit/suite.h"

TEST(a_start_after_the_signal_to_stop_leaves_no_process_behind)
{
    struct processes *processes = processes_new();
    ck_assert_ptr_nonnull(processes);
    struct process *process = &processes->list[PROCESS_VOLUMES];
    child_set_path(&process->child, "sleep", "sleep");
    child_add(&process->child, "60");
    ck_assert(processes_start(process));
    pid_t first_child = process->child.pid;

    /* The supervisor receives this signal through a signalfd, and marks every process as
     * unwanted. */
    ck_assert_int_eq(raise(SIGTERM), 0);
    ck_assert(!processes_wait(processes, /*ms=*/0));
    ck_assert(!process->wanted);

    /* The first child still runs. If a second child took its place, nothing would stop it. */
    ck_assert(processes_start(process));
    processes_stop(processes);
    ck_assert_int_eq(kill(first_child, 0), -1); /* The first child no longer exists. */
    processes_free(processes);
}

int main(void)
{
    return run_tests();
}
