/* Chooses the files to read again. A needed file belongs to the thirtieth of its tag. A retired
 * file belongs to that of the night which retired it, so that a day has to read only a few lists.
 */
#include "tools/larder/offsite/job/scrub.h"

#include "common/base/loop.h"
#include "tools/larder/offsite/copy/night_rules.h"
#include "tools/larder/offsite/file_check.h"
#include "tools/larder/offsite/job/findings.h"

enum { PARTS = 30 };

/* Marks the findings as suspects. Returns whether any of them is not in the night. */
static bool mark_findings(const struct scrub *scrub, const struct file_table *files)
{
    const struct file_tag *tags = (const struct file_tag *)scrub->findings.data;
    bool has_unrepaired = false;
    for (size_t i = 0; i < scrub->findings.len / sizeof *tags; i++) {
        bool is_repaired = false;
        struct copy_file *file;
        for (size_t cursor = 0; (file = file_table_next(files, &tags[i], &cursor));) {
            file->is_suspect = true;
            file->is_checked = file->is_needed && file->is_trusted;
            is_repaired |= file->is_checked;
        }
        has_unrepaired |= !is_repaired;
    }
    return has_unrepaired;
}

void scrub_begin(struct scrub *scrub, struct copy_job *job, const struct state *latest)
{
    struct file_table *files = &job->copy.files;
    findings_read(&job->target, &scrub->findings);
    (void)mark_findings(scrub, files);

    bool is_new_day = latest->night.time_ms / NIGHT_DAY_MS != loop_wall_ms() / NIGHT_DAY_MS;
    scrub->is_due = is_new_day && offsite_target_is_on_disk(&job->target);
    scrub->part = (latest->head.scrubbed + scrub->is_due) % PARTS;

    for (size_t i = 0; scrub->is_due && i < files->count; i++) {
        const unsigned char *bytes = files->files[i].tag.bytes;
        if ((bytes[0] * 256U + bytes[1]) % PARTS == scrub->part)
            files->files[i].is_suspect = true;
    }
}

/* Returns whether the files are due that any night after `last` and up to `next` has retired. */
static bool is_night_due(void *arg, uint32_t last, uint32_t next)
{
    const struct scrub *scrub = arg;
    uint64_t distance = (scrub->part + PARTS - (last + 1) % PARTS) % PARTS;
    return scrub->is_due && distance < next - last;
}

bool scrub_finish(struct scrub *scrub, struct copy_job *job)
{
    struct file_table *files = &job->copy.files;
    for (struct copy_file *file = files->files; file < files->files + files->count; file++)
        file->is_checked = !file->since || !is_night_due(scrub, file->since - 1, file->since);

    /* Only the lists can say whether a bad file is still needed. */
    bool reads_all_lists = mark_findings(scrub, files);
    reads_all_lists |= files->has_lost_file;

    const size_t listed = files->count;
    struct file_check check = {.copy = &job->copy};
    bool is_finished =
        file_check_earlier_states(&check, reads_all_lists ? NULL : is_night_due, scrub);
    (void)file_check_summarize(&check);
    if (is_finished)
        findings_replace(&job->target, &scrub->findings, &check.bad_tags);
    file_check_free(&check);

    /* The check has added the missing files to the table, but a later round must copy them. */
    for (size_t i = listed; i < files->count; i++)
        files->files[i].is_gone = true;
    return is_finished;
}

void scrub_free(struct scrub *scrub)
{
    buf_free(&scrub->findings);
}
