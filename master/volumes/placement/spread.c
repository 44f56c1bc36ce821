/* Chooses replica locations in different zones and on different drives. placement_offer() follows
 * the same rule for the zones. */
#include "master/volumes/placement/spread.h"

#include <assert.h>
#include <stdint.h>

#define ANY_ZONE SIZE_MAX

/* Counts the chosen locations in a zone, beginning with the one at position `from`. */
static size_t chosen_in_zone(const struct spread *spread, size_t from, size_t zone)
{
    size_t count = 0;
    for (size_t i = from; i < spread->count; i++)
        count += spread->chosen[i]->zone == zone;
    return count;
}

static size_t chosen_in_drive_group(const struct spread *spread, size_t group)
{
    size_t count = 0;
    for (size_t i = 0; i < spread->count; i++)
        count += spread->chosen[i]->drive_group == group;
    return count;
}

static bool is_chosen(const struct spread *spread, const struct ranked *location)
{
    for (size_t i = 0; i < spread->count; i++)
        if (spread->chosen[i] == location)
            return true;
    return false;
}

/* Appends the best remaining location of a zone that is no worse than `worst`, if there is one. The
 * best location fits best, then has the zone that was chosen least often, then the drive group
 * that was chosen least often, and then ranks highest. */
static void add_best(struct spread *spread, size_t zone, enum spread_fit worst)
{
    const struct ranked *best = NULL;
    size_t lowest = SIZE_MAX;
    for (size_t i = 0; i < spread->ranked_count && lowest; i++) {
        const struct ranked *location = &spread->ranked[i];
        if ((zone != ANY_ZONE && location->zone != zone) || is_chosen(spread, location))
            continue;

        enum spread_fit fit = spread->fit(spread->arg, location);
        size_t cost = (size_t)fit * SPREAD_MAX + chosen_in_zone(spread, 0, location->zone);
        cost *= SPREAD_MAX;
        if (location->drive_group)
            cost += chosen_in_drive_group(spread, location->drive_group);
        if (fit <= worst && cost < lowest) {
            best = location;
            lowest = cost;
        }
    }

    if (best)
        spread->chosen[spread->count++] = best;
}

/* Returns true if `a` ranks higher than `b` and fits equally well. Both point into `ranked`, which
 * is in placement order. */
static bool precedes(const struct spread *spread, const struct ranked *a, const struct ranked *b)
{
    return a < b && spread->fit(spread->arg, a) == spread->fit(spread->arg, b);
}

void spread_choose(struct spread *spread, size_t wanted)
{
    const struct ranked **chosen = spread->chosen;
    assert(wanted <= PLACEMENT_BEST_MAX);
    for (size_t i = 0; i < wanted && spread->count == i; i++) {
        add_best(spread, ANY_ZONE, SPREAD_LAST_RESORT);

        /* Move the new location ahead of those that fit equally well but rank lower. */
        for (size_t at = i; spread->count > i && at && precedes(spread, chosen[at], chosen[at - 1]);
             at--) {
            const struct ranked *moved = chosen[at];
            chosen[at] = chosen[at - 1];
            chosen[at - 1] = moved;
        }
    }
}

void spread_add_spares(struct spread *spread)
{
    size_t first = spread->count;
    for (size_t i = 0; i < SPREAD_SPARES; i++)
        add_best(spread, ANY_ZONE, SPREAD_LAST_RESORT);
    for (size_t i = 0; i < first; i++)
        if (!chosen_in_zone(spread, first, spread->chosen[i]->zone))
            add_best(spread, spread->chosen[i]->zone, SPREAD_FIT);
}
