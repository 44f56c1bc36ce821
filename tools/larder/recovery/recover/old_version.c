/* Looks for an intact replica, or for enough intact fragments. See old_version.h. */
#include "tools/larder/recovery/recover/old_version.h"

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "common/format/objects/guard_keys.h"
#include "common/format/objects/meta_vote.h"
#include "tools/larder/files/trusted_path.h"
#include "tools/larder/recovery/old_attributes.h"
#include "tools/larder/recovery/old_disk.h"
#include "tools/larder/recovery/recover/recovered_file.h"

/* What the old files of one version have shown so far. `rec` is the record that is being built. */
struct survey {
    const struct key *home;
    struct record *rec;
    struct label labels[RECORD_REPLICAS_MAX]; /* The different labels of the intact files. */
    size_t count;
    struct meta_votes votes;
};

static int read_file(struct recovered_file *file, const struct survey *survey, int dir,
                     struct label label)
{
    if (name_path(&file->path, survey->home, survey->rec->generation, survey->rec->naming, label))
        return ENOTSUP; /* OpenSSL lacks MD5. */
    return recovered_file_read(file, dir);
}

/* Returns why the file cannot be trusted, or NULL. It also sets `file->md5` for a delete marker,
 * and for a file that has only a matching block digest. `expected` points to that member. */
static const char *verify(const struct key *home, struct scan_file *file,
                          const struct recovered_file *source)
{
    const char *expected = file->md5;
    enum old_check check = OLD_UNVERIFIABLE;
    if (label_is_fragment(file->label))
        expected = file->has_manifest ? file->manifest.fragments[file->label.number - 1] : "";
    else if (naming_is_marker(file->naming))
        memcpy(file->md5, MD5_OF_EMPTY, sizeof file->md5);
    else if (!file->md5[0])
        check = old_attributes_check(source->source, source->md5);

    if (check == OLD_CORRUPT)
        return "the file is corrupt";
    if (check == OLD_INTACT)
        memcpy(file->md5, source->md5, sizeof file->md5);

    if (file->bad_headers)
        return "the file's stored headers are corrupt";
    if (!*expected)
        return "no attribute confirms the file's content. If you have copied the disk, use "
               "'rsync -aX'";

    /* A corrupt sidecar is never copied, but its record keeps protecting the version. */
    if (strcmp(expected, source->md5) != 0 && !key_is_sidecar(home))
        return "the file is corrupt";
    return NULL;
}

/* Adds a verified file to the survey. Returns why that is not possible, or NULL. */
static const char *add_intact(struct survey *survey, const struct scan_file *file)
{
    struct record *rec = survey->rec;
    if (rec->md5[0] && strcmp(rec->md5, scan_object_md5(file)) != 0)
        return "the old disks have different contents for it";
    if (file->has_manifest)
        record_set_manifest(rec, &file->manifest);

    memcpy(rec->md5, scan_object_md5(file), sizeof rec->md5);
    if (file->unlinked)
        rec->state = KEY_UNLINKED;
    meta_votes_add(&survey->votes,
                   &(struct meta){scan_object_size(file), file->modified, file->headers}, true);

    for (size_t i = 0; i < survey->count; i++)
        if (label_equal(survey->labels[i], file->label))
            return NULL;
    if (survey->count < RECORD_REPLICAS_MAX)
        survey->labels[survey->count++] = file->label;
    return NULL;
}

/* Adds a file to the survey, or returns why it is of no use. */
static const char *examine(struct survey *survey, struct scan_file file)
{
    if (file.is_in_old_quarantine)
        return "the file is corrupt, and is in the old disk's .larder/quarantine";

    struct recovered_file source = RECOVERED_FILE_INIT;
    int dir, error = trusted_path_open(file.location, &dir);
    if (!error) {
        error = read_file(&source, survey, dir, file.label);
        (void)close(dir);
    }
    if (error) {
        recovered_file_close(&source);
        return strerror(error);
    }

    /* Read the attributes through the descriptor, so that they are those of the file just read. */
    SCOPED_BUF headers = {};
    char path[32];
    (void)snprintf(path, sizeof path, "/proc/self/fd/%d", source.source);
    old_attributes_read(path, &file, &headers);
    const char *why = verify(survey->home, &file, &source);
    recovered_file_close(&source);
    if (why)
        return why;
    return add_intact(survey, &file);
}

/* Returns false if the record would make the store serve or replace another file on this disk. */
static bool has_free_paths(const struct survey *survey, const struct live_disk *disk)
{
    bool is_free = true;
    for (size_t i = 0; i < survey->count && is_free; i++) {
        struct recovered_file present = RECOVERED_FILE_INIT;
        int error = read_file(&present, survey, disk->fd, survey->labels[i]);
        const char *md5 = record_file_md5(survey->rec, survey->labels[i]);
        is_free = error ? error == ENOENT : !strcmp(present.md5, md5);
        recovered_file_close(&present);
    }
    return is_free;
}

/*
 * Lists the files in the record at the first local disk that can accept them. Nothing is copied
 * yet. Returns why that is not possible, or NULL.
 */
static const char *place(const struct survey *survey, const struct live_disks *live, uint64_t size)
{
    const char *why = "no disk of this machine can accept it. Run this command as root, on a "
                      "machine with a volume that is up and has free space";
    for (size_t n = 0; n < live->count; n++) {
        const struct live_disk *disk = &live->local[n];
        if (live_disk_space(disk) <= size)
            continue;
        if (!has_free_paths(survey, disk)) {
            why = "the store has another file with its name. If that is a later object with this "
                  "key, first rename that object";
            continue;
        }

        for (size_t i = 0; i < survey->count; i++)
            if (record_add_file(survey->rec,
                                (struct object_file){disk->location, survey->labels[i]}))
                return "it has too many files";
        return NULL;
    }

    return why;
}

/* Returns whether two files belong to the same object. Generation 0 is used again after a deletion,
 * so their times must then match too. */
static bool is_same_object(const struct scan_file *a, const struct scan_file *b)
{
    return a->generation == b->generation && (a->generation || a->modified == b->modified);
}

const char *old_version_describe(struct revival_part *part, const struct scan_group *group,
                                 const struct live_disks *live)
{
    const struct scan_file *newest = old_disk_newest(&group->files);
    struct survey survey = {.home = &group->key, .rec = &part->rec};
    part->rec.state = KEY_LIVE;
    part->rec.generation = newest->generation;
    part->rec.naming = newest->naming;

    /* A flawed file matters only if the other files are not enough to read the object. */
    const char *why = "these disks have too few of its fragments. Give all old disks at once";
    for (size_t i = 0; i < group->files.count; i++) {
        const struct scan_file *file = &group->files.items[i];
        if (!is_same_object(file, newest))
            continue;
        const char *flaw = examine(&survey, *file);
        if (flaw)
            why = flaw;
    }

    if (form_is_readable(survey.labels, survey.count, ALL_FILES)) {
        enum meta_verdict verdict;
        if (meta_votes_count(&survey.votes, &part->rec, &part->text, &part->meta, &verdict) ||
            verdict != META_CERTAIN)
            why = "its stored headers are corrupt, or differ between the old disks";
        else
            why = place(&survey, live, part->meta.stored_size);
    }
    meta_votes_free(&survey.votes);
    return why;
}
