/*
 * Takes these steps in each comparison:
 *
 * 1. Load the list, and list the store and TARGET.
 * 2. Identify the files whose content the list does not tell. On a disk, also *scrub* the list's
 *    first files, which means to read them against the list. Scrub any suspect files too.
 * 3. Tell the copy which files are due, and announce each change before it is made.
 * 4. List both sides again, and identify the files that have changed.
 * 5. Save the list. The scrubbed entries move to its end, so that each file gets its turn.
 */
#include "tools/larder/offsite/list/keeper.h"

#include <sys/param.h>
#include <sys/stat.h>

#include "common/base/loop.h"
#include "common/base/table.h"
#include "common/base/text.h"
#include "tools/larder/api/object_list.h"
#include "tools/larder/follow/follow_source.h"
#include "tools/larder/offsite/list/findings.h"
#include "tools/larder/offsite/target_files.h"
#include "tools/larder/terminal/output.h"

enum {
    SCRUB_TURNS = 30,
    SCRUB_PAUSE_MS = 20 * 60 * 60 * 1000,
    BLOCK_BYTES = 4096, /* Reading a file costs this much more than its size. */
    NAMED_MAX = 100
};

/* --- Listing both sides --- */

static void note_object(struct copy_list *list, const struct buf *prefix,
                        const struct listed_object *object, bool is_first)
{
    const char *key = object->key.bytes + prefix->len;
    enum source_key kind = source_classify(prefix, key, object->size);
    if (kind == SOURCE_KEY_FOLDER || kind == SOURCE_KEY_OUTSIDE)
        return;

    struct list_content content = {.size = object->encrypted_size ? object->encrypted_size
                                                                  : object->size,
                                   .time_ms = object->time_ms};
    if (strlen(object->md5) != MD5_HEX || !hex_decode(content.md5, object->md5, MD5_SIZE))
        memset(content.md5, 0, MD5_SIZE);

    SCOPED_BUF name = BUF_INIT;
    rclone_spell(&name, key);
    list->lacks_memory |= !buf_ok(&name);
    struct list_entry *entry = list_add(list, buf_text(&name));
    if (!entry)
        return;

    if (is_first) {
        entry->source = content;
        entry->in_source = true;
        entry->is_impossible = kind == SOURCE_KEY_IMPOSSIBLE;
    } else {
        entry->is_stable = entry->in_source && entry->source.time_ms == content.time_ms &&
                           content_is_same(&entry->source, &content);
    }
}

/* Sets `source` in a comparison's first call, and `is_stable` in its second. */
static bool list_store(struct list_keeper *keeper, bool is_first)
{
    const struct buf prefix = {.data = (char[]){"/"}, .len = 1};
    struct object_list objects = {.client = keeper->client, .prefix = &prefix, .retry = true};
    struct listed_object object;
    enum status st;

    while (!(st = object_list_next(&objects, &object)))
        note_object(&keeper->list, &prefix, &object, is_first);
    object_list_free(&objects);
    return st == ST_NOT_FOUND && list_check_memory(&keeper->list);
}

/* Lists TARGET, and records what the ctime of each new file says, because linking changes it. */
static bool list_target(struct list_keeper *keeper)
{
    struct copy_list *list = &keeper->list;
    const char *directory = keeper->target->path.data;
    if (!list_find_files(list, keeper->target))
        return false;
    if (!offsite_path_is_local(directory))
        return true;

    SCOPED_BUF path = BUF_INIT;
    bool has_original_times = offsite_has_original_times(directory);
    for (size_t i = 0; i < list->count; i++) {
        struct list_entry *entry = &list->entries[i];
        const char *name = list_name(list, entry);
        struct stat file;
        bool may_be_new = entry->is_present && (!entry->stored || entry->is_changing);
        if (!may_be_new || stat(offsite_target_join(directory, name, &path), &file))
            continue;

        if (!entry->stored || file.st_nlink == 1)
            entry->stored = (uint64_t)file.st_ctime;
        bool is_new = entry->state == LIST_UNLISTED || entry->state == LIST_LACKING;
        if (is_new && has_original_times && offsite_ends_with_write(directory, name))
            entry->state = LIST_CUT_SHORT;
    }
    return true;
}

/* --- Identifying files --- */

static void note_difference(void *list, const char *name)
{
    struct list_entry *entry = list_find(list, name);
    if (entry)
        entry->seems_equal = false;
}

/* Collects the evidence for entry_identify(). `are_copied` says that rclone has just made every
 * file equal, which is believed unless it costs only a disk's time to find out. */
static bool examine_unknown(struct list_keeper *keeper, const struct rclone_remotes *remotes,
                            bool are_copied)
{
    struct copy_list *list = &keeper->list;
    bool is_on_disk = offsite_target_is_on_disk(keeper->target), asks_rclone = false;
    for (size_t i = 0; i < list->count; i++) {
        struct list_entry *entry = &list->entries[i];
        entry->is_wanted = (is_on_disk || !are_copied) && entry_needs_reading(entry, is_on_disk);

        bool is_open = entry_is_unknown(entry) && !entry->is_wanted && entry->in_source &&
                       entry->file_size == entry->source.size;
        entry->seems_equal = are_copied || is_open;
        asks_rclone |= is_open && !are_copied;
    }

    if (asks_rclone && !rclone_compare(remotes, false, note_difference, list))
        return false;
    if (asks_rclone && !is_on_disk && !rclone_compare(remotes, true, note_difference, list))
        return false;
    return list_read_wanted(list, keeper->target);
}

/* --- Scrubbing --- */

static uint64_t scrub_cost(const struct list_entry *entry)
{
    bool is_checkable = !entry_is_unknown(entry) && entry_may_be_intact(entry);
    return is_checkable ? entry->file_size + BLOCK_BYTES : 0;
}

static void scrub(struct list_entry *entry)
{
    entry->is_wanted = scrub_cost(entry) > 0;
}

/* Chooses the files that a check has found corrupt, and those to which others have written. */
static void choose_suspects(struct list_keeper *keeper)
{
    struct copy_list *list = &keeper->list;
    SCOPED_BUF findings = BUF_INIT;
    findings_load(keeper->target, &findings);
    keeper->has_findings = findings.len > 0;
    for (char *rest = findings.data, *name; (name = strsep(&rest, "\n"));) {
        struct list_entry *entry = list_find(list, name);
        if (entry)
            scrub(entry);
    }

    const char *directory = keeper->target->path.data;
    if (!offsite_has_original_times(directory))
        return;
    for (size_t i = 0; i < list->count; i++)
        if (offsite_ends_with_write(directory, list_name(list, &list->entries[i])))
            scrub(&list->entries[i]);
}

static void choose_scrubbed(struct list_keeper *keeper)
{
    struct copy_list *list = &keeper->list;
    uint64_t total = 0, chosen = 0;
    for (size_t i = 0; i < list->count; i++)
        total += scrub_cost(&list->entries[i]);

    while (chosen < total / SCRUB_TURNS) {
        struct list_entry *entry = &list->entries[keeper->scrubbed++];
        scrub(entry);
        chosen += scrub_cost(entry);
    }
    keeper->scrub_at_ms = loop_now_ms() + SCRUB_PAUSE_MS;
}

/* Marks and reports the files that have a wrong size, or that the scrub finds corrupt. */
static bool find_corrupt(struct list_keeper *keeper)
{
    struct copy_list *list = &keeper->list;
    choose_suspects(keeper);
    keeper->scrubbed = 0;
    if (offsite_target_is_on_disk(keeper->target) && loop_now_ms() >= keeper->scrub_at_ms)
        choose_scrubbed(keeper);
    if (!list_read_wanted(list, keeper->target))
        return false;

    size_t count = 0;
    for (size_t i = 0; i < list->count; i++) {
        struct list_entry *entry = &list->entries[i];
        bool is_examined = entry->is_wanted || !entry_may_be_intact(entry);
        if (entry->state != LIST_HELD || !is_examined || entry_judge(entry) < FILE_TRUNCATED)
            continue;

        entry->state = LIST_CORRUPT;
        if (count++ < NAMED_MAX)
            output_error("corrupt in the copy: /%s", list_name(list, entry));
    }

    if (count)
        output_error("TARGET has %zu corrupt file%s, so its disk may be failing. Objects that the "
                     "store still has are copied again, but earlier nights keep the corrupt files. "
                     "Run 'larder offsite check'",
                     count, count == 1 ? "" : "s");
    return true;
}

/* --- The comparison --- */

/* Returns a hash of all that the list says of a remote, except for its time. */
static uint64_t fingerprint_of(const struct copy_list *list)
{
    uint64_t hash = list->is_complete;
    for (size_t i = 0; i < list->count; i++) {
        const struct list_entry *entry = &list->entries[i];
        hash = hash_bytes(hash + entry->state, (const char *)&entry->listed, sizeof entry->listed);
    }
    return hash;
}

static bool begin(struct list_keeper *keeper, const struct rclone_remotes *remotes,
                  bool is_in_doubt)
{
    struct copy_list *list = &keeper->list;
    if (!list_load(list, keeper->target))
        return false;
    if (list->text == LIST_INVALID)
        output_error(OFFSITE_LIST " in TARGET is corrupt, so the copy makes a new list");
    keeper->fingerprint = fingerprint_of(list);

    if (!list_store(keeper, true) || !list_target(keeper))
        return false;
    if (!find_corrupt(keeper) || !examine_unknown(keeper, remotes, false))
        return false;

    SCOPED_BUF missing = BUF_INIT;
    for (size_t i = 0; i < list->count; i++) {
        struct list_entry *entry = &list->entries[i];
        entry_identify(entry);
        entry->was_known = entry->is_present && !entry_is_unknown(entry);

        /* Adopt an MD5 that was pending. Also adopt the times of a store that may have been
         * restored, or every object would be copied again. */
        bool is_equal =
            entry->is_present && content_has_md5(&entry->source) && !entry_differs(entry);
        if (is_equal && (is_in_doubt || !entry_is_due(entry)))
            entry->listed = entry->source;

        if ((entry->in_source || !is_in_doubt) && entry_judge(entry) == FILE_MISSING)
            buf_addf(&missing, "%s\n", list_name(list, entry));
    }

    /* The copy adds files without naming them first. */
    list->lacks_memory |= !buf_ok(&missing);
    return list_check_memory(list) && list_announce(list, keeper->target, &missing);
}

bool keeper_begin(struct list_keeper *keeper, const struct rclone_remotes *remotes,
                  bool is_in_doubt)
{
    keeper->began_ms = loop_wall_ms();
    keeper->is_saved = false;
    if (begin(keeper, remotes, is_in_doubt))
        return true;

    list_free(&keeper->list);
    return false;
}

/* Settles each entry, and returns how many objects are not in TARGET although rclone succeeded. */
static size_t settle(struct list_keeper *keeper, bool has_succeeded)
{
    struct copy_list *list = &keeper->list;
    size_t overlooked = 0;
    list->is_complete = has_succeeded;
    list->time_ms = keeper->began_ms;

    for (size_t i = 0; i < list->count; i++) {
        struct list_entry *entry = &list->entries[i];
        entry->seems_equal &= entry->is_stable;
        entry_identify(entry);
        entry_settle(entry, has_succeeded);

        bool is_copied = entry->state == LIST_HELD && !entry_differs(entry);
        if (!entry->is_stable || is_copied)
            continue;
        list->is_complete = false;
        if (!has_succeeded || entry->is_impossible)
            continue;
        if (overlooked++ < NAMED_MAX)
            output_error("/%s is missing or differs in TARGET, although rclone reported no error",
                         list_name(list, entry));
    }
    return overlooked;
}

bool keeper_end(struct list_keeper *keeper, const struct rclone_remotes *remotes,
                bool has_succeeded)
{
    const struct offsite_target *target = keeper->target;
    if (!list_target(keeper) || !examine_unknown(keeper, remotes, has_succeeded))
        return false;
    if (!list_store(keeper, false) || !offsite_target_check_same(target))
        return false;

    size_t overlooked = settle(keeper, has_succeeded);

    /* Spare a remote the same list after each retry, because it may keep every version. */
    bool is_unchanged =
        !keeper->list.has_changes && keeper->fingerprint == fingerprint_of(&keeper->list);
    if (!has_succeeded && is_unchanged && !offsite_target_is_on_disk(target))
        return true;

    bool is_atomic = !offsite_target_is_on_disk(target) && !remotes->staging.len;
    keeper->is_saved = list_save(&keeper->list, keeper->scrubbed, target, is_atomic);
    if (!keeper->is_saved)
        list_free(&keeper->list); /* TARGET may have either list, so every change is announced. */
    else if (keeper->has_findings)
        findings_forget(target);
    return keeper->is_saved && !overlooked;
}

bool keeper_list_as_found(struct list_keeper *keeper)
{
    struct copy_list *list = &keeper->list;
    if (!list_target(keeper))
        return false;

    for (size_t i = 0; i < list->count; i++) {
        entry_settle(&list->entries[i], false);
        list->time_ms = MAX(list->time_ms, list->entries[i].stored * 1000);
    }
    if (!list->time_ms || list->has_changes || list->time_ms > loop_wall_ms())
        list->time_ms = loop_wall_ms();
    list->is_complete &= !list->has_changes;
    return list_save(list, 0, keeper->target, false);
}

/* --- What the copy asks --- */

static void name_differences(void *arg, bool all_due, rclone_listed *each, void *each_arg)
{
    const struct copy_list *list = &((const struct list_keeper *)arg)->list;
    for (size_t i = 0; i < list->count; i++) {
        const struct list_entry *entry = &list->entries[i];
        if (all_due ? entry_is_due(entry) : entry_differs(entry))
            each(each_arg, list_name(list, entry));
    }
}

static time_t stored_at(void *arg, const char *name)
{
    const struct list_entry *entry = list_find(&((const struct list_keeper *)arg)->list, name);
    return entry ? (time_t)entry->stored : 0;
}

static bool announce(void *arg, const struct buf *names)
{
    struct list_keeper *keeper = arg;
    return list_announce(&keeper->list, keeper->target, names);
}

struct rclone_target_list keeper_interface(struct list_keeper *keeper)
{
    return (struct rclone_target_list){.name_differences = name_differences,
                                       .stored_at = stored_at,
                                       .announce = announce,
                                       .arg = keeper,
                                       .is_on_disk = offsite_target_is_on_disk(keeper->target)};
}
