/* Guards each new list, and reports a complete copy. */
#include "tools/larder/offsite/job/copy_job.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/base/json.h"
#include "common/base/loop.h"
#include "tools/larder/api/lineage.h"
#include "tools/larder/api/offsite_reports.h"
#include "tools/larder/offsite/saved_settings.h"
#include "tools/larder/offsite/store_endpoint.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

#define LAST_LIST_FILE "offsite.last-list"

/* --- The store's history --- */

static bool check_store(const struct copy_job *job, const struct json *lineage)
{
    if (strcmp(lineage_store(lineage), job->target.store) != 0) {
        output_error("cannot copy the store, because another store has taken its address. If the "
                     "store was lost, run 'larder offsite restore'");
        return false;
    }
    if (lineage_is_restored(lineage)) {
        output_error("cannot copy the store, because its index was restored or is outdated. If "
                     "'larder status' still asks for it, run 'larder verify --repair' there");
        return false;
    }
    return true;
}

static struct lineage_source source_of(const struct copy_job *job)
{
    return (struct lineage_source){.client = job->store.client,
                                   .prefix = OFFSITE_LINEAGE_PREFIX,
                                   .action = "check the store's history",
                                   .retries = true};
}

static enum job_result judge(const struct lineage_source *source, const struct json *before,
                             const struct json *now)
{
    struct lineage_step step;
    if (!lineage_compare(source, before, now, &step))
        return JOB_FAILED;

    /* A shard that has joined or left may have been restored meanwhile. */
    return step.is_broken || !step.has_same_shards ? JOB_BROKEN : JOB_DONE;
}

enum job_result copy_job_judge_lineage(const struct copy_job *job, const struct json *earlier)
{
    const struct lineage_source source = source_of(job);
    return judge(&source, earlier, lineage_in(job->lineage));
}

enum job_result copy_job_renew_lineage(struct copy_job *job)
{
    const struct lineage_source source = source_of(job);
    struct json *response = lineage_fetch(&source);
    enum job_result result = JOB_FAILED;
    if (response && check_store(job, lineage_in(response)))
        result = judge(&source, lineage_in(job->lineage), lineage_in(response));

    json_free(result == JOB_FAILED ? response : job->lineage);
    if (result != JOB_FAILED)
        job->lineage = response;
    return result;
}

/* --- Lists --- */

/* Only a remote can send an outdated listing. */
static void remember_last_list(const struct copy_job *job)
{
    if (offsite_path_is_local(buf_text(&job->target.path)))
        return;

    char name[CATALOG_NAME_SIZE];
    SCOPED_BUF text = {};
    buf_adds(&text, catalog_name(catalog_list_up_to(&job->copy.catalog, CATALOG_LATEST), name));
    offsite_config_write_record(LAST_LIST_FILE, &text);
}

bool copy_job_check_catalog(const struct copy_job *job)
{
    SCOPED_BUF name = {};
    struct catalog_entry written;
    offsite_config_read_record(LAST_LIST_FILE, &name);
    const struct catalog_entry *listed = catalog_list_up_to(&job->copy.catalog, CATALOG_LATEST);
    if (!catalog_parse(&written, buf_text(&name)) || (listed && listed->number >= written.number))
        return true;

    /* The list may also be missing because someone has deleted it, or has exchanged the disk. */
    struct medium_reader *reader = medium_read_begin(job->copy.medium, name.data, false);
    enum status st = medium_read_end(reader);
    if (st == ST_OK || st == ST_CORRUPT)
        output_error("cannot continue the copy, because TARGET has sent an outdated listing, which "
                     "lacks %s. If this repeats, turn off any cache in front of TARGET",
                     name.data);
    return st == ST_NOT_FOUND;
}

void copy_job_await_next_second(const struct copy_job *job)
{
    const struct catalog_entry *last = catalog_list_up_to(&job->copy.catalog, CATALOG_LATEST);
    uint64_t age_ms = last ? loop_wall_ms() - last->time_ms : UINT64_MAX;
    if (age_ms < 1000)
        interrupt_sleep(1000 - age_ms);
}

enum job_result copy_job_add_list(struct copy_job *job, enum list_kind kind,
                                  struct list_writer *writer, const struct list_head *head)
{
    /* The lineage is read after the listing, so it covers every change that the list has. */
    enum job_result result = copy_job_renew_lineage(job);
    if (result != JOB_DONE)
        return result;

    struct list_head complete = *head;
    complete.lineage = lineage_in(job->lineage);
    if (!copy_add_list(&job->copy, kind, writer, &complete))
        return JOB_FAILED;
    remember_last_list(job);

    if (head->buckets) {
        json_free(job->buckets);
        job->buckets = offsite_join_settings(head->buckets, NULL);
    }
    return JOB_DONE;
}

enum job_result copy_job_add_changes(struct copy_job *job, struct list_writer *changes,
                                     enum changes_kind kind)
{
    /* A deleted bucket keeps its settings until the next night, which drops its objects too. */
    SCOPED_JSON *buckets = NULL;
    bool is_complete = true;
    if (kind != CHANGES_OF_KEYS) {
        SCOPED_JSON *present =
            offsite_collect_settings(job->store.client, job->buckets, &is_complete);
        if (!present)
            return JOB_FAILED;
        buckets = offsite_join_settings(present, job->buckets);
    }

    bool has_new_settings = buckets && !offsite_settings_equal(buckets, job->buckets);
    const struct list_head head = {.buckets = has_new_settings ? buckets : NULL,
                                   .is_checkpoint = kind == CHANGES_AS_CHECKPOINT};
    enum job_result result = JOB_DONE;
    if (changes->lines || has_new_settings)
        result = copy_job_add_list(job, LIST_CHANGES, changes, &head);
    return result == JOB_DONE && !is_complete ? JOB_INCOMPLETE : result;
}

/* --- Success --- */

static bool write_stamp(const char *stamp, const struct timespec *time)
{
    const struct timespec times[] = {*time, *time};
    int file = open(stamp, O_WRONLY | O_CREAT | O_CLOEXEC | O_NONBLOCK, 0666);
    bool is_written = file >= 0 && !futimens(file, times);
    if (!is_written)
        output_file_error("cannot update the stamp", stamp, strerror(errno));
    if (file >= 0)
        (void)close(file);
    return is_written;
}

static void report(struct copy_job *job, time_t complete_at)
{
    progress_print("The copy is complete: # object~ copied, # deleted.",
                   (const uint64_t[]){job->copied, job->deleted});
    (void)output_flush();
    job->copied = job->deleted = 0;

    SCOPED_BUF why = {};
    time_t age = time(NULL) - complete_at;
    if (offsite_report(job->store.client, buf_text(&job->config.name),
                       job->config.nightly ? OFFSITE_NIGHTLY : OFFSITE_CONTINUOUS,
                       age > 0 ? (uint64_t)age : 0, &why))
        output_error("the store's status will not show this success: %s", buf_text(&why));
    job->report_at_ms = loop_now_ms() + (uint64_t)OFFSITE_REPORT_SECONDS * 1000;
}

bool copy_job_note_complete(struct copy_job *job, const struct timespec *time)
{
    if (loop_now_ms() >= job->report_at_ms) {
        /* An idle job has no other reason to notice that its disk is gone. */
        if (!offsite_target_check_same(&job->target))
            return false;
        report(job, time->tv_sec);
    }
    return job->stamp ? write_stamp(job->stamp, time) : true;
}
