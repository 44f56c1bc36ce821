/* Subtracts one listing from another, and judges the difference; see follow_surplus.h. */
#include "tools/larder/commands/follow_surplus.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/table.h"
#include "tools/larder/commands/rclone.h"
#include "tools/larder/terminal/output.h"

/* A tenth of the copy may be deleted unseen, within these bounds. Without the upper one, any loss
 * would become believable once enough new objects had been copied. */
enum { BELIEVED_SHARE = 10, BELIEVED_MIN = 5, BELIEVED_MAX = 100 };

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

static void on_source_object(void *arg, const char *name, uint64_t time_ms UNUSED)
{
    struct surplus *surplus = arg;
    uint64_t hash = hash_bytes(surplus->seed, name, strlen(name));
    buf_add(&surplus->hashes, &hash, sizeof hash);
    surplus->source_count++;
}

bool surplus_list_source(struct surplus *surplus, const char *source)
{
    surplus->seed = hash_seed();
    if (!rclone_list(source, on_source_object, surplus) || !check_memory(&surplus->hashes))
        return false;
    if (surplus->source_count)
        qsort(surplus->hashes.data, surplus->source_count, sizeof(uint64_t), hash_order);
    return true;
}

static void on_target_object(void *arg, const char *name, uint64_t time_ms)
{
    struct surplus *surplus = arg;
    uint64_t hash = hash_bytes(surplus->seed, name, strlen(name));
    surplus->target_count++;
    if (bsearch(&hash, buf_text(&surplus->hashes), surplus->source_count, sizeof hash, hash_order))
        return;
    if (surplus->saw_deletion(surplus->arg, name)) {
        buf_addf(&surplus->seen, "%s\n", name);
        return;
    }
    if (!surplus->unseen_count++ || time_ms < surplus->oldest_unseen_ms)
        surplus->oldest_unseen_ms = time_ms;
    if (surplus->unseen_count <= BELIEVED_MAX || surplus->unseen_count <= surplus->allowed)
        buf_addf(&surplus->unseen, "%s\n", name);
}

bool surplus_list_target(struct surplus *surplus, const char *target)
{
    return rclone_list(target, on_target_object, surplus) && check_memory(&surplus->seen) &&
           check_memory(&surplus->unseen);
}

const char *surplus_doubt(const struct surplus *surplus, uint64_t source_oldest_ms)
{
    size_t count = surplus->unseen_count;
    /* rclone lists whole seconds. */
    if (count && surplus->oldest_unseen_ms / 1000 < source_oldest_ms / 1000)
        return "some are older than SOURCE's store, which may have been replaced";
    if (count > BELIEVED_MAX ||
        (count > BELIEVED_MIN && count > surplus->target_count / BELIEVED_SHARE))
        return "they are so many that SOURCE may have lost them";
    return NULL;
}

void surplus_free(struct surplus *surplus)
{
    buf_free(&surplus->seen);
    buf_free(&surplus->unseen);
    buf_free(&surplus->hashes);
}
