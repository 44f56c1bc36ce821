/* Writes and reads the response to GET /admin/status; see store_status.h. */
#include "common/protocol/reports/store_status.h"

#include <string.h>

#include "common/base/buf.h"
#include "common/base/json_writer.h"

static void wire_status_texts(struct wire *wire, const char *name, struct status_texts *texts,
                              bool one_per_line)
{
    texts->list = (const char **)wire_open_list(wire, name, (void *)texts->list, &texts->count,
                                                sizeof *texts->list);
    for (size_t i = 0; i < texts->count; i++) {
        if (one_per_line)
            wire_break(wire);
        wire_text(wire, NULL, &texts->list[i]);
    }
    wire_close(wire);
}

/* Works like wire_optional(), but the reader also reads a missing member, so that its texts are
 * "". */
static bool should_visit(struct wire *wire, const char *name, bool *is_present)
{
    return wire_optional(wire, name, is_present) || !wire->out;
}

/* --- Failures --- */

static void wire_statement(struct wire *wire, struct status_statement *statement, bool one_per_line)
{
    wire_text(wire, "text", &statement->text);
    wire_status_texts(wire, "notes", &statement->notes, one_per_line);
    wire_uint(wire, "disclaimers", &statement->disclaimers);
}

/* Writes or reads a number of failures, for which -1 is null in the JSON. */
static void wire_failures(struct wire *wire, const char *name, int64_t *count)
{
    bool is_known = *count >= 0;
    if (wire_nullable(wire, name, &is_known))
        wire_int(wire, name, count);
    else
        *count = -1;
}

static void wire_survives(struct wire *wire, struct status_survives *survives)
{
    wire_open(wire, "survives");
    wire_bool(wire, "known", &survives->known);
    wire_failures(wire, "zones", &survives->zones);
    wire_failures(wire, "disks", &survives->disks);
    wire_failures(wire, "volumes", &survives->volumes);
    wire_bool(wire, "machines", &survives->machines);
    wire_uint(wire, "crowded", &survives->crowded);
    wire_uint(wire, "confined", &survives->confined);
    wire_bool(wire, "single_master", &survives->single_master);
    wire_bool(wire, "supervised", &survives->supervised);
    wire_break(wire);
    wire_statement(wire, &survives->statement, false);
    wire_end_line(wire);
}

static void wire_machine(struct wire *wire, struct status_machine *machine)
{
    static const char *const masters[] = {
        [MASTER_NONE] = "none",       [MASTER_UNKNOWN] = "unknown",
        [MASTER_DOWN] = "down",       [MASTER_STARTING] = "starting",
        [MASTER_REFUSED] = "refused", [MASTER_SICK] = "sick",
        [MASTER_SINGLE] = "single",   [MASTER_FOLLOWER] = "follower",
        [MASTER_LEADER] = "leader",   [MASTER_OTHER] = "",
        [MASTER_LEADER + 1] = NULL};
    static const char *const seats[] = {[SEAT_NONE] = "none",
                                        [SEAT_STARTING] = "starting",
                                        [SEAT_DOWN] = "down",
                                        [SEAT_UP] = "up",
                                        NULL};

    wire_break(wire);
    wire_open(wire, NULL);
    wire_text(wire, "address", &machine->address);
    machine->master = wire_choice_or_text(wire, "master", machine->master, masters,
                                          &machine->master_text, MASTER_OTHER);
    machine->etcd =
        wire_choice_or_text(wire, "etcd", machine->etcd, seats, &machine->etcd_text, SEAT_OTHER);
    wire_bool(wire, "serves", &machine->serves);
    wire_bool(wire, "critical", &machine->critical);
    wire_text(wire, "release", &machine->release);
    wire_close(wire);
}

static void wire_availability(struct wire *wire, struct status_availability *availability)
{
    wire_open(wire, "availability");
    wire_bool(wire, "ready", &availability->ready);
    wire_bool(wire, "wanted", &availability->wanted);
    wire_text(wire, "mode", &availability->mode);
    availability->is_cluster = !strcmp(availability->mode, "cluster");
    wire_statement(wire, &availability->statement, true);

    availability->machines =
        wire_open_list(wire, "machines", availability->machines, &availability->machine_count,
                       sizeof *availability->machines);
    for (size_t i = 0; i < availability->machine_count; i++)
        wire_machine(wire, &availability->machines[i]);
    wire_close(wire);
    wire_end_line(wire);
}

/* --- Keys and space --- */

static void wire_census(struct wire *wire, struct status_census *census)
{
    wire_open(wire, "census");
    wire_uint(wire, "keys", &census->keys);
    wire_uint(wire, "unlinked", &census->unlinked);
    wire_bool(wire, "whole", &census->whole);
    wire_uint(wire, "counted", &census->counted);
    wire_uint(wire, "age_seconds", &census->age_seconds);

    wire_uint(wire, "wanted", &census->wanted);
    wire_uint(wire, "below", &census->below);
    wire_uint(wire, "own", &census->own);
    wire_uint(wire, "own_below", &census->own_below);
    wire_uint(wire, "unreadable", &census->unreadable);
    wire_uint_if_any(wire, "acknowledged", &census->acknowledged);
    wire_uint(wire, "doubtful", &census->doubtful);
    wire_uint(wire, "own_doubtful", &census->own_doubtful);
    wire_uint(wire, "reported", &census->reported);
    wire_uint(wire, "own_reported", &census->own_reported);

    if (!wire->out || census->coded || census->own_coded) {
        wire_uint(wire, "coded", &census->coded);
        wire_uint(wire, "coded_below", &census->coded_below);
        wire_uint(wire, "own_coded", &census->own_coded);
        wire_uint(wire, "own_coded_below", &census->own_coded_below);
    }

    census->copies =
        wire_open_list(wire, "copies", census->copies, &census->copy_count, sizeof *census->copies);
    for (size_t i = 0; i < census->copy_count; i++)
        wire_uint(wire, NULL, &census->copies[i]);
    wire_close(wire);
    wire_end_line(wire);
}

static void wire_erasure(struct wire *wire, struct status_erasure *erasure)
{
    wire_open(wire, "erasure");
    wire_text(wire, "code", &erasure->code);
    wire_status_texts(wire, "stored_codes", &erasure->stored_codes, false);
    wire_status_texts(wire, "lasting_codes", &erasure->lasting_codes, false);
    wire_uint(wire, "coded_keys", &erasure->coded_keys);
    wire_uint(wire, "awaiting_keys", &erasure->awaiting_keys);
    wire_uint(wire, "awaiting_bytes", &erasure->awaiting_bytes);
    wire_uint(wire, "converted", &erasure->converted);
    wire_uint(wire, "failures", &erasure->failures);
    wire_uint(wire, "failed_proofs", &erasure->failed_proofs);
    wire_break(wire);
    wire_text(wire, "waiting", &erasure->waiting);
    wire_text(wire, "failure", &erasure->failure);
    wire_text(wire, "warning", &erasure->warning);
    wire_end_line(wire);
}

static void wire_room(struct wire *wire, struct status_room *room)
{
    wire_open(wire, "room");
    wire_uint(wire, "total", &room->total);
    wire_uint(wire, "free", &room->free);
    wire_uint(wire, "values_estimate", &room->values_estimate);
    wire_bool(wire, "at_most", &room->at_most);
    wire_bool(wire, "exact", &room->exact);

    wire_uint(wire, "used", &room->used);
    wire_uint(wire, "usable", &room->usable);

    if (wire_optional(wire, "fits", &room->has_fits)) {
        wire_uint(wire, "fits", &room->fits);
        wire_uint(wire, "fits_replicas", &room->fits_replicas);
        wire_uint(wire, "fits_in_zones", &room->fits_in_zones);
    }
    if (wire_optional(wire, "fits_coded", &room->has_fits_coded))
        wire_uint(wire, "fits_coded", &room->fits_coded);
    wire_end_line(wire);
}

/* --- Background work --- */

static void wire_webhook(struct wire *wire, struct status_webhook *webhook)
{
    wire_open(wire, NULL);
    wire_text(wire, "name", &webhook->name);
    wire_bool(wire, "configured", &webhook->configured);
    if (wire_optional(wire, "backlog", &webhook->has_backlog))
        wire_uint(wire, "backlog", &webhook->backlog);
    wire_uint(wire, "oldest_seconds", &webhook->oldest_seconds);
    wire_uint(wire, "delivered", &webhook->delivered);
    wire_uint(wire, "dropped", &webhook->dropped);
    wire_text_if_any(wire, "error", &webhook->error);
    wire_close(wire);
}

/* A status that combines shards has these members in a different order. */
static void wire_repair(struct wire *wire, struct status_repair *repair, bool has_shards)
{
    wire_open(wire, "repair");
    wire_uint(wire, "queue", &repair->queue);
    if (has_shards)
        wire_uint(wire, "unrepairable", &repair->unrepairable);
    wire_uint(wire, "oldest_seconds", &repair->oldest_seconds);
    wire_uint(wire, "rounds", &repair->rounds);
    if (!has_shards)
        wire_uint(wire, "unrepairable", &repair->unrepairable);
    wire_end_line(wire);
}

static void wire_sweep(struct wire *wire, struct status_sweep *sweep)
{
    wire_open(wire, "sweep");
    wire_bool(wire, "running", &sweep->running);
    wire_uint(wire, "keys", &sweep->keys);
    wire_uint(wire, "flagged", &sweep->flagged);
    wire_uint(wire, "finished", &sweep->finished);
    wire_end_line(wire);
}

static void wire_audit(struct wire *wire, struct status_audit *audit)
{
    wire_open(wire, "audit");
    wire_bool(wire, "running", &audit->running);
    wire_bool(wire, "forced", &audit->forced);
    wire_uint(wire, "keys", &audit->keys);
    wire_uint(wire, "suspects", &audit->suspects);
    wire_uint(wire, "files", &audit->files);
    wire_uint(wire, "orphans", &audit->orphans);
    wire_uint(wire, "rounds", &audit->rounds);
    wire_uint(wire, "finished", &audit->finished);
    wire_uint(wire, "skipped", &audit->skipped);
    wire_bool(wire, "behind", &audit->behind);
    wire_flag(wire, "paused", &audit->paused);
    wire_uint_if_any(wire, "wake_start", &audit->wake_start);
    wire_uint_if_any(wire, "wake_minutes", &audit->wake_minutes);
    wire_end_line(wire);
}

/* --- Shards --- */

static void wire_shard(struct wire *wire, struct status_shard *shard)
{
    static const char *const states[] = {
        [SHARD_IS_UP] = "up",     [SHARD_IS_JOINING] = "joining",   [SHARD_IS_LEAVING] = "leaving",
        [SHARD_IS_DOWN] = "down", [SHARD_IS_RESTORED] = "restored", NULL};
    wire_break(wire);
    wire_open(wire, NULL);
    wire_uint(wire, "name", &shard->name);
    shard->state = wire_choice_or_text(wire, "state", shard->state, states, &shard->state_text,
                                       SHARD_IS_OTHER);
    wire_status_texts(wire, "masters", &shard->masters, false);
    if (wire_optional(wire, "keys", &shard->has_keys)) {
        wire_uint(wire, "keys", &shard->keys);
        wire_uint(wire, "list", &shard->list);
        wire_uint(wire, "rounds", &shard->rounds);
    }
    wire_close(wire);
}

static void wire_move(struct wire *wire, struct status_move *move)
{
    wire_open(wire, "move");
    wire_uint(wire, "joins", &move->joins);
    wire_uint(wire, "leaves", &move->leaves);
    wire_uint(wire, "passed", &move->passed);
    wire_uint(wire, "total", &move->total);
    wire_uint(wire, "moved", &move->moved);
    wire_uint(wire, "awaited", &move->awaited);
    wire_end_line(wire);
}

static void wire_part(struct wire *wire, struct status_part *part)
{
    wire_open(wire, "part");
    wire_uint(wire, "writes", &part->writes);
    wire_uint(wire, "serves", &part->serves);
    wire_uint(wire, "awaited", &part->awaited);
    wire_uint(wire, "passed", &part->passed);
    wire_uint(wire, "total", &part->total);
    wire_uint(wire, "moved", &part->moved);
    wire_uint(wire, "own_unreadable", &part->own_unreadable);
    wire_end_line(wire);
}

/* --- The master --- */

static const char *const roles[] = {[CLUSTER_ROLE_OTHER] = "",
                                    [CLUSTER_ROLE_LEADER] = "writer",
                                    [CLUSTER_ROLE_FOLLOWER] = "follower",
                                    [CLUSTER_ROLE_ATTACHING] = "attaching",
                                    [CLUSTER_ROLE_JOINING] = "joining",
                                    [CLUSTER_ROLE_REFUSED] = "refused",
                                    NULL};

const char *cluster_role_name(enum cluster_role role)
{
    return roles[role];
}

enum cluster_role cluster_role_read(const struct json *member)
{
    struct wire wire = wire_reader(member, NULL);
    return wire_choice(&wire, "role", CLUSTER_ROLE_OTHER, roles);
}

/* The writer passes on `members_json`. The reader takes only each member's address and role. */
static void wire_members(struct wire *wire, struct status_cluster *cluster)
{
    struct status_texts *addresses = &cluster->member_addresses;
    addresses->list = (const char **)wire_open_list(wire, "members", (void *)addresses->list,
                                                    &addresses->count, sizeof *addresses->list);
    if (wire->out)
        json_put_raw(wire->out, NULL, cluster->members_json);
    else if (addresses->count)
        cluster->member_roles =
            wire_allocate(wire->memory, addresses->count, sizeof *cluster->member_roles);

    for (size_t i = 0; !wire->out && i < addresses->count; i++) {
        wire_open(wire, NULL);
        wire_text(wire, "address", &addresses->list[i]);
        cluster->member_roles[i] = wire_choice(wire, "role", CLUSTER_ROLE_OTHER, roles);
        wire_close(wire);
    }
    wire_close(wire);
}

static void wire_etcd(struct wire *wire, struct status_etcd *etcd)
{
    wire_open(wire, NULL);
    wire_text(wire, "url", &etcd->url);
    wire_bool(wire, "healthy", &etcd->healthy);
    wire_text(wire, "version", &etcd->version);
    wire_close(wire);
}

static void wire_cluster(struct wire *wire, struct status_cluster *cluster)
{
    wire_open(wire, "cluster");
    cluster->role = wire_choice(wire, "role", cluster->role, roles);
    wire_text(wire, "address", &cluster->address);
    wire_text(wire, "writer", &cluster->leader);
    wire_uint(wire, "term", &cluster->term);
    wire_uint(wire, "head", &cluster->head);
    wire_uint(wire, "applied", &cluster->applied);
    wire_uint(wire, "synced", &cluster->synced);
    wire_uint(wire, "lag", &cluster->lag);

    wire_members(wire, cluster);
    cluster->etcd =
        wire_open_list(wire, "etcd", cluster->etcd, &cluster->etcd_count, sizeof *cluster->etcd);
    for (size_t i = 0; i < cluster->etcd_count; i++)
        wire_etcd(wire, &cluster->etcd[i]);
    wire_close(wire);

    wire_text_if_any(wire, "options_differ", &cluster->options_differ);
    wire_end_line(wire);
}

static void wire_queues(struct wire *wire, struct status_queues *queues)
{
    wire_open(wire, "queues");
    wire_uint(wire, "commits", &queues->commits);
    wire_uint(wire, "pool", &queues->pool);
    wire_uint(wire, "locked_keys", &queues->locked_keys);
    wire_end_line(wire);
}

static void wire_requests(struct wire *wire, struct status_requests *requests)
{
    wire_open(wire, "requests");
    wire_uint(wire, "connections", &requests->connections);
    wire_uint(wire, "total", &requests->total);
    wire_uint(wire, "refused", &requests->refused);
    wire_uint(wire, "2xx", &requests->responses[2]);
    wire_uint(wire, "3xx", &requests->responses[3]);
    wire_uint(wire, "4xx", &requests->responses[4]);
    wire_uint(wire, "5xx", &requests->responses[5]);
    wire_close(wire);
}

/* --- The whole message --- */

static void wire_store_status(struct wire *wire, struct store_status *status)
{
    wire_bool(wire, "ready", &status->ready);
    wire_text(wire, "verdict", &status->verdict);
    wire_problems(wire, &status->problems);
    wire_note_presence(wire, "survives", &status->has_survives);
    wire_survives(wire, &status->survives);
    if (should_visit(wire, "availability", &status->has_availability))
        wire_availability(wire, &status->availability);

    wire_text(wire, "version", &status->version);
    wire_text_if_any(wire, "unfinished_upgrade", &status->unfinished_upgrade);
    wire_text(wire, "id", &status->id);
    wire_uint(wire, "sequence", &status->sequence);
    wire_uint(wire, "uptime", &status->uptime);
    wire_bool(wire, "restored", &status->restored);
    wire_uint(wire, "restored_made", &status->restored_made);
    wire_flag(wire, "takeover", &status->takeover);
    wire_flag(wire, "secured", &status->secured);
    wire_flag(wire, "lacks_alerts", &status->lacks_alerts);
    wire_break(wire);

    wire_uint(wire, "replicas", &status->replicas);
    wire_uint(wire, "min_replicas", &status->min_replicas);
    wire_uint(wire, "subvolumes", &status->subvolumes);
    wire_uint(wire, "volumes", &status->volumes);
    wire_break(wire);

    wire_text(wire, "index", &status->index);
    wire_uint(wire, "damaged_records", &status->damaged_records);
    wire_queues(wire, &status->queues);
    wire_uint(wire, "work", &status->work);
    wire_uint(wire, "settled", &status->settled);
    wire_break(wire);

    wire_note_presence(wire, "census", &status->has_census);
    wire_census(wire, &status->census);
    if (should_visit(wire, "erasure", &status->has_erasure))
        wire_erasure(wire, &status->erasure);
    wire_note_presence(wire, "room", &status->has_room);
    wire_room(wire, &status->room);

    wire_open(wire, "buckets");
    wire_totals_report(wire, &status->buckets);
    wire_end_line(wire);

    if (!wire->out || status->webhook_count) {
        status->webhooks = wire_open_list(wire, "webhooks", status->webhooks,
                                          &status->webhook_count, sizeof *status->webhooks);
        for (size_t i = 0; i < status->webhook_count; i++)
            wire_webhook(wire, &status->webhooks[i]);
        wire_end_line(wire);
    }

    wire_flag(wire, "offsite_unknown", &status->offsite_unknown);
    if (!wire->out || status->offsite.count) {
        wire_offsite_copies(wire, &status->offsite);
        wire_break(wire);
    }

    wire_note_presence(wire, "repair", &status->has_repair);
    wire_repair(wire, &status->repair, status->has_shards);
    wire_note_presence(wire, "sweep", &status->has_sweep);
    wire_sweep(wire, &status->sweep);
    wire_note_presence(wire, "audit", &status->has_audit);
    wire_audit(wire, &status->audit);

    if (should_visit(wire, "shards", &status->has_shards)) {
        wire_bool(wire, "partial", &status->partial);
        status->shards = wire_open_list(wire, "shards", status->shards, &status->shard_count,
                                        sizeof *status->shards);
        for (size_t i = 0; i < status->shard_count; i++)
            wire_shard(wire, &status->shards[i]);
        wire_end_line(wire);
    }
    if (should_visit(wire, "move", &status->has_move))
        wire_move(wire, &status->move);
    if (should_visit(wire, "part", &status->has_part))
        wire_part(wire, &status->part);
    if (wire_optional(wire, "shard", &status->has_shard))
        wire_uint(wire, "shard", &status->shard);

    if (should_visit(wire, "cluster", &status->has_cluster))
        wire_cluster(wire, &status->cluster);
    wire_requests(wire, &status->requests);
}

bool store_status_read(struct store_status *status, const struct json *json)
{
    *status = (struct store_status){};
    struct wire wire = wire_reader(json, &status->memory);
    wire_store_status(&wire, status);
    return json != NULL;
}

bool store_status_take(struct store_status *status, struct json *json)
{
    bool ok = store_status_read(status, json);
    status->memory.json = json;
    return ok;
}

void store_status_free(struct store_status *status)
{
    wire_memory_free(&status->memory);
    *status = (struct store_status){};
}

void store_status_write(struct store_status *status, struct buf *out)
{
    struct wire wire = wire_writer(out);
    wire_store_status(&wire, status);
    wire_end_line(&wire);
}

bool store_status_is_leader(const struct store_status *status)
{
    return !status->has_cluster || status->cluster.role == CLUSTER_ROLE_LEADER;
}

enum cluster_role status_member_role(const struct status_cluster *cluster, const char *address)
{
    for (size_t i = 0; cluster->member_roles && i < cluster->member_addresses.count; i++)
        if (strcmp(cluster->member_addresses.list[i], address) == 0)
            return cluster->member_roles[i];
    return CLUSTER_ROLE_OTHER;
}

size_t status_count_notes(const struct status_statement *statement)
{
    size_t count = statement->notes.count;
    return statement->disclaimers < count ? count - (size_t)statement->disclaimers : 0;
}

uint64_t status_copies(const struct status_census *census, size_t replicas)
{
    return replicas < census->copy_count ? census->copies[replicas] : 0;
}

code_set status_code_set(const struct status_texts *codes)
{
    code_set set = 0;
    for (size_t i = 0; i < codes->count; i++) {
        struct code code;
        if (code_parse(codes->list[i], strlen(codes->list[i]), &code))
            set |= code_set_of(code);
    }
    return set;
}

void status_texts_add(struct status_texts *texts, struct wire_memory *memory, const char *text)
{
    const char **list = (const char **)wire_allocate(memory, texts->count + 1, sizeof *list);
    for (size_t i = 0; i < texts->count; i++)
        list[i] = texts->list[i];
    list[texts->count++] = wire_copy(memory, text);
    texts->list = list;
}
