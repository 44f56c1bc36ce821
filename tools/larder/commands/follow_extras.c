/* Subtracts one listing from another; see follow_extras.h. */
#include "tools/larder/commands/follow_extras.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/table.h"
#include "tools/larder/commands/rclone.h"
#include "tools/larder/terminal/output.h"

static int hash_order(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(uint64_t));
}

static bool check_memory(const struct buf *list)
{
    if (!buf_ok(list))
        output_error("cannot compare SOURCE and TARGET: out of memory");
    return buf_ok(list);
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
    if (!rclone_list(source, on_source_object, extras) || !check_memory(&extras->hashes))
        return false;
    if (extras->source_count)
        qsort(extras->hashes.data, extras->source_count, sizeof(uint64_t), hash_order);
    return true;
}

bool extras_source_has(const struct extras *extras, const char *name)
{
    uint64_t hash = hash_bytes(extras->seed, name, strlen(name));
    return bsearch(&hash, buf_text(&extras->hashes), extras->source_count, sizeof hash,
                   hash_order) != NULL;
}

static void on_target_object(void *arg, const char *name)
{
    struct extras *extras = arg;
    if (extras_source_has(extras, name))
        extras->common_count++;
    else if (extras->saw_deletion(extras->arg, name))
        buf_addf(&extras->seen, "%s\n", name);
    else if (++extras->unseen_count <= extras->allowed)
        buf_addf(&extras->unseen, "%s\n", name);
}

bool extras_list_target(struct extras *extras, const char *target)
{
    return rclone_list(target, on_target_object, extras) && check_memory(&extras->seen) &&
           check_memory(&extras->unseen);
}

void extras_free(struct extras *extras)
{
    buf_free(&extras->seen);
    buf_free(&extras->unseen);
    buf_free(&extras->hashes);
}
