/* Joins rclone's differences with the times in two listings; see follow_ages.h. */
#include "tools/larder/follow/follow_ages.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/table.h"
#include "tools/larder/follow/follow_extras.h"
#include "tools/larder/follow/rclone.h"

struct difference {
    uint64_t hash; /* Of the name. */
    time_t copied; /* When the target stored the object, or 0 if it lacks the object. */
    /* `is_outdated` is set if the source's object is older than its copy. */
    bool is_outdated, is_withheld;
};

struct ages {
    const struct age_evidence *evidence;
    uint64_t seed;
    struct buf differences; /* Sorted. Of several with one hash, find() always returns the same. */
    size_t count;
    /* The time of the source's oldest bucket or object, or 0 if it does not matter. */
    time_t began;
};

static struct difference *find(const struct ages *ages, const char *name)
{
    uint64_t hash = hash_bytes(ages->seed, name, strlen(name));
    return bsearch(&hash, ages->differences.data, ages->count, sizeof(struct difference),
                   hash_order);
}

static void on_difference(void *arg, const char *name)
{
    struct ages *ages = arg;
    const struct difference difference = {.hash = hash_bytes(ages->seed, name, strlen(name))};
    buf_add(&ages->differences, &difference, sizeof difference);
    ages->count++;
}

static void on_target_object(void *arg, const char *name, time_t stored)
{
    const struct ages *ages = arg;
    struct difference *difference = find(ages, name);
    if (!difference)
        return;

    difference->copied = stored;
    difference->is_withheld = ages->evidence->is_withheld(ages->evidence->arg, name);
}

static void note_age(void *arg, const char *, time_t stored)
{
    struct ages *ages = arg;
    if (stored < ages->began)
        ages->began = stored;
}

static void on_source_object(void *arg, const char *name, time_t stored)
{
    struct ages *ages = arg;
    struct difference *difference = find(ages, name);
    note_age(ages, name, stored);
    if (difference && stored < difference->copied)
        difference->is_outdated = !ages->evidence->saw_write(ages->evidence->arg, name);
}

/* The source is listed last, so that an object that has just changed has its new time. */
bool ages_count_suspects(const struct rclone_remotes *remotes, const struct age_evidence *evidence,
                         size_t *count)
{
    struct ages ages = {.evidence = evidence,
                        .seed = hash_seed(),
                        .began = evidence->may_be_stranger ? LONG_MAX : 0};
    bool good = rclone_list_differences(remotes, on_difference, &ages);

    /* Find out when each side stored the objects that differ. */
    void *memory = ages.differences.data;
    struct difference *list = memory;
    if (good && ages.count) {
        qsort(list, ages.count, sizeof *list, hash_order);
        if (ages.began)
            rclone_list_buckets(remotes->source, note_age, &ages);
        good = rclone_list_times(remotes->target, on_target_object, &ages) &&
               rclone_list_times(remotes->source, on_source_object, &ages);
    }

    *count = 0;
    for (size_t i = 0; good && i < ages.count; i++) {
        bool predates_source = list[i].copied && list[i].copied < ages.began;
        *count += list[i].is_outdated || list[i].is_withheld || predates_source;
    }

    buf_free(&ages.differences);
    return good;
}
