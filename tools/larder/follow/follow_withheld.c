/* Keeps the hashes of the withheld keys; see follow_withheld.h. */
#include "tools/larder/follow/follow_withheld.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/log.h"
#include "common/base/table.h"
#include "tools/larder/follow/follow_extras.h"
#include "tools/larder/follow/follow_removed.h"
#include "tools/larder/follow/rclone.h"

/* Adds the key only if both sides have it. A key that the target lacks has no copy to protect, and
 * the extras are in the set already. */
void withheld_add(struct withheld *withheld, const struct extras *extras, const char *name)
{
    uint64_t hash = hash_bytes(withheld->seed, name, strlen(name));
    if (extras_both_have(extras, name))
        buf_add(&withheld->hashes, &hash, sizeof hash);
}

struct search {
    struct withheld *withheld;
    const struct extras *extras;
};

static void on_difference(void *arg, const char *name)
{
    const struct search *search = arg;
    withheld_add(search->withheld, search->extras, name);
}

bool withheld_begin(struct withheld *withheld, const struct extras *extras,
                    const struct rclone_remotes *remotes)
{
    withheld_forget(withheld);
    withheld->seed = extras->seed;
    buf_add(&withheld->hashes, buf_text(&extras->extra_hashes), extras->extra_hashes.len);

    return rclone_list_differences(remotes, on_difference, &(struct search){withheld, extras});
}

void withheld_finish(struct withheld *withheld)
{
    withheld->is_known = true;
    if (withheld->hashes.len)
        qsort(withheld->hashes.data, withheld->hashes.len / sizeof(uint64_t), sizeof(uint64_t),
              hash_order);
    log_event(LOG_WARN, "follow",
              "event=withholding why=\"this machine and the master have both restarted, so both "
              "may have returned from a snapshot. The copies that differ now are kept, and all "
              "other keys are followed as usual\"");
}

bool withheld_has(const struct withheld *withheld, const char *name)
{
    uint64_t hash = hash_bytes(withheld->seed, name, strlen(name));
    return !withheld->is_known ||
           bsearch(&hash, buf_text(&withheld->hashes), withheld->hashes.len / sizeof hash,
                   sizeof hash, hash_order);
}

struct others {
    const struct withheld *withheld;
    const struct extras *extras;
    struct buf names;
};

/* Collects a differing object that both sides have, unless it is withheld. Objects that the target
 * lacks are left out, because a comparison copies them anyway. */
static void on_changed_object(void *arg, const char *name)
{
    struct others *others = arg;
    if (extras_both_have(others->extras, name) && !withheld_has(others->withheld, name))
        buf_addf(&others->names, "%s\n", name);
}

void withheld_follow_others(const struct withheld *withheld, const struct extras *extras,
                            struct rclone_remotes *remotes, const struct buf *prefix)
{
    struct others others = {withheld, extras, {}};
    SCOPED_BUF name = {};

    /* Remove the seen extras that are not withheld. */
    for (const char *at = buf_text(&extras->seen); *at; at += name.len + 1) {
        buf_clear(&name);
        buf_add(&name, at, strcspn(at, "\n"));
        if (!withheld_has(withheld, buf_text(&name)))
            buf_addf(&others.names, "%s\n", buf_text(&name));
    }
    extras_log_names(&others.names, prefix, "removing");
    (void)removed_add(remotes, &others.names, RCLONE_KEEP);

    /* Overwrite the copies that differ and are not withheld. */
    buf_clear(&others.names);
    if (extras->common_count && rclone_list_differences(remotes, on_changed_object, &others))
        (void)rclone_copy(remotes, &others.names, RCLONE_OVERWRITE);
    buf_free(&others.names);
}

void withheld_forget(struct withheld *withheld)
{
    buf_free(&withheld->hashes);
    *withheld = (struct withheld){};
}
