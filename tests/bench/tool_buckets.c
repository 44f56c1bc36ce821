/*
 * Creates an index whose keys are spread over buckets of ten folders each, for rows_status.py. The
 * objects themselves do not exist. Each key has three replicas on random disks of different
 * volumes.
 *
 * Usage: tool_buckets DIR KEYS BUCKETS DISKS VOLUME...
 *
 * It prints the total size of the objects, and how many have a replica on the first volume.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/table.h"
#include "common/format/index_keys.h"
#include "common/format/leveldb/ldb.h"
#include "common/format/objects/meta.h"
#include "common/format/objects/record.h"
#include "tools/larder/recovery/newindex.h"

enum { REPLICAS = 3, FOLDERS = 10, BATCH = 1000 };

struct plan {
    const char *dir;
    uint64_t keys, buckets, disks, volume_count;
    char **volumes;
    uint64_t bytes, on_first; /* The results. */
};

/* Returns a pseudorandom number that depends only on the arguments. */
static uint64_t draw(uint64_t number, uint64_t purpose)
{
    const uint64_t input[] = {number, purpose};
    return hash_bytes(0x2545f4914f6cdd1d, (const char *)input, sizeof input);
}

static void describe(const struct plan *plan, uint64_t number, struct key *key,
                     char md5[MD5_HEX + 1])
{
    uint64_t folder = number * plan->buckets * FOLDERS / plan->keys;
    key->len = (size_t)snprintf(key->bytes, sizeof key->bytes,
                                "/bucket-%05" PRIu64 "/folder-%" PRIu64 "/%010" PRIu64 ".jpg",
                                folder / FOLDERS, folder % FOLDERS, number);
    (void)snprintf(md5, MD5_HEX + 1, "%016" PRIx64 "%016" PRIx64, draw(number, 0), draw(number, 1));
}

static enum status add_record(struct plan *plan, struct newindex *index, uint64_t number)
{
    struct key key;
    struct record record;
    uint64_t chosen[REPLICAS];
    enum status st = ST_OK;
    record_init(&record);
    record.state = KEY_LIVE;
    describe(plan, number, &key, record.md5);
    for (uint64_t purpose = 2; !st && record.location_count < REPLICAS; purpose++) {
        char location[VOLUME_NAME_MAX + 32];
        uint64_t random = draw(number, purpose), volume = random % plan->volume_count;
        bool is_new = true;
        for (size_t i = 0; i < record.location_count; i++)
            is_new = is_new && chosen[i] != volume;
        if (!is_new)
            continue;
        chosen[record.location_count] = volume;
        plan->on_first += volume == 0;
        (void)snprintf(location, sizeof location, "%s/sv%02" PRIX64, plan->volumes[volume],
                       random / plan->volume_count % plan->disks);
        st = record_add_file(&record, replica_at(location));
    }
    if (!st)
        st = newindex_add(index, &key, &record);
    record_free(&record);
    return st;
}

static enum status add_records(struct plan *plan)
{
    struct newindex *index = NULL;
    char *old = NULL;
    enum status st = newindex_begin(&index, plan->dir);
    for (uint64_t i = 0; !st && i < plan->keys; i++)
        st = add_record(plan, index, i);
    if (!st)
        st = newindex_finish(index, &old);
    newindex_free(index);
    free(old);
    return st;
}

static enum status add_metadata(struct plan *plan)
{
    struct ldb *db = NULL;
    struct ldb_batch *batch = ldb_batch_new();
    struct buf name = {}, text = {};
    char *error = NULL;
    enum status st = ldb_open(&db, plan->dir, &(struct ldb_options){}, &error);
    for (uint64_t i = 0; !st && i < plan->keys; i++) {
        struct key key;
        char md5[MD5_HEX + 1];
        const struct meta meta = {i * 7919 % 5000000, 1700000000000 + i * 1009,
                                  "Content-Type: image/jpeg\n"};
        describe(plan, i, &key, md5);
        plan->bytes += meta.stored_size;
        buf_clear(&name);
        buf_adds(&name, INDEX_META);
        buf_add(&name, key.bytes, key.len);
        buf_clear(&text);
        meta_encode(&text, &meta, 0, md5);
        ldb_batch_put(batch, name.data, name.len, text.data, text.len);
        if (i % BATCH == 0 || i + 1 == plan->keys) {
            st = ldb_write(db, batch, false, &error);
            ldb_batch_clear(batch);
        }
    }
    ldb_batch_free(batch);
    ldb_close(db);
    buf_free(&name);
    buf_free(&text);
    free(error);
    return st;
}

int main(int argc, char **argv)
{
    enum { FIRST_VOLUME = 5 };
    struct plan plan = {};
    if (argc >= FIRST_VOLUME + REPLICAS)
        plan = (struct plan){.dir = argv[1],
                             .keys = strtoull(argv[2], NULL, 10),
                             .buckets = strtoull(argv[3], NULL, 10),
                             .disks = strtoull(argv[4], NULL, 10),
                             .volume_count = (uint64_t)argc - FIRST_VOLUME,
                             .volumes = argv + FIRST_VOLUME};
    if (!plan.keys || !plan.buckets || plan.disks < 2) {
        (void)fprintf(stderr, "Usage: tool_buckets DIR KEYS BUCKETS DISKS VOLUME VOLUME VOLUME...\n"
                              "Each volume must have at least two disks.\n");
        return 2;
    }
    enum status st = add_records(&plan);
    if (!st)
        st = add_metadata(&plan);
    if (st)
        (void)fprintf(stderr, "tool_buckets: filling the index %s: %s\n", plan.dir,
                      status_text(st));
    else
        (void)printf("%" PRIu64 " %" PRIu64 "\n", plan.bytes, plan.on_first);
    return st != ST_OK;
}
