/* Reads the configuration, connects to the store and to TARGET, and runs the job. */
#include "tools/larder/offsite/job/attempt.h"

#include <time.h>

#include "common/base/json.h"
#include "tools/larder/offsite/job/continuous.h"
#include "tools/larder/offsite/job/night.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

static bool prepare(struct copy_job *job)
{
    if (!offsite_config_load(&job->config))
        return false;
    if (job->config.origin != OFFSITE_SET_UP)
        return false; /* It was removed just now. */

    if (!offsite_store_connect_saved(&job->store, &job->config.token) ||
        !offsite_target_open(&job->target, job->config.target.data))
        return false;
    if (!offsite_target_check_store(&job->target, job->store.token.store))
        return false;
    return offsite_target_admit_job(&job->target, job->config.job);
}

static bool copy_once(struct copy_job *job, uint64_t allowed_deletions)
{
    struct timespec began;
    (void)clock_gettime(CLOCK_REALTIME, &began);

    job->progress = progress_new("copying", "objects", 0);
    enum job_result result = night_make(job, allowed_deletions);
    progress_free(job->progress);

    if (result == JOB_DONE)
        return copy_job_note_complete(job, &began);
    if (interrupt_seen())
        output_error("the copy is incomplete, because it was interrupted");
    return false;
}

int offsite_copy(const struct offsite_options *options, bool once)
{
    struct copy_job job = {.stamp = options->stamp};
    bool is_done = prepare(&job);
    if (is_done)
        is_done = once ? copy_once(&job, options->allow_deletions) : continuous_run(&job);

    for (size_t i = 0; i < JOB_THREADS; i++)
        downloader_close(&job.downloaders[i]);
    json_free(job.lineage);
    json_free(job.buckets);
    buf_free(&job.saved_keys);
    copy_close(&job.copy);
    offsite_target_free(&job.target);
    offsite_store_close(&job.store);
    offsite_config_free(&job.config);
    return is_done ? EXIT_OK : EXIT_FAILED;
}
