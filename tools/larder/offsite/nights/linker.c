/* Adds and removes nights for the copy job, and remembers the newest. */
#include "tools/larder/offsite/nights/linker.h"

#include <sys/statvfs.h>

#include "common/base/loop.h"
#include "tools/larder/offsite/list/keeper.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

static bool has_night_on_day(const struct night_linker *linker, uint64_t time_ms)
{
    uint64_t newest_ms = linker->newest.time_ms;
    return newest_ms && newest_ms / NIGHT_DAY_MS >= time_ms / NIGHT_DAY_MS;
}

bool linker_has_night_today(const struct night_linker *linker)
{
    return has_night_on_day(linker, loop_wall_ms());
}

bool linker_prune(const struct night_linker *linker)
{
    if (!linker->keep_seconds)
        return true;
    return nights_prune(linker->target, linker->keep_seconds);
}

static bool add(struct night_linker *linker, struct night night)
{
    if (!nights_add(linker->target, &night))
        return false;

    linker->newest = night;
    return linker_prune(linker);
}

bool linker_add_night(struct night_linker *linker, bool is_complete)
{
    if (!linker->keep_seconds)
        return true;

    if (loop_wall_ms() - linker->newest.time_ms < 1000)
        interrupt_sleep(1000); /* A night's name has only seconds. */
    return add(linker, night_of(loop_wall_ms(), is_complete));
}

static bool find_newest(struct night_linker *linker)
{
    struct nights nights = {0};
    bool is_listed = nights_list(linker->target, &nights);
    const struct night *newest = night_before(&nights, loop_wall_ms());
    if (newest)
        linker->newest = *newest;

    nights_free(&nights);
    return is_listed;
}

static bool link_as_found(struct night_linker *linker, struct list_keeper *keeper)
{
    struct copy_list *list = &keeper->list;
    if (!linker->target->entries.len || linker_has_night_today(linker))
        return true;

    if (!list_load(list, linker->target))
        return false;
    if (has_night_on_day(linker, list->time_ms))
        return true;

    if (!keeper_list_as_found(keeper))
        return false;
    return add(linker, night_of(list->time_ms, list->is_complete));
}

bool linker_begin(struct night_linker *linker, struct list_keeper *keeper)
{
    if (linker->keep_seconds && !nights_are_possible(linker->target)) {
        output_error("TARGET keeps no nights, because it has no hard links. Use a disk with ext4");
        linker->keep_seconds = 0;
    }
    if (!linker->keep_seconds)
        return true;

    if (!find_newest(linker) || !linker_prune(linker))
        return false;
    return link_as_found(linker, keeper);
}

void linker_explain_full_disk(const struct night_linker *linker, bool lacks_space)
{
    SCOPED_BUF path = BUF_INIT;
    struct statvfs disk;
    if (!linker->keep_seconds || statvfs(linker->target->base.data, &disk))
        return;

    bool is_full = disk.f_bavail < disk.f_blocks / 100 || disk.f_favail < disk.f_files / 100;
    if (is_full || lacks_space)
        output_error("TARGET's disk is full. larder removes no night to make space, because "
                     "ransomware may have filled it. If the store's objects are intact, use a "
                     "larger disk, or delete nights from %s",
                     nights_path(linker->target, "", &path));
}
