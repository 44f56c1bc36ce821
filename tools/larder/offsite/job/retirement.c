/* Marks files in the table. A mark applies to all files with a tag, which protects duplicates. */
#include "tools/larder/offsite/job/retirement.h"

#include "common/base/planted.h"

enum mark { MARK_LISTED, MARK_NEEDED, MARK_NOT_RETIRED };

static void mark_line(struct file_table *files, const struct line *line, enum mark mark)
{
    if (line->version.marker)
        return;

    const struct file_tag tag = file_table_tag_of(line);
    size_t cursor = 0;
    struct copy_file *file = file_table_next(files, &tag, &cursor);
    files->has_lost_file |= !file && !line->lacks;

    for (; file; file = file_table_next(files, &tag, &cursor)) {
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

static bool spare_line(void *files, const struct key *, struct line *line)
{
    mark_line(files, line, MARK_NOT_RETIRED);
    return true;
}

size_t retirement_count(const struct file_table *files)
{
    size_t count = 0;
    for (size_t i = 0; i < files->count; i++)
        count += files->files[i].since && !files->files[i].is_gone;
    return count;
}

size_t retirement_spare_later_than(struct file_table *files, uint32_t number)
{
    for (size_t i = 0; i < files->count; i++)
        if (files->files[i].since > number)
            files->files[i].since = 0;
    return retirement_count(files);
}

bool retirement_spare_state(struct copy *copy, uint32_t last)
{
    struct state state = {};
    bool good =
        state_open(&state, copy, last) ? state_visit_all(&state, spare_line, &copy->files) : false;
    if (!state_is_intact(&state, last))
        retirement_spare_later_than(&copy->files, state.night.number);
    state_close(&state);
    return good;
}

bool retirement_load(struct copy *copy, struct state *state)
{
    /* A file that was retired no later than the oldest list may have been pruned. */
    const uint32_t oldest = copy->catalog.count ? copy->catalog.entries->number : 0;
    struct file_table *files = &copy->files;
    for (size_t i = 0; i < files->count; i++)
        files->files[i].since = 0;
    if (!state_skip_keys(state))
        return false;

    struct file_tag tag;
    uint64_t since;
    enum list_step step;
    while ((step = state_next_retired(state, &tag, &since)) == LIST_GOT_ONE) {
        size_t cursor = 0;
        struct copy_file *file = file_table_next(files, &tag, &cursor);
        files->has_lost_file |= !file && since > oldest;

        for (; file; file = file_table_next(files, &tag, &cursor)) {
            file->is_ours = true;
            /* The list of a night that has failed may have arrived all the same. */
            bool may_be_named = state->has_gap || since > state->night.number || file->is_needed;
            file->since = may_be_named ? 0 : (uint32_t)since;
        }
    }
    if (planted("prune-revived-file"))
        return true;
    return step == LIST_ENDED ? state_visit_changes(state, spare_line, files) : false;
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
