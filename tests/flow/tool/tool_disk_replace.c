/* `larder disk replace` gives up a disk that may have last replicas only with the user's consent.
 */
#include <string.h>

#include "tests/unit/fake.h"
#include "tests/unit/rows.h"
#include "tools/larder/api/volume_choice.h"
#include "tools/larder/commands/machine/disks/disk.h"
#include "tools/larder/commands/machine/store_steps.h"
#include "tools/larder/service/new_directory.h"
#include "tools/larder/terminal/question.h"

static const struct scene {
    const char *name;
    /* Whether the master has counted the keys whose last replica is on the disk, and how many of
     * them are readable and unreadable. */
    struct last_keys last;
    bool is_unexamined;          /* No master responds. */
    bool is_restored, has_index; /* The store's index is restored, or is on this disk. */
    bool agrees;                 /* The user's answer to the question. */
    struct job_options options;
    bool asks, changes; /* The command must ask the user, and must begin the replacement. */
} scenes[] = {
    {"no object depends on the disk", {true, 0, 0}, .changes = true},
    {"a last replica", {true, 0, 1}, .asks = true},
    {"a last replica that is readable", {true, 1, 0}, .asks = true},
    {"no count", {false, 0, 0}, .asks = true},
    {"no response", {true, 0, 0}, .is_unexamined = true, .asks = true},
    {"a restored index", {true, 0, 0}, .is_restored = true, .asks = true},
    {"the only index", .is_unexamined = true, .has_index = true, .asks = true},
    {"--yes", {true, 0, 1}, .options.yes = true, .asks = true},
    {"the user agrees", {true, 0, 1}, .agrees = true, .asks = true, .changes = true},
    {"--allow-loss", {true, 0, 1}, .options.allow_loss = true, .changes = true},
    {"--dry-run", {true, 0, 1}, .options = {.dry_run = true, .allow_loss = true}},
};

static const struct scene *scene;
static bool has_asked, has_changed;

FAKE(bool, job_examine_store, struct job *job, const char *masters UNUSED)
{
    static struct listed_volume volume = {.name = "a:1", .address = "a:1"};
    job->store.volumes = (struct volume_list){.items = &volume, .count = !scene->is_unexamined};
    job->store.status.restored = scene->is_restored;
    return !scene->is_unexamined;
}

FAKE(struct last_keys, departure_count_last, const struct volume_choice *choice,
     struct client *client UNUSED)
{
    ck_assert(choice->count == 1 && !strcmp(choice->items[0].name, "a:1"));
    return scene->last;
}

FAKE(bool, question_ask_tty, const char *question)
{
    ck_assert(strstr(question, "loss") && !has_changed);
    has_asked = true;
    return scene->agrees;
}

FAKE(bool, new_directory_check, const struct service *service UNUSED,
     const struct disk_survey *survey UNUSED, const char *path, bool may_share UNUSED)
{
    return !strcmp(path, "/disk");
}

/* This is the job's first change. It fails, so that the job ends there. */
FAKE(bool, new_directory_create, const struct service *service UNUSED, const char *path UNUSED)
{
    has_changed = true;
    return false;
}

FAKE(bool, service_stop, struct service *service UNUSED)
{
    has_changed = true;
    return false;
}

START_TEST(a_loss_needs_consent)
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

    FOR_EACH (row, scenes) {
        scene = row;
        has_asked = has_changed = false;
        members.disks[0].has_index = row->has_index;
        job.options = row->options;

        /* Only a dry run succeeds, because the fakes make the first change fail. */
        ck_row(disk_replace(&job) == row->options.dry_run);
        ck_row(has_asked == row->asks);
        ck_row(has_changed == row->changes);
        buf_free(&job.conf.text);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_loss_needs_consent, NULL};
    Suite *suite = suite_create("tool_disk_replace");
    (void)suite_case(suite, "replace", tests);
    return suite_run(suite);
}
