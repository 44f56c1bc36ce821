/* Adds a finding for each machine whose `larder server` cannot deliver the store's alerts. */
#include "common/format/roster.h"
#include "master/health/health.h"

void health_of_alerts(const struct roster *roster, struct health *health)
{
    for (size_t i = 0; roster && i < roster->count; i++) {
        const struct roster_machine *machine = &roster->machines[i];
        const struct health_label label = {PROBLEM_CODE_ALERTS_FAIL, machine->address, NULL};
        if (machine->alert_failure[0])
            health_add_labeled(health, label, HEALTH_WARNING,
                               "The machine tries again within an hour. Check the target, and set "
                               "its URL again with 'larder config set' to test it now",
                               "the machine %s cannot deliver %s", machine->address,
                               machine->alert_failure);
    }
}
