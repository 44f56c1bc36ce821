/*
 * Decides how long a group commit waits for stragglers. These are changes that arrive just after a
 * group has been taken, and would therefore wait for a whole commit.
 *
 * Writers that have shared one commit send their next changes almost together, but not quite. If
 * commits are slow, a short wait keeps those changes in one group. A lone writer never waits,
 * because the waits end half a second after the last shared commit.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* The history of the commits. It starts as zero. All times are those of loop_now_ms(). */
struct stragglers {
    uint64_t commit_ms;         /* How long the last commit took. */
    uint64_t expected_until_ms; /* Until when several writers are assumed to be active. */
};

/* Records a commit. `changes` counts only the changes that needed a sync. */
void stragglers_note_commit(struct stragglers *history, size_t changes, uint64_t began_ms,
                            uint64_t now_ms);

/* Returns how many microseconds to wait before taking a group, which has `changes` so far. */
[[nodiscard]] unsigned stragglers_wait_us(const struct stragglers *history, size_t changes,
                                          uint64_t now_ms);
