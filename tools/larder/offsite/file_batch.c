/* Prefetches a batch's small files, and lets worker threads read all of them. */
#include "tools/larder/offsite/file_batch.h"

#include <stdlib.h>

#include "common/base/table.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/workers.h"

/* A remote's small files pass through a temporary directory, which BYTES_MAX must not fill. */
enum { FILES_MAX = 4000, BYTES_MAX = 256 * 1024 * 1024, THREADS = 4 };

void file_batch_add(struct file_batch *batch, const char *name, uint64_t size)
{
    batch->files = grow_list(batch->files, batch->count, &batch->capacity, sizeof *batch->files);
    batch->files[batch->count++] =
        (struct batched_file){.name_at = batch->names.len, .size = size, .status = ST_INTERNAL};
    batch->small_bytes += size < MEDIUM_SMALL ? size : 0;
    buf_add(&batch->names, name, strlen(name) + 1);
}

bool file_batch_is_full(const struct file_batch *batch)
{
    return batch->count >= FILES_MAX || batch->small_bytes >= BYTES_MAX;
}

const char *file_batch_name(const struct file_batch *batch, const struct batched_file *file)
{
    return batch->names.data + file->name_at;
}

void file_batch_clear(struct file_batch *batch)
{
    free(batch->files);
    buf_free(&batch->names);
    *batch = (struct file_batch){.medium = batch->medium, .progress = batch->progress};
}

/* --- Reading --- */

static bool prefetch(const struct file_batch *batch)
{
    SCOPED_BUF names = {};
    for (size_t i = 0; i < batch->count; i++) {
        const char *name = file_batch_name(batch, &batch->files[i]);
        if (batch->files[i].size < MEDIUM_SMALL)
            buf_add(&names, name, strlen(name) + 1);
    }

    return names.len ? medium_prefetch(batch->medium, &names) : true;
}

struct reading {
    const struct file_batch *batch;
    _Atomic bool has_failed; /* TARGET is unavailable, so the other files need not be tried. */
};

static void *share_reading(void *reading)
{
    return reading;
}

static void leave_reading(void *)
{
}

static void read_file(void *state, void *item)
{
    struct reading *reading = state;
    const struct file_batch *batch = reading->batch;
    struct batched_file *file = item;
    if (reading->has_failed || interrupt_seen())
        return;

    file->status = copy_hash_file(batch->medium, file_batch_name(batch, file), true, file->md5);
    if (file->status && file->status != ST_NOT_FOUND && file->status != ST_CORRUPT)
        reading->has_failed = true;
    if (batch->progress)
        progress_add(batch->progress, 1);
}

bool file_batch_read(struct file_batch *batch)
{
    if (!batch->count)
        return true;
    if (!prefetch(batch))
        return false;

    struct reading reading = {.batch = batch};
    const struct workers_callbacks callbacks = {share_reading, read_file, leave_reading, &reading};
    struct workers *workers = workers_new(THREADS, &callbacks);
    if (!workers) {
        output_error("cannot read the copy's files, because no thread could be started");
        return false;
    }

    for (size_t i = 0; i < batch->count; i++)
        workers_submit(workers, &batch->files[i]);
    workers_finish(workers);
    return !reading.has_failed && !interrupt_seen();
}
