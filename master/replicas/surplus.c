/*
 * Decides whether surplus files may be removed. See surplus.h. The steps are:
 *
 * 1. surplus_check() sends a HEAD for each recorded file, and recorded_checked() judges the forms.
 * 2. If that makes no file removable, files_checked() examines the surplus files themselves. It
 *    takes those that the object may need back into the record.
 * 3. If the key is unlinked, mark_recorded() marks the recorded files as unlinked. A surplus file
 *    may be the only file with that mark, and without a mark, a rebuild would make the key visible.
 *
 * After any failure, no file is removable. No file is removable either while a recorded fragment
 * has lost its attributes. Nothing shows that such a fragment has the right bytes, and a rebuild
 * could not use it.
 */
#include "master/replicas/surplus.h"

#include <assert.h>
#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/base/planted.h"
#include "common/format/objects/meta.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/replicas/evidence.h"
#include "master/volumes/forms.h"
#include "master/volumes/volumes.h"

enum { TIMEOUT_MS = 5000 };

struct surplus {
    struct worker *worker;
    struct volumes *volumes;
    const char *request;
    const struct key *key;
    struct record *rec;
    const struct replica_file *files;
    size_t count;
    /* These three sets and `unknown` have a bit for each of the record's files. `asked` are the
     * files of the current requests, `claimed` those whose disks accepted deletes when the check
     * began, and `confirmed` those on which readers can rely (evidence_confirms()). */
    uint64_t asked, claimed, confirmed;
    uint64_t unknown;       /* The file may still exist, but its volume has not confirmed that. */
    struct form_state safe; /* See best_safe_form(). */
    uint64_t removable;     /* A bit for each of the surplus `files`. */
    bool has_unverified;    /* A recorded fragment has lost its attributes. */
    surplus_done *done;
    void *arg;
};

bool surplus_is_garbage(const struct record *rec, const struct replica_file *file)
{
    for (size_t i = 0; i < rec->garbage.count; i++)
        if (rec->garbage.list[i].generation == file->generation &&
            object_file_equal(garbage_file(&rec->garbage.list[i]), surplus_file(file)))
            return true;
    return false;
}

static void finish(struct surplus *job, uint64_t removable)
{
    job->done(job->arg, job->has_unverified ? 0 : removable);
    free(job);
}

static void ask_recorded(struct surplus *job, const char *method, fanout_done *done)
{
    evidence_ask(job->worker, job->request, method, job->key, job->rec, job->asked, TIMEOUT_MS,
                 done, job);
}

/* --- What a response shows --- */

/* Works like evidence_of(), but consults the object's metadata if there are no MD5s to compare. A
 * file with the wrong object size is then EVIDENCE_DIFFERENT. A fragment with the right size and
 * time is EVIDENCE_PROVEN, because an older index may lack the MD5 of an object that has since been
 * converted. */
static enum evidence examine(const struct surplus *job, struct label label,
                             const struct fanout_response *response)
{
    enum evidence found = evidence_of(job->rec, label, response);
    SCOPED_BUF text = {};
    struct meta meta;
    if (found == EVIDENCE_PLAUSIBLE && response->length >= 0 &&
        !index_get_meta(job->worker->master->index, job->key, job->rec, &text, &meta)) {
        bool is_fragment = label_is_fragment(label);
        if (meta.stored_size !=
            (is_fragment ? response->manifest.size : (uint64_t)response->length))
            found = EVIDENCE_DIFFERENT;
        else if (is_fragment && meta.time_ms / 1000 == response->time_ms / 1000)
            found = EVIDENCE_PROVEN;
    }
    return found;
}

/* Returns true if the file has the name that the record would give it. A record has one naming for
 * all its files, so it cannot list a file with another name. */
static bool can_be_listed(const struct surplus *job, const struct replica_file *file)
{
    return record_names_file(job->rec, job->key, file->generation, file->naming, file->label);
}

static bool is_listed(const struct surplus *job, const struct replica_file *file)
{
    return can_be_listed(job, file) && record_has_file(job->rec, surplus_file(file));
}

static void make_suspect(struct record *rec)
{
    rec->suspect = true;
    rec->since = rec->since ? rec->since : loop_wall_ms();
}

/* --- Step 3 --- */

/* Allows the removal if at least one recorded file was marked as unlinked, or if none can be
 * marked. A volume without extended attributes cannot mark files, and responds with 501. */
static void recorded_marked(void *arg, const struct fanout_response *responses, size_t count)
{
    struct surplus *job = arg;
    bool marked = false, markable = false;
    for (size_t i = 0; i < count; i++) {
        marked |= !responses[i].st && responses[i].http == 204;
        markable |= responses[i].st || responses[i].http != 501;
    }
    finish(job, marked || !markable ? job->removable : 0);
}

static void mark_recorded(struct surplus *job)
{
    const struct record *rec = job->rec;
    job->asked = 0;
    for (size_t i = 0; i < rec->location_count && rec->state == KEY_UNLINKED; i++)
        if (volumes_kind(job->volumes, rec->locations[i]) == VOLUME_LARDER)
            job->asked |= job->confirmed & file_bit(i);

    if (job->asked)
        ask_recorded(job, "UNLINK", recorded_marked);
    else
        finish(job, job->removable);
}

/* --- Step 2 --- */

/* Adds a surplus file to the record's files, and makes the key suspect. A fragment's manifest is
 * stored only if the record has an MD5, because a manifest requires one. Otherwise, the repair that
 * follows stores both. */
static void take_back(struct surplus *job, const struct replica_file *file,
                      const struct fanout_response *response)
{
    struct record *rec = job->rec;
    char label[LABEL_TEXT];
    bool has_manifest = label_is_fragment(file->label) && rec->md5[0];
    if (has_manifest)
        record_set_manifest(rec, &response->manifest);
    if (record_add_file(rec, surplus_file(file)))
        return;

    job->confirmed |= file_bit(rec->location_count - 1);
    record_drop_garbage(rec, rec->generation, surplus_file(file));
    make_suspect(rec);
    log_event(LOG_WARN, "surplus", "request=%s event=taken-back place=%s file=%s", job->request,
              file->location, label_text(file->label, label));
}

/* Returns the evidence that is needed to take a file back while the object is unreadable. A
 * matching MD5 is always enough. A file whose MD5 cannot be compared is accepted only if no
 * recorded file is expected to return. Names of generation 0 are reused, so such a file may hold an
 * earlier object. It must therefore also be listed as garbage, or be on a larder-volume that will
 * later compare it with the record's MD5. */
static enum evidence evidence_needed(const struct surplus *job, const struct replica_file *file)
{
    bool is_checked_later =
        job->rec->md5[0] && volumes_kind(job->volumes, file->location) == VOLUME_LARDER;
    bool is_this_object = file->generation || surplus_is_garbage(job->rec, file);
    return !job->unknown && (is_this_object || is_checked_later) ? EVIDENCE_PLAUSIBLE
                                                                 : EVIDENCE_PROVEN;
}

/* Decides for each surplus file whether it is removable, is taken back, or stays as it is. A file
 * is removable if it is absent. A file that is not this object is removable too, but only if
 * fragments are involved and the object is safely readable without it. */
static void files_checked(void *arg, const struct fanout_response *responses, size_t count)
{
    struct surplus *job = arg;
    const struct record *rec = job->rec;
    size_t listed = rec->location_count;
    bool is_readable = form_is_readable(rec->labels, listed, job->confirmed);

    for (size_t i = 0; i < count; i++) {
        const struct replica_file *file = &job->files[i];
        if (is_listed(job, file))
            continue;

        bool is_coded = label_is_fragment(file->label) || record_has_fragments(rec);
        enum evidence found = examine(job, file->label, &responses[i]);

        /* An object that is readable needs a file back only if fragments are involved
         * (surplus.h). */
        bool is_needed = is_readable ? is_coded && found == EVIDENCE_PROVEN
                                     : found >= evidence_needed(job, file);

        if (found == EVIDENCE_ABSENT ||
            (found == EVIDENCE_DIFFERENT && is_coded && job->safe.readable))
            job->removable |= file_bit(i);
        else if (is_needed && can_be_listed(job, file))
            take_back(job, file, &responses[i]);
    }

    if (rec->location_count == listed && !job->removable)
        finish(job, 0);
    else
        mark_recorded(job);
}

static void check_files(struct surplus *job)
{
    struct fanout_item items[SURPLUS_FILES_MAX];
    for (size_t i = 0; i < job->count; i++) {
        const struct replica_file *file = &job->files[i];
        items[i] =
            (struct fanout_item){file->location, file->generation, file->naming, file->label, NULL};
    }

    fanout_start(job->worker, job->request, "HEAD", job->key, items, job->count, TIMEOUT_MS,
                 files_checked, job);
}

/* --- Step 1 --- */

/* Returns the best form among the files that were confirmed after this master had claimed their
 * disks. Other files do not count, because a former leader can delete files until the claim. */
static struct form_state best_safe_form(const struct surplus *job)
{
    uint64_t safe =
        job->confirmed & job->claimed & evidence_files_on(job->volumes, job->rec, volume_erasable);
    return forms_best(job->volumes, FILES_OF(job->rec), safe,
                      job->worker->master->config->replicas);
}

/* Chooses the surplus files that may be removed without examining them. That normally takes a
 * complete form. For a file that could never be taken back, a readable form is enough. */
static void choose_removable(struct surplus *job)
{
    job->safe = best_safe_form(job);
    for (size_t i = 0; i < job->count; i++) {
        const struct replica_file *file = &job->files[i];
        /* minikeyvalue can leave a replica on the garbage list; see record.h. */
        if (is_listed(job, file))
            record_drop_garbage(job->rec, file->generation, surplus_file(file));
        else if (can_be_listed(job, file) ? job->safe.complete : job->safe.readable)
            job->removable |= file_bit(i);
    }
}

static void recorded_checked(void *arg, const struct fanout_response *response, size_t)
{
    struct surplus *job = arg;
    struct record *rec = job->rec;

    for (size_t i = 0; i < rec->location_count; i++) {
        bool was_asked = job->asked & file_bit(i);
        enum evidence found = EVIDENCE_NONE;
        if (was_asked) {
            job->has_unverified |= response->is_unverified;
            found = examine(job, rec->labels[i], response);
            response++;
        }

        if (rec->bad.corrupt & file_bit(i)) /* A HEAD cannot show that the data is intact. */
            continue;
        if (evidence_confirms(rec, i, found))
            job->confirmed |= file_bit(i);
        else if (found != EVIDENCE_NONE)
            make_suspect(rec);
        else if (was_asked || volumes_keeps(job->volumes, rec->locations[i]))
            job->unknown |= file_bit(i);
    }

    choose_removable(job);
    if (planted("skip-removal-rule"))
        finish(job, UINT64_MAX);
    else if (job->removable)
        mark_recorded(job);
    else
        check_files(job);
}

void surplus_check(struct worker *worker, const char *request, const struct key *key,
                   struct record *rec, const struct replica_file *files, size_t count,
                   surplus_done *done, void *arg)
{
    assert(count > 0 && count <= SURPLUS_FILES_MAX && surplus_applies(rec, files->generation));
    struct surplus *job = xmalloc(sizeof *job);
    *job = (struct surplus){.worker = worker,
                            .volumes = worker->master->volumes,
                            .request = request,
                            .key = key,
                            .rec = rec,
                            .files = files,
                            .count = count,
                            .done = done,
                            .arg = arg};
    job->claimed = evidence_files_on(job->volumes, rec, volume_erasable);
    job->asked = evidence_files_on(job->volumes, rec, volume_readable);

    ask_recorded(job, "HEAD", recorded_checked);
}
