/* When a group commit waits for stragglers, and for how long. */
#include "common/base/stragglers.h"

#include "tests/unit/rows.h"

enum { START_MS = 1000 };

TEST(only_a_small_group_waits_after_a_slow_shared_commit)
{
    static const struct {
        const char *name;
        size_t committed; /* The changes in the previous commit. */
        uint64_t commit_ms, idle_ms;
        size_t waiting;
        unsigned wait_us;
    } cases[] = {
        {"two writers", .committed = 2, .commit_ms = 16, .waiting = 1, .wait_us = 1600},
        {"a lone writer", .committed = 1, .commit_ms = 16, .waiting = 1, .wait_us = 0},
        {"fast commits", .committed = 8, .commit_ms = 4, .waiting = 1, .wait_us = 0},
        {"a commit that hung", .committed = 8, .commit_ms = 60000, .waiting = 1, .wait_us = 3000},
        {"a large group", .committed = 8, .commit_ms = 16, .waiting = 16, .wait_us = 0},
        {"a short pause", .committed = 8, .commit_ms = 16, .idle_ms = 499, .waiting = 1,
         .wait_us = 1600},
        {"a long pause", .committed = 8, .commit_ms = 16, .idle_ms = 500, .waiting = 1,
         .wait_us = 0},
    };

    FOR_EACH (row, cases) {
        struct stragglers history = {};
        uint64_t ended_ms = START_MS + row->commit_ms;
        stragglers_note_commit(&history, row->committed, START_MS, ended_ms);

        ck_row(stragglers_wait_us(&history, row->waiting, ended_ms + row->idle_ms) == row->wait_us);
    }
}

TEST(a_writer_stops_waiting_after_the_others_have_stopped)
{
    struct stragglers history = {};
    stragglers_note_commit(&history, 8, START_MS, START_MS + 16);

    stragglers_note_commit(&history, 1, START_MS + 600, START_MS + 616);

    ck_assert_uint_eq(stragglers_wait_us(&history, 1, START_MS + 616), 0);
}

TEST(a_commit_without_a_sync_does_not_count_as_fast)
{
    struct stragglers history = {};
    stragglers_note_commit(&history, 8, START_MS, START_MS + 16);

    stragglers_note_commit(&history, 0, START_MS + 16, START_MS + 16);

    ck_assert_uint_eq(stragglers_wait_us(&history, 1, START_MS + 16), 1600);
}

int main(void)
{
    return run_tests();
}
