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
#include "tests/unit/suite.h"

static struct setting_error error;

/* Decodes the settings, and checks that `error` is set exactly if they are unknown. */
static struct bucket_settings *decode(const char *json, size_t len)
{
    error = (struct setting_error){0};
    struct bucket_settings *settings = settings_decode("b", json, len, &error);
    ck_assert_ptr_nonnull(settings);
    ck_assert(settings->unknown == (error.code[0] != 0));
    return settings;
}

START_TEST(only_enabled_and_suspended_are_versioning_states)
{
    static const struct {
        const char *content, *code;
        enum versioning state;
    } cases[] = {
        {"<Status>Enabled</Status>", "", VERSIONING_ENABLED},
        {"<MfaDelete>Disabled</MfaDelete><Status>Suspended</Status>", "", VERSIONING_SUSPENDED},
        {"<Status>Enabled</Status><MfaDelete>Enabled</MfaDelete>", "NotImplemented", 0},
        {"<Status>Disabled</Status>", "MalformedXML", 0},
        {"<Status>Enabled</Status><Status>Enabled</Status>", "MalformedXML", 0},
        {"", "IllegalVersioningConfigurationException", 0},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct buf xml = BUF_INIT, json = BUF_INIT;
        buf_addf(&xml, "<VersioningConfiguration>%s</VersioningConfiguration>", cases[i].content);
        settings_encode(&json, 1, (const char *[SETTING_COUNT]){[SETTING_VERSIONING] = xml.data});

        struct bucket_settings *settings = decode(json.data, json.len);
        ck_assert_str_eq(error.code, cases[i].code);
        ck_assert_int_eq(settings->versioning, cases[i].state);

        bucket_settings_release(settings);
        buf_free(&xml);
        buf_free(&json);
    }
}
END_TEST

START_TEST(what_is_not_understood_is_unknown)
{
    static const char *const values[] = {"", "{}", "[]", "{\"number\":1,\"future\":\"x\"}",
                                         "{\"number\":1,\"tagging\":5}"};
    for (size_t i = 0; i < sizeof values / sizeof values[0]; i++) {
        struct bucket_settings *settings = decode(values[i], strlen(values[i]));
        ck_assert(settings->unknown);
        bucket_settings_release(settings);
    }
}
END_TEST

/* A value that is truncated or has a changed byte never loses a setting silently. */
START_TEST(random_values_come_back_or_are_unknown)
{
    unsigned seed = 1;
    for (int round = 0; round < 2000; round++) {
        struct buf xml = BUF_INIT, json = BUF_INIT;
        uint64_t number = (uint64_t)rand_r(&seed) + 1;
        buf_adds(&xml, "<Tagging a=\"b\">\n<TagSet>");
        for (int i = rand_r(&seed) % 5; i > 0; i--)
            buf_addf(&xml, "<Tag><Key>é%d</Key><Value>%d</Value></Tag>", i, rand_r(&seed));
        buf_adds(&xml, "</TagSet></Tagging>");
        const char *text[SETTING_COUNT] = {
            [SETTING_VERSIONING] = VERSIONING_ENABLED_DOCUMENT, [SETTING_TAGS] = xml.data};
        settings_encode(&json, number, text);
        ck_assert_ptr_null(strchr(json.data, '\n'));
        struct bucket_settings *settings = decode(json.data, json.len);
        ck_assert(!settings->unknown && settings->number == number);
        ck_assert_str_eq(settings->text[SETTING_TAGS], xml.data);
        bucket_settings_release(settings);

        /* Odd rounds truncate the value at a random byte, and even rounds change that byte. */
        size_t at = (size_t)rand_r(&seed) % json.len;
        json.data[at] = (char)rand_r(&seed);
        settings = decode(json.data, round % 2 ? at : json.len);
        ck_assert(settings->unknown ||
                  (settings->versioning == VERSIONING_ENABLED && settings->text[SETTING_TAGS]));
        bucket_settings_release(settings);
        buf_free(&xml);
        buf_free(&json);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {only_enabled_and_suspended_are_versioning_states,
                                  what_is_not_understood_is_unknown,
                                  random_values_come_back_or_are_unknown, NULL};
    Suite *suite = suite_create("master_settings");
    suite_case(suite, "values", tests);
    return suite_run(suite);
}
