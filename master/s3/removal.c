/* Deletes a list of keys, with a limited number of deletions in progress. See removal.h. */
#include "master/s3/removal.h"

#include <stdlib.h>
#include <string.h>

#include "master/objects/shard_client.h"

/* The keys that are in progress together share index commits, batches and syncs. Nobody waits for a
 * background removal, so it leaves more of the disks' time to clients. */
enum { AT_ONCE = 256, AT_ONCE_IN_BACKGROUND = 32 };

struct options {
    struct version_id version;
    bool bypass_governance;
};

struct item {
    struct removal *removal;
    const char *key;
    bool conditional;
    struct version_id version;
    struct version_result result;
};

static void report(const struct item *item, enum status st, const char *why)
{
    struct removal *removal = item->removal;
    removal->version = item->version;
    removal->result = item->result;
    if (removal->each)
        removal->each(removal->arg, item->key, st, why);
}

static void deleted(void *arg, enum status st, const char *why, const char *md5 UNUSED)
{
    struct item *item = arg;
    struct removal *removal = item->removal;
    report(item, st == ST_NOT_FOUND && !item->conditional ? ST_OK : st, why);
    free(item);
    window_finish(&removal->window);
}

static bool delete_next(void *arg, size_t i UNUSED)
{
    struct removal *removal = arg;
    struct options options;
    memcpy(&options, removal->list.data + removal->offset, sizeof options);
    const char *name = removal->list.data + removal->offset + sizeof options;
    const char *match = name + strlen(name) + 1;
    removal->offset += sizeof options + strlen(name) + strlen(match) + 2;

    struct key key;
    const struct item wanted = {
        .removal = removal, .key = name, .conditional = *match != 0, .version = options.version};
    struct item *item = malloc(sizeof *item);
    enum status st = item ? key_from_bytes(&key, name, strlen(name)) : ST_NO_MEMORY;
    if (!st) {
        *item = wanted;
        const struct edit_operation operation = {.request_id = removal->request,
                                                 .match = *match ? match : NULL,
                                                 .version = options.version,
                                                 .bypass_governance = options.bypass_governance,
                                                 .result = &item->result,
                                                 .done = deleted,
                                                 .arg = item};
        st = shard_edit_submit(removal->worker, &key, &operation);
    }
    if (st) {
        free(item);
        report(&wanted, st, NULL);
    }
    return !st;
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
    removal->window =
        (struct window){.worker = removal->worker,
                        .count = removal->count,
                        .width = removal->background ? AT_ONCE_IN_BACKGROUND : AT_ONCE,
                        .start = delete_next,
                        .done = all_deleted,
                        .arg = removal,
                        .st = buf_ok(&removal->list) ? ST_OK : ST_NO_MEMORY};
    window_start(&removal->window);
}
