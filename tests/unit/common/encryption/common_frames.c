/*
 * Which labels, layouts and frames of an encrypted object are accepted.
 *
 * An object has one segment for each part of its upload, or one segment with the part number 0
 * after a single PUT. A segment consists of frames, each of which encrypts up to FRAME_TEXT (64
 * KiB) and adds FRAME_OVERHEAD (56 bytes). To open a frame is to verify and decrypt it.
 *
 * The label is the stored header that marks an encrypted object. It includes the layout, which is
 * the plain size followed by runs of parts, each as [FIRST:]COUNT[xSIZE]. For example, "25 2x10
 * 7:1x5" has the parts 1 and 2 with 10 bytes each, and part 7 with 5 bytes.
 */
#include <stdlib.h>

#include "common/encryption/cipher_label.h"
#include "common/encryption/frames.h"
#include "common/encryption/layout_cache.h"
#include "common/format/objects/key.h"
#include "common/format/objects/meta.h"
#include "tests/unit/rows.h"

enum { PARTS = 60 };

static const struct client_key key = {true, {1}}, other_key = {true, {2}};
static const struct key name = {.bytes = "/b/a", .len = 4},
                        other_name = {.bytes = "/b/c", .len = 4};
static const unsigned char id[OBJECT_ID_SIZE] = {3};
static unsigned char frame[FRAME_MAX];
static unsigned seed = 1;

static size_t below(size_t limit)
{
    return (size_t)rand_r(&seed) % limit;
}

/* Makes up the text of a segment. Appends the text to `plain`, and its frames to `stored`. */
static void add_segment(struct buf *stored, struct buf *plain, struct segment segment)
{
    struct frames *frames = frames_new(&key, &name, id);
    do {
        size_t len = segment.size < FRAME_TEXT ? segment.size : FRAME_TEXT;
        for (size_t i = 0; i < len; i++)
            frame[FRAME_HEAD + i] = (unsigned char)((plain->len + i) % 251);
        buf_add(plain, frame + FRAME_HEAD, len);
        segment.size -= len;
        ck_assert(frames_seal(frames, frame, len, segment.part, !segment.size));
        buf_add(stored, frame, len + FRAME_OVERHEAD);
    } while (segment.size);
    frames_free(frames);
}

/* Opens a copy of the frame at `*offset`, appends its text, and advances the offset. */
static bool open_at(struct frames *frames, const struct buf *stored, uint64_t *offset,
                    struct buf *text)
{
    struct frame_head head;
    ck_assert(frame_read_head(&head, (unsigned char *)stored->data + *offset));
    memcpy(frame, stored->data + *offset, head.length + FRAME_OVERHEAD);
    *offset += head.length + FRAME_OVERHEAD;
    bool ok = frames_open(frames, frame);
    buf_add(text, frame + FRAME_HEAD, head.length);
    return ok;
}

START_TEST(which_layouts_are_valid)
{
    static const struct {
        const char *name, *layout;
        uint64_t stored;
        bool is_valid;
    } rows[] = {
        {"a gap", "25 2x10 7:1x5\nmore", 193, true},
        {"no sizes", "25 2 7:1", 193, true},
        {"no sizes, and too many stored bytes", "25 2 7:1", 1000, false},
        {"an empty part", "0 1x0", 56, true},
        {"the last part number", "1 10000:1x1", 57, true},
        {"beyond it", "2 10000:2x1", 114, false},
        {"another stored size", "25 2x10 7:1x5", 194, false},
        {"another plain size", "24 2x10 7:1x5", 193, false},
        {"a repeated part", "25 2x10 2:1x5", 193, false},
        {"the part number 0", "1 0:1x1", 57, false},
        {"an empty run", "1 0x5 1x1", 57, false},
        {"some sizes", "20 2x10 1", 188, false},
        {"no run", "0", 56, false},
        {"trailing text", "1 1x1 ", 57, false},
        {"an overflow", "0 2x9223372036854775808", 56, false},
    };

    struct segment_cursor cursor;
    FOR_EACH (row, rows)
        ck_row(segments_read_layout(&cursor, row->layout, row->stored) == row->is_valid);
}
END_TEST

START_TEST(which_orders_of_frames_are_accepted)
{
    /* The frames are "ab" of part 1, "cd" of part 2, "ef" of its second attempt, and "gh" of a
     * single PUT. A result has the frames that open, and a dot if the object may end there. */
    static const struct {
        const char *name, *order, *with_layout, *without;
    } rows[] = {
        {"intact", "abcd", "abcd.", "abcd."},
        {"cut within a part", "abc", "abc", "abc"},
        {"cut after a part", "ab", "ab", "ab."},
        {"swapped frames", "ba", "", ""},
        {"swapped parts", "cdab", "", "cd."},
        {"a repeated frame", "aa", "a", "a"},
        {"a repeated part", "abab", "ab", "ab."},
        {"another part's frame", "ad", "a", "a"},
        {"another attempt's frame", "abcf", "abc", "abc"},
        {"a part after the end", "abcdef", "abcd.", "abcd."},
        {"a part after a single PUT", "ghab", "", "gh."},
    };

    SCOPED_BUF stored = BUF_INIT, text = BUF_INIT;
    struct frame_span span = {0};

    /* Each digit is the part number of a segment with two full frames. */
    for (const char *part = "1220"; *part; part++)
        add_segment(&stored, &text, (struct segment){(unsigned)(*part - '0'), 131072});
    ck_assert(segments_read_layout(&span.cursor, "262144 2x131072", stored.len / 2));

    FOR_EACH (row, rows)
        for (int has_layout = 0; has_layout <= 1; has_layout++) {
            struct frames *frames = frames_new(&key, &name, id);
            SCOPED_BUF opened = BUF_INIT;
            if (has_layout)
                frames_expect(frames, &span);
            for (const char *at = row->order;
                 *at &&
                 open_at(frames, &stored, &(uint64_t){(uint64_t)(*at - 'a') * FRAME_MAX}, &text);
                 at++)
                buf_addc(&opened, *at);
            buf_adds(&opened, frames_may_end(frames) ? "." : "");
            ck_row(!strcmp(buf_text(&opened), has_layout ? row->with_layout : row->without));
            frames_free(frames);
        }
}
END_TEST

START_TEST(a_frame_is_bound_to_its_object)
{
    static const unsigned char other_id[OBJECT_ID_SIZE];
    static const struct {
        const char *name;
        const struct client_key *key;
        const struct key *object;
        const unsigned char *id;
        uint64_t size;
    } rows[] = {
        {"the right values", &key, &name, id, FRAME_TEXT + 1},
        {"another key", &other_key, &name, id, FRAME_TEXT + 1},
        {"another name", &key, &other_name, id, FRAME_TEXT + 1},
        {"another ID", &key, &name, other_id, FRAME_TEXT + 1},
        {"an object that ends here", &key, &name, id, FRAME_TEXT},
    };

    SCOPED_BUF stored = BUF_INIT, text = BUF_INIT;
    add_segment(&stored, &text, (struct segment){0, FRAME_TEXT + 1});
    FOR_EACH (row, rows) {
        struct frames *frames = frames_new(row->key, row->object, row->id);
        frames_expect(frames, &(struct frame_span){.cursor = segments_single(row->size)});
        /* The frame opens only in the first row. */
        ck_row(open_at(frames, &stored, &(uint64_t){0}, &text) == (row == rows));
        frames_free(frames);
    }
}
END_TEST

START_TEST(no_changed_label_is_valid)
{
    SCOPED_BUF lines = BUF_INIT, unused = BUF_INIT;
    struct cipher_label label;

    ck_assert(cipher_label_make(&label, &key, &name, NULL, true));
    ck_assert(cipher_label_join(&lines, &unused, &label, (struct segment[]){{1, 10}, {7, 5}}, 2));
    char *text = strchr(lines.data, ' ') + 1;
    ck_assert(cipher_label_parse(&label, text));

    /* A label is valid only for its encryption key and its object's name. */
    ck_assert_int_eq(cipher_label_verify(&label, &key, &name), CIPHER_VALID);
    ck_assert_int_eq(cipher_label_verify(&label, &other_key, &name), CIPHER_OTHER_KEY);
    ck_assert_int_eq(cipher_label_verify(&label, &key, &other_name), CIPHER_OTHER_NAME);

    /* A changed bit anywhere makes it invalid. */
    for (char *at = text; *at; at++) {
        *at ^= 1;
        ck_assert_msg(!cipher_label_parse(&label, text) ||
                          cipher_label_verify(&label, &key, &name) != CIPHER_VALID,
                      "%s", text);
        *at ^= 1;
    }
}
END_TEST

/* Reads random ranges of the object whose stored headers are `lines`. If the layout has sizes, a
 * read may decrypt less than two frames' worth of text beyond its range. */
static void check_ranges(const struct buf *lines, const struct buf *stored, const struct buf *plain,
                         bool has_sizes)
{
    const struct meta meta = {.stored_size = stored->len, .headers = lines->data};
    struct cipher_label label;
    struct segment_cursor first;
    ck_assert(cipher_label_read(&label, &meta) &&
              cipher_label_verify(&label, &key, &name) == CIPHER_VALID);
    ck_assert(cipher_label_segments(&label, stored->len, &first) && first.has_size == has_sizes);
    ck_assert_uint_eq(meta_client_size(&meta), plain->len);
    for (int round = 0; round < 8; round++) {
        size_t offset = below(plain->len),
               length = round ? 1 + below(plain->len - offset) : plain->len - offset;
        struct frame_span span = segments_span(first, stored->len, offset, length);
        struct frames *frames = frames_new(&key, &name, id);
        SCOPED_BUF text = BUF_INIT;
        frames_expect(frames, &span);
        while (span.offset < span.end)
            ck_assert(open_at(frames, stored, &span.offset, &text));
        ck_assert(text.len >= span.skip + length &&
                  (!has_sizes || text.len < length + FRAME_TEXT + FRAME_TEXT));
        ck_assert(!memcmp(text.data + span.skip, plain->data + offset, length));
        frames_free(frames);
    }
}

START_TEST(random_ranges_decrypt_to_their_text)
{
    for (size_t round = 0; round < 12; round++) {
        SCOPED_BUF stored = BUF_INIT, plain = BUF_INIT, lines = BUF_INIT, indexed = BUF_INIT;
        struct segment segments[PARTS];
        struct cipher_label upload;
        size_t count = round ? round : PARTS;

        for (size_t i = 0; i < count; i++) {
            segments[i].part = (i ? segments[i - 1].part : 0) + 1 + !below(4);
            segments[i].size = below(3) ? FRAME_TEXT * (1 + below(2)) - 1 + below(3) : 1 + below(9);
            add_segment(&stored, &plain, segments[i]);
            ck_assert_uint_eq(segment_plain_size(segment_stored_size(segments[i].size)),
                              segments[i].size);
        }

        ck_assert(cipher_label_make(&upload, &key, &name, id, true));
        ck_assert(cipher_label_join(&lines, &indexed, &upload, segments, count));

        /* The sizes of PARTS parts do not fit into the label. They go into a second label, which
         * only the index keeps. */
        check_ranges(&lines, &stored, &plain, count < PARTS);
        buf_adds(&lines, buf_text(&indexed));
        check_ranges(&lines, &stored, &plain, true);
    }
}
END_TEST

/* An object whose layout has no sizes. */
struct unsized {
    struct buf stored, plain, layout;
    struct segment_cursor first;
};

static struct unsized draw_unsized(void)
{
    enum { COUNT = 12 };
    struct unsized object = {0};
    struct segment segments[COUNT];
    for (unsigned i = 0; i < COUNT; i++) {
        segments[i] = (struct segment){2 * i + 1, FRAME_TEXT * (1 + below(4)) - 1 + below(3)};
        add_segment(&object.stored, &object.plain, segments[i]);
    }

    segments_add_layout(&object.layout, segments, COUNT, false);
    ck_assert(segments_read_layout(&object.first, object.layout.data, object.stored.len));
    return object;
}

static void free_unsized(struct unsized *object)
{
    buf_free(&object->stored);
    buf_free(&object->plain);
    buf_free(&object->layout);
}

/* Reads a range through the cache, checks its text, and returns its span. */
static struct frame_span read_cached(const struct unsized *object, struct layout_id layout_id,
                                     size_t offset, size_t length)
{
    struct layout_read read = {.id = layout_id};
    const struct frame_span span = layout_cache_span(&read, object->first, offset, length);
    struct frames *frames = frames_new(&key, &name, id);
    SCOPED_BUF text = BUF_INIT;
    frames_expect(frames, &span);

    for (uint64_t at = span.offset; text.len < span.skip + length;) {
        struct frame_head head;
        ck_assert(open_at(frames, &object->stored, &at, &text));
        ck_assert_uint_le(at, span.end);
        ck_assert(frame_read_head(&head, frame));
        layout_cache_learn(&read, &head);
    }

    ck_assert(!memcmp(text.data + span.skip, object->plain.data + offset, length));
    frames_free(frames);
    return span;
}

/* Without sizes, a frame can be found only by reading from the object's start. The layout cache
 * remembers the frames up to `reached`, so no later read decrypts them only to skip them. */
START_TEST(no_frame_is_skipped_twice)
{
    struct unsized object = draw_unsized();
    for (unsigned char round = 0; round < 8; round++) {
        const struct layout_id layout_id = {.layout_seal = {1, round}, .stored = object.stored.len};
        size_t reached = 0;
        for (int i = 0; i < 20; i++) {
            size_t offset = below(object.plain.len);
            size_t length = 1 + below(object.plain.len - offset) % 200000;
            struct frame_span span = read_cached(&object, layout_id, offset, length);

            ck_assert(span.skip < FRAME_TEXT || offset - span.skip >= reached);
            if (offset + length <= reached)
                ck_assert_uint_lt(span.end - span.offset, length + (size_t)3 * FRAME_MAX);
            else
                reached = offset + length;
        }
    }
    free_unsized(&object);
}
END_TEST

/* A read of the last byte begins after offset 0 only if the cache knows the object. */
START_TEST(the_cache_keeps_objects_apart)
{
    struct unsized object = draw_unsized();
    const size_t stored = object.stored.len, last = object.plain.len - 1;
    const struct {
        const char *name;
        struct layout_id id;
        bool is_known;
    } rows[] = {
        {"the first read", {{2}, "a", stored}, false},
        {"another seal", {{3}, "a", stored}, false},
        {"another MD5", {{2}, "b", stored}, false},
        {"another size", {{2}, "a", stored + 1}, false},
        {"the second read", {{2}, "a", stored}, true},
    };
    FOR_EACH (row, rows)
        ck_row((read_cached(&object, row->id, last, 1).offset > 0) == row->is_known);

    /* A read whose object is evicted must not teach the object that takes its slot. */
    struct layout_read evicted = {.id = {{4}, "", stored}}, other = evicted;
    (void)layout_cache_span(&evicted, object.first, 0, 1);
    for (int i = 0; i < LAYOUT_CACHE_OBJECTS; i++) {
        other.id.stored++;
        (void)layout_cache_span(&other, object.first, 0, 1);
    }
    ck_assert_uint_eq(other.slot, evicted.slot);
    layout_cache_learn(&evicted, &(struct frame_head){.is_last = true, .length = 1});
    ck_assert_uint_eq(read_cached(&object, other.id, last, 1).offset, 0);
    free_unsized(&object);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {which_layouts_are_valid,
                                  which_orders_of_frames_are_accepted,
                                  a_frame_is_bound_to_its_object,
                                  no_changed_label_is_valid,
                                  random_ranges_decrypt_to_their_text,
                                  no_frame_is_skipped_twice,
                                  the_cache_keeps_objects_apart,
                                  NULL};
    Suite *suite = suite_create("frames");
    suite_case(suite, "frames", tests);
    return suite_run(suite);
}
