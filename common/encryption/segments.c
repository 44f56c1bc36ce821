/* Writes and parses the layouts of joined objects, and finds the frames that hold a range. */
#include "common/encryption/segments.h"

#include <inttypes.h>
#include <sys/param.h>

#include "common/base/text.h"

enum { PART_NUMBER_MAX = 10000 };
#define SEGMENT_MAX (UINT64_C(1) << 50) /* No sum of such sizes overflows. */

uint64_t segment_stored_size(uint64_t plain)
{
    return plain + FRAME_OVERHEAD * (plain ? (plain - 1) / FRAME_TEXT + 1 : 1);
}

uint64_t segment_plain_size(uint64_t stored)
{
    return stored < FRAME_OVERHEAD ? 0 : stored - FRAME_OVERHEAD * ((stored - 1) / FRAME_MAX + 1);
}

void segments_add_layout(struct buf *out, const struct segment *segments, size_t count,
                         bool with_sizes)
{
    uint64_t size = 0;
    for (size_t i = 0; i < count; i++)
        size += segments[i].size;
    buf_addf(out, "%" PRIu64, size);

    for (size_t first = 0, end = 1; first < count; first = end++) {
        while (end < count && segments[end].part == segments[end - 1].part + 1 &&
               (!with_sizes || segments[end].size == segments[first].size))
            end++;

        buf_addc(out, ' ');
        if (segments[first].part != (first ? segments[first - 1].part : 0) + 1)
            buf_addf(out, "%u:", segments[first].part);
        buf_addf(out, "%zu", end - first);
        if (with_sizes)
            buf_addf(out, "x%" PRIu64, segments[first].size);
    }
}

/* --- Reading a layout --- */

struct segment_cursor segments_single(uint64_t plain)
{
    return (struct segment_cursor){.segment.size = plain, .has_size = true, .runs = ""};
}

/* Advances `*at` only if it is at `mark` and a number. */
static bool read_after(const char **at, char mark, uint64_t *number)
{
    const char *rest = *at + 1;
    if (**at != mark || !decimal_next(&rest, number))
        return false;
    *at = rest;
    return true;
}

bool segments_next(struct segment_cursor *cursor)
{
    const char *at = cursor->runs;
    uint64_t first, count, size = 0;
    if (cursor->left) {
        cursor->left--;
        cursor->segment.part++;
        return true;
    }

    /* Parse the next run, which has the form [FIRST:]COUNT[xSIZE]. */
    if (!read_after(&at, ' ', &first))
        return false;
    if (!read_after(&at, ':', &count)) {
        count = first;
        first = cursor->segment.part + 1;
    }
    bool has_size = read_after(&at, 'x', &size);

    if (first <= cursor->segment.part || first > PART_NUMBER_MAX || !count ||
        count > PART_NUMBER_MAX + 1 - first || size > SEGMENT_MAX)
        return false;
    *cursor = (struct segment_cursor){{(unsigned)first, size}, has_size, (unsigned)count - 1, at};
    return true;
}

bool segments_read_layout(struct segment_cursor *cursor, const char *layout, uint64_t stored)
{
    uint64_t size, plain_sum = 0, stored_sum = 0;
    *cursor = (struct segment_cursor){.runs = layout};
    if (!decimal_next(&cursor->runs, &size) || !segments_next(cursor))
        return false;

    struct segment_cursor each = *cursor;
    do {
        if (each.has_size != cursor->has_size)
            return false;
        plain_sum += each.segment.size;
        stored_sum += segment_stored_size(each.segment.size);
    } while (segments_next(&each));
    if (*each.runs && *each.runs != '\n')
        return false;

    if (cursor->has_size)
        return plain_sum == size && stored_sum == stored;

    /*
     * Without sizes, only bounds can be checked. Each part adds at most one frame's overhead, and
     * `stored_sum` is the total of those, because every segment has counted as empty.
     */
    return size < stored && stored <= segment_stored_size(size) + stored_sum;
}

/* Returns the span of the frame that holds one byte. */
static struct frame_span locate(struct segment_cursor cursor, uint64_t byte)
{
    uint64_t start = 0, size = cursor.segment.size;
    while (byte >= size && segments_next(&cursor)) {
        byte -= size;
        start += segment_stored_size(size);
        size = cursor.segment.size;
    }

    uint64_t index = byte / FRAME_TEXT, offset = start + index * FRAME_MAX;
    return (struct frame_span){cursor, index, byte % FRAME_TEXT, offset,
                               MIN(offset + FRAME_MAX, start + segment_stored_size(size))};
}

struct frame_span segments_span(struct segment_cursor first, uint64_t stored, uint64_t offset,
                                uint64_t length)
{
    if (!first.has_size || !length)
        return (struct frame_span){.cursor = first, .skip = offset, .end = stored};

    struct frame_span span = locate(first, offset);
    span.end = locate(first, offset + length - 1).end;
    return span;
}
