/*
 * Finds the nights in TARGET's base directory. A night is removed
 * under the name UNFINISHED, so a directory with a night's name always has all its files.
 */
#include "tools/larder/offsite/mirror/old_nights.h"

#include <dirent.h>
#include <errno.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/loop.h"
#include "common/base/table.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

#define UNFINISHED ".unfinished"

enum { OPEN_DIRECTORIES = 32 };

/* Prints the failure that errno describes, and returns false. */
static bool fail(const char *what, const char *path)
{
    output_file_error(what, path, strerror(errno));
    return false;
}

const char *nights_path(const struct offsite_target *target, const char *name, struct buf *path)
{
    offsite_target_join(buf_text(&target->base), OFFSITE_NIGHTS "/", path);
    buf_adds(path, name);
    return path->data;
}

/* --- Listing --- */

static int name_order(const void *a, const void *b)
{
    return strcmp(((const struct night *)a)->name, ((const struct night *)b)->name);
}

static bool read_names(DIR *directory, struct nights *nights)
{
    for (;;) {
        struct night night;
        errno = 0;
        const struct dirent *entry = readdir(directory);
        if (!entry)
            return errno == 0;
        if (!night_parse(entry->d_name, &night))
            continue;

        nights->items = grow_list(nights->items, nights->count, &nights->capacity, sizeof night);
        nights->items[nights->count++] = night;
    }
}

bool nights_list(const struct offsite_target *target, struct nights *nights)
{
    SCOPED_BUF path = {};
    if (!offsite_target_is_on_disk(target))
        return true;

    DIR *directory = opendir(nights_path(target, "", &path));
    if (!directory && errno == ENOENT)
        return true;
    if (!directory)
        return fail("cannot list the nights in", buf_text(&path));

    bool is_listed = read_names(directory, nights);
    if (!is_listed)
        fail("cannot list the nights in", buf_text(&path));
    (void)closedir(directory);

    if (nights->count)
        qsort(nights->items, nights->count, sizeof *nights->items, name_order);
    return is_listed;
}

void nights_free(struct nights *nights)
{
    free(nights->items);
    *nights = (struct nights){};
}

/* --- Removing --- */

static int remove_entry(const char *path, const struct stat *, int, struct FTW *)
{
    errno = EINTR;
    return interrupt_seen() ? -1 : remove(path);
}

static bool remove_unfinished(const struct offsite_target *target)
{
    SCOPED_BUF path = {};
    if (nftw(nights_path(target, UNFINISHED, &path), remove_entry, OPEN_DIRECTORIES,
             FTW_PHYS | FTW_DEPTH) &&
        errno != ENOENT)
        return fail("cannot remove", buf_text(&path));
    return true;
}

static bool remove_night(const struct offsite_target *target, const struct night *night)
{
    SCOPED_BUF from = {}, to = {};
    if (rename(nights_path(target, night->name, &from), nights_path(target, UNFINISHED, &to)))
        return fail("cannot remove the night", buf_text(&from));
    if (swap_sync_parent(buf_text(&to)))
        return fail("cannot remove the night", buf_text(&from));
    return remove_unfinished(target);
}

bool nights_prune(const struct offsite_target *target, const struct nights *nights,
                  uint64_t keep_seconds)
{
    if (!offsite_target_is_on_disk(target))
        return true;

    uint64_t now_ms = loop_wall_ms();
    bool good = remove_unfinished(target);
    for (size_t i = 0; good && i < nights->count; i++)
        if (!nights->items[i].number && !night_is_kept(nights, i, now_ms, keep_seconds))
            good = remove_night(target, &nights->items[i]);
    return good;
}
