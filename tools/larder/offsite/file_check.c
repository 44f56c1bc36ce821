/* Judges each file by its size, reads the others in batches, and walks through the states. */
#include "tools/larder/offsite/file_check.h"

#include <stdcountof.h>

#include "tools/larder/offsite/copy/night_rules.h"
#include "tools/larder/offsite/mirror/old_list.h"
#include "tools/larder/offsite/shown_name.h"
#include "tools/larder/terminal/output.h"

enum { UNCHECKED_NAMED_MAX = 20 }; /* A busy mirror has thousands. */

/* --- Faults --- */

/* `file` is "" if TARGET has none. */
static void name_fault(const struct file_check *check, const char *fault, const char *key,
                       const struct line *line, const char *file)
{
    SCOPED_BUF details = {}, encoded_key = {}, encoded_file = {};
    if (!line->version.latest)
        buf_addf(&details, "version %s", line->version.version);
    if (*file && strcmp(file, key + 1) != 0)
        buf_addf(&details, "%sfile %s", details.len ? ", " : "", shown_name(file, &encoded_file));
    if (check->earlier_ms)
        buf_addf(&details, "%slast needed by the night of %s or its changes",
                 details.len ? ", " : "", night_of(check->earlier_ms, true).name);

    if (details.len)
        say("%s: %s (%s)\n", fault, shown_name(key, &encoded_key), buf_text(&details));
    else
        say("%s: %s\n", fault, shown_name(key, &encoded_key));
}

static void note_corrupt(struct file_check *check, const char *fault, const char *key,
                         const struct line *line, const char *file)
{
    const struct file_tag tag = file_table_tag_of(line);
    buf_add(&check->bad_tags, &tag, sizeof tag);
    check->corrupt++;
    name_fault(check, fault, key, line, file);
}

static void note_absent(struct file_check *check, const char *key, const struct line *line)
{
    const struct file_tag tag = file_table_tag_of(line);
    if (!line->lacks)
        buf_add(&check->bad_tags, &tag, sizeof tag);
    check->absent++;
    name_fault(check, line->lacks ? "never copied" : "missing in the copy", key, line, "");
}

static void note_unchecked(struct file_check *check, const char *key, const struct line *line)
{
    if (check->unchecked++ < UNCHECKED_NAMED_MAX)
        name_fault(check, "unchecked", key, line, "");
}

/* --- Reading the files --- */

static void judge_file(struct file_check *check, const struct batched_file *file, const char *key,
                       const struct line *line)
{
    const char *name = file_batch_name(&check->batch, file);
    bool matches = !file->status && !strcmp(file->md5, line->version.md5);

    /* In a mirror, an unchecked line has an MD5 that may be outdated. After the conversion, it has
     * the MD5 that its file had then. */
    bool is_unchecked = line->unchecked && (check->is_mirror ? !matches : matches);
    if (file->status == ST_NOT_FOUND)
        note_absent(check, key, line);
    else if (file->status)
        note_corrupt(check, "unreadable in the copy", key, line, name);
    else if (is_unchecked && !check->earlier_ms)
        note_unchecked(check, key, line);
    else if (matches)
        check->intact++;
    else if (!strcmp(line->version.md5, OLD_NO_MD5))
        note_corrupt(check, "incomplete in the copy", key, line, name);
    else
        note_corrupt(check, "changed in the copy", key, line, name);
}

static bool finish_batch(struct file_check *check)
{
    check->batch.medium = check->copy->medium;
    if (!file_batch_read(&check->batch))
        return false;

    struct list_record record = {};
    const char *text = buf_text(&check->expected);
    bool good = true;
    for (size_t i = 0; good && i < check->batch.count; i++) {
        size_t len = strcspn(text, "\n") + 1;
        good = line_parse(&record, text, len);
        if (good)
            judge_file(check, &check->batch.files[i], record.key.bytes, &record.line);
        else
            output_error("cannot check the copy, because a list has a malformed line");
        text += len;
    }

    wire_memory_free(&record.memory);
    file_batch_clear(&check->batch);
    buf_clear(&check->expected);
    return good;
}

/* Adds a missing file to the table, so that it is named only once, however many lists need it. */
static bool remember_absent(struct file_table *files, const struct line *line)
{
    char tag[TAG_LENGTH + 1];
    SCOPED_BUF name = {};
    buf_addf(&name, "~%s", tag_format(&line->tag, tag));
    struct copy_file *file = file_table_add(files, *line->file ? line->file : buf_text(&name), 0);
    if (!file)
        return false;

    file->is_checked = true;
    return file_table_flush(files);
}

/* Judges a version's file by its size, or adds it to the batch. */
static bool examine_file(struct file_check *check, const struct key *key, struct line *line)
{
    struct file_table *files = &check->copy->files;
    struct copy_file *file = line->lacks ? NULL : file_table_find(files, line);
    if (!file) {
        note_absent(check, key->bytes, line);
        return line->lacks ? true : remember_absent(files, line);
    }

    /* Several versions of a key may share a file. */
    if (file->is_checked)
        return true;
    file->is_checked = true;

    SCOPED_BUF name = {};
    uint64_t size = line_stored_size(&line->version);
    if (!file_table_name(files, file, &name))
        return false;
    if (file->size != size) {
        note_corrupt(check, file->size < size ? "truncated in the copy" : "changed in the copy",
                     key->bytes, line, name.data);
        return true;
    }

    line_format_key(&check->expected, &(struct key_lines){.lines = line, .count = 1});
    file_batch_add(&check->batch, name.data, size);
    return file_batch_is_full(&check->batch) ? finish_batch(check) : true;
}

/* --- The latest or chosen state --- */

static bool examine_key(struct file_check *check, const struct key_lines *lines)
{
    for (struct line *line = lines->lines; line < lines->lines + lines->count; line++) {
        if (line->version.marker)
            continue;

        const enum version_headers state = line->version.state;
        if (!line->lacks && state != HEADERS_COMPLETE && state != HEADERS_UNKNOWN) {
            name_fault(check, "copied without all its headers", lines->key.bytes, line, "");
            check->without_headers++;
        }
        if (!examine_file(check, &lines->key, line))
            return false;
    }
    return true;
}

bool file_check_state(struct file_check *check, struct state *state)
{
    struct key_lines lines = {};
    enum list_step step;
    while ((step = state_next(state, &lines, NULL)) == LIST_GOT_ONE)
        if (!examine_key(check, &lines))
            break;

    key_lines_free(&lines);
    return step == LIST_ENDED ? finish_batch(check) : false;
}

/* --- Earlier states --- */

/* A version that was never copied is no fault here, because its night is known to be incomplete. */
static bool examine_earlier_line(void *check, const struct key *key, struct line *line)
{
    return line->version.marker || line->lacks ? true : examine_file(check, key, line);
}

/* Examines the lists up to `last`, back to their night. */
static bool examine_lists(struct file_check *check, uint32_t last, bool is_latest)
{
    struct state state = {};
    bool good = state_open(&state, check->copy, last);
    check->earlier_ms = state.night.number ? state.night.time_ms : state.last.time_ms;
    check->broken_states += good && state.has_gap && !is_latest;

    if (good)
        good = state_visit_all(&state, examine_earlier_line, check);
    state_close(&state);
    return good ? finish_batch(check) : false;
}

bool file_check_earlier_states(struct file_check *check, file_check_chooser *chooses, void *arg)
{
    const struct catalog *catalog = &check->copy->catalog;
    const struct catalog_entry *list;
    for (uint32_t next = CATALOG_LATEST; (list = catalog_list_up_to(catalog, next - 1));) {
        bool is_latest = next == CATALOG_LATEST;
        bool has_earlier_state = !is_latest || list->kind == LIST_CHANGES;
        bool is_chosen = has_earlier_state && (!chooses || chooses(arg, list->number, next));
        if (is_chosen && !examine_lists(check, list->number, is_latest))
            return false;

        const struct catalog_entry *night = catalog_night_up_to(catalog, list->number);
        next = night ? night->number : 1;
    }
    return true;
}

/* --- The result --- */

bool file_check_summarize(const struct file_check *check)
{
    const struct {
        uint64_t number;
        const char *text;
    } lines[] = {
        {check->unchecked, "Left # file~ unchecked, for which the list has no current checksum."},
        {check->absent, "The copy lacks # object~, named above."},
        {check->without_headers, "The copy lacks some headers of # object~, named above."},
        {check->corrupt, "The copy has # corrupt or unreadable file~, named above."},
        {check->broken_states,
         "A list is corrupt or missing in # earlier night~, as named above. You can "
         "delete such a list, and the changes lists up to the next night."},
    };

    for (size_t i = 0; i < countof(lines); i++)
        if (lines[i].number)
            progress_print(lines[i].text, &lines[i].number);
    return !check->absent && !check->without_headers && !check->corrupt && !check->broken_states;
}

void file_check_free(struct file_check *check)
{
    file_batch_clear(&check->batch);
    buf_free(&check->expected);
    buf_free(&check->bad_tags);
}
