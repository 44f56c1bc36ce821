/* Compares the store's zones with its machines; see machine_layout.h. */
#include "master/volumes/placement/machine_layout.h"

#include "common/format/network/address.h"
#include "master/volumes/volumes_state.h"

static bool stays(const struct volume *volume)
{
    return !volume->facts.removed && !volume->facts.draining;
}

struct machine_layout machine_layout_get(struct volumes *volumes, unsigned replicas)
{
    struct machine_layout layout = {};
    bool has_two_zones = false, zones_fit = true;

    (void)pthread_rwlock_rdlock(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++) {
        const struct volume *volume = volumes->list[i];
        unsigned on_machine = 1;
        if (!stays(volume))
            continue;

        zones_fit &= volume->zoning.zone[0] != 0;
        for (size_t j = 0; j < i; j++) {
            const struct volume *other = volumes->list[j];
            if (!stays(other))
                continue;
            bool shares_machine = address_same_host(volume->facts.address, other->facts.address);
            on_machine += shares_machine;
            has_two_zones |= other->zone != volume->zone;
            zones_fit &= !shares_machine || other->zone == volume->zone;
        }

        if (on_machine > layout.most_volumes)
            layout.most_volumes = on_machine;
    }
    (void)pthread_rwlock_unlock(&volumes->lock);

    layout.spreads = replicas > 1 && has_two_zones && zones_fit;
    return layout;
}
