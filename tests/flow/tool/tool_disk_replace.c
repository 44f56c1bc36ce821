/*
 * Tests that `larder disk replace` needs the user's consent to give up a disk that may have data
 * which exists nowhere else.
 *
 * The machine has one disk, "/disk", which is the volume "a:1". A "last replica" is the only
 * replica that an object has left. The fakes record whether the command asks the user, and whether
 * it begins to change the machine.
 */
#include <string.h>

#include "tests/unit/fake.h"
#include "tests/unit/rows.h"
#include "tools/larder/api/volume_choice.h"
#include "tools/larder/commands/machine/disks/disk.h"
#include "tools/larder/commands/machine/store_steps.h"
#include "tools/larder/service/new_directory.h"
#include "tools/larder/terminal/question.h"

static const struct row {
    const char *name;
    /* Whether the master has counted the keys whose last replica is on the disk, and how many of
     * them are readable and unreadable. */
    struct last_keys last;
    bool masters_are_down;
    bool is_restored, has_index; /* The store's index is restored, or is on this disk. */
    bool user_agrees;            /* The user's answer to the question. */
    struct job_options options;
    bool must_ask, must_begin; /* The command must ask the user, and must begin the replacement. */
} rows[] = {
    {.name = "no object depends on the disk", .last = {.is_known = true}, .must_begin = true},
    {.name = "a last replica", .last = {.is_known = true, .unreadable = 1}, .must_ask = true},
    {.name = "a last replica that is readable",
     .last = {.is_known = true, .readable = 1},
     .must_ask = true},
    {.name = "no count", .last = {.is_known = false}, .must_ask = true},
    {.name = "no response", .last = {.is_known = true}, .masters_are_down = true, .must_ask = true},
    {.name = "a restored index", .last = {.is_known = true}, .is_restored = true, .must_ask = true},
    {.name = "the only index", .masters_are_down = true, .has_index = true, .must_ask = true},
    {.name = "--yes is no consent to a loss",
     .last = {.is_known = true, .unreadable = 1},
     .options.yes = true,
     .must_ask = true},
    {.name = "the user agrees",
     .last = {.is_known = true, .unreadable = 1},
     .user_agrees = true,
     .must_ask = true,
     .must_begin = true},
    {.name = "--allow-loss is consent",
     .last = {.is_known = true, .unreadable = 1},
     .options.allow_loss = true,
     .must_begin = true},
    {.name = "--dry-run changes nothing",
     .last = {.is_known = true, .unreadable = 1},
     .options = {.dry_run = true, .allow_loss = true}},
};

static const struct row *current; /* The fakes respond as this row says. */
static bool has_asked, has_changed;

FAKE(bool, job_examine_store, struct job *job, const char *)
{
    static struct listed_volume volume = {.name = "a:1", .address = "a:1"};
    job->store.volumes =
        (struct volume_list){.items = &volume, .count = current->masters_are_down ? 0 : 1};
    job->store.status.restored = current->is_restored;
    return !current->masters_are_down;
}

FAKE(struct last_keys, departure_count_last, const struct volume_choice *choice, struct client *)
{
    ck_assert(choice->count == 1);
    ck_assert(!strcmp(choice->items[0].name, "a:1"));
    return current->last;
}

FAKE(bool, question_ask_tty, const char *question)
{
    ck_assert(strstr(question, "loss"));
    ck_assert(!has_changed);
    has_asked = true;
    return current->user_agrees;
}

FAKE(bool, new_directory_check, const struct service *, const struct disk_survey *,
     const char *path, bool)
{
    return !strcmp(path, "/disk");
}

/* This is the job's first change. It fails, so that the job ends there. */
FAKE(bool, new_directory_create, const struct service *, const char *)
{
    has_changed = true;
    return false;
}

FAKE(bool, service_stop, struct service *)
{
    has_changed = true;
    return false;
}

TEST(a_replacement_that_may_lose_data_needs_consent)
{
    static struct membership members = {
        .replicas = 1,
        .disks = {{.id = "old", .path = "/disk", .name = "a:1", .initialized = true}},
        .disk_count = 1};
    static struct job job = {.paths = {"/disk"},
                             .count = 1,
                             .service.is_active = true,
                             .survey = {.dirs = {{.path = "/disk", .listed = "/disk"}},
                                        .count = 1,
                                        .members = &members}};

    FOR_EACH (row, rows) {
        current = row;
        has_asked = false;
        has_changed = false;
        members.disks[0].has_index = row->has_index;
        job.options = row->options;

        bool succeeded = disk_replace(&job);

        /* Only a dry run succeeds, because the fakes make the first change fail. */
        ck_row(succeeded == row->options.dry_run);
        ck_row(has_asked == row->must_ask);
        ck_row(has_changed == row->must_begin);
        buf_free(&job.conf.text.lines);
    }
}

int main(void)
{
    return run_tests();
}
