/* Destroys the versions and delete markers of one key for good. These functions print nothing. */
#ifndef LARDER_TOOLS_DESTROY_H
#define LARDER_TOOLS_DESTROY_H

#include "tools/larder/api/versions.h"

struct destruction {
    struct client *client;
    uint64_t until_ms;  /* A version that is newer than this is not destroyed. */
    bool keeps_current; /* Nor is an object that was current at that time, or is now. */
    /* Is called for each version that was chosen. `why` is NULL if it has been destroyed, and
     * otherwise has the form of client_why(). Returns whether to continue. */
    bool (*report)(void *arg, const struct listed_object *version, const struct buf *why);
    void *arg;
};

/* Returns whether an entry of a listing of versions is to be destroyed. */
bool destroy_chooses(const struct destruction *destruction,
                     const struct listed_object *version) MUST_CHECK;

/* Destroys the newest version last, so that no older one becomes current meanwhile. If that is a
 * delete marker and an object remains, the marker is kept. Returns false, and appends the reason,
 * if the versions cannot be listed. */
bool destroy_versions(const struct destruction *destruction, const struct key *key,
                      struct buf *why) MUST_CHECK;

#endif
