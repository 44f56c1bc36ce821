/*
 * How the larder command parses the labels and manifests in a master's record.
 *
 * A label says what a file is: a "replica", or a fragment such as "3of2+1", the third of an erasure
 * code with 2 data fragments and 1 parity fragment. A manifest is "CODE:SIZE:MD5", followed by the
 * MD5 of each fragment. Every record here has two files, both on the volume a:1.
 */
#include "tests/flow/tool/tool_fixture.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/info.h"

#define MD5      "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define MANIFEST "2+1:10:" MD5 ":" MD5 ":" MD5 ":" MD5

/* Single quotes stand for double quotes. Of the items in "missing", only the first names one of the
 * record's files. */
static const char valid[] = "'labels':['replica','3of2+1'],'manifests':['" MANIFEST "'],"
                            "'missing':['3of2+1@a:1','1of2+1@a:1','@',7],'corrupt':['a:1'],"
                            "'garbage':[{'volume':'b:1','label':'12of8+4'}]";
static const char *const invalid[] = {
    "'labels':['1of2+1']",                   /* Too few labels. */
    "'labels':['1of2+1','2of2+1','3of2+1']", /* Too many labels. */
    "'labels':'1of2+1'",
    "'labels':['1of2+1',null]",
    "'labels':['1of2+1','']",
    "'labels':['1of2+1','0of2+1']", /* Fragments are numbered from 1. */
    "'labels':['1of2+1','4of2+1']", /* 2+1 has three fragments. */
    "'labels':['1of2+1','1of9+1']", /* Too many data fragments. */
    "'manifests':[7]",
    ("'manifests':['2+1:10:" MD5 "']"),     /* The fragments' MD5s are missing. */
    "'manifests':['" MANIFEST ":" MD5 "']", /* One MD5 too many. */
    "'garbage':[{'volume':'b:1','label':2}]",
    "'garbage':[{'volume':'b:1','label':'13of8+4'}]", /* 8+4 has twelve fragments. */
    "'garbage':[{'label':'1of2+1'}]",                 /* The volume is missing. */
};

static struct client *client;
static struct info info;

static void setup(void)
{
    fake_server("m:1");
    client = client_new("m:1");
    ck_assert_ptr_nonnull(client);
    info_init(&info);
}

static void teardown(void)
{
    info_free(&info);
    client_free(client);
    fake_clear();
}

/* Lets a fake master respond with a record that has these members, and parses it into `info`. */
static bool parses(const char *members)
{
    char text[1000];
    struct key key;
    enum status st;
    (void)snprintf(text, sizeof text,
                   "{'key':'/k','state':'live','md5':'" MD5 "','volumes':['a:1','a:1'],%s}",
                   members);
    for (char *at = text; (at = strchr(at, '\''));)
        *at = '"';
    (void)fake_answer("http://m:1/k?record", 200, text);
    ck_assert_int_eq(key_from_bytes(&key, "/k", 2), ST_OK);
    info_free(&info);
    info_init(&info);
    bool parsed = info_fetch_quietly(client, &key, &info, &st);
    ck_assert_int_eq(st, parsed ? ST_OK : ST_CORRUPT);
    return parsed;
}

START_TEST(two_files_at_one_location_are_told_apart)
{
    ck_assert(parses(valid));
    /* In these masks, 1 is the replica, and 2 is the fragment. */
    ck_assert_uint_eq(info.record.bad.corrupt, 1);
    ck_assert_uint_eq(info.record.bad.missing, 2);
    ck_assert_str_eq(record_file_md5(&info.record, info.record.labels[1]), MD5);
    ck_assert_uint_eq(info.record.garbage.list[0].label.number, 12);
}
END_TEST

START_TEST(malformed_labels_and_manifests_are_refused)
{
    for (size_t i = 0; i < sizeof invalid / sizeof *invalid; i++)
        ck_assert_msg(!parses(invalid[i]), "%s", invalid[i]);
}
END_TEST

START_TEST(no_changed_character_gives_a_label_out_of_range)
{
    for (size_t i = 0; valid[i]; i++) {
        for (const char *with = "059+:@',"; *with; with++) {
            char text[sizeof valid];
            memcpy(text, valid, sizeof valid);
            text[i] = *with;

            if (!parses(text))
                continue;
            struct label label = info.record.labels[1];
            ck_assert(label.code.data <= CODE_DATA_MAX && label.code.parity <= CODE_PARITY_MAX);
            ck_assert_uint_le(label.number, code_fragments(label.code));
        }
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {two_files_at_one_location_are_told_apart,
                                  malformed_labels_and_manifests_are_refused,
                                  no_changed_character_gives_a_label_out_of_range, NULL};
    Suite *suite = suite_create("tool/info");
    tcase_add_checked_fixture(suite_case(suite, "info", tests), setup, teardown);
    return suite_run(suite);
}
