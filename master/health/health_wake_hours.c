/* Adds the findings about --wake-hours to the health summary. None of them refuses a request. */

#include "common/base/lock.h"
#include "common/protocol/reports/store_status.h"
#include "master/context.h"
#include "master/health/health.h"
#include "master/repair/audit/audit.h"
#include "master/repair/janitor.h"
#include "master/volumes/volumes_state.h"

/*
 * Adds findings for the volumes whose scrub is behind, and for the first volume whose wake hours
 * differ from `audit`, the hours in which the master's audit runs.
 */
static void check_volumes(struct volumes *volumes, struct wake_hours audit, struct health *health)
{
    const struct volume *behind = NULL, *different = NULL;
    size_t behind_count = 0;

    SCOPED_READ_LOCK(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++) {
        const struct volume *volume = volumes->list[i];
        const struct wake_hours hours = volume->wake_hours;
        if (volume->facts.removed || !hours.minutes || !volume_readable(volume->state))
            continue;

        if (volume->scrub_is_behind) {
            if (!behind)
                behind = volume;
            behind_count++;
        }
        if (!different && (hours.start != audit.start || hours.minutes != audit.minutes))
            different = volume;
    }

    if (behind)
        health_add(health, HEALTH_WARNING,
                   "Give --wake-hours more hours in which the machine is running, or raise "
                   "--scrub-days; see larder-disks(7), 'Let idle disks sleep'",
                   "the hours of --wake-hours are too few for the scrub of %zu volume%s (%s%s)",
                   behind_count, behind_count == 1 ? "" : "s", behind->name,
                   behind_count == 1 ? "" : ", ...");
    if (different)
        health_add(
            health, HEALTH_WARNING,
            "Give all servers the same --wake-hours, and check their time zones",
            "the --wake-hours of %s differ from the hours in which the audit wakes its disks",
            different->name);
}

void health_of_wake_hours(struct master *master, struct health *health)
{
    struct wake_hours hours = audit_hours(master);
    if (!hours.minutes)
        return;
    struct store_status status = {};
    check_volumes(master->volumes, hours, health);

    if (master->janitor)
        janitor_fill_status(master->janitor, &status);
    if (status.audit.behind)
        health_add(health, HEALTH_WARNING,
                   "Give --wake-hours more hours, or raise --audit-days; see larder-disks(7), "
                   "'Let idle disks sleep'",
                   "the hours of --wake-hours are too few for the audit");
}
