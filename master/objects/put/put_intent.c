/* Decides where a PUT stores its files and what they are called, and records that as its intent. */
#include <string.h>

#include "master/config.h"
#include "master/context.h"
#include "master/index/clock.h"
#include "master/objects/put/put_state.h"
#include "master/objects/versions/sidecar.h"
#include "master/volumes/volumes.h"

/* The free space is not checked for an object up to this size. If a disk refuses such an object, it
 * is still in the buffer, and a spare takes over (replicate.h). */
enum { SMALL_OBJECT_MAX = 64 * 1024 };

/* Returns the naming of a new version in a bucket with versioning. An unlink must not destroy
 * anything, so its marker never replaces the null version. */
enum naming put_versioned_naming(const struct put *put)
{
    bool enabled = put->mode.versioning == VERSIONING_ENABLED;
    if (put->stores == OBJECT)
        return enabled ? NAMING_VERSION : NAMING_LARDER;
    return enabled || put->stores == UNLINK_MARKER ? NAMING_MARKER : NAMING_NULL_MARKER;
}

enum status put_next_generation(const struct put *put, uint64_t now_ms, uint64_t *generation)
{
    if (put_is_versioned(put))
        return history_next_generation(&put->edit, put_versioned_naming(put), now_ms, generation);

    *generation = record_next_generation(&put->edit.rec, now_ms);
    if (!*generation && sidecar_occupies_generation_0(put->edit.worker->master, &put->edit.key))
        *generation = now_ms;
    return ST_OK;
}

/* Rates a location for a new replica. A full volume is a last resort for a file that may use the
 * reserve, and so is a slow volume for any file. A join needs a larder-volume that has all the
 * parts. */
static enum spread_fit can_store(const void *arg, const struct ranked *volume)
{
    const struct put *put = arg;
    if (volume->state == VOLUME_FULL && !put->edit.adds_data)
        return SPREAD_LAST_RESORT;

    /* A deposit needs no more space, and may itself have filled the disk. */
    bool has_space = put->op.adopts && volume->state == VOLUME_FULL && volume->keeps;
    if (!has_space && !volume_writable(volume->state))
        return SPREAD_UNFIT;

    bool lacks_parts =
        put->op.parts && (volume->kind != VOLUME_LARDER ||
                          !record_has_file(put->op.parts_at, replica_at(volume->location)));
    if (lacks_parts)
        return SPREAD_UNFIT;
    return volume->state == VOLUME_SLOW ? SPREAD_LAST_RESORT : SPREAD_FIT;
}

/* Treats the disks that have too little space for this object as full. If too few other disks would
 * remain, it changes nothing and lets the volumes decide, because their reports may be outdated. */
static void mark_full_for_object(struct put *put, size_t count)
{
    const struct master *master = put->edit.worker->master;
    uint64_t size = (uint64_t)put->length;
    size_t lacking = 0, sufficient = 0;
    if (put->length <= SMALL_OBJECT_MAX || put->op.parts || !put->edit.adds_data)
        return;

    for (size_t i = 0; i < count; i++) {
        if (volumes_lack_space(master->volumes, put->ranked[i].location, size))
            lacking++;
        else if (volume_writable(put->ranked[i].state))
            sufficient++;
    }

    for (size_t i = 0; i < count && lacking && sufficient >= master->config->min_replicas; i++)
        if (volumes_lack_space(master->volumes, put->ranked[i].location, size))
            put->ranked[i].state = VOLUME_FULL;
}

/* An upload to one machine would have to wait (one_machine_uploads.h). So if all chosen locations
 * are in one zone, this replaces the last with one in another zone, even if that is a last resort.
 * Returns false if another zone is writable, but cannot be used because it lacks the parts. */
static bool use_second_zone(struct spread *spread)
{
    bool is_open = false;
    for (size_t i = 1; i < spread->count; i++)
        if (spread->chosen[i]->zone != spread->chosen[0]->zone)
            return true;

    for (size_t i = 0; spread->count > 1 && i < spread->ranked_count; i++) {
        const struct ranked *other = &spread->ranked[i];
        if (other->zone == spread->chosen[0]->zone)
            continue;
        if (can_store(spread->arg, other) != SPREAD_UNFIT) {
            spread->chosen[spread->count - 1] = other;
            return true;
        }
        is_open |= volume_writable(other->state);
    }
    return !is_open;
}

/* Chooses the locations that can store a replica now, in different zones if possible. Slow volumes
 * come last, and so do full ones if the file may use their reserve. */
enum status put_choose_candidates(struct put *put)
{
    const struct master *master = put->edit.worker->master;
    size_t count;
    bool full = false;
    const struct key *key = put->op.placement_key ? put->op.placement_key : &put->edit.key;
    enum status st = volumes_rank(master->volumes, key, &put->ranked, &count);
    if (st || !put->ranked)
        return st ? st : ST_UNAVAILABLE;

    mark_full_for_object(put, count);
    struct spread spread = {
        .ranked = put->ranked, .ranked_count = count, .fit = can_store, .arg = put};
    spread_choose(&spread, master->config->replicas);

    bool lacks_second_zone = false;
    if (master->cluster)
        lacks_second_zone = !use_second_zone(&spread);
    /* After this error, complete.c sends the parts through the master. That does not apply to a PUT
     * that was overtaken, and that copies its own files (`part`). */
    if (lacks_second_zone && put->op.joins_parts && !put->part.len)
        return ST_UNAVAILABLE;

    spread_add_spares(&spread);
    for (size_t i = 0; i < spread.count; i++) {
        put->candidates[i] = spread.chosen[i]->location;
        put->zones[i] = spread.chosen[i]->zone;
    }
    put->candidate_count = spread.count;

    for (size_t i = 0; i < count; i++)
        full = full || put->ranked[i].state == VOLUME_FULL;
    if (put->candidate_count >= master->config->min_replicas)
        return ST_OK;
    /* A file that may use the reserve is not held up by full volumes, so others must be offline. */
    return full && put->edit.adds_data && !put->op.adopts ? ST_NO_SPACE : ST_UNAVAILABLE;
}

/* Adds every candidate to the record as garbage. The record must be committed before any file of
 * this generation is written. */
void put_add_intent(struct put *put, uint64_t generation)
{
    put->generation = generation;
    memset(put->asked, 0, sizeof put->asked);
    put->naming = put_is_versioned(put) ? put_versioned_naming(put)
                                        : name_choose_naming(&put->edit.key, generation);
    for (size_t i = 0; i < put->candidate_count; i++)
        record_add_garbage(&put->edit.rec, generation, put->naming, replica_at(put->candidates[i]));
}

/* Chooses the generation and commits the intent. If `st` is an error, it ends the PUT instead. */
void put_save_intent(struct put *put, enum status st)
{
    struct record *rec = &put->edit.rec;
    uint64_t generation;
    put->time_ms = clock_latest_ms(put->edit.worker->master);
    if (!st)
        st = put_next_generation(put, put->time_ms, &generation);
    if (!st)
        put_add_intent(put, generation);
    if (rec->state == KEY_ABSENT)
        record_move(rec, KEY_PENDING);

    if (st)
        put_end(put, st);
    else
        edit_commit(&put->edit, false, put_intent_saved);
}

/* Sets the due time of the intent's entries, which are identified by their generation and their
 * previous due time. Returns how many it has found. */
size_t put_set_due(struct put *put, uint64_t due)
{
    const struct garbage_list *garbage = &put->edit.rec.garbage;
    size_t count = 0;
    for (size_t i = 0; i < garbage->count; i++)
        if (garbage->list[i].generation == put->generation && garbage->list[i].due == put->due) {
            garbage->list[i].due = due;
            count++;
        }
    put->due = due;
    return count;
}
