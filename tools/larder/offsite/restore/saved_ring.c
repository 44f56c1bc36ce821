/* Tries the nights that may have a restore's keys. */
#include "tools/larder/offsite/restore/saved_ring.h"

#include <string.h>

#include "common/store_key/key_ring.h"
#include "tools/larder/offsite/needed_keys.h"
#include "tools/larder/offsite/restore/source.h"
#include "tools/larder/offsite/restore/store_keys.h"

/* A key that does not fit is missed by the check that follows. */
void saved_ring_add(const char *plain)
{
    (void)key_ring_parse(key_ring_of_process(), plain);
}

static bool has_keys(const struct buf *needed)
{
    SCOPED_BUF ids = {};
    key_ring_list_ids(key_ring_of_process(), &ids);
    return needed_keys_are_in(needed, buf_text(&ids));
}

static const char *open_night(const struct json *store, const char *password_file, const char *dir)
{
    struct store_keys keys = {};
    const char *why =
        store_keys_open(&keys, store_backup_read(store).encrypted, password_file, dir);
    if (!why)
        saved_ring_add(keys.content.key_ring);
    store_keys_free(&keys);
    if (why && !password_file)
        return "that needs the root password that the copied store had in its last night. Give it "
               "with --root-password-file FILE";
    return why;
}

/* The newest night comes first, because it has the password that the operator has recorded. */
const char *saved_ring_open(struct source *source, const char *dir)
{
    const struct buf *needed = &source->needed_keys;
    struct chosen_state *chosen = &source->chosen;
    const char *password_file = source->options->root_password_file;
    if (has_keys(needed))
        return NULL;
    if (!chosen_state_read_last_head(chosen))
        return "the newest night cannot be read";

    const char *why = "no night has saved it";
    const struct json *newest = chosen->last_head.store, *own = chosen->state.head.store;
    if (needed_keys_are_in(needed, needed_keys_saved(newest)))
        why = open_night(newest, password_file, dir);

    bool is_other =
        strcmp(store_backup_read(own).encrypted, store_backup_read(newest).encrypted) != 0;
    if (why && is_other && needed_keys_are_in(needed, needed_keys_saved(own)))
        why = open_night(own, password_file, dir);

    if (why)
        return why;
    return has_keys(needed) ? NULL : "the night lacks a key that it names";
}
