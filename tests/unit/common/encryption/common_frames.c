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

/* The sizes of this many random parts do not fit into a label. */
enum { MANY_PARTS = 60 };

/* Every object here is encrypted with `key`, and has this `name` and `id`. */
static const struct client_key key = {.is_set = true, .bytes = {1}};
static const struct key name = {.bytes = "/b/a", .len = 4};
static const unsigned char id[OBJECT_ID_SIZE] = {3};

static const struct client_key other_key = {.is_set = true, .bytes = {2}};
static const struct key other_name = {.bytes = "/b/c", .len = 4};

static unsigned char frame[FRAME_MAX]; /* The frame that was last sealed or opened. */
static unsigned seed = 1;

static size_t random_below(size_t limit)
{
    return (size_t)rand_r(&seed) % limit;
}

/* Makes up the text of a segment. Appends the text to `plain`, and its frames to `stored`. */
static void add_segment(struct buf *stored, struct buf *plain, struct segment segment)
{
    struct frames *frames = frames_new(&key, &name, id);
    do {
        size_t len = segment.size < FRAME_TEXT ? segment.size : FRAME_TEXT;
        /* The text repeats with a prime period, so that neighbouring frames differ. */
        for (size_t i = 0; i < len; i++)
            frame[FRAME_HEAD + i] = (unsigned char)((plain->len + i) % 251);
        buf_add(plain, frame + FRAME_HEAD, len);
        segment.size -= len;
        bool is_last = segment.size == 0;
        ck_assert(frames_seal(frames, frame, len, segment.part, is_last));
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

TEST(a_layout_must_be_well_formed_and_match_the_stored_size)
{
    static const struct {
        const char *name, *layout;
        uint64_t stored; /* The plain size, and the overhead of one frame for each part. */
        bool is_valid;
    } rows[] = {
        {"a gap", "25 2x10 7:1x5\nmore", 25 + 3 * FRAME_OVERHEAD, .is_valid = true},
        {"no sizes", "25 2 7:1", 25 + 3 * FRAME_OVERHEAD, .is_valid = true},
        {"no sizes, and too many stored bytes", "25 2 7:1", 1000, .is_valid = false},
        {"an empty part", "0 1x0", FRAME_OVERHEAD, .is_valid = true},
        {"the last part number", "1 10000:1x1", 1 + FRAME_OVERHEAD, .is_valid = true},
        {"beyond the last part number", "2 10000:2x1", 2 + 2 * FRAME_OVERHEAD, .is_valid = false},
        {"another stored size", "25 2x10 7:1x5", 26 + 3 * FRAME_OVERHEAD, .is_valid = false},
        {"another plain size", "24 2x10 7:1x5", 25 + 3 * FRAME_OVERHEAD, .is_valid = false},
        {"a repeated part", "25 2x10 2:1x5", 25 + 3 * FRAME_OVERHEAD, .is_valid = false},
        {"the part number 0", "1 0:1x1", 1 + FRAME_OVERHEAD, .is_valid = false},
        {"an empty run", "1 0x5 1x1", 1 + FRAME_OVERHEAD, .is_valid = false},
        {"some sizes", "20 2x10 1", 20 + 3 * FRAME_OVERHEAD, .is_valid = false},
        {"no run", "0", FRAME_OVERHEAD, .is_valid = false},
        {"trailing text", "1 1x1 ", 1 + FRAME_OVERHEAD, .is_valid = false},
        {"an overflow", "0 2x9223372036854775808", FRAME_OVERHEAD, .is_valid = false},
    };

    struct segment_cursor cursor;
    FOR_EACH (row, rows)
        ck_row(segments_read_layout(&cursor, row->layout, row->stored) == row->is_valid);
}

/* Opens full frames of `stored` in this order until one fails. The letter 'a' is the first frame.
 * Returns the letters of those that opened, and a dot if the object may end there. The reader knows
 * the layout unless `span` is NULL. */
static struct buf open_in_order(const struct buf *stored, const char *order,
                                const struct frame_span *span)
{
    struct frames *frames = frames_new(&key, &name, id);
    if (span)
        frames_expect(frames, span);

    struct buf opened = {};
    SCOPED_BUF text = {};
    for (const char *letter = order; *letter; letter++) {
        uint64_t offset = (uint64_t)(*letter - 'a') * FRAME_MAX;
        if (!open_at(frames, stored, &offset, &text))
            break;
        buf_addc(&opened, *letter);
    }
    if (frames_may_end(frames))
        buf_addc(&opened, '.');
    frames_free(frames);
    return opened;
}

TEST(frames_open_only_in_their_original_order)
{
    static const struct {
        const char *name, *order, *with_layout, *without_layout;
    } rows[] = {
        {"intact", "abcd", .with_layout = "abcd.", .without_layout = "abcd."},
        {"cut within a part", "abc", .with_layout = "abc", .without_layout = "abc"},
        {"cut after a part", "ab", .with_layout = "ab", .without_layout = "ab."},
        {"swapped frames", "ba", .with_layout = "", .without_layout = ""},
        {"swapped parts", "cdab", .with_layout = "", .without_layout = "cd."},
        {"a repeated frame", "aa", .with_layout = "a", .without_layout = "a"},
        {"a repeated part", "abab", .with_layout = "ab", .without_layout = "ab."},
        {"another part's frame", "ad", .with_layout = "a", .without_layout = "a"},
        {"another attempt's frame", "abcf", .with_layout = "abc", .without_layout = "abc"},
        {"a part after the end", "abcdef", .with_layout = "abcd.", .without_layout = "abcd."},
        {"a part after a single PUT", "ghab", .with_layout = "", .without_layout = "gh."},
    };

    /* The frames are "ab" of part 1, "cd" of part 2, "ef" of its second attempt, and "gh" of a
     * single PUT. The layout describes "abcd". */
    enum { TWO_FRAMES = 2 * FRAME_TEXT };
    SCOPED_BUF stored = {};
    SCOPED_BUF plain = {};
    add_segment(&stored, &plain, (struct segment){.part = 1, .size = TWO_FRAMES});
    add_segment(&stored, &plain, (struct segment){.part = 2, .size = TWO_FRAMES});
    struct frame_span span = {};
    ck_assert(segments_read_layout(&span.cursor, "262144 2x131072", stored.len));
    add_segment(&stored, &plain, (struct segment){.part = 2, .size = TWO_FRAMES});
    add_segment(&stored, &plain, (struct segment){.part = 0, .size = TWO_FRAMES});

    FOR_EACH (row, rows) {
        SCOPED_BUF with_layout = open_in_order(&stored, row->order, &span);
        ck_row(strcmp(buf_text(&with_layout), row->with_layout) == 0);

        SCOPED_BUF without_layout = open_in_order(&stored, row->order, NULL);
        ck_row(strcmp(buf_text(&without_layout), row->without_layout) == 0);
    }
}

TEST(a_frame_is_bound_to_its_object)
{
    static const unsigned char other_id[OBJECT_ID_SIZE];
    static const struct {
        const char *name;
        const struct client_key *key;
        const struct key *object;
        const unsigned char *id;
        uint64_t size;
        bool opens;
    } rows[] = {
        {"the right values", &key, &name, id, FRAME_TEXT + 1, .opens = true},
        {"another key", &other_key, &name, id, FRAME_TEXT + 1, .opens = false},
        {"another name", &key, &other_name, id, FRAME_TEXT + 1, .opens = false},
        {"another ID", &key, &name, other_id, FRAME_TEXT + 1, .opens = false},
        {"an object that ends here", &key, &name, id, FRAME_TEXT, .opens = false},
    };

    SCOPED_BUF stored = {};
    SCOPED_BUF text = {};
    add_segment(&stored, &text, (struct segment){.part = 0, .size = FRAME_TEXT + 1});
    FOR_EACH (row, rows) {
        struct frames *frames = frames_new(row->key, row->object, row->id);
        frames_expect(frames, &(struct frame_span){.cursor = segments_single(row->size)});

        uint64_t offset = 0;
        ck_row(open_at(frames, &stored, &offset, &text) == row->opens);
        frames_free(frames);
    }
}

TEST(no_changed_label_is_valid)
{
    SCOPED_BUF lines = {};
    SCOPED_BUF unused = {};
    struct cipher_label label;

    const bool is_upload = true;
    ck_assert(cipher_label_make(&label, &key, &name, NULL, is_upload));
    const struct segment parts[] = {{.part = 1, .size = 10}, {.part = 7, .size = 5}};
    ck_assert(cipher_label_join(&lines, &unused, &label, parts, ROW_COUNT(parts)));
    char *text = strchr(lines.data, ' ') + 1; /* The header's value follows its name. */
    ck_assert(cipher_label_parse(&label, text));

    /* A label is valid only for its encryption key and its object's name. */
    ck_assert_int_eq(cipher_label_verify(&label, &key, &name), CIPHER_VALID);
    ck_assert_int_eq(cipher_label_verify(&label, &other_key, &name), CIPHER_OTHER_KEY);
    ck_assert_int_eq(cipher_label_verify(&label, &key, &other_name), CIPHER_OTHER_NAME);

    /* A changed bit anywhere makes it invalid. */
    for (char *at = text; *at; at++) {
        *at ^= 1;
        if (cipher_label_parse(&label, text))
            ck_assert_msg(cipher_label_verify(&label, &key, &name) != CIPHER_VALID, "%s", text);
        *at ^= 1;
    }
}

/* Reads random ranges of the object whose stored headers are `lines`. If the layout has sizes, a
 * read may decrypt less than two frames' worth of text beyond its range. */
static void check_ranges(const struct buf *lines, const struct buf *stored, const struct buf *plain,
                         bool has_sizes)
{
    const struct meta meta = {.stored_size = stored->len, .headers = lines->data};
    struct cipher_label label;
    ck_assert(cipher_label_read(&label, &meta));
    ck_assert_int_eq(cipher_label_verify(&label, &key, &name), CIPHER_VALID);
    struct segment_cursor first;
    ck_assert(cipher_label_segments(&label, stored->len, &first));
    ck_assert(first.has_size == has_sizes);
    ck_assert_uint_eq(meta_client_size(&meta), plain->len);

    for (int round = 0; round < 8; round++) {
        /* The first range extends to the end of the object. */
        size_t offset = random_below(plain->len);
        size_t rest = plain->len - offset;
        size_t length = round == 0 ? rest : 1 + random_below(rest);

        struct frame_span span = segments_span(first, stored->len, offset, length);
        struct frames *frames = frames_new(&key, &name, id);
        SCOPED_BUF text = {};
        frames_expect(frames, &span);
        while (span.offset < span.end)
            ck_assert(open_at(frames, stored, &span.offset, &text));

        ck_assert_uint_ge(text.len, span.skip + length);
        if (has_sizes)
            ck_assert_uint_lt(text.len, length + FRAME_TEXT + FRAME_TEXT);
        ck_assert(!memcmp(text.data + span.skip, plain->data + offset, length));
        frames_free(frames);
    }
}

/* Returns the size of one or two frames, give or take a byte, or sometimes a few bytes. */
static size_t random_part_size(void)
{
    if (random_below(3) == 0)
        return 1 + random_below(9);
    size_t full_frames = 1 + random_below(2);
    return FRAME_TEXT * full_frames - 1 + random_below(3);
}

TEST(random_ranges_decrypt_to_their_text)
{
    static const size_t part_counts[] = {MANY_PARTS, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11};
    FOR_EACH (count, part_counts) {
        SCOPED_BUF stored = {};
        SCOPED_BUF plain = {};
        struct segment segments[MANY_PARTS];
        unsigned part = 0;
        for (size_t i = 0; i < *count; i++) {
            bool skips_a_number = random_below(4) == 0;
            part += skips_a_number ? 2 : 1;
            size_t size = random_part_size();
            segments[i] = (struct segment){.part = part, .size = size};
            add_segment(&stored, &plain, segments[i]);
            ck_assert_uint_eq(segment_plain_size(segment_stored_size(size)), size);
        }

        struct cipher_label upload;
        const bool is_upload = true;
        ck_assert(cipher_label_make(&upload, &key, &name, id, is_upload));
        SCOPED_BUF lines = {};
        SCOPED_BUF index_lines = {};
        ck_assert(cipher_label_join(&lines, &index_lines, &upload, segments, *count));

        bool has_sizes = *count < MANY_PARTS;
        check_ranges(&lines, &stored, &plain, has_sizes);

        /* Sizes that do not fit go into a second label, which only the index keeps. */
        buf_adds(&lines, buf_text(&index_lines));
        has_sizes = true;
        check_ranges(&lines, &stored, &plain, has_sizes);
    }
}

/* An object whose layout has no sizes. */
struct unsized {
    struct buf stored, plain, layout;
    struct segment_cursor first;
};

/* The parts have odd numbers, and the size of one to four frames, give or take a byte. */
static struct unsized random_unsized(void)
{
    enum { COUNT = 12 };
    struct unsized object = {};
    struct segment segments[COUNT];
    for (unsigned i = 0; i < COUNT; i++) {
        size_t full_frames = 1 + random_below(4);
        size_t size = FRAME_TEXT * full_frames - 1 + random_below(3);
        segments[i] = (struct segment){.part = 2 * i + 1, .size = size};
        add_segment(&object.stored, &object.plain, segments[i]);
    }

    const bool with_sizes = false;
    segments_add_layout(&object.layout, segments, COUNT, with_sizes);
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
    SCOPED_BUF text = {};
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
TEST(no_frame_is_skipped_twice)
{
    struct unsized object = random_unsized();
    for (unsigned char round = 0; round < 8; round++) {
        const struct layout_id layout_id = {.layout_seal = {1, round}, .stored = object.stored.len};
        size_t reached = 0;
        for (int i = 0; i < 20; i++) {
            size_t offset = random_below(object.plain.len);
            size_t length = 1 + random_below(object.plain.len - offset) % 200000;
            struct frame_span span = read_cached(&object, layout_id, offset, length);

            /* If the read skips a complete frame, it has started after all known frames. */
            if (span.skip >= FRAME_TEXT)
                ck_assert_uint_ge(offset - span.skip, reached);

            /* A read within the known frames fetches little more than its range. */
            if (offset + length <= reached)
                ck_assert_uint_lt(span.end - span.offset, length + (size_t)3 * FRAME_MAX);
            else
                reached = offset + length;
        }
    }
    free_unsized(&object);
}

/* A read of the last byte begins after offset 0 only if the cache knows the object. */
TEST(the_cache_keeps_objects_apart)
{
    struct unsized object = random_unsized();
    const size_t stored = object.stored.len;
    const size_t last = object.plain.len - 1;
    const struct {
        const char *name;
        struct layout_id id;
        bool is_known;
    } rows[] = {
        {"the first read", {.layout_seal = {2}, .md5 = "a", .stored = stored}, .is_known = false},
        {"another seal", {.layout_seal = {3}, .md5 = "a", .stored = stored}, .is_known = false},
        {"another MD5", {.layout_seal = {2}, .md5 = "b", .stored = stored}, .is_known = false},
        {"another size", {.layout_seal = {2}, .md5 = "a", .stored = stored + 1}, .is_known = false},
        {"the second read", {.layout_seal = {2}, .md5 = "a", .stored = stored}, .is_known = true},
    };
    FOR_EACH (row, rows) {
        struct frame_span span = read_cached(&object, row->id, last, 1);
        ck_row((span.offset > 0) == row->is_known);
    }
    free_unsized(&object);
}

TEST(a_read_of_an_evicted_object_does_not_teach_the_next_object_in_its_slot)
{
    struct unsized object = random_unsized();
    const size_t last = object.plain.len - 1;

    /* Start a read, and then fill the cache with other objects until one takes its slot. */
    struct layout_read evicted = {.id = {.layout_seal = {4}, .stored = object.stored.len}};
    struct layout_read other = evicted;
    (void)layout_cache_span(&evicted, object.first, 0, 1);
    for (int i = 0; i < LAYOUT_CACHE_OBJECTS; i++) {
        other.id.stored++;
        (void)layout_cache_span(&other, object.first, 0, 1);
    }
    ck_assert_uint_eq(other.slot, evicted.slot);

    layout_cache_learn(&evicted, &(struct frame_head){.is_last = true, .length = 1});

    /* The cache knows nothing about the other object, so a read of its last byte starts at 0. */
    ck_assert_uint_eq(read_cached(&object, other.id, last, 1).offset, 0);
    free_unsized(&object);
}

int main(void)
{
    return run_tests();
}
