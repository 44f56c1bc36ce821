/*
 * What `larder verify` reports, and which changes it asks of the master, also after a restore.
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
 *
 * A reconciliation brings a restored index up to date with the volumes. The backup was made at
 * 100000 ms. `changes` has the expected requests to the master, without "/admin/". A corrected
 * record appears as "KEY FLAGS: RECORD;". The flag "meta" says that metadata is attached, "reread"
 * that it replaces the master's, and "known" that the master keeps its own.
 */
#include "tests/flow/tool/rebuild_fixture.h"
#include "tests/flow/tool/recovery_fixture.h"
#include "tests/unit/fake.h"
#include "tests/unit/rows.h"
#include "tools/larder/api/wait.h"

#define ADOPT "--repair --adopt"
/* These macros make responses. RESTORED_STATUS is that of a master whose index was restored. */
#define RESTORED_STATUS(json)                                                                      \
    "m:1/admin/status?own", .body = "{'replicas':2,'subvolumes':1,'restored':true," json "}"
/* In a takeover, one surviving machine has continued a cluster's store as its sole master. */
#define TAKEOVER RESTORED_STATUS("'takeover':true,'sweep':{}")
/* The lineage says when each index was created, and when it was last reconciled. */
#define LINEAGE(json)       "m:1/?list&limit=1&lineage", .body = "{'lineage':[" json "]}"
#define LIST_WITHOUT_B      MEMBERS("a:1", "'version':7,'volumes':[" MEMBER("a:1") "]")
#define MASTER_SEES_B(json) VOLUMES("{'name':'a:1'},{'name':'b:1'," json "}")
/* The member list says that the files on the disk sv01 were declared lost. */
#define SV01_GIVEN_UP MEMBERS("a:1", "'version':1,'volumes':[{'name':'a:1','given_up':['sv01']}]")
/* These are the requests of a complete reconciliation, with and without corrected records. */
#define RECONCILED(records) "reconcile?begin; " records " reconcile?end; reconcile?leave;"
#define UNCHANGED           "reconcile?begin; reconcile?end; reconcile?leave;"

struct row {
    const char *name;
    const char *options;
    struct stored_key
        keys[KEYS_MAX]; /* Each key's files on the volumes, and the master's record. */
    struct response responses[RESPONSES_MAX];
    const char *old_disk; /* The files of "/b/k" for --old-disk. */

    /* The expected results. The texts are patterns. */
    const char *changes; /* NULL means that nothing is changed. */
    const char *meta;    /* The metadata that is attached to the changes. */
    const char *says;
    int status;
};

FAKE(bool, wait_for_count, struct client *, uint64_t)
{
    return true;
}

/* Runs `larder verify` on the row's store. A mismatch is printed, and counted in `wrong_rows`.
 * `dir` is the test's temporary directory. */
static void verify_and_check(const struct row *row)
{
    begin_store(row->keys, row->responses);
    SCOPED_BUF arguments = {};
    buf_addf(&arguments, "-m m:1 --threads 1 --scratch %s %s", dir,
             row->options ? row->options : "");
    if (row->old_disk) {
        static unsigned old_disks; /* Each row gets a new directory. */
        SCOPED_BUF path = {};
        buf_addf(&path, "%s/%u", dir, old_disks++);
        write_files(buf_text(&path), row->old_disk);
        buf_addf(&arguments, " --old-disk %s", buf_text(&path));
    }

    run_row(row->name, verify_run, buf_text(&arguments), row->status, row->says);

    match_changes(row->name, row->changes);
    if (row->meta)
        match_row(row->name, buf_text(&sent_meta), row->meta);
    end_store();
}

static void expect_no_wrong_rows(void)
{
    ck_assert_uint_eq(wrong_rows, 0);
}

START_TEST(a_reconciliation_makes_the_records_match_the_files)
{
    static const struct row rows[] = {
        {"a restored index is reconciled", .options = "--repair",
         .keys = {{"/a", .files = "5 A a b"},
                  {.files = "5 A a b", .record = "live 5 A a b"},
                  {"/c", .record = "live 5 A a b"}},
         .responses = {{RESTORED_STATUS("'restored_made':100000")}},
         .changes = RECONCILED("/a meta: live 5 A a b; /c: absent;"), .says = "/c: dropped"},
        {"a current index adopts nothing", .options = "--repair", .keys = {{.files = "5 A a b"}},
         .status = EXIT_FAILED, .says = "2 extra"},
        {"a known version keeps its metadata", .options = ADOPT,
         .keys = {{.files = "5 a", .record = "live 5 A a b"}},
         .changes = RECONCILED("/b/k known: live 5 A a, few;")},
        {"a key has started again", .options = ADOPT,
         .keys = {{.files = "0 B a b new", .record = "live 5 A a b"}},
         .changes = RECONCILED("/b/k reread meta: live 0 B mkv a b;")},
        {"an unfinished deletion continues", .options = ADOPT,
         .keys = {{.files = "5 A a", .record = "deleted, tombstone 5, garbage 5 a"}},
         .changes = RECONCILED("/b/k: deleted, tombstone 5, garbage 5 a;")},
        /* A version key ends with the inverted generation in hex, so "*9v" is 6, and "*av" is 5. */
        {"the current version has gone", .options = ADOPT,
         .keys = {{"5v", .files = "5 A version a b", .record = "live 5 A version a b"},
                  {.record = "live 6 B version a b"}},
         .changes =
             RECONCILED("*9v: absent; *av: absent; /b/k reread known: live 5 A version a b;"),
         .says = "version 6v: dropped"},
        {"the only version has gone", .options = ADOPT,
         .keys = {{.record = "live 6 B version a b"}},
         .changes = RECONCILED("*9v: absent; /b/k: absent;")},
        {"a history is unchanged", .options = ADOPT,
         .keys = {{"null", .record = "live 3 A a b"},
                  {"6v", .files = "6 B version a b"},
                  {.files = "3 A a b", .record = "live 6 B version a b"}},
         .changes = UNCHANGED},
    };

    FOR_EACH (row, rows)
        verify_and_check(row);
    expect_no_wrong_rows();
}
END_TEST

START_TEST(bare_files_with_the_known_content_leave_the_record_unchanged)
{
    static const struct row rows[] = {
        {"bare copies have the known content", .options = ADOPT,
         .keys = {{.files = "0 a b new", .record = "unlinked 0 A a b"}}, .changes = UNCHANGED},
        {"one bare copy has the known content", .options = ADOPT,
         .keys = {{.files = "0 a new", .record = "unlinked 0 A a b", .json = "other"},
                  {.files = "0 b new"}},
         .changes = UNCHANGED},
        {"bare copies have other content", .options = ADOPT,
         .keys = {{.files = "0 a b new", .record = "unlinked 0 B a b"}},
         .changes = RECONCILED("/b/k meta: live 0 mkv a b;")},
        {"files with attributes are no copies", .options = ADOPT,
         .keys = {{.files = "0 A a b created=200000", .record = "unlinked 0 A a b"}},
         .changes = RECONCILED("/b/k reread meta: live 0 A mkv a b;")},
        {"nginx's files are no copies", .options = ADOPT,
         .keys = {{.files = "0 b new", .record = "unlinked 0 A b"}}, .responses = {{WEBDAV("b:1")}},
         .changes = RECONCILED("/b/k meta: live 0 mkv b, few;")},
    };

    FOR_EACH (row, rows)
        verify_and_check(row);
    expect_no_wrong_rows();
}
END_TEST

START_TEST(a_reconciliation_reports_what_may_be_lost)
{
    static const struct row rows[] = {
        {"the last replica is in quarantine", .options = ADOPT,
         .keys = {{.files = "quarantined 5 A a", .record = "live 5 A a"}}, .changes = UNCHANGED,
         .status = EXIT_FAILED, .says = "in quarantine on a:1"},
        {"settings have vanished", .options = ADOPT, .keys = {{B_SETTINGS, .record = "live 7 A a"}},
         .changes = RECONCILED("*: live 8 a, missing a, suspect;"), .status = EXIT_FAILED},
        {"an object may be old", .options = ADOPT,
         .keys = {{.files = "3 B a b", .record = "live 5 A a b"}},
         .changes = RECONCILED("/b/k meta: live 3 B a b;"), .status = EXIT_FAILED,
         .says = "/b/k: kept, but"},
        {"a spared file may be newer", .options = ADOPT,
         .keys = {{.files = "5 A a b, 0 B a new", .record = "live 5 A a b"}},
         .changes = RECONCILED("/b/k known: live 5 A a b;"), .status = EXIT_FAILED,
         .says = "may be newer"},
        {"too few fragments are left", .options = ADOPT, .keys = {{.files = "5 A a1"}},
         .changes = RECONCILED("/b/k meta: live 5 A a1, few;"), .status = EXIT_FAILED},
        {"only the first replica has the lock", .options = ADOPT,
         .keys = {{"5v", .files = "5 version b, 5 A version a compliance"}},
         .changes = RECONCILED("/b/k reread meta: live 5 A version a b;"),
         .meta = "*COMPLIANCE*99999999999999*"},
        {"only the second replica has the lock", .options = ADOPT,
         .keys = {{"5v", .files = "5 version a, 5 A version b compliance"}},
         .changes = RECONCILED("/b/k reread meta: live 5 A version a b;"),
         .meta = "*COMPLIANCE*99999999999999*"},
        {"a lock is lost", .options = ADOPT, .keys = {{"5v", .files = "5 version a b"}},
         .changes = RECONCILED("/b/k reread meta: live 5 version a b;"), .status = EXIT_FAILED,
         .says = "legal hold"},
        {"an object was lost before the backup", .options = ADOPT,
         .keys = {{.record = "live 5 A a, missing a"}}, .changes = UNCHANGED, .status = EXIT_FAILED,
         .says = "already missing"},
        {"a skipped volume may have the object", .options = ADOPT " --without b:1",
         .keys = {{.record = "live 5 A a b"}}, .changes = UNCHANGED, .says = "/b/k: in doubt"},
        {"a skipped volume may have a sidecar's version", .options = ADOPT " --without b:1",
         .keys = {{"6s", .files = "0 A a created=99999", .record = "deleted, tombstone 0"}},
         .changes = RECONCILED("*: live 0 A *a, few;"), .status = EXIT_FAILED, .says = "uncertain"},
    };

    FOR_EACH (row, rows)
        verify_and_check(row);
    expect_no_wrong_rows();
}
END_TEST

START_TEST(a_takeover_keeps_an_object_that_only_the_lost_disks_may_have)
{
    static const struct row rows[] = {
        {"the survivor has missed a deletion", .options = "--repair --without b:1",
         .keys = {{.record = "live 5 A a b"}}, .responses = {{TAKEOVER}},
         .changes = RECONCILED("/b/k: absent;")},
        {"only the lost disks have the object", .options = "--repair",
         .keys = {{.record = "live 5 A a, suspect"}}, .responses = {{TAKEOVER}},
         .changes = UNCHANGED, .status = EXIT_FAILED, .says = "only the lost disks"},
        {"the master can write settings again", .options = "--repair",
         .keys = {{B_SETTINGS, .record = "live 5 A d"}}, .responses = {{TAKEOVER}},
         .changes = UNCHANGED},
        /* After a disk is replaced, a sweep flags its keys. Until then, the disk is "unswept". */
        {"the survivor's disk is unswept", .options = "--repair",
         .keys = {{.record = "live 5 A b"}},
         .responses = {{TAKEOVER}, {MASTER_SEES_B("'unswept':true")}}, .changes = UNCHANGED,
         .status = EXIT_FAILED},
    };

    FOR_EACH (row, rows)
        verify_and_check(row);
    expect_no_wrong_rows();
}
END_TEST

START_TEST(a_reconciliation_that_cannot_finish_is_not_ended)
{
    static const struct row rows[] = {
        {"a key stays locked", .options = "--repair",
         .responses = {{RESTORED_STATUS("'queues':{'locked_keys':1}")}},
         .changes = "reconcile?begin; reconcile?leave;", .status = EXIT_TROUBLE,
         .says = "did not finish"},
        {"a commit stays pending", .options = "--repair",
         .responses = {{RESTORED_STATUS("'queues':{'commits':1}")}},
         .changes = "reconcile?begin; reconcile?leave;", .status = EXIT_TROUBLE,
         .says = "did not finish"},
        {"the records are refused", .options = ADOPT, .keys = {{.files = "5 A a b"}},
         .responses = {{"m:1/admin/reconcile", .status = 409}},
         .changes = "reconcile?begin; /b/k meta: live 5 A a b; reconcile?leave;",
         .status = EXIT_TROUBLE, .says = "writes stay refused"},
        {"the scan fails", .options = ADOPT, .keys = {{.record = "live 5 A b"}},
         .responses = {{"b:1/admin/tombstones?place=/", .status = 500}},
         .changes = "reconcile?begin; reconcile?leave;", .status = EXIT_TROUBLE},
        {"shards have joined since the backup", .options = ADOPT,
         .responses = {{HEALTH("a:1", "'list':'" STORE " 3 2 1=m:1 2=n:1'")}},
         .status = EXIT_TROUBLE, .says = "joined or left"},
    };

    FOR_EACH (row, rows)
        verify_and_check(row);
    expect_no_wrong_rows();
}
END_TEST

/* Each volume keeps a member list, which has the store's volumes. */
START_TEST(a_restored_index_follows_the_volumes_member_lists)
{
    static const struct row rows[] = {
        {"a later volume must be added first", .options = ADOPT,
         .responses = {{MEMBERS("a:1", "'version':1,'volumes':[{'name':'d:1','address':'c:1'}]")}},
         .changes = "add-volume c:1;* add-volume c:1;", .status = EXIT_TROUBLE},
        {"another store's list adds no volume", .options = ADOPT,
         .responses = {{"a:1/admin/members", .body =
                                                 "{'store':'" OTHER_STORE
                                                 "','version':1,'volumes':[" MEMBER("c:1") "]}"}},
         .changes = "reconcile?begin;*"},
        /* The member list LIST_WITHOUT_B has the version 7, which is compared with the time
           "added". */
        {"a volume has left", .options = ADOPT,
         .responses = {{LIST_WITHOUT_B}, {MASTER_SEES_B("'added':6")}},
         .changes = "remove-volume?lost b:1; reconcile?begin;*"},
        {"a volume may have joined after the list", .options = ADOPT,
         .responses = {{LIST_WITHOUT_B}, {MASTER_SEES_B("'added':7")}},
         .changes = "reconcile?begin;*", .says = "It stays"},
        {"a volume has joined at an unknown time", .options = ADOPT,
         .responses = {{LIST_WITHOUT_B}}, .changes = "reconcile?begin;*"},
        {"a skipped volume stays", .options = ADOPT " --without b:1",
         .responses = {{LIST_WITHOUT_B}, {MASTER_SEES_B("'added':6")}},
         .changes = "reconcile?begin;*"},
        {"a volume is listed by its address", .options = ADOPT,
         .responses = {{MEMBERS("a:1", "'version':7,'volumes':[{'name':'d:1','address':'b:1'}]")},
                       {MASTER_SEES_B("'added':6")}},
         .changes = "reconcile?begin;*"},
        {"a volume has a new zone", .options = ADOPT,
         .responses = {{MEMBERS("a:1", "'version':7,'volumes':[{'name':'b:1','zone':'east'}]")},
                       {MASTER_SEES_B("'added':6")}},
         .changes = "add-volume?zone=east&weight=1 b:1; reconcile?begin;*"},
        {"a former member has a new address", .options = ADOPT,
         .responses = {{MEMBERS("a:1", "'version':7,'given_up':['d:1'],'volumes':[" A_AND_B "]")},
                       {MEMBERS("b:1", "'version':1,'self':'d:1'")}},
         .changes = "remove-volume?lost b:1; remove-volume?remember d:1; reconcile?begin;*"},
        {"a disk that was given up is mounted", .options = ADOPT " --without a:1/sv01",
         .responses = {{SV01_GIVEN_UP},
                       {HEALTH("a:1", "'subvolumes':{'sv01':{" OWNER("7 a:1/sv01 -") "}}")}},
         .status = EXIT_TROUBLE, .says = "Unmount it"},
        {"a disk that was given up has been replaced", .options = ADOPT,
         .responses = {{SV01_GIVEN_UP}, {HEALTH("a:1", "'subvolumes':{'sv01':{}}")}},
         .changes = RECONCILED("reconcile {'volume':'a:1','given_up':['sv01']}; reconcile {*};")},
        {"the master has given up a disk",
         .responses = {{MASTER_SEES_B("'subvolumes':{'sv01':{'given_up':true}}")},
                       {HEALTH("b:1", "'subvolumes':{'sv01':{}}")}},
         .status = EXIT_TROUBLE, .says = "has given up the disk"},
        {"a volume is foreign", .responses = {{MASTER_SEES_B("'state':'foreign','why':'x'")}},
         .status = EXIT_TROUBLE, .says = "cannot be compared"},
    };

    FOR_EACH (row, rows)
        verify_and_check(row);
    expect_no_wrong_rows();
}
END_TEST

/* The fake master accepts requests, but nothing changes. In the findings, "missing" and "corrupt"
 * are masks, in which 1 is the record's first replica, and 2 the second. */
START_TEST(bad_replicas_are_reported_to_the_master)
{
    static const struct row rows[] = {
        {"a corrupt replica is reported before the repair", .options = "--repair",
         .keys = {{.files = "5 A a, 5 B b", .record = "live 5 A a b"}},
         .changes = "findings?generation=5&missing=0&corrupt=2&*; REBALANCE;*",
         .status = EXIT_FAILED},
        {"a repair that changes nothing is not repeated", .options = "--repair",
         .keys = {{.files = "5 A a", .record = "live 5 A a b, missing b"}}, .changes = "REBALANCE;",
         .status = EXIT_FAILED},
        {"a check only reports", .keys = {{.files = "5 A b", .record = "live 5 A a b"}},
         .changes = "findings?generation=5&missing=1&corrupt=0&*", .status = EXIT_FAILED},
        {"a skipped replica keeps its mark", .options = "--without b:1",
         .keys = {{.files = "5 A a", .record = "live 5 A a b, corrupt b"}}},
        {"a replica that is marked as corrupt is read",
         .keys = {{.files = "5 B a", .record = "live 5 B a, corrupt a"}}, .status = EXIT_FAILED,
         .says = "1 md5"},
        {"replicas of different sizes are read",
         .keys = {{.files = "5 a size=9, 5 b", .record = "live 5 A a b"}},
         .changes = "findings?generation=5&missing=0&corrupt=1&*", .status = EXIT_FAILED},
    };

    FOR_EACH (row, rows)
        verify_and_check(row);
    expect_no_wrong_rows();
}
END_TEST

START_TEST(a_repair_removes_only_files_and_tombstones_that_nothing_needs)
{
    static const struct row rows[] = {
        {"a replaced file is removed", .options = "--repair",
         .keys = {{.files = "5 A a, 4 B b created=2000", .record = "live 5 A a"}},
         .changes = "findings?extra=b%3A1&generation=4&written=2000&key=/b/k;",
         .status = EXIT_FAILED},
        {"a check removes nothing",
         .keys = {{.files = "5 A a, 4 B b, tombstone 3 b", .record = "live 5 A a"}},
         .status = EXIT_FAILED},
        {"a file that may be the object stays", .options = "--repair",
         .keys = {{.files = "5 A a b, 6 B b, 4 b", .record = "live 5 A a"}}, .status = EXIT_FAILED,
         .says = "3 extra"},
        {"an unreadable object keeps older files and tombstones", .options = "--repair",
         .keys = {{.files = "4 B b, tombstone 3 b", .record = "live 5 A a, missing a"}},
         .changes = "REBALANCE;", .status = EXIT_FAILED},
        {"a tombstone over the object is removed and reported", .options = "--repair",
         .keys = {{.files = "5 A a, 4 B a, tombstone 5 b", .record = "live 5 A a"}},
         .changes = "findings?tombstone=b%3A1&key=/b/k;", .status = EXIT_FAILED,
         .says = "delete the object again"},
        {"a tombstone that covers nothing is removed", .options = "--repair",
         .keys = {{.files = "5 A a, tombstone 4 b", .record = "live 5 A a"}},
         .changes = "findings?tombstone=b%3A1&key=/b/k;"},
        {"a tombstone covers a file", .options = "--repair",
         .keys = {{.files = "5 A a, tombstone 5 b"}}, .status = EXIT_FAILED},
        {"a tombstone covers a quarantined file", .options = "--repair",
         .keys = {{.files = "quarantined 5 A a, tombstone 5 b"}}},
        {"a tombstone may cover a skipped file", .options = "--repair --without a:1",
         .keys = {{.files = "tombstone 5 b"}}},
    };

    FOR_EACH (row, rows)
        verify_and_check(row);
    expect_no_wrong_rows();
}
END_TEST

START_TEST(an_unreadable_object_is_a_problem_unless_its_loss_is_acknowledged)
{
    static const struct row rows[] = {
        {"an acknowledged loss is no problem",
         .keys = {{.record = "live 5 A d, missing d, acknowledged"}},
         .says = "1 lost object acknowledged"},
        {"a file of an acknowledged loss has appeared",
         .keys = {{.files = "5 A b", .record = "live 5 A a, missing a, acknowledged"}},
         .status = EXIT_FAILED},
        {"an acknowledgement covers no readable object",
         .keys = {{.files = "5 A b", .record = "live 5 A a b, missing a, acknowledged"}},
         .status = EXIT_FAILED},
        {"a volume that was given up is not asked",
         .keys = {{.files = "5 A a", .record = "live 5 A a d, missing d"}},
         .responses = {{MEMBERS("a:1", "'version':1,'given_up':['d:1']")}}, .status = EXIT_FAILED,
         .says = "1 missing"},
        {"an unreadable file is a failure",
         .keys = {{.files = "5 a unreadable", .record = "live 5 A a"}}, .status = EXIT_FAILED,
         .says = "could not be read"},
        {"only unreadable objects lack files", .options = "--missing-files",
         .keys = {{"/a", .files = "5 A a", .record = "live 5 A a b"}, {.record = "live 5 A d"}},
         .status = EXIT_FAILED, .says = "1 key that cannot be read"},
    };

    FOR_EACH (row, rows)
        verify_and_check(row);
    expect_no_wrong_rows();
}
END_TEST

START_TEST(a_quarantined_file_without_a_record_is_reported_if_a_recovery_may_have_forgotten_it)
{
    static const struct row rows[] = {
        {"a rebuild may have forgotten the object",
         .keys = {{.files = "quarantined 5 A b found=7"}},
         .responses = {{LINEAGE("{'created':7},{'created':3}")}}, .status = EXIT_FAILED,
         .says = "1 unknown"},
        {"a restore may have forgotten the object",
         .keys = {{.files = "4 A a, quarantined 5 A b found=7", .record = "live 4 A a"}},
         .responses = {{LINEAGE("{'created':3,'reconciled':7}")}}, .status = EXIT_FAILED,
         .says = "1 unknown"},
        {"the time of the recovery is unknown", .keys = {{.files = "quarantined 5 A b found=7"}},
         .status = EXIT_FAILED, .says = "1 unknown"},
        {"the file was quarantined after the recovery",
         .keys = {{.files = "quarantined 5 A b found=8"}},
         .responses = {{LINEAGE("{'created':7}")}}},
        {"the file is obsolete or internal",
         .keys = {{.files = "quarantined 5 A b obsolete"},
                  {"/admin/s3/u/x", .files = "quarantined 5 A b"}}},
        {"the file's version is current",
         .keys = {{"5v", .files = "5 A version a, quarantined 5 A version b"},
                  {.record = "live 5 A version a"}}},
        {"the file's volume is skipped", .options = "--without b:1",
         .keys = {{.files = "quarantined 5 A b"}}},
    };

    FOR_EACH (row, rows)
        verify_and_check(row);
    expect_no_wrong_rows();
}
END_TEST

START_TEST(a_file_on_an_old_disk_is_reported_if_the_store_may_lack_its_object)
{
    static const struct row rows[] = {
        {"the store has the object", .keys = {{.files = "5 A a", .record = "live 5 A a"}},
         .old_disk = "5 a new, 4 a new, 0 a, 6 marker a", .says = "all is well"},
        {"the old disk has a later generation",
         .keys = {{.files = "5 A a new", .record = "live 5 A a"}}, .old_disk = "6 a",
         .status = EXIT_FAILED, .says = "1 unknown"},
        {"the old disk has a later generation 0",
         .keys = {{.files = "5 A a", .record = "live 5 A a"}}, .old_disk = "0 a modified=2000",
         .status = EXIT_FAILED, .says = "1 unknown"},
        {"the store has a later generation 0",
         .keys = {{.files = "0 A a modified=2000", .record = "live 0 A a"}}, .old_disk = "5 a"},
        {"generations decide within a second",
         .keys = {{.files = "0 A a modified=1999", .record = "live 0 A a"}}, .old_disk = "5 a",
         .status = EXIT_FAILED, .says = "1 unknown"},
        {"the store is removing its file",
         .keys = {{.files = "5 A a, 6 A a", .record = "live 5 A a, garbage 6 a"}},
         .old_disk = "6 a", .status = EXIT_FAILED, .says = "1 unknown"},
        {"the store is deleting the object",
         .keys = {{.files = "0 A a", .record = "deleted, tombstone 0, garbage 0 a"}},
         .old_disk = "0 a", .status = EXIT_FAILED, .says = "1 unknown"},
        {"each version counts",
         .keys = {{"6v", .files = "6 A version a"}, {.record = "live 6 A version a"}},
         .old_disk = "5 version a, 6 version a", .status = EXIT_FAILED,
         .says = "version 5v*1 problem: 1 unknown"},
        {"overwritten files and duplicates are omitted", .old_disk = "4 a, 5 a b",
         .status = EXIT_FAILED, .says = "generation 5*1 problem: 1 unknown"},
        {"a later generation 0 is not overwritten", .old_disk = "0 a new, 5 a",
         .status = EXIT_FAILED, .says = "2 unknown"},
        {"each fragment counts", .old_disk = "5 a1 b2", .status = EXIT_FAILED, .says = "2 unknown"},
        {"an acknowledged loss still needs old disks",
         .keys = {{.record = "live 5 A a, missing a, acknowledged"}}, .old_disk = "6 marker a",
         .status = EXIT_FAILED, .says = "1 missing"},
    };

    FOR_EACH (row, rows)
        verify_and_check(row);
    expect_no_wrong_rows();
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {
        a_reconciliation_makes_the_records_match_the_files,
        bare_files_with_the_known_content_leave_the_record_unchanged,
        a_reconciliation_reports_what_may_be_lost,
        a_takeover_keeps_an_object_that_only_the_lost_disks_may_have,
        a_reconciliation_that_cannot_finish_is_not_ended,
        a_restored_index_follows_the_volumes_member_lists,
        bad_replicas_are_reported_to_the_master,
        a_repair_removes_only_files_and_tombstones_that_nothing_needs,
        an_unreadable_object_is_a_problem_unless_its_loss_is_acknowledged,
        a_quarantined_file_without_a_record_is_reported_if_a_recovery_may_have_forgotten_it,
        a_file_on_an_old_disk_is_reported_if_the_store_may_lack_its_object,
        NULL};
    Suite *suite = suite_create("tool_verify_rules");
    TCase *tcase = suite_case(suite, "rules", tests);
    tcase_set_timeout(tcase, 600); /* Every row creates a database on the disk. */
    tcase_add_checked_fixture(tcase, setup, teardown);
    return suite_run(suite);
}
