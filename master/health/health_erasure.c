/* Adds the findings about erasure coding to the health summary; see health.h. */
#include "common/base/buf.h"
#include "master/config.h"
#include "master/context.h"
#include "master/health/health.h"
#include "master/index/index.h"
#include "master/repair/census/census.h"
#include "master/repair/erasure/conversion.h"
#include "master/volumes/placement/code_fit.h"
#include "master/volumes/placement/machine_layout.h"
#include "master/volumes/volumes.h"

static code_set stored_codes(const struct master *master)
{
    struct census_report census;
    census_get_report(master->census, &census);
    return census.count.codes | census.internal.codes;
}

code_set health_lasting_codes(const struct master *master)
{
    const struct config *config = master->config;
    char why[CODE_FIT_WHY];
    if (!index_has_fragments(master->index))
        return 0;

    /*
     * If conversion can finish, all objects end up with the configured code. A code without data
     * fragments means a conversion back to replicas, which leaves no code at all.
     */
    bool can_convert = config->converts && (!config->erasure.data ||
                                            code_fit_is_possible(master->volumes, config->erasure,
                                                                 config->replicas, why));
    if (can_convert)
        return code_set_of(config->erasure);
    return stored_codes(master);
}

void health_of_lasting_codes(const struct master *master, const char *consequence,
                             struct health *health)
{
    code_set codes = health_lasting_codes(master);
    for (struct code code; code_set_take(&codes, &code);) {
        struct zone_sizes all = code_fit_zones(master->volumes, FRAGMENT_MEMBERS);
        struct zone_sizes left = code_fit_zones(master->volumes, FRAGMENT_KEEPING);
        SCOPED_BUF why = {}, advice = {};
        if (!zone_sizes_lack(&left, &all, code, &why))
            continue;

        buf_adds(&advice, "Add a volume, or restart the store and ");
        zone_sizes_advise(&left, &all, code, master->config->replicas, &advice);
        health_add(health, HEALTH_WARNING, buf_text(&advice), "%s: %s", consequence,
                   buf_text(&why));
    }
}

/* Adds a finding if a conversion has failed its proof, or could not reach a volume server. The
 * finding omits the key, because the health probes show findings to anyone. The member "erasure" of
 * the status names the key. */
static void check_conversion(const struct master *master, struct health *health)
{
    struct conversion_report report;
    conversion_report(master, &report);
    if (!*report.failure)
        return;
    if (report.failure_kind == CONVERSION_WRONG_PROOF)
        health_add(health, HEALTH_WARNING,
                   "The master's log names it. Run 'larder scrub --wait', and check the memory and "
                   "the disks of the volume servers",
                   "new fragments failed the proof that they give their object back, so it keeps "
                   "its replicas");
    else if (report.failure_kind == CONVERSION_UNREACHABLE && !*report.waiting)
        health_add(health, HEALTH_WARNING,
                   "The master's log names them. Let every volume server connect to the addresses "
                   "of all others",
                   "one volume server could not reach another, which erasure coding requires");
}

/* Adds a finding for each stored code that no repair can spread well enough to survive a zone. No
 * object is converted to such a code, but the volumes may have changed since. */
static void check_zones(const struct master *master, struct health *health)
{
    unsigned replicas = master->config->replicas;
    struct zone_sizes all = code_fit_zones(master->volumes, FRAGMENT_MEMBERS);
    code_set codes =
        machine_layout_get(master->volumes, replicas).spreads ? stored_codes(master) : 0;

    for (struct code code; code_set_take(&codes, &code);) {
        /* The result is 1 if the loss of a single zone makes an object unreadable. */
        if (zone_sizes_redundancy(&all, code) != 1)
            continue;

        SCOPED_BUF advice = {};
        char name[CODE_TEXT];
        buf_addf(&advice,
                 "Add disks or machines until %u fragments fit with at most %u on each "
                 "machine or in each zone, or change to a smaller code: restart and ",
                 code_fragments(code), code.parity);
        zone_sizes_advise(&all, &all, code, replicas, &advice);
        health_add(health, HEALTH_WARNING, buf_text(&advice),
                   "objects with the erasure code %s do not survive the loss of a machine or zone, "
                   "because the others have too few disks",
                   code_text(code, name));
    }
}

/* Adds a finding if the erasure code keeps the machines from being zones (host_zones.h). */
static void check_host_zones(const struct master *master, struct health *health)
{
    char name[CODE_TEXT];
    struct code code = master->config->erasure;
    if (!volumes_forgo_host_zones(master->volumes))
        return;

    health_add(health, HEALTH_WARNING, "Add machines, or choose a smaller code",
               "objects may not survive the loss of a machine: the erasure code %s does not fit "
               "with at most %u fragment%s on each machine, so each volume counts as a zone",
               code_text(code, name), code.parity, code.parity == 1 ? "" : "s");
}

void health_of_erasure(const struct master *master, struct health *health)
{
    char why[CODE_FIT_WHY];
    if (master->config->converts)
        check_conversion(master, health);
    check_host_zones(master, health);
    if (index_has_fragments(master->index))
        check_zones(master, health);

    if (index_has_fragments(master->index) && code_fit_has_webdav(master->volumes, why) &&
        stored_codes(master))
        health_add(health, HEALTH_WARNING, NULL, "the store has erasure-coded objects, but %s",
                   why);
}
