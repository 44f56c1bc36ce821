/* Marks files in the table. A mark applies to all files with a tag, which protects duplicates. */
#include "tools/larder/offsite/job/retirement.h"

#include "common/base/planted.h"

enum mark { MARK_LISTED, MARK_NEEDED, MARK_NOT_RETIRED };

static void mark_line(struct file_table *files, const struct line *line, enum mark mark)
{
    if (line->version.marker)
        return;

    const struct file_tag tag = file_table_tag_of(line);
    struct copy_file *file;
    for (size_t cursor = 0; (file = file_table_next(files, &tag, &cursor));) {
        file->is_ours = true;
        if (mark == MARK_NEEDED)
            file->is_needed = true;
        if (mark == MARK_NOT_RETIRED)
            file->since = 0;
    }
}

static void mark_lines(struct file_table *files, const struct key_lines *lines, enum mark mark)
{
    for (size_t i = 0; i < lines->count; i++)
        mark_line(files, &lines->lines[i], mark);
}

void retirement_note_listed(struct file_table *files, const struct key_lines *lines)
{
    mark_lines(files, lines, MARK_LISTED);
}

void retirement_note_needed(struct file_table *files, const struct key_lines *lines)
{
    mark_lines(files, lines, MARK_NEEDED);
}

/* Even a line that a later list has replaced counts, because --at can select its own list. */
static bool cancel_changed(struct file_table *files, const struct changes *changes)
{
    struct list_record record = {0};
    bool good = true;
    for (size_t i = 0; good && i < changes->count; i++) {
        good = changes_parse(changes, i, &record);
        if (good && record.kind == RECORD_VERSION && !planted("prune-revived-file"))
            mark_line(files, &record.line, MARK_NOT_RETIRED);
    }
    wire_memory_free(&record.memory);
    return good;
}

bool retirement_cancel_all(struct file_table *files, struct state *state)
{
    struct key_lines lines = {0}, of_night = {0};
    enum list_step step;
    while ((step = state_next(state, &lines, &of_night)) == LIST_GOT_ONE)
        mark_lines(files, &of_night, MARK_NOT_RETIRED);

    key_lines_free(&lines);
    key_lines_free(&of_night);
    return step == LIST_ENDED ? cancel_changed(files, &state->changes) : false;
}

bool retirement_load(struct file_table *files, struct state *state)
{
    for (size_t i = 0; i < files->count; i++)
        files->files[i].since = 0;
    if (!state_skip_keys(state))
        return false;

    struct file_tag tag;
    uint64_t since;
    enum list_step step;
    while ((step = state_next_retired(state, &tag, &since)) == LIST_GOT_ONE) {
        struct copy_file *file;
        for (size_t cursor = 0; (file = file_table_next(files, &tag, &cursor));) {
            file->is_ours = true;
            file->since = state->has_gap || since > state->night.number ? 0 : (uint32_t)since;
        }
    }
    return step == LIST_ENDED ? cancel_changed(files, &state->changes) : false;
}

bool retirement_write(const struct file_table *files, struct list_writer *night, uint32_t number)
{
    for (size_t i = 0; i < files->count; i++) {
        const struct copy_file *file = &files->files[i];
        bool is_retired = file->is_ours && !file->is_needed && !file->is_gone;
        if (is_retired &&
            !list_write_retired(night, &file->tag, file->since ? file->since : number))
            return false;
    }
    return true;
}
