/* Compares a key's lines with the store's versions. A restore changes version IDs, so versions are
 * recognized by their content and their order. */
#include "tools/larder/offsite/restore/key_plan.h"

#include <stdlib.h>

#include "common/format/objects/acl.h"
#include "common/format/objects/properties.h"
#include "common/format/objects/stored_headers.h"

bool key_plan_lacks_headers(const struct line *line)
{
    enum version_headers state = line->version.state;
    return !line->version.marker && state != HEADERS_COMPLETE && state != HEADERS_UNKNOWN;
}

struct content {
    uint64_t size;
    const char *md5;
};

/* Returns the content of the store's version in the form that the line has. A bucket with default
 * encryption encrypts a plain object when that is restored. */
static struct content content_for(const struct line *line, const struct stored_version *stored)
{
    if (stored->has_store_key && !line->version.encrypted_size)
        return (struct content){stored->plain_size, stored->plain_md5};
    return (struct content){stored->size, stored->md5};
}

/* --- A closed bucket --- */

bool key_plan_needs_closed_bucket(const struct key_lines *saved)
{
    SCOPED_BUF headers = {};
    if (saved->count > 1 || !version_entry_headers(&saved->lines->version, &headers))
        return true;

    struct acl acl;
    acl.text = stored_headers_find(buf_text(&headers), PROPERTY_ACL, &acl.len);
    if (acl.text && acl_is_valid(acl) && !acl_is_private(acl))
        return true;

    struct object_lock lock;
    return object_lock_read(&lock, buf_text(&headers)) &&
           (lock.retention.mode || lock.hold == LEGAL_HOLD_ON);
}

/* Returns whether a restore of the line could have stored this version. */
static bool comes_from(const struct key_facts *facts, const struct stored_version *stored,
                       const struct line *line)
{
    if (stored->marker || line->version.marker)
        return stored->marker == line->version.marker;
    if (line->lacks || (key_plan_lacks_headers(line) && !facts->salvages))
        return false;

    const struct content content = content_for(line, stored);
    return content.size == line_stored_size(&line->version) &&
           (!*content.md5 || !strcmp(content.md5, line->version.md5));
}

/*
 * Finds how far an earlier restore has come. It went from the oldest line to the newest, and
 * skipped those whose files were corrupt. A delete marker without a line is one that it has added
 * in place of such a file. Returns false if the store has an object that no such restore explains.
 */
static bool find_progress(const struct key_facts *facts, struct key_plan *plan)
{
    for (size_t i = facts->stored_count; i > 0; i--) {
        const struct stored_version *stored = &facts->stored[i - 1];
        uint32_t end = plan->pending;
        while (end && !comes_from(facts, stored, &facts->saved->lines[end - 1]))
            end--;

        plan->has_gap |= end && end < plan->pending;
        if (end)
            plan->pending = end - 1;
        else if (!stored->marker)
            return false;
        plan->continues_object = !stored->marker;
    }

    plan->verdict = plan->pending ? KEY_ABSENT : KEY_ARRIVED;
    return true;
}

/* --- The current object --- */

bool key_plan_seems_truncated(const struct line *line, const struct stored_version *stored)
{
    return line->unchecked && line_stored_size(&line->version) < content_for(line, stored).size &&
           line->version.time_ms / 1000 == stored->time_ms / 1000;
}

static enum key_verdict compare_current(const struct key_facts *facts)
{
    const struct line *line = key_lines_current(facts->saved);
    const struct stored_version *stored = facts->stored;
    if (!line)
        return KEY_SKIPPED;
    if (!facts->stored_count || stored->marker)
        return KEY_ABSENT;

    if (key_plan_seems_truncated(line, stored) && !facts->salvages)
        return KEY_TRUNCATED;

    const struct content content = content_for(line, stored);
    if (content.size != line_stored_size(&line->version))
        return KEY_DIFFERS;
    if (!*content.md5 || !*line->version.md5)
        return KEY_UNCOMPARED;
    return strcmp(content.md5, line->version.md5) ? KEY_DIFFERS : KEY_SAME;
}

struct key_plan key_plan_make(const struct key_facts *facts)
{
    struct key_plan plan = {};
    if (facts->mode == MODE_HISTORY)
        plan.pending = (uint32_t)facts->saved->count;
    else if (facts->mode == MODE_CLOSED)
        plan.pending = key_lines_current(facts->saved) != NULL;
    if (plan.pending && find_progress(facts, &plan))
        return plan;

    enum key_verdict verdict = compare_current(facts);
    return (struct key_plan){.verdict = (uint8_t)verdict,
                             .pending = verdict == KEY_ABSENT,
                             .has_gap = facts->mode == MODE_HISTORY && facts->saved->count > 1};
}

/* --- What does not return --- */

enum { MD5_TEXT = MD5_HEX + 1 };

static int order_md5s(const void *first, const void *second)
{
    return strcmp(first, second);
}

void key_plan_collect_md5s(const struct key_facts *facts, struct buf *md5s)
{
    for (size_t i = 0; i < facts->stored_count; i++) {
        buf_add(md5s, facts->stored[i].md5, MD5_TEXT);
        if (facts->stored[i].has_store_key)
            buf_add(md5s, facts->stored[i].plain_md5, MD5_TEXT);
    }
    if (md5s->len)
        qsort(md5s->data, md5s->len / MD5_TEXT, MD5_TEXT, order_md5s);
}

bool key_plan_is_lost(const struct line *line, const struct buf *md5s)
{
    return !line->version.marker &&
           !bsearch(line->version.md5, buf_text(md5s), md5s->len / MD5_TEXT, MD5_TEXT, order_md5s);
}

size_t key_plan_count_lost_history(const struct key_facts *facts)
{
    SCOPED_BUF md5s = {};
    key_plan_collect_md5s(facts, &md5s);

    size_t lost = 0;
    for (size_t i = 1; i < facts->saved->count; i++)
        lost += key_plan_is_lost(&facts->saved->lines[i], &md5s);
    return lost;
}
