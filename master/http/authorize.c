/* Looks up an object if its ACL, its tags or its existence decide whether a request is allowed. */
#include "master/http/authorize.h"

#include <stdlib.h>

#include "common/base/alloc.h"
#include "master/buckets/settings.h"
#include "master/context.h"
#include "master/index/cache/index_prefetch.h"
#include "master/objects/stored.h"

/* A decision that waits for its object. `access` points to the keys in `object` and `copy`. */
struct lookup {
    struct worker *worker;
    struct access access;
    struct stored object;
    struct key copy;
    authorized *done;
    void *arg;
};

static void report(const struct master *master, const struct access *access,
                   enum access_decision decision, authorized *done, void *arg)
{
    if (decision == ACCESS_ALLOWED)
        done(arg, ST_OK, NULL);
    else if (decision == ACCESS_NOT_KNOWN)
        done(arg, ST_LAGGING, SETTINGS_UNKNOWN);
    else
        done(arg, ST_DENIED, access_why(master, access, decision));
}

/* Returns whether the object must be looked up to find out if it exists. The index alone answers
 * that for the usual request, unless it would have to wait for a slow disk. */
static bool may_be_missing(struct worker *worker, const struct access *access,
                           struct version_id version)
{
    struct key key;
    const struct index_lookup lookup = {.key = &key, .kind = INDEX_LOOKUP_RECORD};
    return version.kind || key_from_bytes(&key, access->key, access->len) ||
           index_should_prefetch(worker->master->index, &lookup) || stored_exists(worker, &key);
}

/* Decides again, now that the object has been looked up. If the lookup fails in a bucket without
 * settings, a request that needs an ACL is denied. Objects there rarely have an ACL, and a sender
 * without permissions should not learn about the store's health. An account's policy, however, may
 * well have allowed the request if the tags were known. */
static void object_found(void *arg, enum status st)
{
    struct lookup *lookup = arg;
    const struct master *master = lookup->worker->master;
    struct access *access = &lookup->access;
    access->object = !st && lookup->object.meta.headers ? lookup->object.meta.headers : "";
    enum access_decision decision = access_decide(master, access);
    if (st == ST_NOT_FOUND && decision == ACCESS_ALLOWED && access_hides_absence(master, access))
        decision = ACCESS_NOT_GRANTED;

    bool has_settings = bucket_settings_of(master, access->key, access->len)->number;
    bool reports_failure =
        has_settings || decision == ACCESS_ALLOWED || decision == ACCESS_OUTSIDE_POLICY;

    /* A missing object is reported as such only to a sender that may list it. */
    if (st && st != ST_NOT_FOUND && reports_failure)
        lookup->done(lookup->arg, st, NULL);
    else if (st == ST_NOT_FOUND && decision == ACCESS_NOT_GRANTED &&
             access_may_list(master, access))
        lookup->done(lookup->arg, ST_NOT_FOUND, NULL);
    else
        report(master, access, decision, lookup->done, lookup->arg);

    stored_free(&lookup->object);
    free(lookup);
}

void authorize_eager(struct worker *worker, const struct access *access, struct version_id version,
                     authorized *done, void *arg)
{
    enum access_decision decision = access_decide(worker->master, access);
    if (decision == ACCESS_ALLOWED && access_hides_absence(worker->master, access) &&
        may_be_missing(worker, access, version))
        decision = ACCESS_NEEDS_OBJECT;

    if (decision != ACCESS_NEEDS_OBJECT) {
        report(worker->master, access, decision, done, arg);
        return;
    }

    struct lookup *lookup = xcalloc(1, sizeof *lookup);
    if (key_from_bytes(&lookup->object.key, access->key, access->len)) {
        done(arg, ST_DENIED, NULL);
        free(lookup);
        return;
    }

    lookup->worker = worker;
    lookup->access = *access;
    lookup->access.key = lookup->object.key.bytes;
    if (access->copy) {
        lookup->copy = *access->copy;
        lookup->access.copy = &lookup->copy;
    }
    lookup->object.version = version;
    lookup->done = done;
    lookup->arg = arg;
    stored_find_eager(worker, &lookup->object, object_found, lookup);
}
