/*
 * This file brings the replicas of one key to the locations where they belong. It takes these
 * steps:
 *
 * 1. check_replicas() sends a HEAD for each replica that counts towards --replicas
 *    (volumes_keeps()). If no good replica is found, it runs again for all replicas, including
 *    those on draining volumes.
 * 2. place_replicas_checked() chooses the targets and commits the intent to write to them.
 * 3. place_replicas_intent_saved() copies the object.
 * 4. If the key is unlinked, place_replicas_copied() marks the new replicas as unlinked too.
 * 5. update_record() changes the record, and place_replicas_finish() calls the caller back.
 *
 * A drain of a small object omits the HEAD for its source, because a copy with the right MD5
 * confirms that replica too. If no copy is made, start_over() repeats the steps with every HEAD.
 *
 * If all replicas are corrupt, step 3 begins with salvage(), which has one target assemble their
 * intact blocks. If that fails, it is repeated with votes (gather_plan.h). A later job copies the
 * new replica to the other targets.
 *
 * A record with fragments goes to place_fragments.c, and returns only if its best form is the
 * replicas. Its fragments are then kept, unchecked, until the replicas are complete.
 */
#include "master/replicas/place_replicas.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/hashes/block_digest.h"
#include "common/base/log.h"
#include "common/format/erasure/gather_plan.h"
#include "common/format/objects/meta.h"
#include "common/format/objects/record.h"
#include "common/http/http_batch_format.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/replicas/copy.h"
#include "master/replicas/evidence.h"
#include "master/replicas/fragment_calls.h"
#include "master/replicas/joined_content.h"
#include "master/replicas/place_fragments.h"
#include "master/replicas/place_result.h"
#include "master/volumes/placement/spread.h"
#include "master/volumes/volumes.h"

/* The timeout for HEAD and UNLINK requests. */
enum { TIMEOUT_MS = 5000 };

/* A location that should have a replica (`wanted`), or that the record lists (`recorded`). */
struct candidate {
    char location[VOLUME_NAME_MAX + 16];
    struct label label;
    bool wanted;
    bool recorded;
    bool keeps; /* A replica here counts; see volumes_keeps(). */
    /* Set when a HEAD is sent here, and cleared again unless the response is 200 or 404. */
    bool checked;
    bool seen;             /* The HEAD found a good replica. */
    bool missing, corrupt; /* See struct bad_replicas. If either is set, `seen` is false. */
    bool quarantined;      /* The replica is missing, but its intact blocks can be salvaged. */
    bool target;           /* The object is to be copied here. */
    bool stored;           /* The new replica is durable. */
};

/* The state of one job. It runs on the worker's event loop, and frees itself when it finishes. */
struct place_replicas {
    struct worker *worker;
    struct volumes *volumes;
    char request[32];
    const struct key *key; /* The caller's key, which the caller has locked. */
    struct record *rec;    /* The caller's record. The job changes it, and the caller commits it. */
    struct ranked *ranked; /* The key's placement order. */
    size_t ranked_count;
    struct candidate *locations; /* The wanted locations, best first, followed by the others. */
    size_t count;
    const char **sources, **targets; /* Arrays of pointers to the names in `locations`. */
    size_t target_count;
    const char *last_source; /* The source to blame if the copy fails with ST_CORRUPT. */
    bool check_all;          /* Replicas that do not count are checked too. */
    bool missed_source;      /* A salvage has lacked a source, and may succeed later. */
    unsigned vote;           /* The number of the vote, while salvage() is repeated. */
    uint64_t length;         /* The object's length, as reported by a replica. */
    size_t copied;           /* The number of targets that have stored a replica. */
    uint64_t moved;          /* The total number of bytes written to all targets. */
    /* The replica that the copy is to confirm instead of a HEAD, or NULL. */
    struct candidate *presumed;
    struct meta meta; /* The object's metadata, if `has_meta` is set. */
    struct buf meta_text;
    bool has_meta;
    struct joined_content joined;
    struct index_change change;
    place_replicas_done *done;
    void *arg;
};

static void place_replicas_checked(void *arg, const struct fanout_response *responses,
                                   size_t count);
static void place_replicas_intent_saved(void *arg, enum status st);
static void place_replicas_copied(void *arg, enum status st, const bool *stored, uint64_t bytes);
static void place_replicas_unlinked(void *arg, const struct fanout_response *responses,
                                    size_t count);
static void place_replicas_finish(struct place_replicas *job, enum status st);

/* --- Finding the wanted and the existing replicas --- */

static struct object_file file_of(const struct candidate *loc)
{
    return (struct object_file){loc->location, loc->label};
}

static void add_location(struct place_replicas *job, struct object_file file, bool wanted)
{
    struct candidate *loc = &job->locations[job->count++];
    (void)snprintf(loc->location, sizeof loc->location, "%s", file.location);
    loc->label = file.label;
    loc->wanted = wanted;

    uint64_t bit = record_file_bit(job->rec, file);
    loc->recorded = bit;
    loc->missing = job->rec->bad.missing & bit;
    loc->corrupt = job->rec->bad.corrupt & bit;
    loc->keeps = !label_is_fragment(file.label) && volumes_keeps(job->volumes, file.location);
}

static bool has_location(const struct place_replicas *job, struct object_file file)
{
    for (size_t i = 0; i < job->count; i++)
        if (object_file_equal(file_of(&job->locations[i]), file))
            return true;
    return false;
}

static bool is_readable_replica(const struct place_replicas *job, const struct candidate *loc)
{
    return loc->recorded && !label_is_fragment(loc->label) &&
           volume_readable(volumes_state(job->volumes, loc->location));
}

static bool lists_good_replica(const struct record *rec, const struct ranked *location)
{
    return record_file_bit(rec, replica_at(location->location)) & ~record_bad_bits(rec);
}

/* Returns whether the location would need a new replica, but has too little free space for it. */
static bool lacks_space(const struct place_replicas *job, const struct ranked *location)
{
    return job->has_meta && !lists_good_replica(job->rec, location) &&
           volumes_lack_space(job->volumes, location->location, job->meta.stored_size);
}

/* Lets a location be chosen if it has a good replica that counts, or can store a new one. A disk
 * without space cannot replace a bad replica, so another location takes its place. */
static enum spread_fit has_or_accepts_replica(const void *arg, const struct ranked *location)
{
    const struct place_replicas *job = arg;
    bool fits = (location->keeps && lists_good_replica(job->rec, location)) ||
                (volume_writable(location->state) && !lacks_space(job, location));
    return fits ? SPREAD_FIT : SPREAD_UNFIT;
}

/* Fills `locations`. The --replicas wanted ones are chosen among the locations that have a replica
 * already or can accept one. */
static enum status choose_locations(struct place_replicas *job)
{
    const struct record *rec = job->rec;
    size_t replicas = job->worker->master->config->replicas;
    enum status st = volumes_rank(job->volumes, job->key, &job->ranked, &job->ranked_count);
    if (st)
        return st;

    size_t capacity = replicas + rec->location_count + 1;
    job->locations = xcalloc(capacity, sizeof *job->locations);
    job->sources = xcalloc(capacity, sizeof *job->sources);
    job->targets = xcalloc(capacity, sizeof *job->targets);

    struct spread spread = {.ranked = job->ranked,
                            .ranked_count = job->ranked_count,
                            .fit = has_or_accepts_replica,
                            .arg = job};
    spread_choose(&spread, replicas);
    for (size_t i = 0; i < spread.count; i++)
        add_location(job, replica_at(spread.chosen[i]->location), true);

    for (size_t i = 0; i < rec->location_count; i++)
        if (!has_location(job, record_file(rec, i)))
            add_location(job, record_file(rec, i), false);
    return ST_OK;
}

/* Sets `presumed` and `length` if a small object is being moved off a draining volume, and none of
 * its replicas is in doubt. */
static void presume_source(struct place_replicas *job)
{
    struct candidate *source = NULL;
    bool draining = false;
    for (size_t i = 0; i < job->count; i++) {
        struct candidate *loc = &job->locations[i];
        if (!is_readable_replica(job, loc))
            continue;
        draining = draining || !loc->keeps;
        if (!source && loc->keeps)
            source = loc;
    }

    if (source && draining && !job->check_all && job->rec->md5[0] && job->has_meta &&
        job->meta.stored_size <= HTTP_BATCH_OBJECT_MAX) {
        job->presumed = source;
        job->length = job->meta.stored_size;
    }
}

/*
 * Sends a HEAD for each readable replica that counts towards --replicas. If there is no such
 * replica, or if `check_all` is set, sends one for every readable replica.
 *
 * Correctly placed replicas are checked too. The record may be out of date, and a copy needs a
 * source that is known to respond.
 */
static void check_replicas(struct place_replicas *job)
{
    struct fanout_item items[RECORD_REPLICAS_MAX];
    size_t count = 0, readable = 0;
    for (bool check_all = job->check_all;; check_all = true) {
        readable = 0;
        for (size_t i = 0; i < job->count; i++) {
            struct candidate *loc = &job->locations[i];
            bool reads = is_readable_replica(job, loc);
            readable += reads;
            loc->checked = reads && (check_all || loc->keeps) && loc != job->presumed;
            if (loc->checked)
                items[count++] = (struct fanout_item){loc->location, job->rec->generation,
                                                      job->rec->naming, REPLICA_LABEL, NULL};
        }
        if (count || check_all || job->presumed)
            break;
    }

    job->check_all = count == readable;
    fanout_start(job->worker, job->request, "HEAD", job->key, items, count, TIMEOUT_MS,
                 place_replicas_checked, job);
}

/* Rebuilds `rec->bad` from the locations. A replica that this job has just stored is not bad. */
static void update_bad_replicas(struct place_replicas *job)
{
    struct record *rec = job->rec;
    rec->bad = (struct bad_replicas){};
    for (size_t i = 0; i < job->count; i++) {
        const struct candidate *loc = &job->locations[i];
        uint64_t bit = loc->stored ? 0 : record_file_bit(rec, file_of(loc));
        rec->bad.missing |= loc->missing ? bit : 0;
        rec->bad.corrupt |= loc->corrupt ? bit : 0;
    }
}

/* Records the results of the HEAD requests, and returns true if a good replica was found. A replica
 * is not considered missing merely because its volume did not respond. */
static bool apply_responses(struct place_replicas *job, const struct fanout_response *response)
{
    const char *md5 = job->rec->md5;
    bool found = false;
    for (size_t i = 0; i < job->count; i++) {
        struct candidate *loc = &job->locations[i];
        if (!loc->checked)
            continue;

        loc->seen = !response->st && response->http == 200 &&
                    (!md5[0] || !response->md5[0] || strcmp(md5, response->md5) == 0);
        loc->checked = !response->st && (response->http == 200 || response->http == 404);
        if (loc->seen && response->length > 0)
            job->length = (uint64_t)response->length;

        /* A HEAD does not read the content, so it cannot show that a corrupt replica is good again.
         * `corrupt` is cleared only if the replica now counts as missing: the response was a 404,
         * or named a different MD5. */
        if (loc->checked) {
            loc->missing = !loc->seen;
            loc->quarantined = response->is_quarantined;
            loc->corrupt = loc->corrupt && loc->seen;
            loc->seen = loc->seen && !loc->corrupt;
        }

        if (job->has_meta)
            joined_content_learn(&job->joined, &response->joined, &job->meta);
        found = found || loc->seen;
        response++;
    }

    update_bad_replicas(job);
    return found;
}

/* Returns true if the location is known or assumed to have a replica. A replica that could not be
 * checked is assumed to exist as long as it counts towards --replicas (volumes_keeps()). */
static bool has_replica(const struct candidate *loc)
{
    return loc->stored || loc->seen || (loc->recorded && !loc->checked && loc->keeps);
}

/* Chooses as targets the wanted locations that lack a replica and are writable, and returns their
 * number. A corrupt replica is overwritten only if `overwrites` is set, which requires that
 * the new file can be verified first. */
static size_t choose_targets(struct place_replicas *job, bool overwrites)
{
    for (size_t i = 0; i < job->count; i++) {
        struct candidate *loc = &job->locations[i];
        loc->target = loc->wanted && !has_replica(loc) && (!loc->corrupt || overwrites) &&
                      volume_writable(volumes_state(job->volumes, loc->location));
        if (loc->target)
            job->targets[job->target_count++] = loc->location;
    }
    return job->target_count;
}

/* Puts the targets on the garbage list and commits the record before any byte is sent. After a
 * crash, the janitor can then remove whatever was written. update_record() takes the successful
 * targets off the list again. */
static void save_intent(struct place_replicas *job)
{
    struct record *rec = job->rec;
    /* A location that is already in the record needs no intent, and must not become garbage. */
    for (size_t i = 0; i < job->count; i++)
        if (job->locations[i].target && !job->locations[i].recorded)
            record_add_garbage(rec, rec->generation, rec->naming,
                               replica_at(job->locations[i].location));

    index_change_begin(&job->change, job->worker->loop, place_replicas_intent_saved, job);
    index_change_record(&job->change, job->key, rec);
    index_commit(job->worker->master->index, &job->change);
}

/* --- Updating the record --- */

/* Returns whether the location has a confirmed replica that allows other files to be dropped. If
 * the record has fragments, its volume must also accept deletes. Fragments give way only to
 * replicas that satisfy the removal rule (surplus.h), which would otherwise take them back. */
static bool is_safe(const struct place_replicas *job, const struct candidate *loc)
{
    return (loc->stored || loc->seen) &&
           (!record_has_fragments(job->rec) ||
            volume_erasable(volumes_state(job->volumes, loc->location)));
}

static uint64_t confirmed_files(const struct place_replicas *job)
{
    uint64_t files = 0;
    for (size_t i = 0; i < job->count; i++)
        if (job->locations[i].seen || job->locations[i].stored)
            files |= record_file_bit(job->rec, file_of(&job->locations[i]));
    return files;
}

/*
 * Updates the record with the results. If there are --replicas wanted locations and each has a
 * confirmed replica, all other replicas become garbage. Otherwise the record keeps every replica
 * that may exist, including those on offline volumes. An unconfirmed replica therefore never causes
 * a confirmed one to be removed.
 *
 * `under_replicated` is set if there are too few replicas. It is also set if one of them does not
 * count towards --replicas, because that one has to be moved, and if volumes_spreading() says so.
 *
 * `suspect` makes the janitor check all replicas again. It stays set until all are confirmed. It is
 * also set if the key has surplus replicas and some replicas are unconfirmed, because it is not yet
 * clear which ones to remove. If only a replica on an offline disk keeps the key suspect, the
 * suspicion starts again, so that the replicas on refilled disks count.
 */
static enum status update_record(struct place_replicas *job)
{
    const struct config *config = job->worker->master->config;
    struct record *rec = job->rec;
    const char **list = job->sources; /* The array of sources is no longer needed. */
    struct object_file files[RECORD_REPLICAS_MAX + PLACEMENT_BEST_MAX];

    size_t wanted = 0, safe = 0;
    for (size_t i = 0; i < job->count; i++) {
        const struct candidate *loc = &job->locations[i];
        wanted += loc->wanted;
        safe += loc->wanted && is_safe(job, loc);
    }
    bool complete = safe == wanted && safe >= config->replicas;

    /* List the files that stay in the record. */
    size_t count = 0, kept = 0, unconfirmed = 0;
    for (size_t i = 0; i < job->count; i++) {
        const struct candidate *loc = &job->locations[i];
        bool may_exist = has_replica(loc) || loc->corrupt || loc->quarantined ||
                         (loc->recorded && !loc->checked);
        bool stays = complete ? loc->wanted : may_exist;
        if (!stays)
            continue;

        files[count] = file_of(loc);
        list[count++] = loc->location;
        /* A replica that did not count when the job began was not placed, so the key stays flagged
         * even if that replica counts by now. */
        kept += loc->keeps && (loc->stored || !loc->quarantined) &&
                volumes_keeps(job->volumes, loc->location);
        unconfirmed += !loc->seen && !loc->stored;
    }

    enum status st = place_result_files(rec, files, count, config->grace_ms);
    if (st)
        return st;
    update_bad_replicas(job);

    bool under_replicated =
        kept < config->replicas || kept < count ||
        volumes_spreading(job->volumes, job->key, list, count, config->replicas);
    place_result_flags(rec, under_replicated,
                       unconfirmed && (rec->suspect || count > config->replicas));
    if (rec->suspect &&
        place_result_resolves_doubts(job->volumes, rec, ALL_FILES, confirmed_files(job)))
        rec->since = loop_wall_ms();

    /* Let the health summary name the disks for whose space this repair is waiting. */
    for (size_t i = 0; i < job->ranked_count && under_replicated; i++)
        if (lacks_space(job, &job->ranked[i]))
            volumes_await_space(job->volumes, job->ranked[i].location, job->meta.stored_size);
    return ST_OK;
}

/* --- The steps --- */

/* Returns true if a replica that was reported as corrupt can be tried as a source when there is no
 * other. The report may be out of date, and the MD5 keeps wrong bytes from spreading. */
static bool has_last_resort(const struct place_replicas *job)
{
    for (size_t i = 0; i < job->count; i++)
        if (job->locations[i].corrupt && job->locations[i].checked)
            return job->rec->md5[0];
    return false;
}

/* Lists the corrupt replicas whose intact blocks may add up to the object, and returns their
 * number. Returns 0 if there is an intact replica, or if salvaging cannot succeed. */
static size_t list_salvage(const struct place_replicas *job, struct fragment_source *sources,
                           struct manifest *manifest)
{
    size_t count = 0;
    for (size_t i = 0; i < job->count; i++) {
        const struct candidate *loc = &job->locations[i];
        if (loc->seen)
            return 0;
        if (loc->checked && (loc->quarantined || loc->corrupt))
            sources[count++] = (struct fragment_source){loc->location, 1};
    }

    const char *hash = joined_content_hash(&job->joined, job->rec->md5);
    if (!job->has_meta || !gather_describe_replicas(hash, job->meta.stored_size, manifest))
        return 0;

    /* A single replica can be salvaged only if it is large enough to have block checksums. */
    return count > 1 || job->meta.stored_size > CHECKSUMS_ABOVE ? count : 0;
}

static bool can_salvage(const struct place_replicas *job)
{
    struct fragment_source sources[RECORD_REPLICAS_MAX];
    struct manifest manifest;
    return list_salvage(job, sources, &manifest);
}

static bool has_quarantined(const struct place_replicas *job)
{
    for (size_t i = 0; i < job->count; i++)
        if (job->locations[i].quarantined)
            return true;
    return false;
}

/* Goes back to the first step, because no copy has confirmed the presumed replica. */
static void start_over(struct place_replicas *job)
{
    job->presumed = NULL;
    job->target_count = 0;
    for (size_t i = 0; i < job->count; i++)
        job->locations[i].seen = job->locations[i].target = false;

    check_replicas(job);
}

/* Decides on the next step after the HEADs. If no good replica was found, the remaining replicas
 * are checked too. Otherwise the intent is saved if there are targets, or the record is updated if
 * there are none. */
static void place_replicas_checked(void *arg, const struct fanout_response *responses, size_t)
{
    struct place_replicas *job = arg;
    bool found = apply_responses(job, responses);
    if (job->presumed)
        found = true;
    bool checks_again = !found && !job->check_all;
    bool has_source = found || (!checks_again && (has_last_resort(job) || can_salvage(job)));

    size_t targets = 0;
    if (has_source)
        targets = choose_targets(job, found && job->rec->md5[0]);
    /* If the corrupt replicas occupy all locations, a salvage must replace one of them. */
    if (has_source && !targets && !found && can_salvage(job))
        targets = choose_targets(job, true);

    if (job->presumed && !targets) {
        start_over(job);
        return;
    }

    if (checks_again) {
        job->check_all = true;
        check_replicas(job);
    } else if (targets) {
        save_intent(job);
    } else if (found) {
        place_replicas_finish(job, update_record(job));
    } else { /* Nothing can be read or written. */
        bool may_recover = has_quarantined(job) && can_salvage(job);
        place_replicas_finish(job, may_recover ? ST_UNAVAILABLE : ST_NOT_FOUND);
    }
}

/* Fills `sources` and returns their number. A presumed replica is the only source, so that success
 * confirms it. Otherwise the sources are the confirmed replicas, followed by the readable ones that
 * were not checked. If none is confirmed, those that were reported as corrupt are tried; see
 * has_last_resort(). */
static size_t choose_sources(struct place_replicas *job)
{
    if (job->presumed) {
        job->sources[0] = job->presumed->location;
        return 1;
    }

    size_t sources = 0;
    for (size_t i = 0; i < job->count; i++)
        if (job->locations[i].seen)
            job->sources[sources++] = job->locations[i].location;

    bool last_resort = sources == 0;
    for (size_t i = 0; i < job->count && last_resort; i++)
        if (job->locations[i].corrupt && job->locations[i].checked)
            job->sources[sources++] = job->locations[i].location;

    for (size_t i = 0; i < job->count && !job->check_all; i++) {
        const struct candidate *loc = &job->locations[i];
        if (!loc->seen && !loc->keeps && is_readable_replica(job, loc))
            job->sources[sources++] = loc->location;
    }
    return sources;
}

static enum status start_copy(struct place_replicas *job)
{
    size_t sources = choose_sources(job);
    job->last_source = job->sources[sources - 1];
    const struct copy_spec spec = {.worker = job->worker,
                                   .request = job->request,
                                   .key = job->key,
                                   .generation = job->rec->generation,
                                   .naming = job->rec->naming,
                                   .md5 = job->rec->md5,
                                   .meta = job->has_meta ? &job->meta : NULL,
                                   .sources = job->sources,
                                   .source_count = sources,
                                   .targets = job->targets,
                                   .target_count = job->target_count,
                                   .length = job->length,
                                   .done = place_replicas_copied,
                                   .arg = job};
    return copy_start(&spec);
}

/* Falls back to copying a replica that was reported as corrupt, which needs no block checksums.
 * Returns `st` if there is none. */
static enum status copy_instead(struct place_replicas *job, enum status st)
{
    return has_last_resort(job) ? start_copy(job) : st;
}

static enum status salvage(struct place_replicas *job);

/* Continues after an attempt to salvage. After a failure, the next vote follows, or otherwise a
 * plain copy. */
static void salvaged(void *arg, const struct fragment_result *result)
{
    struct place_replicas *job = arg;
    const bool stored[PLACEMENT_BEST_MAX] = {true}; /* Only the first target is written. */
    enum status st = fragment_lacks_blocks(result) ? ST_CORRUPT : result->st;
    job->missed_source |= fragment_missed_source(result);
    job->vote = fragment_next_vote(result, job->vote);

    /* The new replica has the MD5. A rebuild without an intact replica has stopped waiting for
     * it. */
    if (!st && !job->rec->md5[0] && !job->rec->md5_pending)
        job->rec->md5_pending = loop_wall_ms();

    /* If the salvage has failed but `st` is ST_OK afterwards, another attempt has started. */
    if (st)
        st = job->vote ? salvage(job) : copy_instead(job, st);
    if (st)
        place_replicas_finish(job, st);
    else if (!result->st)
        place_replicas_copied(job, ST_OK, stored, job->meta.stored_size);
}

/* Has the first target assemble the object from the intact blocks of the corrupt replicas. A vote
 * needs at least two of them. */
static enum status salvage(struct place_replicas *job)
{
    struct fragment_source sources[RECORD_REPLICAS_MAX];
    struct manifest manifest;
    size_t count = list_salvage(job, sources, &manifest);
    if (job->vote && count < 2)
        return copy_instead(job, ST_CORRUPT);

    const struct fragment_call_spec spec = {.task = FRAGMENT_DECODE,
                                            .worker = job->worker,
                                            .request = job->request,
                                            .key = job->key,
                                            .generation = job->rec->generation,
                                            .naming = job->rec->naming,
                                            .meta = &job->meta,
                                            .unlinked = job->rec->state == KEY_UNLINKED,
                                            .manifest = &manifest,
                                            .digest = job->joined.digest,
                                            .location = job->targets[0],
                                            .sources = sources,
                                            .source_count = count,
                                            .vote = job->vote,
                                            .done = salvaged,
                                            .arg = job};
    enum status st = fragment_call_start(&spec, NULL);
    return st ? copy_instead(job, st) : ST_OK;
}

/* Starts the first step that changes a volume. */
static void place_replicas_intent_saved(void *arg, enum status st)
{
    struct place_replicas *job = arg;
    if (!st) {
        bool salvages = !job->presumed && can_salvage(job);
        st = salvages ? salvage(job) : start_copy(job);
    }
    if (st)
        place_replicas_finish(job, st);
}

/* Records the result of the copy. New replicas of an unlinked key are marked as unlinked on their
 * volumes, because `larder rebuild` would otherwise make the key visible again. */
static void place_replicas_copied(void *arg, enum status st, const bool *stored, uint64_t bytes)
{
    struct place_replicas *job = arg;
    struct fanout_item items[RECORD_REPLICAS_MAX];
    size_t count = 0;

    if (job->presumed && st) {
        start_over(job);
        return;
    }
    if (job->presumed)
        job->presumed->checked = job->presumed->seen = true;

    /* `stored` has one element for each target, in the order of `locations`. */
    for (size_t i = 0; i < job->count; i++) {
        struct candidate *loc = &job->locations[i];
        loc->stored = loc->target && *stored;
        stored += loc->target;
        loc->corrupt = loc->corrupt || (st == ST_CORRUPT && loc->location == job->last_source);
        job->copied += loc->stored;
        job->moved += loc->stored ? bytes : 0;
        if (loc->stored && job->rec->state == KEY_UNLINKED)
            items[count++] = (struct fanout_item){loc->location, job->rec->generation,
                                                  job->rec->naming, REPLICA_LABEL, NULL};
    }

    if (st == ST_CORRUPT)
        update_bad_replicas(job);

    if (!st && count) {
        fanout_start(job->worker, job->request, "UNLINK", job->key, items, count, TIMEOUT_MS,
                     place_replicas_unlinked, job);
        return;
    }

    if (!st)
        st = update_record(job);
    place_replicas_finish(job, st);
}

/* Finishes the job even if an UNLINK failed. `larder rebuild` treats a key as unlinked if any one
 * of its replicas is marked. */
static void place_replicas_unlinked(void *arg, const struct fanout_response *, size_t)
{
    struct place_replicas *job = arg;
    place_replicas_finish(job, update_record(job));
}

static void place_replicas_free(struct place_replicas *job)
{
    index_change_free(&job->change);
    buf_free(&job->meta_text);
    free(job->ranked);
    free(job->locations);
    free(job->sources);
    free(job->targets);
    free(job);
}

/* Calls the caller back and frees the job. Unlocking the key is up to the caller. */
static void place_replicas_finish(struct place_replicas *job, enum status st)
{
    /* A salvage that could not read all its sources does not prove that the object is corrupt. */
    if (st == ST_CORRUPT && job->missed_source)
        st = ST_PEER_TIMEOUT;
    if (st && !record_is_acknowledged_loss(job->rec))
        log_event(LOG_WARN, "spread", "request=%s error=\"%s\"", job->request, status_text(st));
    job->done(job->arg, st, job->copied, job->moved);
    place_replicas_free(job);
}

static enum status place_replicas(struct place_replicas *job)
{
    const struct record *rec = job->rec;
    /* If the key is suspect or has a bad replica, all its replicas are in doubt. */
    job->check_all = rec->suspect || record_bad_bits(rec);
    job->has_meta =
        !index_get_meta(job->worker->master->index, job->key, rec, &job->meta_text, &job->meta);

    enum status st = choose_locations(job);
    if (st)
        return st;
    presume_source(job);
    check_replicas(job);
    return ST_OK;
}

static void use_replicas(void *arg)
{
    enum status st = place_replicas(arg);
    if (st)
        place_replicas_finish(arg, st);
}

static void fragments_placed(void *arg, enum status st, size_t files, uint64_t bytes)
{
    struct place_replicas *job = arg;
    job->copied = files;
    job->moved = bytes;
    place_replicas_finish(job, st);
}

enum status place_replicas_start(struct worker *worker, const char *request, const struct key *key,
                                 struct record *rec, place_replicas_done *done, void *arg)
{
    struct place_replicas *job = xcalloc(1, sizeof *job);
    job->worker = worker;
    job->volumes = worker->master->volumes;
    (void)snprintf(job->request, sizeof job->request, "%s", request);
    job->key = key;
    job->rec = rec;
    job->done = done;
    job->arg = arg;

    enum status st;
    if (record_has_fragments(rec))
        st = place_fragments_start(worker, job->request, key, rec, fragments_placed, use_replicas,
                                   job);
    else
        st = place_replicas(job);
    if (st)
        place_replicas_free(job);
    return st;
}

bool place_replicas_is_hopeless(struct worker *worker, const struct record *rec)
{
    struct volumes *volumes = worker->master->volumes;
    uint64_t left = 0;
    for (size_t i = 0; i < rec->location_count; i++)
        if (volumes_keeps(volumes, rec->locations[i]) ||
            volume_readable(volumes_state(volumes, rec->locations[i])))
            left |= file_bit(i) & ~record_bad_bits(rec);

    return (rec->location_count && !form_is_readable(rec->labels, rec->location_count, left)) ||
           (rec->bad.corrupt && !rec->md5[0] && !rec->md5_pending);
}

bool place_replicas_would_help(struct worker *worker, const struct key *key,
                               const struct record *rec)
{
    if (record_has_fragments(rec))
        return place_fragments_would_help(worker, key, rec);

    struct volumes *volumes = worker->master->volumes;
    unsigned replicas = worker->master->config->replicas;
    bool is_blocked = volumes_spreading(volumes, key, (const char *const *)rec->locations,
                                        rec->location_count, replicas) == SPREADING_BLOCKED;
    if (is_blocked && rec->location_count == replicas)
        return false;

    struct ranked *ranked;
    size_t count;
    if (volumes_rank(volumes, key, &ranked, &count))
        return false;

    size_t kept = 0;
    for (size_t i = 0; i < rec->location_count; i++)
        kept += volumes_keeps(volumes, rec->locations[i]);

    /* If enough replicas count, the job may only have to clear `under_replicated`. That happens if
     * --replicas was lowered after the flag was set, or if the zone that was to get a replica no
     * longer accepts one. */
    bool helps = kept >= replicas || !kept;
    for (size_t i = 0; i < count && !helps; i++)
        helps = volume_writable(ranked[i].state) &&
                !record_has_file(rec, replica_at(ranked[i].location));
    free(ranked);
    return helps;
}
