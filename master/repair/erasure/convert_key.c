/*
 * Converts one object, under a background lock. Replicas become fragments in these steps:
 *
 * 1. INTENT lists the K+M new files in the record as garbage, and commits the record.
 * 2. CUT asks each data fragment's server to pull its range from a replica.
 * 3. ENCODE asks each parity fragment's server to compute it from the data fragments.
 * 4. PROVE asks a server to read the object without its first M data fragments, and compares the
 *    result with the record's MD5. The parity was computed from the skipped fragments, so the proof
 *    covers them too.
 * 5. SEAL gives each fragment the manifest.
 * 6. COMMIT lists the new files as the record's files, and the old files as garbage.
 *
 * Fragments become replicas by INTENT, DECODE and COMMIT. To change an object's code, the object is
 * first decoded to replicas, which are then converted to the new fragments.
 *
 * This file never removes a file, because a commit that seemed to fail may have taken effect. The
 * janitor does that, by the removal rule (surplus.h). A conversion can therefore end after any
 * step.
 *
 * A conversion can take hours, but edits wait only for seconds. watch() therefore abandons the
 * requests as soon as anything more urgent wants the key.
 */
#include "master/repair/erasure/convert_key.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/format/objects/meta.h"
#include "master/config.h"
#include "master/index/keylock.h"
#include "master/repair/erasure/conversion_need.h"
#include "master/repair/erasure/conversion_plan.h"
#include "master/repair/locked_record.h"
#include "master/replicas/fragment_calls.h"
#include "master/replicas/place_result.h"

enum {
    LOCK_TRIES = 200,
    LOCK_PAUSE_MS = 5,
    WATCH_MS = 10,
    LOSS_CHECK_TICKS = 25 /* Only one in this many calls of watch() locks the volume table. */
};

#define VOLUMES_CHANGED "the volumes changed during the conversion"

enum step { INTENT, CUT, ENCODE, PROVE, SEAL, DECODE, COMMIT };

/* For each step that sends requests, what they ask for, and the step that follows. */
static const struct {
    enum fragment_task task;
    enum step next;
} steps[] = {[CUT] = {FRAGMENT_CUT, ENCODE},
             [ENCODE] = {FRAGMENT_ENCODE, PROVE},
             [PROVE] = {FRAGMENT_PROVE, SEAL},
             [SEAL] = {FRAGMENT_SEAL, COMMIT},
             [DECODE] = {FRAGMENT_DECODE, COMMIT}};

/* The work on one of the plan's new files. */
struct target {
    struct convert *convert;
    struct object_file file;
    struct fragment_call *call; /* The request in progress, or NULL. */
    size_t attempts;            /* The number of replicas that CUT has tried. */
};

struct convert {
    struct locked_record entry;
    struct master *master;
    const char *request;
    struct loop_message start;
    struct loop_timer *watch; /* It is set only while requests are in progress. */
    unsigned ticks;           /* The number of calls of watch(). */
    uint64_t loss_count;      /* volumes_loss_count() before the locations were chosen. */
    struct buf meta_text;
    struct meta meta; /* `headers` is NULL if the index has no metadata. */
    struct conversion_plan plan;
    struct target targets[CONVERSION_FILES_MAX];
    enum step step;
    size_t pending; /* The number of targets that have a call. */
    struct conversion_result result;
    convert_key_done *done;
    void *arg;
};

static void begin_form(struct convert *convert);
static void begin_step(struct convert *convert, enum step step);

static const struct meta *meta_of(const struct convert *convert)
{
    return convert->meta.headers ? &convert->meta : NULL;
}

/* --- Ending --- */

/* Keeps the most serious reason for which the conversion cannot continue. */
static void set_outcome(struct convert *convert, enum conversion_outcome outcome, const char *why)
{
    if (outcome <= convert->result.outcome)
        return;
    convert->result.outcome = outcome;
    (void)snprintf(convert->result.why, CONVERSION_TEXT, "%.*s", (int)strcspn(why, "\r\n"), why);
}

static void set_status(struct convert *convert, enum status st)
{
    if (st)
        set_outcome(convert, st == ST_NOT_LEADER ? CONVERSION_YIELDED : CONVERSION_FAILED,
                    status_text(st));
}

/* Reports the result, unlocks the key and frees the conversion. `st` is a further error to record.
 * With ST_OK, the outcome is the one that has already been set. */
static void finish(void *arg, enum status st)
{
    struct convert *convert = arg;
    assert(!convert->pending);
    set_status(convert, st);

    convert->result.is_contended =
        keylock_is_contended(convert->master->locks, &convert->entry.key);
    conversion_note(convert->master->conversion, &convert->entry.key, &convert->result);

    locked_record_close(&convert->entry);
    convert->done(convert->arg, &convert->result);

    loop_timer_free(convert->watch);
    buf_free(&convert->meta_text);
    free(convert);
}

/* --- Yielding --- */

static bool volumes_changed(const struct convert *convert)
{
    return convert->loss_count != volumes_loss_count(convert->master->volumes);
}

/* Returns true, and sets the outcome, if the conversion must stop for something more urgent. With
 * `checks_volumes`, that includes the loss of a volume: the sweep and the janitor may then need the
 * key, and the new files may have been lost too. */
static bool must_yield(struct convert *convert, bool checks_volumes)
{
    const struct master *master = convert->master;
    const char *why = NULL;
    if (conversion_is_stopped(master->conversion) || !master_may_write(master))
        why = "the master is stopping, or is no longer the leader";
    else if (keylock_is_contended(master->locks, &convert->entry.key))
        why = "the key is being changed or moved";
    else if (checks_volumes && volumes_changed(convert))
        why = VOLUMES_CHANGED;
    if (why)
        set_outcome(convert, CONVERSION_YIELDED, why);
    return why != NULL;
}

/* Cancels the requests in progress, and ends the conversion. A cancelled request cannot create its
 * file after the janitor has cleared the intent. A volume server ends a pull if the connection is
 * reset, or if a DELETE names the pull's file. If it is too late to end the pull, the DELETE fails,
 * so the intent remains. */
static void abandon(struct convert *convert)
{
    for (size_t i = 0; i < convert->plan.count; i++)
        fragment_call_cancel(convert->targets[i].call);
    convert->pending = 0;
    finish(convert, ST_OK);
}

/* Runs every WATCH_MS while requests are in progress, and abandons them if the conversion must
 * yield. */
static void watch(void *arg)
{
    struct convert *convert = arg;
    assert(convert->pending);
    convert->ticks++;
    if (must_yield(convert, convert->ticks % LOSS_CHECK_TICKS == 0))
        abandon(convert);
    else
        loop_timer_set(convert->watch, WATCH_MS);
}

/* --- The requests of one step --- */

/* Returns the next replica to cut a data fragment from. The first choice is a replica on the
 * target's own disk. If there is none, the fragments start with different replicas, to spread the
 * load. */
static struct fragment_source next_replica(struct target *target)
{
    const struct conversion_plan *plan = &target->convert->plan;
    assert(target->attempts < plan->source_count && plan->source_count > 0);
    size_t first = target->file.label.number - 1;
    for (size_t i = 0; i < plan->source_count; i++)
        if (!strcmp(plan->sources[i].location, target->file.location))
            first = i;

    size_t next = (first + target->attempts) % plan->source_count;
    target->attempts++;
    return plan->sources[next];
}

/* Lists the files that the target's request reads in the current step, and returns their number.
 * ENCODE reads the K data fragments, and PROVE the last K fragments. For CUT, each call moves on to
 * the next replica. */
static size_t list_sources(struct target *target, struct fragment_source *sources)
{
    const struct convert *convert = target->convert;
    const struct conversion_plan *plan = &convert->plan;
    unsigned skipped = convert->step == PROVE ? plan->code.parity : 0;
    switch (convert->step) {
    case CUT:
        sources[0] = next_replica(target);
        return 1;
    case ENCODE:
    case PROVE:
        for (unsigned i = 0; i < plan->code.data; i++)
            sources[i] =
                (struct fragment_source){plan->locations[skipped + i].location, skipped + i + 1};
        return plan->code.data;
    case DECODE:
        memcpy(sources, plan->sources, plan->source_count * sizeof *sources);
        return plan->source_count;
    default:
        return 0;
    }
}

static void call_ended(void *arg, const struct fragment_result *result);

static void start_call(struct target *target)
{
    struct convert *convert = target->convert;
    const struct record *rec = &convert->entry.rec;
    struct fragment_source sources[RECORD_REPLICAS_MAX];
    const struct fragment_call_spec spec = {
        .task = steps[convert->step].task,
        .worker = convert->entry.worker,
        .request = convert->request,
        .key = &convert->entry.key,
        .generation = rec->generation,
        .naming = rec->naming,
        .meta = meta_of(convert),
        .unlinked = rec->state == KEY_UNLINKED,
        .manifest = &convert->plan.manifest,
        .location = target->file.location,
        .number = convert->step == PROVE ? 0 : target->file.label.number,
        .sources = sources,
        .source_count = list_sources(target, sources),
        .done = call_ended,
        .arg = target};

    enum status st = fragment_call_start(&spec, &target->call);
    convert->pending += !st;
    set_status(convert, st);
}

static enum conversion_outcome outcome_of(enum step step, const struct fragment_result *result)
{
    switch (result->outcome) {
    case FRAGMENT_WRONG:
        return step == PROVE ? CONVERSION_WRONG_PROOF : CONVERSION_FAILED;
    case FRAGMENT_UNREACHABLE:
        return CONVERSION_UNREACHABLE;
    case FRAGMENT_FULL:
    case FRAGMENT_OCCUPIED:
        return CONVERSION_REFUSED;
    default:
        return CONVERSION_FAILED;
    }
}

/* Handles the result of one request, and begins the next step once all requests have ended. A CUT
 * that failed because of its source is repeated with the next replica. After a failure, the step's
 * other requests still run to their end, so that none of their files appears after the janitor has
 * cleared the intent. */
static void call_ended(void *arg, const struct fragment_result *result)
{
    struct target *target = arg;
    struct convert *convert = target->convert;
    enum step step = convert->step;
    bool blames_source = result->outcome == FRAGMENT_NO_SOURCE ||
                         result->outcome == FRAGMENT_UNREACHABLE ||
                         result->outcome == FRAGMENT_WRONG;
    target->call = NULL;
    convert->pending--;

    if (step == CUT && blames_source && target->attempts < convert->plan.source_count)
        start_call(target);
    else if (result->outcome != FRAGMENT_DONE)
        set_outcome(convert, outcome_of(step, result), result->why);
    else if (step == CUT || step == ENCODE)
        memcpy(convert->plan.manifest.fragments[target->file.label.number - 1], result->md5,
               sizeof result->md5);

    if (!convert->pending)
        begin_step(convert, steps[step].next);
}

/* Returns true if the step sends a request for the new file with this label. */
static bool takes_part(enum step step, struct label label)
{
    switch (step) {
    case CUT:
        return label.number <= label.code.data;
    case ENCODE:
        return label.number > label.code.data;
    case PROVE: /* The last fragment's server does the proof, because it has one of the sources. */
        return label.number == code_fragments(label.code);
    default:
        return true;
    }
}

/* --- The commit --- */

/* Makes the new files the record's files, and the old ones garbage. The key no longer needs repair,
 * so both of its flags are cleared. */
static enum status replace_files(struct convert *convert)
{
    const struct conversion_plan *plan = &convert->plan;
    struct record *rec = &convert->entry.rec;
    struct object_file files[CONVERSION_FILES_MAX];
    for (size_t i = 0; i < plan->count; i++)
        files[i] = convert->targets[i].file;

    place_result_flags(rec, false, false);
    record_set_manifest(rec, &plan->manifest);
    return place_result_files(rec, files, plan->count, convert->master->config->grace_ms);
}

static void committed(void *arg, enum status st)
{
    struct convert *convert = arg;
    if (st) {
        finish(convert, st);
        return;
    }

    for (size_t i = 0; i < convert->plan.count; i++)
        convert->result.bytes +=
            label_file_size(convert->targets[i].file.label, convert->plan.manifest.size);

    if (!volumes_changed(convert)) {
        begin_form(convert); /* A change of code has only decoded the object so far. */
        return;
    }

    /* The volumes have changed, so stop here. If the object has only been decoded on its way to
     * another code, a later attempt must do the rest. */
    if (!code_equal(convert->plan.code, convert->master->config->erasure))
        set_outcome(convert, CONVERSION_YIELDED, VOLUMES_CHANGED);
    /* Make the key suspect, because a sweep that began during the commit may have seen only the old
     * locations. */
    place_result_flags(&convert->entry.rec, false, true);
    locked_record_commit(&convert->entry, false, finish, convert);
}

/* --- The sequence of steps --- */

/* Begins a step, or ends the conversion if an earlier one has set an outcome or it must yield. */
static void begin_step(struct convert *convert, enum step step)
{
    assert(!convert->pending && step > convert->step);
    loop_timer_clear(convert->watch);
    if (convert->result.outcome || must_yield(convert, step == COMMIT)) {
        finish(convert, ST_OK);
        return;
    }

    convert->step = step;
    if (step == COMMIT) {
        enum status st = replace_files(convert);
        if (st)
            finish(convert, st);
        else
            locked_record_commit(&convert->entry, false, committed, convert);
        return;
    }

    for (size_t i = 0; i < convert->plan.count && !convert->result.outcome; i++)
        if (takes_part(step, convert->targets[i].file.label))
            start_call(&convert->targets[i]);

    if (convert->pending)
        loop_timer_set(convert->watch, WATCH_MS);
    else
        finish(convert, ST_OK);
}

static void intent_saved(void *arg, enum status st)
{
    struct convert *convert = arg;
    set_status(convert, st);
    begin_step(convert, convert->plan.code.data ? CUT : DECODE);
}

/* Begins to write the object's next form, or finishes if it has the right one. */
static void begin_form(struct convert *convert)
{
    struct conversion_plan *plan = &convert->plan;
    struct locked_record *entry = &convert->entry;
    struct record *rec = &entry->rec;
    convert->loss_count = volumes_loss_count(convert->master->volumes);
    bool continues =
        conversion_wants_record(convert->master->config, &entry->key, rec, meta_of(convert));
    if (continues)
        continues = !must_yield(convert, false);
    if (continues)
        continues = conversion_plan_make(plan, entry, convert->meta.stored_size, &convert->result);
    if (!continues) {
        finish(convert, ST_OK);
        return;
    }

    for (size_t i = 0; i < plan->count; i++) {
        struct object_file file = conversion_plan_file(plan, i);
        convert->targets[i] = (struct target){.convert = convert, .file = file};
        if (!record_has_file(rec, file)) /* A record with several forms may have it already. */
            record_add_garbage(rec, rec->generation, rec->naming, file);
    }

    convert->step = INTENT;
    locked_record_commit(entry, false, intent_saved, convert);
}

static void try_lock(void *arg)
{
    struct convert *convert = arg;
    struct locked_record *entry = &convert->entry;
    enum status st = locked_record_open(entry);
    if (!entry->locked) {
        if (locked_record_retry(entry, &convert->start, LOCK_TRIES, LOCK_PAUSE_MS))
            return;

        set_outcome(convert, CONVERSION_YIELDED, "the key is being changed or repaired");
        finish(convert, ST_OK);
        return;
    }

    if (!st)
        st = index_get_meta(convert->master->index, &entry->key, &entry->rec, &convert->meta_text,
                            &convert->meta);
    if (st == ST_NOT_FOUND)
        convert->meta = (struct meta){};

    if (st && st != ST_NOT_FOUND)
        finish(convert, st);
    else
        begin_form(convert);
}

void convert_key_start(struct worker *worker, const char *request, const struct key *key,
                       convert_key_done *done, void *arg)
{
    struct convert *convert = xcalloc(1, sizeof *convert);
    convert->watch = loop_timer_new(worker->loop, watch, convert);
    convert->entry.worker = worker;
    convert->entry.key = *key;
    convert->master = worker->master;
    convert->request = request;
    convert->done = done;
    convert->arg = arg;

    convert->start = (struct loop_message){.fn = try_lock, .arg = convert};
    loop_post(worker->loop, &convert->start);
}
