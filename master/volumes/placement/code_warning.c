/* Compares the failures that fragments and replicas survive; see code_warning.h. */
#include "master/volumes/placement/code_warning.h"

#include <stdio.h>

#include "common/base/log.h"
#include "master/config.h"
#include "master/context.h"
#include "master/volumes/placement/code_fit.h"
#include "master/volumes/placement/redundancy.h"

/* Returns what the warning calls a zone in this store. */
static const char *zone_word(const struct master *master)
{
    struct redundancy_outlook outlook = redundancy_get_outlook(master->volumes, 1, 1);
    if (!outlook.zoned)
        return "volume";
    return outlook.machines ? "machine" : "zone";
}

bool code_warning(const struct master *master, char text[CODE_WARNING_SIZE])
{
    struct code code = master->config->erasure;
    unsigned replicas = master->config->replicas;
    char name[CODE_TEXT];
    *text = 0;
    if (!code.data)
        return false;

    /* `before` and `after` are the numbers of failures that make an object unreadable, as replicas
     * and as fragments. They count zones if the code survives the loss of at least one zone, but of
     * fewer than the replicas do. Otherwise they count disks. `all.above[0]` is the number of
     * zones. */
    struct zone_sizes all = code_fit_zones(master->volumes, FRAGMENT_MEMBERS);
    unsigned before = all.above[0] < replicas ? all.above[0] : replicas;
    unsigned after = zone_sizes_redundancy(&all, code);
    bool in_zones = after > 1 && after < before;
    if (!in_zones) {
        before = replicas;
        after = code.parity + 1U;
    }

    if (after < before)
        (void)snprintf(text, CODE_WARNING_SIZE,
                       "with the erasure code %s, large objects survive the loss of only %u %s%s, "
                       "whereas %u replicas survive the loss of %u",
                       code_text(code, name), after - 1, in_zones ? zone_word(master) : "disk",
                       after == 2 ? "" : "s", replicas, before - 1);
    return after < before;
}

bool code_warning_log(const struct master *master)
{
    char text[CODE_WARNING_SIZE];
    if (!code_warning(master, text) || !redundancy_get_outlook(master->volumes, 1, 1).checked)
        return false;
    log_event(LOG_WARN, "health", "event=code-survives-less warning=\"%s\"", text);
    return true;
}
