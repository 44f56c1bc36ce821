/*
 * This file stores the remembered marks and stamps of all disks in the index, and loads them at
 * startup. Saving runs on the thread pool.
 */
#include "master/volumes/disk_memory.h"

#include <stdio.h>

#include "common/base/buf.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/index/index_cursor.h"
#include "master/volumes/disks.h"

/* The entries are also checked this often when nothing has changed. A write may have failed, or the
 * index may have been replaced with a checkpoint, which does not contain them. */
enum { RECHECK_MS = 10 * 1000 };

enum status disk_memory_load(struct master *master)
{
    static const size_t skip = sizeof INDEX_DISKS - 1;
    struct index_cursor cursor;
    index_cursor_begin(&cursor, master->index, INDEX_DISKS, skip, NULL);
    while (index_cursor_next(&cursor)) {
        char name[VOLUME_NAME_MAX + 1];
        (void)snprintf(name, sizeof name, "%.*s", (int)(cursor.key_len - skip), cursor.key + skip);
        disks_read_memory(master->volumes, name, cursor.value);
    }
    return index_cursor_end(&cursor);
}

/* Saves the entries of all volumes. Errors are not logged here, because the index logs failed
 * writes. */
static void save_all(void *arg)
{
    struct disk_saver *saver = arg;
    struct master *master = saver->master;
    SCOPED_BUF text = {};
    enum status st = ST_OK;
    for (size_t i = 0; i < volumes_count(master->volumes) && !st; i++) {
        const char *name = volumes_name(master->volumes, i);
        buf_clear(&text);
        disks_describe_memory(master->volumes, name, &text);
        if (text.len)
            st = index_save_local(master->index, INDEX_DISKS, name, buf_text(&text), true);
    }
    saver->busy = false;
}

void disk_memory_save(struct disk_saver *saver, struct master *master, bool changed)
{
    uint64_t now = loop_now_ms();
    saver->changed = saver->changed || changed;
    bool is_due = saver->changed || now - saver->started_ms >= RECHECK_MS;
    if (saver->busy || !is_due || index_health(master->index))
        return;

    saver->master = master;
    saver->job = (struct pool_job){.run = save_all, .arg = saver};
    saver->busy = true;
    if (!pool_submit(master->pool, &saver->job)) {
        saver->busy = false;
        return;
    }

    saver->started_ms = now;
    saver->changed = false;
}
