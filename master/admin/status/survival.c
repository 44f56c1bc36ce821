/* This file works out which failures the store survives, and puts it into words; see survival.h. */
#include "master/admin/status/survival.h"

#include <inttypes.h>
#include <stdcountof.h>

#include "common/base/buf.h"
#include "common/protocol/reports/store_status.h"
#include "master/cluster/cluster.h"
#include "master/config.h"
#include "master/context.h"
#include "master/health/health.h"
#include "master/index/trust.h"
#include "master/repair/census/census.h"
#include "master/volumes/placement/machine_layout.h"
#include "master/volumes/placement/redundancy.h"
#include "master/volumes/volumes.h"

/* --- The numbers --- */

void survival_set_unknown(struct survival *survival, const char *why)
{
    survival->unknown = why;
    survival->zones = survival->disks = survival->volumes = -1;
}

/* Returns how many of the `count` holders of an object's replicas may fail. */
static int64_t spare(unsigned count)
{
    return count ? count - 1 : 0;
}

struct survival survival_assess(struct master *master, const struct census_report *census)
{
    const struct config *config = master->config;
    struct redundancy_outlook outlook =
        redundancy_get_outlook(master->volumes, config->replicas, config->min_replicas);

    /*
     * Find the lowest redundancy among new objects and stored keys. `any` is false if there are no
     * keys, and no object can be stored.
     */
    const struct census_count *counts[] = {&census->count, &census->internal};
    struct redundancy weakest = outlook.new_objects;
    bool any = weakest.volumes > 0;
    for (size_t i = 0; i < countof(counts); i++)
        if (counts[i]->keys) {
            weakest = any ? redundancy_min(weakest, counts[i]->weakest) : counts[i]->weakest;
            any = true;
        }
    if (config->erasure.data)
        weakest = redundancy_min(weakest, redundancy_of_code(master->volumes, &config->erasure));

    struct survival survival = {.zones = outlook.zoned ? spare(weakest.zones) : -1,
                                .disks = outlook.disks_known ? spare(weakest.disks) : -1,
                                .volumes = spare(weakest.volumes),
                                .crowded = census->count.crowded + census->internal.crowded,
                                .machines = outlook.machines,
                                .one_zone = outlook.one_zone,
                                .zone_closed = outlook.zone_closed,
                                .sleeps = volumes_wake_hours(master->volumes).minutes > 0,
                                .single_master = !cluster_has_other_masters(master->cluster)};
    survival.confined =
        machine_layout_get(master->volumes, config->replicas).spreads ? census_confined(census) : 0;

    if (trust_must_confirm(master))
        survival_set_unknown(&survival, "not known yet: the index may not match the volumes");
    else if (!outlook.checked)
        survival_set_unknown(&survival, "not known yet: the volumes are being checked");
    else if (!census->complete)
        survival_set_unknown(&survival, "not known yet: the replicas are being counted");
    else if (!any)
        survival_set_unknown(&survival, "not known yet: too few volumes accept objects");
    return survival;
}

static void lower_to(int64_t *number, int64_t limit)
{
    if (limit < *number)
        *number = limit;
}

void survival_merge_shard(struct survival *survival, const struct store_status *shard)
{
    survival->sharded = true;
    if (!shard) {
        survival_set_unknown(survival, "not known: a shard does not respond");
        return;
    }

    const struct status_survives *other = &shard->survives;
    survival->crowded += other->crowded;
    survival->confined += other->confined;
    survival->single_master |= other->single_master;
    lower_to(&survival->zones, other->zones);
    lower_to(&survival->disks, other->disks);
    lower_to(&survival->volumes, other->volumes);

    if (survival->volumes < 0 && !survival->unknown)
        survival_set_unknown(survival, "not known yet: a shard has not counted its replicas");
}

/* --- The words --- */

static const char *zone_word(const struct survival *survival)
{
    return survival->machines ? "machine" : "zone";
}

/* Appends text such as "any two disks". `count` is at least 1. */
static void add_any(struct buf *out, int64_t count, const char *noun)
{
    static const char *const words[] = {"one", "two",   "three", "four", "five",
                                        "six", "seven", "eight", "nine"};
    if (count <= (int64_t)(countof(words)))
        buf_addf(out, "any %s %s%s", words[count - 1], noun, count == 1 ? "" : "s");
    else
        buf_addf(out, "any %" PRId64 " %ss", count, noun);
}

static const char *why_no_failure(const struct census_report *census, const struct config *config)
{
    if (census->count.replicas[0] || census->internal.replicas[0])
        return census->count.coded || census->internal.coded
                   ? "some objects already cannot be read"
                   : "some objects already have no available replica";
    if (config->replicas == 1)
        return "there is only one replica";
    if (census->count.replicas[1] || census->internal.replicas[1])
        return "some objects have only one available replica";
    if (census->count.coded_below || census->internal.coded_below)
        return "some erasure-coded objects have no fragment to spare";
    return "some objects are, or would be, stored on only one volume";
}

/*
 * Appends the statement for a store that survives the failure of at least one volume. A negative
 * number is unknown. "Parts" are the disks, or the volumes if the disks are unknown.
 */
static void add_statement(struct buf *out, const struct survival *survival)
{
    const char *zone = zone_word(survival);
    int64_t parts = survival->disks < 0 ? survival->volumes : survival->disks;
    const char *part = survival->disks < 0 ? "volume" : "disk";

    if (survival->disks == 0 && survival->zones <= 0) {
        add_any(out, survival->volumes, "volume");
        buf_adds(out, ", but not the loss of a drive: several volumes are on the same drive");
    } else if (survival->zones < 0) {
        add_any(out, survival->volumes, "volume");
        if (parts < survival->volumes) {
            buf_adds(out, ", or ");
            add_any(out, parts, part);
        }
    } else if (survival->zones == 0) {
        add_any(out, parts, part);
        buf_addf(out, ", but not the loss of %s %s", survival->one_zone ? "the" : "a", zone);
    } else {
        add_any(out, survival->zones, zone);
        if (parts > survival->zones) {
            buf_adds(out, ", or ");
            add_any(out, parts, part);
        }
    }
}

static void add_note(struct store_status *status, const char *note)
{
    status_texts_add(&status->survives.statement.notes, &status->memory, note);
}

/* Adds the note that has been composed in `note`, and empties that buffer. */
static void add_composed(struct store_status *status, struct buf *note)
{
    add_note(status, buf_text(note));
    buf_free(note);
}

static const char *note_on_masters(const struct survival *survival, const struct config *config)
{
    if (!survival->single_master)
        return "To stay available, the store needs a master and a majority of etcd's nodes.";
    if (survival->sharded)
        return "A shard with a single master is unavailable while that master's machine is down.";
    if (config->cluster.count)
        return "No other master is known to be running, so the store may depend on this one.";
    return "The store is unavailable while the master's machine is down.";
}

/* Sets `notes` and `disclaimers`. The last note is always about the masters. */
static void add_notes(struct store_status *status, const struct survival *survival,
                      const struct config *config)
{
    struct buf note = {};
    if (survival->disks >= 0 && survival->disks < survival->zones) {
        buf_addf(&note, "But these %ss share a drive, so they can fail together: objects ",
                 zone_word(survival));
        buf_adds(&note, survival->disks ? "survive only the loss of "
                                        : "do not survive the loss of a drive");
        if (survival->disks)
            add_any(&note, survival->disks, "disk");
        buf_addc(&note, '.');
        add_composed(status, &note);
    } else if (survival->disks > 0 && survival->disks < survival->volumes) {
        add_note(status, "Volumes that share a drive count as one disk.");
    }

    if (survival->crowded && !survival->unknown) {
        buf_addf(&note, "%" PRIu64 " %s replicas %s too few %ss; repair %s.", survival->crowded,
                 survival->crowded == 1 ? "object has its" : "objects have their",
                 survival->machines ? "on" : "in", zone_word(survival),
                 survival->zone_closed ? "will move them when other volumes can accept them"
                                       : "is moving them");
        add_composed(status, &note);
    }

    if (survival->volumes > 0 && survival->sleeps)
        add_note(status, "That assumes that the sleeping disks still work. 'larder ok-to-stop "
                         "MACHINE' tests them.");

    if (survival->volumes > 0 && config->min_replicas > 1) {
        buf_addf(&note, "Surviving means losing no data; writes need %u available volumes.",
                 config->min_replicas);
        add_composed(status, &note);
    } else if (survival->volumes > 0) {
        add_note(status, "Surviving means losing no data.");
    }
    add_note(status, note_on_masters(survival, config));
    /* The disclaimers are the notes on what surviving means and on the masters, which come last. */
    status->survives.statement.disclaimers = survival->volumes > 0 ? 2 : 1;
}

void survival_fill_status(const struct survival *survival, const struct census_report *census,
                          const struct config *config, struct store_status *status)
{
    SCOPED_BUF text = {};
    if (survival->unknown)
        buf_adds(&text, survival->unknown);
    else if (survival->volumes == 0)
        buf_addf(&text, "no failure: %s", why_no_failure(census, config));
    else
        add_statement(&text, survival);

    status->survives =
        (struct status_survives){.known = !survival->unknown,
                                 .zones = survival->zones,
                                 .disks = survival->disks,
                                 .volumes = survival->volumes,
                                 .machines = survival->zones >= 0 && survival->machines,
                                 .crowded = survival->crowded,
                                 .confined = survival->confined,
                                 .single_master = survival->single_master,
                                 .supervised = health_has_roster(),
                                 .statement.text = wire_copy(&status->memory, buf_text(&text))};

    add_notes(status, survival, config);
}
