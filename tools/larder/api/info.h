/*
 * Reads index records from the master, either for one key (GET /KEY?record) or for all keys (GET
 * /admin/keys).
 */
#pragma once

#include <stddef.h>

#include "common/base/status.h"
#include "common/format/objects/key.h"
#include "common/format/objects/record.h"

struct client;

struct info {
    struct key key;
    struct record record;
    /* The locations that the master would choose for the replicas now, best first. */
    char **wanted;
    size_t wanted_count;
    bool under_replicated; /* Whether `larder status` counts the key as under-replicated. */
    /* The form_strength() of the readable files. It is set only if the key is under-replicated. */
    size_t available;
    bool is_unreadable;     /* Whether too few of the object's files are available to read it. */
    bool awaits_conversion; /* Whether --erasure asks for another form. */
    bool has_lost_label;    /* Whether the index has the label of lost_label.h for the object. */
    bool lacks_key;         /* Whether the object has a key of the store that the store lacks. */
    char shown_md5[MD5_HEX + 1]; /* The MD5 that clients see, or "". The record's may be that of
                                    ciphertext. */
};

void info_init(struct info *info);
void info_free(struct info *info);
/* Declares a local info that is freed when its scope ends, as in `SCOPED_INFO info = {0}`. */
#define SCOPED_INFO __attribute__((cleanup(info_free))) struct info

/* Fetches a key's record into an initialized, empty `info`. Pending and deleted keys have records
 * too. Returns ST_NOT_FOUND if there is no record, and prints an error for any other failure. */
[[nodiscard]] enum status info_fetch(struct client *client, const struct key *key,
                                     struct info *info);
/* Like info_fetch(), but prints nothing, and returns whether it got the record. If it returns false
 * and `*st` is ST_OK, the master responded with an HTTP error; see client_status(). */
[[nodiscard]] bool info_fetch_quietly(struct client *client, const struct key *key,
                                      struct info *info, enum status *st);

/* Call this after finding no keys in the index, to check that the store is really empty. It asks
 * the master to list keys, which the master refuses if it may have the wrong index. If the request
 * fails, this function prints "could not ACTION" with the reason, and returns false. */
[[nodiscard]] bool info_confirm_empty(struct client *client, const char *action);

/* Returns whether the record describes a stored object, which may be live or unlinked. `record` may
 * be NULL. */
static inline bool info_is_visible(const struct record *record)
{
    return record && (record->state == KEY_LIVE || record->state == KEY_UNLINKED);
}

/* Returns whether a stored object's replica locations differ from the wanted ones, even if only in
 * their order. */
bool info_is_elsewhere(const struct info *info);
/* Returns whether info_is_elsewhere() is true or the object has too few replicas. */
bool info_is_misplaced(const struct info *info);

/* Returns whether two records have the same version, state, files and garbage, which means that
 * the key did not change between the two reads. */
bool info_same(const struct info *a, const struct info *b);

/* --- Listing all records in key order --- */

struct keylist;

/* Starts a listing at the first key that is not less than `start` (`len` bytes). The client must
 * outlive the listing, and may be used for other requests in the meantime. */
[[nodiscard]] struct keylist *keylist_new(struct client *client, const void *start, size_t len);
/* Starts a listing of the current master's own index, without the other shards. It works even if
 * the index was restored from a backup and is not trusted yet. If `work` is set, the listing
 * contains the keys for which the janitor has work, including keys that clients cannot see. */
[[nodiscard]] struct keylist *keylist_new_restored(struct client *client, bool work);
/* Continues the listing at the first key that is not less than `start`. */
void keylist_seek(struct keylist *list, const char *start);
void keylist_free(struct keylist *list);

/* Frees the contents of `info`, which must be initialized, and reads the next record into it. Call
 * info_free() after the last call. Returns ST_NOT_FOUND after the last record, and prints an error
 * for any other failure. */
[[nodiscard]] enum status keylist_next(struct keylist *list, struct info *info);
