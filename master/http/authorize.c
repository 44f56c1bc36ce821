/* Looks up an object if its ACL or its tags decide whether a request is allowed. */
#include "master/http/authorize.h"

#include <stdlib.h>

#include "master/buckets/settings.h"
#include "master/context.h"
#include "master/objects/stored.h"

struct lookup {
    struct worker *worker;
    struct access access;
    struct stored object;
    authorized *done;
    void *arg;
};

static void report(const struct access *access, enum access_decision decision, authorized *done,
                   void *arg)
{
    if (decision == ACCESS_ALLOWED)
        done(arg, ST_OK, NULL);
    else if (decision == ACCESS_NOT_KNOWN)
        done(arg, ST_LAGGING, SETTINGS_UNKNOWN);
    else if (decision != ACCESS_DENIED)
        done(arg, ST_DENIED, NULL);
    else if (access->len > 1 && memchr(access->key + 1, '/', access->len - 1))
        done(arg, ST_DENIED, "the bucket's policy denies this request");
    else
        done(arg, ST_DENIED,
             "the policy of a bucket under this prefix denies listing it; list each bucket "
             "separately");
}

static bool may_list(const struct master *master, const struct access *access)
{
    struct access listing = *access;
    listing.action = ACTION_ListBucket;
    listing.right = RIGHT_LIST;
    return access_decide(master, &listing) == ACCESS_ALLOWED;
}

/* If the lookup fails in a bucket without settings, the request is denied. Objects there rarely
 * have an ACL, and a sender without permissions should not learn about the store's health. */
static void object_found(void *arg, enum status st)
{
    struct lookup *lookup = arg;
    const struct master *master = lookup->worker->master;
    struct access *access = &lookup->access;
    access->object = !st && lookup->object.meta.headers ? lookup->object.meta.headers : "";
    enum access_decision decision = access_decide(master, access);
    if (st && st != ST_NOT_FOUND && bucket_settings_of(master, access->key, access->len)->number)
        lookup->done(lookup->arg, st, NULL);
    else if (st == ST_NOT_FOUND && decision == ACCESS_NOT_GRANTED && may_list(master, access))
        lookup->done(lookup->arg, ST_NOT_FOUND, NULL);
    else
        report(access, decision, lookup->done, lookup->arg);
    stored_free(&lookup->object);
    free(lookup);
}

void authorize_eager(struct worker *worker, const struct access *access, struct version_id version,
                     authorized *done, void *arg)
{
    enum access_decision decision = access_decide(worker->master, access);
    if (decision != ACCESS_NEEDS_OBJECT) {
        report(access, decision, done, arg);
        return;
    }
    struct lookup *lookup = calloc(1, sizeof *lookup);
    if (!lookup || key_from_bytes(&lookup->object.key, access->key, access->len)) {
        done(arg, lookup ? ST_DENIED : ST_NO_MEMORY, NULL);
        free(lookup);
        return;
    }
    lookup->worker = worker;
    lookup->access = *access;
    lookup->access.key = lookup->object.key.bytes;
    lookup->object.version = version;
    lookup->done = done;
    lookup->arg = arg;
    stored_find_eager(worker, &lookup->object, object_found, lookup);
}
