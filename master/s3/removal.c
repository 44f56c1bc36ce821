/* Deletes a list of keys, with a limited number of deletions in progress. See removal.h. */
#include "master/s3/removal.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "master/objects/delete_batch.h"
#include "master/objects/shard_client.h"

/* The keys that are in progress together share index commits, batches and syncs. Nobody waits for a
 * background removal, so it leaves more of the disks' time to clients. */
enum { AT_ONCE = 256, AT_ONCE_IN_BACKGROUND = 32 };

struct options {
    struct version_id version;
    bool bypass_governance;
};

/* An element of the list. */
struct entry {
    struct options options;
    const char *key, *match;
};

/* Consecutive entries with the same key. They form a batch, because they would otherwise compete
 * for the key's lock, and some could time out. */
struct run {
    struct removal *removal;
    const char *name;
    struct key key;
    enum status key_status; /* The error if `name` is not a valid key. */
    struct delete_batch batch;
    struct batch_item items[];
};

/* Reads the entry at `offset`, and returns the offset of the next one. */
static size_t read_entry(const struct removal *removal, size_t offset, struct entry *entry)
{
    memcpy(&entry->options, removal->list.data + offset, sizeof entry->options);
    entry->key = removal->list.data + offset + sizeof entry->options;
    entry->match = entry->key + strlen(entry->key) + 1;
    return (size_t)(entry->match - removal->list.data) + strlen(entry->match) + 1;
}

static enum status submit(void *arg, const struct edit_operation *op)
{
    const struct run *run = arg;
    if (run->key_status)
        return run->key_status;

    shard_edit_submit(run->removal->worker, &run->key, op);
    return ST_OK;
}

static void report(void *arg, const struct batch_item *item, enum status st, const char *why)
{
    const struct run *run = arg;
    struct removal *removal = run->removal;
    removal->version = item->op.version;
    removal->result = item->result;
    if (st == ST_NOT_FOUND && !item->op.match) {
        removal->result.was_absent = true;
        st = ST_OK;
    }

    if (removal->each)
        removal->each(removal->arg, run->name, st, why);
}

static void end_run(void *arg)
{
    struct run *run = arg;
    parallel_finish(&run->removal->parallel);
    free(run);
}

/* Returns the number of entries, from the next one on, that have this key. */
static size_t count_entries(const struct removal *removal, const char *key)
{
    struct entry entry;
    size_t count = 0;
    for (size_t offset = removal->offset; offset < removal->list.len; count++) {
        offset = read_entry(removal, offset, &entry);
        if (strcmp(entry.key, key) != 0)
            break;
    }
    return count;
}

/*
 * Starts a batch for the next key's entries, and returns false if it starts none. parallel.h counts
 * entries, so this may be called after the runs have taken all of them.
 */
static bool start_run(void *arg, size_t)
{
    struct removal *removal = arg;
    struct entry entry;
    if (removal->offset == removal->list.len)
        return false;

    (void)read_entry(removal, removal->offset, &entry);
    size_t count = count_entries(removal, entry.key);
    struct run *run = xcalloc(1, sizeof *run + count * sizeof *run->items);
    run->removal = removal;
    run->name = entry.key;
    run->key_status = key_from_bytes(&run->key, entry.key, strlen(entry.key));
    for (struct batch_item *item = run->items; item < run->items + count; item++) {
        removal->offset = read_entry(removal, removal->offset, &entry);
        item->op = (struct edit_operation){.request_id = removal->request,
                                           .match = *entry.match ? entry.match : NULL,
                                           .version = entry.options.version,
                                           .bypass_governance = entry.options.bypass_governance};
    }

    run->batch = (struct delete_batch){.worker = removal->worker,
                                       .key = run->key_status ? NULL : &run->key,
                                       .items = run->items,
                                       .count = count,
                                       .submit = submit,
                                       .each = report,
                                       .done = end_run,
                                       .arg = run};
    delete_batch_start_eager(&run->batch);
    return true;
}

static void all_deleted(void *arg, enum status st)
{
    struct removal *removal = arg;
    buf_free(&removal->list);
    removal->count = removal->offset = 0;
    removal->done(removal->arg, st);
}

void removal_add(struct removal *removal, const char *key, const char *match)
{
    removal_add_version(removal, key, match, (struct version_id){VERSION_NONE, 0}, false);
}

void removal_add_version(struct removal *removal, const char *key, const char *match,
                         struct version_id version, bool bypass_governance)
{
    const struct options options = {version, bypass_governance};
    buf_add(&removal->list, &options, sizeof options);
    buf_add(&removal->list, key, strlen(key) + 1);
    buf_add(&removal->list, match, strlen(match) + 1);
    removal->count++;
}

void removal_start(struct removal *removal)
{
    removal->parallel =
        (struct parallel){.worker = removal->worker,
                          .count = removal->count,
                          .width = removal->background ? AT_ONCE_IN_BACKGROUND : AT_ONCE,
                          .start = start_run,
                          .done = all_deleted,
                          .arg = removal};
    parallel_start(&removal->parallel);
}
