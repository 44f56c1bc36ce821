/* Reads the history once, and then writes each new version, on a thread that may hang. */
#include "tools/larder/server/alerts/history_file.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "common/base/json.h"
#include "common/base/lock.h"
#include "common/base/thread.h"

#define HISTORY_FILE "alerts.json"

enum { DISK_MS = 3000 };

enum stage { STAGE_READING, STAGE_WRITING, STAGE_ENDED };

struct history_file {
    /* The directory is opened again, because a hanging thread must not keep its flock(). */
    int home;
    struct buf found; /* What the file had at first. The thread owns it during STAGE_READING. */

    struct thread thread; /* Its lock protects the rest. */
    enum stage stage;
    struct buf unsaved;
    bool is_abandoned; /* Nobody waits for the thread, so it frees this struct. */
};

static void free_file(struct history_file *file)
{
    thread_release(&file->thread);
    buf_free(&file->found);
    buf_free(&file->unsaved);
    free(file);
}

/* --- The thread --- */

/* Returns whether the file has been abandoned. */
static bool enter_stage(struct history_file *file, enum stage stage)
{
    SCOPED_LOCK(&file->thread.lock);
    file->stage = stage;
    bool is_abandoned = file->is_abandoned;
    (void)pthread_cond_signal(&file->thread.changed);
    return is_abandoned;
}

static void write_unsaved(struct history_file *file)
{
    (void)pthread_mutex_lock(&file->thread.lock);
    SCOPED_BUF text = file->unsaved;
    file->unsaved = (struct buf){};
    bool is_wanted = text.len && !file->is_abandoned;
    (void)pthread_mutex_unlock(&file->thread.lock);

    if (is_wanted)
        (void)durable_write(file->home, HISTORY_FILE, text.data, text.len);
}

static void *run(void *arg)
{
    struct history_file *file = arg;
    if (durable_read(file->home, HISTORY_FILE, &file->found))
        buf_clear(&file->found);
    (void)enter_stage(file, STAGE_WRITING);

    while (!thread_pause(&file->thread, ALERT_REMINDER_MS))
        write_unsaved(file);
    write_unsaved(file);

    (void)close(file->home);
    if (enter_stage(file, STAGE_ENDED))
        free_file(file);
    return NULL;
}

/* --- The interface --- */

/* Returns false if the thread does not reach the stage in time. The caller holds the lock. */
static bool await_stage(struct history_file *file, enum stage stage)
{
    const struct timespec until = thread_deadline(DISK_MS);
    while (file->stage < stage && thread_wait(&file->thread.changed, &file->thread.lock, &until))
        continue;
    return file->stage >= stage;
}

struct history_file *history_file_open(int home)
{
    struct history_file *file = xcalloc(1, sizeof *file);

    /* Without a descriptor, the alerts work as they do with a failed disk. */
    file->home = openat(home, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (thread_spawn(&file->thread, run, file))
        return file;

    (void)close(file->home);
    free(file);
    return NULL;
}

void history_file_load(struct history_file *file, struct alert_history *history)
{
    (void)pthread_mutex_lock(&file->thread.lock);
    bool is_read = await_stage(file, STAGE_WRITING);
    (void)pthread_mutex_unlock(&file->thread.lock);

    SCOPED_JSON *json = is_read ? json_parse(buf_text(&file->found), file->found.len, NULL) : NULL;
    alert_history_read(history, json);
}

void history_file_save(struct history_file *file, const struct alert_history *history)
{
    (void)pthread_mutex_lock(&file->thread.lock);
    buf_free(&file->unsaved);
    alert_history_write(history, &file->unsaved);
    (void)pthread_mutex_unlock(&file->thread.lock);
    thread_wake(&file->thread);
}

void history_file_close(struct history_file *file)
{
    if (!file)
        return;

    (void)pthread_mutex_lock(&file->thread.lock);
    file->thread.stopping = true;
    (void)pthread_cond_signal(&file->thread.changed);
    bool has_ended = await_stage(file, STAGE_ENDED);
    file->is_abandoned = !has_ended;
    if (!has_ended)
        (void)pthread_detach(file->thread.id);
    (void)pthread_mutex_unlock(&file->thread.lock);

    if (has_ended) {
        thread_stop(&file->thread);
        free_file(file);
    }
}
