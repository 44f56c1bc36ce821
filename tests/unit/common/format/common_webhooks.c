/*
 * The file of webhook targets as people save it, and the stored form of a notification.
 *
 * Each line of the file is "NAME URL [TOKEN]".
 */
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/format/notification_entry.h"
#include "common/format/objects/key.h"
#include "common/format/webhook_targets.h"
#include "tests/unit/rows.h"

static const char plain_file[] = "thumbs https://app.example/A?b s3#cr3t";

/* Checks that the file has one target, which is the same as in `plain_file`. */
static void assert_means_the_same_as_plain_file(const char *text, size_t len)
{
    static struct webhook_targets targets;
    SCOPED_BUF why = {};
    bool accepted = webhook_targets_parse(&targets, text, len, &why);

    ck_assert_msg(accepted, "%s", buf_text(&why));
    ck_assert_uint_eq(targets.count, 1);
    ck_assert_str_eq(targets.list[0].name, "thumbs");
    ck_assert_str_eq(targets.list[0].url, "https://app.example/A?b");
    ck_assert_str_eq(targets.list[0].token, "s3#cr3t");
}

TEST(ordinary_spellings_give_the_same_target)
{
    static const char *const texts[] = {
        plain_file,
        /* A byte order mark, CRLF, comments, tabs and capital letters. */
        "\xef\xbb\xbf# comment\r\n\r\n  Thumbs\tHTTPS://app.example/A?b \t s3#cr3t # old\r\n",
        /* CR alone, a no-break space, quotes, and a fragment in the URL. */
        "# comment\rthumbs\xc2\xa0\"https://app.example/A?b#part\" 's3#cr3t'\r",
    };

    FOR_EACH (text, texts)
        assert_means_the_same_as_plain_file(*text, strlen(*text));
}

TEST(a_file_in_utf16_is_accepted)
{
    SCOPED_BUF utf16 = {};
    buf_adds(&utf16, "\xff\xfe"); /* The byte order mark for little-endian. */
    for (const char *at = plain_file; *at; at++) {
        const char code_unit[] = {*at, 0};
        buf_add(&utf16, code_unit, sizeof code_unit);
    }

    assert_means_the_same_as_plain_file(utf16.data, utf16.len);
}

/* The tests write "hush" wherever a file may have a secret, so no message may quote that word. */
static void assert_refused(const char *text, const char *part_of_message)
{
    static struct webhook_targets targets;
    SCOPED_BUF why = {};
    ck_assert(!webhook_targets_parse(&targets, text, strlen(text), &why));
    ck_assert_msg(strstr(why.data, part_of_message), "%s", why.data);
    ck_assert_msg(!strstr(why.data, "hush"), "a secret is quoted: %s", why.data);
}

TEST(a_refusal_names_its_cause_and_quotes_no_secret)
{
    assert_refused("\r\nhush", "line 2: the URL is missing");
    assert_refused("https://hush.example/ hush", "line 1: a name must have");
    assert_refused("a,https://hush.example/,hush", "separated by spaces");
    assert_refused("a hush.example/hush", "must begin with http://");
    assert_refused("a http://hush:hush@hush.example/", "user name or password");
    assert_refused("a http://hush.example:hush/", "port");
    assert_refused("a http://hush.example/\xc3\xa9", "percent-encode");
    assert_refused("a http://h/ hush\xc3\xa9", "printable ASCII");
    assert_refused("a http://h/\nA http://hush/", "line 2: another target has the same name");
}

TEST(one_target_too_many_is_refused)
{
    SCOPED_BUF file = {};
    for (int i = 0; i < WEBHOOK_TARGETS_MAX + 1; i++)
        buf_addf(&file, "t%d http://h/\n", i);

    assert_refused(file.data, "line 17: a store can have at most 16");
}

/* Appends 1 to 8 pieces, most of which need escaping in a URL or in JSON. */
static void add_random_text(struct buf *out, unsigned *seed)
{
    static const char *const pieces[] = {"a",  " ", "+",  "%",  "%41", "/",       "\"",
                                         "\\", "}", "\n", "\r", "\1",  "\xc3\xa9"};
    for (int n = 1 + rand_r(seed) % 8; n > 0; n--)
        buf_adds(out, pieces[(size_t)rand_r(seed) % countof(pieces)]);
}

TEST(any_key_and_rule_name_reach_the_webhook_unchanged)
{
    unsigned seed = 1;
    for (unsigned round = 0; round < 2000; round++) {
        SCOPED_BUF key = {};
        buf_adds(&key, "/photos/");
        add_random_text(&key, &seed);
        SCOPED_BUF rule = {};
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

        /* The notification is stored, read back, and turned into the body for the webhook. */
        SCOPED_BUF stored = {};
        notification_entry_encode(&stored, &entry);
        ck_assert(notification_entry_decode(&entry, stored.data));
        ck_assert_uint_eq(entry.least_sequencer, round);
        SCOPED_BUF body = {};
        notification_entry_json(&body, &entry, round);

        /* The tags stay private. */
        ck_assert_ptr_null(strstr(body.data, "hidden"));

        /* The other texts arrive unchanged. */
        SCOPED_JSON *json = json_parse(body.data, body.len, NULL);
        const struct json *record = json_item(json_member(json, "Records"), 0);
        const struct json *s3 = json_member(record, "s3");
        const struct json *object = json_member(s3, "object");
        const struct json *metadata = json_member(object, "userMetadata");
        ck_assert_str_eq(string_member(json, "Key"), key.data + strlen("/"));
        ck_assert_str_eq(string_member(s3, "configurationId"), rule.data);
        ck_assert_int_eq(json_int(json_member(object, "size"), -1), round);
        ck_assert_str_eq(string_member(metadata, "X-Amz-Meta-A-B"), "\"c\"");

        /* The object's key is encoded as in a query, so the parser for queries decodes it. */
        SCOPED_BUF query = {};
        buf_addf(&query, "k=%s", string_member(object, "key"));
        char decoded[64];
        ck_assert_int_gt(key_query(query.data, query.len, "k", decoded, sizeof decoded), 0);
        ck_assert_str_eq(decoded, key.data + strlen("/photos/"));
    }
}

int main(void)
{
    return run_tests();
}
