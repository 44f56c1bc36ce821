/* Reads and writes the volume's name in DIR/.larder/name (see store_name.h). */
#include "volume/masters/store_name.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "common/base/lock.h"
#include "common/base/log.h"

#define FILE_NAME "name"

struct store_name {
    int dir_fd;
    pthread_mutex_t writing; /* held while the file is written */
    pthread_mutex_t lock;    /* guards `name`; held briefly, as event loops take it */
    char name[VOLUME_NAME_MAX + 1];
};

/* Reads the file, which must hold one line with a valid volume name. Otherwise the name stays
 * empty. */
static void read_name(struct store_name *stored)
{
    SCOPED_BUF text = {};
    enum status st = durable_read(stored->dir_fd, FILE_NAME, &text);
    size_t len = text.len;
    if (!st && len && text.data[len - 1] == '\n')
        len--;
    if (!st)
        st = placement_volume_name(buf_text(&text), len, stored->name) ? ST_CORRUPT : ST_OK;

    if (st && st != ST_NOT_FOUND)
        log_event(LOG_WARN, "called",
                  "doing=\"read .larder/name\" error=\"%s\" advice=\"none needed; a master will "
                  "resend it\"",
                  status_text(st));
    if (st)
        stored->name[0] = 0;
}

struct store_name *store_name_new(int dir_fd)
{
    struct store_name *stored = xmalloc(sizeof *stored);
    *stored = (struct store_name){
        .dir_fd = dir_fd, .writing = PTHREAD_MUTEX_INITIALIZER, .lock = PTHREAD_MUTEX_INITIALIZER};
    read_name(stored);
    return stored;
}

void store_name_free(struct store_name *stored)
{
    if (!stored)
        return;
    (void)pthread_mutex_destroy(&stored->lock);
    (void)pthread_mutex_destroy(&stored->writing);
    free(stored);
}

void store_name_get(struct store_name *stored, char name[VOLUME_NAME_MAX + 1])
{
    SCOPED_LOCK(&stored->lock);
    memcpy(name, stored->name, sizeof stored->name);
}

/* The file is written before the name in memory changes, so that a health report never shows a name
 * that a restart would lose. */
enum status store_name_set(struct store_name *stored, const char *name)
{
    char before[VOLUME_NAME_MAX + 1], line[VOLUME_NAME_MAX + 2];
    int len = snprintf(line, sizeof line, "%s\n", name);

    (void)pthread_mutex_lock(&stored->writing);
    store_name_get(stored, before);
    bool changed = strcmp(before, name) != 0;
    enum status st = ST_OK;
    if (changed)
        st = durable_write(stored->dir_fd, FILE_NAME, line, (size_t)len);
    if (!st) {
        SCOPED_LOCK(&stored->lock);
        memcpy(stored->name, name, strlen(name) + 1);
    }
    (void)pthread_mutex_unlock(&stored->writing);

    if (!st && changed)
        log_event(LOG_INFO, "called", "name=%s before=%s", name, before[0] ? before : "-");
    return st;
}
