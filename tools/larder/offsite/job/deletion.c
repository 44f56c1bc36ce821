/* Waits for readers, and deletes lists and files in an order that a crash cannot harm. */
#include "tools/larder/offsite/job/deletion.h"

#include "tools/larder/offsite/job/retirement.h"
#include "tools/larder/offsite/readers.h"
#include "tools/larder/terminal/output.h"

enum { NAME_BYTES_PER_DELETION = 1024 * 1024 };

static bool delete_names(struct copy *copy, struct buf *names)
{
    bool is_deleted = copy_delete(copy, names);
    copy->has_shrunk |= is_deleted && names->len;
    buf_clear(names);
    return is_deleted;
}

/* Deletes the nights last, because changes lists without their night would seem to follow another.
 */
static bool delete_lists(struct copy *copy, const enum list_fate *fates)
{
    struct catalog *catalog = &copy->catalog;
    SCOPED_BUF nights = {}, others = {};
    size_t kept = 0;
    for (size_t i = 0; i < catalog->count; i++) {
        const struct catalog_entry *entry = &catalog->entries[i];
        char name[CATALOG_NAME_SIZE];
        catalog_name(entry, name);
        if (fates[i] == FATE_EXPIRED)
            buf_add(catalog_is_night(entry) ? &nights : &others, name, strlen(name) + 1);
        else
            catalog->entries[kept++] = *entry;
    }

    catalog->count = kept;
    if (!delete_names(copy, &others) || !delete_names(copy, &nights))
        return false;
    return medium_flush(copy->medium);
}

static bool delete_files(struct copy *copy)
{
    SCOPED_BUF names = {}, name = {};
    for (size_t i = 0; i < copy->files.count; i++) {
        struct copy_file *file = &copy->files.files[i];
        if (!file->since || file->is_gone)
            continue;

        if (!file_table_name(&copy->files, file, &name))
            return false;
        buf_add(&names, name.data, name.len + 1);
        file->is_gone = true;
        if (names.len >= NAME_BYTES_PER_DELETION && !delete_names(copy, &names))
            return false;
    }
    return delete_names(copy, &names);
}

static bool has_expired_list(const struct catalog *catalog, const enum list_fate *fates)
{
    for (size_t i = 0; i < catalog->count; i++)
        if (fates[i] == FATE_EXPIRED)
            return true;
    return false;
}

bool deletion_run(struct copy *copy, const enum list_fate *fates)
{
    enum readers readers = READERS_NONE;
    if (has_expired_list(&copy->catalog, fates)) {
        readers = readers_find(copy);
        if (readers == READERS_NONE && !delete_lists(copy, fates))
            return false;
    }

    if (readers == READERS_NONE && retirement_count(&copy->files)) {
        readers = readers_find(copy);
        if (readers == READERS_NONE && !delete_files(copy))
            return false;
    }

    if (readers == READERS_PRESENT)
        output_note(
            "Pruning waits, because a restore or a check is reading TARGET. If that command "
            "was killed, pruning continues after a day.");
    return readers != READERS_UNKNOWN;
}
