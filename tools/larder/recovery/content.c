/* Lets the files of a version vote on its content (content.h). */
#include "tools/larder/recovery/content.h"

#include <string.h>

#include "common/format/erasure/form.h"
#include "common/format/objects/record.h"
#include "tools/larder/recovery/scan.h"

/* A file can be created a little after its object's time, which comes from the master's clock. */
enum { SAME_UPLOAD_MS = 10 * 1000 };

bool content_is_intact(const struct scan_file *file)
{
    if (file->is_needed) /* A quarantined file stands in for the intact file that it once was. */
        return true;
    if (naming_is_marker(file->naming) || file->is_empty_object)
        return file->size == 0;
    return file->has_expected ? file->expected == file->size : file->size > 0;
}

bool content_is_shown(const struct scan_file *file)
{
    return content_is_intact(file) && (file->has_manifest || !label_is_fragment(file->label));
}

bool content_awaits_md5(const struct scan_file *file)
{
    return file->has_expected && file->expected >= LATE_MD5_SIZE_MIN && !file->md5[0] &&
           !label_is_fragment(file->label);
}

/* Returns whether `file` has a pending MD5, and was uploaded after the object of `other`. Both of
 * its times must say so, because copying or touching a file changes one of them. */
static bool is_later_upload(const struct scan_file *file, const struct scan_file *other)
{
    uint64_t after_ms = other->modified + SAME_UPLOAD_MS;
    return content_awaits_md5(file) && !file->generation && scan_object_md5(other)[0] &&
           other->modified && file->modified > after_ms && file->created > after_ms;
}

/* Tells two objects apart although an MD5 is pending. */
static bool are_different_uploads(const struct scan_file *a, const struct scan_file *b)
{
    if (!content_awaits_md5(a) && !content_awaits_md5(b))
        return false;

    enum etag_comparison etags = scan_compare_etags(a, b);
    if (etags != ETAGS_UNKNOWN)
        return etags == ETAGS_DIFFERENT;
    return is_later_upload(a, b) || is_later_upload(b, a);
}

bool content_matches(const struct scan_file *file, const struct scan_file *chosen)
{
    if (are_different_uploads(file, chosen))
        return false;

    const char *md5 = scan_object_md5(file), *wanted = scan_object_md5(chosen);
    return content_is_shown(file) && scan_object_size(file) == scan_object_size(chosen) &&
           (!wanted[0] || !md5[0] || strcmp(md5, wanted) == 0);
}

bool content_contradicts(const struct scan_file *file, const struct scan_file *chosen)
{
    return content_is_shown(file) && !content_matches(file, chosen) &&
           (scan_object_md5(file)[0] || content_awaits_md5(file) || !scan_object_md5(chosen)[0]);
}

/* The evidence that a file's content is the correct one, in order of importance. */
struct votes {
    bool is_readable;
    /* Whether the earlier index has this MD5, which means that the write was acknowledged. */
    bool is_known;
    bool has_md5; /* Whether there is or will be an MD5. WebDAV volumes report only the size. */
    size_t files; /* The number of files with this content. */
    /* The newest creation time of those files. A stale file on a volume that was offline is
     * older. */
    uint64_t newest;
};

static bool is_better(const struct votes *a, const struct votes *b)
{
    if (a->is_readable != b->is_readable)
        return a->is_readable;
    if (a->is_known != b->is_known)
        return a->is_known;
    if (a->has_md5 != b->has_md5)
        return a->has_md5;
    if (a->files != b->files)
        return a->files > b->files;
    return a->newest > b->newest;
}

/* Returns whether a file without a manifest seems to be one of this manifest's fragments. */
static bool is_restorable(const struct scan_file *file, const struct manifest *manifest)
{
    return !file->has_manifest && code_equal(file->label.code, manifest->code) &&
           file->size == label_file_size(file->label, manifest->size) &&
           (!file->md5[0] || strcmp(file->md5, manifest->fragments[file->label.number - 1]) == 0);
}

/* Returns whether the object that `file` shows can be read from the version's files. A replica
 * without an MD5 counts only in generation 0. A later generation has only one object, so such a
 * replica may merely be truncated, and must not outvote a manifest. */
static bool is_readable(const struct version *version, const struct scan_file *file)
{
    if (!label_is_fragment(file->label))
        return file->md5[0] || !file->generation;

    struct label labels[RECORD_REPLICAS_MAX];
    size_t count = 0;
    for (size_t i = 0; i < version->count && count < RECORD_REPLICAS_MAX; i++) {
        const struct scan_file *other = &version->files[i];
        if (is_restorable(other, &file->manifest) || content_matches(other, file))
            labels[count++] = other->label;
    }
    return count && form_is_readable(labels, count, ALL_FILES);
}

/* Returns whether the file's MD5 is pending, and no other file of the same object has it yet. */
static bool is_pending_everywhere(const struct version *version, const struct scan_file *file)
{
    for (size_t i = 0; i < version->count; i++)
        if (scan_object_md5(&version->files[i])[0] && content_matches(&version->files[i], file))
            return false;
    return content_awaits_md5(file);
}

const struct scan_file *content_vote(const struct version *version, const char *known,
                                     bool is_partial)
{
    const struct scan_file *best = NULL;
    struct votes most = {};
    for (size_t i = 0; i < version->count; i++) {
        const struct scan_file *file = &version->files[i];
        if (!content_is_shown(file))
            continue;

        const char *md5 = scan_object_md5(file);
        struct votes votes = {.has_md5 = md5[0] || is_pending_everywhere(version, file),
                              .is_known = md5[0] && strcmp(md5, known) == 0};

        /* The earlier index's content counts as readable if the scan may have missed its files. */
        votes.is_readable = (votes.is_known && is_partial) || is_readable(version, file);
        for (size_t j = 0; j < version->count; j++) {
            const struct scan_file *other = &version->files[j];
            if (!content_is_shown(other) || !scan_files_match(other, file))
                continue;
            votes.files++;
            votes.newest = other->created > votes.newest ? other->created : votes.newest;
        }

        if (!best || is_better(&votes, &most)) {
            best = file;
            most = votes;
        }
    }
    return best ? best : version->files;
}
