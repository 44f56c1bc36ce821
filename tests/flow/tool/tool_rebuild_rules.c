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
 * The key is "/b/k", unless a row names another. "5v" is version 5 of that key, and "5s" is that
 * version's sidecar, which holds later changes to its tags and lock. B_SETTINGS is the internal
 * object with the settings of the bucket "b". An owner line is "STORE EPOCH SEQUENCE DISK MASTER",
 * and names the master that may change a disk. A shard list is "STORE VERSION LAST-SHARD
 * SHARD=MASTER...". `responses` override those of the fake servers. `status` is the expected exit
 * status, and `says` a part of the output. recovery_notation.h has the remaining words.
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

static const struct row {
    const char *name, *options;
    struct stored_key keys[KEYS_MAX];
    struct response responses[RESPONSES_MAX];
    struct entry old; /* An entry of the old index. */
    /* The result. The texts other than `record` are patterns for match_row(). */
    const char *record, *meta; /* These are the entries for "/b/k". */
    struct entry entries[3];
    const char *says;
    int status;
    bool is_refused; /* No index is created. */
} rows[] = {
    /* Losses */
    {"an intact object", .keys = {{.files = "5 A a b typed created=7"}}, .record = "live 5 A a b",
     .meta = "I1 5 10 1000 3363*\nContent-Type: a/b\n", .entries = {{"!mclock", ""}}},
    {"all replicas are corrupt", .keys = {{.files = "5 A a b size=9"}},
     .record = "live 5 A a b, few", .meta = "", .status = 1, .says = "all replicas are corrupt"},
    {"an older generation is used", .keys = {{.files = "5 A a size=9, 3 B a b"}},
     .record = "live 3 B a b, garbage 5 a", .says = "using an older version"},
    {"the replicas differ", .keys = {{.files = "5 A a created=2000, 5 B b"}},
     .record = "live 5 A a, few, garbage 5 b", .says = "its replicas differ"},
    {"a replica is unreadable", .keys = {{.files = "5 A a, 5 b unreadable"}},
     .record = "live 5 A a b", .meta = "", .status = 1, .says = "cannot be read by its volume"},
    {"a spared file may be newer",
     .keys = {{.files = "5 A a b, 0 B a new"}, {"/z", .files = "5 A a b"}},
     .record = "live 5 A a b", .status = 1, .says = "/b/k: a file that is not served may be newer"},
    {"too few fragments are left", .keys = {{.files = "5 A a1"}}, .record = "live 5 A a1, few",
     .meta = "I1 5 10 *", .status = 1, .says = "too few of its fragments"},
    {"fragments keep older masters out", .keys = {{.files = "5 A a1 b2"}, {"/z", .files = "5 A a"}},
     .record = "live 5 A a1 b2, few", .entries = {{"!mid", "* fragments"}}},
    {"drafts are garbage that keeps older masters out",
     .keys = {{.files = "3 B a b, 5 A a1 draft"}}, .record = "live 3 B a b, garbage 5 a1",
     .entries = {{"!mid", "* fragments"}}},
    {"a truncated fragment is not taken for unsealed",
     .keys = {{.files = "5 A a1 b2, 5 A a3 unsealed size=4"}},
     .record = "live 5 A a1 a3 b2, corrupt a3, few, suspect"},
    {"a bare fragment is not taken for unsealed", .keys = {{.files = "5 A a1 b2, 5 a3"}},
     .record = "live 5 A a1 a3 b2, missing a3, few, suspect"},
    {"bare fragments show the object's size", .keys = {{.files = "5 a1, 5 b2 size=4"}},
     .meta = "I1 5 9 *", .status = 1, .says = "lack the attribute with their manifest"},
    {"versions keep older masters out",
     .keys = {{"5v", .files = "5 A version a b"}, {"/z", .files = "5 A a"}},
     .record = "live 5 A version a b", .entries = {{"!mid", "* versions"}}},
    {"a deleted null marker keeps older masters out",
     .keys = {{.files = "5 A a b, 3 null-marker a"}}, .entries = {{"!mid", "* versions"}}},

    /* Quarantines */
    {"a needed file keeps its original size", .keys = {{.files = "needed 5 A a b size=3"}},
     .record = "live 5 A a b, missing a b, suspect", .meta = "I1 5 10 *", .status = 1,
     .says = "see 'larder lost'"},
    {"an obsolete file is ignored", .keys = {{.files = "needed 5 A a obsolete"}},
     .record = "absent"},
    {"a draft is never needed", .keys = {{.files = "3 B a b, needed 5 A a1 draft"}},
     .record = "live 3 B a b", .status = 1},
    {"a file of an earlier release may have been deleted",
     .keys = {{.files = "quarantined 5 A a compliance"}, {"/z", .files = "5 A a"}},
     .record = "absent", .status = 1, .says = "or was deleted"},
    {"a compliance lock rules out a deletion",
     .keys = {{"5v", .files = "quarantined 5 A version a b compliance"}},
     .record = "live 5 A version a b, missing a b, suspect", .meta = "*COMPLIANCE*", .status = 1},
    {"a governance lock can be bypassed",
     .keys = {{"5v", .files = "quarantined 5 A version a governance"}}, .record = "absent",
     .status = 1},
    {"an expired lock allows a deletion",
     .keys = {{"5v", .files = "quarantined 5 A version a expired"}}, .record = "absent",
     .status = 1},
    {"an internal object is no loss", .keys = {{"/admin/s3/u/x", .files = "quarantined 5 A a"}},
     .record = "absent"},
    {"a lost sidecar is a loss",
     .keys = {{.files = "0 A a b"},
              {"0s", .files = "quarantined 7 A a found=1000, quarantined 7 A a found=999"}},
     .status = 1},
    {"a sidecar from an unknown time is a loss",
     .keys = {{.files = "0 A a b"},
              {"0s", .files = "quarantined 7 A a, quarantined 7 A a found=999"}},
     .status = 1},
    {"an earlier object's sidecar is no loss",
     .keys = {{.files = "0 A a b"}, {"0s", .files = "needed 7 A a found=999"}},
     .record = "live 0 A mkv a b"},
    {"a deleted version's sidecar is no loss", .keys = {{"5s", .files = "needed 7 A a"}},
     .record = "absent"},
    {"a quarantine cannot be listed",
     .responses = {{"b:1/admin/quarantine?place=/", .status = 500}}, .is_refused = true,
     .status = 1, .says = "could not read all of b:1"},
    {"tombstones cannot be listed", .responses = {{"b:1/admin/tombstones?place=/", .status = 404}},
     .is_refused = true, .status = 1, .says = "could not read all of b:1"},
    {"a disk disappears during the scan",
     .responses = {{WEBDAV("b:1")},
                   {"b:1/?meta&fragments&client-keys",
                    .body = "[{'name':'sv01','type':'directory'}]"}},
     .is_refused = true, .status = 1, .says = "could not read all of b:1/sv01"},
    {"a tombstone covers generation 0", .keys = {{.files = "0 A a, tombstone 0 b"}},
     .record = "deleted, tombstone 0, garbage 0 a, holder b"},

    /* Settings, headers and locks */
    {"settings come from any valid replica",
     .keys = {{B_SETTINGS, .files = "7 a", .json = "{}"},
              {B_SETTINGS, .files = "7 b", .json = PLAIN}},
     .entries = {{"!bb", "7 " PLAIN}}},
    {"the order of the valid replica does not matter",
     .keys = {{B_SETTINGS, .files = "7 a", .json = PLAIN},
              {B_SETTINGS, .files = "7 b", .json = "{}"}},
     .entries = {{"!bb", "7 " PLAIN}}},
    {"settings must have their MD5", .keys = {{B_SETTINGS, .files = "7 B a b", .json = PLAIN}},
     .status = 1, .says = "settings cannot be read", .entries = {{"!bb", ""}}},
    {"one replica supplies the lock",
     .keys = {{"5v", .files = "5 version a modified=7, 5 A version b compliance"}},
     .meta = "I1 5 10 1000 *COMPLIANCE 99999999999999\n"},
    {"one replica has corrupt headers",
     .keys = {{"5v", .files = "5 A version a bad_headers typed, 5 A version b compliance"}},
     .meta = "*COMPLIANCE 99999999999999\n"},
    {"the earliest replica gives the time", .keys = {{.files = "5 A a new, 5 A b"}},
     .meta = "I1 5 10 1000 *"},
    {"an older server lists no headers", .keys = {{.files = "5 A a old-server, 5 A b"}},
     .meta = ""},
    {"an empty object has metadata", .keys = {{"/admin/s3/b/b", .files = "0 a size=0"}},
     .entries = {{"!i/admin/s3/b/b", "I1 0 0 1000 *"}}},
    {"a truncated bare file has no metadata", .keys = {{.files = "5 a size=0"}}, .meta = "",
     .status = 1},
    {"a lost lock becomes a hold",
     .keys = {{"5v", .files = "5 version a b"},
              {B_SETTINGS, .files = "7 a", .json = PLAIN},
              {B_SETTINGS, .files = "8 a", .json = LOCKING}},
     .meta = "I1 5 10 5 \n" LOST_TAGS HOLD, .status = 1, .says = "it has a legal hold now"},
    {"a disputed lock becomes a hold",
     .keys = {{"5v", .files = "5 A version a compliance, 5 A version b expired"},
              {B_SETTINGS, .files = "8 a", .json = LOCKING}},
     .meta = "*" HOLD, .status = 1, .says = "different headers"},
    {"unreadable settings may have object lock",
     .keys = {{"5v", .files = "5 version a b"},
              {B_SETTINGS, .files = "7 a", .json = PLAIN},
              {B_SETTINGS, .files = "8 B a", .json = PLAIN}},
     .meta = "*" HOLD, .status = 1},
    {"each bucket has its own settings",
     .keys = {{"5v", .files = "5 version a b"},
              {"/a/k", .files = "5 version a"},
              {"/admin/s3/c/a", .files = "7 a", .json = PLAIN}},
     .meta = "*" HOLD, .status = 1, .entries = {{"!i/a/k", "I1 5 10 5 \n" LOST_TAGS}}},
    {"a sidecar has the lock", .keys = {{"5v", .files = "5 version a b"}, {"5s", .files = "7 A a"}},
     .meta = "I1 5 10 5 \n" LOST_TAGS, .status = 1},
    {"a null version has no lock", .keys = {{.files = "5 a b"}},
     .meta = "I1 5 10 1000 \n" LOST_TAGS, .status = 1, .says = "no replica has intact attributes"},
    {"minikeyvalue's files never had headers", .keys = {{.files = "0 a b"}},
     .meta = "I1 0 10 1000 \n"},
    {"corrupt headers are not minikeyvalue's", .keys = {{.files = "0 A a b bad_headers"}},
     .status = 1, .says = "metadata lost"},
    {"nginx never had headers", .keys = {{"/a", .files = "5 A a"}, {.files = "5 b"}},
     .responses = {{WEBDAV("b:1")}}, .meta = "I1 5 10 1000 \n"},
    {"markers and sidecars need no headers",
     .keys = {{"5d", .files = "5 marker a"}, {"4s", .files = "7 a"}}, .record = "absent"},
    /* "!mclock" gets the last time before the first pause of more than 31 days (2678400000 ms). */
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

    /* Member lists, in which each volume keeps the names of the store's volumes */
    {"a member with files is not listed", .keys = {{.files = "5 A c"}},
     .responses = {{MEMBERS("a:1", "'version':1,'volumes':[" A_AND_B "]")},
                   {MEMBERS("b:1", "'version':2,'volumes':[" A_AND_B "," MEMBER("c:1") "]")}},
     .is_refused = true, .status = 2, .says = "also has the volume c:1"},
    {"only an older list has the member",
     .responses = {{MEMBERS("a:1", "'version':2,'volumes':[" A_AND_B "]")},
                   {MEMBERS("b:1", "'version':1,'volumes':[" MEMBER("d:1") "]")}}},
    {"nginx knows a member that is down",
     .responses = {{"a:1/.larder/members", .body = "{'version':1,'volumes':[" MEMBER("d:1") "]}"}},
     .is_refused = true, .status = 2, .says = "also has the volume d:1"},
    {"a member that is down is skipped",
     .responses = {{MEMBERS("a:1", "'version':1,'volumes':[" MEMBER("d:1") "]")}},
     .options = "--without d:1", .says = "Keep their disks"},
    {"skipping a disk does not skip its volume",
     .responses = {{MEMBERS("a:1", "'version':1,'volumes':[" MEMBER("d:1") "]")}},
     .options = "--without d:1/sv01", .is_refused = true, .status = 2,
     .says = "also has the volume d:1"},
    {"a name is not matched by its prefix",
     .responses = {{MEMBERS("a:1",
                            "'version':1,'volumes':[" MEMBER("a:11") "," MEMBER("a:1/path") "]")}},
     .is_refused = true, .status = 2, .says = "volume a:11*volume a:1/path"},
    {"a skipped volume's list is ignored",
     .responses = {{MEMBERS("b:1", "'version':1,'volumes':[" MEMBER("d:1") "]")}},
     .options = "--without b:1"},
    {"an empty member is not required",
     .responses = {{MEMBERS("a:1", "'version':1,'volumes':[" MEMBER("c:1") "]")},
                   {"c:1/?meta&fragments&client-keys&below",
                    .body = "[{'name':'.larder','type':'directory'},{'name':'lost+found','type':'"
                            "directory'},{'name':'aa','type':'directory','below':[]}]"}}},
    {"the end of a split name is a file",
     .responses =
         {{MEMBERS("a:1", "'version':1,'volumes':[" MEMBER("c:1") "]")},
          {"c:1/?meta&fragments&client-keys&below",
           .body = "[{'name':'.5','type':'file'},{'name':'aa','type':'directory','below':[]}]"}},
     .is_refused = true, .status = 2},
    {"a member has a new address",
     .responses = {{MEMBERS(
         "b:1",
         "'version':1,'self':'d:1','volumes':[{'name':'d:1','address':'d:1','zone':'east'}]")}},
     .entries = {{"!vb:1", "*'zone':'east'*"}}},
    {"a volume's own zone takes precedence",
     .responses = {{MEMBERS("b:1", "'version':1,'volumes':[{'name':'b:1','zone':'east'}]")},
                   {HEALTH("b:1", "'zone':'west'")}},
     .entries = {{"!vb:1", "*'zone':'west'*"}}},
    {"a volume that was given up has files", .keys = {{.files = "5 A b"}},
     .responses = {{B_GIVEN_UP}, {MEMBERS("b:1", "'version':1,'self':'b:1'")}}, .is_refused = true,
     .status = 1, .says = "has given up the volume at b:1"},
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
     .status = 1, .says = "has given up the disk a:1/sv01"},
    {"a disk that was given up is mounted elsewhere",
     .responses = {{SV01_GIVEN_UP}, {DISK("b:1", OWNER("7 a:1/sv01 -"))}}, .is_refused = true,
     .status = 1, .says = "has given up the disk b:1/sv01"},
    {"a disk that was given up is missing",
     .responses = {{SV01_GIVEN_UP}, {DISK("a:1", "'state':'missing'")}}, .is_refused = true,
     .status = 1, .says = "has given up the disk a:1/sv01"},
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

    /* Owners. "heard" means that the owner has sent a request within the last second. */
    {"two addresses reach one volume",
     .responses = {{HEALTH("a:1", "'id':'" STORE "'")}, {HEALTH("b:1", "'id':'" STORE "'")}},
     .is_refused = true, .status = 2, .says = "are the same volume"},
    {"a later volume does not hide a failure", .responses = {{DISK("a:1", "'state':'missing'")}},
     .is_refused = true, .status = 1, .says = "is missing"},
    {"a master is running", .responses = {{DISK("b:1", OWNER("7 b:1/sv01 m:1") ",'heard':true")}},
     .is_refused = true, .status = 1, .says = "in use by the master m:1"},
    {"another shard is running",
     .responses = {{HEALTH("b:1", "'others':[{" OWNER("7 b:1 n:1") ",'heard':true}]")}},
     .is_refused = true, .status = 1, .says = "in use by the master n:1"},
    {"a volume belongs to another store",
     .responses = {{DISK("a:1", OWNER("7 a:1/sv01 -"))},
                   {DISK("b:1", "'owner':'" OTHER_STORE " " EPOCH " 7 b:1/sv01 -'")}},
     .is_refused = true, .status = 1, .says = "of only one store"},
    /* The new index continues 2^24 numbers later, in case the disks have missed some changes. */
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
    {"--shard needs --join", .options = "--shard 2", .is_refused = true, .status = 2,
     .says = "requires --join"},
    {"--join gets the volumes itself", .options = "--join m:1", .is_refused = true, .status = 2,
     .says = "cannot be used with --join"},
};

static const struct row empty;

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
        SCOPED_BUF value = read_index("/b/k"), work = read_index("!w/b/k"), text = BUF_INIT;
        SCOPED_RECORD record = {0};
        OK(record_decode(&record, value.data, value.len, work.data, work.len));
        describe_record(&text, &record);
        compare_row(row->name, buf_text(&text), row->record);
    }
    if (row->meta)
        match_entry(row->name, "!i/b/k", row->meta);
    for (size_t i = 0; i < COUNT(row->entries) && row->entries[i].key; i++)
        match_entry(row->name, row->entries[i].key, row->entries[i].value);
}

/* Returns whether an index was created, after comparing that with the expectation. */
static bool has_index(const char *name, bool is_refused)
{
    bool exists = access(db, F_OK) == 0;
    compare_row(name, exists ? "an index" : "no index", is_refused ? "no index" : "an index");
    return exists;
}

START_TEST(the_index_is_rebuilt_from_what_the_volumes_hold)
{
    FOR_EACH (row, rows) {
        SCOPED_BUF arguments = BUF_INIT;
        begin_store(row->keys, row->responses);
        if (row->old.key)
            write_old_index(&row->old);

        buf_addf(&arguments, "--db %s --volumes a:1,b:1 -r 2 -s 1 -t 1 %s", db,
                 row->options ? row->options : "");
        run_row(row->name, rebuild_run, buf_text(&arguments), row->status, row->says);
        if (has_index(row->name, row->is_refused)) {
            check_entries(row);
            OK(ldb_destroy(db));
        }
    }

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
static void rewrite_owner(const char *method UNUSED, const char *url UNUSED)
{
    static unsigned number;
    SCOPED_BUF line = BUF_INIT;
    buf_addf(&line, STORE " " EPOCH " %u b:1 m:1", ++number);
    (void)respond("b:1", "/.larder/owner", buf_text(&line));
}

START_TEST(a_changing_owner_file_shows_a_running_master)
{
    fake_before = rewrite_owner;
    ck_assert_int_eq(rebuild(""), EXIT_FAILED);
    fake_before = NULL;
    ck_assert_int_eq(rebuild(""), EXIT_OK);
}
END_TEST

/* --- One shard of three. Shard 1 runs at m:1, shard 2 at n:1 is down, and shard 3 at o:1 varies.
 * --- */

enum third_shard { CURRENT, DOWN, STALE, RESTORED, FOLLOWER, OLD_INDEX, FOREIGN, MISNAMED };
enum { SHARD_KEYS = 8 };
/* A shard's incarnation rises when its index is replaced. Each shard has this one, from a clock
 * that was ahead. */
static const uint64_t future = 9000000000000;

static const struct shard_row {
    const char *name, *options, *says;
    struct response responses[RESPONSES_MAX];
    enum third_shard third;
    int status;
    bool gets_keys; /* The new index must have the shard's keys. Otherwise it is marked as outdated.
                     */
} shard_rows[] = {
    {"the shard that is down is chosen", .gets_keys = true, .says = "belongs to shard 2"},
    {"a shard is chosen by its address", .options = "--shard n:1", .gets_keys = true},
    {"a running shard is refused", .options = "--shard 3", .status = 1,
     .says = "is running at o:1"},
    {"an unknown shard is refused", .options = "--shard 4", .status = 2},
    {"two shards are down", .third = DOWN, .status = 2, .says = "use --shard"},
    {"another shard is down", .third = DOWN, .options = "--shard 2", .says = "has no keys yet"},
    {"another shard is stale", .third = STALE},
    {"another shard awaits its reconciliation", .third = RESTORED},
    {"another shard has an outdated index", .third = OLD_INDEX},
    {"another shard has no leader", .third = FOLLOWER, .options = "--shard 2"},
    {"another store responds for a shard", .third = FOREIGN, .options = "--shard 2"},
    {"the wrong shard responds", .third = MISNAMED, .options = "--shard 2"},
    {"the shard's master still uses a disk",
     .responses = {{DISK("a:1", OWNER("7 a:1/sv01 n:1") ",'heard':true")}}, .status = 1,
     .says = "in use"},
    {"the volumes have a newer shard list",
     .responses = {{HEALTH("a:1", "'list':'" STORE " 9 4 1=m:1 4=p:1'")}}, .status = 1,
     .says = "joined or left"},
};

static enum third_shard third;
static uint64_t announced; /* The incarnation in the last heartbeat, or 0. */

static struct shard_map *map_of(unsigned self)
{
    struct shard_map *map = shard_map_new(3);
    *map = (struct shard_map){.number = 5,
                              .last = 3,
                              .self = self,
                              .count = 3,
                              .settings = "--replicas=2 --subvolumes=1"};
    for (unsigned i = 0; i < 3; i++)
        map->shards[i] = (struct shard){.name = i + 1,
                                        .id = EPOCH,
                                        .incarnation = i == 1 && announced ? announced : future,
                                        .masters = {"mno"[i], ':', '1'}};
    return map;
}

/* Runs before each request. It records the heartbeat of the rebuilt shard, and prepares the report
 * of shard 1 or 3. */
static void report_shard(const char *method UNUSED, const char *url)
{
    SCOPED_BUF body = BUF_INIT;
    struct shard_report report;
    if (!strstr(url, "/admin/shards"))
        return;
    if (fake_request_body) {
        SCOPED_JSON *json = json_parse(fake_request_body, strlen(fake_request_body), NULL);
        ck_assert(shard_report_read(&report, json) && report.stale && report.map->self == 2);
        announced = report.map->shards[1].incarnation;
        free(report.map);
    }
    bool is_third = strstr(url, "o:1");
    enum third_shard state = is_third ? third : CURRENT;
    report = (struct shard_report){.map = map_of(is_third && state != MISNAMED ? 3 : 1),
                                   .id = EPOCH,
                                   .address = {is_third ? 'o' : 'm', ':', '1'},
                                   .is_leader = state != FOLLOWER,
                                   .stale = state == STALE};
    memcpy(report.store, state == FOREIGN ? OTHER_STORE : STORE, sizeof report.store);
    report.map->state = state == RESTORED ? SHARD_PLACED : SHARD_NORMAL;
    report.map->shards[2].incarnation -= state == OLD_INDEX;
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
    for (char work[] = "!w/0"; work[3] < '0' + SHARD_KEYS; work[3]++) {
        bool is_held = shard_map_holds(map, work + 2, 2);
        match_entry(row->name, work, is_held && row->gets_keys ? "W1\nfew 1\n" : "");
        held += is_held;
    }
    ck_assert(held && held < SHARD_KEYS && !shard_map_holds(map, B_SETTINGS, strlen(B_SETTINGS)));
    free(map);

    /* The bucket's settings belong to another shard. The entry "!b" says that they are awaited. */
    SCOPED_BUF value = BUF_INIT;
    struct ldb *index;
    OK(ldb_open(&index, db, &(struct ldb_options){0}, NULL));
    bool awaits_settings = ldb_get(index, "!b", 2, &value) == ST_OK;
    ldb_close(index);
    ck_assert_msg(awaits_settings == row->gets_keys, "%s: wrong mark for settings", row->name);
}

START_TEST(a_shard_gets_its_keys_if_all_others_are_current)
{
    FOR_EACH (row, shard_rows) {
        SCOPED_BUF arguments = BUF_INIT;
        begin_store(empty.keys, row->responses);
        respond("m:1", "/admin/health", "ok\n")->fields[0] = "Larder-Shard: 1 5";
        fake_before = report_shard;
        third = row->third;
        announced = 0;
        if (third != DOWN)
            fake_server("o:1");
        for (char key[] = "/0"; key[1] < '0' + SHARD_KEYS; key[1]++)
            (void)fake_copy("a:1", key, 0, 5, NULL, "");
        (void)fake_copy("a:1", B_SETTINGS, 0, 5, NULL, "");

        buf_addf(&arguments, "--db %s --join m:1 -t 1 %s", db, row->options ? row->options : "");
        run_row(row->name, rebuild_run, buf_text(&arguments), row->status, row->says);
        ck_assert_msg(announced == (row->gets_keys ? future + 1 : 0), "%s: wrong heartbeat",
                      row->name);
        if (has_index(row->name, row->status)) {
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
        const char *list;
        bool has_map, is_accepted; /* The map has version 5 and three shards. */
    } lists[] = {
        {STORE " 5 3 1=m:1 2=n:1", true, true},              /* The same version. */
        {STORE " 6 3 1=m:1 2=n:1 3=o:1", true, true},        /* One ahead, with the same shards. */
        {STORE " 6 3 1=m:1 2=n:1", true, false},             /* A shard has left. */
        {STORE " 6 4 1=m:1 2=n:1 3=o:1 4=p:1", true, false}, /* A shard has joined. */
        {STORE " 7 3 1=m:1 2=n:1 3=o:1", true, false},       /* Two versions ahead. */
        {STORE " 0 3 1=m:1", true, false},                   /* Version 0 never matches a map. */
        {STORE " 0 3 1=m:1", false, true},                   /* Only shard 1 needs no map. */
        {STORE " 4 2 2=n:1", false, false},                  /* Shard 1 has left. */
        {STORE " 2 2 1=m:1 2=n:1", false, false},            /* Two shards need a map. */
    };

    for (size_t i = 0; i < COUNT(lists); i++) {
        struct topology topology = {.map = lists[i].has_map ? map_of(1) : NULL};
        struct owner_list list;
        ck_assert(owner_parse_list(&list, lists[i].list));

        ck_assert_msg((topology_check(&topology, &list) == ST_OK) == lists[i].is_accepted, "%s",
                      lists[i].list);
        topology_free(&topology);
    }
}
END_TEST

/* --- The rebuild that `larder server` starts --- */

FAKE(bool, network_accepts, const char *host, unsigned port UNUSED)
{
    return strcmp(host, "up") == 0;
}

START_TEST(a_server_skips_only_the_volumes_that_are_lost)
{
    static const struct {
        const char *name, *ending; /* The expected end of the arguments of `larder rebuild`. */
        struct member_volume other;
        bool allow_loss;
    } starts[] = {
        {"a volume is down", "http://down:1, ", .other = {.name = "b:1", .address = "down:1"}},
        {"a lost volume is down", "http://b:1, --without=b:1, ",
         .other = {"b:1", "down:1", .lost = true}},
        {"a lost volume still runs", "http://up:1, ", .other = {"b:1", "up:1", .lost = true}},
        {"its loss is allowed", "http://b:1, --without=b:1, ",
         .other = {"b:1", "up:1", .lost = true}, .allow_loss = true},
        {"it was removed", "http://b:1, --without=b:1, ",
         .other = {"b:1", "up:1", .lost = true, .removed = true}},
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

    for (size_t i = 0; i < COUNT(starts); i++) {
        SCOPED_BUF expected = BUF_INIT, actual = BUF_INIT;
        const struct server_options options = {.volume_port = 3001,
                                               .allow_loss = starts[i].allow_loss};
        struct machine machine = {.options = &options, .members = &members};
        struct child child = {0};
        volumes[1] = starts[i].other;

        giving_up_find_running(&machine);
        programs_rebuild(&machine, &child);
        for (size_t at = 0; at < child.arguments.len; at += strlen(child.arguments.data + at) + 1)
            buf_addf(&actual, "%s ", child.arguments.data + at);

        buf_addf(
            &expected,
            "* rebuild --db=/new/index --replicas=2 --subvolumes=1 --volumes=http://here:3002,%s",
            starts[i].ending);
        match_row(starts[i].name, buf_text(&actual), buf_text(&expected));
        buf_free(&child.arguments);
    }

    ck_assert_uint_eq(wrong_rows, 0);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {the_index_is_rebuilt_from_what_the_volumes_hold,
                                  sequence_numbers_continue_with_the_time_in_microseconds,
                                  a_changing_owner_file_shows_a_running_master,
                                  a_shard_gets_its_keys_if_all_others_are_current,
                                  the_masters_must_know_the_shards_that_the_volumes_list,
                                  a_server_skips_only_the_volumes_that_are_lost,
                                  NULL};
    Suite *suite = suite_create("tool/rebuild_rules");
    TCase *tcase = suite_case(suite, "rules", tests);
    tcase_set_timeout(tcase, 600); /* Every row creates a database on the disk. */
    tcase_add_checked_fixture(tcase, setup, teardown);
    return suite_run(suite);
}
