/* Merges the keys of this process into the stored key ring, and starts over if another change has
 * added a key meanwhile. */
#include "master/objects/encryption/key_ring_change.h"

#include <stdlib.h>
#include <string.h>

#include "common/access/secret.h"
#include "common/base/alloc.h"
#include "common/store_key/key_ring.h"
#include "master/buckets/encrypted_accounts.h"
#include "master/buckets/stored_key_ring.h"
#include "master/context.h"
#include "master/objects/settings_change.h"

struct change {
    struct worker *worker;
    const char *request_id;
    key_ring_changed *done;
    void *arg;
    unsigned attempts;
};

static void attempt(struct change *change);

static void changed(void *arg, enum status st, const struct setting_error *error)
{
    struct change *change = arg;
    bool was_overtaken = st == ST_CONFLICT || !strcmp(error->code, ACCOUNTS_CONFLICT);
    if (was_overtaken && ++change->attempts < SETTINGS_ATTEMPTS_MAX) {
        attempt(change);
        return;
    }

    /* The ring is missing if OpenSSL has failed, because attempt() has then changed nothing. */
    if (!st && !*stored_key_ring_text(change->worker->master))
        st = ST_INTERNAL;

    SCOPED_BUF why = {};
    buf_addf(&why, "the store could not save its key ring: %s",
             error->why[0] ? error->why : status_text(st));
    change->done(change->arg, was_overtaken ? ST_BUSY : st, st ? why.data : NULL);
    free(change);
}

static void attempt(struct change *change)
{
    SCOPED_BUF wrapped = {};
    const char *stored = stored_key_ring_text(change->worker->master);
    bool is_wrapped = key_ring_wrap(key_ring_of_process(), stored, secret_of_process(), &wrapped);

    const struct settings_change update = {.text[SETTING_KEY_RING] =
                                               is_wrapped ? wrapped.data : stored};
    settings_change(change->worker, change->request_id, ACCOUNTS_BUCKET, &update, changed, change);
}

void key_ring_change(struct worker *worker, const char *request_id, key_ring_changed *done,
                     void *arg)
{
    struct change *change = xmalloc(sizeof *change);
    *change = (struct change){worker, request_id, done, arg, 0};
    attempt(change);
}
