/* Interprets the master's status for operators; see report.h. */
#include "tools/larder/api/report.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/format/network/address.h"
#include "tools/larder/terminal/output.h"

enum { NAMES_MAX = 4 }; /* A sentence names at most this many volumes. */

bool report_is_healthy(const struct store_status *status, const struct volume_list *volumes)
{
    const struct status_problems *problems = &status->problems;
    bool good = !status->census.below && !status->census.own_below && !status->survives.confined;
    for (size_t i = 0; i < problems->count; i++)
        good = good && problems->list[i].refuses == HEALTH_WARNING;

    for (size_t i = 0; i < volumes->count; i++) {
        const struct listed_volume *volume = &volumes->items[i];
        good = good && volume->now.state == VOLUME_UP;
        for (size_t n = 0; n < volume->disk_count; n++) {
            const struct listed_disk *disk = &volume->disks[n];
            good = good && (volume_readable(disk->now.state) || disk->given_up);
        }
    }
    return good;
}

/* --- Where a volume is --- */

static void host_in_address(const struct listed_volume *volume, char host[ADDRESS_HOST_SIZE])
{
    struct address address;
    const char *text = volume->address;
    bool valid = !address_parse(&address, text, strlen(text), ADDRESS_PATH);
    (void)snprintf(host, ADDRESS_HOST_SIZE, "%s", valid ? address.host : text);
}

/* Returns whether `zone` can serve as the name of the machine at `host`. A volume's zone is its
 * host name by default, and the index remembers zones. So this is true if all volumes that have
 * reported their host name use that default, and `zone` has exactly the volumes at `host`. */
static bool zone_names_machine(const struct volume_list *volumes, const char *zone,
                               const char *host)
{
    bool has_example = false;
    for (size_t i = 0; i < volumes->count; i++) {
        const struct listed_volume *other = &volumes->items[i];
        const char *name = other->host, *its_zone = other->zoning.zone;
        char its_host[ADDRESS_HOST_SIZE];
        host_in_address(other, its_host);
        bool has_custom_zone = *name && strcasecmp(name, its_zone) != 0;
        bool is_at_host = strcmp(its_host, host) == 0;
        bool is_in_zone = strcmp(its_zone, zone) == 0;
        if (has_custom_zone || is_at_host != is_in_zone)
            return false;
        has_example = has_example || *name;
    }
    return has_example;
}

/* If the volume has reported no host name, this uses that of another volume with the same host in
 * its address, or else its zone. */
void report_find_machine(const struct volume_list *volumes, const struct listed_volume *volume,
                         char machine[ADDRESS_HOST_SIZE])
{
    const char *name = volume->host;
    if (!*name)
        host_in_address(volume, machine);
    for (size_t i = 0; !*name && i < volumes->count; i++) {
        char other[ADDRESS_HOST_SIZE];
        host_in_address(&volumes->items[i], other);
        if (strcmp(other, machine) == 0)
            name = volumes->items[i].host;
    }

    if (!*name && zone_names_machine(volumes, volume->zoning.zone, machine))
        name = volume->zoning.zone;
    if (*name)
        (void)snprintf(machine, ADDRESS_HOST_SIZE, "%s", name);
}

void report_each_volume(const struct volume_list *volumes,
                        void (*fn)(void *arg, const char *machine, bool first,
                                   const struct listed_volume *volume),
                        void *arg)
{
    size_t count = volumes->count;
    char (*machines)[ADDRESS_HOST_SIZE] = xcalloc(count, sizeof *machines);
    for (size_t i = 0; i < count; i++)
        report_find_machine(volumes, &volumes->items[i], machines[i]);

    /* Visit the volumes machine by machine. An emptied name marks a volume as visited. */
    for (size_t first = 0; first < count; first++) {
        for (size_t i = first; machines[first][0] && i < count; i++) {
            if (strcmp(machines[i], machines[first]) != 0)
                continue;
            fn(arg, machines[first], i == first, &volumes->items[i]);
            if (i != first)
                machines[i][0] = '\0';
        }
    }
    free(machines);
}

/* Appends a volume, as "HOST:DIR" if possible, to a list that has `count` volumes so far. Returns
 * false if the list is too long to name it. */
static bool add_to_list(struct buf *out, size_t count, const struct listed_volume *volume)
{
    if (count == NAMES_MAX)
        buf_adds(out, " and others");
    if (count >= NAMES_MAX)
        return false;

    buf_adds(out, count ? ", " : "");
    if (*volume->dir)
        buf_addf(out, "%s:%s", volume->host, volume->dir);
    else
        buf_adds(out, volume->address);
    return true;
}

/* --- States --- */

static enum shown_kind kind_of(enum volume_state state)
{
    switch (state) {
    case VOLUME_UNKNOWN:
        return SHOWN_UNKNOWN;
    case VOLUME_UP:
        return SHOWN_UP;
    case VOLUME_SLOW:
        return SHOWN_SLOW;
    case VOLUME_DRAINING:
        return SHOWN_DRAINING;
    case VOLUME_FULL:
        return SHOWN_FULL;
    case VOLUME_READ_ONLY:
        return SHOWN_READ_ONLY;
    case VOLUME_FOREIGN:
        return SHOWN_FOREIGN;
    case VOLUME_DOWN:
    case VOLUME_LOST:
        return SHOWN_OFFLINE;
    case VOLUME_UNRECOGNIZED:
    case VOLUME_STATE_COUNT:
        break;
    }
    return SHOWN_UNRECOGNIZED;
}

struct shown_state report_disk_state(const struct listed_disk *disk)
{
    if (disk->given_up)
        return (struct shown_state){SHOWN_GIVEN_UP, "given-up"};
    if (disk->stalled)
        return (struct shown_state){SHOWN_STALLED, "stalled"};
    enum volume_state state = disk->now.state;
    return (struct shown_state){state == VOLUME_DOWN ? SHOWN_DISK_DOWN : kind_of(state),
                                disk->now.state_text};
}

bool report_disk_matters(const struct listed_disk *disk)
{
    return !disk->unused || !volume_readable(disk->now.state);
}

bool report_same_state(struct shown_state a, struct shown_state b)
{
    return a.kind == b.kind && (a.kind != SHOWN_UNRECOGNIZED || strcmp(a.text, b.text) == 0);
}

struct shown_state report_common_state(const struct listed_volume *volume)
{
    struct shown_state common = {SHOWN_UP, volume_state_text(VOLUME_UP)};
    size_t count = 0;
    for (size_t i = 0; i < volume->disk_count; i++) {
        if (!report_disk_matters(&volume->disks[i]))
            continue;

        struct shown_state state = report_disk_state(&volume->disks[i]);
        if (count && !report_same_state(common, state))
            return (struct shown_state){SHOWN_DEGRADED, "degraded"};
        common = state;
        count++;
    }

    if (common.kind == SHOWN_DISK_DOWN)
        common.text = "disk down";
    return common;
}

struct shown_state report_volume_state(const struct listed_volume *volume)
{
    if (volume->now.state == VOLUME_UP)
        return report_common_state(volume);
    return (struct shown_state){kind_of(volume->now.state), volume->now.state_text};
}

/* --- Space --- */

static struct report_space space_of(uint64_t used, uint64_t left)
{
    double part = left ? (double)used / ((double)used + (double)left) : 1;
    return (struct report_space){true, left, (uint64_t)(100 * part)};
}

struct report_space report_space(const struct volume_condition *now)
{
    if (!now->total || volume_offline(now->state))
        return (struct report_space){};
    return space_of(now->used, now->usable);
}

struct report_space report_room(const struct status_room *room)
{
    if (!room->total)
        return (struct report_space){};
    return space_of(room->used, room->usable);
}

void report_describe_fit(struct buf *out, const struct store_status *status,
                         void (*add_bytes)(struct buf *out, uint64_t bytes))
{
    const struct status_room *room = &status->room;
    uint64_t bytes = room->fits, in_zones = room->fits_in_zones;
    uint64_t replicas = room->fits_replicas;
    uint64_t wanted = status->replicas;

    if (!room->has_fits) {
        buf_adds(
            out,
            "it is not known how much more data fits, because a volume has not reported its disks");
        return;
    }
    if (!bytes) {
        buf_adds(out, "no more data fits, because too few volumes are up and have free space");
        return;
    }

    buf_adds(out, "about ");
    add_bytes(out, bytes);
    progress_counts(out,
                    replicas < wanted ? " more data fits, but with only # replica~ instead of #"
                                      : " more data fits, with # replica~ of each object",
                    (uint64_t[]){replicas, wanted});

    if (!in_zones) {
        buf_adds(out, "; the replicas will span fewer zones than they should");
    } else if (in_zones < bytes - bytes / 10) {
        buf_adds(out, "; after the first ");
        add_bytes(out, in_zones);
        buf_adds(out, ", the replicas will span fewer zones");
    }

    if (room->fits_coded) {
        buf_adds(out, "; about ");
        add_bytes(out, room->fits_coded);
        buf_adds(out, " of large objects fit after conversion");
    }
}

bool report_is_coded(const struct store_status *status)
{
    const struct status_erasure *erasure = &status->erasure;

    /* A code has the form K+M. */
    return erasure->stored_codes.count || strchr(erasure->code, '+');
}

/* With shards, the status is already made up of their leaders' parts. */
bool report_lacks_conversions(const struct store_status *status)
{
    return *status->erasure.code && !store_status_is_leader(status) && !status->has_shards;
}

void report_describe_erasure(struct buf *out, const struct store_status *status,
                             const struct store_status *leader)
{
    const struct status_erasure *erasure = &status->erasure;
    const struct status_texts *stored = &erasure->stored_codes;
    const char *code = erasure->code;
    uint64_t awaiting = erasure->awaiting_keys;
    if (!status->has_erasure)
        return;

    buf_adds(out, *code ? code : "not set, so objects stay as they are");
    progress_counts(out, "; # coded object~", (uint64_t[]){erasure->coded_keys});
    for (size_t i = 0; i < stored->count; i++)
        if (stored->count > 1 || strcmp(stored->list[i], code) != 0)
            buf_addf(out, " %s %s", i ? "or" : "in", stored->list[i]);

    if (awaiting) {
        progress_counts(out, ", and # object~ (", &awaiting);
        progress_bytes(out, erasure->awaiting_bytes);
        buf_adds(out, ") awaiting conversion");
    } else if (*code) {
        buf_adds(out, ", and none awaiting conversion");
    }
    buf_adds(out, ", ");
    report_describe_count(out, status);

    if (leader)
        erasure = &leader->erasure;
    else if (awaiting && report_lacks_conversions(status))
        buf_adds(out, ". Only the leader knows whether conversions fail");
    if (*erasure->waiting)
        buf_addf(out, ". Conversion waits: %s", erasure->waiting);
    if (*erasure->failure)
        buf_addf(out, ". Last failure: %s", erasure->failure);
}

/* Returns how full the fullest of the volume's working disks is, in percent. Sets *of_inodes if
 * that is its share of used inodes. */
static uint64_t highest_use(const struct listed_volume *volume, bool *of_inodes)
{
    uint64_t highest = 0;
    for (size_t i = 0; i < volume->disk_count; i++) {
        const struct listed_disk *disk = &volume->disks[i];
        uint64_t of_bytes = report_space(&disk->now).percent_used;
        uint64_t percent = disk->inodes_percent > of_bytes ? disk->inodes_percent : of_bytes;
        if (disk->now.state == VOLUME_UP && report_disk_matters(disk) && percent > highest) {
            highest = percent;
            *of_inodes = percent > of_bytes;
        }
    }
    return highest;
}

static bool has_full_disk(const struct volume_list *volumes)
{
    for (size_t i = 0; i < volumes->count; i++)
        for (size_t j = 0; j < volumes->items[i].disk_count; j++)
            if (volumes->items[i].disks[j].now.state == VOLUME_FULL)
                return true;
    return false;
}

void report_describe_low_space(struct buf *out, const struct store_status *status,
                               const struct volume_list *volumes)
{
    size_t count = 0;
    for (size_t i = 0; i < volumes->count; i++) {
        const struct listed_volume *volume = &volumes->items[i];
        uint64_t percent = 0;
        bool of_inodes = false;
        if (volume->now.state == VOLUME_UP || volume->now.state == VOLUME_SLOW)
            percent = highest_use(volume, &of_inodes);
        if (percent < REPORT_WARNING_PERCENT)
            continue;

        buf_adds(out, count ? "" : "disk space is running out on ");
        if (add_to_list(out, count, volume))
            buf_addf(out, " (%" PRIu64 "%% %sused)", percent, of_inodes ? "of its inodes " : "");
        count++;
    }
    if (count)
        buf_adds(out, ". Add a disk or delete objects; see larder-disks(7)");

    uint64_t part_bytes = status->buckets.total[TOTAL_PART_BYTES];
    if (part_bytes && (count || has_full_disk(volumes))) {
        buf_adds(out, count ? ". The" : "the");
        buf_adds(out, " parts of unfinished uploads take ");
        progress_bytes(out, part_bytes);
        buf_adds(out, " per replica. 'larder uploads' lists and aborts them");
    }
}

/* --- Other sentences --- */

/* This uses the text and not the parsed effect, because an effect that only a newer release knows
 * is parsed as HEALTH_ALL too. Such an effect is shown as it was sent. */
const char *report_refused(const struct status_problem *problem)
{
    return strcmp(problem->refuses_text, "all") == 0 ? "reads and writes" : problem->refuses_text;
}

void report_describe_encryption(struct buf *out, const struct volume_list *volumes)
{
    size_t declared = 0, listed = 0;
    for (size_t i = 0; i < volumes->count; i++)
        declared += volumes->items[i].encrypted;
    if (!declared)
        return;

    buf_adds(out, declared == volumes->count
                      ? "every volume has declared --encrypted-disks"
                      : "not confirmed to S3 clients, because --encrypted-disks has not been "
                        "declared by ");
    for (size_t i = 0; i < volumes->count; i++)
        if (!volumes->items[i].encrypted)
            (void)add_to_list(out, listed++, &volumes->items[i]);
}

void report_advise_backup(struct buf *out, const struct store_status *status)
{
    if (status->secured && !status->offsite.count && !status->offsite_unknown && !status->partial)
        buf_adds(out, "the store knows of no backup. To set one up, see larder-offsite(7)");
}

void report_advise_alerts(struct buf *out, const struct store_status *status)
{
    if (status->lacks_alerts)
        buf_adds(out, "the store sends no alerts. To hear of a failed disk or backup, run 'larder "
                      "config set alert URL'; see larder-metrics(7)");
}

/* The advice is only for a volume that may never have belonged to the store. A foreign volume
 * without an explanation in `why` is a member whose disk was wiped or is not mounted. */
void report_describe_removal(struct buf *out, const struct listed_volume *volume)
{
    if (volume->now.state == VOLUME_FOREIGN && !volume->displaced && !volume->stale && *volume->why)
        buf_addf(out, "If this volume was added by mistake, run 'larder remove-volume --lost %s'",
                 volume->name);
}

void report_describe_count(struct buf *out, const struct store_status *status)
{
    const struct status_census *census = &status->census;
    uint64_t age = census->age_seconds;
    if (status->partial) {
        buf_adds(out, "some shards are missing");
    } else if (!census->whole) {
        buf_adds(out, "being counted");
    } else if (age) {
        buf_adds(out, "counted ");
        progress_duration(out, age * 1000);
        buf_adds(out, " ago");
    } else {
        buf_adds(out, "counted a moment ago");
    }
}

void report_describe_shard_move(struct buf *out, const struct status_move *move, const char *noun)
{
    /* One of `joins` and `leaves` is the shard's number, and the other is 0. */
    progress_counts(out,
                    move->joins ? "shard # is joining: # of about # "
                                : "shard # is leaving: # of about # ",
                    (uint64_t[]){move->joins + move->leaves, move->passed, move->total});
    buf_adds(out, noun);
    progress_counts(out, move->joins ? " checked, # moved" : " moved", &move->moved);
    if (move->awaited)
        progress_counts(out, "; waiting for shard #", &move->awaited);
}
