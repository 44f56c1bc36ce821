/*
 * The stored form of bucket settings, and the parser of the versioning state.
 *
 * A bucket's settings are stored as one JSON object, with a number that rises with each change, and
 * the document of each setting. If the master cannot understand all of it, the settings are
 * *unknown*, and the requests that depend on them fail.
 */
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "master/buckets/value.h"
#include "master/buckets/versioning.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"

static struct setting_error error; /* The error of the last decode(). */

/* Decodes the settings, and checks that `error` is set exactly if they are unknown. */
static struct bucket_settings *decode(const char *json, size_t len)
{
    error = (struct setting_error){};
    struct bucket_settings *settings = settings_decode("b", json, len, &error);
    ck_assert_ptr_nonnull(settings);
    ck_assert(settings->unknown == (error.code[0] != 0));
    return settings;
}

TEST(only_enabled_and_suspended_are_versioning_states)
{
    static const struct {
        const char *name, *content;
        const char *code; /* The expected error, or "". */
        enum versioning state;
    } cases[] = {
        {.name = "enabled",
         .content = "<Status>Enabled</Status>",
         .code = "",
         .state = VERSIONING_ENABLED},
        {.name = "suspended",
         .content = "<MfaDelete>Disabled</MfaDelete><Status>Suspended</Status>",
         .code = "",
         .state = VERSIONING_SUSPENDED},
        {.name = "MFA delete",
         .content = "<Status>Enabled</Status><MfaDelete>Enabled</MfaDelete>",
         .code = "NotImplemented"},
        {.name = "disabled", .content = "<Status>Disabled</Status>", .code = "MalformedXML"},
        {.name = "a repeated status",
         .content = "<Status>Enabled</Status><Status>Enabled</Status>",
         .code = "MalformedXML"},
        {.name = "no status", .content = "", .code = "IllegalVersioningConfigurationException"},
    };

    FOR_EACH (row, cases) {
        struct buf xml = {}, json = {};
        buf_addf(&xml, "<VersioningConfiguration>%s</VersioningConfiguration>", row->content);
        const char *documents[SETTING_COUNT] = {[SETTING_VERSIONING] = xml.data};
        const uint64_t number = 1;
        settings_encode(&json, number, documents);

        struct bucket_settings *settings = decode(json.data, json.len);
        ck_row(strcmp(error.code, row->code) == 0);
        ck_row(settings->versioning == row->state);

        bucket_settings_release(settings);
        buf_free(&xml);
        buf_free(&json);
    }
}

TEST(settings_that_are_not_understood_are_unknown)
{
    static const struct {
        const char *name, *json;
    } rows[] = {
        {"no text", ""},
        {"no number", "{}"},
        {"not an object", "[]"},
        {"an unknown setting", "{\"number\":1,\"future\":\"x\"}"},
        {"a document that is no text", "{\"number\":1,\"tagging\":5}"},
    };

    FOR_EACH (row, rows) {
        struct bucket_settings *settings = decode(row->json, strlen(row->json));
        ck_row(settings->unknown);
        bucket_settings_release(settings);
    }
}

enum { ROUNDS = 2000 };

static unsigned seed = 1;

/* Encodes settings that have versioning and random tags. `tags` receives the tags' document, which
 * has a quote, a newline and a character outside ASCII. */
static void encode_random_settings(struct buf *json, uint64_t number, struct buf *tags)
{
    buf_adds(tags, "<Tagging a=\"b\">\n<TagSet>");
    for (int i = rand_r(&seed) % 5; i > 0; i--)
        buf_addf(tags, "<Tag><Key>é%d</Key><Value>%d</Value></Tag>", i, rand_r(&seed));
    buf_adds(tags, "</TagSet></Tagging>");

    const char *documents[SETTING_COUNT] = {[SETTING_VERSIONING] = VERSIONING_ENABLED_DOCUMENT,
                                            [SETTING_TAGS] = tags->data};
    settings_encode(json, number, documents);
}

static void assert_unknown_or_complete(const char *json, size_t len)
{
    struct bucket_settings *settings = decode(json, len);
    if (!settings->unknown) {
        ck_assert_int_eq(settings->versioning, VERSIONING_ENABLED);
        ck_assert_ptr_nonnull(settings->text[SETTING_TAGS]);
    }
    bucket_settings_release(settings);
}

TEST(settings_are_encoded_as_one_line_and_decoded_unchanged)
{
    for (int round = 0; round < ROUNDS; round++) {
        SCOPED_BUF json = {}, tags = {};
        uint64_t number = (uint64_t)rand_r(&seed) + 1;
        encode_random_settings(&json, number, &tags);
        ck_assert_ptr_null(strchr(json.data, '\n'));

        struct bucket_settings *settings = decode(json.data, json.len);

        ck_assert(!settings->unknown);
        ck_assert_uint_eq(settings->number, number);
        ck_assert_str_eq(settings->text[SETTING_TAGS], tags.data);
        bucket_settings_release(settings);
    }
}

TEST(truncation_or_a_changed_byte_never_loses_a_setting_silently)
{
    for (int round = 0; round < ROUNDS; round++) {
        SCOPED_BUF json = {}, tags = {};
        uint64_t number = (uint64_t)rand_r(&seed) + 1;
        encode_random_settings(&json, number, &tags);

        size_t truncated_len = (size_t)rand_r(&seed) % json.len;
        assert_unknown_or_complete(json.data, truncated_len);

        size_t position = (size_t)rand_r(&seed) % json.len;
        json.data[position] = (char)rand_r(&seed);
        assert_unknown_or_complete(json.data, json.len);
    }
}

int main(void)
{
    return run_tests();
}
