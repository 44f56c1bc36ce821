/* Tests the formats of tags, locks and their dates, and the rules for changing a lock. */
#include <stdlib.h>

#include "common/base/buf.h"
#include "common/format/iso_time.h"
#include "common/format/objects/properties.h"
#include "common/format/objects/tags.h"
#include "tests/unit/suite.h"

static void random_text(struct buf *out, unsigned *seed, size_t characters)
{
    static const char *const alphabet[] = {"a", "Z", "7", " ",        "+",
                                           "=", "/", "@", "\xc3\xa4", "\xe2\x82\xac"};
    buf_clear(out);
    while (characters--)
        buf_adds(out, alphabet[(size_t)rand_r(seed) % (sizeof alphabet / sizeof alphabet[0])]);
}

/* tags_add() and tags_add_header() return the reason for a refusal, so a true result is an
 * error. */
START_TEST(random_tags_are_found_and_sorted)
{
    unsigned seed = 25;
    struct buf key = BUF_INIT, value = BUF_INIT, tags = BUF_INIT, lines = BUF_INIT;

    for (size_t round = 0; round < 50; round++) {
        buf_clear(&tags);
        for (size_t count = 1; count <= TAGS_PER_OBJECT; count++) {
            random_text(&key, &seed, (size_t)rand_r(&seed) % TAG_KEY_MAX);
            buf_addc(&key, (char)('a' + count));
            random_text(&value, &seed, (size_t)rand_r(&seed) % (TAG_VALUE_MAX + 1));
            ck_assert(!tags_add(&tags, key.data, buf_text(&value), TAGS_PER_OBJECT));

            /* A key cannot be repeated. */
            ck_assert(tags_add(&tags, key.data, "again", TAGS_PER_OBJECT + 1));
            buf_clear(&lines);
            properties_replace(&lines, "", PROPERTY_TAGS, tags.data);
            ck_assert(tags_count(lines.data) == count);
            ck_assert(tags_have(lines.data, key.data, buf_text(&value)));
            ck_assert(!tags_have(lines.data, key.data, "other"));
        }

        /* An eleventh tag is refused. */
        ck_assert(tags_add(&tags, "eleventh", "", TAGS_PER_OBJECT));

        /* The tags are sorted by key. */
        struct tag tag, previous = {"", ""};
        for (size_t at = 0; tags_next(tags.data, tags.len, &at, &tag); previous = tag)
            ck_assert(strcmp(previous.key, tag.key) < 0);
    }

    buf_free(&key);
    buf_free(&value);
    buf_free(&tags);
    buf_free(&lines);
}
END_TEST

START_TEST(a_tag_header_is_normalized_or_refused)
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
    struct buf tags = BUF_INIT;
    ck_assert(!tags_add_header(&tags, "b=x+y%2B&a&c=1=2"));
    ck_assert_str_eq(tags.data, "a=&b=x%20y%2B&c=1%3D2");
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        buf_clear(&tags);
        ck_assert_msg(tags_add_header(&tags, bad[i]), "%s", bad[i]);
    }
    buf_free(&tags);
}
END_TEST

/* A retention is "MODE UNTIL". The last two arguments of object_lock_refusal() and
 * retention_may_change() are the current time, and whether the request bypasses governance. */
START_TEST(a_lock_yields_only_as_its_mode_allows)
{
    static const char *const bad[] = {
        PROPERTY_RETENTION ": COMPLIANCE\n", PROPERTY_RETENTION ": FOREVER 5\n",
        PROPERTY_RETENTION ": GOVERNANCE 5x\n", PROPERTY_RETENTION ": GOVERN 5\n",
        PROPERTY_LEGAL_HOLD ": MAYBE\n"};

    struct object_lock lock;
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
        ck_assert_msg(!object_lock_read(&lock, bad[i]), "%s", bad[i]);

    /* A compliance retention cannot be bypassed, shortened or weakened. */
    ck_assert(object_lock_read(&lock, PROPERTY_RETENTION ": COMPLIANCE 100\n"));
    ck_assert(object_lock_refusal(&lock, 99, true) && !object_lock_refusal(&lock, 100, false));
    const struct retention *old = &lock.retention;
    ck_assert(retention_may_change(old, &(struct retention){RETENTION_COMPLIANCE, 100}, 1, false));
    ck_assert(!retention_may_change(old, &(struct retention){RETENTION_COMPLIANCE, 99}, 1, true));
    ck_assert(!retention_may_change(old, &(struct retention){RETENTION_GOVERNANCE, 200}, 1, true));

    /* A governance retention can be bypassed. */
    ck_assert(object_lock_read(&lock, PROPERTY_RETENTION ": GOVERNANCE 100\n"));
    ck_assert(object_lock_refusal(&lock, 99, false) && !object_lock_refusal(&lock, 99, true));

    /* A legal hold never expires, and cannot be bypassed. */
    ck_assert(object_lock_read(&lock, PROPERTY_LEGAL_HOLD ": ON\n"));
    ck_assert(object_lock_refusal(&lock, UINT64_MAX, true));
}
END_TEST

START_TEST(iso_times_are_parsed_strictly)
{
    static const char *const bad[] = {"",
                                      "2030-01-01",
                                      "2030-01-01T00:00:00+",
                                      "2030-02-29T00:00:00Z",
                                      "2030-00-01T00:00:00Z",
                                      "2030-01-01T24:00:00Z",
                                      "2030-01-01T00:00:00.Z",
                                      "1969-12-31T23:59:59Z"};

    unsigned seed = 25;
    char text[ISO_TIME_TEXT];
    uint64_t ms;
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
        ck_assert_msg(!iso_time_parse(bad[i], &ms), "%s", bad[i]);

    /* Fractions and time zones are understood, and a time without a zone is in UTC. */
    ck_assert(iso_time_parse("1970-01-01T01:30:01.2345+01:30", &ms) && ms == 1234);
    ck_assert(iso_time_parse("1970-01-01T00:00:00.5-0130", &ms) && ms == 5400500);
    ck_assert(iso_time_parse("9999-12-31T23:59:59.999Z", &ms) && ms == 253402300799999);
    ck_assert(iso_time_parse("1970-01-01T00:00:02", &ms) && ms == 2000);

    for (size_t round = 0; round < 1000; round++) {
        uint64_t when = (uint64_t)rand_r(&seed) * 100003;
        ck_assert(iso_time_parse(iso_time_text(when, text), &ms) && ms == when);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {
        random_tags_are_found_and_sorted, a_tag_header_is_normalized_or_refused,
        a_lock_yields_only_as_its_mode_allows, iso_times_are_parsed_strictly, NULL};
    Suite *suite = suite_create("properties");
    suite_case(suite, "properties", tests);
    return suite_run(suite);
}
