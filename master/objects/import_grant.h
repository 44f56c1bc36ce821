/* Decides who may make a claim, and lets a new object keep the time and the multipart ETag that its
 * upload claims (common/protocol/import_claim.h). */
#pragma once

#include "common/protocol/import_claim.h"

struct master;

/* What is known about the sender of a request with IMPORT_HEADER. */
struct importer {
    bool is_restore_key; /* See common/access/accounts/restore_key.h. */
    bool is_admin;       /* It has the admin permission for the key. */
    /* It may bypass the bucket's notifications and default retention. The access key of a restore
     * may do so only in a closed bucket. */
    bool may_bypass;
};

enum import_right {
    IMPORT_REFUSED,
    IMPORT_WITHOUT_CLAIM, /* The request is an import, but its claim is ignored. */
    /* The claim counts, but the upload fails if the key has an object. Notifications and default
     * retention apply as usual. */
    IMPORT_IF_ABSENT,
    IMPORT_GRANTED
};

[[nodiscard]] enum import_right import_decide(const struct importer *importer);

/* Returns whether an object or a delete marker can keep this claimed time. */
[[nodiscard]] bool import_keeps_time(const struct master *master, uint64_t modified_ms);
/* Adds the claimed time and ETag to an object's stored headers. Either is left out if it cannot be
 * kept. The caller has checked that the sender may make the claim. */
void import_grant(const struct master *master, const struct import_claim *claim, struct buf *lines);
