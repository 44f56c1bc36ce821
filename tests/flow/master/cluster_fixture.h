/*
 * The fixture of master_cluster_*.c, which test the decisions of a master in a cluster. A test
 * calls prepare(), changes what it needs, and calls start(). The other masters exist only as keys
 * in etcd and as fake responses.
 *
 * The master "a:1" runs with all its threads on a fake clock. `node` is its state, `db` is its
 * index, `server` and `fake_etcd` are etcd, and `others` sets how the other masters respond.
 * prepare() resets all of them, so that the index and the log end at the change HEAD (100), and
 * --session-ttl is 3 seconds. elapse() runs the threads for some milliseconds, freeze() stops a
 * thread, and poll_now() runs the election thread at once. put() writes these keys of etcd:
 *
 *   /writer            The leader's address. The leader "b:1" has the lease OTHER_LEASE (7).
 *   /head              The number of the last change in the log.
 *   /store             The ID of the store to which the log belongs.
 *   /members/MASTER    The status of a running master, as JSON.
 *   /positions/MASTER  The last change on that master's disk, and the abilities of its release.
 *
 * A term is one period of leadership, and `db.term` is 0 unless this master has one. A read lease
 * lets the leader serve reads without asking etcd, for 250 ms after it sent a successful poll or
 * append. A leader is parked if its term has ended while etcd is full: it keeps the leader key, but
 * refuses writes.
 */
#pragma once

#include <errno.h>
#include <inttypes.h>
#include <unistd.h>

#include "common/base/json.h"
#include "common/checkpoint/checkpoint_load.h"
#include "common/format/index_keys.h"
#include "common/http/client/http_fetch.h"
#include "master/cluster/member.h"
#include "master/cluster/one_machine_uploads.h"
#include "master/cluster/peer_check.h"
#include "master/cluster/self_check.h"
#include "master/index/clock.h"
#include "master/index/lineage.h"
#include "master/index/trust.h"
#include "master/volumes/volumes.h"
#include "master/webhooks/webhooks.h"
#include "tests/flow/fakes/fake_client.h"
#include "tests/flow/fakes/fake_etcd.h"
#include "tests/flow/fakes/fake_thread.h"
#include "tests/unit/fake.h"
#include "tests/unit/rows.h"

enum { HEAD = 100, OTHER_LEASE = 7, MEMBERS = 3 };

static char *urls[MEMBERS] = {"http://a:2", "http://b:2", "http://c:2"};
static struct config options;
static struct master self;
static struct worker only_worker = {.master = &self};
static struct cluster *node;

/* --- The index and the volumes --- */

static struct index {
    const char *id;
    uint64_t sequence, recorded, term, born_ms;
    uint64_t unsynced; /* This many changes never reach the disk. */
    struct entry_mark mark;
    bool is_blank, has_left_log, lacks_epoch, is_full, lacks_quorum;
    size_t queued, volumes_down;
    int sync_error;
    unsigned sync_ms, claims, volumes_set;
} db;

uint64_t index_sequence(struct index *index)
{
    return index->sequence;
}

uint64_t index_recorded(const struct index *index)
{
    return index->recorded;
}

uint64_t index_term(struct index *index)
{
    return index->term;
}

uint64_t index_created_ms(const struct index *index)
{
    return index->born_ms;
}

size_t index_queued(struct index *index)
{
    return index->queued;
}

bool index_is_blank(struct index *index)
{
    return index->is_blank;
}

bool index_follows_log(struct index *index)
{
    return !index->has_left_log;
}

bool index_epoch(struct index *index, struct epoch *)
{
    return !index->lacks_epoch;
}

bool index_has_spare(const struct index *index, uint64_t)
{
    return !index->is_full;
}

const char *index_path(const struct index *)
{
    return "/dev/shm";
}

void index_counters(struct index *, uint64_t *changes, uint64_t *writes)
{
    *changes = *writes = 0;
}

void index_id(struct index *index, char id[IDENTITY_SIZE + 1])
{
    (void)snprintf(id, IDENTITY_SIZE + 1, "%s", index->id);
}

void index_begin_term(struct index *index, uint64_t term)
{
    index->term = term;
}

void index_end_term(struct index *index, uint64_t term)
{
    if (index->term == term)
        index->term = 0;
}

enum status index_note_log(struct index *index)
{
    index->has_left_log = false;
    return ST_OK;
}

enum status index_adopt(struct index *index, const char *id, uint64_t born_ms)
{
    ck_assert_str_eq(id, "ours");
    index->id = "ours";
    index->born_ms = born_ms;
    return ST_OK;
}

enum status index_flush(struct index *index, uint64_t *synced)
{
    *synced = index->sequence - index->unsynced;
    return ST_OK;
}

enum status index_apply(struct index *index, const struct entry *entry)
{
    if (entry->first != index->sequence + 1)
        return ST_CONFLICT;
    index->sequence = entry_last(entry);
    cluster_log(node)->applied(node, index->sequence);
    return ST_OK;
}

enum status index_replace(struct index *index, enum status (*swap)(void *arg, const char *path),
                          void *arg)
{
    return swap(arg, index_path(index));
}

enum status index_scan_volumes(struct index *,
                               bool (*fn)(void *arg, const char *name, const char *value),
                               void *arg)
{
    return fn(arg, "v:1", "{}") ? ST_OK : ST_IO;
}

bool lineage_last_entry(struct index *index, struct entry_mark *mark)
{
    *mark = index->mark;
    return mark->first;
}

struct entry_mark lineage_mark(const struct entry *entry)
{
    return (struct entry_mark){entry->first, entry->term};
}

enum trust_state trust_voted(const struct master *)
{
    return db.lacks_quorum ? TRUST_NO_QUORUM : 0;
}

void volumes_will_be_claimed(struct volumes *)
{
    db.claims++;
}

size_t volumes_members(struct volumes *)
{
    return 3;
}

size_t volumes_responding(struct volumes *)
{
    return 3 - db.volumes_down;
}

void volumes_read(struct volume_facts *facts, const char *)
{
    memset(facts, 0, sizeof *facts);
}

void volumes_set(struct volumes *, const char *, const struct volume_facts *facts)
{
    db.volumes_set += facts->forgets_id;
}

void config_settings(const struct config *config, char *text, size_t size)
{
    (void)snprintf(text, size, "--min-replicas=%u", config->min_replicas);
}

void webhooks_list_names(struct webhooks *, const char *, struct buf *)
{
}

/* The two clocks differ, as they do after the machine was suspended. */
uint64_t clock_boot_ms(void)
{
    return fake_now + 50000;
}

FAKE(int, fdatasync, int)
{
    elapse(db.sync_ms);
    errno = db.sync_error;
    return db.sync_error ? -1 : 0;
}

FAKE(int, nanosleep, const struct timespec *time, struct timespec *)
{
    elapse((uint64_t)time->tv_nsec / 1000000);
    return 0;
}

/* --- The other masters --- */

static struct http_fetcher {
    const char *head; /* The header with which the leader responds, or NULL if it is frozen. */
    uint64_t checkpoint;
    char sources[80];
    bool is_congested;
} others;

struct http_fetcher *http_fetcher_new(void)
{
    return &others;
}

void http_fetcher_free(struct http_fetcher *)
{
}

void http_fetcher_interrupt(struct http_fetcher *)
{
}

void http_fetcher_resume(struct http_fetcher *)
{
}

enum status http_fetch(struct http_fetcher *fetcher, const struct http_call_spec *spec)
{
    return fetcher->head && strstr(spec->url, "//b:1/") ? ST_OK : ST_UNAVAILABLE;
}

int http_fetch_status(const struct http_fetcher *)
{
    return 200;
}

const char *http_fetch_header(const struct http_fetcher *fetcher, const char *)
{
    return fetcher->head;
}

bool http_host_is_congested(const char *)
{
    return others.is_congested;
}

enum status checkpoint_load_fetch(const char *const *masters, const char *, bool (*)(void *arg),
                                  void *, struct checkpoint_header *head, struct buf *)
{
    for (size_t len = 0; *masters; masters++)
        len += (size_t)snprintf(others.sources + len, sizeof others.sources - len, "%s ", *masters);
    head->sequence = others.checkpoint;
    return others.checkpoint ? ST_OK : ST_UNAVAILABLE;
}

enum status checkpoint_load_swap(const char *, struct buf *)
{
    db.sequence = others.checkpoint;
    db.is_blank = false;
    return ST_OK;
}

void one_machine_note_warning(void)
{
}

bool one_machine_is_warned(void)
{
    return false;
}

uint64_t one_machine_failing_ms(void)
{
    return 0;
}

/* Only checks with TLS watch a socket. */
struct loop_watch *loop_watch_new(struct loop *, int, bool, bool,
                                  void (*)(void *arg, bool readable, bool writable), void *)
{
    return NULL;
}

void loop_watch_free(struct loop_watch *)
{
}

/* --- What fake_etcd.h lacks: leases, deletions and maintenance --- */

static struct {
    int64_t lease, grants, ttl_s; /* `lease` is this master's, or 0 if that is gone. */
    unsigned delay_ms;            /* How long the responses to the election thread take. */
    uint64_t trimmed;             /* The log was deleted up to this change. */
    int64_t compacted;
    size_t leader;
    bool has_alarm, is_emptied, is_pinned, lacks_quorum[MEMBERS];
} server;

static inline void remove_key(struct fake_key *key)
{
    free(key->value);
    free(key->before);
    *key = fake_etcd.keys[--fake_etcd.count];
    fake_etcd.revision++;
}

static inline void end_lease(int64_t lease)
{
    for (size_t i = fake_etcd.count; lease && i--;)
        if (fake_etcd.keys[i].lease == lease)
            remove_key(&fake_etcd.keys[i]);
    if (server.lease == lease)
        server.lease = 0;
}

static inline void delay_response(const struct etcd *etcd)
{
    if (server.delay_ms && (etcd == node->etcds[ELECTION] || etcd == node->etcd))
        elapse(server.delay_ms);
}

struct etcd *etcd_new(char *const *endpoints, size_t, const struct http_tls_files *,
                      const _Atomic uint64_t *)
{
    struct etcd *etcd = calloc(1, sizeof *etcd);
    ck_assert(etcd);
    etcd->selected = (size_t)(endpoints - urls);
    return etcd;
}

void etcd_free(struct etcd *etcd)
{
    if (etcd)
        etcd_response_free(&etcd->answer);
    free(etcd);
}

void etcd_interrupt(struct etcd *)
{
}

void etcd_resume(struct etcd *)
{
}

void etcd_note_managed(void)
{
}

void etcd_note_emptied(bool emptied)
{
    server.is_emptied = emptied;
}

void etcd_pin_cluster(const struct etcd *)
{
    server.is_pinned = true;
}

bool etcd_problem(char text[ETCD_PROBLEM_MAX])
{
    text[0] = 0;
    return fake_etcd.reads;
}

bool etcd_is_full(void)
{
    return fake_etcd.writes == FAULT_FULL;
}

size_t etcd_selected(const struct etcd *etcd)
{
    return etcd->selected;
}

void etcd_select(struct etcd *etcd, size_t i)
{
    etcd->selected = i;
}

enum status etcd_command(struct etcd *etcd, enum etcd_command command, int64_t number, unsigned)
{
    etcd_response_free(&etcd->answer);
    if (fake_etcd.writes == FAULT_AWAY || (command == ETCD_GRANT && etcd_is_full()))
        return ST_UNAVAILABLE;
    if (command == ETCD_GRANT) {
        server.lease = OTHER_LEASE + ++server.grants;
        server.ttl_s = number;
    } else if (command == ETCD_REVOKE) {
        end_lease(number);
    } else if (command == ETCD_COMPACT) {
        server.compacted = number;
    } else if (number != server.lease) {
        return ST_NOT_FOUND;
    }
    etcd->answer = (struct etcd_response){
        .revision = fake_etcd.revision, .lease = server.lease, .ttl = server.ttl_s};
    delay_response(etcd);
    return ST_OK;
}

enum status etcd_delete(struct etcd *, const char *key, const char *end, unsigned)
{
    if (end) {
        ck_assert_str_eq(key, "/log/");
        server.trimmed = strtoull(end + strlen(key), NULL, 10) - 1;
    } else if (fake_key_find(key)) {
        remove_key(fake_key_find(key));
    }
    return ST_OK;
}

/* One response serves for the status, the list of alarms and a read. Member `i` has the ID i + 1.
 */
struct json *etcd_call(struct etcd *etcd, const char *path, const char *, unsigned)
{
    SCOPED_BUF text = {};
    if (server.lacks_quorum[etcd->selected] && !strcmp(path, "kv/range"))
        return NULL;
    buf_addf(&text,
             "{\"header\":{\"member_id\":\"%zu\",\"raft_term\":\"2\"},\"raftTerm\":\"2\","
             "\"leader\":\"%zu\",\"errors\":[\"%s\"],"
             "\"alarms\":[{\"alarm\":\"CORRUPT\"},{\"alarm\":\"NOSPACE\"}]}",
             etcd->selected + 1, server.leader + 1, server.has_alarm ? "alarm:NOSPACE" : "");
    return json_parse(text.data, text.len, NULL);
}

bool etcd_succeeds(struct etcd *etcd, const char *path, const char *request, unsigned)
{
    note("%s@%zu%s", strchr(path, '/') + 1, etcd->selected,
         strstr(request, "targetID") ? request : "");
    return true;
}

/* --- Setting the scene --- */

static inline void put(const char *key, const char *value, int64_t lease)
{
    fake_put(key, value, strlen(value), lease);
}

static inline const char *value_of(const char *key)
{
    const struct fake_key *found = fake_key_find(key);
    return found ? found->value : "";
}

/* Lets another leader append the changes from `first` to `last`, in term 1. */
static inline void put_entry(uint64_t first, uint64_t last)
{
    char text[OPLOG_KEY_MAX];
    SCOPED_BUF bytes = {};
    struct entry entry = {
        .first = first, .count = (uint32_t)(last - first + 1), .term = 1, .ops = ""};
    ck_assert(!entry_encode(&bytes, &entry));
    oplog_entry_key(&node->keys, first, text);
    fake_put(text, bytes.data, bytes.len, 0);
    (void)snprintf(text, sizeof text, "%" PRIu64, last);
    put("/head", text, 0);
}

static inline void stop(void)
{
    self_check_stop(self.self_check);
    cluster_free(node);
    node = NULL;
    fake_posts.wait = false;
    deliver_posts();
    self_check_free(self.self_check);
    self.self_check = NULL;
    fake_etcd_clear();
}

static inline void prepare(void)
{
    stop();
    fake_now = 3600000;
    trace[0] = 0;
    memset(&others, 0, sizeof others);
    memset(&server, 0, sizeof server);
    db = (struct index){.id = "ours", .sequence = HEAD, .recorded = HEAD};
    options = (struct config){.cluster = {.items = urls, .count = MEMBERS},
                              .cluster_prefix = "",
                              .advertise = "a:1",
                              .session_ttl_ms = 3000,
                              .log_retain_bytes = 3100,
                              .min_replicas = 2};
    self = (struct master){
        .config = &options, .index = &db, .workers = &only_worker, .worker_count = 1};
    fake_etcd.responding = delay_response;
    put("/store", "{\"id\":\"ours\"}", 0);
    put("/head", "100", 0);
    ck_assert(!cluster_new(&node, &options, &self));
    options.cluster.count = 1; /* That saves threads. A test may raise it again. */
    self.cluster = node;
}

/* The threads first run in the next elapse(). */
static inline void start(void)
{
    self.self_check = self_check_start(&self);
    ck_assert(self.self_check && !cluster_start(node, 1));
}

/* A thread that is held gets no turns, as if it were stuck in a request. */
static inline void hold(enum cluster_thread thread, bool is_held)
{
    struct fake_thread *fake = fake_thread_of(&node->threads[thread]);
    ck_assert(fake);
    fake->is_held = is_held;
}

static inline void poll_now(void)
{
    thread_wake(&node->threads[ELECTION]);
    elapse(0);
}

static inline void start_as_leader(void)
{
    start();
    elapse(300);
    ck_assert(cluster_may_write(node));
}

static inline void start_as_follower(void)
{
    put("/writer", "b:1", OTHER_LEASE);
    start();
    elapse(300);
    ck_assert(!cluster_may_write(node));
}

/* --- Times, steps and checks that the tests share --- */

enum {
    LEASE_MS = 2700, /* The master relies on its lease in etcd for 90% of --session-ttl. */
    READ_LEASE_MS = 250,
    TERM_DELAY_MS = 300, /* A new leader waits this long for its predecessor's read lease to end. */
    ETCD_DELAY_MS = 40,  /* Some tests delay each response of etcd by this time. */
    NO_LEASE = 0,        /* A key of etcd without a lease never expires. */
};

/* A frozen thread gets no turns, as if it were stuck in a request. */
static inline void freeze(enum cluster_thread thread)
{
    hold(thread, true);
}

static inline void thaw(enum cluster_thread thread)
{
    hold(thread, false);
}

static inline bool has_term(void)
{
    return db.term != 0;
}

static inline bool etcd_has(const char *key)
{
    return fake_key_find(key) != NULL;
}

/* Appends an entry that counts as two changes. */
static inline enum status append_two_changes(uint64_t term)
{
    const char *key = "/key", *value = "value";
    const uint32_t changes = 2;
    SCOPED_BUF ops = {};
    entry_add_op(&ops, "", key, strlen(key), value, strlen(value));
    return cluster_log(node)->append(node, term, HEAD + 1, changes, &ops);
}

/* These make a follower's status in /members/. A witness is a follower that reports, with MISSES_A,
 * that it cannot reach this master. */
#define FOLLOWS(members) "{\"role\":\"follower\"" members "}"
#define SICK(name)       ",\"sick\":\"" name "\""
#define REACHES_ALL      ",\"unreachable\":[]"
#define MISSES_A         ",\"unreachable\":[\"c:9\",\"a:1\"]"
