/* Decides whether the hosts in the volumes' addresses serve as zones; see host_zones.h. */
#include "common/format/placement/host_zones.h"

#include <ctype.h>
#include <string.h>

#include "common/format/erasure/zone_sizes.h"
#include "common/format/network/address.h"

/* Writes the address's host as a zone's name. The usual names for loopback are one host. */
static void name_host(const char *address, char zone[ZONE_MAX + 1])
{
    if (address_has_host(address, "127.0.0.1") || address_has_host(address, "::1"))
        address = "localhost";

    size_t len = 0, host_len = address_host_length(address);
    for (size_t i = 0; i < host_len && len < ZONE_MAX; i++)
        if (address[i] != '[' && address[i] != ']')
            zone[len++] = (char)tolower((unsigned char)address[i]);
    zone[len] = '\0';
}

static bool has_several_hosts(const struct zoned_volume *list, size_t count)
{
    char first[ZONE_MAX + 1] = "", host[ZONE_MAX + 1];
    for (size_t i = 0; i < count; i++) {
        if (!list[i].is_larder)
            continue;

        name_host(list[i].address, host);
        if (!*first)
            memcpy(first, host, sizeof first);
        if (strcmp(first, host) != 0)
            return true;
    }
    return false;
}

/* Counts the volumes of each effective zone. A volume without a zone is a zone of its own. */
static struct zone_sizes measure_zones(const struct zoned_volume *list, size_t count)
{
    struct zone_sizes sizes = {};
    for (size_t first = 0; first < count; first++) {
        const char *zone = list[first].effective.zone;
        unsigned size = 1;
        bool is_counted = false;
        for (size_t i = 0; *zone && i < count && !is_counted; i++) {
            if (i == first || strcmp(zone, list[i].effective.zone) != 0)
                continue;
            is_counted = i < first;
            size++;
        }

        if (!is_counted)
            zone_sizes_add(&sizes, size);
    }
    return sizes;
}

static void use_given(struct zoned_volume *list, size_t count)
{
    for (size_t i = 0; i < count; i++)
        list[i].effective = *list[i].given;
}

enum host_zones host_zones_assign(struct zoned_volume *list, size_t count, struct code code)
{
    use_given(list, count);
    if (!has_several_hosts(list, count))
        return HOST_ZONES_NEEDLESS;

    struct zone_sizes before = measure_zones(list, count);
    for (size_t i = 0; i < count; i++)
        if (list[i].is_larder && !list[i].given->zone[0])
            name_host(list[i].address, list[i].effective.zone);
    struct zone_sizes after = measure_zones(list, count);

    /* `above[0]` is the number of zones. */
    bool merges_zones = after.above[0] < before.above[0];
    bool breaks_code = code.data && zone_sizes_accept(&before, &before, code) &&
                       !zone_sizes_accept(&after, &after, code);
    if (merges_zones && !breaks_code)
        return HOST_ZONES_IN_USE;

    use_given(list, count);
    return breaks_code ? HOST_ZONES_UNFIT : HOST_ZONES_NEEDLESS;
}
