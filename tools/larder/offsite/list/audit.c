/* Judges the selected entries of the list, and prints each fault. */
#include "tools/larder/offsite/list/audit.h"

#include "common/base/text.h"
#include "tools/larder/offsite/nights/night_rules.h"
#include "tools/larder/offsite/schedule.h"
#include "tools/larder/offsite/target_files.h"
#include "tools/larder/terminal/output.h"

enum { UNCHECKED_NAMED_MAX = 20 }; /* A busy continuous copy has thousands. */

static const char *const faults[] = {
    [FILE_NOT_COPIED] = "never copied",         [FILE_MISSING] = "missing in the copy",
    [FILE_TRUNCATED] = "truncated in the copy", [FILE_UNFINISHED] = "incomplete in the copy",
    [FILE_CHANGED] = "changed in the copy",     [FILE_UNREADABLE] = "unreadable in the copy"};

bool copy_audit_open(struct copy_audit *audit)
{
    const struct copy_list *list = &audit->list;
    if (!list_load(&audit->list, audit->target))
        return false;
    if (list->text != LIST_VALID)
        return true;

    const struct night time = night_of(list->time_ms, true);
    say("The copy's list is from %s%s.\n", time.name,
        list->has_changes ? ", and the job has changed files since" : "");
    if (!list->is_complete)
        say("The copy was not known to be complete then, so some objects may be outdated.\n");
    return true;
}

static bool is_selected(const struct copy_audit *audit, const struct list_entry *entry)
{
    const char *rest = text_after_prefix(list_name(&audit->list, entry), audit->path);
    return rest && (!*audit->path || !*rest || *rest == '/' || rest[-1] == '/');
}

/* Returns whether the job has left the file alone, given its entry in a later list, or NULL. */
static bool is_untouched(const struct list_entry *entry, const struct list_entry *later)
{
    return later && !later->is_changing && later->listed.time_ms == entry->listed.time_ms &&
           (later->state == entry->state || later->state != LIST_UNCHECKED) &&
           content_is_same(&later->listed, &entry->listed);
}

/* Returns whether a file has a write as its last change, although no job is writing it now. */
static bool is_unfinished(const struct copy_audit *audit, const char *name)
{
    const char *directory = audit->target->path.data;
    return offsite_has_original_times(directory) && offsite_ends_with_write(directory, name) &&
           !offsite_is_running();
}

/* Judges either the files that are present, or the others. The job may be running, so a fault
 * counts only if TARGET's list still says the same afterwards. */
static bool judge(struct copy_audit *audit, bool are_present)
{
    struct copy_list later = {0};
    bool is_reloaded = false, good = true;
    for (size_t i = 0; good && i < audit->list.count; i++) {
        struct list_entry *entry = &audit->list.entries[i];
        const char *name = list_name(&audit->list, entry);
        if (entry->is_present != are_present || !is_selected(audit, entry))
            continue;

        if (entry_judge(entry) >= FILE_MISSING && !is_reloaded) {
            good = list_load(&later, audit->target);
            is_reloaded = true;
        }
        if (later.text == LIST_VALID && !is_untouched(entry, list_find(&later, name)))
            entry->is_changing = true;

        entry->verdict = entry_judge(entry);
        if (entry->verdict == FILE_UNCHECKED && is_unfinished(audit, name))
            entry->verdict = FILE_UNFINISHED;

        audit->intact += entry->verdict == FILE_INTACT;
        audit->unchecked += entry->verdict == FILE_UNCHECKED;
        if (good && entry->verdict >= FILE_NOT_COPIED) {
            say("%s: /%s\n", faults[entry->verdict], name);
            audit->corrupt += are_present;
            audit->absent += !are_present;
        }
    }

    list_free(&later);
    return good;
}

bool copy_audit_find_absent(struct copy_audit *audit)
{
    if (!list_check_memory(&audit->list))
        return false;

    uint64_t newer = 0;
    for (size_t i = 0; i < audit->list.count; i++) {
        const struct list_entry *entry = &audit->list.entries[i];
        newer += entry->is_present && (entry->is_changing || entry->state == LIST_UNLISTED);
    }
    if (newer && offsite_target_is_on_disk(audit->target))
        progress_print("The list may not cover # newer file~. If the disk was pulled or lost power "
                       "during a copy, such a file can be incomplete, so choose a night with --at.",
                       &newer);
    return judge(audit, false);
}

bool copy_audit_read(struct copy_audit *audit)
{
    for (size_t i = 0; i < audit->list.count; i++) {
        struct list_entry *entry = &audit->list.entries[i];
        entry->is_wanted = is_selected(audit, entry) && entry_may_be_intact(entry);
    }

    if (!list_read_wanted(&audit->list, audit->target))
        return false;
    return judge(audit, true);
}

static void name_unchecked(const struct copy_audit *audit)
{
    const struct copy_list *list = &audit->list;
    for (size_t i = 0; i < list->count; i++)
        if (list->entries[i].verdict == FILE_UNCHECKED)
            say("unchecked: /%s\n", list_name(list, &list->entries[i]));
}

void copy_audit_summarize(const struct copy_audit *audit)
{
    if (audit->unchecked <= UNCHECKED_NAMED_MAX)
        name_unchecked(audit);
    if (audit->unchecked)
        progress_print("Left # file~ unchecked, for which the list has no current checksum.",
                       &audit->unchecked);
    if (audit->absent)
        progress_print("The copy lacks # object~, named above.", &audit->absent);
    if (audit->corrupt)
        progress_print("The copy has # corrupt or unreadable file~, named above.", &audit->corrupt);
}
