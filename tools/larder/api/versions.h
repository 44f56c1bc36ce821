/*
 * Reads the versions of one object, and makes an earlier version current again
 * (larder-buckets(7)). These functions print nothing.
 */
#ifndef LARDER_TOOLS_VERSIONS_H
#define LARDER_TOOLS_VERSIONS_H

#include "common/format/version.h"
#include "tools/larder/api/object_list.h"

enum { VERSIONS_QUERY = 32 + VERSION_ID_TEXT };

#define VERSIONS_KEPT                                                                              \
    "The bucket keeps versions, and they still take up space. See 'larder ls --versions', "        \
    "'larder undo' and 'larder rm --version-id'."

/* Writes and returns the query that names a version. Returns "" for VERSION_NONE. */
const char *versions_query(struct version_id version, char query[VERSIONS_QUERY]);

/* Sends a HEAD request for a version, and sets the size and MD5 in `object`. The client's last
 * response then has the version's headers. If there is no such object, it returns false and appends
 * the reason to `why`, as client_why() does. */
bool versions_find(struct client *client, const struct key *key, struct version_id version,
                   struct listed_object *object, struct buf *why) MUST_CHECK;

/* Returns whether the client's last response says that a DELETE has added a delete marker. */
bool versions_added_marker(const struct client *client) MUST_CHECK;

/* In a listing of versions whose prefix is a key of `len` bytes, returns whether the entry `listed`
 * comes after all of that key's versions. */
bool versions_is_past(size_t len, const struct key *listed) MUST_CHECK;

enum undo_result {
    UNDO_DONE,
    UNDO_REFUSED, /* The object's history does not allow it. */
    UNDO_FAILED   /* A request failed; see client_status(). */
};

struct undo {
    struct client *client;
    const struct key *key;
    /* The version to bring back. If it is VERSION_NONE, versions_undo() sets it to the newest
     * object that is not current. */
    struct version_id version;
    /* The version that the user believes to be the newest, or VERSION_NONE for any. */
    struct version_id newest;
    /* The new version that holds a copy, or VERSION_NONE if no copy was needed. */
    struct version_id copy;
    struct buf why; /* The reason for a failure, as from client_why(). The caller frees it. */
};

/* Makes a version's content current. If only delete markers are newer, it removes them. Otherwise
 * it copies the version onto its key. It destroys no data, and it refuses to replace an object that
 * another client stores meanwhile. */
enum undo_result versions_undo(struct undo *undo) MUST_CHECK;

#endif
