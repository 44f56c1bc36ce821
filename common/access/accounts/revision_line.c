/* Reads and writes the revision line of a mirror. The revision line has three digests of 40 bits
 * for each account, one for each enum account_part. */
#include "common/access/accounts/revision_line.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/accounts/account_marks.h"
#include "common/base/alloc.h"
#include "common/base/table.h"
#include "common/base/text.h"

enum { DROPPED_BITS = 24 };

/* Returns the text after the revision, or NULL if the line is no revision line. A mistyped revision
 * line needs a digest, because "# Revision = 3" is an ordinary comment. */
static const char *read_revision_line(const char *line, bool may_be_mistyped, uint64_t *revision)
{
    const char *at = may_be_mistyped ? account_marks_value(line, REVISION_LINE_PREFIX)
                                     : text_after_prefix(line, REVISION_LINE_PREFIX);
    if (!at || !decimal_next(&at, revision) || !*revision || *revision >= ACCOUNTS_REVISION_MAX)
        return NULL;

    size_t len = strcspn(at, "\r\n");
    bool has_digests = strspn(at, " 0123456789") == len && strspn(at, " ") < len;
    return has_digests || !may_be_mistyped ? at : NULL;
}

/*
 * Finds the revision line with the lowest revision, and returns the text after that revision. If
 * there is none, `*oldest` is 0.
 */
static const char *find_oldest(const char *text, bool may_be_mistyped, uint64_t *oldest)
{
    const char *rest = "";
    *oldest = 0;
    for (const char *line = text; *line; line += strcspn(line, "\r\n")) {
        uint64_t revision = 0;
        line += strspn(line, may_be_mistyped ? "\r\n\t +" : "\r\n");
        const char *after =
            *line == '#' ? read_revision_line(line, may_be_mistyped, &revision) : NULL;
        if (after && (!*oldest || revision < *oldest)) {
            *oldest = revision;
            rest = after;
        }
    }
    return rest;
}

/* Returns the text after the revision. If the file has several revision lines, the oldest counts. A
 * mistyped revision line counts if there is no other, or else all lines of an outdated mirror would
 * apply again. */
static const char *find_revision_line(const char *text, uint64_t *oldest)
{
    const char *rest = find_oldest(text, false, oldest);
    return *oldest ? rest : find_oldest(text, true, oldest);
}

uint64_t revision_line_number(const char *text)
{
    uint64_t revision;
    (void)find_revision_line(text, &revision);
    return revision;
}

void revision_line_parse(struct revision_line *revision_line, const char *text)
{
    const char *at = find_revision_line(text, &revision_line->revision);

    /* Each digest takes at least a space and one digit. */
    revision_line->digests = xcalloc(strcspn(at, "\r\n") / 2 + 1, sizeof *revision_line->digests);

    while (*at++ == ' ' && decimal_next(&at, &revision_line->digests[revision_line->count]))
        revision_line->count++;
    qsort(revision_line->digests, revision_line->count, sizeof *revision_line->digests,
          compare_uint64);
}

void revision_line_free(struct revision_line *revision_line)
{
    free(revision_line->digests);
    *revision_line = (struct revision_line){};
}

bool revision_line_has(const struct revision_line *revision_line, const char *line,
                       enum account_part part)
{
    uint64_t digest = account_line_digest(line, part) >> DROPPED_BITS;
    return bsearch(&digest, revision_line->digests, revision_line->count, sizeof digest,
                   compare_uint64) != NULL;
}

bool revision_line_add(struct buf *out, uint64_t revision, const struct account_table *table)
{
    buf_addf(out, REVISION_LINE_PREFIX "%" PRIu64, revision);
    for (const struct account_entry *entry = table->first; entry; entry = entry->next)
        for (enum account_part part = ACCOUNT_NAME; entry->line && part <= ACCOUNT_LINE; part++) {
            uint64_t digest = account_line_digest(entry->line, part);
            if (!digest)
                return false;
            buf_addf(out, " %" PRIu64, digest >> DROPPED_BITS);
        }
    buf_addc(out, '\n');
    return true;
}
