/*
 * Keeps the volume list the same on all shards. The first shard's registry is authoritative, and
 * the other shards copy it into their own, one volume at a time. Each report carries a digest of
 * the list, which shows whether a shard's copy is outdated.
 */
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/hashes/md5.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "master/repair/janitor.h"
#include "master/shards/internal.h"
#include "master/shards/shard_requests.h"
#include "master/volumes/registry.h"

void volume_list_write(struct volumes *volumes, struct buf *out)
{
    SCOPED_BUF text = {};
    struct volume_facts facts;

    json_break(out);
    json_open_array(out, "volumes");
    for (size_t i = 0; i < volumes_count(volumes); i++) {
        const char *name = volumes_name(volumes, i);
        (void)volumes_facts(volumes, name, &facts);
        buf_truncate(&text, 0);
        volumes_describe_shared(&text, name, &facts);
        json_open_array(out, NULL);
        json_put_text(out, NULL, name);
        json_put_bytes(out, NULL, buf_text(&text), text.len);
        json_close_array(out);
    }
    json_close_array(out);
}

/* Adds a volume to the digest. XOR makes the result independent of the order of the volumes. The
 * digest has only 48 bits, so that every JSON parser can represent it exactly. */
static void add_digest(uint64_t *digest, const char *name, const char *facts)
{
    unsigned char md5[MD5_SIZE];

    /* Abort if hashing fails. With a wrong digest, shards could appear to agree on their volumes
     * when they do not. md5_pair() has logged the reason for the failure. */
    if (md5_pair(name, strlen(name), facts, strlen(facts), md5))
        abort();

    for (unsigned i = 0; i < 6; i++)
        *digest ^= (uint64_t)md5[i] << 8 * i;
}

uint64_t volume_list_digest(struct volumes *volumes)
{
    SCOPED_BUF text = {};
    struct volume_facts facts;
    uint64_t digest = 1; /* The digest of an empty list is not 0, which means "no copy". */
    for (size_t i = 0; i < volumes_count(volumes); i++) {
        const char *name = volumes_name(volumes, i);
        (void)volumes_facts(volumes, name, &facts);
        buf_clear(&text);
        volumes_describe_shared(&text, name, &facts);
        add_digest(&digest, name, buf_text(&text));
    }
    return digest;
}

unsigned shards_with_old_volumes(struct shards *shards, bool all)
{
    uint64_t digest = volume_list_digest(shards->master->volumes);
    unsigned outdated = 0;
    const struct shard_map *map = shards_hold(shards);
    for (size_t i = 0; i < map->count && !outdated; i++)
        if (map->shards[i].name != map->self && shards->peers[i].status.volumes_digest != digest &&
            (all || !shards->peers[i].down))
            outdated = map->shards[i].name;
    shards_release(shards);
    return outdated;
}

/* The state of copying a volume list into this shard's registry. */
struct adoption {
    struct master *master;
    const struct json *list;
    size_t next;       /* the index in `list` of the next volume */
    const char *facts; /* the shared facts of the current volume, as JSON */
    uint64_t digest;   /* the digest of the volumes so far */
    struct registry_change change;
    struct loop_message start;
    void (*done)(void *arg);
    void *arg;
};

/* Replaces the volume's shared facts, and keeps its local ones. Returns ST_EXISTS, which saves a
 * commit, if nothing would change. */
static enum status decide(void *arg, bool known, struct volume_facts *facts)
{
    const struct adoption *adoption = arg;
    SCOPED_BUF text = {};
    volumes_describe_shared(&text, adoption->change.name, facts);
    bool same = known && !strcmp(buf_text(&text), adoption->facts);

    struct local_facts local = facts->local;
    volumes_read(facts, adoption->facts);
    facts->local = local;
    facts->forgets_id = true;
    return same ? ST_EXISTS : ST_OK;
}

/* Adopts the next volume after the previous one has ended with `st`. At the end, it publishes the
 * digest. After a failure that is 0, so that the first shard sends its list again. */
static void adopt_next(void *arg, enum status st)
{
    struct adoption *adoption = arg;
    if (st == ST_EXISTS)
        st = ST_OK;

    if (!st && adoption->next < json_count(adoption->list)) {
        const struct json *pair = json_item(adoption->list, adoption->next++);
        const char *name = json_text(json_item(pair, 0));
        adoption->facts = json_text(json_item(pair, 1));
        if (name && adoption->facts &&
            !placement_volume_name(name, strlen(name), adoption->change.name)) {
            add_digest(&adoption->digest, name, adoption->facts);
            registry_submit(adoption->master->registry, &adoption->change);
            return;
        }
        st = ST_PEER;
    }

    adoption->master->shards->volumes_digest = st ? 0 : adoption->digest;
    janitor_wake(adoption->master->janitor);
    adoption->done(adoption->arg);
    registry_change_free(&adoption->change);
    free(adoption);
}

static void start(void *adoption)
{
    adopt_next(adoption, ST_OK);
}

void volume_list_adopt(struct worker *worker, const struct json *list, void (*done)(void *arg),
                       void *arg)
{
    struct adoption *adoption = xmalloc(sizeof *adoption);
    *adoption = (struct adoption){
        .master = worker->master,
        .list = list,
        .digest = 1,
        .start = {.fn = start, .arg = adoption},
        .done = done,
        .arg = arg,
        .change = {.decide = decide, .done = adopt_next, .arg = adoption, .loop = worker->loop}};
    loop_post(worker->loop, &adoption->start);
}
