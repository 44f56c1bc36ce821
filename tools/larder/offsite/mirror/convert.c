/*
 * Takes these steps, each of which is durable before the next begins:
 *
 * 1. Finish the renames that the old job has left in its staging folder.
 * 2. Save the first night, unless TARGET has a valid night already.
 * 3. Delete the old job's own files.
 * 4. Clear `is_mirror` in the marker.
 *
 * No object's file changes, so readers find the same state before and after each step.
 */
#include "tools/larder/offsite/mirror/convert.h"

#include <fcntl.h>
#include <stdcountof.h>

#include "common/base/json.h"
#include "tools/larder/follow/follow_history.h"
#include "tools/larder/offsite/mirror/mirror.h"
#include "tools/larder/terminal/output.h"

static bool settle_staging(const struct offsite_target *target)
{
    struct rclone_remotes remotes = {.target = target->path.data};
    offsite_target_join(target->path.data, RCLONE_STAGING, &remotes.staging);
    bool is_settled = rclone_check_version(&remotes) && rclone_settle(&remotes);
    buf_free(&remotes.staging);

    if (!is_settled)
        output_error("cannot convert the copy, because rclone cannot empty " RCLONE_STAGING
                     " in TARGET. Check that TARGET is writable");
    return is_settled;
}

/* --- The lineage --- */

/* Parses a text in the form of follow's history file. Returns NULL unless it shows that TARGET has
 * nothing that the store has lost. */
static struct json *parse_unbroken(const struct buf *text)
{
    struct json *history = json_parse(buf_text(text), text->len, NULL);
    if (!strcmp(string_member(history, "history"), "unbroken") &&
        !json_bool(json_member(history, "withholding"), false) &&
        json_count(json_member(history, "lineage")))
        return history;

    json_free(history);
    return NULL;
}

/* Reads the history file of the old job. Since release 1.7.0, its name ends with the disk's ID. */
static struct json *read_history_file(const struct offsite_target *target)
{
    SCOPED_BUF path = {}, disk_path = {}, text = {}, boot = {};
    const struct buf whole_store = {.data = (char[]){"/"}, .len = 1};
    if (!follow_history_path(&path, &whole_store, target->path.data))
        return NULL;

    buf_addf(&disk_path, "%s-%s", path.data, target->id);
    enum status st = durable_read(AT_FDCWD, buf_text(&disk_path), &text);
    if (st == ST_NOT_FOUND)
        st = durable_read(AT_FDCWD, path.data, &text);
    struct json *history = st ? NULL : parse_unbroken(&text);

    /* After a reboot, this machine may have returned from a snapshot that is older than TARGET. */
    follow_history_boot_id(&boot);
    if (boot.len && !strcmp(string_member(history, "boot"), boot.data))
        return history;
    json_free(history);
    return NULL;
}

/* The *seal* is the history file as the last single copy left it, and is empty while the mirror
 * changes. Without a history, the next night holds this one if any object differs. */
static struct json *find_history(struct copy *copy, const struct offsite_target *target)
{
    SCOPED_BUF seal = {};
    if (!mirror_read_text(copy->medium, MIRROR_SEAL, &seal) && seal.len)
        return parse_unbroken(&seal);
    return read_history_file(target);
}

/* --- The night --- */

static bool add_night(struct copy *copy, struct mirror *mirror, struct list_writer *writer)
{
    SCOPED_JSON *buckets = NULL;
    enum list_verdict verdict = mirror_read_settings(copy->medium, &buckets);
    if (verdict == LIST_HAS_FAILED || !mirror_open(mirror))
        return false;
    if (verdict == LIST_IS_CORRUPT)
        output_note(MIRROR_SETTINGS " in TARGET is corrupt, so the first night lacks settings.");
    if (mirror->list.text == OLD_LIST_INVALID)
        output_note(MIRROR_LIST " in TARGET is corrupt, so all files are read.");
    if (!mirror_describe(mirror, writer))
        return false;

    struct night_summary summary = mirror->summary;
    summary.number = copy_next_number(copy);
    summary.added = summary.objects;

    SCOPED_JSON *history = find_history(copy, mirror->target);
    const struct list_head head = {.lineage = json_member(history, "lineage"),
                                   .buckets = buckets,
                                   .nights = &summary,
                                   .night_count = 1};
    bool was_incomplete = mirror->list.text == OLD_LIST_VALID && !mirror->list.is_complete;
    bool is_complete = !summary.lacking && !was_incomplete && verdict == LIST_IS_VALID;
    return copy_add_list(copy, is_complete ? LIST_NIGHT : LIST_INCOMPLETE_NIGHT, writer, &head);
}

static bool save_first_night(struct copy *copy, const struct offsite_target *target)
{
    struct list_head saved = {};
    bool is_known = copy_read_last_head(copy, NULL, &saved), is_saved = saved.format != 0;
    head_free(&saved);
    if (!is_known || is_saved)
        return is_known;

    say("Converting the copy of an earlier release. Its files stay where they are.\n");
    if (!settle_staging(target))
        return false;

    struct mirror mirror = {.target = target,
                            .medium = copy->medium,
                            .purpose = MIRROR_TO_CONVERT,
                            .copy_of = "",
                            .path = ""};
    struct list_writer writer = {};
    is_saved = add_night(copy, &mirror, &writer);
    list_writer_free(&writer);
    mirror_close(&mirror);
    return is_saved;
}

/* --- The old job's files --- */

static bool delete_old_files(struct copy *copy)
{
    static const char *const files[] = {MIRROR_LIST,     MIRROR_NEXT_LIST,
                                        MIRROR_SETTINGS, MIRROR_NEXT_SETTINGS,
                                        MIRROR_SEAL,     MIRROR_SEAL ".next"};
    SCOPED_BUF names = {};
    for (size_t i = 0; i < countof(files); i++)
        medium_add_name(&names, files[i], 0);
    if (!medium_list(copy->medium, MIRROR_CHANGES, medium_add_name, &names))
        return false;
    return copy_delete(copy, &names) && medium_flush(copy->medium);
}

bool mirror_convert(struct copy *copy, struct offsite_target *target)
{
    if (!save_first_night(copy, target) || !delete_old_files(copy))
        return false;

    /* The new marker must not take TARGET back from a job that was set up meanwhile. */
    if (!copy_check_writable(copy))
        return false;

    char store[sizeof target->store];
    memcpy(store, target->store, sizeof store);
    target->is_mirror = false;
    if (offsite_target_mark(target, store, target->needs_keys))
        return true;

    target->is_mirror = true;
    return false;
}
