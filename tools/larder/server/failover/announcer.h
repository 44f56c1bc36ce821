/*
 * Sends this machine's roster to the store's other machines, present and former, twice per second.
 * A machine that returns with an old past may know none of the others, so it must be told
 * (returning.h). The roster goes to a volume server, because every machine runs one, and starts it
 * before its master.
 *
 * The requests run on a thread of their own, so that a machine that is offline delays nothing.
 */
#pragma once

#include "tools/larder/server/disks/membership.h"

enum { ANNOUNCE_EVERY_MS = 500 };

struct announcer;

/* Sets what is announced, and to whom, from the record. With `is_quiet`, nothing is sent until the
 * next call. `*announcer` is NULL at first, and is created when there is something to send. If that
 * fails, the next call tries again. */
void announcer_update(struct announcer **announcer, const struct membership *members,
                      bool is_quiet);
void announcer_free(struct announcer *announcer); /* Accepts NULL. */
