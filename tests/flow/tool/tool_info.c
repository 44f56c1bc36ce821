/*
 * How the larder command parses the labels and manifests in a master's record.
 *
 * A label says what a file is: a "replica", or a fragment such as "3of2+1", the third of an erasure
 * code with 2 data fragments and 1 parity fragment. A manifest is "CODE:SIZE:MD5", followed by the
 * MD5 of each fragment. Every record here has two files, both on the volume a:1.
 */
#include "tests/flow/tool/tool_fixture.h"
#include "tests/unit/rows.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/info.h"

#define MD5      "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define MANIFEST "2+1:10:" MD5 ":" MD5 ":" MD5 ":" MD5

/* Single quotes stand for double quotes. Of the items in "missing", only the first names one of the
 * record's files. */
static const char valid_members[] = "'labels':['replica','3of2+1'],'manifests':['" MANIFEST "'],"
                                    "'missing':['3of2+1@a:1','1of2+1@a:1','@',7],'corrupt':['a:1'],"
                                    "'garbage':[{'volume':'b:1','label':'12of8+4'}]";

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
    (void)snprintf(text, sizeof text,
                   "{'key':'/k','state':'live','md5':'" MD5 "','volumes':['a:1','a:1'],%s}",
                   members);
    for (char *at = text; *at; at++)
        if (*at == '\'')
            *at = '"';
    (void)fake_answer("http://m:1/k?record", 200, text);

    struct key key;
    ck_assert_int_eq(key_from_bytes(&key, "/k", strlen("/k")), ST_OK);
    info_free(&info);
    info_init(&info);
    enum status st;
    bool parsed = info_fetch_quietly(client, &key, &info, &st);
    ck_assert_int_eq(st, parsed ? ST_OK : ST_CORRUPT);
    return parsed;
}

TEST(two_files_at_one_location_are_told_apart)
{
    ck_assert(parses(valid_members));

    /* The masks have a bit for each of the record's files. */
    enum { REPLICA_BIT = 1 << 0, FRAGMENT_BIT = 1 << 1 };
    ck_assert_uint_eq(info.record.bad.corrupt, REPLICA_BIT);
    ck_assert_uint_eq(info.record.bad.missing, FRAGMENT_BIT);
    ck_assert_str_eq(record_file_md5(&info.record, info.record.labels[1]), MD5);
    ck_assert_uint_eq(info.record.garbage.list[0].label.number, 12);
}

TEST(malformed_labels_and_manifests_are_refused)
{
    static const struct {
        const char *name;
        const char *members;
    } rows[] = {
        {"too few labels", "'labels':['1of2+1']"},
        {"too many labels", "'labels':['1of2+1','2of2+1','3of2+1']"},
        {"the labels are not a list", "'labels':'1of2+1'"},
        {"a label is null", "'labels':['1of2+1',null]"},
        {"a label is empty", "'labels':['1of2+1','']"},
        {"fragments are numbered from 1", "'labels':['1of2+1','0of2+1']"},
        {"2+1 has only three fragments", "'labels':['1of2+1','4of2+1']"},
        {"too many data fragments", "'labels':['1of2+1','1of9+1']"},
        {"a manifest is a number", "'manifests':[7]"},
        {"a manifest lacks the fragments' MD5s", "'manifests':['2+1:10:" MD5 "']"},
        {"a manifest has one MD5 too many", "'manifests':['" MANIFEST ":" MD5 "']"},
        {"the label of garbage is a number", "'garbage':[{'volume':'b:1','label':2}]"},
        {"8+4 has only twelve fragments", "'garbage':[{'volume':'b:1','label':'13of8+4'}]"},
        {"garbage lacks its volume", "'garbage':[{'label':'1of2+1'}]"},
    };

    FOR_EACH (row, rows)
        ck_row(!parses(row->members));
}

TEST(no_changed_character_gives_a_label_out_of_range)
{
    unsigned accepted = 0;
    for (size_t i = 0; valid_members[i]; i++) {
        for (const char *replacement = "059+:@',"; *replacement; replacement++) {
            char text[sizeof valid_members];
            memcpy(text, valid_members, sizeof valid_members);
            text[i] = *replacement;

            if (!parses(text))
                continue;
            accepted++;
            struct label label = info.record.labels[1];
            ck_assert(label.code.data <= CODE_DATA_MAX);
            ck_assert(label.code.parity <= CODE_PARITY_MAX);
            ck_assert_uint_le(label.number, code_fragments(label.code));
        }
    }
    ck_assert_uint_gt(accepted, 0);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
