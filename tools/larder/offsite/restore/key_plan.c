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
    return stored->size == line_stored_size(&line->version) &&
           (!*stored->md5 || !strcmp(stored->md5, line->version.md5));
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
    return line->unchecked && line_stored_size(&line->version) < stored->size &&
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
    if (stored->size != line_stored_size(&line->version))
        return KEY_DIFFERS;
    if (!*stored->md5 || !*line->version.md5)
        return KEY_UNCOMPARED;
    return strcmp(stored->md5, line->version.md5) ? KEY_DIFFERS : KEY_SAME;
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

static int order_by_md5(const void *first, const void *second)
{
    const struct stored_version *a = first, *b = second;
    return strcmp(a->md5, b->md5);
}

bool key_plan_is_lost(const struct line *line, const struct stored_version *sorted, size_t count)
{
    if (line->version.marker)
        return false;

    struct stored_version wanted = {};
    memcpy(wanted.md5, line->version.md5, strnlen(line->version.md5, MD5_HEX));
    return !count || !bsearch(&wanted, sorted, count, sizeof wanted, order_by_md5);
}

size_t key_plan_count_lost_history(const struct key_lines *saved, struct stored_version *stored,
                                   size_t stored_count)
{
    if (stored_count)
        qsort(stored, stored_count, sizeof *stored, order_by_md5);

    size_t lost = 0;
    for (size_t i = 1; i < saved->count; i++)
        lost += key_plan_is_lost(&saved->lines[i], stored, stored_count);
    return lost;
}
