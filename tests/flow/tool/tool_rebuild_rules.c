/*
 * What `larder rebuild` writes into the index, when it reports a loss, and when it refuses to run.
 *
 * Files and records are written as clauses between commas. In "5 A a b", 5 is the generation (the
 * version's number), A or B is the content, and "a" and "b" are replicas on the volumes a:1 and
 * b:1. "a2" is fragment 2 of the code 2+1 on a:1. A file without A or B is bare: it has lost its
 * attributes, which hold its MD5 and headers. An object has 10 bytes, so "size=9" is corrupt. Its
 * time is 1000 ms, or 200000 ms if it is "new". A record starts with its state, as in "live 5 A a
 * b". The volume d:1 is down. In an expected text, '*' matches anything.
 *
 * In a record, "few" means under-replicated, "suspect" that all replicas must be checked, and
 * "garbage" lists files to remove. A tombstone records that the generations up to its number are
 * deleted. A volume moves a corrupt file into its quarantine, and marks it as "needed" if its
 * version is known not to have been deleted. A draft is a fragment that has never been sealed with
 * its object's manifest.
 *
 * A file may also be "quarantined" (at the time "found="), "unreadable", "unlinked", "typed" (it
 * has a Content-Type) or have "bad_headers". "compliance" and "governance" are locks, and "expired"
 * is a compliance lock that has ended. "created=" and "modified=" set its times. "version",
 * "marker", "null-marker" and "mkv" (minikeyvalue) say how it is named.
 *
 * The key is "/b/k", unless a row names another. "5v" is version 5 of that key, and "5s" is that
 * version's sidecar, which holds later changes to its tags and lock. B_SETTINGS is the internal
 * object with the settings of the bucket "b". An owner line is "STORE EPOCH SEQUENCE DISK MASTER",
 * and names the master that may change a disk. A shard list is "STORE VERSION LAST-SHARD
 * SHARD=MASTER...". `responses` override those of the fake servers. `status` is the expected exit
 * status, and `says` a part of the output.
 */
#include "common/base/json_writer.h"
#include "common/base/loop.h"
#include "common/format/owner.h"
#include "tests/flow/tool/rebuild_fixture.h"
#include "tests/flow/tool/recovery_fixture.h"
#include "tests/unit/fake.h"
#include "tests/unit/rows.h"
#include "tools/larder/recovery/topology.h"
#include "tools/larder/server/disks/giving_up.h"
#include "tools/larder/server/machine.h"
#include "tools/larder/server/network/network.h"
#include "tools/larder/server/processes/child.h"
#include "tools/larder/server/processes/programs.h"

/* These are the settings of a bucket without and with object lock. */
#define PLAIN              "{'number':1}"
#define LOCKING            "{'number':2,'object-lock':'x'}"
#define LOST_TAGS          "Larder-Tags: &\n" /* This value marks the tags as lost. */
#define HOLD               "Larder-Legal-Hold: ON\n"
#define DISK(volume, json) HEALTH(volume, "'subvolumes':{'sv01':{" json "}}")
#define SV01_GIVEN_UP                                                                              \
    MEMBERS("a:1", "'version':1,'volumes':[{'name':'a:1','address':'a:1','given_up':['sv01']}]")
#define B_GIVEN_UP MEMBERS("a:1", "'version':2,'given_up':['b:1']")

/* An entry of the index. "!i" KEY has the metadata, as "I1 GENERATION SIZE TIME MD5" followed by
 * headers. "!w" KEY has a key's pending work, "!b" BUCKET a bucket's settings, "!v" NAME a volume,
 * and "!t" EPOCH an epoch's last sequence number. "!mid" has the index's ID, followed by marks that
 * keep older masters out. An expected value of "" means that the entry is absent. */
struct entry {
    const char *key, *value;
};

struct row {
    const char *name;
    const char *options;
    struct stored_key keys[KEYS_MAX]; /* Each key's files on the volumes. */
    struct response responses[RESPONSES_MAX];
    struct entry old; /* An entry of the old index. */

    /* The expected results. The texts other than `record` are patterns. */
    const char *record; /* The record of "/b/k". */
    const char *meta;   /* The metadata of "/b/k", which is the entry "!i/b/k". */
    struct entry entries[3];
    const char *says;
    int status;
    bool is_refused; /* No index is created. */
};

/* `db` is the path of the index, in the test's temporary directory. */
static void write_old_index(const struct entry *entry)
{
    struct ldb *index;
    struct ldb_batch *batch = ldb_batch_new();
    OK(ldb_open(&index, db, &(struct ldb_options){.create = true}, NULL));
    ldb_batch_put(batch, entry->key, strlen(entry->key), entry->value, strlen(entry->value));
    OK(ldb_write(index, batch, false, NULL));
    ldb_batch_free(batch);
    ldb_close(index);
}

static void match_entry(const char *name, const char *key, const char *pattern)
{
    SCOPED_BUF value = read_index(key);
    match_row(name, buf_text(&value), pattern);
}

static void check_entries(const struct row *row)
{
    if (row->record) {
        SCOPED_BUF value = read_index("/b/k");
        SCOPED_BUF work = read_index("!w/b/k");
        SCOPED_RECORD record = {};
        OK(record_decode(&record, value.data, value.len, work.data, work.len));
        SCOPED_BUF text = {};
        describe_record(&text, &record);
        compare_row(row->name, buf_text(&text), row->record);
    }
    if (row->meta)
        match_entry(row->name, "!i/b/k", row->meta);
    for (size_t i = 0; i < countof(row->entries) && row->entries[i].key; i++)
        match_entry(row->name, row->entries[i].key, row->entries[i].value);
}

static bool index_exists(void)
{
    return access(db, F_OK) == 0;
}

static void check_index_exists(const char *name, bool expected)
{
    compare_row(name, index_exists() ? "an index" : "no index", expected ? "an index" : "no index");
}

/* Runs `larder rebuild` on the row's store. A mismatch is printed, and counted in `wrong_rows`. */
static void rebuild_and_check(const struct row *row)
{
    begin_store(row->keys, row->responses);
    if (row->old.key)
        write_old_index(&row->old);
    SCOPED_BUF arguments = {};
    buf_addf(&arguments, "--db %s --volumes a:1,b:1 -r 2 -s 1 -t 1 %s", db,
             row->options ? row->options : "");

    run_row(row->name, rebuild_run, buf_text(&arguments), row->status, row->says);

    check_index_exists(row->name, !row->is_refused);
    if (index_exists()) {
        check_entries(row);
        OK(ldb_destroy(db));
    }
}

START_TEST(each_key_gets_its_best_files_and_a_loss_is_reported)
{
    static const struct row rows[] = {
        {"an intact object", .keys = {{.files = "5 A a b typed created=7"}},
         .record = "live 5 A a b", .meta = "I1 5 10 1000 3363*\nContent-Type: a/b\n",
         .entries = {{"!mclock", ""}}},
        {"all replicas are corrupt", .keys = {{.files = "5 A a b size=9"}},
         .record = "live 5 A a b, few", .meta = "", .status = EXIT_FAILED,
         .says = "all replicas are corrupt"},
        {"an older generation is used", .keys = {{.files = "5 A a size=9, 3 B a b"}},
         .record = "live 3 B a b, garbage 5 a", .says = "using an older version"},
        {"the replicas differ", .keys = {{.files = "5 A a created=2000, 5 B b"}},
         .record = "live 5 A a, few, garbage 5 b", .says = "its replicas differ"},
        {"a replica is unreadable", .keys = {{.files = "5 A a, 5 b unreadable"}},
         .record = "live 5 A a b", .meta = "", .status = EXIT_FAILED,
         .says = "cannot be read by its volume"},
        {"a spared file may be newer",
         .keys = {{.files = "5 A a b, 0 B a new"}, {"/z", .files = "5 A a b"}},
         .record = "live 5 A a b", .status = EXIT_FAILED,
         .says = "/b/k: a file that is not served may be newer"},
        {"too few fragments are left", .keys = {{.files = "5 A a1"}}, .record = "live 5 A a1, few",
         .meta = "I1 5 10 *", .status = EXIT_FAILED, .says = "too few of its fragments"},
        {"fragments keep older masters out",
         .keys = {{.files = "5 A a1 b2"}, {"/z", .files = "5 A a"}},
         .record = "live 5 A a1 b2, few", .entries = {{"!mid", "* fragments"}}},
        {"drafts are garbage that keeps older masters out",
         .keys = {{.files = "3 B a b, 5 A a1 draft"}}, .record = "live 3 B a b, garbage 5 a1",
         .entries = {{"!mid", "* fragments"}}},
        {"a truncated fragment is not taken for unsealed",
         .keys = {{.files = "5 A a1 b2, 5 A a3 unsealed size=4"}},
         .record = "live 5 A a1 a3 b2, corrupt a3, few, suspect"},
        {"a bare fragment is not taken for unsealed", .keys = {{.files = "5 A a1 b2, 5 a3"}},
         .record = "live 5 A a1 a3 b2, missing a3, few, suspect"},
        {"bare fragments show the object's size", "--allow-loss",
         .keys = {{.files = "5 a1, 5 b2 size=4"}}, .meta = "I1 5 9 *", .status = EXIT_FAILED,
         .says = "lack the attribute with their manifest"},
        {"versions keep older masters out",
         .keys = {{"5v", .files = "5 A version a b"}, {"/z", .files = "5 A a"}},
         .record = "live 5 A version a b", .entries = {{"!mid", "* versions"}}},
        {"a deleted null marker keeps older masters out",
         .keys = {{.files = "5 A a b, 3 null-marker a"}}, .entries = {{"!mid", "* versions"}}},
    };

    FOR_EACH (row, rows)
        rebuild_and_check(row);
    ck_assert_uint_eq(wrong_rows, 0);
}
END_TEST

START_TEST(a_quarantined_file_is_a_loss_if_a_client_may_still_need_it)
{
    static const struct row rows[] = {
        {"a needed file keeps its original size", .keys = {{.files = "needed 5 A a b size=3"}},
         .record = "live 5 A a b, missing a b, suspect", .meta = "I1 5 10 *", .status = EXIT_FAILED,
         .says = "see 'larder lost'"},
        {"an obsolete file is ignored", .keys = {{.files = "needed 5 A a obsolete"}},
         .record = "absent"},
        {"a draft is never needed", .keys = {{.files = "3 B a b, needed 5 A a1 draft"}},
         .record = "live 3 B a b", .status = EXIT_FAILED},
        {"a file of an earlier release may have been deleted",
         .keys = {{.files = "quarantined 5 A a compliance"}, {"/z", .files = "5 A a"}},
         .record = "absent", .status = EXIT_FAILED, .says = "or was deleted"},
        {"a compliance lock rules out a deletion",
         .keys = {{"5v", .files = "quarantined 5 A version a b compliance"}},
         .record = "live 5 A version a b, missing a b, suspect", .meta = "*COMPLIANCE*",
         .status = EXIT_FAILED},
        {"a governance lock can be bypassed",
         .keys = {{"5v", .files = "quarantined 5 A version a governance"}}, .record = "absent",
         .status = EXIT_FAILED},
        {"an expired lock allows a deletion",
         .keys = {{"5v", .files = "quarantined 5 A version a expired"}}, .record = "absent",
         .status = EXIT_FAILED},
        {"an internal object is no loss", .keys = {{"/admin/s3/u/x", .files = "quarantined 5 A a"}},
         .record = "absent"},
        {"a lost sidecar is a loss",
         .keys = {{.files = "0 A a b"},
                  {"0s", .files = "quarantined 7 A a found=1000, quarantined 7 A a found=999"}},
         .status = EXIT_FAILED},
        {"a sidecar from an unknown time is a loss",
         .keys = {{.files = "0 A a b"},
                  {"0s", .files = "quarantined 7 A a, quarantined 7 A a found=999"}},
         .status = EXIT_FAILED},
        {"an earlier object's sidecar is no loss",
         .keys = {{.files = "0 A a b"}, {"0s", .files = "needed 7 A a found=999"}},
         .record = "live 0 A mkv a b"},
        {"a deleted version's sidecar is no loss", .keys = {{"5s", .files = "needed 7 A a"}},
         .record = "absent"},
    };

    FOR_EACH (row, rows)
        rebuild_and_check(row);
    ck_assert_uint_eq(wrong_rows, 0);
}
END_TEST

START_TEST(an_incomplete_scan_creates_no_index)
{
    static const struct row rows[] = {
        {"a quarantine cannot be listed",
         .responses = {{"b:1/admin/quarantine?place=/", .status = 500}}, .is_refused = true,
         .status = EXIT_FAILED, .says = "could not read all of b:1"},
        {"tombstones cannot be listed",
         .responses = {{"b:1/admin/tombstones?place=/", .status = 404}}, .is_refused = true,
         .status = EXIT_FAILED, .says = "could not read all of b:1"},
        {"a disk disappears during the scan",
         .responses = {{WEBDAV("b:1")},
                       {"b:1/?meta&fragments&client-keys",
                        .body = "[{'name':'sv01','type':'directory'}]"}},
         .is_refused = true, .status = EXIT_FAILED, .says = "could not read all of b:1/sv01"},
    };

    FOR_EACH (row, rows)
        rebuild_and_check(row);
    ck_assert_uint_eq(wrong_rows, 0);
}
END_TEST

START_TEST(a_tombstone_deletes_the_files_that_it_covers)
{
    static const struct row rows[] = {
        {"a tombstone covers generation 0", .keys = {{.files = "0 A a, tombstone 0 b"}},
         .record = "deleted, tombstone 0, garbage 0 a, holder b"},
    };

    FOR_EACH (row, rows)
        rebuild_and_check(row);
    ck_assert_uint_eq(wrong_rows, 0);
}
END_TEST

START_TEST(settings_and_metadata_come_from_intact_replicas)
{
    static const struct row rows[] = {
        {"settings come from any valid replica",
         .keys = {{B_SETTINGS, .files = "7 a", .json = "{}"},
                  {B_SETTINGS, .files = "7 b", .json = PLAIN}},
         .entries = {{"!bb", "7 " PLAIN}}},
        {"the order of the valid replica does not matter",
         .keys = {{B_SETTINGS, .files = "7 a", .json = PLAIN},
                  {B_SETTINGS, .files = "7 b", .json = "{}"}},
         .entries = {{"!bb", "7 " PLAIN}}},
        {"settings must have their MD5", .keys = {{B_SETTINGS, .files = "7 B a b", .json = PLAIN}},
         .status = EXIT_FAILED, .says = "settings cannot be read", .entries = {{"!bb", ""}}},
        {"one replica supplies the lock",
         .keys = {{"5v", .files = "5 version a modified=7, 5 A version b compliance"}},
         .meta = "I1 5 10 1000 *COMPLIANCE 99999999999999\n"},
        {"one replica has corrupt headers",
         .keys = {{"5v", .files = "5 A version a bad_headers typed, 5 A version b compliance"}},
         .meta = "*COMPLIANCE 99999999999999\n"},
        {"the earliest replica gives the time", .keys = {{.files = "5 A a new, 5 A b"}},
         .meta = "I1 5 10 1000 *"},
        {"a server lists no headers", .keys = {{.files = "5 A a no-headers, 5 A b"}}, .meta = ""},
        {"an empty object has metadata", .keys = {{"/admin/s3/b/b", .files = "0 a size=0"}},
         .entries = {{"!i/admin/s3/b/b", "I1 0 0 1000 *"}}},
        {"a truncated bare file has no metadata", .keys = {{.files = "5 a size=0"}}, .meta = "",
         .status = EXIT_FAILED},
    };

    FOR_EACH (row, rows)
        rebuild_and_check(row);
    ck_assert_uint_eq(wrong_rows, 0);
}
END_TEST

START_TEST(lost_headers_are_reported_and_a_possible_lock_becomes_a_hold)
{
    static const struct row rows[] = {
        {"a loss of attributes must be accepted", .keys = {{.files = "5 a b"}},
         .status = EXIT_FAILED, .says = "with --allow-loss", .is_refused = true},
        {"a lost lock becomes a hold", "--allow-loss",
         .keys = {{"5v", .files = "5 version a b"},
                  {B_SETTINGS, .files = "7 a", .json = PLAIN},
                  {B_SETTINGS, .files = "8 a", .json = LOCKING}},
         .meta = "I1 5 10 5 \n" LOST_TAGS HOLD, .status = EXIT_FAILED,
         .says = "it has a legal hold now"},
        {"a disputed lock becomes a hold",
         .keys = {{"5v", .files = "5 A version a compliance, 5 A version b expired"},
                  {B_SETTINGS, .files = "8 a", .json = LOCKING}},
         .meta = "*" HOLD, .status = EXIT_FAILED, .says = "different headers"},
        {"unreadable settings may have object lock", "--allow-loss",
         .keys = {{"5v", .files = "5 version a b"},
                  {B_SETTINGS, .files = "7 a", .json = PLAIN},
                  {B_SETTINGS, .files = "8 B a", .json = PLAIN}},
         .meta = "*" HOLD, .status = EXIT_FAILED},
        {"each bucket has its own settings", "--allow-loss",
         .keys = {{"5v", .files = "5 version a b"},
                  {"/a/k", .files = "5 version a"},
                  {"/admin/s3/c/a", .files = "7 a", .json = PLAIN}},
         .meta = "*" HOLD, .status = EXIT_FAILED,
         .entries = {{"!i/a/k", "I1 5 10 5 \n" LOST_TAGS}}},
        {"a sidecar has the lock", "--allow-loss",
         .keys = {{"5v", .files = "5 version a b"}, {"5s", .files = "7 A a"}},
         .meta = "I1 5 10 5 \n" LOST_TAGS, .status = EXIT_FAILED},
        {"a null version has no lock", "--allow-loss", .keys = {{.files = "5 a b"}},
         .meta = "I1 5 10 1000 \n" LOST_TAGS, .status = EXIT_FAILED,
         .says = "no replica has intact attributes"},
        {"minikeyvalue's files never had headers", .keys = {{.files = "0 a b"}},
         .meta = "I1 0 10 1000 \n"},
        {"corrupt headers are not minikeyvalue's", "--allow-loss",
         .keys = {{.files = "0 A a b bad_headers"}}, .status = EXIT_FAILED,
         .says = "metadata lost"},
        {"nginx never had headers", .keys = {{"/a", .files = "5 A a"}, {.files = "5 b"}},
         .responses = {{WEBDAV("b:1")}}, .meta = "I1 5 10 1000 \n"},
        {"markers and sidecars need no headers",
         .keys = {{"5d", .files = "5 marker a"}, {"4s", .files = "7 a"}}, .record = "absent"},
    };

    FOR_EACH (row, rows)
        rebuild_and_check(row);
    ck_assert_uint_eq(wrong_rows, 0);
}
END_TEST

/* "!mclock" gets the last time before the first pause of more than 31 days (2678400000 ms). */
START_TEST(the_clock_follows_the_files_times_until_a_long_pause)
{
    static const struct row rows[] = {
        {"the clock continues over 31 days",
         .keys = {{"/a", .files = "5 A a modified=1700000000000"},
                  {"/b", .files = "5 A a modified=1702678400005"},
                  {"/c", .files = "5 A a modified=1702678400001"}},
         .entries = {{"!mclock", "1702678400005 1702678400005"}}},
        {"the clock stops before a longer pause",
         .keys = {{"/a", .files = "5 A a"},
                  {"/b", .files = "5 A a modified=1700000000000"},
                  {"/c", .files = "5 A a modified=1702764800000"}},
         .entries = {{"!mclock", "1700000000000 1700000000000"}}},
    };

    FOR_EACH (row, rows)
        rebuild_and_check(row);
    ck_assert_uint_eq(wrong_rows, 0);
}
END_TEST

/* Each volume keeps a member list, which has the names of the store's volumes. */
START_TEST(every_member_with_files_must_be_listed_or_skipped)
{
    static const struct row rows[] = {
        {"a member with files is not listed", .keys = {{.files = "5 A c"}},
         .responses = {{MEMBERS("a:1", "'version':1,'volumes':[" A_AND_B "]")},
                       {MEMBERS("b:1", "'version':2,'volumes':[" A_AND_B "," MEMBER("c:1") "]")}},
         .is_refused = true, .status = EXIT_TROUBLE, .says = "also has the volume c:1"},
        {"only an older list has the member",
         .responses = {{MEMBERS("a:1", "'version':2,'volumes':[" A_AND_B "]")},
                       {MEMBERS("b:1", "'version':1,'volumes':[" MEMBER("d:1") "]")}}},
        {"nginx knows a member that is down",
         .responses = {{"a:1/.larder/members",
                        .body = "{'version':1,'volumes':[" MEMBER("d:1") "]}"}},
         .is_refused = true, .status = EXIT_TROUBLE, .says = "also has the volume d:1"},
        {"a member that is down is skipped",
         .responses = {{MEMBERS("a:1", "'version':1,'volumes':[" MEMBER("d:1") "]")}},
         .options = "--without d:1", .says = "Keep their disks"},
        {"skipping a disk does not skip its volume",
         .responses = {{MEMBERS("a:1", "'version':1,'volumes':[" MEMBER("d:1") "]")}},
         .options = "--without d:1/sv01", .is_refused = true, .status = EXIT_TROUBLE,
         .says = "also has the volume d:1"},
        {"a name is not matched by its prefix",
         .responses = {{MEMBERS(
             "a:1", "'version':1,'volumes':[" MEMBER("a:11") "," MEMBER("a:1/path") "]")}},
         .is_refused = true, .status = EXIT_TROUBLE, .says = "volume a:11*volume a:1/path"},
        {"a skipped volume's list is ignored",
         .responses = {{MEMBERS("b:1", "'version':1,'volumes':[" MEMBER("d:1") "]")}},
         .options = "--without b:1"},
        {"an empty member is not required",
         .responses = {{MEMBERS("a:1", "'version':1,'volumes':[" MEMBER("c:1") "]")},
                       {"c:1/?meta&fragments&client-keys&below",
                        .body =
                            "[{'name':'.larder','type':'directory'},{'name':'lost+found','type':'"
                            "directory'},{'name':'aa','type':'directory','below':[]}]"}}},
        {"the end of a split name is a file",
         .responses =
             {{MEMBERS("a:1", "'version':1,'volumes':[" MEMBER("c:1") "]")},
              {"c:1/?meta&fragments&client-keys&below",
               .body =
                   "[{'name':'.5','type':'file'},{'name':'aa','type':'directory','below':[]}]"}},
         .is_refused = true, .status = EXIT_TROUBLE},
        {"a member has a new address",
         .responses = {{MEMBERS(
             "b:1",
             "'version':1,'self':'d:1','volumes':[{'name':'d:1','address':'d:1','zone':'east'}]")}},
         .entries = {{"!vb:1", "*'zone':'east'*"}}},
        {"a volume's own zone takes precedence",
         .responses = {{MEMBERS("b:1", "'version':1,'volumes':[{'name':'b:1','zone':'east'}]")},
                       {HEALTH("b:1", "'zone':'west'")}},
         .entries = {{"!vb:1", "*'zone':'west'*"}}},
    };

    FOR_EACH (row, rows)
        rebuild_and_check(row);
    ck_assert_uint_eq(wrong_rows, 0);
}
END_TEST

/* To give up a volume or a disk is to declare its files lost. */
START_TEST(a_volume_or_disk_that_was_given_up_stays_out_of_the_index)
{
    static const struct row rows[] = {
        {"a volume that was given up has files", .keys = {{.files = "5 A b"}},
         .responses = {{B_GIVEN_UP}, {MEMBERS("b:1", "'version':1,'self':'b:1'")}},
         .is_refused = true, .status = EXIT_FAILED, .says = "has given up the volume at b:1"},
        {"a volume that was given up is empty",
         .responses = {{B_GIVEN_UP},
                       {MEMBERS("b:1", "'version':1,'self':'b:1'")},
                       {HEALTH("b:1", "'id':'" EPOCH "'")}},
         .entries = {{"!vb:1", "{'id':'" EPOCH "'*"}}},
        {"a skipped volume stays given up", .keys = {{.files = "5 A b"}},
         .responses = {{MEMBERS("a:1", "'version':2,'given_up':['b:1','c:1','d:1']")}},
         .options = "--without b:1,d:1",
         .entries = {{"!vb:1", "*'removed':true}"}, {"!vc:1", "*'removed':true}"}, {"/b/k", ""}}},
        {"a disk that was given up is mounted",
         .responses = {{SV01_GIVEN_UP}, {DISK("a:1", OWNER("7 a:1/sv01 -"))}}, .is_refused = true,
         .status = EXIT_FAILED, .says = "has given up the disk a:1/sv01"},
        {"a disk that was given up is mounted elsewhere",
         .responses = {{SV01_GIVEN_UP}, {DISK("b:1", OWNER("7 a:1/sv01 -"))}}, .is_refused = true,
         .status = EXIT_FAILED, .says = "has given up the disk b:1/sv01"},
        {"a disk that was given up is missing",
         .responses = {{SV01_GIVEN_UP}, {DISK("a:1", "'state':'missing'")}}, .is_refused = true,
         .status = EXIT_FAILED, .says = "has given up the disk a:1/sv01"},
        {"a disk that was given up has been replaced",
         .responses = {{SV01_GIVEN_UP}, {DISK("a:1", "")}}},
        {"a skipped disk stays given up",
         .responses = {{SV01_GIVEN_UP},
                       {DISK("a:1", OWNER("7 a:1/sv01 -"))},
                       {"a:1/?meta&fragments&client-keys",
                        .body = "[{'name':'sv01','type':'directory'}]"}},
         .options = "--without a:1/sv01", .entries = {{"!va:1", "*'given_up':['sv01']}"}}},
        {"the old index had removed a volume", .old = {"!vd:1", "{\"removed\":true}"}},
        {"a removed volume may be skipped", .old = {"!vd:1", "{\"removed\":true}"},
         .options = "--without d:1"},
        {"a moved volume is skipped by its address", .keys = {{.files = "5 A b"}},
         .old = {"!vd:1", "{\"address\":\"b:1\",\"zone\":\"east\"}"}, .options = "--without b:1",
         .entries = {{"!vd:1", "*'address':'b:1','zone':'east'*"}, {"/b/k", ""}}},
    };

    FOR_EACH (row, rows)
        rebuild_and_check(row);
    ck_assert_uint_eq(wrong_rows, 0);
}
END_TEST

/* "heard" means that the owner has sent a request within the last second. */
START_TEST(the_disks_must_belong_to_one_store_whose_masters_have_stopped)
{
    static const struct row rows[] = {
        {"two addresses reach one volume",
         .responses = {{HEALTH("a:1", "'id':'" STORE "'")}, {HEALTH("b:1", "'id':'" STORE "'")}},
         .is_refused = true, .status = EXIT_TROUBLE, .says = "are the same volume"},
        {"a later volume does not hide a failure",
         .responses = {{DISK("a:1", "'state':'missing'")}}, .is_refused = true,
         .status = EXIT_FAILED, .says = "is missing"},
        {"a master is running",
         .responses = {{DISK("b:1", OWNER("7 b:1/sv01 m:1") ",'heard':true")}}, .is_refused = true,
         .status = EXIT_FAILED, .says = "in use by the master m:1"},
        {"another shard is running",
         .responses = {{HEALTH("b:1", "'others':[{" OWNER("7 b:1 n:1") ",'heard':true}]")}},
         .is_refused = true, .status = EXIT_FAILED, .says = "in use by the master n:1"},
        {"a volume belongs to another store",
         .responses = {{DISK("a:1", OWNER("7 a:1/sv01 -"))},
                       {DISK("b:1", "'owner':'" OTHER_STORE " " EPOCH " 7 b:1/sv01 -'")}},
         .is_refused = true, .status = EXIT_FAILED, .says = "of only one store"},
    };

    FOR_EACH (row, rows)
        rebuild_and_check(row);
    ck_assert_uint_eq(wrong_rows, 0);
}
END_TEST

START_TEST(the_owner_lines_and_shard_lists_supply_the_stores_history)
{
    static const struct row rows[] = {
        /* The new index continues 2^24 numbers later, in case the disks have missed some changes.
         */
        {"the highest sequence number counts",
         .responses = {{DISK("a:1", OWNER("7 a:1/sv01 m:1"))},
                       {HEALTH("b:1", "'others':[{" OWNER("9000000000000000 b:1 -") "},{" OWNER(
                                          "8 b:1 -") "}]")}},
         .entries = {{"!mstore", STORE},
                     {"!t" EPOCH, "9000000000000000"},
                     {"!msequence", "9000000016777216"}}},
        {"nginx has an owner for each shard",
         .responses = {{WEBDAV("b:1")},
                       {"b:1/.larder/shards", .body = STORE " 3 2 1=m:1 2=n:1"},
                       {"b:1/.larder/owner.2", .body = STORE " " EPOCH " 7 b:1 n:1"}},
         .says = "had 2 shards", .entries = {{"!t" EPOCH, "7"}}},
        {"the newest shard list counts",
         .responses = {{HEALTH("a:1", "'list':'" STORE " 3 2 1=m:1 2=n:1'")},
                       {HEALTH("b:1", "'list':'" STORE " 1 1 1=m:1'")}},
         .says = "had 2 shards"},
    };

    FOR_EACH (row, rows)
        rebuild_and_check(row);
    ck_assert_uint_eq(wrong_rows, 0);
}
END_TEST

START_TEST(conflicting_options_are_refused)
{
    static const struct row rows[] = {
        {"--shard needs --join", .options = "--shard 2", .is_refused = true, .status = EXIT_TROUBLE,
         .says = "requires --join"},
        {"--join gets the volumes itself", .options = "--join m:1", .is_refused = true,
         .status = EXIT_TROUBLE, .says = "cannot be used with --join"},
    };

    FOR_EACH (row, rows)
        rebuild_and_check(row);
    ck_assert_uint_eq(wrong_rows, 0);
}
END_TEST

START_TEST(sequence_numbers_continue_with_the_time_in_microseconds)
{
    uint64_t before_us = loop_wall_ms() * 1000;
    ck_assert_int_eq(rebuild(""), EXIT_OK);
    SCOPED_BUF number = read_index("!msequence");
    ck_assert_uint_gt(strtoull(buf_text(&number), NULL, 10), before_us);
}
END_TEST

/* Runs before each request, and raises the sequence number in the owner file of b:1. */
static void rewrite_owner(const char *, const char *)
{
    static unsigned number;
    SCOPED_BUF line = {};
    buf_addf(&line, STORE " " EPOCH " %u b:1 m:1", ++number);
    (void)respond("b:1", "/.larder/owner", buf_text(&line));
}

START_TEST(a_changing_owner_file_shows_a_running_master)
{
    fake_before = rewrite_owner;
    ck_assert_int_eq(rebuild(""), EXIT_FAILED);

    /* The same store is accepted once its owner file stays the same. */
    fake_before = NULL;
    ck_assert_int_eq(rebuild(""), EXIT_OK);
}
END_TEST

/* --- Rebuilding one shard of three --- */

/* Shard 1 runs at m:1, and shard 2 at n:1 is down. This is the state of shard 3 at o:1. */
enum third_shard {
    CURRENT,
    DOWN,
    STALE,     /* It reports that its index is stale. */
    RESTORED,  /* It awaits its reconciliation. */
    FOLLOWER,  /* Its master is not a leader. */
    OLD_INDEX, /* It has an earlier incarnation. */
    FOREIGN,   /* It belongs to another store. */
    MISNAMED   /* It says that it is shard 1. */
};
enum { SHARD_KEYS = 8 };
/* A shard's incarnation rises when its index is replaced. Each shard has this one, from a clock
 * that was ahead. */
static const uint64_t future_incarnation = 9000000000000;

static const struct shard_row {
    const char *name;
    const char *options;
    struct response responses[RESPONSES_MAX];
    enum third_shard third;

    /* The expected results. */
    const char *says;
    int status;
    bool gets_keys; /* The new index has the shard's keys. Otherwise it is marked as outdated. */
} shard_rows[] = {
    {"the shard that is down is chosen", .gets_keys = true, .says = "belongs to shard 2"},
    {"a shard is chosen by its address", .options = "--shard n:1", .gets_keys = true},
    {"a running shard is refused", .options = "--shard 3", .status = EXIT_FAILED,
     .says = "is running at o:1"},
    {"an unknown shard is refused", .options = "--shard 4", .status = EXIT_TROUBLE},
    {"two shards are down", .third = DOWN, .status = EXIT_TROUBLE, .says = "use --shard"},
    {"another shard is down", .third = DOWN, .options = "--shard 2", .says = "has no keys yet"},
    {"another shard is stale", .third = STALE},
    {"another shard awaits its reconciliation", .third = RESTORED},
    {"another shard has an outdated index", .third = OLD_INDEX},
    {"another shard has no leader", .third = FOLLOWER, .options = "--shard 2"},
    {"another store responds for a shard", .third = FOREIGN, .options = "--shard 2"},
    {"the wrong shard responds", .third = MISNAMED, .options = "--shard 2"},
    {"the shard's master still uses a disk",
     .responses = {{DISK("a:1", OWNER("7 a:1/sv01 n:1") ",'heard':true")}}, .status = EXIT_FAILED,
     .says = "in use"},
    {"the volumes have a newer shard list",
     .responses = {{HEALTH("a:1", "'list':'" STORE " 9 4 1=m:1 4=p:1'")}}, .status = EXIT_FAILED,
     .says = "joined or left"},
};

static enum third_shard third;
static uint64_t announced_incarnation; /* The incarnation in the last heartbeat, or 0. */

/* Returns version 5 of the map of the three shards, as the shard `self` has it. */
static struct shard_map *map_of(unsigned self)
{
    struct shard_map *map = shard_map_new(3);
    *map = (struct shard_map){.number = 5,
                              .last = 3,
                              .self = self,
                              .count = 3,
                              .settings = "--replicas=2 --subvolumes=1"};
    map->shards[0] =
        (struct shard){.name = 1, .id = EPOCH, .incarnation = future_incarnation, .masters = "m:1"};
    map->shards[1] =
        (struct shard){.name = 2, .id = EPOCH, .incarnation = future_incarnation, .masters = "n:1"};
    map->shards[2] =
        (struct shard){.name = 3, .id = EPOCH, .incarnation = future_incarnation, .masters = "o:1"};
    if (announced_incarnation)
        map->shards[1].incarnation = announced_incarnation;
    return map;
}

/* Records the incarnation that the rebuilt shard announces in its heartbeat. */
static void receive_heartbeat(const char *body)
{
    SCOPED_JSON *json = json_parse(body, strlen(body), NULL);
    struct shard_report report;
    ck_assert(shard_report_read(&report, json));
    ck_assert(report.stale);
    ck_assert(report.map->self == 2);
    announced_incarnation = report.map->shards[1].incarnation;
    free(report.map);
}

/* Runs before each request, and prepares the report of shard 1 or 3 if the request asks for it. */
static void report_shard(const char *, const char *url)
{
    if (!strstr(url, "/admin/shards"))
        return;
    if (fake_request_body)
        receive_heartbeat(fake_request_body);

    bool is_third = strstr(url, "o:1");
    enum third_shard state = is_third ? third : CURRENT;
    unsigned claimed_shard = is_third && state != MISNAMED ? 3 : 1;
    struct shard_report report = {.map = map_of(claimed_shard),
                                  .id = EPOCH,
                                  .is_leader = state != FOLLOWER,
                                  .stale = state == STALE};
    (void)snprintf(report.address, sizeof report.address, "%s", is_third ? "o:1" : "m:1");
    memcpy(report.store, state == FOREIGN ? OTHER_STORE : STORE, sizeof report.store);
    report.map->state = state == RESTORED ? SHARD_PLACED : SHARD_NORMAL;
    if (state == OLD_INDEX)
        report.map->shards[2].incarnation--;

    SCOPED_BUF body = {};
    json_begin(&body);
    shard_report_write(&report, &body);
    json_close_object(&body);
    (void)fake_answer(url, 200, buf_text(&body));
    free(report.map);
}

static void check_shard_index(const struct shard_row *row)
{
    struct shard_map *map = map_of(2);
    match_entry(row->name, "!mstore", STORE);
    /* "{}" marks an outdated index. The "standing" is SHARD_NORMAL (0) or SHARD_STALE (1). */
    match_entry(row->name, "!mrestored", row->gets_keys ? "" : "{}");
    match_entry(row->name, "!shards",
                row->gets_keys ? "*'self':2,*'standing':0*" : "*'standing':1*");
    /* Each of the keys "/0" to "/7" has one of two replicas. Those of shard 2 therefore have a work
     * entry that flags them as under-replicated. */
    unsigned held = 0;
    for (int i = 0; i < SHARD_KEYS; i++) {
        char key[16];
        (void)snprintf(key, sizeof key, "/%d", i);
        bool is_held = shard_map_holds(map, key, strlen(key));
        if (is_held)
            held++;

        SCOPED_BUF work = {};
        buf_addf(&work, "!w%s", key);
        match_entry(row->name, buf_text(&work), is_held && row->gets_keys ? "W1\nfew 1\n" : "");
    }

    /* The test needs keys inside and outside the shard, and the settings outside it. */
    ck_assert(held > 0);
    ck_assert(held < SHARD_KEYS);
    ck_assert(!shard_map_holds(map, B_SETTINGS, strlen(B_SETTINGS)));
    free(map);

    /* The bucket's settings belong to another shard. The entry "!b" says that they are awaited. */
    SCOPED_BUF value = {};
    struct ldb *index;
    OK(ldb_open(&index, db, &(struct ldb_options){}, NULL));
    bool awaits_settings = ldb_get(index, "!b", strlen("!b"), &value) == ST_OK;
    ldb_close(index);
    ck_assert_msg(awaits_settings == row->gets_keys, "%s: wrong mark for settings", row->name);
}

START_TEST(a_shard_gets_its_keys_if_all_others_are_current)
{
    FOR_EACH (row, shard_rows) {
        static const struct stored_key no_keys[KEYS_MAX];
        begin_store(no_keys, row->responses);
        /* The header says that m:1 is shard 1, and has version 5 of the map. */
        respond("m:1", "/admin/health", "ok\n")->fields[0] = "Larder-Shard: 1 5";
        fake_before = report_shard;
        third = row->third;
        announced_incarnation = 0;
        if (third != DOWN)
            fake_server("o:1");
        for (char key[] = "/0"; key[1] < '0' + SHARD_KEYS; key[1]++)
            (void)fake_copy("a:1", key, 0, 5, NULL, "");
        (void)fake_copy("a:1", B_SETTINGS, 0, 5, NULL, "");

        /* These files are bare. */
        SCOPED_BUF arguments = {};
        buf_addf(&arguments, "--db %s --join m:1 -t 1 --allow-loss %s", db,
                 row->options ? row->options : "");
        run_row(row->name, rebuild_run, buf_text(&arguments), row->status, row->says);
        ck_assert_msg(announced_incarnation == (row->gets_keys ? future_incarnation + 1 : 0),
                      "%s: wrong heartbeat", row->name);
        check_index_exists(row->name, row->status == EXIT_OK);
        if (index_exists()) {
            check_shard_index(row);
            OK(ldb_destroy(db));
        }
    }

    ck_assert_uint_eq(wrong_rows, 0);
}
END_TEST

START_TEST(the_masters_must_know_the_shards_that_the_volumes_list)
{
    static const struct {
        const char *name;
        const char *list; /* The volumes' shard list. */
        bool has_map;     /* The masters have a map, with version 5 and three shards. */
        bool is_accepted;
    } rows[] = {
        {.name = "the same version",
         .list = STORE " 5 3 1=m:1 2=n:1",
         .has_map = true,
         .is_accepted = true},
        {.name = "one version ahead, with the same shards",
         .list = STORE " 6 3 1=m:1 2=n:1 3=o:1",
         .has_map = true,
         .is_accepted = true},
        {.name = "a shard has left", .list = STORE " 6 3 1=m:1 2=n:1", .has_map = true},
        {.name = "a shard has joined",
         .list = STORE " 6 4 1=m:1 2=n:1 3=o:1 4=p:1",
         .has_map = true},
        {.name = "two versions ahead", .list = STORE " 7 3 1=m:1 2=n:1 3=o:1", .has_map = true},
        {.name = "version 0 never matches a map", .list = STORE " 0 3 1=m:1", .has_map = true},
        {.name = "shard 1 alone needs no map", .list = STORE " 0 3 1=m:1", .is_accepted = true},
        {.name = "shard 2 alone needs a map", .list = STORE " 4 2 2=n:1"},
        {.name = "two shards need a map", .list = STORE " 2 2 1=m:1 2=n:1"},
    };

    FOR_EACH (row, rows) {
        struct topology topology = {.map = row->has_map ? map_of(1) : NULL};
        struct owner_list list;
        ck_row(owner_parse_list(&list, row->list));

        ck_row((topology_check(&topology, &list) == ST_OK) == row->is_accepted);
        topology_free(&topology);
    }
}
END_TEST

/* --- The rebuild that `larder server` starts --- */

FAKE(bool, network_accepts, const char *host, unsigned)
{
    return strcmp(host, "up") == 0;
}

START_TEST(a_server_skips_only_the_volumes_that_are_lost)
{
    static const struct {
        const char *name;
        struct member_volume other; /* The store's second volume. Only the host "up" responds. */
        bool allow_loss;
        const char *ending; /* The expected end of the arguments of `larder rebuild`. */
    } rows[] = {
        {.name = "a volume is down",
         .ending = "http://down:1, ",
         .other = {.name = "b:1", .address = "down:1"}},
        {.name = "a lost volume is down",
         .ending = "http://b:1, --without=b:1, ",
         .other = {.name = "b:1", .address = "down:1", .lost = true}},
        {.name = "a lost volume still runs",
         .ending = "http://up:1, ",
         .other = {.name = "b:1", .address = "up:1", .lost = true}},
        {.name = "its loss is allowed",
         .ending = "http://b:1, --without=b:1, ",
         .other = {.name = "b:1", .address = "up:1", .lost = true},
         .allow_loss = true},
        {.name = "it was removed",
         .ending = "http://b:1, --without=b:1, ",
         .other = {.name = "b:1", .address = "up:1", .lost = true, .removed = true}},
    };

    /* The first disk is new, and the second has moved to this host. */
    static struct member_volume volumes[2] = {{.name = "a:1", .address = "a:1"}};
    static struct membership members = {
        .needs_rebuild = true,
        .replicas = 2,
        .host = "here",
        .disk_count = 2,
        .volumes = {volumes, 2},
        .disks = {{.path = "/new", .has_index = true}, {.path = "/old", .name = "a:1", .slot = 1}}};

    FOR_EACH (row, rows) {
        const struct server_options options = {.volume_port = 3001, .allow_loss = row->allow_loss};
        struct machine machine = {.options = &options, .members = &members};
        struct child child = {};
        volumes[1] = row->other;

        giving_up_find_running(&machine);
        programs_rebuild(&machine, &child);

        /* Each of the child's arguments ends with a NUL. */
        SCOPED_BUF actual = {};
        for (size_t at = 0; at < child.arguments.len; at += strlen(child.arguments.data + at) + 1)
            buf_addf(&actual, "%s ", child.arguments.data + at);

        SCOPED_BUF expected = {};
        buf_addf(
            &expected,
            "* rebuild --db=/new/index --replicas=2 --subvolumes=1 --volumes=http://here:3002,%s",
            row->ending);
        match_row(row->name, buf_text(&actual), buf_text(&expected));
        buf_free(&child.arguments);
    }

    ck_assert_uint_eq(wrong_rows, 0);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {each_key_gets_its_best_files_and_a_loss_is_reported,
                                  a_quarantined_file_is_a_loss_if_a_client_may_still_need_it,
                                  an_incomplete_scan_creates_no_index,
                                  a_tombstone_deletes_the_files_that_it_covers,
                                  settings_and_metadata_come_from_intact_replicas,
                                  lost_headers_are_reported_and_a_possible_lock_becomes_a_hold,
                                  the_clock_follows_the_files_times_until_a_long_pause,
                                  every_member_with_files_must_be_listed_or_skipped,
                                  a_volume_or_disk_that_was_given_up_stays_out_of_the_index,
                                  the_disks_must_belong_to_one_store_whose_masters_have_stopped,
                                  the_owner_lines_and_shard_lists_supply_the_stores_history,
                                  conflicting_options_are_refused,
                                  sequence_numbers_continue_with_the_time_in_microseconds,
                                  a_changing_owner_file_shows_a_running_master,
                                  a_shard_gets_its_keys_if_all_others_are_current,
                                  the_masters_must_know_the_shards_that_the_volumes_list,
                                  a_server_skips_only_the_volumes_that_are_lost,
                                  NULL};
    Suite *suite = suite_create("tool_rebuild_rules");
    TCase *tcase = suite_case(suite, "rules", tests);
    tcase_set_timeout(tcase, 600); /* Every row creates a database on the disk. */
    tcase_add_checked_fixture(tcase, setup, teardown);
    return suite_run(suite);
}
