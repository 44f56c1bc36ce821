/* Applies the rules for missing and corrupt files, which are the same for a store and for --to. */
#include "tools/larder/offsite/restore/saved_file.h"
#include "common/base/lock.h"

static void note(const struct saved_file *file, enum restore_result result)
{
    summary_note(&file->source->summary, result, file->lines, file->line);
}

static enum restore_result fault_of(const struct line *line, const struct copy_file *found)
{
    if (line->lacks)
        return RESULT_NEVER_COPIED;
    if (!found)
        return RESULT_MISSING;
    return found->size == line_stored_size(&line->version) ? RESULT_RESTORED : RESULT_CORRUPT;
}

enum restore_result saved_file_fault(const struct source *source, const struct line *line)
{
    return fault_of(line, file_table_find(&source->chosen.copy.files, line));
}

static void remember_corrupt(const struct saved_file *file)
{
    struct source *source = file->source;
    const struct file_tag tag = file_table_tag_of(file->line);
    SCOPED_LOCK(&source->lock);
    buf_add(&source->corrupt, &tag, sizeof tag);
}

enum attempt saved_file_read_failed(const struct saved_file *file, enum status st)
{
    if (st == ST_CORRUPT)
        return ATTEMPT_CORRUPT;
    if (st != ST_NOT_FOUND)
        return ATTEMPT_STOPPED;

    /* TARGET lists the file, so a night would not notice this by itself. */
    remember_corrupt(file);
    note(file, RESULT_MISSING);
    return ATTEMPT_BAD_FILE;
}

static enum attempt send_or_salvage(struct saved_file *file, saved_file_sender *send, void *arg)
{
    enum attempt attempt = file->is_corrupt ? ATTEMPT_CORRUPT : send(arg, file);
    if (attempt == ATTEMPT_DONE && file->line->unchecked)
        note(file, RESULT_UNCHECKED);
    if (attempt != ATTEMPT_CORRUPT)
        return attempt;

    file->is_corrupt = true;
    remember_corrupt(file);
    if (file->source->options->salvage)
        attempt = send(arg, file);
    if (attempt == ATTEMPT_DONE)
        note(file, RESULT_SALVAGED);
    if (attempt != ATTEMPT_CORRUPT)
        return attempt;

    note(file, RESULT_CORRUPT);
    return ATTEMPT_BAD_FILE;
}

enum attempt saved_file_send(struct saved_file *file, saved_file_sender *send, void *arg)
{
    const struct file_table *files = &file->source->chosen.copy.files;
    const struct copy_file *found = file_table_find(files, file->line);
    enum restore_result fault = fault_of(file->line, found);
    if (fault == RESULT_NEVER_COPIED || fault == RESULT_MISSING) {
        note(file, fault);
        return fault == RESULT_MISSING ? ATTEMPT_BAD_FILE : ATTEMPT_SKIPPED;
    }

    file->size = found->size;
    file->is_corrupt = fault == RESULT_CORRUPT;
    enum attempt attempt = ATTEMPT_STOPPED;
    if (file_table_name(files, found, &file->name))
        attempt = send_or_salvage(file, send, arg);
    buf_free(&file->name);
    return attempt;
}
