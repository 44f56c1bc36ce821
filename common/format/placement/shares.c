/*
 * This file first computes each volume's target, which is the fraction of the keys that it should
 * hold. It then repeatedly computes the fraction that the volume would get, and multiplies its
 * effective weight by the ratio of the two. It uses only integers, so that all machines agree. Any
 * change to the arithmetic changes where some objects belong.
 */
#include "common/format/placement/shares.h"

#include <stdlib.h>
#include <string.h>

#define ONE           (UINT64_C(1) << 30) /* The unit of chances and fractions. */
#define EFFECTIVE_MAX (ONE << 6)

enum {
    ROUNDS = 12,
    /* The costs that are examined are the powers of two in this range. */
    FIRST_EXPONENT = -16,
    LAST_EXPONENT = 26
};

/* The two uses of `events`. Those of the zones are in the first entries of the list. */
enum event_kind { VOLUME_EVENT, ZONE_EVENT };

/* Every zone gets `each` replicas of a key, or one per volume if it has fewer volumes. Then `extra`
 * of the `rivals` zones that have a volume left get one more. */
struct store {
    struct share *list;
    size_t count, replicas;
    size_t each, extra, rivals;
};

static uint64_t least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t greatest(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* --- Zones --- */

static int compare_shares(const void *a, const void *b)
{
    const struct share *x = a;
    const struct share *y = b;
    int order = strcmp(x->zoning->zone, y->zoning->zone);
    return order ? order : strcmp(x->name, y->name);
}

/* Sorts the volumes by zone, and sets the zones' sizes, `each`, `extra` and `rivals`. */
static void group_zones(struct store *store)
{
    struct share *list = store->list, *first = list;
    qsort(list, store->count, sizeof *list, compare_shares);

    /*
     * The first volume of each zone gets the zone's size, and the others get 0. A volume without a
     * zone is a zone by itself.
     */
    for (size_t i = 0; i < store->count; i++) {
        const char *zone = list[i].zoning->zone;
        if (!zone[0] || strcmp(zone, first->zoning->zone) != 0)
            first = &list[i];
        list[i].zone_size = 0;
        first->zone_size++;
    }

    /*
     * Give each zone that has a volume left one replica per round, until the remaining replicas fit
     * into one round.
     */
    for (store->extra = store->replicas;; store->each++) {
        store->rivals = 0;
        for (size_t i = 0; i < store->count; i++)
            store->rivals += list[i].zone_size > store->each;
        if (store->rivals >= store->extra)
            break;
        store->extra -= store->rivals;
    }
}

/* No correction is needed if only one volume is chosen from the store or from each zone, or if all
 * volumes and all zones are alike. */
static bool needs_correction(const struct store *store)
{
    const struct share *list = store->list;
    if (store->each == 0 && (store->extra == 1 || store->extra == store->rivals))
        return false;
    for (size_t i = 1; i < store->count; i++)
        if (list[i].effective_weight != list[0].effective_weight ||
            (list[i].zone_size && list[i].zone_size != list[0].zone_size))
            return true;
    return false;
}

/* --- Targets --- */

/* Sets the targets of a zone to the weights divided by `divisor`, and returns their sum. A volume
 * holds at most one replica of each key. */
static uint64_t divide_zone(struct share *zone, uint64_t divisor)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < zone->zone_size; i++) {
        zone[i].target = least(zone[i].weight / divisor, ONE);
        sum += zone[i].target;
    }
    return sum;
}

/* Like divide_zone(), but limits the sum to what a zone can get. */
static uint64_t zone_target(const struct store *store, struct share *zone, uint64_t divisor)
{
    uint64_t lowest = least(store->each, zone->zone_size) * ONE;
    return least(greatest(divide_zone(zone, divisor), lowest), (store->each + 1) * ONE);
}

/* Returns the largest divisor with which the targets of `zone` add up to at least `sum`. If `zone`
 * is NULL, it does so for the whole store. */
static uint64_t find_divisor(const struct store *store, struct share *zone, uint64_t sum)
{
    uint64_t divisor = 0;
    for (uint64_t bit = UINT64_C(1) << 62; bit; bit >>= 1) {
        uint64_t found = zone ? divide_zone(zone, divisor | bit) : 0;
        for (size_t i = 0; !zone && i < store->count; i += store->list[i].zone_size)
            found += zone_target(store, &store->list[i], divisor | bit);
        if (found >= sum)
            divisor |= bit;
    }
    return greatest(divisor, 1);
}

/*
 * Sets each volume's target. The weights are scaled to 64 bits. One divisor then gives each zone
 * its part of the replicas, and another divides that part within the zone.
 */
static void set_targets(const struct store *store)
{
    struct share *list = store->list;
    uint64_t heaviest = 1;
    for (size_t i = 0; i < store->count; i++)
        heaviest = greatest(heaviest, list[i].effective_weight);
    for (size_t i = 0; i < store->count; i++)
        list[i].weight = list[i].effective_weight * (UINT64_MAX / heaviest);

    uint64_t divisor = find_divisor(store, NULL, store->replicas * ONE);
    for (size_t i = 0; i < store->count; i += list[i].zone_size) {
        uint64_t sum = zone_target(store, &list[i], divisor);
        (void)divide_zone(&list[i], find_divisor(store, &list[i], sum));
    }
}

/* --- The chance of being chosen --- */

/* `exactly[n]` is the chance that exactly n events occur, for n below `size`. This adds an
 * independent event. */
static void add_event(uint64_t *exactly, size_t size, uint64_t chance)
{
    for (size_t n = size; n--;)
        exactly[n] = (exactly[n] * (ONE - chance) + (n ? exactly[n - 1] * chance : 0)) / ONE;
}

static uint64_t fewer_than(const uint64_t *exactly, size_t limit)
{
    uint64_t sum = 0;
    for (size_t n = 0; n < limit; n++)
        sum += exactly[n];
    return sum;
}

/* Sets the first `size` elements of each event's `others`, by combining the events after it with
 * those before it. Returns the chance that at least `size` of all events occur. */
static uint64_t count_others(struct share *list, size_t count, enum event_kind kind, size_t size)
{
    uint64_t after[PLACEMENT_BEST_MAX] = {ONE}, before[PLACEMENT_BEST_MAX] = {ONE};
    for (size_t i = count; i--;) {
        memcpy(list[i].events[kind].others, after, size * sizeof *after);
        add_event(after, size, list[i].events[kind].chance);
    }

    for (size_t i = 0; i < count; i++) {
        struct share_event *event = &list[i].events[kind];
        for (size_t n = size; n--;) {
            uint64_t sum = 0;
            for (size_t k = 0; k <= n; k++)
                sum += before[k] * event->others[n - k];
            event->others[n] = sum / ONE;
        }
        add_event(before, size, event->chance);
    }

    return ONE - fewer_than(before, size);
}

/* Sets the chance that the volume's cost is below 2^exponent, and the density of the cost's
 * logarithm there. With x = effective weight * 2^exponent, they are 1 - e^-x and x * e^-x. The
 * first is about x while x is small, and then follows from its value for the previous exponent. */
static void raise_cost(struct share *share, int exponent)
{
    uint64_t *below = &share->events[VOLUME_EVENT].chance;
    uint64_t x =
        exponent < 0 ? share->effective_weight >> -exponent : share->effective_weight << exponent;
    if (x <= EFFECTIVE_MAX >> -FIRST_EXPONENT)
        *below = x;
    else
        *below = ONE - (ONE - *below) * (ONE - *below) / ONE;
    share->density = least(x, 32 * ONE) / 4 * (ONE - *below) / (ONE / 4);
}

/* Integrates over each volume's cost, so that `chosen` / `total` is its chance of getting a
 * replica. It gets one if fewer than `each` volumes of its zone cost less. If exactly that many do,
 * it gets one unless `extra` other zones each have more than `each` volumes that cost less. */
static void integrate(const struct store *store)
{
    struct share *list = store->list;
    for (size_t i = 0; i < store->count; i++)
        list[i].total = list[i].chosen = 0;

    for (int exponent = FIRST_EXPONENT; exponent <= LAST_EXPONENT; exponent++) {
        size_t zones = 0;
        for (size_t i = 0; i < store->count; i++)
            raise_cost(&list[i], exponent);

        for (size_t i = 0; i < store->count; i += list[i].zone_size)
            list[zones++].events[ZONE_EVENT].chance =
                count_others(&list[i], list[i].zone_size, VOLUME_EVENT, store->each + 1);
        (void)count_others(list, zones, ZONE_EVENT, store->extra);

        uint64_t zone_wins = 0;
        for (size_t i = 0, zone = 0; i < store->count; i++) {
            const uint64_t *cheaper = list[i].events[VOLUME_EVENT].others;
            if (list[i].zone_size)
                zone_wins = fewer_than(list[zone++].events[ZONE_EVENT].others, store->extra);
            uint64_t wins =
                fewer_than(cheaper, store->each) + cheaper[store->each] * zone_wins / ONE;
            list[i].total += list[i].density;
            list[i].chosen += list[i].density * wins / ONE;
        }
    }
}

static void set_effective_weight(struct share *share, uint64_t weight)
{
    share->effective_weight = least(greatest(weight, 1), EFFECTIVE_MAX);
}

void shares_compute(struct share *list, size_t count, size_t replicas)
{
    struct store store = {.list = list, .count = count, .replicas = replicas};
    for (size_t i = 0; i < count; i++)
        list[i].effective_weight = zoning_weight(list[i].zoning);
    if (replicas == 0 || replicas >= count || replicas > PLACEMENT_BEST_MAX)
        return;

    group_zones(&store);
    if (!needs_correction(&store))
        return;

    set_targets(&store);
    for (size_t i = 0; i < count; i++)
        set_effective_weight(&list[i], list[i].target);

    for (unsigned round = 0; round < ROUNDS; round++) {
        integrate(&store);
        for (struct share *share = list; share < list + count; share++) {
            uint64_t chance = share->chosen * ONE / greatest(share->total, 1);
            /* The two divisions by 8 prevent an overflow. */
            set_effective_weight(share, share->effective_weight * (share->target / 8) /
                                            greatest(chance / 8, 1));
        }
    }
}
