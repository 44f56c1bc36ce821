/*
 * The *state* of this machine's index, which says what must happen before a master may use it.
 *
 * The membership record stores the state as `needs_rebuild`, `takes_over`, `index_log` and
 * `index_is_copy`. Other modules may read those members, but only this one changes them, and it
 * asserts the table of transitions in index_state.c. No function here writes to disk.
 */
#pragma once

#include <stdint.h>

#include "tools/larder/server/machine.h"

/* The values are bits, so that the table can name sets of them. */
enum index_state {
    /* There is no index, or it is not known to belong to the roster's log. A master of a cluster
     * sets it aside and fetches another. A sole master uses it, and owns it from its next
     * roster. */
    INDEX_STATE_DETACHED = 1,
    INDEX_STATE_OWN = 2,  /* The index began the roster's log, or the store has no roster yet. */
    INDEX_STATE_COPY = 4, /* The index follows the roster's log, and comes from another master. */
    INDEX_STATE_LOST = 8, /* The only index is gone, and must be rebuilt from the volumes. */
    /* The same, on a machine that is being brought back from a token. It replaces the sole master,
     * unless a roster shows that the store no longer needs that. */
    INDEX_STATE_TAKING_OVER = 16
};

/* Every record has a state, whatever its members are. */
[[nodiscard]] enum index_state index_state_of(const struct membership *members);
/* Returns whether the record has a roster, and assigns the index to that roster's log. */
[[nodiscard]] bool index_state_is_in_log(const struct membership *members);

/* Gives up the index and the seat in etcd. A sole master must then rebuild its index, and any other
 * machine fetches a new one when it needs it. */
void index_state_give_up(struct membership *members);
/* Records whether a sole master's index is missing or unusable. */
void index_state_set_lost(struct membership *members, bool is_lost);
/* Makes a machine with a new record the first machine again, after it has lost all its disks. */
void index_state_take_over(struct membership *members);
void index_state_finish_rebuild(struct membership *members);
/* Puts `roster` into the record with the new `log`, which this machine's index begins. */
void index_state_begin_log(struct membership *members, struct roster *roster, uint64_t log);
/* Records that the master will fetch its index from the cluster. The record must have a roster. */
void index_state_begin_copy(struct membership *members);
void index_state_cancel_copy(struct membership *members);
/* Replaces the record's roster with a newer one of this store, and updates `machine->absence`. */
void index_state_follow_roster(struct machine *machine, struct roster *roster);
