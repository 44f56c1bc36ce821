/* Each account has three digests of 40 bits, one for each enum account_part. */
#include "common/access/account_stamp.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/text.h"

enum { DROPPED_BITS = 24 };

/* Returns the text after the revision. If the file has several stamps, the oldest counts. */
static const char *find_stamp(const char *text, uint64_t *oldest)
{
    const char *rest = "";
    uint64_t revision;
    *oldest = 0;
    for (const char *at = text; (at = strstr(at, ACCOUNTS_STAMP));) {
        bool starts_line = at == text || at[-1] == '\n' || at[-1] == '\r';
        at += strlen(ACCOUNTS_STAMP);
        if (starts_line && decimal_next(&at, &revision) && revision &&
            revision < ACCOUNTS_REVISION_MAX && (!*oldest || revision < *oldest)) {
            *oldest = revision;
            rest = at;
        }
    }
    return rest;
}

uint64_t account_stamp_revision(const char *text)
{
    uint64_t revision;
    (void)find_stamp(text, &revision);
    return revision;
}

static int by_number(const void *a, const void *b)
{
    uint64_t left = *(const uint64_t *)a, right = *(const uint64_t *)b;
    return (left > right) - (left < right);
}

bool account_stamp_parse(struct account_stamp *stamp, const char *text)
{
    const char *at = find_stamp(text, &stamp->revision);
    if (!(stamp->digests = calloc(strcspn(at, "\r\n") / 2 + 1, sizeof *stamp->digests)))
        return false;
    while (*at++ == ' ' && decimal_next(&at, &stamp->digests[stamp->count]))
        stamp->count++;
    qsort(stamp->digests, stamp->count, sizeof *stamp->digests, by_number);
    return true;
}

void account_stamp_free(struct account_stamp *stamp)
{
    free(stamp->digests);
    *stamp = (struct account_stamp){0};
}

bool account_stamp_has(const struct account_stamp *stamp, const char *line, enum account_part part)
{
    uint64_t digest = account_line_digest(line, part) >> DROPPED_BITS;
    return bsearch(&digest, stamp->digests, stamp->count, sizeof digest, by_number) != NULL;
}

void account_stamp_add(struct buf *out, uint64_t revision, const struct account_table *table)
{
    buf_addf(out, ACCOUNTS_STAMP "%" PRIu64, revision);
    for (const struct account_entry *entry = table->first; entry; entry = entry->next)
        for (enum account_part part = ACCOUNT_NAME; entry->line && part <= ACCOUNT_LINE; part++) {
            uint64_t digest = account_line_digest(entry->line, part);
            buf_addf(out, " %" PRIu64, digest >> DROPPED_BITS);
            out->failed |= !digest;
        }
    buf_addc(out, '\n');
}
