/* Keeps the sizes of the segments that reads have verified, and finds frames with them. */
#include "common/encryption/layout_cache.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/table.h"

struct known_layout {
    struct layout_id id;
    uint64_t last_use;
    uint64_t *sizes; /* The plain sizes of the first `count` segments. */
    size_t count, capacity;
    uint64_t frames; /* The segment after those continues beyond this many frames. */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct known_layout layouts[LAYOUT_CACHE_OBJECTS];
static uint64_t uses;

static bool is_same(const struct layout_id *a, const struct layout_id *b)
{
    return a->stored == b->stored &&
           !memcmp(a->layout_seal, b->layout_seal, sizeof a->layout_seal) &&
           !strcmp(a->md5, b->md5);
}

/* Returns the object's slot. A new object replaces the least recently used one. */
static size_t take_slot(const struct layout_id *id)
{
    size_t oldest = 0;
    for (size_t i = 0; i < LAYOUT_CACHE_OBJECTS; i++) {
        if (is_same(&layouts[i].id, id))
            return i;
        if (layouts[i].last_use < layouts[oldest].last_use)
            oldest = i;
    }

    free(layouts[oldest].sizes);
    layouts[oldest] = (struct known_layout){.id = *id};
    return oldest;
}

/* Returns the span of the frame that holds a byte, and the position of its segment. If no read has
 * come that far, the span has all the frames that are still unknown. */
static struct frame_span locate(const struct known_layout *known, struct segment_cursor cursor,
                                uint64_t byte, size_t *segment)
{
    uint64_t start = 0;
    size_t at = 0;
    for (; at < known->count && byte >= known->sizes[at]; at++) {
        if (!segments_next(&cursor))
            break;
        byte -= known->sizes[at];
        start += segment_stored_size(known->sizes[at]);
    }
    *segment = at;

    bool has_size = at < known->count;
    uint64_t end = has_size ? start + segment_stored_size(known->sizes[at]) : known->id.stored;
    uint64_t last_index = has_size ? (end - start - 1) / FRAME_MAX : known->frames;

    struct frame_span span = {.cursor = cursor, .index = MIN(byte / FRAME_TEXT, last_index)};
    span.skip = byte - span.index * FRAME_TEXT;
    span.offset = start + span.index * FRAME_MAX;
    span.end = span.index < last_index ? span.offset + FRAME_MAX : end;
    return span;
}

struct frame_span layout_cache_span(struct layout_read *read, struct segment_cursor first,
                                    uint64_t offset, uint64_t length)
{
    size_t last_segment;
    assert(length && !first.has_size);

    (void)pthread_mutex_lock(&lock);
    read->slot = take_slot(&read->id);
    struct known_layout *known = &layouts[read->slot];
    known->last_use = ++uses;
    struct frame_span span = locate(known, first, offset, &read->segment);
    span.end = locate(known, first, offset + length - 1, &last_segment).end;
    (void)pthread_mutex_unlock(&lock);

    read->index = span.index;
    return span;
}

/* Adds the first unknown frame. */
static void extend(struct known_layout *known, const struct frame_head *head)
{
    known->last_use = ++uses;
    if (!head->is_last) {
        known->frames++;
        return;
    }

    known->sizes = grow_list(known->sizes, known->count, &known->capacity, sizeof *known->sizes);
    known->sizes[known->count++] = known->frames * FRAME_TEXT + head->length;
    known->frames = 0;
}

void layout_cache_learn(struct layout_read *read, const struct frame_head *head)
{
    (void)pthread_mutex_lock(&lock);
    struct known_layout *known = &layouts[read->slot];
    bool is_first_unknown = read->segment == known->count && read->index == known->frames;
    if (is_first_unknown && is_same(&known->id, &read->id))
        extend(known, head);
    (void)pthread_mutex_unlock(&lock);

    read->segment += head->is_last;
    read->index = head->is_last ? 0 : read->index + 1;
}
