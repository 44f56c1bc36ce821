/* Runs rclone on the list, on the change files, and on the files of the objects. */
#include "tools/larder/offsite/list/files.h"

#include <inttypes.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/base/table.h"
#include "common/base/text.h"
#include "tools/larder/offsite/target_files.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

/* The list is completed under this name. */
#define NEXT_LIST OFFSITE_LIST ".next"
#define CHANGES   OFFSITE_RESERVED "/changes"

bool list_check_memory(const struct copy_list *list)
{
    if (list->lacks_memory)
        output_error("cannot list the copy's objects: out of memory");
    return !list->lacks_memory;
}

static bool fail(const char *action, const char *name)
{
    if (!interrupt_seen())
        output_error("could not %s %s in TARGET", action, name);
    return false;
}

/* --- Loading --- */

static void on_list_line(void *list, const char *line)
{
    list_parse_line(list, line);
}

static bool read_list(struct copy_list *list, const struct offsite_target *target, const char *name)
{
    SCOPED_BUF rest = BUF_INIT;
    list_free(list);
    const struct rclone_run run = {.output = &rest, .on_line = on_list_line, .arg = list};
    bool is_read = offsite_target_read_matching(target->path.data, name, 0, run);
    if (interrupt_seen() || !list_check_memory(list))
        return false;

    /* A disk's failure is a bad sector, which must not stop the job for good. */
    if (!is_read && !offsite_target_is_on_disk(target))
        return false;
    if (!is_read || rest.len || list->text == LIST_PARTIAL || list->text == LIST_INVALID) {
        list_free(list);
        list->text = LIST_INVALID;
    }
    return true;
}

static void add_line(void *lines, const char *line)
{
    buf_addf(lines, "%s\n", line);
}

/* Sets `is_changing` for each line of `names`, which it splits in place. */
static void mark_changing(struct copy_list *list, char *names)
{
    for (const char *name; (name = strsep(&names, "\n"));) {
        struct list_entry *entry = list_find(list, name);
        if (entry)
            entry->is_changing = true;
    }
}

/* The change files are read first, because the job removes them after it has replaced the list. */
bool list_load(struct copy_list *list, const struct offsite_target *target)
{
    SCOPED_BUF line = BUF_INIT, changes = BUF_INIT;
    const struct rclone_run run = {.output = &line, .on_line = add_line, .arg = &changes};
    if (!offsite_target_read_matching(target->path.data, CHANGES "/*", 0, run))
        return false;
    if (!read_list(list, target, OFFSITE_LIST))
        return false;

    if (list->text == LIST_ABSENT) {
        if (!read_list(list, target, NEXT_LIST))
            return false;
        if (list->text == LIST_INVALID)
            list->text = LIST_ABSENT; /* The first list was never finished. */
    }

    list->has_changes = changes.len > 0;
    list->lacks_memory |= !buf_ok(&changes);
    mark_changing(list, changes.data);
    return list_check_memory(list);
}

/* --- Saving --- */

static bool upload(struct copy_list *list, size_t first, const char *path, const char *name)
{
    int file = memfd_create("larder", 0);
    if (file < 0 || !list_write(list, first, file))
        list->lacks_memory = true;

    bool good = list_check_memory(list);
    if (good)
        good = offsite_target_upload(path, name, file);
    if (file >= 0)
        (void)close(file);
    return good;
}

bool list_save(struct copy_list *list, size_t first, const struct offsite_target *target,
               bool is_atomic)
{
    /* The files must be durable before a list names them. */
    if (!offsite_target_sync(target))
        return false;
    if (!upload(list, first, target->path.data, is_atomic ? OFFSITE_LIST : NEXT_LIST))
        return false;
    if (!is_atomic && !offsite_target_commit(target, NEXT_LIST, OFFSITE_LIST))
        return false;

    list->text = LIST_VALID;
    if (!list->has_changes)
        return true;

    SCOPED_BUF folder = BUF_INIT;
    offsite_target_join(target->path.data, CHANGES, &folder);
    if (!rclone_run(&(struct rclone_run){0}, RCLONE_WORDS("delete", "--", folder.data)))
        return fail("empty", CHANGES);
    list->has_changes = false;
    return true;
}

bool list_announce(struct copy_list *list, const struct offsite_target *target,
                   const struct buf *names)
{
    SCOPED_BUF text = BUF_INIT, name = BUF_INIT, file = BUF_INIT;
    buf_addc(&text, '\n'); /* The file that is read before this one may be unfinished. */

    for (const char *at = buf_text(names); *at; at += strcspn(at, "\n") + 1) {
        buf_clear(&name);
        buf_add(&name, at, strcspn(at, "\n"));
        text.failed |= !buf_ok(&name);

        const struct list_entry *entry = list_find(list, buf_text(&name));
        bool is_listed = entry && entry->state != LIST_UNLISTED && !entry->is_changing;
        if (is_listed || list->text != LIST_VALID)
            add_line(&text, buf_text(&name));
    }
    if (text.len == 1 && buf_ok(&text))
        return true;

    buf_addf(&file, CHANGES "/%016" PRIx64, hash_seed());
    text.failed |= !buf_ok(&file);
    bool is_written = offsite_target_write(target->path.data, buf_text(&file), &text);
    list->has_changes |= is_written;
    if (!is_written || !offsite_target_sync(target))
        return false;

    mark_changing(list, text.data);
    return true;
}

/* --- The objects' files --- */

void list_note_file(struct copy_list *list, const char *name, uint64_t size)
{
    struct list_entry *entry = list_add(list, name);
    if (!entry)
        return;
    entry->is_present = true;
    entry->file_size = size;
}

/* Reads a line "SIZE;NAME". */
static void on_file(void *list, const char *line)
{
    const char *separator = strchr(line, ';');
    uint64_t size;
    if (!separator || text_after_prefix(separator + 1, OFFSITE_RESERVED "/") ||
        text_after_prefix(separator + 1, RCLONE_STAGING "/"))
        return;
    list_note_file(list, separator + 1, decimal_next(&line, &size) ? size : 0);
}

bool list_find_files(struct copy_list *list, const struct offsite_target *target)
{
    for (size_t i = 0; i < list->count; i++)
        list->entries[i].is_present = false;

    SCOPED_BUF line = BUF_INIT;
    struct rclone_run run = {.output = &line,
                             .on_line = on_file,
                             .arg = list,
                             .skips_reserved = offsite_target_is_on_disk(target)};
    if (!rclone_run(&run, RCLONE_WORDS("lsf", "--recursive", "--files-only", "--format=sp", "--",
                                       target->path.data)))
        return fail("list", "the files");

    list->lacks_memory |= !buf_ok(&line);
    return list_check_memory(list);
}

struct reading {
    struct copy_list *list;
    struct progress *progress; /* May be NULL. */
};

/* Reads a line "MD5  NAME". */
static void on_md5(void *arg, const char *line)
{
    const struct reading *reading = arg;
    unsigned char md5[MD5_SIZE];
    if (strlen(line) < MD5_HEX + 2 || !hex_decode(md5, line, MD5_SIZE))
        return;
    struct list_entry *entry = list_find(reading->list, line + MD5_HEX + 2);
    if (!entry)
        return;

    entry->was_read = true;
    entry->has_listed_md5 = !memcmp(md5, entry->listed.md5, MD5_SIZE);
    entry->has_source_md5 = !memcmp(md5, entry->source.md5, MD5_SIZE);
    if (reading->progress)
        progress_add(reading->progress, 1);
}

bool list_read_wanted(struct copy_list *list, const struct offsite_target *target)
{
    SCOPED_BUF names = BUF_INIT, line = BUF_INIT;
    uint64_t count = 0;
    for (size_t i = 0; i < list->count; i++) {
        struct list_entry *entry = &list->entries[i];
        entry->was_read = entry->has_listed_md5 = entry->has_source_md5 = false;
        count += entry->is_wanted;
        if (entry->is_wanted)
            add_line(&names, list_name(list, entry));
    }
    list->lacks_memory |= !buf_ok(&names);
    if (!count || list->lacks_memory)
        return list_check_memory(list);

    /* A remote would only repeat the MD5 that it has stored, so its files are downloaded. */
    const char *path = target->path.data;
    struct reading reading = {list, progress_new("checking", "files", count)};
    struct rclone_run run = {.names = names.data,
                             .names_len = names.len,
                             .output = &line,
                             .on_line = on_md5,
                             .arg = &reading};
    (void)rclone_run(&run,
                     RCLONE_WORDS("md5sum", "--no-traverse=false",
                                  offsite_path_is_local(path) ? "--download=false" : "--download",
                                  "--", path));
    progress_free(reading.progress);
    return !interrupt_seen();
}
