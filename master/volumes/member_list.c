/*
 * This file builds the list of the store's volumes, and sends it to each volume whenever it
 * changes. See member_list.h.
 */
#include "master/volumes/member_list.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/json_writer.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/http/client/http_client.h"
#include "common/protocol/routes.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/index/trust.h"
#include "master/shards/map/shards.h"
#include "master/volumes/disks.h"
#include "master/volumes/owners/stale.h"
#include "master/volumes/volume_request.h"
#include "master/volumes/volumes.h"

enum {
    TIMEOUT_MS = 10 * 1000,
    RETRY_MS = 1000,       /* The delay after a failure that may be temporary. */
    REFUSED_MS = 60 * 1000 /* The delay if the server rejects the list, as older versions do. */
};

/* The state of sending the list to one volume. */
struct delivery {
    const char *name;
    struct http_call *call;   /* The request in progress, or NULL. */
    struct buf body;          /* The body of `call`. */
    uint64_t sending, stored; /* The list versions that were last sent and last stored. */
    uint64_t due_ms;          /* The earliest time for the next attempt (loop_now_ms()). */
    bool failed;              /* The last attempt failed, and was logged. */
    /* The volume's identity and the replacements of its disks, to which `stored` applies. */
    char id[IDENTITY_SIZE + 1];
    uint64_t replacements;
};

struct member_list {
    struct worker *worker;
    struct buf volumes;  /* The volumes as JSON objects, separated by commas. */
    struct buf given_up; /* The names of the volumes that left with their files, likewise. */
    uint64_t version;    /* The Unix time of the last change in milliseconds, or 0. */
    /* Indexed by position in the volume table. Each entry is allocated on first use. */
    struct delivery **deliveries;
    size_t count;
};

struct member_list *member_list_new(struct worker *worker)
{
    struct member_list *list = xcalloc(1, sizeof *list);
    list->worker = worker;
    return list;
}

void member_list_free(struct member_list *list)
{
    for (size_t i = 0; i < list->count; i++) {
        struct delivery *delivery = list->deliveries[i];
        if (delivery && delivery->call)
            http_call_cancel(delivery->call);
        if (delivery)
            buf_free(&delivery->body);
        free(delivery);
    }

    free((void *)list->deliveries);
    buf_free(&list->volumes);
    buf_free(&list->given_up);
    free(list);
}

/* Returns true if this master's table is sure to contain every volume. That is true only for the
 * leader of the first shard, and not after a restore. */
static bool has_all_volumes(struct master *master)
{
    if (!master_may_write(master) || !trust_may_maintain(master))
        return false;
    if (!shards_active(master->shards))
        return true;

    const struct shard_map *map = shards_hold(master->shards);
    bool first = map->number && shard_map_first(map) == map->self;
    shards_release(master->shards);
    return first;
}

/* A volume that was wiped or rolled back needs the list again, or it cannot gather fragments. */
static void resend_if_replaced(struct delivery *delivery, const struct volume_facts *facts)
{
    uint64_t replacements = 0;
    for (size_t disk = 0; disk < VOLUME_DISKS; disk++)
        replacements += facts->local.disks[disk].replacements;
    if (replacements == delivery->replacements && strcmp(facts->id, delivery->id) == 0)
        return;

    memcpy(delivery->id, facts->id, sizeof delivery->id);
    delivery->replacements = replacements;
    delivery->sending = delivery->stored = delivery->due_ms = 0;
}

/* Tells a recovery not to trust the volume's files from before the takeover. Until the store uses
 * the volume again, its later files are not this store's either. */
static void describe_unverified(struct buf *out, struct master *master,
                                const struct volume_facts *facts)
{
    if (!facts->local.unverified)
        return;

    json_put_bool(out, "unverified", true);
    if (!facts->local.left_behind)
        json_put_uint(out, "trusted_since", index_owning_ms(master->index));
}

static struct delivery *delivery_at(struct member_list *list, size_t volume);

void member_list_update(struct member_list *list)
{
    struct volumes *volumes = list->worker->master->volumes;
    SCOPED_BUF now = {}, given_up = {};

    /* A master that may not know all volumes gets an empty list, which is never sent. */
    size_t count = has_all_volumes(list->worker->master) ? volumes_count(volumes) : 0;

    for (size_t i = 0; i < count; i++) {
        struct volume_facts facts;
        const char *name = volumes_name(volumes, i);
        bool known = volumes_facts(volumes, name, &facts);
        if (stale_left_with_files(&facts))
            json_put_text(&given_up, NULL, name);
        if (!known || facts.removed)
            continue;

        resend_if_replaced(delivery_at(list, i), &facts);

        json_open_object(&now, NULL);
        json_put_text(&now, "name", name);
        json_put_text(&now, "address", facts.address);
        zoning_describe(&now, &facts.zoning);
        disks_describe_given_up(&now, &facts);
        describe_unverified(&now, list->worker->master, &facts);
        json_close_object(&now);
    }

    if (buf_equal(&now, &list->volumes) && buf_equal(&given_up, &list->given_up))
        return;

    buf_assign(&list->volumes, &now);
    buf_assign(&list->given_up, &given_up);

    /* The version is the current time, but it rises even if the clock has gone backwards. */
    uint64_t wall_ms = loop_wall_ms();
    list->version = wall_ms > list->version ? wall_ms : list->version + 1;
}

static void delivered(void *arg, struct http_call *call, enum status st)
{
    struct delivery *delivery = arg;
    int status = st ? 0 : http_call_status(call);
    bool stored = status / 100 == 2;
    delivery->call = NULL;

    if (stored)
        delivery->stored = delivery->sending;
    else
        delivery->due_ms = loop_now_ms() + (status / 100 == 4 ? REFUSED_MS : RETRY_MS);

    if (!stored && !delivery->failed)
        log_event(LOG_INFO, "members", "volume=%s event=list-not-stored status=%d", delivery->name,
                  status);
    delivery->failed = !stored;
}

static struct delivery *delivery_at(struct member_list *list, size_t volume)
{
    if (volume >= list->count) {
        list->deliveries = (struct delivery **)xreallocarray((void *)list->deliveries, volume + 1,
                                                             sizeof(struct delivery *));
        while (list->count <= volume)
            list->deliveries[list->count++] = NULL;
    }

    if (!list->deliveries[volume])
        list->deliveries[volume] = xcalloc(1, sizeof(struct delivery));
    return list->deliveries[volume];
}

bool member_list_is_pending(const struct member_list *list, size_t volume)
{
    const struct delivery *delivery = volume < list->count ? list->deliveries[volume] : NULL;
    return list->volumes.len &&
           (!delivery || (delivery->stored != list->version && !delivery->failed));
}

void member_list_send(struct member_list *list, size_t volume)
{
    struct master *master = list->worker->master;
    char store[IDENTITY_SIZE + 1];
    if (!list->volumes.len)
        return;

    struct delivery *delivery = delivery_at(list, volume);
    if (delivery->call || delivery->stored == list->version || loop_now_ms() < delivery->due_ms)
        return;

    delivery->name = volumes_name(master->volumes, volume);
    delivery->sending = list->version;
    index_store(master->index, store);

    buf_clear(&delivery->body);
    json_begin(&delivery->body);
    json_put_text(&delivery->body, "store", store);
    json_put_uint(&delivery->body, "version", list->version);
    json_put_text(&delivery->body, "self", delivery->name);
    json_open_array(&delivery->body, "volumes");
    json_put_raw(&delivery->body, NULL, buf_text(&list->volumes));
    json_close_array(&delivery->body);
    if (list->given_up.len) {
        json_open_array(&delivery->body, "given_up");
        json_put_raw(&delivery->body, NULL, buf_text(&list->given_up));
        json_close_array(&delivery->body);
    }
    json_close_object(&delivery->body);
    json_break(&delivery->body);

    const struct http_call_spec spec = {.method = "PUT",
                                        .has_body = true,
                                        .body = buf_text(&delivery->body),
                                        .body_length = (int64_t)delivery->body.len,
                                        .done = delivered,
                                        .arg = delivery,
                                        .timeout_ms = TIMEOUT_MS};
    bool is_larder = volumes_kind(master->volumes, delivery->name) == VOLUME_LARDER;
    delivery->call = volume_request(list->worker, delivery->name,
                                    is_larder ? ROUTE_MEMBERS : "/.larder/members", &spec);
}
