/* Decides whether the object or part that an edit stores fits into its bucket's quota. */
#pragma once

#include <stdint.h>

#include "common/base/status.h"
#include "master/index/ledger.h"

struct bucket_settings;
struct buf;
struct edit;
struct master;

/* The state of that decision, which starts out zeroed. */
struct quota_check {
    uint64_t allowed;   /* The bytes that the edit may store without another check, or 0. */
    uint64_t until_ms;  /* When the edit stops waiting for space, from loop_now_ms(). */
    uint64_t unsettled; /* The bytes that it was waiting for at the last check. */
    uint64_t growth;    /* The bytes that it reserves whenever it has locked its key. */
    struct reservation held;
};

/* Checks an edit before it reads any data. Its key must be locked. Returns ST_OK, ST_BUSY if the
 * caller should ask again soon, or ST_QUOTA. `why` explains ST_QUOTA, and an ST_BUSY that may
 * last. An edit that has been admitted once is always admitted. */
[[nodiscard]] enum status quota_admit(struct edit *edit, struct buf *why);
/* Releases the space that quota_admit() has reserved, if any. Call it when the key is unlocked. */
void quota_release(struct edit *edit);
/* Checks a body of unknown length, of which `received` bytes have arrived. Returns false, and
 * explains that in `why`, if it has grown too large. */
[[nodiscard]] bool quota_still_fits(struct edit *edit, uint64_t received, struct buf *why);

/* Returns true if the bucket has no quota, or is known to have space for `size` more bytes. This
 * reserves nothing, and works on a follower too. */
[[nodiscard]] bool quota_has_space(const struct master *master,
                                   const struct bucket_settings *settings, uint64_t size);
