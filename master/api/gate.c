/*
 * Decides when a member of a master cluster may handle a request (see 'Several masters' in
 * larder-api(7)).
 *
 * A write is handled only by the leader, and a follower passes it on (pass_on.h). During an
 * election, it first waits for the result, unless it is for an /admin/ route and has no account to
 * confirm. A read can be handled by any member, but first waits for the read index: the position in
 * the cluster's log that the local index must reach in order to include every acknowledged write
 * that may concern the read. A stale read skips that wait.
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/secret.h"
#include "common/base/alloc.h"
#include "common/format/objects/key.h"
#include "common/http/server/http_server.h"
#include "common/http/server/http_trace.h"
#include "common/protocol/headers.h"
#include "common/protocol/read_slots.h"
#include "master/api/pass_on.h"
#include "master/api/permit.h"
#include "master/cluster/cluster.h"
#include "master/cluster/etcd.h"
#include "master/config.h"
#include "master/context.h"
#include "master/health/health.h"
#include "master/http/input.h"
#include "master/index/index.h"
#include "master/shards/map/shards.h"

/* --- The gate --- */

/* A request on its way through the gate. Nothing else uses the request while it waits. If the
 * client disconnects meanwhile, the response is discarded. */
struct gate {
    struct worker *worker;
    struct http_request *req;
    gate_route *serve;
    const struct route *route;
    /* If this is set, it is called instead of `serve`, and also after a refusal. */
    void (*done)(void *arg, bool passed);
    void *arg;
    unsigned slot; /* See read_slots.h. */
    struct read_index_wait wait;
};

static bool is_read(const struct http_request *req)
{
    enum http_method method = http_request_method(req);
    return method == HTTP_GET || method == HTTP_HEAD;
}

/* Returns the read slot (read_slots.h) whose changes the request must wait for. */
static unsigned slot_of(const struct http_request *req, enum gate_scope scope)
{
    const struct http_head *head = http_request_head(req);
    struct key key;
    if (scope != GATE_OBJECT || key_from_path(&key, head->path, head->path_len))
        return READ_SLOT_STORE;
    return read_slot_of_object(key.bytes, key.len);
}

/* Passes the request on to the leader. Returns false, without responding, if no other master is
 * known to be the leader. */
static bool leave_to_leader(struct worker *worker, struct http_request *req)
{
    char leader[CLUSTER_ADDRESS_MAX];
    if (!cluster_leader(worker->master->cluster, leader))
        return false;

    pass_on_to_leader(worker, req, leader);
    return true;
}

/* Adds the Larder-Sequence header. Each shard has its own sequence numbers, so the value is
 * "SHARD:N", or just "N" on shard 1. */
static void add_sequence(const struct master *master, struct http_request *req, uint64_t sequence)
{
    unsigned self = shards_self(master->shards);
    if (self == 1)
        http_reply_headerf(req, HEADER_SEQUENCE, "%" PRIu64, sequence);
    else
        http_reply_headerf(req, HEADER_SEQUENCE, "%u:%" PRIu64, self, sequence);
}

/* Parses a Larder-Sequence header. A number from another shard yields 0. Returns false if the
 * header is malformed. */
static bool read_sequence(const struct master *master, const char *text, uint64_t *sequence)
{
    const char *colon = strchr(text, ':');
    bool valid = input_is_number(colon ? colon + 1 : text, sequence);
    if ((colon ? strtoul(text, NULL, 10) : 1) != shards_self(master->shards))
        *sequence = 0;
    return valid;
}

/* Does nothing for a read, because read_now() adds the header before the read runs. A sequence
 * number taken now could be newer than the data that the read returned. A forwarded write keeps the
 * leader's number. */
void gate_responding(const struct master *master, struct http_request *req)
{
    size_t len;
    if (master->cluster && !is_read(req) && !http_reply_find_header(req, HEADER_SEQUENCE, &len))
        add_sequence(master, req, index_logged(master->index));
}

/* --- Reads --- */

static void refuse(const struct gate *gate, enum status st, const char *why)
{
    http_reply_status(gate->req, st, why);
    if (gate->done)
        gate->done(gate->arg, false);
}

/* Refuses the request with the known problem of etcd as its explanation, or with `otherwise` if
 * there is no such problem. */
static void refuse_lagging(const struct gate *gate, enum status st, const char *otherwise)
{
    char error[ETCD_PROBLEM_MAX];
    refuse(gate, st, etcd_problem(error) ? error : otherwise);
}

/* Serves the read, or calls `done` if the caller only wanted to wait. The sequence number is taken
 * first, so the data is at least as new as the header says. */
static void read_now(const struct gate *gate)
{
    const struct master *master = gate->worker->master;
    if (gate->done) {
        gate->done(gate->arg, true);
        return;
    }

    if (is_read(gate->req))
        add_sequence(master, gate->req, index_sequence(master->index));
    gate->serve(gate->worker, gate->req, gate->route);
}

static void gate_passed(void *arg, enum status st)
{
    struct gate *gate = arg;
    if (st)
        refuse_lagging(gate, st, NULL);
    else
        read_now(gate);
    free(gate);
}

/* Returns a copy of `gate` whose wait ends in `done`. */
static struct gate *new_waiting(const struct gate *gate, void (*done)(void *arg, enum status st))
{
    struct gate *copy = xmalloc(sizeof *copy);
    *copy = *gate;
    copy->wait = (struct read_index_wait){
        .loop = gate->worker->loop, .done = done, .arg = copy, .slot = gate->slot};
    return copy;
}

/* Waits until the local index has reached `min_sequence` and, unless the read is `stale`, the read
 * index. `read` is copied. */
static void wait_for(const struct gate *read, uint64_t min_sequence, bool stale)
{
    struct cluster *cluster = read->worker->master->cluster;
    struct gate *gate = new_waiting(read, gate_passed);

    if (stale)
        read_index_reach(cluster, &gate->wait, min_sequence);
    else
        read_index_pass(cluster, &gate->wait, min_sequence);
}

/* Redirects a read with ?avoid to the leader, and returns whether it did. That parameter reports a
 * missing replica, which only the leader can record. An /admin/ route is not redirected, because
 * after a stale check of the account, the ticket would open the leader's current data. Nor is a
 * listing, which concerns no replica. */
static bool redirect_report(struct worker *worker, struct http_request *req)
{
    const struct http_head *head = http_request_head(req);
    struct key key;
    if (!http_request_has(req, "avoid") || input_is_listing(head) ||
        cluster_may_write(worker->master->cluster))
        return false;
    if (key_from_path(&key, head->path, head->path_len) || key_is_admin(key.bytes, key.len))
        return false;

    return leave_to_leader(worker, req);
}

/* Refuses, redirects, serves or queues a read, or a write that waits to be authorized. */
static void pass_read(const struct gate *gate)
{
    const struct master *master = gate->worker->master;
    struct http_request *req = gate->req;
    /* The client must not get data that is older than this sequence number. */
    const char *requested = is_read(req) ? http_request_header(req, HEADER_SEQUENCE) : NULL;
    const char *why_void = cluster_why_no_index(master->cluster);
    /* A request with ?rows fetches this shard's part of a merged listing, and is never served
     * stale. An outdated index could lack keys that have just moved here. Their old shard no longer
     * has them either, so the listing would omit them. */
    bool stale = (master->config->stale_reads || http_request_has(req, "stale")) && is_read(req) &&
                 !http_request_has(req, "rows");
    uint64_t min_sequence = 0;

    if (requested && !read_sequence(master, requested, &min_sequence)) {
        refuse(gate, ST_BAD_REQUEST, HEADER_SEQUENCE " must be a number");
        return;
    }
    if (why_void) {
        refuse(gate, ST_LAGGING, why_void);
        return;
    }

    /* A caller with `done` redirects the read later, in gate_resume_eager(). */
    if (!gate->done) {
        if (redirect_report(gate->worker, req))
            return;
    }

    if (!stale && cluster_is_attaching(master->cluster))
        refuse_lagging(gate, ST_LAGGING,
                       "this master has not compared its index with the log in etcd yet");
    else if (min_sequence <= index_sequence(master->index) &&
             (stale || read_index_is_current(master->cluster, gate->slot)))
        read_now(gate);
    else
        wait_for(gate, min_sequence, stale);
}

static void send_head(struct worker *worker, struct http_request *req, const struct route *)
{
    char text[HEAD_TEXT];
    http_reply_header(req, HEADER_LOG_HEAD, read_index_describe(worker->master->cluster, text));
    http_reply(req, 200, NULL, 0);
}

/* Responds to a follower that asks about slots. Returns false if it must get the head instead. */
static bool send_slots(struct cluster *cluster, struct http_request *req)
{
    const struct http_head *head = http_request_head(req);
    char list[READ_SLOTS_REQUEST_SIZE];
    SCOPED_BUF text = {};
    if (key_query(head->query, head->query_len, HEAD_PARAMETER, list, sizeof list) <= 0 ||
        !read_index_describe_slots(cluster, list, &text))
        return false;

    http_reply_header(req, HEADER_LOG_HEAD, buf_text(&text));
    http_reply(req, 200, NULL, 0);
    return true;
}

/* Serves a read that describes this master, or a follower's request for the head of the log. The
 * latter is never served stale. */
static void pass_local(struct gate *gate)
{
    struct cluster *cluster = gate->worker->master->cluster;
    if (!http_request_has(gate->req, HEAD_PARAMETER) || !cluster_may_write(cluster) ||
        (secret_is_set() && !secret_has_signed(http_request_head(gate->req)))) {
        gate->serve(gate->worker, gate->req, gate->route);
        return;
    }

    if (send_slots(cluster, gate->req))
        return;

    gate->serve = send_head;
    if (read_index_is_current(cluster, READ_SLOT_STORE))
        read_now(gate);
    else
        wait_for(gate, 0, false);
}

/* --- Writes --- */

/* Serves, passes on or refuses a write, without waiting for an election. A request that is passed
 * on carries a ticket, which the leader does not question. A follower must therefore authorize a
 * write itself, with settings that are up to date. So if `done` is set, which means that the write
 * has yet to be authorized, a follower waits for its index as it does for a read. */
static void pass_write(const struct gate *gate)
{
    struct master *master = gate->worker->master;
    char text[HEALTH_TEXT], leader[CLUSTER_ADDRESS_MAX];
    bool leads = cluster_may_write(master->cluster);
    if (leads && gate->done) {
        gate->done(gate->arg, true);
    } else if (leads) {
        gate->serve(gate->worker, gate->req, gate->route);
    } else if (gate->done && cluster_leader(master->cluster, leader)) {
        pass_read(gate);
    } else {
        if (!gate->done) {
            if (leave_to_leader(gate->worker, gate->req))
                return;
        }

        enum status st = cluster_refusal(master->cluster);
        refuse(gate, st, health_explain(master, st, text));
    }
}

/* Continues a write that was held. A leader without an epoch has not confirmed that it still leads,
 * so it passes the write through the gate as a read. Otherwise a write that changes nothing, such
 * as the DELETE of a missing key, could get its result from an outdated index. */
static void write_released(void *arg, enum status st)
{
    struct gate *gate = arg;
    struct cluster *cluster = gate->worker->master->cluster;
    if (st)
        refuse_lagging(gate, st, NULL);
    else if (cluster_may_write(cluster) && !cluster_has_epoch(cluster))
        pass_read(gate);
    else
        pass_write(gate);
    free(gate);
}

/* Holds a write until a leader can accept it. A leader whose lease is valid serves it at once. */
static void hold_write(const struct gate *write)
{
    struct cluster *cluster = write->worker->master->cluster;
    if (handover_may_skip(cluster)) {
        pass_write(write);
        return;
    }

    struct gate *gate = new_waiting(write, write_released);
    handover_await(cluster, &gate->wait);
}

/* --- Entry points --- */

/* A POST to an /admin/ route also counts as a write. It either changes the store or starts a job of
 * the janitor, which is active only on the leader. Its senders try other masters themselves. */
void gate_start_eager(struct worker *worker, struct http_request *req, enum gate_scope scope,
                      gate_route *serve, const struct route *route)
{
    struct gate gate = {
        .worker = worker, .req = req, .serve = serve, .route = route, .slot = slot_of(req, scope)};
    bool local = scope == GATE_LOCAL;
    if (is_read(req) && local)
        pass_local(&gate);
    else if (is_read(req))
        pass_read(&gate);
    else if (local)
        pass_write(&gate);
    else
        hold_write(&gate);
}

void gate_await_eager(struct worker *worker, struct http_request *req, enum gate_scope scope,
                      void (*done)(void *arg, bool passed), void *arg)
{
    assert(done);
    const struct gate gate = {
        .worker = worker, .req = req, .done = done, .arg = arg, .slot = slot_of(req, scope)};
    if (is_read(req))
        pass_read(&gate);
    else
        hold_write(&gate);
}

void gate_resume_eager(struct worker *worker, struct http_request *req, gate_route *serve,
                       const struct route *route)
{
    const struct gate gate = {.worker = worker, .req = req, .serve = serve, .route = route};
    if (!is_read(req))
        pass_write(&gate);
    else if (!redirect_report(worker, req))
        read_now(&gate);
}
