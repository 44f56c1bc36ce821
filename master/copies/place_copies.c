/*
 * The path: place_copies_start → place_copies_looked (which copies are there) →
 * place_copies_intent_saved → place_copies_copied → place_copies_flagged (copies of an unlinked key
 * are marked as such) → place_copies_finish. Copies that do not count (of a volume that is drained)
 * are looked at only where no other is found: then place_copies_looked comes twice.
 */
#include "master/copies/place_copies.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/format/record.h"
#include "master/config.h"
#include "master/context.h"
#include "master/copies/copy.h"
#include "master/copies/fanout.h"
#include "master/index/index.h"
#include "master/volumes/volumes.h"

/* For a HEAD, or the mark of an unlinked copy. */
enum { LOOK_MS = 5000 };

/* A place that is wanted for a copy, or has one by the record. */
struct spot {
    char place[VOLUME_NAME_MAX + 16];
    bool wanted;
    bool recorded;
    bool keeps;            /* a copy there counts: volumes_keeps() */
    bool asked;            /* whether its copy is there, and has said so */
    bool seen;             /* it is there */
    bool missing, corrupt; /* see struct bad_replicas; such a copy is not `seen` */
    bool target;           /* it is to get one, */
    bool stored;           /* and has it durably */
};

/* Owns itself, from place_copies_start() to place_copies_finish(), on the worker's loop. */
struct place_copies {
    struct worker *worker;
    struct volumes *volumes;
    char request[32];
    const struct key *key; /* the owner's, locked */
    struct record *rec;    /* the owner's, who commits it; changed here */
    struct spot *spots;    /* those that are wanted, best first, then the others */
    size_t count;
    const char **sources, **targets; /* into `spots`; room for all of them */
    size_t target_count;
    const char *last_source; /* the source to blame if the copy fails with ST_CORRUPT */
    bool every;              /* all copies are looked at, also those that do not count */
    uint64_t length;         /* of the value, as a copy says it */
    uint64_t moved;          /* bytes written, over all targets */
    struct index_change change;
    void (*done)(void *arg, enum status st, uint64_t moved);
    void *arg;
};

static void place_copies_looked(void *arg, const struct fanout_answer *answers, size_t count);
static void place_copies_intent_saved(void *arg, enum status st);
static void place_copies_copied(void *arg, enum status st, const bool *stored, uint64_t bytes);
static void place_copies_flagged(void *arg, const struct fanout_answer *answers, size_t count);
static void place_copies_finish(struct place_copies *of, enum status st);

/* --- what is wanted, what is there --- */

static void add_spot(struct place_copies *of, const char *place, bool wanted)
{
    struct spot *spot = &of->spots[of->count++];
    (void)snprintf(spot->place, sizeof spot->place, "%s", place);
    spot->wanted = wanted;
    uint64_t bit = record_place_bit(of->rec, place);
    spot->recorded = record_has_place(of->rec, place);
    spot->missing = of->rec->bad.missing & bit;
    spot->corrupt = of->rec->bad.corrupt & bit;
    spot->keeps = volumes_keeps(of->volumes, place);
}

static bool has_spot(const struct place_copies *of, const char *place)
{
    for (size_t i = 0; i < of->count; i++)
        if (strcmp(of->spots[i].place, place) == 0)
            return true;
    return false;
}

/* Wanted are the first --replicas places that hold a copy already or could take one. */
static enum status choose_spots(struct place_copies *of)
{
    const struct record *rec = of->rec;
    struct ranked *ranked;
    size_t count;
    size_t most = of->worker->master->config->replicas;
    enum status st = volumes_rank(of->volumes, of->key, &ranked, &count);
    if (st)
        return st;
    of->spots = calloc(most + rec->place_count + 1, sizeof *of->spots);
    of->sources = calloc(most + rec->place_count + 1, sizeof *of->sources);
    of->targets = calloc(most + rec->place_count + 1, sizeof *of->targets);
    if (of->spots && of->sources && of->targets) {
        for (size_t i = 0; i < count && of->count < most; i++)
            if (volume_writable(ranked[i].state) ||
                (ranked[i].keeps && record_has_place(rec, ranked[i].place)))
                add_spot(of, ranked[i].place, true);
        for (size_t i = 0; i < rec->place_count; i++)
            if (!has_spot(of, rec->places[i]))
                add_spot(of, rec->places[i], false);
    } else {
        st = ST_NO_MEMORY;
    }
    free(ranked);
    return st;
}

/* Copies that count are asked for also where they stand right: what the record says of them may be
 * out of date, and a source must be one that answers. Where there are none, all others. */
static enum status look(struct place_copies *of)
{
    struct fanout_item items[RECORD_COPIES_MAX];
    size_t count = 0, readable = 0;
    for (bool every = of->every;; every = true) {
        readable = 0;
        for (size_t i = 0; i < of->count; i++) {
            struct spot *spot = &of->spots[i];
            bool reads = spot->recorded && volume_readable(volumes_state(of->volumes, spot->place));
            readable += reads;
            spot->asked = reads && (every || spot->keeps);
            if (spot->asked)
                items[count++] =
                    (struct fanout_item){spot->place, of->rec->generation, of->rec->naming, NULL};
        }
        if (count || every)
            break;
    }
    of->every = count == readable;
    return fanout_start(of->worker, of->request, "HEAD", of->key, items, count, LOOK_MS,
                        place_copies_looked, of);
}

static void note_bad_replicas(struct place_copies *of)
{
    struct record *rec = of->rec;
    rec->bad = (struct bad_replicas){0};
    for (size_t i = 0; i < of->count; i++) {
        const struct spot *spot = &of->spots[i];
        uint64_t bit = spot->stored ? 0 : record_place_bit(rec, spot->place);
        rec->bad.missing |= spot->missing ? bit : 0;
        rec->bad.corrupt |= spot->corrupt ? bit : 0;
    }
}

/* What the answers say; true where there is a copy. No answer is no proof that it is gone. */
static bool note_answers(struct place_copies *of, const struct fanout_answer *answer)
{
    const char *md5 = of->rec->md5;
    bool found = false;
    for (size_t i = 0; i < of->count; i++) {
        struct spot *spot = &of->spots[i];
        if (!spot->asked)
            continue;
        spot->seen = !answer->st && answer->http == 200 &&
                     (!md5[0] || !answer->md5[0] || strcmp(md5, answer->md5) == 0);
        spot->asked = !answer->st && (answer->http == 200 || answer->http == 404);
        if (spot->seen && answer->length > 0)
            of->length = (uint64_t)answer->length;
        if (spot->asked) { /* A HEAD does not show that the content is corrupt. */
            spot->missing = !spot->seen;
            spot->corrupt = spot->corrupt && spot->seen;
            spot->seen = spot->seen && !spot->corrupt;
        }
        found = found || spot->seen;
        answer++;
    }
    note_bad_replicas(of);
    return found;
}

/* One that cannot be asked now is believed for a while: its volume may come back. */
static bool has_copy(const struct spot *spot)
{
    return spot->stored || spot->seen || (spot->recorded && !spot->asked && spot->keeps);
}

/* Wanted places without a copy, as far as they can take one now. How many. A corrupt copy is
 * overwritten only if an intact one was `found`, and an MD5 can confirm that. */
static size_t choose_targets(struct place_copies *of, bool found)
{
    bool overwrites = found && of->rec->md5[0];
    for (size_t i = 0; i < of->count; i++) {
        struct spot *spot = &of->spots[i];
        spot->target = spot->wanted && !has_copy(spot) && (!spot->corrupt || overwrites) &&
                       volume_writable(volumes_state(of->volumes, spot->place));
        if (spot->target)
            of->targets[of->target_count++] = spot->place;
    }
    return of->target_count;
}

/* Every target goes on the garbage list before the first byte is sent: after a crash the janitor
 * knows what may lie there. note_result() takes them off again. */
static enum status save_intent(struct place_copies *of)
{
    struct record *rec = of->rec;
    enum status st = ST_OK;
    /* A location that the record lists already is known, and must not become garbage. */
    for (size_t i = 0; i < of->count && !st; i++)
        if (of->spots[i].target && !of->spots[i].recorded)
            st = record_add_garbage(rec, rec->generation, rec->naming, of->spots[i].place);
    if (st)
        return st;
    index_change_begin(&of->change, of->worker->loop, place_copies_intent_saved, of);
    index_change_record(&of->change, of->key, rec);
    index_commit(of->worker->master->index, &of->change);
    return ST_OK;
}

/* --- the result --- */

/* The record's places become those on the list; copies elsewhere are garbage, due after the grace
 * time. Of an incomplete list those are places that were asked and have no good copy: what lies
 * there, or may still come (a volume that fetches it by itself), must not be forgotten. An empty
 * list changes no places. The garbage first: only that can fail, and while it does no place has
 * gone yet. */
static enum status move_places(struct record *rec, const char *const *list, size_t count,
                               uint64_t due)
{
    enum status st = ST_OK;
    for (size_t i = 0; i < rec->place_count && !st; i++) {
        bool listed = false;
        for (size_t j = 0; j < count && !listed; j++)
            listed = strcmp(list[j], rec->places[i]) == 0;
        if (!listed)
            st = record_add_late_garbage(rec, rec->generation, rec->naming, rec->places[i], due);
    }
    if (!st && count)
        st = record_set_places(rec, list, count);
    for (size_t i = 0; i < rec->place_count; i++)
        record_drop_garbage(rec, rec->generation, rec->places[i]);
    return st;
}

/* With all wanted places filled the others' copies are garbage; else they stay where they are, also
 * what a volume that is away may hold. Copies that nobody has seen make no others superfluous that
 * were seen.
 *
 * `few` also where a copy stands on a volume that does not count: it will have to be moved. A
 * suspect stays one until each copy was seen; and a copy too many makes one, since which of them is
 * superfluous is known only then. */
static enum status note_result(struct place_copies *of)
{
    const struct config *config = of->worker->master->config;
    struct record *rec = of->rec;
    const char **list = of->sources; /* they have been read */
    size_t wanted = 0, count = 0, kept = 0, unsure = 0;
    for (size_t i = 0; i < of->count; i++) {
        const struct spot *spot = &of->spots[i];
        wanted += spot->wanted;
        count += spot->wanted && (spot->stored || spot->seen);
    }
    bool complete = count == wanted && count >= config->replicas;
    count = 0;
    for (size_t i = 0; i < of->count; i++) {
        const struct spot *spot = &of->spots[i];
        bool may = has_copy(spot) || spot->corrupt || (spot->recorded && !spot->asked);
        if (complete ? !spot->wanted : !may)
            continue;
        list[count++] = spot->place;
        kept += volumes_keeps(of->volumes, spot->place);
        unsure += !spot->seen && !spot->stored;
    }
    enum status st = move_places(rec, list, count, loop_wall_ms() + config->grace_ms);
    if (st)
        return st;
    note_bad_replicas(of);
    rec->few_copies = kept < config->replicas || kept < count;
    rec->suspect = unsure && (rec->suspect || count > config->replicas);
    if (!rec->few_copies && !rec->suspect)
        rec->since = 0;
    else if (!rec->since)
        rec->since = loop_wall_ms();
    return ST_OK;
}

/* --- the steps --- */

/* If nothing better is left, a copy that was reported as corrupt is tried as a source. The report
 * may be out of date, and the MD5 keeps wrong bytes from spreading. */
static bool has_last_resort(const struct place_copies *of)
{
    for (size_t i = 0; i < of->count; i++)
        if (of->spots[i].corrupt && of->spots[i].asked)
            return of->rec->md5[0];
    return false;
}

static void place_copies_looked(void *arg, const struct fanout_answer *answers, size_t count UNUSED)
{
    struct place_copies *of = arg;
    bool found = note_answers(of, answers);
    bool again = !found && !of->every;
    size_t targets = found || (!again && has_last_resort(of)) ? choose_targets(of, found) : 0;
    enum status st = ST_NOT_FOUND;
    if (again) {
        of->every = true;
        st = look(of);
    } else if (found || targets) {
        st = targets ? save_intent(of) : note_result(of);
    }
    if (st || (!again && !targets))
        place_copies_finish(of, st);
}

/* The first step that changes anything on a volume. Sources are the copies that have just answered,
 * and behind them those that nobody was asked about. */
static void place_copies_intent_saved(void *arg, enum status st)
{
    struct place_copies *of = arg;
    size_t sources = 0;
    for (size_t i = 0; i < of->count; i++)
        if (of->spots[i].seen)
            of->sources[sources++] = of->spots[i].place;
    bool last_resort = sources == 0;
    for (size_t i = 0; i < of->count && last_resort; i++)
        if (of->spots[i].corrupt && of->spots[i].asked)
            of->sources[sources++] = of->spots[i].place;
    for (size_t i = 0; i < of->count && !of->every; i++) {
        const struct spot *spot = &of->spots[i];
        if (spot->recorded && !spot->seen && !spot->keeps &&
            volume_readable(volumes_state(of->volumes, spot->place)))
            of->sources[sources++] = spot->place;
    }
    of->last_source = of->sources[sources - 1];
    const struct copy_spec spec = {.worker = of->worker,
                                   .request = of->request,
                                   .key = of->key,
                                   .generation = of->rec->generation,
                                   .naming = of->rec->naming,
                                   .md5 = of->rec->md5,
                                   .sources = of->sources,
                                   .source_count = sources,
                                   .targets = of->targets,
                                   .target_count = of->target_count,
                                   .length = of->length,
                                   .done = place_copies_copied,
                                   .arg = of};
    if (!st)
        st = copy_start(&spec);
    if (st)
        place_copies_finish(of, st);
}

/* Copies of an unlinked key are marked on their volumes, too: a rebuild would show the key
 * otherwise. */
static void place_copies_copied(void *arg, enum status st, const bool *stored, uint64_t bytes)
{
    struct place_copies *of = arg;
    struct fanout_item items[RECORD_COPIES_MAX];
    size_t count = 0;
    for (size_t i = 0; i < of->count; i++) {
        struct spot *spot = &of->spots[i];
        spot->stored = spot->target && *stored;
        stored += spot->target;
        spot->corrupt = spot->corrupt || (st == ST_CORRUPT && spot->place == of->last_source);
        of->moved += spot->stored ? bytes : 0;
        if (spot->stored && of->rec->state == KEY_UNLINKED)
            items[count++] =
                (struct fanout_item){spot->place, of->rec->generation, of->rec->naming, NULL};
    }
    if (st == ST_CORRUPT)
        note_bad_replicas(of);
    if (!st && count)
        st = fanout_start(of->worker, of->request, "UNLINK", of->key, items, count, LOOK_MS,
                          place_copies_flagged, of);
    if (st || !count)
        place_copies_finish(of, st ? st : note_result(of));
}

/* A mark that could not be set is no reason to give the copies up: one that has it suffices. */
static void place_copies_flagged(void *arg, const struct fanout_answer *answers UNUSED,
                                 size_t count UNUSED)
{
    struct place_copies *of = arg;
    place_copies_finish(of, note_result(of));
}

static void place_copies_free(struct place_copies *of)
{
    index_change_free(&of->change);
    free(of->spots);
    free(of->sources);
    free(of->targets);
    free(of);
}

/* The one end. The key is not unlocked here: it is the owner's. */
static void place_copies_finish(struct place_copies *of, enum status st)
{
    if (st)
        log_event(LOG_WARN, "spread", "request=%s error=\"%s\"", of->request, status_text(st));
    of->done(of->arg, st, of->moved);
    place_copies_free(of);
}

enum status place_copies_start(struct worker *worker, const char *request, const struct key *key,
                               struct record *rec,
                               void (*done)(void *arg, enum status st, uint64_t moved), void *arg)
{
    struct place_copies *of = calloc(1, sizeof *of);
    if (!of)
        return ST_NO_MEMORY;
    of->worker = worker;
    of->volumes = worker->master->volumes;
    (void)snprintf(of->request, sizeof of->request, "%s", request);
    of->key = key;
    of->rec = rec;
    of->done = done;
    of->arg = arg;
    of->every = rec->suspect || record_bad_bits(rec); /* each of its copies is in doubt */
    enum status st = choose_spots(of);
    if (!st)
        st = look(of);
    if (st)
        place_copies_free(of);
    return st;
}

bool place_copies_is_hopeless(struct worker *worker, const struct record *rec)
{
    struct volumes *volumes = worker->master->volumes;
    size_t left = 0;
    for (size_t i = 0; i < rec->place_count; i++)
        left += !(record_bad_bits(rec) >> i & 1) &&
                (volumes_keeps(volumes, rec->places[i]) ||
                 volume_readable(volumes_state(volumes, rec->places[i])));
    return (rec->place_count && !left) || (rec->bad.corrupt && !rec->md5[0]);
}

bool place_copies_would_help(struct worker *worker, const struct key *key, const struct record *rec)
{
    struct ranked *ranked;
    size_t count;
    if (volumes_rank(worker->master->volumes, key, &ranked, &count))
        return false;
    /* Fewer may be wanted than when it was noted that there are too few. */
    bool helps = rec->place_count >= worker->master->config->replicas;
    for (size_t i = 0; i < count && !helps; i++)
        helps = volume_writable(ranked[i].state) && !record_has_place(rec, ranked[i].place);
    free(ranked);
    return helps;
}
