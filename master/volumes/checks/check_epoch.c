/* Gives the leader of a cluster the epoch under which the health checks claim the disks. */
#include "master/volumes/checks/check_state.h"

static void epoch_committed(void *arg, enum status st)
{
    struct health_check *health = arg;
    if (!st) {
        index_hold_epoch(health->worker->master->index, health->epoch_id, health->epoch_term);
        loop_timer_set(health->timer, 0); /* Claim the disks immediately. */
    }
    health->epoch_term = 0;
}

/* Begins an epoch if this master is the leader of a cluster and has none yet. A single master has
 * an epoch from the time it starts. */
void check_begin_epoch(struct health_check *health)
{
    struct epoch epoch;
    struct master *master = health->worker->master;
    uint64_t term = master_term(master);
    if (!term || health->epoch_term || index_epoch(master->index, &epoch))
        return;
    if (durable_new_identity(health->epoch_id))
        return;

    health->epoch_term = term;
    index_change_begin(&health->epoch, health->worker->loop, epoch_committed, health);
    health->epoch.uses_reserve = true;
    health->epoch.term = term;
    index_change_epoch(master->index, &health->epoch, health->epoch_id);
    index_commit(master->index, &health->epoch);
}
