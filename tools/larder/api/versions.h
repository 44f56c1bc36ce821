/*
 * Reads the versions of one object, and makes an earlier version current again
 * (larder-buckets(7)). These functions print nothing.
 */
#pragma once

#include "common/format/objects/version.h"
#include "tools/larder/api/buckets/settings.h"
#include "tools/larder/api/object_list.h"

enum { VERSIONS_QUERY = 32 + VERSION_ID_TEXT };

#define VERSIONS_KEPT                                                                              \
    "The bucket keeps versions, and they still take up space. See 'larder ls --versions', "        \
    "'larder undo' and 'larder rm --versions'."
#define VERSIONS_NO_SUCH   ": there is no such version; see 'larder ls --versions'"
#define VERSIONS_IS_MARKER ": this version is a delete marker, which has no content"

/* Writes and returns the query that names a version. Returns "" for VERSION_NONE. */
const char *versions_query(struct version_id version, char query[VERSIONS_QUERY]);

/* Sends a HEAD request for a version, and sets the size and MD5 in `object`. The client's last
 * response then has the version's headers. If there is no such object, it returns false and appends
 * the reason to `why`, as client_why() does. */
[[nodiscard]] bool versions_find(struct client *client, const struct key *key,
                                 struct version_id version, struct listed_object *object,
                                 struct buf *why);

/* Returns whether the client's last response says that a DELETE has added a delete marker. */
[[nodiscard]] bool versions_added_marker(const struct client *client);

/* In a listing of versions whose prefix is a key of `len` bytes, returns whether the entry `listed`
 * comes after all of that key's versions. */
[[nodiscard]] bool versions_is_past(size_t len, const struct key *listed);

/* A listing of the versions and delete markers of one key, newest first. It must not be moved. */
struct version_list {
    struct buf key;
    struct object_list objects;
};

void versions_begin(struct version_list *list, struct client *client, const struct key *key);
/* Reads the next entry. Returns ST_NOT_FOUND after the last one. */
[[nodiscard]] enum status versions_next(struct version_list *list, struct listed_object *entry);
void versions_end(struct version_list *list);

/* Appends why a listing of versions has failed with `st`, as client_why() does. */
void versions_why_unlisted(const struct client *client, enum status st, struct buf *why);
/* Appends that undoing needs versioning, and how to turn that on for a key or prefix. */
void versions_advise(const char *path, enum bucket_versioning state, struct buf *why);

enum undo_result {
    UNDO_DONE,
    UNDO_NOTHING, /* With `at_ms` or `in_folder`: the key is already as it should be. */
    UNDO_TOO_NEW, /* With `in_folder`: the object has no version from that time, and was kept. */
    UNDO_REFUSED, /* The object's history does not allow it. */
    UNDO_FAILED   /* A request failed; see client_status(). */
};

struct undo {
    struct client *client;
    const struct key *key;
    /* The version to bring back. If it is VERSION_NONE, versions_undo() sets it to the newest
     * object that is not current. */
    struct version_id version;
    /* If this is not 0, the version to bring back is the one that was current at this time. No copy
     * is made if the newest object has the same content and stored headers. */
    uint64_t at_ms;
    /* The key is one of a folder. Without `at_ms`, it is then brought back only if it is
     * deleted. */
    bool in_folder;
    bool dry_run; /* Finds the result, but changes nothing. */
    /* The version that the user believes to be the newest, or VERSION_NONE for any. */
    struct version_id newest;
    /* The new version that holds a copy, or VERSION_NONE if no copy was needed. */
    struct version_id copy;
    uint64_t size;     /* The size of the version that was brought back. */
    bool was_unlinked; /* The object was unlinked, and has neither a version nor a known size. */
    struct buf why;    /* The reason for a failure, as from client_why(). The caller frees it. */
};

/* Makes a version's content current. If only delete markers are newer, it removes them. Otherwise
 * it copies the version onto its key. It destroys no data, and it refuses to replace an object that
 * another client stores meanwhile. A key without versions is brought back if it is unlinked. */
[[nodiscard]] enum undo_result versions_undo(struct undo *undo);
/* Brings back a key that is known to be unlinked. */
[[nodiscard]] enum undo_result versions_undo_unlink(struct undo *undo);
