/*
 * The file of webhook targets as people save it, and the stored form of a notification.
 *
 * Each line of the file is "NAME URL [TOKEN]".
 */
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/format/notification_entry.h"
#include "common/format/objects/key.h"
#include "common/format/webhook_targets.h"
#include "tests/unit/suite.h"

static struct webhook_targets targets;

static void expect_thumbs(const char *text, size_t len)
{
    struct buf why = BUF_INIT;
    ck_assert_msg(webhook_targets_parse(&targets, text, len, &why), "%s", buf_text(&why));
    ck_assert_uint_eq(targets.count, 1);
    ck_assert_str_eq(targets.list[0].name, "thumbs");
    ck_assert_str_eq(targets.list[0].url, "https://app.example/A?b");
    ck_assert_str_eq(targets.list[0].token, "s3#cr3t");
}

START_TEST(ordinary_spellings_give_the_same_target)
{
    static const char *const texts[] = {
        "thumbs https://app.example/A?b s3#cr3t",
        "\xef\xbb\xbf# comment\r\n\r\n  Thumbs\tHTTPS://app.example/A?b \t s3#cr3t # old\r\n",
        "# comment\rthumbs\xc2\xa0\"https://app.example/A?b#part\" 's3#cr3t'\r",
    };

    struct buf utf16 = BUF_INIT;
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        expect_thumbs(texts[i], strlen(texts[i]));

    /* The file may also be in UTF-16. */
    buf_adds(&utf16, "\xff\xfe");
    for (const char *at = texts[0]; *at; at++)
        buf_add(&utf16, (char[]){*at, 0}, 2);
    expect_thumbs(utf16.data, utf16.len);
    buf_free(&utf16);
}
END_TEST

static void expect_refusal(const char *text, const char *expected)
{
    struct buf why = BUF_INIT;
    ck_assert(!webhook_targets_parse(&targets, text, strlen(text), &why));
    ck_assert_msg(strstr(why.data, expected) && !strstr(why.data, "hush"), "%s", why.data);
    buf_free(&why);
}

START_TEST(a_refusal_names_the_line_and_quotes_nothing)
{
    struct buf many = BUF_INIT;

    /* Each secret part is "hush", which no message may quote. */
    expect_refusal("\r\nhush", "line 2: the URL is missing");
    expect_refusal("https://hush.example/ hush", "line 1: a name must have");
    expect_refusal("a,https://hush.example/,hush", "separated by spaces");
    expect_refusal("a hush.example/hush", "must begin with http://");
    expect_refusal("a http://hush:hush@hush.example/", "user name or password");
    expect_refusal("a http://hush.example:hush/", "port");
    expect_refusal("a http://hush.example/\xc3\xa9", "percent-encode");
    expect_refusal("a http://h/ hush\xc3\xa9", "printable ASCII");
    expect_refusal("a http://h/\nA http://hush/", "line 2: another target has the same name");

    for (int i = 0; i <= WEBHOOK_TARGETS_MAX; i++)
        buf_addf(&many, "t%d http://h/\n", i);
    expect_refusal(many.data, "line 17: a store can have at most 16");
    buf_free(&many);
}
END_TEST

static void add_random_text(struct buf *out, unsigned *seed)
{
    static const char *const pieces[] = {"a",  " ", "+",  "%",  "%41", "/",       "\"",
                                         "\\", "}", "\n", "\r", "\1",  "\xc3\xa9"};
    for (int n = 1 + rand_r(seed) % 8; n > 0; n--)
        buf_adds(out, pieces[(size_t)rand_r(seed) % (sizeof pieces / sizeof *pieces)]);
}

START_TEST(any_name_reaches_the_json_as_text)
{
    for (unsigned seed = 1, round = 0; round < 2000; round++) {
        struct buf key = BUF_INIT, rule = BUF_INIT, stored = BUF_INIT, body = BUF_INIT;
        struct buf query = BUF_INIT;
        char name[64];
        buf_adds(&key, "/photos/");
        add_random_text(&key, &seed);
        add_random_text(&rule, &seed);
        struct notification_entry entry = {.event = "s3:ObjectCreated:Put",
                                           .time_ms = 1000,
                                           .size = round,
                                           .etag = "abc",
                                           .version = "",
                                           .rule = rule.data,
                                           .key = key.data,
                                           .headers =
                                               "Larder-Tags: hidden\nx-amz-meta-a-b: \"c\"\n",
                                           .least_sequencer = round};

        notification_entry_encode(&stored, &entry);
        ck_assert(notification_entry_decode(&entry, stored.data));
        ck_assert_uint_eq(entry.least_sequencer, round);

        /* The tags stay private, and the other texts arrive unchanged. */
        notification_entry_json(&body, &entry, round);
        ck_assert_ptr_null(strstr(body.data, "hidden"));
        struct json *json = json_parse(body.data, body.len, NULL);
        const struct json *s3 = json_member(json_item(json_member(json, "Records"), 0), "s3");
        const struct json *object = json_member(s3, "object");
        ck_assert_str_eq(string_member(json, "Key"), key.data + 1);
        ck_assert_str_eq(string_member(s3, "configurationId"), rule.data);
        ck_assert_int_eq(json_int(json_member(object, "size"), -1), round);
        ck_assert_str_eq(string_member(json_member(object, "userMetadata"), "X-Amz-Meta-A-B"),
                         "\"c\"");

        /* The object's key is encoded as in a query. */
        buf_addf(&query, "k=%s", string_member(object, "key"));
        ck_assert_int_gt(key_query(query.data, query.len, "k", name, sizeof name), 0);
        ck_assert_str_eq(name, key.data + strlen("/photos/"));

        json_free(json);
        buf_free(&key);
        buf_free(&rule);
        buf_free(&stored);
        buf_free(&body);
        buf_free(&query);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("webhooks");
    suite_case(suite, "formats",
               (const TTest *const[]){ordinary_spellings_give_the_same_target,
                                      a_refusal_names_the_line_and_quotes_nothing,
                                      any_name_reaches_the_json_as_text, NULL});
    return suite_run(suite);
}
