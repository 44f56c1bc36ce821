/*
 * Which files `larder recover` copies from an old disk, and when it allows that disk to be erased.
 * The rows supply the results of the checks, which tool_verify_rules.c tests.
 *
 * Files and records are written as clauses between commas. In "5 A a b", 5 is the generation (the
 * version's number), A or B is the content, and the small letters are the volumes or directories
 * with a replica. "c2" is fragment 2 of the code 2+1 in "c". An object has 10 bytes, so "size=9" is
 * corrupt. Its time is 1000 ms. A record starts with its state, as in "live 5 A a b". The volume
 * d:1 is down. In an expected text, '*' matches anything.
 *
 * After the command has copied a file, it announces the file to the master with a POST. `changes`
 * has the expected requests, `says` a part of the output, and `status` the exit status.
 */
#include <sys/file.h>
#include <sys/xattr.h>

#include "tests/flow/tool/rebuild_fixture.h"
#include "tests/flow/tool/recovery_fixture.h"
#include "tests/unit/fake.h"
#include "tests/unit/rows.h"
#include "tools/larder/api/client.h"
#include "tools/larder/commands/maintenance/repair.h"
#include "tools/larder/commands/maintenance/verify.h"
#include "tools/larder/recovery/examine.h"

#define MD5_OF_HALF ":fb0e22c79ac75679e9881e6ba183b354" /* The MD5 of five times 'x'. */
/* These are the parts of a manifest, "CODE:SIZE:MD5" followed by the MD5 of each fragment.
 * WRONG_MD5 matches no content, and MD5_A is that of the content A, which is ten times 'x'. */
#define WRONG_MD5 ":" EPOCH
#define MD5_A     ":336311a016184326ddbdd61edd4eeb52"

/* These make the master's list of volumes. */
#define A_IS(state, disk) "{'name':'a:1','state':'" state "','subvolumes':{'':{" disk "}}}"
#define A_IS_UP           A_IS("up", "'state':'up'")

#define B_HAS(disk) VOLUMES(A_IS_UP ",{'name':'b:1','state':'up','subvolumes':{'':{" disk "}}}")

struct row {
    const char *name;
    const char *options;
    const char *record;       /* The master's record of the unreadable object. */
    const char *later_record; /* Its record after an announcement. */
    const char *files;    /* The directory "a" is this machine's volume, and "c" is the old disk. */
    const char *manifest; /* The attribute of the old disk's fragment 2. */
    const char *old_owner; /* The old disk's owner line, which starts with the ID of its store. */
    struct response responses[RESPONSES_MAX]; /* These override the fake servers' responses. */
    int refusal;                              /* The master's response to an announcement. */
    bool search_fails;                        /* The search for unreadable objects is incomplete. */
    struct verify_result last_check;          /* The result of the check after the copying. */
    bool last_check_fails;

    /* The expected results. */
    const char *changes; /* NULL means that the requests are not checked. */
    const char *says;
    int status;
    int size; /* The size of the object's file in "a" afterwards, or 0 if there is none. */
};

static const struct row *row; /* The row in progress. */
/* The row's own directory, which has the disks "a" and "c". */
static char base[100];

/* The search reports generation 5 of the object as unreadable, if the row has a record. */
FAKE(struct verify_result, verify_unreadable, const struct verify_plan *plan, verify_visit *visit,
     void *arg)
{
    const struct key key = key_of(NULL);
    struct findings findings = {.generation = 5};
    SCOPED_CLIENT *client = client_new(plan->master);
    label_set_add_code(&findings.lacking, (struct code){2, 1});
    if (row->record)
        visit(arg, client, &key, &findings);
    return (struct verify_result){.is_complete = !row->search_fails,
                                  .unreadable = row->record != NULL};
}

FAKE(struct verify_result, verify_old_disks, const struct verify_plan *, char *const *, int,
     const struct old_disk_hooks *)
{
    struct verify_result result = row->last_check;
    result.is_complete = !row->last_check_fails;
    return result;
}

FAKE(enum wait_result, repair_and_wait, struct client *)
{
    return WAIT_DONE;
}

FAKE(enum wait_result, wait_for_round, struct client *)
{
    return WAIT_DONE;
}

/* Runs before each request. An announcement is refused or accepted as the row says, and the master
 * has `later_record` from then on. */
static void receive_announcement(const char *method, const char *url)
{
    if (strcmp(method, "POST") != 0)
        return;
    if (row->refusal)
        (void)fake_method(method, url, row->refusal, NULL);
    serve_records((struct stored_key[KEYS_MAX]){{.record = row->later_record}}, "/", "");
    accept_change(method, url);
}

static int create_in_base(const char *name, const char *text)
{
    SCOPED_BUF path = {};
    buf_addf(&path, "%s/%s", base, name);
    return create_file(path.data, text, strlen(text));
}

/* Returns the path of the object's replica, or of fragment 2 if the row has a manifest. */
static struct buf path_on(char disk)
{
    const struct key key = key_of(NULL);
    struct buf path = {};
    SCOPED_BUF name = {};
    const uint64_t generation = 5;
    const struct label second_fragment = {.code = {2, 1}, .number = 2};
    OK(name_path(&name, &key, generation, NAMING_LARDER,
                 row->manifest ? second_fragment : REPLICA_LABEL));
    buf_addf(&path, "%s/%c%s", base, disk, buf_text(&name));
    return path;
}

/* Returns the descriptor that holds the volume server's lock. */
static int prepare_disks(void)
{
    SCOPED_BUF source = path_on('c');
    write_files(base, row->files);
    if (row->manifest)
        ck_assert(!setxattr(source.data, "user.larder.manifest", row->manifest,
                            strlen(row->manifest), 0));
    /* Any two different IDs serve for the two disks. Some rows report OTHER_STORE as a disk's
     * ID. */
    (void)close(create_in_base("a/.larder/id", EPOCH));
    (void)close(create_in_base("c/.larder/id", OTHER_STORE));
    (void)close(create_in_base("c/.larder/owner", row->old_owner ? row->old_owner : ""));

    SCOPED_BUF health = {};
    buf_addf(&health,
             "{'server':'larder-volume','dir':'%s/a','subvolumes':{'':{'id':'" EPOCH
             "'," OWNER("7 a:1 m:1") "}}}",
             base);
    (void)respond("a:1", "/admin/health", buf_text(&health));

    /* The lock makes it appear that a volume server is running on "a". */
    int lock = create_in_base("a/.larder/lock", "");
    ck_assert(!flock(lock, LOCK_EX));
    return lock;
}

static void check_copy(void)
{
    SCOPED_BUF path = path_on('a');
    struct stat copy = {};
    bool exists = !stat(path.data, &copy);
    ck_assert_msg(copy.st_size == row->size, "%s: the file has %d bytes", row->name,
                  (int)copy.st_size);
    if (!exists)
        return;

    /* The copy has the original's time, and the attributes that its record or manifest calls for.
     */
    ck_row(copy.st_mtime == OLD_MS / 1000);
    bool is_unlinked = getxattr(path.data, "user.larder.unlinked", NULL, 0) > 0;
    ck_row(is_unlinked == has(row->record, "unlinked"));
    bool has_manifest = getxattr(path.data, "user.larder.manifest", NULL, 0) > 0;
    ck_row(has_manifest == (row->manifest != NULL));
}

/* Runs `larder recover` for the row. A mismatch is printed, and counted in `wrong_rows`. */
static void recover_and_check(const struct row *next)
{
    static unsigned runs;
    row = next;
    (void)snprintf(base, sizeof base, "%s/%u", dir, runs++);

    static const struct response only_a[RESPONSES_MAX] = {{VOLUMES(A_IS_UP)}};
    const struct stored_key keys[KEYS_MAX] = {{.record = row->record}};
    begin_store(keys, row->responses[0].url ? row->responses : only_a);
    fake_before = receive_announcement;
    int lock = prepare_disks();

    SCOPED_BUF arguments = {};
    buf_addf(&arguments, "-m m:1 %s %s/c", row->options ? row->options : "", base);
    run_row(row->name, recover_run, buf_text(&arguments), row->status, row->says);

    if (row->changes)
        match_changes(row->name, row->changes);
    check_copy();
    (void)close(lock);
    end_store();
}

TEST(an_intact_replica_of_an_unreadable_object_is_copied)
{
    static const struct row rows[] = {
        {"an intact replica is copied", .record = "live 5 A d", .files = "5 c",
         .changes =
             "findings?key=/b/k&arrival=a%3A1&generation=5&files=1&md5=3363*&size=10&time=1000;",
         .size = 10, .says = "You may erase"},
        {"an unlinked object stays unlinked", .record = "unlinked 5 A d", .files = "5 c",
         .size = 10},
        {"the index has no MD5", .record = "live 5 d", .files = "5 c", .size = 10},
        {"a corrupt replica is skipped", .record = "live 5 A d", .files = "5 c size=9",
         .changes = "", .says = "the file is corrupt"},
        {"the object was overwritten after the search", .record = "live 6 A d", .files = "6 c",
         .changes = ""},
        {"a dry run copies nothing", .record = "live 5 A d", .files = "5 c", .options = "--dry-run",
         .changes = "", .says = "would copy 1 file*Nothing was changed"},
    };

    FOR_EACH (next, rows)
        recover_and_check(next);
    ck_assert_uint_eq(wrong_rows, 0);
}

TEST(an_existing_file_is_replaced_only_if_it_is_listed_and_corrupt)
{
    static const struct row rows[] = {
        {"a listed corrupt file is replaced", .record = "live 5 A a", .files = "5 c, 5 a size=9",
         .size = 10},
        {"an unlisted file is not replaced", .record = "live 5 A d", .files = "5 c, 5 a size=9",
         .size = 9, .says = "no disk of this machine"},
        {"without an MD5 no file is replaced", .record = "live 5 a", .files = "5 c, 5 a size=9",
         .size = 9},
        {"an earlier run has copied the file", .record = "live 5 A d", .files = "5 a c", .size = 10,
         .says = "copied 1 file"},
    };

    FOR_EACH (next, rows)
        recover_and_check(next);
    ck_assert_uint_eq(wrong_rows, 0);
}

TEST(no_file_is_left_if_the_object_changes_or_the_master_refuses_it)
{
    static const struct row rows[] = {
        {"the object is deleted meanwhile", .record = "live 5 A d", .files = "5 c",
         .later_record = "deleted 5"},
        {"the object is overwritten meanwhile", .record = "live 5 A d", .files = "5 c",
         .later_record = "live 6 A d"},
        {"the object gets other content meanwhile", .record = "live 5 A d", .files = "5 c",
         .later_record = "live 5 B d"},
        {"the master does not confirm the file", .record = "live 5 A d", .files = "5 c",
         .refusal = 412, .says = "does not confirm"},
        {"the master refuses the request", .record = "live 5 A d", .files = "5 c", .refusal = 400,
         .status = EXIT_TROUBLE, .says = "could not announce*Keep"},
    };

    FOR_EACH (next, rows)
        recover_and_check(next);
    ck_assert_uint_eq(wrong_rows, 0);
}

TEST(a_disk_that_the_store_does_not_fill_gets_no_files)
{
    static const struct row rows[] = {
        {"a draining volume gets no files", .record = "live 5 A d", .files = "5 c",
         .responses = {{VOLUMES(A_IS("draining", "'state':'up'"))}}},
        {"an unused disk gets no files", .record = "live 5 A d", .files = "5 c",
         .responses = {{VOLUMES(A_IS("up", "'state':'up','unused':true"))}}},
    };

    FOR_EACH (next, rows)
        recover_and_check(next);
    ck_assert_uint_eq(wrong_rows, 0);
}

TEST(a_fragment_is_copied_only_if_it_matches_its_manifest_and_its_object)
{
    static const struct row rows[] = {
        {"an intact fragment is copied", .record = "live 5 A d", .files = "5 c2",
         .manifest = "2+1:10" MD5_A WRONG_MD5 MD5_OF_HALF WRONG_MD5,
         .changes = "*&files=4&md5=3363*&size=10&*", .size = 5},
        {"a corrupt fragment is skipped", .record = "live 5 A d", .files = "5 c2",
         .manifest = "2+1:10" MD5_A MD5_OF_HALF WRONG_MD5 MD5_OF_HALF,
         .says = "the fragment is corrupt"},
        {"another object's fragment is skipped", .record = "live 5 B d", .files = "5 c2",
         .manifest = "2+1:10" MD5_A MD5_OF_HALF MD5_OF_HALF MD5_OF_HALF,
         .says = "an earlier object"},
        {"a manifest has another code", .record = "live 5 A d", .files = "5 c2",
         .manifest = "2+2:10" MD5_A MD5_OF_HALF MD5_OF_HALF MD5_OF_HALF MD5_OF_HALF,
         .says = "has no manifest"},
    };

    FOR_EACH (next, rows)
        recover_and_check(next);
    ck_assert_uint_eq(wrong_rows, 0);
}

TEST(the_old_disk_may_be_erased_only_if_the_store_provably_does_not_need_it)
{
    static const struct row rows[] = {
        {"the disk is from this store", .old_owner = STORE " " EPOCH " 7 c:1 -",
         .says = "You may erase"},
        {"the disk is from another store", .old_owner = OTHER_STORE " " EPOCH " 7 c:1 -",
         .status = EXIT_TROUBLE, .says = "belongs to another store"},
        {"the search fails", .search_fails = true, .status = EXIT_TROUBLE,
         .says = "Keep*not complete"},
        {"the search of a dry run fails", .search_fails = true, .options = "--dry-run",
         .status = EXIT_TROUBLE, .says = "Keep*not complete"},
        {"the last check fails", .last_check_fails = true, .status = EXIT_TROUBLE,
         .says = "Keep*not complete"},
        {"an object stays unreadable", .last_check = {.unreadable = 1}, .status = EXIT_FAILED,
         .says = "Keep*cannot read 1 object"},
        {"the store has a problem", .last_check = {.problems = 1, .extra = 1},
         .status = EXIT_FAILED, .says = "Keep*has the problems"},
        {"only the old disk has an object", .last_check = {.problems = 1, .unknown = 1},
         .status = EXIT_FAILED, .says = "Keep*'unknown'"},
        {"a volume is down", .responses = {{VOLUMES(A_IS_UP ",{'name':'b:1','state':'down'}")}},
         .status = EXIT_FAILED, .says = "Keep*b:1 is unavailable"},
        {"a disk is missing",
         .responses = {{B_HAS("'state':'up'")},
                       {HEALTH("b:1", "'subvolumes':{'':{'state':'missing'}}")}},
         .status = EXIT_FAILED, .says = "Keep*b:1 is unavailable"},
        {"a disk was given up",
         .responses = {{B_HAS("'state':'up','given_up':true")},
                       {HEALTH("b:1", "'subvolumes':{'':{'id':'" OTHER_STORE "'}}")}},
         .says = "You may erase"},
        {"a disk with this identity is in use",
         .responses = {{B_HAS("'state':'up'")},
                       {HEALTH("b:1", "'subvolumes':{'':{'id':'" OTHER_STORE "'}}")}},
         .status = EXIT_FAILED, .says = "Keep*has the identity"},
        {"nginx may be using the disk", .responses = {{B_HAS("")}, {WEBDAV("b:1")}},
         .status = EXIT_FAILED, .says = "Keep*WebDAV"},
    };

    FOR_EACH (next, rows)
        recover_and_check(next);
    ck_assert_uint_eq(wrong_rows, 0);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
