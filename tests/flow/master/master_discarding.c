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

#define MD5         "00000000000000000000000000000001"
#define LIVE(files) "L1 live 7 larder " MD5 " " files
#define CODED                                                                                      \
    "L2 live 7 larder " MD5 " 1of2+1@v1:1,2of2+1@v2:1,3of2+1@v3:1 2+1:100:" MD5 ":" MD5 ":" MD5    \
    ":" MD5

/* The store at the start of a case. */
struct scene {
    const char *record, *work, *version, *version_work;
    /* The state of the volume v2, unless it is up. The flags in the next line also apply to v2. */
    enum volume_state state;
    bool is_webdav, is_removed, is_unchecked, is_unsettled, is_replaced;
    bool has_quarantine; /* Every disk has some file in quarantine. */
    bool is_locked, is_version_locked, is_outdated, is_restored, keys_move;
};

static struct scene scene;
static struct volumes volume_table = {.lock = PTHREAD_RWLOCK_INITIALIZER};
static enum status repair_result;

void recover_records_start(struct worker *worker UNUSED, struct http_request *req UNUSED,
                           const struct key *key UNUSED)
{
    ck_abort_msg("no case asks for a revival");
}

bool index_may_have_history(const struct index *index UNUSED, const struct key *key UNUSED)
{
    return scene.version != NULL;
}

bool index_may_be_suspect(const struct index *index UNUSED, const struct key *key UNUSED)
{
    return scene.work != NULL;
}

bool trust_may_maintain(const struct master *master UNUSED)
{
    return !scene.is_restored;
}

uint64_t shards_since_ms(struct shards *shards UNUSED)
{
    return scene.keys_move ? UINT64_MAX : 0;
}

void route_by_key(struct worker *worker, struct http_request *req, const struct key *key,
                  route_server *serve)
{
    serve(worker, req, key);
}

bool volumes_find(struct volumes *volumes UNUSED, const char *text, char name[VOLUME_NAME_MAX + 1])
{
    (void)snprintf(name, VOLUME_NAME_MAX + 1, "%s", text);
    return *text == 'v';
}

size_t disks_find(struct volumes *volumes UNUSED, const char *text UNUSED,
                  char name[VOLUME_NAME_MAX + 1])
{
    *name = 0;
    return 0;
}

bool volumes_has_responded(struct volumes *volumes UNUSED, const char *location)
{
    return !scene.is_unchecked || location[1] != '2';
}

struct volume *volumes_by_location(const struct volumes *volumes UNUSED, const char *location,
                                   const char **rest)
{
    static struct volume volume;
    volume.facts.removed = volume_at(location)->removed;
    *rest = "";
    return &volume;
}

const struct subvolume_report *volumes_disk_report(const struct volume *volume UNUSED,
                                                   const char *subvolume UNUSED)
{
    static struct subvolume_report report;
    report.quarantined = scene.has_quarantine;
    return &report;
}

enum status place_replicas_start(struct worker *worker UNUSED, const char *request UNUSED,
                                 const struct key *key UNUSED, struct record *rec UNUSED,
                                 place_replicas_done *done, void *arg)
{
    done(arg, repair_result, 0, 0);
    return ST_OK;
}

void census_invalidate(struct census *census UNUSED)
{
}

void janitor_wake(struct janitor *janitor UNUSED)
{
}

void recover_files_start(struct worker *worker UNUSED, struct http_request *req UNUSED,
                         const struct key *key UNUSED)
{
    ck_abort_msg("no case reports an arrival");
}

bool flag_bad_replicas(struct worker *worker UNUSED, const struct key *key UNUSED,
                       uint64_t generation UNUSED, const char *fingerprint UNUSED,
                       const struct bad_replicas *bad UNUSED,
                       void (*flagged)(void *arg, enum status st) UNUSED, void *arg UNUSED)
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

static void expect_result(const char *name, enum status st)
{
    ck_assert_msg(client.status == (st ? status_http(st) : 204) && !fake_lock.held &&
                      !fake_lock.version_held,
                  "%s: %s", name, trace);
    client_free();
}

/* --- Superseded files and stray tombstones --- */

/* These are queries with which `larder verify --repair` reports a file on v2. A generation is also
 * a time, so OLDER has a lower generation, and was not written after the current version. */
#define EXTRA(generation, written) "key=/k&extra=v2:1&generation=" #generation "&written=" #written
#define OLDER                      EXTRA(6, 7)
#define TOMBSTONE                  "key=/k&tombstone=v2:1"
#define CURRENT                    .record = LIVE("v1:1,v3:1")

static const struct finding {
    const char *name, *query;
    struct scene scene;
    /* The responses to the HEADs for the current files, and to the DELETE. Each word is a status
     * with an optional "=MD5", or "-" for a timeout. If NULL, the request must not be sent. */
    const char *heads, *deletion;
    enum status result;
} findings[] = {
    {"a replica is confirmed", OLDER, {CURRENT}, "- 200", "204", ST_OK},
    {"a fragment on a full disk",
     OLDER "&label=1of2%2B1",
     {CURRENT, .state = VOLUME_FULL},
     "200 404",
     "204",
     ST_OK},
    {"the key is unlinked", OLDER, {.record = "L1 unlinked 7 larder - v1:1"}, "200", "404", ST_OK},
    {"the DELETE fails", OLDER, {CURRENT}, "200 200", "409", ST_PEER},
    {"the DELETE times out", OLDER, {CURRENT}, "200 200", "-", ST_PEER_TIMEOUT},
    {"no replica is confirmed", OLDER, {CURRENT}, "- 404", .result = ST_CONFLICT},
    {"the intact replica differs",
     OLDER,
     {CURRENT, .work = "W1;corrupt 1;"},
     "200=00000000000000000000000000000002",
     .result = ST_CONFLICT},
    {"the intact replica matches",
     OLDER,
     {CURRENT, .work = "W1;corrupt 1;"},
     "200=" MD5,
     "204",
     ST_OK},
    {"one fragment is confirmed", OLDER, {.record = CODED}, "sealed - -", .result = ST_CONFLICT},
    {"K fragments are confirmed", OLDER, {.record = CODED}, "sealed sealed -", "204", ST_OK},
    {"the current generation", EXTRA(7, 7), {CURRENT}, .result = ST_CONFLICT},
    {"a later generation", EXTRA(8, 7), {CURRENT}, .result = ST_CONFLICT},
    {"written later", EXTRA(6, 8), {CURRENT}, .result = ST_CONFLICT},
    {"written at an unknown time", EXTRA(6, 0), {CURRENT}, .result = ST_CONFLICT},
    {"a deleted key", OLDER, {"", .work = "W1;tombstone 7;"}, .result = ST_CONFLICT},
    {"a version replaces nothing",
     OLDER,
     {.record = "L1 live 7 version - v1:1"},
     .result = ST_CONFLICT},
    {"it is a noncurrent version",
     OLDER,
     {CURRENT, .version = "L1 live 6 larder - v2:1"},
     .result = ST_CONFLICT},
    {"it is garbage already",
     OLDER,
     {CURRENT, .work = "W1;garbage 6 larder v2:1;"},
     .result = ST_CONFLICT},
    {"a file on WebDAV", OLDER, {CURRENT, .is_webdav = true}, .result = ST_CONFLICT},
    {"a file on an unclaimed disk",
     OLDER,
     {CURRENT, .state = VOLUME_READ_ONLY},
     .result = ST_CONFLICT},
    {"keys move between shards", OLDER, {CURRENT, .keys_move = true}, .result = ST_CONFLICT},
    {"a file of a locked key", OLDER, {CURRENT, .is_locked = true}, .result = ST_BUSY},
    {"a file and an outdated record",
     OLDER,
     {CURRENT, .is_outdated = true},
     .result = ST_NOT_LEADER},
    {"a restored index", OLDER, {CURRENT, .is_restored = true}, .result = ST_READ_ONLY},
    {"an invalid label", OLDER "&label=x", {CURRENT}, .result = ST_BAD_REQUEST},
    {"a file outside the store", "key=/k&extra=other:1", {CURRENT}, .result = ST_BAD_REQUEST},

    {"a stray tombstone", TOMBSTONE, {CURRENT, .state = VOLUME_FULL}, NULL, "204", ST_OK},
    {"a tombstone that is gone", TOMBSTONE, {CURRENT}, NULL, "404", ST_OK},
    {"a tombstone that stays", TOMBSTONE, {CURRENT}, NULL, "500", ST_PEER},
    {"the key needs it", TOMBSTONE, {"", .work = "W1;tombstone 7;"}, .result = ST_CONFLICT},
    {"the null version needs it",
     TOMBSTONE,
     {CURRENT, .version_work = "W1\ntombstone 5\n"},
     .result = ST_CONFLICT},
    {"the key is locked", TOMBSTONE, {CURRENT, .is_locked = true}, .result = ST_BUSY},
    {"the null version is locked",
     TOMBSTONE,
     {CURRENT, .is_version_locked = true},
     .result = ST_BUSY},
    {"a tombstone and an outdated record",
     TOMBSTONE,
     {CURRENT, .is_outdated = true},
     .result = ST_NOT_LEADER},
    {"WebDAV would delete the object",
     TOMBSTONE,
     {CURRENT, .is_webdav = true},
     .result = ST_UNAVAILABLE},
    {"the volume may be WebDAV",
     TOMBSTONE,
     {CURRENT, .is_unchecked = true},
     .result = ST_UNAVAILABLE},
    {"a tombstone on an unclaimed disk",
     TOMBSTONE,
     {CURRENT, .state = VOLUME_READ_ONLY},
     .result = ST_UNAVAILABLE},
    {"a tombstone outside the store",
     "key=/k&tombstone=other:1",
     {CURRENT},
     .result = ST_BAD_REQUEST},
};

/* Works like volumes_answer(), but "sealed" confirms one of the first fragments of CODED. */
static void respond_to_heads(const char *heads)
{
    unsigned sealed = count_words(heads, "sealed");
    if (!sealed) {
        volumes_answer(heads);
        return;
    }
    const char *manifest = strrchr(CODED, ' ') + 1;
    struct fanout_response responses[3];
    for (unsigned i = 0; i < 3; i++) {
        responses[i] = (struct fanout_response){i < sealed ? ST_OK : ST_PEER_TIMEOUT, 200, 50, MD5,
                                                .is_sealed_fragment = true};
        ck_assert(manifest_parse(manifest, strlen(manifest), &responses[i].manifest));
    }
    questions.pending = false;
    questions.answered(questions.arg, responses, 3);
}

START_TEST(a_reported_file_goes_only_if_nothing_needs_it)
{
    for (size_t i = 0; i < sizeof findings / sizeof *findings; i++) {
        const struct finding *finding = &findings[i];
        set_scene(&finding->scene);
        client.query = finding->query;
        findings_start(&fake_worker, client_asks());

        if (finding->heads) {
            ck_assert_msg(strstr(trace, "HEAD("), "%s: %s", finding->name, trace);
            respond_to_heads(finding->heads);
        }
        if (finding->deletion) {
            const char *request =
                finding->heads ? "DELETE(v2:1@6)" : "DELETE(v2:1@0[Larder-Tombstone: drop])";
            ck_assert_msg(strstr(trace, request) && fake_lock.held, "%s: %s", finding->name, trace);
            ck_assert(label_is_fragment(questions.label) ==
                      (strstr(finding->query, "label") != NULL));
            volumes_answer(finding->deletion);
        }

        expect_result(finding->name, finding->result);
    }
}
END_TEST

/* --- Lost objects --- */

#define MISSING(more) LIVE("v1:1"), .work = "W1;missing 1;" more
#define SURPLUS       "garbage 7 larder v2:1;"

static const struct loss {
    const char *name;
    struct scene scene;
    enum status repair; /* The result of the repair that the request attempts first. */
    enum status result;
} losses[] = {
    {"the only replica is missing", {MISSING("")}, ST_NOT_FOUND, ST_OK},
    {"it is corrupt", {LIVE("v1:1"), .work = "W1;corrupt 1;"}, ST_CORRUPT, ST_OK},
    {"it was given up",
     {LIVE("v2:1"), .state = VOLUME_LOST, .is_removed = true},
     ST_NOT_FOUND,
     ST_OK},
    {"its volume may return",
     {LIVE("v2:1"), "W1;missing 1;", .state = VOLUME_LOST},
     ST_NOT_FOUND,
     ST_CONFLICT},
    {"its disk is read-only",
     {LIVE("v2:1"), "W1;missing 1;", .state = VOLUME_READ_ONLY},
     ST_NOT_FOUND,
     ST_OK},
    {"it is readable", {CURRENT}, ST_OK, ST_CONFLICT},
    {"another replica timed out", {CURRENT, .work = "W1;missing 1;"}, ST_NOT_FOUND, ST_CONFLICT},
    {"a salvage lacks a target", {MISSING("")}, ST_UNAVAILABLE, ST_CONFLICT},
    {"K fragments remain", {CODED, .work = "W1;missing 1;"}, ST_NOT_FOUND, ST_CONFLICT},
    {"fewer fragments remain", {CODED, .work = "W1;missing 3;"}, ST_NOT_FOUND, ST_OK},
    {"a surplus file was checked", {MISSING(SURPLUS)}, ST_NOT_FOUND, ST_OK},
    {"a surplus file is offline",
     {MISSING(SURPLUS), .state = VOLUME_DOWN},
     ST_NOT_FOUND,
     ST_CONFLICT},
    {"a surplus file is unclaimed",
     {MISSING(SURPLUS), .state = VOLUME_READ_ONLY},
     ST_NOT_FOUND,
     ST_CONFLICT},
    {"a surplus file has just returned",
     {MISSING(SURPLUS), .is_unsettled = true},
     ST_NOT_FOUND,
     ST_CONFLICT},
    {"a surplus file is not due", {MISSING("due 1700000001;" SURPLUS)}, ST_NOT_FOUND, ST_CONFLICT},
    {"an older version is offline",
     {MISSING("garbage 6 larder v2:1;"), .state = VOLUME_DOWN},
     ST_NOT_FOUND,
     ST_OK},
    {"the record may be outdated", {MISSING(""), .is_outdated = true}, ST_NOT_FOUND, ST_NOT_LEADER},
    {"the key does not exist", {.record = ""}, ST_NOT_FOUND, ST_NOT_FOUND},
};

START_TEST(a_loss_is_acknowledged_only_if_no_file_can_help)
{
    for (size_t i = 0; i < sizeof losses / sizeof *losses; i++) {
        const struct loss *loss = &losses[i];
        SCOPED_RECORD rec = {0};
        set_scene(&loss->scene);
        repair_result = loss->repair;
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
        expect_result(loss->name, loss->result);
        ck_assert(!read_index(&rec, true));
        ck_assert_msg(record_is_acknowledged_loss(&rec) == !loss->result, "%s: %s", loss->name,
                      fake_index.work);
    }
}
END_TEST

/* --- Volumes that are given up --- */

#define PAIR .record = LIVE("v1:1,v2:1")

/* Whether the `leaving` volumes have files that the object cannot do without, and whether those
 * files can be read. */
enum last { NOT_LAST, READABLE, UNREADABLE };

static const struct departure {
    const char *name, *leaving;
    struct scene scene;
    enum last last;
    uint64_t size;
} departures[] = {
    {"another replica stays", "v1:1", {PAIR}, .last = NOT_LAST},
    {"both leave", "v2:1,v1:1", {PAIR}, .last = READABLE},
    {"both leave, and one is down", "v1:1,v2:1", {PAIR, .state = VOLUME_DOWN}, .last = READABLE},
    {"a disk of the volume", "v1:1", {.record = LIVE("v1:1/sv01")}, .last = READABLE},
    {"another disk", "v1:1/sv02", {.record = LIVE("v1:1/sv01")}, .last = NOT_LAST},
    {"a longer port", "v1:1", {.record = LIVE("v1:10")}, .last = NOT_LAST},
    {"the only replica is down", "v2:1", {LIVE("v2:1"), .state = VOLUME_DOWN}, .last = UNREADABLE},
    {"the only replica is read-only",
     "v2:1",
     {LIVE("v2:1"), .state = VOLUME_READ_ONLY},
     .last = READABLE},
    {"the other is down", "v1:1", {PAIR, .state = VOLUME_DOWN}, .last = READABLE},
    {"the other is draining", "v1:1", {PAIR, .state = VOLUME_DRAINING}, .last = READABLE},
    {"a dead one leaves during a drain",
     "v6:1",
     {LIVE("v6:1,v2:1"), .state = VOLUME_DRAINING},
     .last = NOT_LAST},
    {"the other has not responded yet", "v1:1", {PAIR, .is_unchecked = true}, .last = READABLE},
    {"the other's disk was replaced", "v1:1", {PAIR, .is_replaced = true}, .last = READABLE},
    {"the other is missing", "v1:1", {PAIR, "W1;missing 2;"}, .last = READABLE},
    {"the other is corrupt", "v1:1", {PAIR, "W1;corrupt 2;"}, .last = READABLE},
    {"the other may be missing", "v1:1", {PAIR, "W1;suspect;"}, .last = READABLE},
    {"one of two others may be missing",
     "v1:1",
     {LIVE("v1:1,v2:1,v3:1"), .work = "W1;suspect;"},
     .last = NOT_LAST},
    {"both are missing", "v1:1", {PAIR, "W1;missing 3;"}, .last = NOT_LAST},
    {"both may be in quarantine",
     "v1:1",
     {PAIR, "W1;missing 3;", .has_quarantine = true},
     .last = READABLE},
    {"both are corrupt", "v1:1", {PAIR, "W1;corrupt 3;"}, .last = READABLE},
    {"the other corrupt one was removed",
     "v1:1",
     {PAIR, "W1;corrupt 3;", .is_removed = true},
     .last = NOT_LAST},
    {"the loss is acknowledged", "v1:1", {PAIR, "W1;suspect;since 0;corrupt 3;"}, .last = NOT_LAST},
    {"an intact one will return",
     "v1:1",
     {PAIR, "W1;corrupt 1;", .state = VOLUME_DOWN},
     .last = NOT_LAST},
    /* The last number is the object's size. Only a file above CHECKSUMS_ABOVE has block checksums,
     * with which its intact blocks can be salvaged. */
    {"corrupt, without block checksums",
     "v1:1",
     {LIVE("v1:1"), .work = "W1;corrupt 1;"},
     NOT_LAST,
     CHECKSUMS_ABOVE},
    {"corrupt, with block checksums",
     "v1:1",
     {LIVE("v1:1"), .work = "W1;corrupt 1;"},
     READABLE,
     CHECKSUMS_ABOVE + 1},
    {"a surplus file is the last", "v2:1", {MISSING(SURPLUS)}, .last = READABLE},
    {"that file stays", "v3:1", {MISSING(SURPLUS)}, .last = NOT_LAST},
    {"an older version", "v2:1", {MISSING("garbage 6 larder v2:1;")}, .last = NOT_LAST},
    {"a failed upload", "v2:1", {"", .work = "W1;garbage 0 larder v2:1;"}, .last = NOT_LAST},
    {"K fragments stay", "v1:1", {.record = CODED}, .last = NOT_LAST},
    {"fewer fragments stay", "v1:1", {CODED, .state = VOLUME_DOWN}, .last = READABLE},
};

static void count_entry(struct last_replicas *last, const char *name, const char *value)
{
    if (*value)
        ck_assert(!last_replicas_add(last, &fake_master, name, strlen(name), value, strlen(value)));
}

START_TEST(a_key_that_needs_a_leaving_volume_is_counted_once)
{
    static struct meta meta;
    for (size_t i = 0; i < sizeof departures / sizeof *departures; i++) {
        const struct departure *departure = &departures[i];
        struct last_replicas last = {0};
        (void)snprintf(last.leaving, sizeof last.leaving, "%s", departure->leaving);
        set_scene(&departure->scene);
        volume_at("v6:1")->state = VOLUME_DOWN;
        meta.stored_size = departure->size;
        fake_index.meta = &meta;

        /* The key counts once, although the scan finds both of its entries. */
        count_entry(&last, INDEX_WORK "/k", fake_index.work);
        count_entry(&last, "/k", fake_index.value);
        ck_assert_msg(last.readable == (departure->last == READABLE) &&
                          last.unreadable == (departure->last == UNREADABLE),
                      "%s: %d readable and %d unreadable", departure->name, (int)last.readable,
                      (int)last.unreadable);
    }
}
END_TEST

int main(void)
{
    const struct played tests[] = {{a_reported_file_goes_only_if_nothing_needs_it, 1},
                                   {a_loss_is_acknowledged_only_if_no_file_can_help, 1},
                                   {a_key_that_needs_a_leaving_volume_is_counted_once, 1},
                                   {NULL, 0}};
    return play_all("master_discarding", tests, NULL, NULL);
}
