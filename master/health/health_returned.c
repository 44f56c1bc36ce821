/* Adds the findings about machines that have returned to the store, and are not settled yet.
 * None of them refuses a request. */
#include "common/base/buf.h"
#include "common/format/network/address.h"
#include "common/format/roster.h"
#include "master/context.h"
#include "master/health/health.h"
#include "master/volumes/volumes_state.h"

/* Returns whether the store uses the volume again, but has not finished checking it
 * (repair/audit/returned.h). */
static bool awaits_check(const struct volume *volume)
{
    const struct volume_facts *facts = &volume->facts;
    return facts->local.unverified && !facts->local.left_behind && !facts->removed &&
           volume_readable(volumes_state_of(volume, NULL));
}

static void check_unverified(struct volumes *volumes, struct health *health)
{
    size_t count = 0;
    (void)pthread_rwlock_rdlock(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++)
        count += awaits_check(volumes->list[i]);
    (void)pthread_rwlock_unlock(&volumes->lock);
    if (!count)
        return;

    health_add(health, HEALTH_WARNING,
               "This ends automatically, if those volumes are writable, and their machines run "
               "this release",
               "%zu volume%s returned after a takeover, and %s being checked for abandoned changes",
               count, count == 1 ? " has" : "s have", count == 1 ? "is" : "are");
}

static void check_set_aside(const struct roster_machine *machine, struct health *health)
{
    SCOPED_BUF advice = {};
    if (!machine->set_aside[0])
        return;

    buf_addf(&advice,
             "Run 'larder recover %s' there, which lists such objects, and says how to bring them "
             "back. Delete a directory only when that command allows it",
             machine->set_aside);
    health_add(health, HEALTH_WARNING, buf_text(&advice),
               "%.*s has set old files aside, which may include writes that the store never "
               "received",
               (int)address_host_length(machine->address), machine->address);
}

void health_of_returns(struct master *master, const struct roster *roster, struct health *health)
{
    check_unverified(master->volumes, health);
    for (size_t i = 0; roster && i < roster->count; i++)
        check_set_aside(&roster->machines[i], health);
}
