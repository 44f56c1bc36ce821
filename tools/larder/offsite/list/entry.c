/* Decides what a file of the copy holds, whether it is intact, and whether it must be replaced. */
#include "tools/larder/offsite/list/entry.h"

#include <string.h>

bool content_has_md5(const struct list_content *content)
{
    static const unsigned char none[MD5_SIZE];
    return memcmp(content->md5, none, MD5_SIZE) != 0;
}

bool content_is_same(const struct list_content *a, const struct list_content *b)
{
    if (a->size != b->size)
        return false;
    if (content_has_md5(a) && content_has_md5(b))
        return memcmp(a->md5, b->md5, MD5_SIZE) == 0;
    return a->time_ms == b->time_ms;
}

static bool lists_file(const struct list_entry *entry)
{
    return entry->state != LIST_UNLISTED && entry->state != LIST_LACKING;
}

bool entry_may_be_intact(const struct list_entry *entry)
{
    return entry->is_present && entry->file_size == entry->listed.size &&
           content_has_md5(&entry->listed);
}

enum file_verdict entry_judge(const struct list_entry *entry)
{
    bool must_exist = lists_file(entry) && !entry->is_changing;
    if (!entry->is_present && entry->state == LIST_LACKING)
        return FILE_NOT_COPIED;
    if (!entry->is_present)
        return must_exist ? FILE_MISSING : FILE_IRRELEVANT;
    if (entry->has_listed_md5)
        return FILE_INTACT;
    if (!must_exist)
        return FILE_UNCHECKED;

    if (entry->state == LIST_CUT_SHORT || entry->file_size < entry->listed.size)
        return FILE_TRUNCATED;
    if (entry->file_size > entry->listed.size)
        return FILE_CHANGED;
    if (entry->state == LIST_UNCHECKED || !content_has_md5(&entry->listed))
        return FILE_UNCHECKED;
    return entry->was_read ? FILE_CHANGED : FILE_UNREADABLE;
}

/* --- Comparisons --- */

bool entry_is_unknown(const struct list_entry *entry)
{
    return entry->is_present && (entry->state != LIST_HELD || entry->is_changing);
}

static bool has_source_size(const struct list_entry *entry)
{
    return entry->in_source && entry->file_size == entry->source.size;
}

bool entry_needs_reading(const struct list_entry *entry, bool is_on_disk)
{
    bool has_earlier_size = lists_file(entry) && entry->file_size == entry->listed.size;
    if (!entry_is_unknown(entry) || (!is_on_disk && !has_earlier_size))
        return false;
    return entry_may_be_intact(entry) ||
           (has_source_size(entry) && content_has_md5(&entry->source));
}

void entry_identify(struct list_entry *entry)
{
    bool is_refuted = entry->is_wanted && content_has_md5(&entry->source);
    bool is_source =
        entry->has_source_md5 || (entry->seems_equal && has_source_size(entry) && !is_refuted);
    if (!entry_is_unknown(entry) || (!entry->has_listed_md5 && !is_source))
        return;

    /* If both match, only the metadata has changed, and that change may have failed. */
    if (is_source && (!entry->has_listed_md5 || entry->seems_equal))
        entry->listed = entry->source;
    entry->state = LIST_HELD;
    entry->is_changing = false;
}

bool entry_differs(const struct list_entry *entry)
{
    if (!entry->is_present || !entry->in_source)
        return false;

    bool is_described = !entry_is_unknown(entry) || entry->state == LIST_CORRUPT;
    return !is_described || !content_is_same(&entry->listed, &entry->source);
}

bool entry_is_due(const struct list_entry *entry)
{
    if (!entry->is_present || !entry->in_source)
        return false;
    return entry_differs(entry) || entry->state == LIST_CORRUPT ||
           entry->listed.time_ms != entry->source.time_ms;
}

static void settle_absent(struct list_entry *entry, bool has_succeeded)
{
    bool is_lost = entry_judge(entry) == FILE_MISSING || entry->state == LIST_LACKING;
    entry->stored = 0;
    if (entry->in_source && (entry->is_stable || !has_succeeded)) {
        entry->state = LIST_LACKING;
        entry->listed = entry->source;
    } else if (has_succeeded || !is_lost) {
        entry->state = LIST_UNLISTED;
    }
}

static void settle_unknown(struct list_entry *entry)
{
    /* If the object has not changed, a replaced file would have been identified. */
    bool has_neither_md5 =
        entry->was_read && content_has_md5(&entry->listed) && content_has_md5(&entry->source);
    if (entry->was_known && entry->is_stable && has_neither_md5)
        entry->state = LIST_CORRUPT;

    bool is_faulty = entry->state == LIST_CORRUPT || entry->state == LIST_CUT_SHORT;
    if (is_faulty && (!entry->is_changing || entry->is_stable))
        return;

    if (!lists_file(entry) || entry->file_size != entry->listed.size)
        entry->listed = (struct list_content){.size = entry->file_size};
    entry->state = LIST_UNCHECKED;
}

void entry_settle(struct list_entry *entry, bool has_succeeded)
{
    if (!entry->is_present)
        settle_absent(entry, has_succeeded);
    else if (entry_is_unknown(entry))
        settle_unknown(entry);
    entry->is_changing = false;
}
