/*
 * Reads the configuration, chooses a machine of the store, and runs follow's copy.
 *
 * The *target seal* is a file in TARGET that proves that TARGET is unchanged since the last round;
 * see follow_history_apply_target_seal(). follow_job.h says when the copy calls this file's
 * functions.
 */
#include "tools/larder/offsite/copy.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/access/accounts/restore_key.h"
#include "common/base/json.h"
#include "common/base/loop.h"
#include "tools/larder/api/offsite_reports.h"
#include "tools/larder/follow/follow_job.h"
#include "tools/larder/offsite/config.h"
#include "tools/larder/offsite/list/keeper.h"
#include "tools/larder/offsite/nights/linker.h"
#include "tools/larder/offsite/outcome.h"
#include "tools/larder/offsite/saved_settings.h"
#include "tools/larder/offsite/store_endpoint.h"
#include "tools/larder/offsite/target_files.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

enum {
    SETTINGS_MS = 5 * 60 * 1000, /* A continuous copy saves all settings this often. */
};

struct copy {
    struct offsite_config config;
    struct offsite_store store;
    struct offsite_target target;
    dev_t device;           /* The file system of a local TARGET, when its marker was last seen. */
    bool once;              /* The attempt makes one copy, instead of following the store. */
    bool has_target_seal;   /* TARGET may have a seal, which must go before any object changes. */
    struct buf target_seal; /* The seal that TARGET had when the attempt began. */
    struct rclone_counts counts;
    struct list_keeper keeper;
    struct night_linker linker;
    struct json *settings; /* The settings that TARGET has, or NULL if they are unknown. */
    uint64_t save_at_ms;   /* When the settings of all buckets are next saved. */
    uint64_t report_at_ms; /* No success is reported to the store before this time. */
};

/* Returns the file system of TARGET, or 0 unless it is an existing directory of this machine. */
static dev_t find_device(const struct copy *copy)
{
    struct stat info;
    const char *base = buf_text(&copy->target.base);
    return offsite_path_is_local(base) && !stat(base, &info) ? info.st_dev : 0;
}

/* --- The copy's steps --- */

static bool write_target_seal(const struct copy *copy, const char *target_seal)
{
    SCOPED_BUF text = BUF_INIT;
    buf_adds(&text, target_seal);
    return offsite_target_overwrite(&copy->target, OFFSITE_TARGET_SEAL, &text);
}

/*
 * Checks that the store's machine and TARGET are still the right ones. It also notes TARGET's file
 * system for may_continue(), and empties the seal, because TARGET is about to change.
 */
static bool may_begin(void *arg)
{
    struct copy *copy = arg;
    if (offsite_store_has_moved(&copy->store)) {
        output_error(
            "the store's machine is unavailable, so the next attempt uses another machine");
        return false;
    }

    copy->device = find_device(copy);
    if (!offsite_target_check_same(&copy->target))
        return false;
    if (copy->has_target_seal && !write_target_seal(copy, ""))
        return false;
    copy->has_target_seal = false;
    return true;
}

/* Returns true if TARGET has the current settings of each bucket in which `names` has an object. */
static bool has_settings_for(const struct copy *copy, const struct buf *names)
{
    SCOPED_BUF bucket = BUF_INIT;
    for (const char *name = buf_text(names); *name; name = strchr(name, '\n') + 1) {
        size_t len = strcspn(name, "/\n");
        bool is_same_bucket = len == bucket.len && !memcmp(name, buf_text(&bucket), len);
        if (is_same_bucket)
            continue;

        buf_clear(&bucket);
        buf_add(&bucket, name, len);
        if (!restore_is_bucket_name(buf_text(&bucket)))
            continue;
        if (!offsite_settings_are_current(copy->store.client, copy->settings, bucket.data))
            return false;
    }
    return true;
}

/*
 * Saves the buckets' settings ahead of the objects in `names`, or of all objects if that is NULL,
 * so that a restore cannot put a new object under an outdated policy. If `is_trusted` is false, the
 * store may have lost settings, so buckets and protections are only added to those in TARGET.
 *
 * A failure does not keep the objects from being copied. It resets `save_at_ms`, so that
 * end_round() tries again.
 */
static void before_copy(void *arg, const struct buf *names, bool is_trusted)
{
    struct copy *copy = arg;
    if (names && has_settings_for(copy, names))
        return;

    enum saving saving = is_trusted ? SAVE_EXISTING : SAVE_ADDITIONS;
    if (!offsite_save_settings(copy->store.client, &copy->target, saving, &copy->settings))
        copy->save_at_ms = 0;
}

/* Returns false if a local TARGET is no longer on the file system that may_begin() has noted. */
static bool may_continue(void *arg)
{
    const struct copy *copy = arg;
    offsite_outcome_note_progress(copy->counts.copied);
    if (find_device(copy) == copy->device)
        return true;
    output_error("TARGET has disappeared. Check that its disk is mounted");
    return false;
}

static bool begin_comparison(void *arg, const struct rclone_remotes *remotes, bool is_in_doubt)
{
    struct copy *copy = arg;

    /* A rebuilt or restored index has lost the last report, so the next success is reported. */
    if (is_in_doubt)
        copy->report_at_ms = 0;
    return keeper_begin(&copy->keeper, remotes, is_in_doubt);
}

/* Saves the list. A continuous copy then links the day's first state, and its first complete
 * one. */
static bool end_comparison(void *arg, const struct rclone_remotes *remotes, bool has_succeeded)
{
    struct copy *copy = arg;
    bool good = keeper_end(&copy->keeper, remotes, has_succeeded);
    if (copy->once)
        return good;

    struct night_linker *linker = &copy->linker;
    bool is_complete = copy->keeper.list.is_complete;
    bool is_due = !linker_has_night_today(linker) || (is_complete && !linker->newest.is_complete);
    if (copy->keeper.is_saved && is_due)
        good &= linker_add_night(linker, is_complete);
    if (good && has_succeeded)
        return true;

    (void)!linker_prune(linker);
    linker_explain_full_disk(linker, copy->counts.lacks_space);
    copy->counts.lacks_space = false;
    return false;
}

/* Prints that the copy is complete, and reports that to the store. A store that cannot take the
 * report does not make the copy incomplete. */
static void report(struct copy *copy, const struct follow_round *round)
{
    progress_print("The copy is complete: # object~ copied, # deleted.",
                   (const uint64_t[]){copy->counts.copied, copy->counts.deleted});
    if (round->outside_keys)
        progress_print("It lacks # object~ outside any bucket. To include an object, move it into "
                       "a bucket with 'larder mv'.",
                       (const uint64_t[]){round->outside_keys});
    (void)!output_flush();
    copy->counts.copied = copy->counts.deleted = 0;

    SCOPED_BUF why = BUF_INIT;
    time_t age = time(NULL) - round->complete_at;
    if (offsite_report(copy->store.client, buf_text(&copy->config.name),
                       copy->config.nightly ? OFFSITE_NIGHTLY : OFFSITE_CONTINUOUS,
                       age > 0 ? (uint64_t)age : 0, &why))
        output_error("the store's status will not show this success: %s", buf_text(&why));
    copy->report_at_ms = loop_now_ms() + (uint64_t)OFFSITE_REPORT_SECONDS * 1000;
}

/*
 * Saves the settings of all buckets if that is due, and always before a report and after a single
 * copy. It then seals TARGET after a single copy, and reports a complete copy once that is durable.
 */
static bool end_round(void *arg, const struct follow_round *round)
{
    struct copy *copy = arg;
    bool reports = round->complete_at && loop_now_ms() >= copy->report_at_ms;
    if (!reports && !copy->once && loop_now_ms() < copy->save_at_ms)
        return true;

    /* SAVE_ALL also drops the settings of deleted buckets. That is safe even if an object could not
     * be copied, because this function is called only while the store's history is unbroken, which
     * means that the store has not been replaced or restored. */
    if (!offsite_target_check_same(&copy->target) ||
        !offsite_save_settings(copy->store.client, &copy->target, SAVE_ALL, &copy->settings))
        return false;
    copy->save_at_ms = loop_now_ms() + SETTINGS_MS;

    /* Seal TARGET, so that the next copy knows that TARGET is unchanged. Without the seal, that
     * copy would doubt TARGET after a reboot, and withhold the deletions since this copy. */
    if (copy->once) {
        copy->has_target_seal = true;
        (void)!write_target_seal(copy, round->target_seal);
    }

    if (!reports)
        return true;
    if (copy->once && !linker_add_night(&copy->linker, true))
        return false;
    if (!offsite_target_sync(&copy->target))
        return false;
    report(copy, round);
    return true;
}

static bool end_and_record_round(void *arg, const struct follow_round *round)
{
    bool has_ended = end_round(arg, round);
    if (round->has_impossible_key)
        offsite_outcome_note_round(OUTCOME_FAILED);
    else if (has_ended && round->complete_at)
        offsite_outcome_note_round(OUTCOME_COMPLETE);
    return has_ended;
}

/* Links what a failed single copy has achieved, or one impossible name would prevent all nights. */
static void add_incomplete_night(void *arg)
{
    struct copy *copy = arg;
    bool is_new =
        copy->counts.copied || copy->counts.deleted || !linker_has_night_today(&copy->linker);
    if (copy->keeper.is_saved && is_new && find_device(copy) == copy->device)
        (void)!linker_add_night(&copy->linker, false);
}

/* --- The attempt --- */

static bool prepare(struct copy *copy)
{
    if (!offsite_config_load(&copy->config))
        return false;
    if (copy->config.origin != OFFSITE_SET_UP)
        return false; /* It was removed just now. */

    /* With this variable, rclone would overwrite the files that the nights share. */
    (void)unsetenv("RCLONE_INPLACE");

    if (!offsite_store_connect_saved(&copy->store, &copy->config.token) ||
        !offsite_target_open(&copy->target, copy->config.target.data))
        return false;

    const char *path = copy->target.path.data, *store = copy->store.token.store;

    /* offsite_target_open() has already read the marker. If it is missing or names another store,
     * offsite_target_check_marker() reads it again and prints the error. */
    if (strcmp(copy->target.store, store) != 0) {
        (void)!offsite_target_check_marker(path, store);
        return false;
    }

    /* A marker of 1.6.0 has no ID, and the store may have begun to demand access keys. */
    bool needs_keys = copy->target.needs_keys || *copy->store.token.access_key;
    if (!offsite_target_mark(&copy->target, store, needs_keys))
        return false;

    if (!offsite_target_read(path, OFFSITE_TARGET_SEAL, &copy->target_seal))
        return false;
    copy->has_target_seal = copy->target_seal.len > 0;

    copy->keeper = (struct list_keeper){.target = &copy->target, .client = copy->store.client};
    copy->linker =
        (struct night_linker){.target = &copy->target, .keep_seconds = copy->config.keep_seconds};
    return linker_begin(&copy->linker, &copy->keeper);
}

/* Prints the objects whose names TARGET cannot hold. `misfits` has one name per line. */
static void name_misfits(struct buf *misfits)
{
    if (!misfits->len)
        return;

    output_error("TARGET cannot hold the following objects, because a name is too long, or is also "
                 "that of a folder. Rename them with 'larder mv', or copy to an S3 remote");
    for (char *rest = misfits->data, *name; (name = strsep(&rest, "\n"));)
        if (*name)
            output_error("not copied: /%s", name);
}

int offsite_copy(const struct offsite_options *options, bool once)
{
    struct copy copy = {.once = once};
    int result = EXIT_FAILED;
    if (prepare(&copy)) {
        const struct rclone_target_list list = keeper_interface(&copy.keeper);
        copy.counts.progress = once ? progress_new("copying", "objects", 0) : NULL;
        result =
            follow_job_run(&(struct follow_job){.command = "'larder offsite run'",
                                                .masters = copy.store.token.masters.data,
                                                .source = (char[]){OFFSITE_REMOTE},
                                                .target = copy.target.path.data,
                                                .target_id = copy.target.id,
                                                .stamp = options->stamp,
                                                .once = once,
                                                .allow_deletions = options->allow_deletions,
                                                .counts = &copy.counts,
                                                .list = &list,
                                                .target_seal = buf_text(&copy.target_seal),
                                                .may_begin = may_begin,
                                                .may_continue = may_continue,
                                                .before_copy = before_copy,
                                                .begin_comparison = begin_comparison,
                                                .end_comparison = end_comparison,
                                                .give_up = add_incomplete_night,
                                                .forget_errors = offsite_outcome_forget_messages,
                                                .end_round = end_and_record_round,
                                                .arg = &copy});
    }

    progress_free(copy.counts.progress);
    if (result != EXIT_OK) {
        name_misfits(&copy.counts.misfits);
        linker_explain_full_disk(&copy.linker, copy.counts.lacks_space);
    }

    list_free(&copy.keeper.list);
    buf_free(&copy.counts.misfits);
    buf_free(&copy.target_seal);
    json_free(copy.settings);
    offsite_target_free(&copy.target);
    offsite_store_close(&copy.store);
    offsite_config_free(&copy.config);
    return result;
}
