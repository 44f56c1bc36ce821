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

/* An element of the list. */
struct entry {
    struct options options;
    const char *key, *match;
};

/* Consecutive entries with the same key. They are deleted one after the other, because they would
 * otherwise compete for the key's lock, and some could time out. */
struct run {
    struct removal *removal;
    size_t offset, end; /* The part of the list that is still to be deleted. */
    struct entry entry; /* The entry that is being deleted. */
    struct version_result result;
};

/* Reads the entry at `offset`, and returns the offset of the next one. */
static size_t read_entry(const struct removal *removal, size_t offset, struct entry *entry)
{
    memcpy(&entry->options, removal->list.data + offset, sizeof entry->options);
    entry->key = removal->list.data + offset + sizeof entry->options;
    entry->match = entry->key + strlen(entry->key) + 1;
    return (size_t)(entry->match - removal->list.data) + strlen(entry->match) + 1;
}

static void report(const struct run *run, enum status st, const char *why)
{
    struct removal *removal = run->removal;
    removal->version = run->entry.options.version;
    removal->result = run->result;
    if (removal->each)
        removal->each(removal->arg, run->entry.key, st, why);
}

static edit_done deleted;

/* Starts the run's next deletion. If none is left, frees the run and returns false. */
static bool continue_run(struct run *run)
{
    const struct entry *entry = &run->entry;
    while (run->offset < run->end) {
        run->offset = read_entry(run->removal, run->offset, &run->entry);
        run->result = (struct version_result){.is_marker = false};
        const struct edit_operation operation = {.request_id = run->removal->request,
                                                 .match = *entry->match ? entry->match : NULL,
                                                 .version = entry->options.version,
                                                 .bypass_governance =
                                                     entry->options.bypass_governance,
                                                 .result = &run->result,
                                                 .done = deleted,
                                                 .arg = run};
        struct key key;
        enum status st = key_from_bytes(&key, entry->key, strlen(entry->key));
        if (!st && !(st = shard_edit_submit(run->removal->worker, &key, &operation)))
            return true;
        report(run, st, NULL);
    }
    free(run);
    return false;
}

static void deleted(void *arg, enum status st, const char *why, const char *md5 UNUSED)
{
    struct run *run = arg;
    struct removal *removal = run->removal;
    bool unconditional = !*run->entry.match;
    if (st == ST_NOT_FOUND && unconditional)
        st = ST_OK;
    report(run, st, why);
    if (!continue_run(run))
        window_finish(&removal->window);
}

/* The window counts entries, so this may be called after the runs have taken all of them. */
static bool start_run(void *arg, size_t i UNUSED)
{
    struct removal *removal = arg;
    struct entry first, next;
    size_t offset = removal->offset;
    if (offset == removal->list.len)
        return false;
    removal->offset = read_entry(removal, offset, &first);
    while (removal->offset < removal->list.len) {
        size_t after = read_entry(removal, removal->offset, &next);
        if (strcmp(first.key, next.key) != 0)
            break;
        removal->offset = after;
    }
    struct run *run = malloc(sizeof *run);
    if (!run) {
        removal->window.st = ST_NO_MEMORY;
        return false;
    }
    *run = (struct run){.removal = removal, .offset = offset, .end = removal->offset};
    return continue_run(run);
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
                        .start = start_run,
                        .done = all_deleted,
                        .arg = removal,
                        .st = buf_ok(&removal->list) ? ST_OK : ST_NO_MEMORY};
    window_start(&removal->window);
}
