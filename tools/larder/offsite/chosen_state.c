/* Finds a state in TARGET's lists, in a mirror, in its old nights, or in the versions of S3. */
#include "tools/larder/offsite/chosen_state.h"

#include "common/base/json.h"
#include "common/base/loop.h"
#include "tools/larder/offsite/chosen_time.h"
#include "tools/larder/offsite/medium/scratch.h"
#include "tools/larder/offsite/mirror/earlier.h"
#include "tools/larder/offsite/mirror/mirror.h"
#include "tools/larder/offsite/mirror/old_nights.h"
#include "tools/larder/terminal/output.h"

bool chosen_state_parse_at(struct chosen_state *chosen, const char *text)
{
    if (!text)
        return true;

    const char *why = chosen_time_parse(text, loop_wall_ms(), &chosen->at_ms, &chosen->until_ms);
    if (why)
        output_error("--at: '%s' %s", text, why);
    return !why;
}

/* --- TARGET --- */

/* Keeps the shortest path. */
static void note_marker(void *arg, const char *line)
{
    struct buf *folder = arg;
    const char *end = strstr(line, "/" OFFSITE_MARKER);
    if (!end || (folder->len && folder->len <= (size_t)(end - line)))
        return;

    buf_clear(folder);
    buf_add(folder, line, (size_t)(end - line));
}

/* Refuses a TARGET that has a copy in one of its folders, which would pass for a bucket. */
static bool check_not_parent(const struct offsite_target *target)
{
    SCOPED_BUF line = {}, folder = {}, path = {};
    struct rclone_run run = {.output = &line, .on_line = note_marker, .arg = &folder, .noise = ""};
    (void)rclone_run(&run, RCLONE_WORDS("lsf", "--recursive", "--files-only", "--max-depth=5",
                                        ("--include=**/" OFFSITE_MARKER), "--", target->path.data));

    if (folder.len)
        output_error("TARGET is not a copy, but it contains one. Name %s instead",
                     offsite_target_join(target->path.data, folder.data, &path));
    return !folder.len;
}

static bool check_target(const struct chosen_state *chosen)
{
    const struct offsite_target *target = &chosen->target;
    if (*chosen->copy_of && *target->store) {
        output_error("TARGET holds a whole store, so leave out --copy-of");
        return false;
    }

    /* A bucket that seems empty may still have old versions. */
    bool is_on_disk = offsite_target_is_on_disk(target);
    if (!*target->store && !target->entries.len && (is_on_disk || !chosen->at_ms)) {
        output_error("there is no copy in %s. Check %s", buf_text(&target->path),
                     is_on_disk ? "that path, and that its disk is mounted" : "that path");
        return false;
    }
    return true;
}

/* --- A mirror --- */

static bool open_settings(const struct chosen_state *chosen, struct json **buckets)
{
    if (chosen->without_settings)
        return true;

    enum list_verdict verdict = mirror_read_settings(chosen->copy.medium, buckets);
    if (verdict == LIST_IS_CORRUPT && chosen->is_for_check)
        output_error(MIRROR_SETTINGS " in TARGET is corrupt");
    else if (verdict == LIST_IS_CORRUPT)
        output_error("cannot restore the buckets' settings, because " MIRROR_SETTINGS " in TARGET "
                     "is corrupt. Choose an earlier state with --at, or create the buckets and "
                     "their policies yourself, and add --without-settings");
    return verdict == LIST_IS_VALID || (verdict == LIST_IS_CORRUPT && chosen->is_for_check);
}

static bool accept_old_list(const struct chosen_state *chosen, const struct old_list *list)
{
    if (list->text == OLD_LIST_VALID) {
        say("Reading the copy of an earlier release, whose list is from %s.\n",
            night_of(list->time_ms, true).name);
        if (!list->is_complete)
            say("The copy was not known to be complete then, or has changed since, so some objects "
                "may be outdated.\n");
        return true;
    }

    bool is_corrupt = list->text == OLD_LIST_INVALID;
    if (chosen->is_for_check) {
        output_error(
            "cannot check the copy, because %s. %s",
            is_corrupt ? MIRROR_LIST " in TARGET is corrupt" : "it has no list",
            *chosen->target.store
                ? "'larder offsite run --once' makes a new list"
                : "Check that TARGET is right, and that 'larder offsite setup' has made it");
        return false;
    }
    if (is_corrupt && !chosen->salvages) {
        output_error("cannot check the copy, because " MIRROR_LIST " in TARGET is corrupt. Choose "
                     "an earlier state with --at, or restore unchecked files with --salvage");
        return false;
    }

    say("The copy has no list, so the restore cannot check it for missing or corrupt files.\n");
    return true;
}

static bool describe_mirror(const struct chosen_state *chosen, struct list_writer *writer)
{
    struct mirror mirror = {.target = &chosen->target,
                            .medium = chosen->copy.medium,
                            .purpose = chosen->is_for_check ? MIRROR_TO_CHECK : MIRROR_TO_RESTORE,
                            .copy_of = chosen->copy_of,
                            .path = chosen->path};
    bool good = mirror_open(&mirror) && accept_old_list(chosen, &mirror.list) &&
                mirror_describe(&mirror, writer);
    mirror_close(&mirror);
    return good;
}

static bool open_mirror(struct chosen_state *chosen)
{
    chosen->is_mirror = true;
    if (!*chosen->target.store && !*chosen->copy_of) {
        if (!chosen->salvages && !check_not_parent(&chosen->target))
            return false;
        say("TARGET lacks " OFFSITE_MARKER ". Unless the copy was set up by hand, TARGET is wrong: "
            "it may be the remote beneath a 'crypt' remote.\n");
    }

    SCOPED_JSON *buckets = NULL;
    struct list_writer writer = {};
    bool good = open_settings(chosen, &buckets);
    if (good && !chosen->settings_only)
        good = describe_mirror(chosen, &writer);

    FILE *night = good ? list_finish(&writer, &(struct list_head){.buckets = buckets}) : NULL;
    good = night && state_open_file(&chosen->state, night);
    scratch_close(night);
    list_writer_free(&writer);
    return good;
}

/* --- Lists --- */

/* Opens the state after a list. Its `last` stays zeroed if no list up to that one is valid. */
static bool open_lists(struct chosen_state *chosen, uint32_t number)
{
    const struct state *state = &chosen->state;
    if (!state_open(&chosen->state, &chosen->copy, number))
        return false;

    if (state->last.number)
        say("Reading the copy as it was at %s.\n", night_of(state->last.time_ms, true).name);
    return true;
}

static bool fail_for_lists(const struct chosen_state *chosen)
{
    if (!chosen->copy.catalog.count)
        output_error("the copy has no list yet, because the job has not finished any objects. Run "
                     "'larder offsite run --once'");
    else
        output_error("cannot read the copy, because its lists%s are corrupt. Try another disk. "
                     "TARGET's " OFFSITE_README " shows how to get files back by hand",
                     chosen->at_ms ? " up to that time" : "");
    return false;
}

static bool open_latest(struct chosen_state *chosen)
{
    if (!open_lists(chosen, CATALOG_LATEST))
        return false;
    if (chosen->state.last.number)
        return true;

    /* An interrupted conversion may have left an unfinished list. */
    const struct offsite_target *target = &chosen->target;
    if (!target->is_mirror && (*target->store || chosen->copy.catalog.count))
        return fail_for_lists(chosen);
    state_close(&chosen->state);
    return open_mirror(chosen);
}

/* --- Earlier states --- */

static bool fail_for_time(uint64_t oldest_ms)
{
    if (oldest_ms)
        output_error("cannot use --at, because TARGET has no state that old. For its oldest, use "
                     "--at %s",
                     night_of(oldest_ms, true).name);
    else
        output_error("cannot use --at, because TARGET keeps neither nights nor old versions of "
                     "that time. For the latest copy, leave out --at");
    return false;
}

static bool open_old_night(struct chosen_state *chosen, const char *typed,
                           const struct night *night)
{
    if (!chosen_state_read_last_head(chosen))
        return false;

    copy_close(&chosen->copy);
    if (!earlier_open_night(&chosen->target, typed, night) ||
        !copy_open(&chosen->copy, &chosen->target))
        return false;
    return open_mirror(chosen);
}

/* Returns whether TARGET, which has no lists in these versions, was a mirror then. */
static bool was_mirror(const struct chosen_state *chosen)
{
    SCOPED_BUF text = {};
    if (!*chosen->target.store)
        return chosen->target.entries.len > 0;
    if (mirror_read_text(chosen->copy.medium, OFFSITE_MARKER, &text))
        return false;

    SCOPED_JSON *marker = json_parse(buf_text(&text), text.len, NULL);
    return *string_member(marker, "store") || json_bool(json_member(marker, "mirror"), false);
}

static bool open_versions(struct chosen_state *chosen, const char *typed, uint64_t oldest_ms)
{
    if (!chosen_state_read_last_head(chosen))
        return false;

    /* rclone cannot delete the mark once it reads old versions, which no pruning affects. */
    reader_mark_remove(&chosen->mark);
    copy_close(&chosen->copy);
    if (!earlier_open_versions(&chosen->target, typed, chosen->at_ms) ||
        !copy_open(&chosen->copy, &chosen->target))
        return false;
    medium_avoid_lookups(chosen->copy.medium);

    if (chosen->copy.catalog.count)
        return open_latest(chosen);
    return was_mirror(chosen) ? open_mirror(chosen) : fail_for_time(oldest_ms);
}

static bool open_earlier(struct chosen_state *chosen, const char *typed, const struct nights *old)
{
    const struct catalog *catalog = &chosen->copy.catalog;
    uint64_t later_ms = chosen_time_later_night(catalog, old, chosen->at_ms, chosen->until_ms);
    if (later_ms)
        say("--at means the start of that day or minute. For the night within it, use --at %s.\n",
            night_of(later_ms, true).name);

    const struct chosen_time time = chosen_time_select(catalog, old, chosen->at_ms);
    if (time.old_night)
        return open_old_night(chosen, typed, time.old_night);
    if (time.list && !open_lists(chosen, time.list->number))
        return false;
    if (time.list)
        return chosen->state.last.number ? true : fail_for_lists(chosen);

    uint64_t oldest_ms = chosen_time_oldest(catalog, old);
    if (earlier_has_versions(&chosen->target))
        return open_versions(chosen, typed, oldest_ms);
    if (!*chosen->target.store && !*chosen->copy_of && !check_not_parent(&chosen->target))
        return false;
    return fail_for_time(oldest_ms);
}

bool chosen_state_open(struct chosen_state *chosen, const char *typed)
{
    chosen->copy_of = chosen->copy_of ? chosen->copy_of : "";
    chosen->path = chosen->path ? chosen->path : "";
    if (!offsite_target_open(&chosen->target, typed) || !check_target(chosen))
        return false;

    if (*chosen->target.store && !chosen->target.is_mirror && !chosen->is_dry_run)
        reader_mark_add(&chosen->mark, &chosen->target);
    if (!copy_open(&chosen->copy, &chosen->target))
        return false;
    memcpy(chosen->copied, chosen->target.store, sizeof chosen->copied);

    struct nights old = {};
    bool is_open = chosen->at_ms
                       ? nights_list(&chosen->target, &old) && open_earlier(chosen, typed, &old)
                       : open_latest(chosen);
    nights_free(&old);
    return is_open && copy_list_files(&chosen->copy);
}

bool chosen_state_read_last_head(struct chosen_state *chosen)
{
    if (!chosen->has_last_head)
        chosen->has_last_head =
            copy_read_last_head(&chosen->copy, chosen->present, &chosen->last_head);
    return chosen->has_last_head;
}

void chosen_state_close(struct chosen_state *chosen)
{
    reader_mark_remove(&chosen->mark);
    head_free(&chosen->last_head);
    state_close(&chosen->state);
    copy_close(&chosen->copy);
    offsite_target_free(&chosen->target);
}
