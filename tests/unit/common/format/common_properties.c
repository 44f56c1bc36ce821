/* Tests the formats of tags, locks and their dates, and the rules for changing a lock. */
#include <stdcountof.h>
#include <stdlib.h>

#include "common/base/buf.h"
#include "common/format/iso_time.h"
#include "common/format/objects/properties.h"
#include "common/format/objects/tags.h"
#include "tests/unit/rows.h"

static void random_text(struct buf *out, unsigned *seed, size_t characters)
{
    static const char *const alphabet[] = {"a", "Z", "7", " ",        "+",
                                           "=", "/", "@", "\xc3\xa4", "\xe2\x82\xac"};
    buf_clear(out);
    while (characters--)
        buf_adds(out, alphabet[(size_t)rand_r(seed) % countof(alphabet)]);
}

/* tags_add() and tags_add_header() return the reason for a refusal, or NULL. */
TEST(random_tags_are_found_and_sorted)
{
    unsigned seed = 25;
    struct buf key = {};
    struct buf value = {};
    struct buf tags = {};
    struct buf lines = {};

    for (size_t round = 0; round < 50; round++) {
        buf_clear(&tags);
        for (size_t count = 1; count <= TAGS_PER_OBJECT; count++) {
            random_text(&key, &seed, (size_t)rand_r(&seed) % TAG_KEY_MAX);
            buf_addc(&key, (char)('a' + count)); /* This makes the key unique. */
            random_text(&value, &seed, (size_t)rand_r(&seed) % (TAG_VALUE_MAX + 1));
            ck_assert_ptr_null(tags_add(&tags, key.data, buf_text(&value), TAGS_PER_OBJECT));

            /* A key cannot be repeated, even if the limit allows another tag. */
            ck_assert_ptr_nonnull(tags_add(&tags, key.data, "again", TAGS_PER_OBJECT + 1));

            /* The tag is found in the stored header, and only with its own value. */
            buf_clear(&lines);
            properties_replace(&lines, "", PROPERTY_TAGS, tags.data);
            ck_assert(tags_count(lines.data) == count);
            ck_assert(tags_have(lines.data, key.data, buf_text(&value)));
            ck_assert(!tags_have(lines.data, key.data, "other"));
        }

        /* An eleventh tag is refused. */
        ck_assert_ptr_nonnull(tags_add(&tags, "eleventh", "", TAGS_PER_OBJECT));

        /* The tags are sorted by key. */
        struct tag previous = {"", ""};
        struct tag tag;
        size_t offset = 0;
        while (tags_next(tags.data, tags.len, &offset, &tag)) {
            ck_assert_str_lt(previous.key, tag.key);
            previous = tag;
        }
    }

    buf_free(&key);
    buf_free(&value);
    buf_free(&tags);
    buf_free(&lines);
}

TEST(a_tag_header_is_sorted_and_encoded_again)
{
    SCOPED_BUF tags = {};

    ck_assert_ptr_null(tags_add_header(&tags, "b=x+y%2B&a&c=1=2"));

    ck_assert_str_eq(tags.data, "a=&b=x%20y%2B&c=1%3D2");
}

TEST(a_malformed_tag_header_is_refused)
{
    static const char *const bad[] = {
        "=v",      /* an empty key */
        "a=1&a=2", /* a repeated key */
        "a=%",     /* an incomplete escape */
        "a=%00",   /* a NUL */
        "a=%0A",   /* a line break */
        "a=%ff",   /* invalid UTF-8 */
        "aws:x=1", /* a reserved prefix */
        "a=%3C",   /* the character '<' */
    };
    FOR_EACH (header, bad) {
        SCOPED_BUF tags = {};
        ck_assert_msg(tags_add_header(&tags, *header) != NULL, "accepted %s", *header);
    }
}

/* A retention is "MODE UNTIL", where UNTIL is a time in milliseconds. */
TEST(a_malformed_lock_is_refused)
{
    static const char *const bad[] = {
        PROPERTY_RETENTION ": COMPLIANCE\n", PROPERTY_RETENTION ": FOREVER 5\n",
        PROPERTY_RETENTION ": GOVERNANCE 5x\n", PROPERTY_RETENTION ": GOVERN 5\n",
        PROPERTY_LEGAL_HOLD ": MAYBE\n"};

    struct object_lock lock;
    FOR_EACH (header, bad)
        ck_assert_msg(!object_lock_read(&lock, *header), "accepted %s", *header);
}

/* Whether a request asks to bypass governance. */
static const bool with_bypass = true;
static const bool without_bypass = false;

static struct object_lock lock_of(const char *headers)
{
    struct object_lock lock;
    ck_assert(object_lock_read(&lock, headers));
    return lock;
}

static bool is_locked_at(const struct object_lock *lock, uint64_t now_ms, bool bypass)
{
    return object_lock_refusal(lock, now_ms, bypass);
}

TEST(a_compliance_retention_cannot_be_bypassed_but_expires)
{
    struct object_lock lock = lock_of(PROPERTY_RETENTION ": COMPLIANCE 100\n");

    ck_assert(is_locked_at(&lock, 99, with_bypass));
    ck_assert(!is_locked_at(&lock, 100, without_bypass));
}

TEST(a_compliance_retention_cannot_be_shortened_or_weakened)
{
    struct object_lock lock = lock_of(PROPERTY_RETENTION ": COMPLIANCE 100\n");
    const struct retention same = {RETENTION_COMPLIANCE, .until_ms = 100};
    const struct retention shorter = {RETENTION_COMPLIANCE, .until_ms = 99};
    const struct retention weaker = {RETENTION_GOVERNANCE, .until_ms = 200};
    const uint64_t now_ms = 1;

    ck_assert(retention_may_change(&lock.retention, &same, now_ms, without_bypass));
    ck_assert(!retention_may_change(&lock.retention, &shorter, now_ms, with_bypass));
    ck_assert(!retention_may_change(&lock.retention, &weaker, now_ms, with_bypass));
}

TEST(a_governance_retention_can_be_bypassed)
{
    struct object_lock lock = lock_of(PROPERTY_RETENTION ": GOVERNANCE 100\n");

    ck_assert(is_locked_at(&lock, 99, without_bypass));
    ck_assert(!is_locked_at(&lock, 99, with_bypass));
}

TEST(a_legal_hold_never_expires_and_cannot_be_bypassed)
{
    struct object_lock lock = lock_of(PROPERTY_LEGAL_HOLD ": ON\n");

    ck_assert(is_locked_at(&lock, UINT64_MAX, with_bypass));
}

TEST(incomplete_and_impossible_iso_times_are_refused)
{
    static const char *const bad[] = {"",
                                      "2030-01-01",
                                      "2030-01-01T00:00:00+",
                                      "2030-02-29T00:00:00Z",
                                      "2030-00-01T00:00:00Z",
                                      "2030-01-01T24:00:00Z",
                                      "2030-01-01T00:00:00.Z",
                                      "1969-12-31T23:59:59Z"};

    uint64_t ms;
    FOR_EACH (text, bad)
        ck_assert_msg(!iso_time_parse(*text, &ms), "accepted %s", *text);
}

static uint64_t ms_of(const char *iso_time)
{
    uint64_t ms;
    ck_assert_msg(iso_time_parse(iso_time, &ms), "refused %s", iso_time);
    return ms;
}

TEST(an_iso_time_may_have_a_fraction_and_a_zone_and_is_otherwise_in_utc)
{
    ck_assert_uint_eq(ms_of("1970-01-01T01:30:01.2345+01:30"), 1234);
    ck_assert_uint_eq(ms_of("1970-01-01T00:00:00.5-0130"), 90 * 60 * 1000 + 500);
    ck_assert_uint_eq(ms_of("9999-12-31T23:59:59.999Z"), 253402300799999);
    ck_assert_uint_eq(ms_of("1970-01-01T00:00:02"), 2000);
}

TEST(a_printed_iso_time_is_read_back)
{
    unsigned seed = 25;
    for (size_t round = 0; round < 1000; round++) {
        /* The factor spreads the times over several thousand years. */
        uint64_t ms = (uint64_t)rand_r(&seed) * 100003;
        char text[ISO_TIME_TEXT];
        ck_assert_uint_eq(ms_of(iso_time_text(ms, text)), ms);
    }
}

int main(void)
{
    return run_tests();
}
