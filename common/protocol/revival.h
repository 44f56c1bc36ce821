/*
 * A *revival* gives the index the record of a version that only an old disk has. It is the body of
 * POST /admin/findings?key=K&revival, where K is the object's own key:
 *
 *     {"version":PART,"sidecar":PART,"generation":N,"dry_run":BOOLEAN}
 *
 * One PART may be missing. A PART is {"value":TEXT,"meta":TEXT}, with the percent-encoded index
 * entries of a record and its metadata. N is the version's generation.
 *
 * The master marks the files as missing, so the version is an ordinary lost object until an arrival
 * (arrival.h) brings them. It responds with 204, with 200 if it has every part already, or with 412
 * and the reason for its refusal.
 */
#pragma once

#include "common/base/buf.h"
#include "common/format/objects/meta.h"
#include "common/format/objects/record.h"

/* A response has this header with "yes" if the version's ACL is public, or with "maybe" if the
 * index does not show that ACL. */
#define REVIVAL_PUBLIC "Larder-Public-Acl"

enum { REVIVAL_BODY_MAX = 64 * 1024 };

struct revival_part {
    struct record rec; /* It has no files if the part is missing. */
    struct meta meta;
    struct buf text; /* `meta` points into this. */
};

/* A zeroed struct is empty. */
struct revival {
    struct revival_part version, sidecar;
    uint64_t generation;
    bool dry_run;
};

void revival_write(struct buf *out, const struct key *key, const struct revival *revival);
/* Fills in an empty struct, which must be freed even after a failure. */
[[nodiscard]] bool revival_read(struct revival *revival, const char *text, size_t len);
void revival_free(struct revival *revival);
