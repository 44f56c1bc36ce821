/* Adds the findings about machines that have returned to the store, and still need the operator.
 * None of them refuses a request. */
#include "common/base/buf.h"
#include "common/format/network/address.h"
#include "common/format/roster.h"
#include "common/protocol/volume_list.h"
#include "master/context.h"
#include "master/health/health.h"
#include "master/volumes/volumes_state.h"

/* Returns whether the store uses the volume again, but has not searched it for old tombstones. */
static bool awaits_verify(const struct volume *volume)
{
    const struct volume_facts *facts = &volume->facts;
    return facts->local.unverified && !facts->local.left_behind && !facts->removed &&
           volume_readable(volumes_state_of(volume, NULL));
}

/* Asks for `larder verify --repair`. That command refuses to run while any volume is unreadable, so
 * the advice skips those. Such a run protects the present objects, but does not end the request. */
static void check_unverified(struct volumes *volumes, struct health *health)
{
    SCOPED_BUF skipped = BUF_INIT, advice = BUF_INIT;
    size_t count = 0;

    (void)pthread_rwlock_rdlock(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++) {
        const struct volume *volume = volumes->list[i];
        count += awaits_verify(volume);
        if (!volume->facts.removed && !volume_readable(volumes_state_of(volume, NULL)))
            buf_addf(&skipped, "%s%s", skipped.len ? "," : " --without ", volume->name);
    }
    (void)pthread_rwlock_unlock(&volumes->lock);
    if (!count)
        return;

    bool fits = skipped.len < HEALTH_TEXT / 3;
    buf_addf(&advice, "Run 'larder verify --repair%s'",
             fits ? buf_text(&skipped) : " --without MACHINES_THAT_ARE_DOWN");
    if (skipped.len)
        buf_adds(&advice, ". This warning stays until you have also run it without that option, "
                          "once those volumes are back, replaced or given up");
    health_add(health, HEALTH_WARNING, buf_text(&advice),
               "%zu volume%s returned after a takeover, and may record deletions that a later "
               "rebuild of the index would apply to live objects",
               count, count == 1 ? " has" : "s have");
}

static void check_set_aside(const struct roster_machine *machine, struct health *health)
{
    SCOPED_BUF advice = BUF_INIT;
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
