/* What the master says of a key: one record of GET /admin/keys, or of GET /KEY?record. */
#ifndef LARDER_TOOLS_INFO_H
#define LARDER_TOOLS_INFO_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/attr.h"
#include "common/base/status.h"
#include "common/format/key.h"
#include "common/format/record.h"

struct client;

struct info {
    struct key key;
    struct record record;
    char **wanted; /* where placement would put it now, best first */
    size_t wanted_count;
    bool under_replicated; /* as `larder status` counts it */
    size_t available;      /* replicas that can be read; only set if it is under-replicated */
};

void info_init(struct info *info);
void info_free(struct info *info);

/* Asks the master for the record of a key. ST_NOT_FOUND where it has none. For all else but ST_OK
 * it has said why. */
enum status info_fetch(struct client *client, const struct key *key, struct info *info) MUST_CHECK;
/* Like info_fetch(), but prints nothing. Returns true if it got the record. `*st` is the result of
 * the request. */
bool info_peek(struct client *client, const struct key *key, struct info *info,
               enum status *st) MUST_CHECK;

/* An index without keys may be the wrong one, and its master then refuses to list them. In that
 * case, this prints "could not DOING" with the reason, and returns false. */
bool info_confirm_empty(struct client *client, const char *action) MUST_CHECK;

/* True where the key has a version with copies, be it unlinked; false without a record. */
static inline bool info_is_visible(const struct record *record)
{
    return record && (record->state == KEY_LIVE || record->state == KEY_UNLINKED);
}

/* True where its places are not those that are wanted, in their order. */
bool info_is_elsewhere(const struct info *info);
/* The same, or it has too few. */
bool info_is_misplaced(const struct info *info);

/* True where both are of one version in one state, with the same copies: nothing has happened to
 * the key in between. */
bool info_same(const struct info *a, const struct info *b);

/* --- All records of the index, in the order of keys, by pages of GET /admin/keys. --- */

struct keylist;

/* From the first key on that is not below `start` (`len` bytes). The client must outlive it, and
 * may be used for other requests meanwhile. NULL: no memory. */
struct keylist *keylist_new(struct client *client, const void *start, size_t len) MUST_CHECK;
/* The same over one index that counts as restored. `work`: over the keys that the janitor has work
 * for, also those that nobody sees. */
struct keylist *keylist_new_restored(struct client *client, bool work) MUST_CHECK;
void keylist_free(struct keylist *list);

/* The next record, into an `info` that is initialized or was used before; the caller frees it at
 * the end. ST_NOT_FOUND after the last; for all else but ST_OK it has said why. */
enum status keylist_next(struct keylist *list, struct info *info) MUST_CHECK;

#endif
