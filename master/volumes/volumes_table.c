/*
 * This file implements the volume table and records the results of health checks in it. One
 * read-write lock protects the table, and is held only briefly. Every request reads the table,
 * while health checks write to it a few times per second for each volume.
 *
 * All state changes go through volumes_set_state(), which logs them and updates the timestamps.
 *
 * Entries are never deleted or moved in memory, so positions and names stay valid without the lock.
 */
#include "master/volumes/volumes_state.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/lock.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/base/table.h"
#include "common/http/client/http_signing.h"
#include "common/http/http_tls.h"
#include "master/volumes/disks.h"
#include "master/volumes/layout.h"
#include "master/volumes/placement/spread.h"

enum {
    SETTLED_MS = 3000,     /* See volumes_settled(). */
    CLAIMS_MS = 10 * 1000, /* See volumes_is_settling(). */
    AWAITED_MS = 60 * 1000 /* The janitor offers a waiting repair several times in this time. */
};

struct volumes *volumes_new(unsigned subvolumes, uint64_t down_after_ms)
{
    struct volumes *volumes = xcalloc(1, sizeof *volumes);
    volumes->subvolumes = subvolumes;
    volumes->down_after_ms = down_after_ms;
    volumes->loss_count = VOLUMES_FIRST_LOSS_COUNT;
    (void)pthread_rwlock_init(&volumes->lock, NULL);
    return volumes;
}

void volumes_free(struct volumes *volumes)
{
    if (!volumes)
        return;

    for (size_t i = 0; i < volumes->count; i++) {
        free(volumes->list[i]->subvolumes);
        free(volumes->list[i]);
    }

    free(volumes->list);
    free(volumes->shares);
    free(volumes->zonings);
    (void)pthread_rwlock_destroy(&volumes->lock);
    free(volumes);
}

void volumes_add_name(struct volumes *volumes, struct volume *volume)
{
    struct volume **slot =
        &volumes->by_name[hash_bytes(0, volume->name, volume->name_len) % VOLUME_SLOTS];
    volume->next_in_slot = *slot;
    *slot = volume;
    volumes->has_paths |= strchr(volume->name, '/') != NULL;
}

static struct volume *find_name(const struct volumes *volumes, const char *name, size_t len)
{
    struct volume *volume = volumes->by_name[hash_bytes(0, name, len) % VOLUME_SLOTS];
    while (volume && (volume->name_len != len || memcmp(volume->name, name, len) != 0))
        volume = volume->next_in_slot;
    return volume;
}

struct volume *volumes_by_name(const struct volumes *volumes, const char *name)
{
    return find_name(volumes, name, strlen(name));
}

struct volume *volumes_by_location(const struct volumes *volumes, const char *location,
                                   const char **rest)
{
    /* Try the longest possible name first, and then drop one part of the path at a time. If no name
     * has a path, the name simply ends at the first slash. */
    const char *end = strchrnul(location, volumes->has_paths ? '\0' : '/');
    for (; end; end = memrchr(location, '/', (size_t)(end - location))) {
        struct volume *volume = find_name(volumes, location, (size_t)(end - location));
        if (volume) {
            *rest = *end ? end + 1 : end;
            return volume;
        }
    }
    return NULL;
}

size_t volumes_count(struct volumes *volumes)
{
    SCOPED_READ_LOCK(&volumes->lock);
    return volumes->count;
}

size_t volumes_members(struct volumes *volumes)
{
    size_t count = 0;
    SCOPED_READ_LOCK(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++)
        count += !volumes->list[i]->facts.removed;
    return count;
}

size_t volumes_responding(struct volumes *volumes)
{
    size_t count = 0;
    SCOPED_READ_LOCK(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++)
        count += !volumes->list[i]->facts.removed && volumes->list[i]->state != VOLUME_DOWN;
    return count;
}

size_t volumes_with_slow_disks(struct volumes *volumes, size_t except)
{
    size_t count = 0;
    SCOPED_READ_LOCK(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++) {
        const struct volume *volume = volumes->list[i];
        bool is_slow = false;
        for (size_t j = 0; j < volume->subvolume_count; j++)
            is_slow = is_slow || volume->subvolumes[j].slow;
        count += is_slow && i != except && !volume->facts.removed;
    }
    return count;
}

const char *volumes_name(struct volumes *volumes, size_t i)
{
    SCOPED_READ_LOCK(&volumes->lock);
    const char *name = volumes->list[i]->name; /* A name is never changed or freed. */
    return name;
}

const struct subvolume_report *volumes_disk_report(const struct volume *volume,
                                                   const char *subvolume)
{
    const struct subvolume_report *root = NULL;
    for (size_t i = 0; i < volume->subvolume_count; i++) {
        const struct subvolume_report *report = &volume->subvolumes[i];
        if (strcmp(report->name, subvolume) == 0)
            return report;
        if (!*report->name)
            root = report;
    }
    return root;
}

enum volume_state volumes_state_of(const struct volume *volume, const char *subvolume)
{
    enum volume_state state = volume->facts.removed ? VOLUME_FOREIGN : volume->state;
    if (volume->is_stopping && state == VOLUME_UP)
        state = VOLUME_SLOW;
    if (volume->facts.draining && state < VOLUME_DRAINING)
        state = VOLUME_DRAINING;
    /* `waits` applies to all of the volume's disks, even those that do not exist yet. */
    if (volume->waits && state < VOLUME_READ_ONLY)
        state = VOLUME_READ_ONLY;
    const struct subvolume_report *disk = subvolume ? volumes_disk_report(volume, subvolume) : NULL;
    return disk && disk->state > state ? disk->state : state;
}

bool volumes_keeps_replicas(const struct volume *volume, const char *subvolume)
{
    if (subvolume && disks_is_given_up(volume, subvolume))
        return false;
    for (size_t i = 0; subvolume && i < volume->subvolume_count; i++)
        if (volume->subvolumes[i].lost && strcmp(volume->subvolumes[i].name, subvolume) == 0)
            return false;
    return !volume->lost && !volume->facts.draining && !volume->facts.removed &&
           volume->state != VOLUME_FOREIGN;
}

void volumes_update_digest(struct volumes *volumes, struct volume *volume)
{
    if (volume->in_digest == volumes_keeps_replicas(volume, NULL))
        return;
    volume->in_digest = !volume->in_digest;
    volumes->keeping_digest ^= hash_bytes(0, volume->name, volume->name_len);
}

void volumes_update_encrypted(struct volumes *volumes)
{
    size_t members = 0, encrypted = 0;
    for (size_t i = 0; i < volumes->count; i++) {
        if (volumes->list[i]->facts.removed)
            continue;
        members++;
        encrypted += volumes->list[i]->encrypted;
    }
    atomic_store(&volumes->all_encrypted, members && encrypted == members);
}

/* Adopts the wake hours of the first volume that has any. Ignores volumes that have stopped
 * responding. The caller holds the write lock. */
static void update_wake_hours(struct volumes *volumes)
{
    struct wake_hours hours = {};
    for (size_t i = 0; i < volumes->count && !hours.minutes; i++)
        if (!volumes->list[i]->facts.removed && volumes->list[i]->missed_checks < 2)
            hours = volumes->list[i]->wake_hours;
    atomic_store(&volumes->wake_hours, hours);
}

struct wake_hours volumes_wake_hours(struct volumes *volumes)
{
    return atomic_load(&volumes->wake_hours);
}

unsigned volumes_spin_up_ms(struct volumes *volumes, const char *location)
{
    const char *disk;
    unsigned ms = wake_hours_spin_up_ms(volumes_wake_hours(volumes));
    if (!ms || !location)
        return ms;

    SCOPED_READ_LOCK(&volumes->lock);
    const struct volume *volume = volumes_by_location(volumes, location, &disk);
    ms = volume ? wake_hours_spin_up_ms(volume->wake_hours) : 0;
    return ms;
}

bool volumes_all_encrypted(struct volumes *volumes)
{
    return atomic_load(&volumes->all_encrypted);
}

bool volumes_any_encrypted(struct volumes *volumes)
{
    bool found = false;
    SCOPED_READ_LOCK(&volumes->lock);
    for (size_t i = 0; i < volumes->count && !found; i++)
        found = volumes->list[i]->encrypted && !volumes->list[i]->facts.removed;
    return found;
}

/* --- Queries about a replica location --- */

/* The status of a replica location. A location on an unknown volume is assumed to be usable. */
struct location_status {
    enum volume_state state;
    enum volume_kind kind;
    enum release release;
    unsigned features;
    bool keeps, removed, responded, unresponsive, settled;
};

static struct location_status status_of(struct volumes *volumes, const char *location)
{
    struct location_status status = {.state = VOLUME_UNKNOWN, .kind = VOLUME_WEBDAV, .keeps = true};
    const char *disk;

    SCOPED_READ_LOCK(&volumes->lock);
    const struct volume *volume = volumes_by_location(volumes, location, &disk);
    if (volume)
        status = (struct location_status){
            .state = volumes_state_of(volume, disk),
            .kind = volume->kind,
            .release = volume->release,
            .features = volume->features,
            .keeps = volumes_keeps_replicas(volume, disk),
            .removed = volume->facts.removed || disks_is_given_up(volume, disk),
            .responded = volume->responded,
            .unresponsive = volume->missed_checks >= 2,
            .settled = !volume->recent && volume->up_since_ms &&
                       loop_now_ms() - volume->up_since_ms >= SETTLED_MS};
    return status;
}

enum volume_state volumes_state(struct volumes *volumes, const char *location)
{
    return status_of(volumes, location).state;
}

enum volume_kind volumes_kind(struct volumes *volumes, const char *location)
{
    return status_of(volumes, location).kind;
}

bool volumes_support(struct volumes *volumes, const char *location, enum feature feature)
{
    return status_of(volumes, location).features & feature;
}

bool volumes_has_responded(struct volumes *volumes, const char *location)
{
    return status_of(volumes, location).responded;
}

enum release volumes_release(struct volumes *volumes, const char *location)
{
    return status_of(volumes, location).release;
}

bool volumes_keeps(struct volumes *volumes, const char *location)
{
    return status_of(volumes, location).keeps;
}

bool volumes_is_removed(struct volumes *volumes, const char *location)
{
    return status_of(volumes, location).removed;
}

bool volumes_unresponsive(struct volumes *volumes, const char *location)
{
    return status_of(volumes, location).unresponsive;
}

bool volumes_stalled(struct volumes *volumes, const char *location)
{
    const char *name;
    SCOPED_READ_LOCK(&volumes->lock);
    const struct volume *volume = volumes_by_location(volumes, location, &name);
    const struct subvolume_report *disk = volume ? volumes_disk_report(volume, name) : NULL;
    return disk && disk->stalled_ms;
}

bool volumes_settled(struct volumes *volumes, const char *location)
{
    return status_of(volumes, location).settled;
}

/* Fills in the placement order. The caller holds the lock, and `list` is large enough for all
 * volumes. */
static enum status rank(const struct volumes *volumes, const struct key *key, struct ranked *list,
                        size_t *count)
{
    struct location *locations = xmalloc(volumes->count * sizeof *locations);
    /* NOLINTNEXTLINE(bugprone-sizeof-expression): this is an array of pointers */
    const struct volume **members = xmalloc(volumes->count * sizeof *members);
    const char **names = xmalloc(volumes->count * sizeof *names);
    uint64_t *weights = xmalloc(volumes->count * sizeof *weights);

    for (size_t i = 0; i < volumes->count; i++)
        if (!volumes->list[i]->facts.removed) {
            members[*count] = volumes->list[i];
            weights[*count] = volumes->list[i]->effective_weight;
            names[(*count)++] = volumes->list[i]->name;
        }
    enum status st = placement_rank_weighted(key, names, volumes->weighted ? weights : NULL, *count,
                                             volumes->subvolumes, locations);

    for (size_t i = 0; !st && i < *count; i++) {
        const struct volume *volume = members[locations[i].volume];
        const char *disk = locations[i].name + volume->name_len;
        disk += *disk == '/';
        memcpy(list[i].location, locations[i].name, sizeof list[i].location);
        list[i].state = volumes_state_of(volume, disk);
        list[i].kind = volume->kind;
        list[i].zone = volume->zone;
        list[i].drive_group = volumes->has_drive_groups ? volume->drive_group + 1 : 0;
        list[i].keeps = volumes_keeps_replicas(volume, disk);
    }

    free(locations);
    free(members);
    free(names);
    free(weights);
    return st;
}

/* Implements volumes_rank(). The caller holds the lock. */
static enum status list_ranked(const struct volumes *volumes, const struct key *key,
                               struct ranked **list, size_t *count)
{
    *count = 0;
    *list = NULL;
    if (!volumes->count)
        return ST_OK;

    *list = xmalloc(volumes->count * sizeof **list);
    enum status st = rank(volumes, key, *list, count);
    if (st) {
        free(*list);
        *list = NULL;
    }
    return st;
}

enum status volumes_rank(struct volumes *volumes, const struct key *key, struct ranked **list,
                         size_t *count)
{
    SCOPED_READ_LOCK(&volumes->lock);
    return list_ranked(volumes, key, list, count);
}

static enum spread_fit fits_if_kept(const void *, const struct ranked *location)
{
    return location->keeps ? SPREAD_FIT : SPREAD_UNFIT;
}

enum status volumes_choose(const struct volumes *volumes, const struct key *key, size_t wanted,
                           struct ranked **list, size_t *count)
{
    struct spread spread = {.fit = fits_if_kept};
    enum status st = list_ranked(volumes, key, list, &spread.ranked_count);
    spread.ranked = *list;
    *count = 0;
    if (st || !*list)
        return st;

    spread_choose(&spread, wanted);
    /* The chosen entries are in list order, so none is overwritten before it has been moved. */
    for (size_t i = 0; i < spread.count; i++)
        (*list)[i] = *spread.chosen[i];
    *count = spread.count;
    return ST_OK;
}

enum status volumes_wanted(struct volumes *volumes, const struct key *key, size_t wanted,
                           struct ranked **list, size_t *count)
{
    SCOPED_READ_LOCK(&volumes->lock);
    return volumes_choose(volumes, key, wanted, list, count);
}

/* The fingerprint is an FNV-1a hash of which volumes and disks are unreadable, and which disks were
 * replaced. */
uint64_t volumes_reach_fingerprint(struct volumes *volumes)
{
    uint64_t fingerprint = 14695981039346656037ULL;
    SCOPED_READ_LOCK(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++) {
        const struct volume *volume = volumes->list[i];
        fingerprint = (fingerprint ^ (2U + volume_readable(volumes_state_of(volume, NULL)))) *
                      1099511628211ULL;
        for (size_t j = 0; j < volume->subvolume_count; j++)
            if (!volume_readable(volume->subvolumes[j].state))
                fingerprint = (fingerprint ^ (4 + disks_number(volume->subvolumes[j].name))) *
                              1099511628211ULL;
        fingerprint = (fingerprint ^ disks_fingerprint(volume)) * 1099511628211ULL;
    }
    return fingerprint;
}

size_t volumes_keeping(struct volumes *volumes)
{
    size_t count = 0;
    SCOPED_READ_LOCK(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++)
        count += volumes_keeps_replicas(volumes->list[i], NULL);
    return count;
}

/* Returns true, and counts the loss, if a volume or disk has been down for --down-after.
 * `down_since_ms` is 0 if it is not down. `disk` is "" for the whole volume. */
static bool becomes_lost(struct volumes *volumes, const struct volume *volume, const char *disk,
                         uint64_t down_since_ms, uint64_t now)
{
    if (!down_since_ms || volume->facts.removed || now - down_since_ms < volumes->down_after_ms)
        return false;

    log_event(LOG_WARN, "volumes", "volume=%s%s%s event=lost down_seconds=%" PRIu64, volume->name,
              *disk ? " disk=" : "", disk, (now - down_since_ms) / 1000);
    volumes->loss_count++;
    return true;
}

uint64_t volumes_loss_count(struct volumes *volumes)
{
    SCOPED_WRITE_LOCK(&volumes->lock);
    /* The clock is read under the lock, so that no volume can have gone down after `now`. */
    uint64_t now = loop_now_ms();
    for (size_t i = 0; i < volumes->count; i++) {
        struct volume *volume = volumes->list[i];
        for (size_t j = 0; j < volume->subvolume_count; j++) {
            struct subvolume_report *disk = &volume->subvolumes[j];
            if (!disk->lost)
                disk->lost = becomes_lost(volumes, volume, disk->name, disk->down_since_ms, now);
        }
        if (!volume->lost)
            volume->lost = becomes_lost(volumes, volume, "", volume->down_since_ms, now);
        volumes_update_digest(volumes, volume);
    }

    volumes->loss_count += volumes_zone_opened(volumes);
    return volumes->loss_count;
}

void volumes_set_state(struct volume *volume, enum volume_state state, const char *why)
{
    if (volume->state == state)
        return;

    enum log_level level = volume_readable(state) ? LOG_INFO : LOG_WARN;
    log_event(level, "volumes", "volume=%s from=%s to=%s reason=\"%s\"", volume->name,
              volume_state_text(volume->state), volume_state_text(state), why);

    volume->state = state;
    volume->up_since_ms = state == VOLUME_UP ? loop_now_ms() : 0;
    volume->down_since_ms = state == VOLUME_DOWN ? loop_now_ms() : 0;
    if (state == VOLUME_UP)
        volume->lost = false;
}

void volumes_failed(struct volumes *volumes, const char *location)
{
    const char *name;
    SCOPED_WRITE_LOCK(&volumes->lock);
    struct volume *volume = volumes_by_location(volumes, location, &name);
    if (volume) {
        const struct subvolume_report *disk = volumes_disk_report(volume, name);
        volume->errors++;
        if (volume->state != VOLUME_FOREIGN && !(disk && disk->stalled_ms))
            volumes_set_state(volume, VOLUME_DOWN, "a request got no response");
    }
}

/* Returns true if a writable disk lacks the space for `size` bytes. `usable` leaves out the reserve
 * and 1/32 of it, but one last object may take that margin. */
static bool lacks_space(const struct volume *volume, const char *name, uint64_t size)
{
    const struct subvolume_report *disk = volumes_disk_report(volume, name);
    return disk && disk->total && volume_writable(volumes_state_of(volume, name)) &&
           size > disk->usable + (disk->free - disk->usable) / 33;
}

bool volumes_lack_space(struct volumes *volumes, const char *location, uint64_t size)
{
    const char *name;
    SCOPED_READ_LOCK(&volumes->lock);
    const struct volume *volume = volumes_by_location(volumes, location, &name);
    return volume && lacks_space(volume, name, size);
}

void volumes_await_space(struct volumes *volumes, const char *location, uint64_t size)
{
    const char *name;
    SCOPED_WRITE_LOCK(&volumes->lock);
    struct volume *volume = volumes_by_location(volumes, location, &name);
    if (volume) {
        (void)snprintf(volume->awaited.disk, sizeof volume->awaited.disk, "%s", name);
        volume->awaited.size = size;
        volume->awaited.at_ms = loop_now_ms();
    }
}

bool volumes_holds_up_repair(const struct volume *volume)
{
    return loop_now_ms() - volume->awaited.at_ms < AWAITED_MS &&
           lacks_space(volume, volume->awaited.disk, volume->awaited.size);
}

bool volumes_are_claimed(struct volumes *volumes, const char *name)
{
    SCOPED_READ_LOCK(&volumes->lock);
    const struct volume *volume = volumes_by_name(volumes, name);
    return !volume || (volume->state != VOLUME_UNKNOWN && volume->state != VOLUME_FOREIGN &&
                       !volumes_is_settling(volume));
}

bool volumes_refused(struct volumes *volumes, const char *name, char why[VOLUMES_WHY])
{
    SCOPED_READ_LOCK(&volumes->lock);
    const struct volume *volume = volumes_by_name(volumes, name);
    bool refused = volume && volume->refused && volume->state == VOLUME_FOREIGN;
    memcpy(why, refused ? volume->why : "", refused ? VOLUMES_WHY : 1);
    return refused;
}

bool volumes_lack_shards(struct volumes *volumes, char name[VOLUME_NAME_MAX + 1])
{
    bool found = false;
    SCOPED_READ_LOCK(&volumes->lock);
    for (size_t i = 0; i < volumes->count && !found; i++) {
        const struct volume *volume = volumes->list[i];
        found = volume->lacks_shards && !volume->facts.removed;
        if (found)
            memcpy(name, volume->name, sizeof volume->name);
    }
    return found;
}

/* After CLAIMS_MS, requests stop waiting for a claim, which may never succeed, for example on a
 * full disk. */
bool volumes_is_settling(const struct volume *volume)
{
    unsigned limit_ms = CLAIMS_MS + wake_hours_spin_up_ms(volume->wake_hours);
    return !volume->facts.removed &&
           (!volume->checked ||
            (volume->claims && loop_now_ms() - volume->claims_since_ms < limit_ms));
}

bool volumes_settling(struct volumes *volumes, unsigned enough)
{
    size_t writable = 0;
    bool old_is_settling = false;
    bool any_is_settling = false;

    SCOPED_READ_LOCK(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++) {
        const struct volume *volume = volumes->list[i];
        bool settling = volumes_is_settling(volume);
        old_is_settling = old_is_settling || (settling && !volume->facts.fresh);
        any_is_settling = any_is_settling || settling;
        writable += !settling && volume_writable(volumes_state_of(volume, NULL));
    }
    return old_is_settling || (any_is_settling && writable < enough);
}

void volumes_will_be_claimed(struct volumes *volumes)
{
    SCOPED_WRITE_LOCK(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++) {
        struct volume *volume = volumes->list[i];
        volume->waits = volume_readable(volume->state);

        /* One pending claim makes writes wait for the next check. */
        volume->claims = volume->waits;
        volume->claims_since_ms = loop_now_ms();
    }
}

void volumes_check_started(struct volumes *volumes, size_t i)
{
    SCOPED_WRITE_LOCK(&volumes->lock);
    volumes->list[i]->check_started_ms = loop_now_ms();
}

void volumes_check_completed(struct volumes *volumes, size_t i, uint64_t started_ms)
{
    (void)pthread_rwlock_rdlock(&volumes->lock);
    bool is_recorded = volumes->list[i]->completed_ms == started_ms;
    (void)pthread_rwlock_unlock(&volumes->lock);
    if (is_recorded)
        return;

    SCOPED_WRITE_LOCK(&volumes->lock);
    if (!volumes_is_settling(volumes->list[i]))
        volumes->list[i]->completed_ms = started_ms;
}

/* Records a health check that got no response. `why` is empty unless TLS, the cluster secret or the
 * release is the cause. Such a cause is shown to operators only for as long as it persists. */
static void check_failed(struct volume *volume, const struct volume_report *report)
{
    const char *why = report->why;
    if (*why && strcmp(why, volume->why) != 0)
        log_event(LOG_WARN, "volumes", "volume=%s error=\"%s\"", volume->name, why);
    if (*why || strstr(volume->why, HTTP_TLS_FAULT) || strstr(volume->why, HTTP_REFUSED_FAULT))
        (void)snprintf(volume->why, sizeof volume->why, "%s", why);

    if (volume->release != RELEASE_CURRENT || report->release == RELEASE_REFUSED)
        volume->release = report->release;
    volume->errors++;
    volume->missed_checks++;
    volume->is_frozen = report->is_frozen;
    volume->claims = 0;

    if (volume->missed_checks >= 2 || !volume->checked)
        volumes_set_state(volume, VOLUME_DOWN, "health checks get no response");
    else if (report->is_port_closed)
        volumes_set_state(volume, VOLUME_DOWN, "its port is closed");
    else if (volume->state == VOLUME_UP)
        volumes_set_state(volume, VOLUME_SLOW, "a health check got no response");
}

/* Carries a disk's downtime over from the previous report. A disk that is back is used again at
 * once. */
static void carry_down_time(const struct volume *volume, struct subvolume_report *now)
{
    now->down_since_ms = volume_readable(now->state) ? 0 : loop_now_ms();
    now->lost = false;
    for (size_t i = 0; now->down_since_ms && i < volume->subvolume_count; i++) {
        const struct subvolume_report *before = &volume->subvolumes[i];
        if (before->down_since_ms && strcmp(before->name, now->name) == 0) {
            now->down_since_ms = before->down_since_ms;
            now->lost = before->lost;
        }
    }
}

/* Records a health check that got a response, and decides the volume's state. Takes over the
 * report's array of disks. Returns true if the volume's identity was seen for the first time. */
static bool check_succeeded(struct volumes *volumes, struct volume *volume,
                            struct volume_report *report)
{
    bool first = false, has_new_zoning = false;
    struct volume_facts *facts = &volume->facts;
    bool had_identity = facts->id[0] != '\0';

    volume->missed_checks = 0;
    volume->is_frozen = false;
    volume->responded = true;
    volume->kind = report->kind;
    volume->release = report->release;
    memcpy(volume->host, report->host, sizeof volume->host);
    memcpy(volume->dir, report->dir, sizeof volume->dir);

    volume->free = volume->usable = report->free;
    volume->total = report->total;
    volume->used = report->total > report->free ? report->total - report->free : 0;

    volume->scrub_objects = report->scrub_objects;
    volume->scrub_bytes = report->scrub_bytes;
    volume->scrub_is_behind = report->scrub_is_behind;
    volume->read_age_ms = report->read_age_ms;
    volume->wake_hours = report->wake_hours;
    if (report->wake_hours.minutes || volumes_wake_hours(volumes).minutes)
        update_wake_hours(volumes);

    volume->certificate_expires = report->certificate_expires;
    volume->minio_auto_encryption = report->minio_auto_encryption;
    volume->is_stopping = report->is_stopping;

    volume->waits = report->waits;
    if (report->claims != volume->claims)
        volume->claims_since_ms = loop_now_ms();
    volume->claims = report->claims;

    volume->lacks_shards = report->lacks_shards;
    volume->features = report->features;
    volume->takes_batches = report->takes_batches;
    volume->recent = report->recent;
    volume->refused = report->foreign;
    volume->stale = report->stale;
    memcpy(volume->why, report->why, sizeof volume->why);

    for (size_t i = 0; i < report->subvolume_count; i++)
        carry_down_time(volume, &report->subvolumes[i]);
    free(volume->subvolumes);
    volume->subvolumes = report->subvolumes;
    volume->subvolume_count = report->subvolume_count;
    layout_check(volume, volumes->subvolumes);
    volumes_note_drives(volumes, volume);

    /* The server's identity and the report's verdict decide the volume's state. */
    const struct volume *other =
        report->id[0] ? volumes_by_id(volumes, report->id, false, volume) : NULL;
    volume->displaced = other && facts->id[0];
    if (other) {
        (void)snprintf(volume->why, sizeof volume->why,
                       volume->displaced
                           ? "the volume %s now responds at this address; if machines have swapped "
                             "addresses, give them the old ones back, or else run 'larder "
                             "add-volume %s'"
                           : "it is the volume %s under a second name; if that volume has moved "
                             "here, run 'larder add-volume %s'",
                       other->name, facts->address);
        volumes_set_state(volume, VOLUME_FOREIGN,
                          "it is another volume of this store under a second name");
    } else if (facts->id[0] && strcmp(facts->id, report->id) != 0) {
        volumes->loss_count += volume->state != VOLUME_FOREIGN; /* Its replicas are gone. */
        volumes_set_state(volume, VOLUME_FOREIGN,
                          report->id[0] ? "its directory has a different identity, which is "
                                          "expected for a moment after --replace; otherwise, "
                                          "see larder-recovery(7), 'A volume is foreign'"
                                        : "the server at its address is not a larder-volume; "
                                          "see larder-recovery(7), 'A volume is foreign'");
    } else if (report->foreign) { /* The identity is right, but the volume must not be used. */
        /* A stale disk's identity is not kept. Checks of a known identity carry the epoch, which
         * would make that disk look current. */
        if (!report->stale)
            memcpy(facts->id, report->id, sizeof facts->id);
        volumes_set_state(volume, VOLUME_FOREIGN, report->why);
    } else {
        first = report->id[0] && !facts->id[0];
        memcpy(facts->id, report->id, sizeof facts->id);

        /* A new volume must not get objects before its zone and weight apply. They are saved
         * together with its identity. Later changes go through the registry (check_facts.c). */
        if (first || facts->fresh)
            has_new_zoning = zoning_merge(&facts->zoning, &report->zoning);

        if (volume->encrypted != report->encrypted) {
            volume->encrypted = report->encrypted;
            volumes_update_encrypted(volumes);
        }
        volumes_set_state(volume, VOLUME_UP, "it responds");
    }

    if (has_new_zoning || (facts->id[0] && !had_identity))
        volumes_apply_zoning(volumes);

    disks_seen(volume, volume->state == VOLUME_UP ? report : NULL);
    report->subvolumes = NULL;
    return first;
}

bool volumes_checked(struct volumes *volumes, size_t i, struct volume_report *report)
{
    bool first = false;
    SCOPED_WRITE_LOCK(&volumes->lock);
    struct volume *volume = volumes->list[i];
    if (report->responded)
        volume->reported_ms = volume->check_started_ms;
    volume->check_started_ms = 0;

    if (strcmp(report->address, volume->facts.address) == 0) {
        if (report->responded)
            first = check_succeeded(volumes, volume, report);
        else
            check_failed(volume, report);
        volume->checked = true;
        volumes_update_digest(volumes, volume);
    }
    return first;
}
