/*
 * Remembers which sources have recently kept a server's gatherers waiting, so that reads can avoid
 * a slow disk. A source is *slow* if it has caused two long waits in a row, and if most sources of
 * the plan are much faster. A single delay, or a load on all disks, therefore makes no source slow.
 * A source's waits are forgotten 30 seconds after its last wait, and the source is then tried
 * again.
 *
 * The functions may be called on any thread. `now_ms` is the monotonic time.
 */
#pragma once

#include <stdint.h>

struct gather_plan;
struct slow_sources;

[[nodiscard]] struct slow_sources *slow_sources_new(void);
void slow_sources_free(struct slow_sources *slow); /* Accepts NULL. */

/* Records a wait for bytes from the source at `address`, which has ended at `now_ms`. */
void slow_sources_note_wait(struct slow_sources *slow, const char *address, uint64_t wait_ms,
                            uint64_t now_ms);
/* Records that the source has completed a response, and how long its longest wait was. */
void slow_sources_note_response(struct slow_sources *slow, const char *address,
                                uint64_t longest_ms);

/* Returns the plan's slow sources as a bit mask, in which bit N stands for source N. */
[[nodiscard]] unsigned slow_sources_find(struct slow_sources *slow, const struct gather_plan *plan,
                                         uint64_t now_ms);
