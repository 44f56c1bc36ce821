/* In the temporary file, each line is its decoded key and its text, and both end with a NUL. */
#include "tools/larder/offsite/copy/changes.h"

#include <stdlib.h>
#include <sys/mman.h>

#include "common/base/table.h"
#include "tools/larder/offsite/medium/scratch.h"
#include "tools/larder/terminal/output.h"

struct change {
    size_t offset;
    uint32_t list; /* Later lists have higher values. */
};

static bool add_line(struct changes *changes, const struct key *key, const struct buf *text)
{
    changes->lines =
        grow_list(changes->lines, changes->count, &changes->capacity, sizeof *changes->lines);
    changes->lines[changes->count++] =
        (struct change){.offset = changes->size, .list = changes->list_count};

    changes->size += fwrite(key->bytes, 1, key->len + 1, changes->file);
    changes->size += fwrite(text->data, 1, text->len + 1, changes->file);
    return ferror(changes->file) ? scratch_fail() : true;
}

bool changes_add_list(struct changes *changes, struct list_reader *reader)
{
    if (!changes->file)
        changes->file = scratch_open();
    if (!changes->file)
        return false;

    struct list_record record = {};
    enum list_step step;
    while ((step = list_read(reader, &record)) == LIST_GOT_ONE)
        if (record.kind != RECORD_RETIRED && !add_line(changes, &record.key, &reader->text))
            break;

    wire_memory_free(&record.memory);
    changes->list_count++;
    return step == LIST_ENDED;
}

/* Orders by key, then the latest list first, and then as the lines stand in that list. */
static int order_lines(const void *first, const void *second, void *mapped)
{
    const struct change *a = first, *b = second;
    int order = strcmp((char *)mapped + a->offset, (char *)mapped + b->offset);
    if (order)
        return order;
    if (a->list != b->list)
        return a->list > b->list ? -1 : 1;
    return (a->offset > b->offset) - (a->offset < b->offset);
}

bool changes_sort(struct changes *changes)
{
    if (!changes->count)
        return true;

    changes->mapped = scratch_map(changes->file, changes->size);
    if (!changes->mapped)
        return false;

    qsort_r(changes->lines, changes->count, sizeof *changes->lines, order_lines, changes->mapped);
    return true;
}

void changes_free(struct changes *changes)
{
    if (changes->mapped)
        (void)munmap(changes->mapped, changes->size);
    scratch_close(changes->file);
    free(changes->lines);
    *changes = (struct changes){};
}

const char *changes_key(const struct changes *changes, size_t position)
{
    return changes->mapped + changes->lines[position].offset;
}

bool changes_parse(const struct changes *changes, size_t position, struct list_record *record)
{
    const char *key = changes_key(changes, position), *text = key + strlen(key) + 1;
    if (line_parse(record, text, strlen(text)))
        return true;

    output_error("cannot read the copy, because a changes list has a malformed line");
    return false;
}

bool changes_take_key(const struct changes *changes, size_t *position, struct key_lines *lines)
{
    const char *key = changes_key(changes, *position);
    const uint32_t latest = changes->lines[*position].list;
    struct list_record record = {};
    bool good = true;

    for (; good && *position < changes->count; ++*position) {
        if (strcmp(changes_key(changes, *position), key) != 0)
            break;
        if (changes->lines[*position].list != latest)
            continue;

        good = changes_parse(changes, *position, &record);
        if (good && record.kind == RECORD_VERSION)
            key_lines_add(lines, &record.line);
    }

    wire_memory_free(&record.memory);
    return good;
}
