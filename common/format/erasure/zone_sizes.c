/* Works out which erasure codes a set of volumes can hold; see zone_sizes.h. */
#include "common/format/erasure/zone_sizes.h"

#include <assert.h>

#include "common/base/buf.h"

void zone_sizes_add(struct zone_sizes *sizes, unsigned volumes)
{
    sizes->volumes += volumes;
    for (unsigned n = 0; n < volumes && n < FRAGMENTS_MAX; n++)
        sizes->above[n]++;
}

/* Simulates placement, which gives one fragment per round to each zone that has a volume left. Then
 * counts how many of the fullest zones must fail to lose more than M fragments. */
unsigned zone_sizes_redundancy(const struct zone_sizes *sizes, struct code code)
{
    unsigned in_zone[FRAGMENTS_MAX] = {}, left = code_fragments(code), zones = 0;
    assert(code.data && left <= FRAGMENTS_MAX);

    for (unsigned round = 0; round < FRAGMENTS_MAX; round++)
        for (unsigned zone = 0; zone < sizes->above[round] && left; zone++, left--)
            in_zone[zone]++;

    for (unsigned lost = 0; !left && lost <= code.parity; zones++)
        lost += in_zone[zones];
    return zones;
}

bool zone_sizes_accept(const struct zone_sizes *usable, const struct zone_sizes *all,
                       struct code code)
{
    /* `above[0]` is the number of zones that have a volume. */
    return zone_sizes_redundancy(usable, code) >= (all->above[0] > 1 ? 2 : 1);
}

/* Returns the acceptable code that is most like `code`, or NO_CODE. It prefers fewer data fragments
 * to fewer parity fragments, because with less parity the store survives fewer failures. The loops
 * count upwards, so the last acceptable code wins. */
static struct code similar_code(const struct zone_sizes *usable, const struct zone_sizes *all,
                                struct code code, unsigned replicas)
{
    struct code best = NO_CODE;
    for (unsigned m = 1; m <= CODE_PARITY_MAX && m < replicas && best.parity < code.parity; m++)
        for (unsigned k = m > CODE_DATA_MIN ? m : CODE_DATA_MIN; k <= code.data; k++) {
            struct code other = {(uint8_t)k, (uint8_t)m};
            if (zone_sizes_accept(usable, all, other))
                best = other;
        }
    return best;
}

void zone_sizes_advise(const struct zone_sizes *usable, const struct zone_sizes *all,
                       struct code code, unsigned replicas, struct buf *out)
{
    char text[CODE_TEXT];
    struct code other = similar_code(usable, all, code, replicas);
    buf_addf(out, "use --erasure %s%s", code_text(other, text),
             other.data ? " or --erasure off" : "");
}

bool zone_sizes_lack(const struct zone_sizes *left, const struct zone_sizes *all, struct code code,
                     struct buf *why)
{
    char text[CODE_TEXT];
    unsigned zones = zone_sizes_redundancy(left, code);
    if (zones > 1 || (zones && zone_sizes_redundancy(all, code) == 1))
        return false;

    buf_addf(why, "the erasure code %s needs %u volumes, ", code_text(code, text),
             code_fragments(code));
    if (zones)
        buf_addf(why, "with at most %u in each zone or machine", code.parity);
    else
        buf_addf(why, "and only %u remain%s", left->volumes, left->volumes == 1 ? "s" : "");
    return true;
}
