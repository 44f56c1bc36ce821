/* Plans the conversion of one object. See conversion_plan.h. */
#include "master/repair/erasure/conversion_plan.h"

#include <stdlib.h>
#include <string.h>

#include "master/config.h"
#include "master/repair/locked_record.h"
#include "master/replicas/evidence.h"
#include "master/volumes/forms.h"
#include "master/volumes/placement/code_fit.h"
#include "master/volumes/placement/spread.h"

static_assert((int)FRAGMENTS_MAX <= (int)CONVERSION_FILES_MAX, "a plan must hold every code");

/* Sets the result, and returns false for the caller to pass on. */
static bool refuse(struct conversion_result *result, enum conversion_outcome outcome,
                   const char *why)
{
    result->outcome = outcome;
    (void)snprintf(result->why, sizeof result->why, "%s", why);
    return false;
}

/* --- The sources --- */

/* Makes `files` the plan's sources, in the order of their numbers. Data fragments thus come first,
 * which is best because they can be read without decoding. */
static void set_sources(struct conversion_plan *plan, const struct record *rec, uint64_t files)
{
    for (unsigned number = 0; number <= FRAGMENTS_MAX; number++)
        for (size_t i = 0; i < rec->location_count; i++)
            if (files & file_bit(i) && rec->labels[i].number == number)
                plan->sources[plan->source_count++] =
                    (struct fragment_source){rec->locations[i], number};
}

/* Sets the plan's manifest and sources to those of a readable form whose code is not `wanted`.
 * Leaves the plan without sources if there is no such form. */
static void choose_fragments(struct conversion_plan *plan, const struct record *rec, uint64_t files,
                             struct code wanted)
{
    struct code code;
    for (uint64_t form; (form = form_next(rec->labels, rec->location_count, &files, &code));) {
        if (!code.data || code_equal(code, wanted) || !record_manifest(rec, code) ||
            !form_is_readable(rec->labels, rec->location_count, form))
            continue;
        plan->manifest = *record_manifest(rec, code);
        set_sources(plan, rec, form);
        return;
    }
}

/* --- The locations --- */

/* The argument of fit(), which decides whether a location may get a new file. */
struct demand {
    struct volumes *volumes;
    bool uses_reserve; /* Full disks may be chosen too. */
};

static enum spread_fit fit(const void *arg, const struct ranked *at)
{
    const struct demand *demand = arg;
    bool fits =
        (volume_writable(at->state) || (demand->uses_reserve && at->state == VOLUME_FULL)) &&
        at->keeps && volumes_support(demand->volumes, at->location, FEATURE_FRAGMENTS);
    return fits ? SPREAD_FIT : SPREAD_UNFIT;
}

/* Chooses the plan's locations, and returns true if they make a complete form. */
static bool spread_files(struct conversion_plan *plan, const struct master *master,
                         struct spread *spread)
{
    const char *locations[CONVERSION_FILES_MAX];
    struct label labels[CONVERSION_FILES_MAX];
    unsigned replicas = master->config->replicas;
    spread->count = 0;
    spread_choose(spread, plan->code.data ? code_fragments(plan->code) : replicas);
    plan->count = spread->count;

    for (size_t i = 0; i < plan->count; i++) {
        plan->locations[i] = *spread->chosen[i];
        locations[i] = plan->locations[i].location;
        labels[i] = conversion_plan_file(plan, i).label;
    }

    const struct file_list files = {locations, labels, plan->count};
    return forms_assess(master->volumes, files, ALL_FILES, plan->code, replicas).complete;
}

/* Returns true if the conversion will remove a replica from the full disk of new file `i`. */
static bool relieves(const struct conversion_plan *plan, const struct record *rec, size_t i)
{
    bool has_source = false;
    for (size_t j = 0; j < plan->source_count; j++)
        has_source |= !strcmp(plan->sources[j].location, plan->locations[i].location);
    return has_source && plan->code.data && !rec->suspect &&
           plan->locations[i].state == VOLUME_FULL;
}

/* Returns false, and sets `result`, if the plan uses a replaced disk while fragments await repair.
 * Such a disk looks empty, but its space is needed for the fragments that are yet to be restored. A
 * full disk is exempt if the conversion frees space on it. */
static bool leaves_space_for_repair(const struct conversion_plan *plan,
                                    const struct locked_record *entry,
                                    struct conversion_result *result)
{
    const struct master *master = entry->worker->master;
    for (size_t i = 0; i < plan->count; i++) {
        const char *location = plan->locations[i].location;
        if (!code_fit_was_replaced(master->volumes, location) || relieves(plan, &entry->rec, i) ||
            !conversion_repairs_wait(master))
            continue;

        result->outcome = CONVERSION_REFUSED;
        (void)snprintf(result->why, sizeof result->why,
                       "%s was replaced, and repairs come first for its space. Run 'larder repair "
                       "--wait'",
                       location);
        return false;
    }
    return true;
}

/* Chooses the locations of the new files. Returns false, and sets `result`, if the disks cannot
 * take a complete form now. */
static bool choose_locations(struct conversion_plan *plan, const struct locked_record *entry,
                             struct conversion_result *result)
{
    const struct master *master = entry->worker->master;
    struct demand demand = {.volumes = master->volumes};
    struct spread spread = {.fit = fit, .arg = &demand};
    struct ranked *ranked;
    enum status st = volumes_rank(master->volumes, &entry->key, &ranked, &spread.ranked_count);
    if (st)
        return refuse(result, CONVERSION_FAILED, status_text(st));

    /* Fragments may use the reserve of full disks if the other disks are not enough. Decoded
     * replicas may not, and are also kept off disks that are nearly full. */
    spread.ranked = ranked;
    bool complete = spread_files(plan, master, &spread);
    demand.uses_reserve = !complete && plan->code.data;
    if (demand.uses_reserve)
        complete = spread_files(plan, master, &spread);
    free(ranked);

    if (!complete)
        return refuse(result, CONVERSION_WAITS,
                      plan->code.data
                          ? "too few disks accept fragments. Bring back those that are down"
                          : "fewer volumes than --replicas accept decoded objects. Bring back "
                            "those that are down, free some space, or add a volume");

    for (size_t i = 0; i < plan->count && !plan->code.data; i++)
        if (code_fit_is_nearly_full(master->volumes, plan->locations[i].location)) {
            result->outcome = CONVERSION_WAITS;
            (void)snprintf(result->why, sizeof result->why,
                           "decoding needs more space, and less than a tenth of %s is free. Delete "
                           "objects, or add a volume",
                           plan->locations[i].location);
            return false;
        }

    return leaves_space_for_repair(plan, entry, result);
}

bool conversion_plan_make(struct conversion_plan *plan, const struct locked_record *entry,
                          uint64_t size, struct conversion_result *result)
{
    const struct master *master = entry->worker->master;
    const struct record *rec = &entry->rec;

    if (!conversion_is_possible(master, result->why)) {
        result->outcome = CONVERSION_BLOCKED;
        return false;
    }
    if (rec->term == INDEX_NO_TERM)
        return refuse(result, CONVERSION_YIELDED, "the index may be out of date");
    if (rec->md5_pending)
        return refuse(result, CONVERSION_YIELDED, "the object's MD5 is still pending");

    /* An object that has fragments of another code is decoded to replicas, which is a plan without
     * a code. A replicated object gets the code of --erasure. */
    uint64_t files =
        evidence_files_on(master->volumes, rec, volume_readable) & ~record_bad_bits(rec);
    *plan = (struct conversion_plan){};
    if (record_has_fragments(rec)) {
        choose_fragments(plan, rec, files, master->config->erasure);
    } else {
        plan->code = plan->manifest.code = master->config->erasure;
        plan->manifest.size = size;
        memcpy(plan->manifest.md5, rec->md5, sizeof rec->md5);
        set_sources(plan, rec, files);
    }

    if (plan->source_count)
        return choose_locations(plan, entry, result);
    if (form_is_readable(rec->labels, rec->location_count, files))
        return refuse(result, CONVERSION_YIELDED, "the object must be repaired first");
    return refuse(result, CONVERSION_WAITS,
                  "an object cannot be read. Bring back the volumes that are down, or run 'larder "
                  "verify'");
}
