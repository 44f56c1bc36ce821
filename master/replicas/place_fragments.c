/*
 * This file repairs and moves the fragments of one key. It takes these steps:
 *
 * 1. place_fragments_start() sends a HEAD for each of the record's files.
 * 2. files_checked() chooses the form and its layout, and commits the intent for the new files.
 * 3. restore_next() asks the target locations to store their fragments, one after the other. Each
 *    new file is added to the record.
 * 4. If the form is now complete, update_record() turns all other files into garbage. Until then,
 *    the record keeps every file that may exist.
 *
 * In a set of files, bit N stands for the record's file N.
 */
#include "master/replicas/place_fragments.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/loop.h"
#include "common/encryption/cipher_label.h"
#include "common/format/objects/meta.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/replicas/evidence.h"
#include "master/replicas/fragment_calls.h"
#include "master/replicas/fragment_layout.h"
#include "master/replicas/place_result.h"

enum { TIMEOUT_MS = 5000 };

/* The ways to obtain a fragment, in the order in which they are tried. COPY copies a confirmed file
 * of the same fragment, and COPY_DOUBTFUL a doubtful one. COMPUTE derives it from the other
 * fragments. SALVAGE combines the intact blocks of all fragments, including corrupt ones and the
 * fragment itself. If that fails, it is repeated with votes (gather_plan.h). */
enum method { COPY, COMPUTE, COPY_DOUBTFUL, SALVAGE, METHODS };

struct place_fragments {
    struct worker *worker;
    struct volumes *volumes;
    const char *request;
    const struct key *key;
    struct record *rec;
    /* Sets of files: those that were sent a HEAD, those whose response proved anything, those on
     * which readers can rely (evidence_confirms()), and those that do not exist. */
    uint64_t asked, answered, confirmed, absent;
    /* Fragments that report the right MD5, but are unsealed or were reported as corrupt. They are
     * used as sources only as a last resort. That is safe, because a new fragment is stored only if
     * it matches the manifest. */
    uint64_t doubtful;
    uint64_t quarantined; /* Files in quarantine, whose intact blocks can be salvaged. */
    bool learned_md5; /* The record got its MD5 from a fragment, and that is not committed yet. */
    struct code code; /* The code of the form that is being completed. */
    struct fragment_layout layout;
    size_t target;      /* The index of the current item of `layout.targets`. */
    enum method method; /* The next method to try for that target. */
    bool missed_source; /* A salvage has lacked a source, and may succeed later. */
    unsigned vote;      /* The number of the vote, while SALVAGE is repeated. */
    enum status error;  /* Why the last failed attempt failed. */
    size_t stored;      /* The number of files written, whose total size is `bytes`. */
    uint64_t bytes;
    struct meta meta; /* The object's metadata, if `has_meta` is set. */
    struct buf meta_text;
    bool has_meta;
    struct index_change change;
    place_replicas_done *done;
    void (*use_replicas)(void *arg);
    void *arg;
};

static void job_free(struct place_fragments *job)
{
    index_change_free(&job->change);
    buf_free(&job->meta_text);
    free(job);
}

static void finish(struct place_fragments *job, enum status st)
{
    /* Forget the MD5, or the caller would commit it without the matching metadata entry. */
    if (job->learned_md5) {
        job->rec->md5[0] = 0;
        job->rec->manifest_count = 0;
    }

    job->done(job->arg, st, job->stored, job->bytes);
    job_free(job);
}

static uint64_t files_with_label(const struct record *rec, struct label label)
{
    uint64_t files = 0;
    for (size_t i = 0; i < rec->location_count; i++)
        if (label_equal(rec->labels[i], label))
            files |= file_bit(i);
    return files;
}

static struct form_state assess(const struct place_fragments *job, uint64_t files, struct code code)
{
    return forms_assess(job->volumes, FILES_OF(job->rec), files, code,
                        job->worker->master->config->replicas);
}

/* --- Step 4 --- */

/* Keeps `files` in the record, sorted by fragment number, and makes all other files garbage. */
static enum status keep_only(struct place_fragments *job, uint64_t files)
{
    struct record *rec = job->rec;
    struct object_file list[RECORD_REPLICAS_MAX];
    struct bad_replicas bad = {};
    size_t count = 0;
    for (unsigned number = 0; number <= FRAGMENTS_MAX; number++)
        for (size_t i = 0; i < rec->location_count; i++) {
            if (!(files & file_bit(i)) || rec->labels[i].number != number)
                continue;
            bad.missing |= (rec->bad.missing >> i & 1) << count;
            bad.corrupt |= (rec->bad.corrupt >> i & 1) << count;
            list[count++] = record_file(rec, i);
        }

    assert(count >= job->code.data);
    enum status st = place_result_files(rec, list, count, job->worker->master->config->grace_ms);
    if (!st)
        rec->bad = bad;
    return st;
}

/* Returns the absent files that the record can drop: those of another form, and those whose
 * fragment is confirmed at another location. Any other absent fragment stays in the record, marked
 * as missing, until it has been restored. Nothing is dropped while the form is unreadable. */
static uint64_t obsolete_files(const struct place_fragments *job)
{
    const struct record *rec = job->rec;
    uint64_t files = 0;
    for (size_t i = 0; i < rec->location_count; i++)
        if (!code_equal(rec->labels[i].code, job->code) ||
            files_with_label(rec, rec->labels[i]) & job->confirmed)
            files |= file_bit(i);

    return assess(job, job->confirmed, job->code).readable ? files & job->absent : 0;
}

/* Updates the record's files and flags. As in the removal rule (surplus.h), a form counts as
 * complete only on disks that this master has claimed. A suspect key stays suspect until every
 * remaining file for which volumes_keeps() is true has been checked. */
static enum status update_record(struct place_fragments *job)
{
    struct record *rec = job->rec;
    uint64_t safe = job->layout.staying & job->confirmed &
                    evidence_files_on(job->volumes, rec, volume_erasable);
    uint64_t files = assess(job, safe, job->code).complete ? safe : ~obsolete_files(job);
    bool unchecked = files & ~job->answered & fragments_kept(job->volumes, FILES_OF(rec));
    bool resolves = place_result_resolves_doubts(job->volumes, rec, files, job->confirmed);

    enum status st = keep_only(job, files);
    bool has_bad = record_bad_bits(rec);
    place_result_flags(rec, has_bad || fragments_need_repair(job->volumes, FILES_OF(rec)),
                       has_bad || (rec->suspect && unchecked));
    if (rec->suspect && resolves)
        rec->since = loop_wall_ms();
    return st;
}

/* --- Step 3 --- */

static void restore_next(struct place_fragments *job);

static struct object_file target_file(const struct place_fragments *job, size_t i)
{
    return (struct object_file){job->layout.targets[i].location, job->layout.targets[i].label};
}

/* Adds a fragment that has just been stored to the record, and counts it as confirmed. */
static enum status add_stored(struct place_fragments *job, struct object_file file)
{
    struct record *rec = job->rec;
    enum status st = ST_OK;
    if (!record_has_file(rec, file))
        st = record_add_file(rec, file);
    if (st)
        return st;
    record_drop_garbage(rec, rec->generation, file);

    uint64_t bit = record_file_bit(rec, file);
    rec->bad.missing &= ~bit;
    rec->bad.corrupt &= ~bit;
    job->absent &= ~bit;
    job->answered |= bit;
    job->confirmed |= bit;
    job->layout.staying |= bit;

    job->stored++;
    job->bytes += label_file_size(file.label, record_manifest(rec, job->code)->size);
    return ST_OK;
}

/* Returns the files that have at least some intact blocks. */
static uint64_t files_with_blocks(const struct place_fragments *job)
{
    return job->confirmed | job->doubtful | job->quarantined;
}

/* Records the result of one attempt, and starts the next. Success also ends the attempts for this
 * target. */
static void restored(void *arg, const struct fragment_result *result)
{
    struct place_fragments *job = arg;
    enum status st = result->st;
    if (!st)
        st = add_stored(job, target_file(job, job->target));

    /* restore_next() has already advanced `method` past the method that has just ended. */
    bool has_salvaged = job->method == SALVAGE + 1;
    job->missed_source |= has_salvaged && fragment_missed_source(result);
    bool is_beyond_salvage = has_salvaged && !job->missed_source && fragment_lacks_blocks(result);
    if (st)
        job->error = is_beyond_salvage ? ST_CORRUPT : st;

    /* Vote only with more than K fragments, because a corrupt byte cannot be outvoted otherwise. */
    bool can_vote = has_salvaged && form_strength(job->rec->labels, job->rec->location_count,
                                                  files_with_blocks(job)) > 1;
    job->vote = can_vote ? fragment_next_vote(result, job->vote) : 0;
    if (job->vote)
        job->method = SALVAGE;

    if (result->outcome != FRAGMENT_WRONG && result->outcome != FRAGMENT_NO_SOURCE &&
        result->outcome != FRAGMENT_UNREACHABLE)
        job->method = METHODS; /* Other sources would make no difference. */
    restore_next(job);
}

/* Returns the files to salvage from. `same` is the set of files with the target's label. Returns 0
 * if there are too few files, or if salvaging would only repeat what COMPUTE has tried. */
static uint64_t salvage_sources(const struct place_fragments *job, uint64_t same)
{
    struct form_state form = assess(job, files_with_blocks(job), job->code);
    return form.readable && form.files & (~job->confirmed | same) ? form.files : 0;
}

/* Returns the source files for the current target, or 0 if the method cannot work. */
static uint64_t choose_sources(const struct place_fragments *job, enum method method)
{
    uint64_t same = files_with_label(job->rec, target_file(job, job->target).label);
    if (method == SALVAGE)
        return salvage_sources(job, same);
    if (method != COMPUTE)
        return same & (method == COPY ? job->confirmed : job->doubtful);

    struct form_state others = assess(job, job->confirmed & ~same, job->code);
    if (!others.readable)
        others = assess(job, (job->confirmed | job->doubtful) & ~same, job->code);
    return others.readable ? others.files : 0;
}

static enum status start_restore(struct place_fragments *job, enum method method, uint64_t files)
{
    const struct record *rec = job->rec;
    struct fragment_source sources[RECORD_REPLICAS_MAX];
    size_t count = 0;
    for (size_t i = 0; i < rec->location_count; i++)
        if (files & file_bit(i))
            sources[count++] = (struct fragment_source){rec->locations[i], rec->labels[i].number};

    struct object_file target = target_file(job, job->target);
    const struct fragment_call_spec spec = {.task = FRAGMENT_RESTORE,
                                            .worker = job->worker,
                                            .request = job->request,
                                            .key = job->key,
                                            .generation = rec->generation,
                                            .naming = rec->naming,
                                            .meta = job->has_meta ? &job->meta : NULL,
                                            .unlinked = rec->state == KEY_UNLINKED,
                                            .manifest = record_manifest(rec, job->code),
                                            .location = target.location,
                                            .number = target.label.number,
                                            .sources = sources,
                                            .source_count = count,
                                            .salvages = method == SALVAGE,
                                            .vote = job->vote,
                                            .done = restored,
                                            .arg = job};
    return fragment_call_start(&spec, NULL);
}

/* Starts the next attempt to store a fragment. If none is left, updates the record and finishes. As
 * with replicas, the job succeeds if any file was stored, and the record's flags show what is left
 * to do. */
static void restore_next(struct place_fragments *job)
{
    for (; job->target < job->layout.target_count; job->target++, job->method = COPY)
        while (job->method < METHODS) {
            enum method method = job->method++;
            uint64_t sources = choose_sources(job, method);
            if (!sources)
                continue;
            enum status st = start_restore(job, method, sources);
            if (!st)
                return;
            job->error = st;
            job->vote = 0;
        }

    enum status st = update_record(job);
    if (!st && !job->stored)
        st = job->error;
    finish(job, st);
}

/* --- Step 2 --- */

static void intent_saved(void *arg, enum status st)
{
    struct place_fragments *job = arg;
    if (st) {
        finish(job, st);
        return;
    }
    job->learned_md5 = false;
    restore_next(job);
}

/* Commits the record with the new files listed as garbage, so that they are removed if the job does
 * not finish. If the record has just got its MD5, the metadata entry is rewritten in the same
 * commit, because that entry names the MD5 of its object. */
static void save_intent(struct place_fragments *job)
{
    struct record *rec = job->rec;
    for (size_t i = 0; i < job->layout.target_count; i++)
        if (!record_has_file(rec, target_file(job, i)))
            record_add_garbage(rec, rec->generation, rec->naming, target_file(job, i));

    index_change_begin(&job->change, job->worker->loop, intent_saved, job);
    index_change_record(&job->change, job->key, rec);
    if (job->learned_md5 && job->has_meta)
        index_change_meta(&job->change, job->key, rec, &job->meta);
    index_commit(job->worker->master->index, &job->change);
}

/* Stores a fragment's manifest in the record. A record lacks the manifest if its fragments had no
 * attributes during a rebuild, or were taken back before it had an MD5. If the record has no MD5
 * either, it takes the manifest's MD5. But if a replica is confirmed, the record stays unchanged,
 * because the replica should supply the MD5. */
static void learn_manifest(struct place_fragments *job, const struct fanout_response *response)
{
    const struct manifest *manifest = &response->manifest;
    struct record *rec = job->rec;
    if (!rec->md5[0]) {
        if (job->confirmed)
            return;
        memcpy(rec->md5, manifest->md5, sizeof rec->md5);
        job->learned_md5 = true;
        job->has_meta &= job->meta.stored_size == manifest->size;

        /* Drop metadata that lacks the fragment's encryption label, or clients would get
         * ciphertext. The next lookup reads the metadata from the fragments. */
        if (job->has_meta && response->keeps_labels)
            job->has_meta = cipher_label_read(&(struct cipher_label){}, &job->meta);
    }
    record_set_manifest(rec, manifest);
}

/* Enters the response to the HEAD of file `i` in the job's sets of files, and in `rec->bad`. */
static void apply_response(struct place_fragments *job, size_t i,
                           const struct fanout_response *response)
{
    struct record *rec = job->rec;
    struct label label = rec->labels[i];
    uint64_t bit = file_bit(i);
    enum evidence found = evidence_of(rec, label, response);
    if (found == EVIDENCE_NONE)
        return;
    job->answered |= bit;
    if (response->is_quarantined && record_manifest(rec, label.code))
        job->quarantined |= bit;

    if (found < EVIDENCE_PLAUSIBLE) {
        rec->bad.missing |= bit;
        rec->bad.corrupt &= ~bit;
    } else {
        rec->bad.missing &= ~bit;
        if (label_is_fragment(label) && !record_manifest(rec, label.code))
            learn_manifest(job, response);
    }

    if (found == EVIDENCE_ABSENT)
        job->absent |= bit;
    else if (evidence_confirms(rec, i, found))
        job->confirmed |= bit;
    else if (response->md5[0] && strcmp(response->md5, record_file_md5(rec, label)) == 0)
        job->doubtful |= bit;
}

/* Calls apply_response() for each of `files` that was asked. `response` points to the responses of
 * all asked files, in the record's order. */
static void apply_responses(struct place_fragments *job, uint64_t files,
                            const struct fanout_response *response)
{
    for (size_t i = 0; i < job->rec->location_count; i++) {
        if (job->asked & files & file_bit(i))
            apply_response(job, i, response);
        response += job->asked >> i & 1;
    }
}

/* Chooses the form to complete, among those that can be read now. The forms are compared by their
 * `lasting` files, which include files on volumes that are only temporarily down. The restart of a
 * volume therefore changes no object's form. If the form that --erasure asks for is complete, it is
 * preferred. */
static struct form_state choose_form(const struct place_fragments *job, uint64_t lasting)
{
    const struct config *config = job->worker->master->config;
    const struct record *rec = job->rec;
    uint64_t left = ALL_FILES, files;
    struct code code;

    /* Disregard the forms that cannot be read now. */
    while ((files = form_next(rec->labels, rec->location_count, &left, &code)))
        if (!form_is_readable(rec->labels, rec->location_count, files & job->confirmed))
            lasting &= ~files;

    struct form_state form = assess(job, lasting, config->erasure);
    if (config->converts && form.complete)
        return form;

    /* Fall back to ever less reliable sets of files, until one of them has a readable form. */
    form = forms_best(job->volumes, FILES_OF(rec), lasting, config->replicas);
    if (!form.readable)
        form = forms_best(job->volumes, FILES_OF(rec), job->confirmed, config->replicas);
    if (!form.readable)
        form = forms_best(job->volumes, FILES_OF(rec), job->confirmed | job->doubtful,
                          config->replicas);
    if (!form.readable)
        form = forms_best(job->volumes, FILES_OF(rec), files_with_blocks(job), config->replicas);
    return form;
}

/* Chooses the form and its layout from the responses. A file that could not be checked is assumed
 * to exist if volumes_keeps() is true for its location, and it is not marked as bad. */
static void files_checked(void *arg, const struct fanout_response *responses, size_t)
{
    struct place_fragments *job = arg;
    struct record *rec = job->rec;

    /* The replicas come first, because learn_manifest() must know whether one is confirmed. */
    uint64_t replicas = files_with_label(rec, REPLICA_LABEL);
    apply_responses(job, replicas, responses);
    apply_responses(job, ~replicas, responses);

    uint64_t kept = fragments_kept(job->volumes, FILES_OF(rec));
    uint64_t existing = job->confirmed | (kept & ~job->answered & ~record_bad_bits(rec));
    struct form_state form = choose_form(job, existing & kept);
    job->code = form.code;
    if (!form.readable) {
        finish(job, ST_NOT_FOUND);
        return;
    }

    if (code_equal(form.code, NO_CODE)) {
        assert(!job->learned_md5);
        job->use_replicas(job->arg);
        job_free(job);
        return;
    }

    enum status st =
        fragment_layout_choose(job->volumes, job->key, rec, job->code, existing, &job->layout);
    if (st)
        finish(job, st);
    else if (job->layout.target_count || job->learned_md5)
        save_intent(job);
    else
        finish(job, update_record(job));
}

/* --- Step 1 --- */

enum status place_fragments_start(struct worker *worker, const char *request, const struct key *key,
                                  struct record *rec, place_replicas_done *done,
                                  void (*use_replicas)(void *arg), void *arg)
{
    struct volumes *volumes = worker->master->volumes;
    struct place_fragments *job = xmalloc(sizeof *job);
    *job = (struct place_fragments){.worker = worker,
                                    .volumes = volumes,
                                    .request = request,
                                    .key = key,
                                    .rec = rec,
                                    .asked = evidence_files_on(volumes, rec, volume_readable),
                                    .done = done,
                                    .use_replicas = use_replicas,
                                    .arg = arg};

    enum status st = index_get_meta(worker->master->index, key, rec, &job->meta_text, &job->meta);
    if (st && st != ST_NOT_FOUND) {
        job_free(job);
        return st;
    }

    job->has_meta = !st;
    evidence_ask(worker, request, "HEAD", key, rec, job->asked, TIMEOUT_MS, files_checked, job);
    return ST_OK;
}

/* A repair is useful if the record has several forms, if a fragment can be written now, or if the
 * form is complete, so that only the flags and surplus files remain to be dealt with. In a store
 * with exactly K+M volumes, by contrast, the loss of one volume flags every coded key, but there is
 * nowhere to put the missing fragments. */
bool place_fragments_would_help(struct worker *worker, const struct key *key,
                                const struct record *rec)
{
    struct volumes *volumes = worker->master->volumes;
    struct code code = rec->labels[0].code;
    struct fragment_layout layout;
    for (size_t i = 1; i < rec->location_count; i++)
        if (!code_equal(rec->labels[i].code, code))
            return true;

    if (fragment_layout_choose(volumes, key, rec, code, ~record_bad_bits(rec), &layout))
        return false;
    if (layout.target_count)
        return true;

    struct form_state staying = forms_assess(volumes, FILES_OF(rec), layout.staying, code,
                                             worker->master->config->replicas);
    return staying.complete;
}
