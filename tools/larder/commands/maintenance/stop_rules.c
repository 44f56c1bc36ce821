/* Compares what a machine holds and runs with what the store can spare; see stop_rules.h. */
#include "tools/larder/commands/maintenance/stop_rules.h"

#include <string.h>

#include "common/format/network/address.h"
#include "tools/larder/api/report.h"
#include "tools/larder/api/volume_choice.h"
#include "tools/larder/service/disk_rules.h"

bool stop_rules_is_in_use(const struct volume_choice *machine)
{
    for (size_t i = 0; i < machine->count; i++)
        if (departure_is_running(&machine->items[i]))
            return true;
    return false;
}

/* Returns whether every object, including the next upload, survives the loss of the machine and of
 * `more` other volumes. */
static bool survives_loss(const struct status_survives *survives,
                          const struct volume_choice *machine, int64_t more)
{
    const char *zone = listed_volume_zone(machine->items[0].entry);
    bool is_in_one_zone = *zone != '\0';
    for (size_t i = 1; i < machine->count; i++)
        is_in_one_zone &= strcmp(listed_volume_zone(machine->items[i].entry), zone) == 0;

    /* A machine that lies in one zone costs at most that zone, and each other volume one more. */
    if (is_in_one_zone && survives->zones > more)
        return true;
    return survives->volumes >= (int64_t)machine->count + more;
}

/* Returns whether the status names the machine as one without which the store may stop. */
static bool is_critical(const struct status_availability *availability,
                        const struct volume_choice *machine)
{
    for (size_t i = 0; i < availability->machine_count; i++)
        if (disk_rules_is_critical(availability, &availability->machines[i]) &&
            address_same_host(availability->machines[i].address, machine->items[0].entry->address))
            return true;
    return false;
}

static bool accepts_uploads(const struct listed_volume *volume)
{
    return volume_writable(volume->now.state) &&
           report_volume_state(volume).kind != SHOWN_DISK_DOWN;
}

/* Returns whether uploads work now, and would not work without the machine. */
static bool ends_uploads(const struct departure *store, const struct volume_choice *machine)
{
    uint64_t all = 0, own = 0;
    for (size_t i = 0; i < store->volumes.count; i++)
        all += accepts_uploads(&store->volumes.items[i]);
    for (size_t i = 0; i < machine->count; i++)
        own += accepts_uploads(machine->items[i].entry);
    return all >= store->status.min_replicas && all - own < store->status.min_replicas;
}

enum stop_obstacle stop_rules_obstacle(const struct departure *store,
                                       const struct volume_choice *machine,
                                       const struct last_keys *last)
{
    const struct store_status *status = &store->status;
    if (!last->is_known || !status->survives.known || status->restored || status->partial)
        return STOP_UNKNOWN;
    if (last->readable || last->unreadable)
        return STOP_LAST_REPLICAS;

    /* The count covers only the past, and a machine that is in use goes on receiving objects. */
    bool is_in_use = stop_rules_is_in_use(machine);
    if (is_in_use && status->min_replicas < 2)
        return STOP_SINGLE_WRITES;
    if (is_in_use && !survives_loss(&status->survives, machine, 0))
        return STOP_NO_MARGIN;

    if (is_critical(&status->availability, machine))
        return STOP_CRITICAL;
    return ends_uploads(store, machine) ? STOP_TOO_FEW_VOLUMES : STOP_NONE;
}

bool stop_rules_needs_scrub(const struct departure *store, const struct volume_choice *machine)
{
    return report_is_coded(&store->status) && stop_rules_is_in_use(machine) &&
           !survives_loss(&store->status.survives, machine, 1);
}
