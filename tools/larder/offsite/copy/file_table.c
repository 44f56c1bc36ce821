/* Keeps an array of files, and a hash table with linear probing that points into it. */
#include "tools/larder/offsite/copy/file_table.h"

#include <stdlib.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/table.h"
#include "tools/larder/offsite/medium/scratch.h"
#include "tools/larder/terminal/output.h"

enum { FIRST_SLOT_COUNT = 1024, NAME_CHUNK = 256 };

/* Returns the slot that is examined after `cursor` others. */
static uint32_t *slot_of(const struct file_table *table, const struct file_tag *tag, size_t cursor)
{
    uint64_t hash = hash_bytes(table->seed, (const char *)tag->bytes, TAG_SIZE);
    return &table->slots[(hash + cursor) & (table->slot_count - 1)];
}

static void index_file(struct file_table *table, size_t position)
{
    const struct file_tag *tag = &table->files[position].tag;
    size_t cursor = 0;
    while (*slot_of(table, tag, cursor))
        cursor++;
    *slot_of(table, tag, cursor) = (uint32_t)position + 1;
}

/* Makes space for one more file, and keeps the table at most half full. Returns false if a slot
 * could not hold the file's position. */
static bool grow(struct file_table *table)
{
    table->files = grow_list(table->files, table->count, &table->capacity, sizeof *table->files);
    if (2 * table->count < table->slot_count)
        return true;

    size_t slot_count = table->slot_count ? 2 * table->slot_count : FIRST_SLOT_COUNT;
    if (slot_count > UINT32_MAX)
        return false;

    free(table->slots);
    table->slots = xcalloc(slot_count, sizeof *table->slots);
    table->slot_count = slot_count;
    table->seed = hash_seed();

    for (size_t i = 0; i < table->count; i++)
        index_file(table, i);
    return true;
}

struct copy_file *file_table_add(struct file_table *table, const char *name, uint64_t size)
{
    if (!table->names)
        table->names = scratch_open();
    if (!table->names)
        return NULL;
    if (!grow(table)) {
        output_error("cannot list the copy's files, because TARGET has more than a billion");
        return NULL;
    }

    struct copy_file *file = &table->files[table->count];
    *file = (struct copy_file){.size = size, .name_at = table->names_size};
    file->is_ours = tag_of_file(&file->tag, name);
    index_file(table, table->count++);

    table->names_size += fwrite(name, 1, strlen(name) + 1, table->names);
    return file;
}

bool file_table_flush(struct file_table *table)
{
    return table->names ? scratch_flush(table->names) : true;
}

void file_table_free(struct file_table *table)
{
    free(table->files);
    free(table->slots);
    scratch_close(table->names);
    *table = (struct file_table){};
}

bool file_table_name(const struct file_table *table, const struct copy_file *file, struct buf *name)
{
    char chunk[NAME_CHUNK];
    size_t len = sizeof chunk;
    buf_clear(name);

    while (len == sizeof chunk) {
        off_t offset = (off_t)(file->name_at + name->len);
        ssize_t got = pread(fileno(table->names), chunk, sizeof chunk, offset);
        if (got <= 0)
            return scratch_fail();
        len = strnlen(chunk, (size_t)got);
        buf_add(name, chunk, len);
    }
    return true;
}

/* --- Lookups --- */

struct copy_file *file_table_next(const struct file_table *table, const struct file_tag *tag,
                                  size_t *cursor)
{
    if (!table->count)
        return NULL;

    for (uint32_t position; (position = *slot_of(table, tag, *cursor));) {
        struct copy_file *file = &table->files[position - 1];
        ++*cursor;
        if (!file->is_gone && tag_equal(&file->tag, tag))
            return file;
    }
    return NULL;
}

struct file_tag file_table_tag_of(const struct line *line)
{
    struct file_tag tag = line->tag;
    if (*line->file)
        tag_of_file(&tag, line->file);
    return tag;
}

/* A mirror's names may seem to have tags, so different files can share one. */
static bool has_name(const struct file_table *table, const struct copy_file *file,
                     const char *wanted)
{
    SCOPED_BUF name = {};
    struct file_tag ignored;
    if (!tag_of_file(&ignored, wanted))
        return true;
    return file_table_name(table, file, &name) && !strcmp(buf_text(&name), wanted);
}

struct copy_file *file_table_find(const struct file_table *table, const struct line *line)
{
    const struct file_tag tag = file_table_tag_of(line);
    struct copy_file *found = NULL, *file;
    for (size_t cursor = 0; (file = file_table_next(table, &tag, &cursor));) {
        if (*line->file && !has_name(table, file, line->file))
            continue;
        if (file->size == line_stored_size(&line->version))
            return file;
        found = file;
    }
    return found;
}
