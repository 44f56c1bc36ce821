/* Writes and parses an import's claim to a time and an ETag; see import_claim.h. */
#include "common/protocol/import_claim.h"

#include <inttypes.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/hashes/md5.h"
#include "common/base/text.h"

enum { PARTS_MAX = 10000, PARTS_TEXT_MAX = 2048 };

uint64_t import_claim_count_parts(const char *etag)
{
    uint64_t count;
    if (strspn(etag, "0123456789abcdef") != MD5_HEX || etag[MD5_HEX] != '-')
        return 0;

    const char *digits = etag + MD5_HEX + 1;
    return *digits != '0' && decimal_parse(digits, &count) && count <= PARTS_MAX ? count : 0;
}

static uint64_t size_of_part(const uint64_t *part_ends, uint64_t i)
{
    return part_ends[i] - (i ? part_ends[i - 1] : 0);
}

void import_claim_add_parts(struct buf *out, const char *etag, const uint64_t *part_ends)
{
    uint64_t count = import_claim_count_parts(etag), first = 0;
    size_t start = out->len;
    if (!count)
        return;

    buf_addf(out, " %s", etag);
    for (uint64_t i = 1; i <= count; i++) {
        uint64_t size = size_of_part(part_ends, first);
        if (i == count || size_of_part(part_ends, i) != size) {
            buf_addf(out, " %" PRIu64 "x%" PRIu64, i - first, size);
            first = i;
        }
    }

    if (out->len - start > PARTS_TEXT_MAX)
        buf_truncate(out, start);
}

/* Reads the character `before`, and the number after it. */
static bool read_number(const char **at, char before, uint64_t *number)
{
    if (**at != before)
        return false;
    ++*at;
    return decimal_next(at, number);
}

/* Returns whether the runs describe exactly `parts` parts with `size` bytes in all. */
static bool runs_add_up(const char *runs, uint64_t parts, uint64_t size)
{
    while (*runs) {
        uint64_t count, each;
        if (!read_number(&runs, ' ', &count) || !read_number(&runs, 'x', &each))
            return false;
        if (!count || count > parts || each > size / count)
            return false;

        parts -= count;
        size -= count * each;
    }
    return !parts && !size;
}

bool import_claim_parse(struct import_claim *claim, const char *text, uint64_t size)
{
    const char *at = text + strcspn(text, " ");
    *claim = (struct import_claim){.runs = ""};
    if (*at && !read_number(&at, ' ', &claim->modified_ms))
        return false;
    if (!*at)
        return true;

    size_t len = strcspn(at + 1, " ");
    if (*at != ' ' || len >= sizeof claim->etag)
        return false;
    memcpy(claim->etag, at + 1, len);
    claim->runs = at + 1 + len;

    uint64_t parts = import_claim_count_parts(claim->etag);
    if (!strcmp(claim->runs, " ?")) {
        claim->runs = "";
        return parts > 0;
    }
    return parts && runs_add_up(claim->runs, parts, size);
}
