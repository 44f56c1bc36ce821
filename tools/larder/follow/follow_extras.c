/* Subtracts one listing from another; see follow_extras.h. */
#include "tools/larder/follow/follow_extras.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/log.h"
#include "common/base/table.h"
#include "common/base/text.h"
#include "common/format/objects/key.h"
#include "tools/larder/follow/follow_removed.h"

enum { KEYS_LOGGED = 100 };

int hash_order(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(uint64_t));
}

static void on_source_object(void *arg, const char *name)
{
    struct extras *extras = arg;
    uint64_t hash = hash_bytes(extras->seed, name, strlen(name));
    buf_add(&extras->hashes, &hash, sizeof hash);
    extras->source_count++;
}

bool extras_list_source(struct extras *extras, const char *source)
{
    extras->seed = hash_seed();
    if (!rclone_list(source, on_source_object, extras))
        return false;

    extras->is_common = xcalloc(extras->source_count, sizeof *extras->is_common);
    if (extras->source_count)
        qsort(extras->hashes.data, extras->source_count, sizeof(uint64_t), hash_order);
    return true;
}

/* Returns the name's element of `is_common`, or NULL if the source lacks the name. */
static bool *find(const struct extras *extras, const char *name)
{
    uint64_t hash = hash_bytes(extras->seed, name, strlen(name));
    const char *found =
        bsearch(&hash, buf_text(&extras->hashes), extras->source_count, sizeof hash, hash_order);
    return found ? &extras->is_common[(size_t)(found - extras->hashes.data) / sizeof hash] : NULL;
}

bool extras_source_has(const struct extras *extras, const char *name)
{
    return find(extras, name) != NULL;
}

bool extras_both_have(const struct extras *extras, const char *name)
{
    const bool *is_common = find(extras, name);
    return is_common && *is_common;
}

static void on_target_object(void *arg, const char *name)
{
    struct extras *extras = arg;
    bool *is_common = find(extras, name);
    if (is_common) {
        *is_common = true;
        extras->common_count++;
        return;
    }

    if (rclone_find_removed(name)) {
        removed_note_expired(&extras->expired, name);
        return;
    }
    if (extras->is_whole_store && text_after_prefix(name, RCLONE_RESERVED "/"))
        return;

    uint64_t hash = hash_bytes(extras->seed, name, strlen(name));
    buf_add(&extras->extra_hashes, &hash, sizeof hash);
    if (extras->saw_deletion(extras->arg, name)) {
        buf_addf(&extras->seen, "%s\n", name);
        return;
    }

    extras->unseen_count++;
    if (extras->unseen_count <= extras->allowed || extras->unseen_count <= KEYS_LOGGED)
        buf_addf(&extras->unseen, "%s\n", name);
}

bool extras_list_target(struct extras *extras, const struct rclone_remotes *remotes)
{
    return rclone_list(remotes->target, on_target_object, extras);
}

static void log_key(const char *event, const struct buf *prefix, const char *name, size_t len)
{
    SCOPED_BUF key = {};
    key_encode(&key, prefix->data, prefix->len);
    key_encode(&key, name, len);
    log_event(LOG_WARN, "follow", "event=%s key=%s", event, buf_text(&key));
}

static void log_rest(const char *event, size_t count)
{
    if (count > KEYS_LOGGED)
        log_event(LOG_WARN, "follow", "event=%s more_keys=%zu", event, count - KEYS_LOGGED);
}

/* Logs the first KEYS_LOGGED lines, and returns the number of all lines. */
static size_t log_first(const struct buf *names, const struct buf *prefix, const char *event)
{
    size_t count = 0;
    for (const char *name = buf_text(names); *name; name += strcspn(name, "\n") + 1)
        if (++count <= KEYS_LOGGED)
            log_key(event, prefix, name, strcspn(name, "\n"));
    return count;
}

void extras_log_names(const struct buf *names, const struct buf *prefix, const char *event)
{
    log_rest(event, log_first(names, prefix, event));
}

void extras_log_unseen(const struct extras *extras, const struct buf *prefix, const char *event)
{
    (void)log_first(&extras->unseen, prefix, event);
    log_rest(event, extras->unseen_count);
}

struct differing {
    struct extras *extras;
    struct buf *names;
};

static void on_difference(void *arg, const char *name)
{
    struct differing *differing = arg;
    bool *is_common = find(differing->extras, name);
    if (!is_common || !*is_common)
        return;

    *is_common = false; /* A name can be reported twice. */
    buf_addf(differing->names, "%s\n", name);
}

bool extras_list_differing(struct extras *extras, const struct rclone_remotes *remotes,
                           struct buf *names)
{
    struct differing differing = {extras, names};
    return extras->common_count ? rclone_list_differences(remotes, on_difference, &differing)
                                : true;
}

void extras_free(struct extras *extras)
{
    free(extras->is_common);
    buf_free(&extras->seen);
    buf_free(&extras->unseen);
    buf_free(&extras->expired);
    buf_free(&extras->hashes);
    buf_free(&extras->extra_hashes);
}
