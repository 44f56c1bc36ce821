/*
 * Tests what an administrator's request may discard: a superseded file, a stray tombstone, a lost
 * object, and a volume that may have last replicas.
 *
 * A superseded file is one that no record lists, and whose object a later write has replaced. A
 * tombstone file keeps a rebuild of the index from reviving a deleted key, and is stray if no
 * record needs it. A surplus file belongs to the current version, but is not among the record's
 * files.
 *
 * A record is "FORMAT STATE GENERATION NAMING MD5 FILES", and the current generation is 7. Its work
 * entry, "W1;...", lists garbage and known faults. The number after "missing" or "corrupt" is a bit
 * mask of the record's files, "suspect" means that the files must be checked, and "since 0" marks
 * an acknowledged loss. The fake clock shows 1700000000. A disk that the leader has not claimed has
 * the state VOLUME_READ_ONLY.
 */
#include "common/base/hashes/block_digest.h"
#include "common/format/index_keys.h"
#include "master/admin/admin.h"
#include "master/admin/last_replicas.h"
#include "master/admin/recover_files.h"
#include "master/admin/recover_records.h"
#include "master/index/trust.h"
#include "master/repair/census/census.h"
#include "master/repair/flag.h"
#include "master/repair/janitor.h"
#include "master/replicas/place_replicas.h"
#include "master/shards/map/shards.h"
#include "master/shards/route.h"
#include "master/volumes/disks.h"
#include "master/volumes/volumes_state.h"
#include "tests/flow/fakes/fake_fanout.h"
#include "tests/flow/fakes/fake_http.h"
#include "tests/flow/fakes/fake_index.h"
#include "tests/flow/fakes/fake_keylock.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_master.h"
#include "tests/flow/fakes/fake_purge.h"
#include "tests/flow/fakes/fake_volumes.h"
#include "tests/unit/rows.h"

#define MD5         "00000000000000000000000000000001"
#define LIVE(files) "L1 live 7 larder " MD5 " " files
/* This object has two data fragments and one parity fragment, so K = 2 of them must remain. */
#define CODED                                                                                      \
    "L2 live 7 larder " MD5 " 1of2+1@v1:1,2of2+1@v2:1,3of2+1@v3:1 2+1:100:" MD5 ":" MD5 ":" MD5    \
    ":" MD5

/* The store at the start of a case. */
struct scene {
    const char *record, *work; /* The key's record, or "" if it has none, and its work entry. */
    const char *version, *version_work; /* The same for a noncurrent version of the key. */

    /* These describe the volume v2, which is up by default. All other volumes are up. */
    enum volume_state state;
    bool is_webdav, is_removed, is_replaced;
    bool is_unchecked; /* It has not responded since the master started. */
    bool is_unsettled; /* It has only just returned. */

    bool has_quarantine;               /* Every disk has some file in quarantine. */
    bool is_locked, is_version_locked; /* Another request holds this lock. */
    bool is_outdated;                  /* The index may lack a write to the key. */
    bool is_restored;                  /* The index was restored, so no maintenance may run. */
    bool keys_move;                    /* Keys are moving between shards. */
};

static struct scene scene;
static struct volumes volume_table = {.lock = PTHREAD_RWLOCK_INITIALIZER};
static enum status repair_result;

void recover_records_start(struct worker *, struct http_request *, const struct key *)
{
    ck_abort_msg("no case asks for a revival");
}

bool index_may_have_history(const struct index *, const struct key *)
{
    return scene.version != NULL;
}

bool index_may_be_suspect(const struct index *, const struct key *)
{
    return scene.work != NULL;
}

bool trust_may_maintain(const struct master *)
{
    return !scene.is_restored;
}

uint64_t shards_since_ms(struct shards *)
{
    return scene.keys_move ? UINT64_MAX : 0;
}

void route_by_key(struct worker *worker, struct http_request *req, const struct key *key,
                  route_server *serve)
{
    serve(worker, req, key);
}

bool volumes_find(struct volumes *, const char *text, char name[VOLUME_NAME_MAX + 1])
{
    (void)snprintf(name, VOLUME_NAME_MAX + 1, "%s", text);
    return *text == 'v';
}

size_t disks_find(struct volumes *, const char *, char name[VOLUME_NAME_MAX + 1])
{
    *name = 0;
    return 0;
}

bool volumes_has_responded(struct volumes *, const char *location)
{
    return !scene.is_unchecked || location[1] != '2';
}

struct volume *volumes_by_location(const struct volumes *, const char *location, const char **rest)
{
    static struct volume volume;
    volume.facts.removed = volume_at(location)->removed;
    *rest = "";
    return &volume;
}

const struct subvolume_report *volumes_disk_report(const struct volume *, const char *)
{
    static struct subvolume_report report;
    report.quarantined = scene.has_quarantine;
    return &report;
}

enum status place_replicas_start(struct worker *, const char *, const struct key *, struct record *,
                                 place_replicas_done *done, void *arg)
{
    done(arg, repair_result, 0, 0);
    return ST_OK;
}

void census_invalidate(struct census *)
{
}

void janitor_wake(struct janitor *)
{
}

void recover_files_start(struct worker *, struct http_request *, const struct key *)
{
    ck_abort_msg("no case reports an arrival");
}

void flag_bad_replicas(struct worker *, const struct key *, uint64_t, const char *,
                       const struct bad_replicas *, void (*)(void *arg, enum status st), void *)
{
    ck_abort_msg("no case reports a bad replica");
}

static void set_scene(const struct scene *given)
{
    scene = *given;
    master_is_new();
    fake_master.volumes = &volume_table;
    volumes_are(FAKE_VOLUMES);
    fake_volumes[1] = (struct fake_volume){.state = scene.state ? scene.state : VOLUME_UP,
                                           .kind = scene.is_webdav ? VOLUME_WEBDAV : VOLUME_LARDER,
                                           .settled = !scene.is_unsettled,
                                           .discounted = scene.state == VOLUME_DRAINING ||
                                                         scene.state == VOLUME_LOST,
                                           .removed = scene.is_removed,
                                           .replaced = scene.is_replaced};
    index_holds(scene.record, scene.work ? scene.work : "");
    fake_index.version = scene.version ? scene.version : "";
    fake_index.version_work = scene.version_work;
    fake_index.has_hidden_write = scene.is_outdated;
    fake_lock.taken = scene.is_locked;
    fake_lock.version_taken = scene.is_version_locked;
}

static void expect_response_and_free_client(const char *name, enum status st)
{
    int expected_status = st == ST_OK ? 204 : status_http(st);
    ck_assert_msg(client.status == expected_status, "%s: %s", name, trace);
    ck_assert_msg(!fake_lock.held, "%s: the key is still locked", name);
    ck_assert_msg(!fake_lock.version_held, "%s: the version is still locked", name);
    client_free();
}

/* --- Superseded files and stray tombstones --- */

/* These are queries with which `larder verify --repair` reports a file on v2. A generation is also
 * a time, so OLDER_FILE has a lower generation, and was not written after the current version. */
#define OLDER_FILE   "key=/k&extra=v2:1&generation=6&written=7"
#define TOMBSTONE    "key=/k&tombstone=v2:1"
#define ON_V1_AND_V3 LIVE("v1:1,v3:1")

static const struct finding {
    const char *name, *query;
    struct scene scene;
    /* The responses to the HEADs for the current files, and to the DELETE. Each word is a status
     * with an optional "=MD5", or "-" for a timeout. If NULL, the request must not be sent. */
    const char *head_responses, *delete_response;
    enum status result;
} findings[] = {
    {.name = "a replica is confirmed",
     .query = OLDER_FILE,
     .scene = {.record = ON_V1_AND_V3},
     .head_responses = "- 200",
     .delete_response = "204",
     .result = ST_OK},
    {.name = "a fragment on a full disk",
     .query = OLDER_FILE "&label=1of2%2B1",
     .scene = {.record = ON_V1_AND_V3, .state = VOLUME_FULL},
     .head_responses = "200 404",
     .delete_response = "204",
     .result = ST_OK},
    {.name = "the key is unlinked",
     .query = OLDER_FILE,
     .scene = {.record = "L1 unlinked 7 larder - v1:1"},
     .head_responses = "200",
     .delete_response = "404",
     .result = ST_OK},
    {.name = "the DELETE fails",
     .query = OLDER_FILE,
     .scene = {.record = ON_V1_AND_V3},
     .head_responses = "200 200",
     .delete_response = "409",
     .result = ST_PEER},
    {.name = "the DELETE times out",
     .query = OLDER_FILE,
     .scene = {.record = ON_V1_AND_V3},
     .head_responses = "200 200",
     .delete_response = "-",
     .result = ST_PEER_TIMEOUT},
    {.name = "no replica is confirmed",
     .query = OLDER_FILE,
     .scene = {.record = ON_V1_AND_V3},
     .head_responses = "- 404",
     .result = ST_CONFLICT},
    {.name = "the intact replica differs",
     .query = OLDER_FILE,
     .scene = {.record = ON_V1_AND_V3, .work = "W1;corrupt 1;"},
     .head_responses = "200=00000000000000000000000000000002",
     .result = ST_CONFLICT},
    {.name = "the intact replica matches",
     .query = OLDER_FILE,
     .scene = {.record = ON_V1_AND_V3, .work = "W1;corrupt 1;"},
     .head_responses = "200=" MD5,
     .delete_response = "204",
     .result = ST_OK},
    {.name = "one fragment is confirmed",
     .query = OLDER_FILE,
     .scene = {.record = CODED},
     .head_responses = "sealed - -",
     .result = ST_CONFLICT},
    {.name = "K fragments are confirmed",
     .query = OLDER_FILE,
     .scene = {.record = CODED},
     .head_responses = "sealed sealed -",
     .delete_response = "204",
     .result = ST_OK},
    {.name = "the current generation",
     .query = "key=/k&extra=v2:1&generation=7&written=7",
     .scene = {.record = ON_V1_AND_V3},
     .result = ST_CONFLICT},
    {.name = "a later generation",
     .query = "key=/k&extra=v2:1&generation=8&written=7",
     .scene = {.record = ON_V1_AND_V3},
     .result = ST_CONFLICT},
    {.name = "written later",
     .query = "key=/k&extra=v2:1&generation=6&written=8",
     .scene = {.record = ON_V1_AND_V3},
     .result = ST_CONFLICT},
    {.name = "written at an unknown time",
     .query = "key=/k&extra=v2:1&generation=6&written=0",
     .scene = {.record = ON_V1_AND_V3},
     .result = ST_CONFLICT},
    {.name = "a deleted key",
     .query = OLDER_FILE,
     .scene = {.record = "", .work = "W1;tombstone 7;"},
     .result = ST_CONFLICT},
    {.name = "a version replaces nothing",
     .query = OLDER_FILE,
     .scene = {.record = "L1 live 7 version - v1:1"},
     .result = ST_CONFLICT},
    {.name = "it is a noncurrent version",
     .query = OLDER_FILE,
     .scene = {.record = ON_V1_AND_V3, .version = "L1 live 6 larder - v2:1"},
     .result = ST_CONFLICT},
    {.name = "it is garbage already",
     .query = OLDER_FILE,
     .scene = {.record = ON_V1_AND_V3, .work = "W1;garbage 6 larder v2:1;"},
     .result = ST_CONFLICT},
    {.name = "a file on WebDAV",
     .query = OLDER_FILE,
     .scene = {.record = ON_V1_AND_V3, .is_webdav = true},
     .result = ST_CONFLICT},
    {.name = "a file on an unclaimed disk",
     .query = OLDER_FILE,
     .scene = {.record = ON_V1_AND_V3, .state = VOLUME_READ_ONLY},
     .result = ST_CONFLICT},
    {.name = "keys move between shards",
     .query = OLDER_FILE,
     .scene = {.record = ON_V1_AND_V3, .keys_move = true},
     .result = ST_CONFLICT},
    {.name = "a file of a locked key",
     .query = OLDER_FILE,
     .scene = {.record = ON_V1_AND_V3, .is_locked = true},
     .result = ST_BUSY},
    {.name = "a file and an outdated record",
     .query = OLDER_FILE,
     .scene = {.record = ON_V1_AND_V3, .is_outdated = true},
     .result = ST_NOT_LEADER},
    {.name = "a restored index",
     .query = OLDER_FILE,
     .scene = {.record = ON_V1_AND_V3, .is_restored = true},
     .result = ST_READ_ONLY},
    {.name = "an invalid label",
     .query = OLDER_FILE "&label=x",
     .scene = {.record = ON_V1_AND_V3},
     .result = ST_BAD_REQUEST},
    {.name = "a file outside the store",
     .query = "key=/k&extra=other:1",
     .scene = {.record = ON_V1_AND_V3},
     .result = ST_BAD_REQUEST},

    {.name = "a stray tombstone",
     .query = TOMBSTONE,
     .scene = {.record = ON_V1_AND_V3, .state = VOLUME_FULL},
     .delete_response = "204",
     .result = ST_OK},
    {.name = "a tombstone that is gone",
     .query = TOMBSTONE,
     .scene = {.record = ON_V1_AND_V3},
     .delete_response = "404",
     .result = ST_OK},
    {.name = "a tombstone that stays",
     .query = TOMBSTONE,
     .scene = {.record = ON_V1_AND_V3},
     .delete_response = "500",
     .result = ST_PEER},
    {.name = "the key needs it",
     .query = TOMBSTONE,
     .scene = {.record = "", .work = "W1;tombstone 7;"},
     .result = ST_CONFLICT},
    {.name = "the null version needs it",
     .query = TOMBSTONE,
     .scene = {.record = ON_V1_AND_V3, .version_work = "W1\ntombstone 5\n"},
     .result = ST_CONFLICT},
    {.name = "the key is locked",
     .query = TOMBSTONE,
     .scene = {.record = ON_V1_AND_V3, .is_locked = true},
     .result = ST_BUSY},
    {.name = "the null version is locked",
     .query = TOMBSTONE,
     .scene = {.record = ON_V1_AND_V3, .is_version_locked = true},
     .result = ST_BUSY},
    {.name = "a tombstone and an outdated record",
     .query = TOMBSTONE,
     .scene = {.record = ON_V1_AND_V3, .is_outdated = true},
     .result = ST_NOT_LEADER},
    {.name = "WebDAV would delete the object",
     .query = TOMBSTONE,
     .scene = {.record = ON_V1_AND_V3, .is_webdav = true},
     .result = ST_UNAVAILABLE},
    {.name = "the volume may be WebDAV",
     .query = TOMBSTONE,
     .scene = {.record = ON_V1_AND_V3, .is_unchecked = true},
     .result = ST_UNAVAILABLE},
    {.name = "a tombstone on an unclaimed disk",
     .query = TOMBSTONE,
     .scene = {.record = ON_V1_AND_V3, .state = VOLUME_READ_ONLY},
     .result = ST_UNAVAILABLE},
    {.name = "a tombstone outside the store",
     .query = "key=/k&tombstone=other:1",
     .scene = {.record = ON_V1_AND_V3},
     .result = ST_BAD_REQUEST},
};

/* Works like volumes_answer(), but "sealed" confirms one of the first fragments of CODED. */
static void respond_to_heads(const char *head_responses)
{
    unsigned sealed = count_words(head_responses, "sealed");
    if (!sealed) {
        volumes_answer(head_responses);
        return;
    }
    const char *manifest = strrchr(CODED, ' ') + 1;
    struct fanout_response responses[3];
    for (unsigned i = 0; i < 3; i++) {
        responses[i] = (struct fanout_response){.st = i < sealed ? ST_OK : ST_PEER_TIMEOUT,
                                                .http = 200,
                                                .length = 50,
                                                .md5 = MD5,
                                                .is_sealed_fragment = true};
        ck_assert(manifest_parse(manifest, strlen(manifest), &responses[i].manifest));
    }
    questions.pending = false;
    questions.answered(questions.arg, responses, 3);
}

TEST(a_reported_file_is_deleted_only_if_nothing_needs_it)
{
    FOR_EACH (row, findings) {
        set_scene(&row->scene);
        client.query = row->query;
        findings_start(&fake_worker, client_asks());

        if (row->head_responses) {
            ck_assert_msg(strstr(trace, "HEAD("), "%s: %s", row->name, trace);
            respond_to_heads(row->head_responses);
        }
        if (row->delete_response) {
            bool is_tombstone = strstr(row->query, "tombstone=") != NULL;
            const char *request =
                is_tombstone ? "DELETE(v2:1@0[Larder-Tombstone: drop])" : "DELETE(v2:1@6)";
            ck_assert_msg(strstr(trace, request), "%s: %s", row->name, trace);
            ck_row(fake_lock.held);
            bool reports_a_fragment = strstr(row->query, "label") != NULL;
            ck_row(label_is_fragment(questions.label) == reports_a_fragment);
            volumes_answer(row->delete_response);
        }

        expect_response_and_free_client(row->name, row->result);
    }
}

/* --- Lost objects --- */

/* In a work entry, the record's first file is missing, or v2 has a surplus file. */
#define FIRST_IS_MISSING "W1;missing 1;"
#define SURPLUS_ON_V2    "garbage 7 larder v2:1;"

static const struct loss {
    const char *name;
    struct scene scene;
    enum status repair_status; /* The result of the repair that the request attempts first. */
    enum status result;
} losses[] = {
    {.name = "the only replica is missing",
     .scene = {.record = LIVE("v1:1"), .work = FIRST_IS_MISSING},
     .repair_status = ST_NOT_FOUND,
     .result = ST_OK},
    {.name = "it is corrupt",
     .scene = {.record = LIVE("v1:1"), .work = "W1;corrupt 1;"},
     .repair_status = ST_CORRUPT,
     .result = ST_OK},
    {.name = "it was given up",
     .scene = {.record = LIVE("v2:1"), .state = VOLUME_LOST, .is_removed = true},
     .repair_status = ST_NOT_FOUND,
     .result = ST_OK},
    {.name = "its volume may return",
     .scene = {.record = LIVE("v2:1"), .work = "W1;missing 1;", .state = VOLUME_LOST},
     .repair_status = ST_NOT_FOUND,
     .result = ST_CONFLICT},
    {.name = "its disk is read-only",
     .scene = {.record = LIVE("v2:1"), .work = "W1;missing 1;", .state = VOLUME_READ_ONLY},
     .repair_status = ST_NOT_FOUND,
     .result = ST_OK},
    {.name = "it is readable",
     .scene = {.record = ON_V1_AND_V3},
     .repair_status = ST_OK,
     .result = ST_CONFLICT},
    {.name = "another replica timed out",
     .scene = {.record = ON_V1_AND_V3, .work = "W1;missing 1;"},
     .repair_status = ST_NOT_FOUND,
     .result = ST_CONFLICT},
    {.name = "a salvage lacks a target",
     .scene = {.record = LIVE("v1:1"), .work = FIRST_IS_MISSING},
     .repair_status = ST_UNAVAILABLE,
     .result = ST_CONFLICT},
    {.name = "K fragments remain",
     .scene = {.record = CODED, .work = "W1;missing 1;"},
     .repair_status = ST_NOT_FOUND,
     .result = ST_CONFLICT},
    {.name = "fewer fragments remain",
     .scene = {.record = CODED, .work = "W1;missing 3;"},
     .repair_status = ST_NOT_FOUND,
     .result = ST_OK},
    {.name = "a surplus file was checked",
     .scene = {.record = LIVE("v1:1"), .work = FIRST_IS_MISSING SURPLUS_ON_V2},
     .repair_status = ST_NOT_FOUND,
     .result = ST_OK},
    {.name = "a surplus file is offline",
     .scene = {.record = LIVE("v1:1"),
               .work = FIRST_IS_MISSING SURPLUS_ON_V2,
               .state = VOLUME_DOWN},
     .repair_status = ST_NOT_FOUND,
     .result = ST_CONFLICT},
    {.name = "a surplus file is unclaimed",
     .scene = {.record = LIVE("v1:1"),
               .work = FIRST_IS_MISSING SURPLUS_ON_V2,
               .state = VOLUME_READ_ONLY},
     .repair_status = ST_NOT_FOUND,
     .result = ST_CONFLICT},
    {.name = "a surplus file has just returned",
     .scene = {.record = LIVE("v1:1"),
               .work = FIRST_IS_MISSING SURPLUS_ON_V2,
               .is_unsettled = true},
     .repair_status = ST_NOT_FOUND,
     .result = ST_CONFLICT},
    {.name = "a surplus file is not due",
     .scene = {.record = LIVE("v1:1"), .work = FIRST_IS_MISSING "due 1700000001;" SURPLUS_ON_V2},
     .repair_status = ST_NOT_FOUND,
     .result = ST_CONFLICT},
    {.name = "an older version is offline",
     .scene = {.record = LIVE("v1:1"),
               .work = FIRST_IS_MISSING "garbage 6 larder v2:1;",
               .state = VOLUME_DOWN},
     .repair_status = ST_NOT_FOUND,
     .result = ST_OK},
    {.name = "the record may be outdated",
     .scene = {.record = LIVE("v1:1"), .work = FIRST_IS_MISSING, .is_outdated = true},
     .repair_status = ST_NOT_FOUND,
     .result = ST_NOT_LEADER},
    {.name = "the key does not exist",
     .scene = {.record = ""},
     .repair_status = ST_NOT_FOUND,
     .result = ST_NOT_FOUND},
};

TEST(a_loss_is_acknowledged_only_if_no_file_can_help)
{
    FOR_EACH (row, losses) {

        set_scene(&row->scene);
        repair_result = row->repair_status;
        client.query = "key=/k";
        losses_acknowledge(&fake_worker, client_asks());

        /* If the request has started a purge of the garbage, the purge ends without removing a
         * file. */
        if (burial.rec) {
            ck_assert(burial.careful);
            burial_is_over();
            index_commits();
        }

        /* The record shows the acknowledgement only if the request has succeeded. */
        expect_response_and_free_client(row->name, row->result);
        SCOPED_RECORD rec = {};
        const bool with_work_entry = true;
        ck_assert_int_eq(read_index(&rec, with_work_entry), ST_OK);
        ck_assert_msg(record_is_acknowledged_loss(&rec) == (row->result == ST_OK), "%s: %s",
                      row->name, fake_index.work);
    }
}

/* --- Volumes that are given up --- */

#define ON_V1_AND_V2 LIVE("v1:1,v2:1")

/* Whether the `leaving` volumes have files that the object cannot do without, and whether those
 * files can be read. */
enum last { NOT_LAST, READABLE, UNREADABLE };

static const struct departure {
    const char *name, *leaving;
    struct scene scene;
    enum last last;
    uint64_t size;
} departures[] = {
    {.name = "another replica stays",
     .leaving = "v1:1",
     .scene = {.record = ON_V1_AND_V2},
     .last = NOT_LAST},
    {.name = "both leave",
     .leaving = "v2:1,v1:1",
     .scene = {.record = ON_V1_AND_V2},
     .last = READABLE},
    {.name = "both leave, and one is down",
     .leaving = "v1:1,v2:1",
     .scene = {.record = ON_V1_AND_V2, .state = VOLUME_DOWN},
     .last = READABLE},
    {.name = "a disk of the volume",
     .leaving = "v1:1",
     .scene = {.record = LIVE("v1:1/sv01")},
     .last = READABLE},
    {.name = "another disk",
     .leaving = "v1:1/sv02",
     .scene = {.record = LIVE("v1:1/sv01")},
     .last = NOT_LAST},
    {.name = "a longer port",
     .leaving = "v1:1",
     .scene = {.record = LIVE("v1:10")},
     .last = NOT_LAST},
    {.name = "the only replica is down",
     .leaving = "v2:1",
     .scene = {.record = LIVE("v2:1"), .state = VOLUME_DOWN},
     .last = UNREADABLE},
    {.name = "the only replica is read-only",
     .leaving = "v2:1",
     .scene = {.record = LIVE("v2:1"), .state = VOLUME_READ_ONLY},
     .last = READABLE},
    {.name = "the other is down",
     .leaving = "v1:1",
     .scene = {.record = ON_V1_AND_V2, .state = VOLUME_DOWN},
     .last = READABLE},
    {.name = "the other is draining",
     .leaving = "v1:1",
     .scene = {.record = ON_V1_AND_V2, .state = VOLUME_DRAINING},
     .last = READABLE},
    {.name = "a dead one leaves during a drain",
     .leaving = "v6:1",
     .scene = {.record = LIVE("v6:1,v2:1"), .state = VOLUME_DRAINING},
     .last = NOT_LAST},
    {.name = "the other has not responded yet",
     .leaving = "v1:1",
     .scene = {.record = ON_V1_AND_V2, .is_unchecked = true},
     .last = READABLE},
    {.name = "the other's disk was replaced",
     .leaving = "v1:1",
     .scene = {.record = ON_V1_AND_V2, .is_replaced = true},
     .last = READABLE},
    {.name = "the other is missing",
     .leaving = "v1:1",
     .scene = {.record = ON_V1_AND_V2, .work = "W1;missing 2;"},
     .last = READABLE},
    {.name = "the other is corrupt",
     .leaving = "v1:1",
     .scene = {.record = ON_V1_AND_V2, .work = "W1;corrupt 2;"},
     .last = READABLE},
    {.name = "the other may be missing",
     .leaving = "v1:1",
     .scene = {.record = ON_V1_AND_V2, .work = "W1;suspect;"},
     .last = READABLE},
    {.name = "one of two others may be missing",
     .leaving = "v1:1",
     .scene = {.record = LIVE("v1:1,v2:1,v3:1"), .work = "W1;suspect;"},
     .last = NOT_LAST},
    {.name = "both are missing",
     .leaving = "v1:1",
     .scene = {.record = ON_V1_AND_V2, .work = "W1;missing 3;"},
     .last = NOT_LAST},
    {.name = "both may be in quarantine",
     .leaving = "v1:1",
     .scene = {.record = ON_V1_AND_V2, .work = "W1;missing 3;", .has_quarantine = true},
     .last = READABLE},
    {.name = "both are corrupt",
     .leaving = "v1:1",
     .scene = {.record = ON_V1_AND_V2, .work = "W1;corrupt 3;"},
     .last = READABLE},
    {.name = "the other corrupt one was removed",
     .leaving = "v1:1",
     .scene = {.record = ON_V1_AND_V2, .work = "W1;corrupt 3;", .is_removed = true},
     .last = NOT_LAST},
    {.name = "the loss is acknowledged",
     .leaving = "v1:1",
     .scene = {.record = ON_V1_AND_V2, .work = "W1;suspect;since 0;corrupt 3;"},
     .last = NOT_LAST},
    {.name = "an intact one will return",
     .leaving = "v1:1",
     .scene = {.record = ON_V1_AND_V2, .work = "W1;corrupt 1;", .state = VOLUME_DOWN},
     .last = NOT_LAST},
    /* Only a file above CHECKSUMS_ABOVE has block checksums,
     * with which its intact blocks can be salvaged. */
    {.name = "corrupt, without block checksums",
     .leaving = "v1:1",
     .scene = {.record = LIVE("v1:1"), .work = "W1;corrupt 1;"},
     .last = NOT_LAST,
     .size = CHECKSUMS_ABOVE},
    {.name = "corrupt, with block checksums",
     .leaving = "v1:1",
     .scene = {.record = LIVE("v1:1"), .work = "W1;corrupt 1;"},
     .last = READABLE,
     .size = CHECKSUMS_ABOVE + 1},
    {.name = "a surplus file is the last",
     .leaving = "v2:1",
     .scene = {.record = LIVE("v1:1"), .work = FIRST_IS_MISSING SURPLUS_ON_V2},
     .last = READABLE},
    {.name = "that file stays",
     .leaving = "v3:1",
     .scene = {.record = LIVE("v1:1"), .work = FIRST_IS_MISSING SURPLUS_ON_V2},
     .last = NOT_LAST},
    {.name = "an older version",
     .leaving = "v2:1",
     .scene = {.record = LIVE("v1:1"), .work = FIRST_IS_MISSING "garbage 6 larder v2:1;"},
     .last = NOT_LAST},
    {.name = "a failed upload",
     .leaving = "v2:1",
     .scene = {.record = "", .work = "W1;garbage 0 larder v2:1;"},
     .last = NOT_LAST},
    {.name = "K fragments stay", .leaving = "v1:1", .scene = {.record = CODED}, .last = NOT_LAST},
    {.name = "fewer fragments stay",
     .leaving = "v1:1",
     .scene = {.record = CODED, .state = VOLUME_DOWN},
     .last = READABLE},
};

static void count_entry(struct last_replicas *last, const char *name, const char *value)
{
    if (*value)
        ck_assert(!last_replicas_add(last, &fake_master, name, strlen(name), value, strlen(value)));
}

TEST(a_key_that_needs_a_leaving_volume_is_counted_once)
{
    static struct meta meta;
    FOR_EACH (row, departures) {
        struct last_replicas last = {};
        (void)snprintf(last.leaving, sizeof last.leaving, "%s", row->leaving);
        set_scene(&row->scene);
        volume_at("v6:1")->state = VOLUME_DOWN; /* One row lets this dead volume leave. */
        meta.stored_size = row->size;
        fake_index.meta = &meta;

        /* The key counts once, although the scan finds both of its entries. */
        count_entry(&last, INDEX_WORK "/k", fake_index.work);
        count_entry(&last, "/k", fake_index.value);

        ck_row(last.readable == (row->last == READABLE ? 1 : 0));
        ck_row(last.unreadable == (row->last == UNREADABLE ? 1 : 0));
    }
}

int main(void)
{
    return run_tests();
}
