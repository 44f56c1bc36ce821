/* Writes the objects of a copy as plain files. Like `larder get -r`, it follows no link below DIR,
 * and gives a file its name only when the file is complete. */
#include "tools/larder/offsite/restore/plain_tree.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "common/format/objects/stored_headers.h"
#include "common/protocol/ciphertext.h"
#include "common/store_key/masked_digests.h"
#include "tools/larder/api/upload.h"
#include "tools/larder/files/name_claims.h"
#include "tools/larder/files/tree.h"
#include "tools/larder/offsite/needed_keys.h"
#include "tools/larder/offsite/restore/plain_frames.h"
#include "tools/larder/offsite/restore/saved_file.h"
#include "tools/larder/offsite/restore/saved_ring.h"
#include "tools/larder/offsite/restore/task_batch.h"
#include "tools/larder/offsite/restore/version_request.h"
#include "tools/larder/terminal/destination.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

#define NO_PATH                                                                                    \
    "the key is not a valid path, because it has a '.' or '..' component, contains '//' or ends "  \
    "in '/'. Restore it into a store"

#define NO_KEY "it is encrypted with the store's key, which could not be opened"

enum { PIECE = 128 * 1024 };

struct tree {
    struct source *source;
    int top; /* The descriptor of DIR. */
};

/* Where one object goes. */
struct place {
    int dir;
    const char *name;
    bool is_taken; /* A file has that name already. */
    struct meta meta;
    bool decrypts; /* The object has the store's key. */
};

/* --- Writing a file --- */

/* Copies the file, through `plain` unless that is NULL, and sets `md5`. */
static enum attempt copy_bytes(const struct saved_file *file, struct destination *output,
                               struct plain_frames *plain, char md5[MD5_HEX + 1])
{
    struct medium *medium = file->source->chosen.copy.medium;
    struct medium_reader *reader = medium_read_begin(medium, file->name.data, false);

    char piece[PIECE];
    struct md5 *digest = md5_new();
    bool is_written = digest != NULL;
    for (size_t len; is_written && (len = medium_read(reader, piece, sizeof piece));) {
        md5_update(digest, piece, len);
        is_written =
            plain ? plain_frames_add(plain, piece, len) : destination_write(output, piece, len);
        is_written &= !interrupt_seen();
    }
    if (is_written)
        is_written = !md5_finish_hex(digest, md5);
    md5_free(digest);

    enum status st = medium_read_end(reader);
    if (!is_written)
        return ATTEMPT_FAILED;
    return st ? saved_file_read_failed(file, st) : ATTEMPT_DONE;
}

/* Gives the file the object's time, and the label that `larder decrypt` looks for. That command
 * also works without a label, so the file system need not have extended attributes. */
static bool set_attributes(struct destination *output, const struct version_entry *version,
                           bool is_ciphertext)
{
    SCOPED_BUF lines = {};
    if (!version_entry_headers(version, &lines)) {
        output_error("cannot restore a file, because its headers are malformed in the copy");
        return false;
    }

    size_t len;
    const char *label = stored_headers_find(buf_text(&lines), STORED_ENCRYPTED, &len);
    if (label && is_ciphertext)
        (void)fsetxattr(output->fd, "user." CIPHERTEXT_LABEL, label, len, 0);

    uint64_t ms = version_client_time_ms(version, buf_text(&lines));
    const struct timespec times[] = {{.tv_nsec = UTIME_OMIT},
                                     {(time_t)(ms / 1000), (long)(ms % 1000) * 1000000}};
    if (futimens(output->fd, times))
        return destination_fail(output, "could not set the time of");
    return true;
}

static enum attempt fill(const struct saved_file *file, const struct place *place,
                         struct destination *output)
{
    struct plain_frames *plain = NULL;
    if (place->decrypts) {
        plain = plain_frames_new(&place->meta, &file->lines->key, output);
        if (!plain)
            return ATTEMPT_CORRUPT;
    }

    char md5[MD5_HEX + 1];
    enum attempt attempt = copy_bytes(file, output, plain, md5);
    bool is_authentic = !plain || plain_frames_are_complete(plain);
    plain_frames_free(plain);
    if (attempt != ATTEMPT_DONE)
        return attempt;
    if (!file->is_corrupt && (!is_authentic || strcmp(md5, file->line->version.md5) != 0))
        return ATTEMPT_CORRUPT;

    if (!set_attributes(output, &file->line->version, !place->decrypts))
        return ATTEMPT_FAILED;
    return destination_finish(output) ? ATTEMPT_DONE : ATTEMPT_FAILED;
}

static enum attempt write_file(void *arg, const struct saved_file *file)
{
    const struct place *place = arg;
    SCOPED_BUF path = {};
    buf_addf(&path, "%s%s", file->source->options->to, file->lines->key.bytes);

    struct destination output;
    enum attempt attempt = ATTEMPT_FAILED;
    if (destination_open(&output, buf_text(&path), place->dir, place->name)) {
        /* Keep a file that has appeared since examine_place(). */
        output.only_creates = !place->is_taken;
        attempt = fill(file, place, &output);
    }
    bool stops = output.full || interrupt_seen();
    destination_close(&output);
    if (attempt != ATTEMPT_FAILED)
        return attempt;

    summary_fail(&file->source->summary, file->lines, file->line, NULL);
    return stops ? ATTEMPT_STOPPED : ATTEMPT_FAILED;
}

/* --- One key --- */

static bool has_content(const struct place *place, const struct stat *info, uint64_t size,
                        const char *md5)
{
    if ((uint64_t)info->st_size != size)
        return false;

    struct upload file;
    bool is_same = upload_open(&file, place->dir, place->name, O_NOFOLLOW | O_NONBLOCK);
    if (is_same)
        is_same = upload_digest(&file, NULL) && !strcmp(file.md5, md5);
    upload_close(&file);
    return is_same;
}

/* Returns whether the object has to be written, and otherwise reports why not. */
static bool examine_place(struct source *source, const struct key_lines *lines, struct place *place)
{
    struct summary *summary = &source->summary;
    const struct line *line = lines->lines;
    struct stat info;
    place->is_taken = !fstatat(place->dir, place->name, &info, AT_SYMLINK_NOFOLLOW);
    if (!place->is_taken && errno == ENOENT)
        return true;

    /* The plain text of an encrypted multipart object has no known MD5. */
    SCOPED_CLIENT_META shown = client_meta_of(&place->meta, line->version.md5);
    uint64_t size = place->decrypts ? line->version.size : line_stored_size(&line->version);
    const char *md5 = place->decrypts ? shown.md5 : line->version.md5;

    if (!place->is_taken)
        summary_fail(summary, lines, line, strerror(errno));
    else if (!S_ISREG(info.st_mode))
        summary_fail(summary, lines, line, "a directory, link or device has that name");
    else if (has_content(place, &info, size, md5))
        summary_note(summary, RESULT_IDENTICAL, lines, line);
    else if (source->options->overwrite)
        return true;
    else if (place->decrypts && !*md5 && (uint64_t)info.st_size == size)
        summary_note(summary, RESULT_UNCHECKED, lines, line);
    else
        summary_note(summary, RESULT_KEPT, lines, line);
    return false;
}

static enum attempt restore_object(struct source *source, const struct key_lines *lines,
                                   struct place *place)
{
    struct saved_file file = {source, lines, .line = lines->lines};
    const struct version_entry *version = &file.line->version;
    SCOPED_BUF headers = {};
    (void)version_entry_headers(version, &headers); /* set_attributes() reports a failure. */
    place->meta =
        (struct meta){.stored_size = line_stored_size(version), .headers = buf_text(&headers)};
    place->decrypts = meta_has_store_key(&place->meta);

    if (*place->name && store_key_why_missing(&place->meta)) {
        summary_fail(&source->summary, lines, file.line, NO_KEY);
        return ATTEMPT_FAILED;
    }
    if (*place->name && !examine_place(source, lines, place))
        return ATTEMPT_SKIPPED;

    /* An empty object whose key ends in '/' stands for a folder, which exists by now. */
    enum attempt attempt = *place->name ? saved_file_send(&file, write_file, place) : ATTEMPT_DONE;
    if (attempt == ATTEMPT_DONE)
        summary_note(&source->summary, RESULT_RESTORED, lines, file.line);
    if (attempt == ATTEMPT_DONE && *place->name && version->encrypted_size && !place->decrypts)
        summary_note(&source->summary, RESULT_ENCRYPTED, lines, file.line);
    return attempt;
}

static bool can_be_path(const struct key_lines *lines)
{
    bool is_folder = lines->key.bytes[lines->key.len - 1] == '/';
    return tree_is_normalized(lines->key.bytes + 1) && !(is_folder && lines->lines->version.size);
}

static bool restore_key(void *arg, unsigned, const struct key_task *task)
{
    const struct tree *tree = arg;
    const struct key_lines *lines = &task->lines;
    struct summary *summary = &tree->source->summary;
    if (!can_be_path(lines)) {
        summary_fail(summary, lines, lines->lines, NO_PATH);
        return true;
    }

    struct place place = {};
    place.dir = tree_enter(tree->top, lines->key.bytes + 1, &place.name);
    if (place.dir < 0) {
        summary_fail(summary, lines, lines->lines,
                     errno == ENOTDIR ? "one of its parent directories is a file or a link"
                                      : strerror(errno));
        return true;
    }

    enum attempt attempt = restore_object(tree->source, lines, &place);
    (void)close(place.dir);
    return attempt != ATTEMPT_STOPPED;
}

/* --- All keys --- */

/* Returns whether the key has its file to itself, and otherwise reports the failure. */
static bool claim_file(struct source *source, struct name_claims *claims,
                       const struct key_lines *lines)
{
    SCOPED_BUF why = {};
    if (name_claims_add(claims, lines->key.bytes, &why))
        return true;

    summary_fail(&source->summary, lines, lines->lines, buf_text(&why));
    return false;
}

/* Counts the selected objects. A dry run also names those that it knows would fail. */
static bool count_objects(struct source *source, uint64_t *count)
{
    struct name_claims claims = {};
    if (source->options->dry_run)
        claims.rules = name_rules_probe(source->options->to);

    struct key_lines lines = {};
    uint64_t bytes = 0;
    enum list_step step;
    while ((step = source_next(source, &lines)) == LIST_GOT_ONE) {
        const struct line *line = key_lines_current(&lines);
        if (!line)
            continue;

        ++*count;
        needed_keys_add(&source->needed_keys, &lines);
        bytes += line_stored_size(&line->version);
        if (source->options->dry_run && !can_be_path(&lines))
            summary_fail(&source->summary, &lines, line, NO_PATH);
        else if (source->options->dry_run && claim_file(source, &claims, &lines))
            summary_note(&source->summary, saved_file_fault(source, line), &lines, line);
    }
    name_claims_clear(&claims);
    key_lines_free(&lines);
    if (step == LIST_BROKE)
        return false;
    if (!*count) {
        source_report_nothing(source);
        return false;
    }

    SCOPED_BUF text = {};
    progress_counts(&text, "# object~ (", count);
    progress_bytes(&text, bytes);
    say("%s: write %s) into %s, and %s existing files\n", source->path.data, buf_text(&text),
        source->options->to, source->options->overwrite ? "overwrite differing" : "keep");
    return true;
}

static bool write_objects(struct tree *tree, uint64_t count)
{
    struct name_claims claims = {.rules = name_rules_probe(tree->source->options->to)};
    struct task_batch batch = {tree->source, restore_key, tree,
                               .progress = progress_new("restoring", "objects", count)};
    struct key_task task = {};
    enum list_step step;
    while ((step = source_next(tree->source, &task.lines)) == LIST_GOT_ONE) {
        if (!key_lines_current(&task.lines) || !claim_file(tree->source, &claims, &task.lines))
            continue;
        if (!task_batch_add(&batch, &task, 1))
            break;
    }
    bool is_finished = step == LIST_ENDED && task_batch_run(&batch);

    name_claims_clear(&claims);
    key_lines_free(&task.lines);
    task_batch_free(&batch);
    progress_free(batch.progress);
    return is_finished;
}

bool plain_tree_write(struct source *source)
{
    const struct offsite_options *options = source->options;
    uint64_t count = 0;
    if (!count_objects(source, &count) || !state_rewind(&source->chosen.state))
        return false;

    const char *obstacle = saved_ring_open(source, NULL);
    if (obstacle)
        say("The objects that the store has encrypted will not be written. Their key cannot be "
            "opened, because %s.\n",
            obstacle);

    if (options->dry_run) {
        bool is_complete = summary_end_dry_run(&source->summary);
        is_complete &= source_conclude(source);
        return is_complete;
    }

    struct tree tree = {source, tree_make(options->to)};
    if (tree.top < 0) {
        output_file_error("could not create the directory", options->to, strerror(errno));
        return false;
    }
    bool is_finished = write_objects(&tree, count);
    (void)close(tree.top);

    bool is_complete = summary_print(&source->summary);
    is_complete &= source_conclude(source);
    if (!is_finished)
        output_error("the restore is not finished. Run the same command again to continue it");
    return is_finished && is_complete;
}
