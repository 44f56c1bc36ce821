/* Lists the current objects or the versions of a bucket, with one page in memory at a time. */
#pragma once

#include "tools/larder/import/page.h"

struct import_job;
struct remote;

/* The caller sets the first two or three members, and zeroes the rest. */
struct s3_listing {
    struct remote *remote; /* It may be used for other requests during the listing. */
    const char *bucket;
    const char *versions_prefix; /* If not NULL, the versions with this prefix are listed. */
    struct import_page page;
    struct import_page_entry entry;
    bool has_failed; /* The remote has the reason. */
};

/* Reads the next `entry`. Returns false at the end, or after a failure. */
[[nodiscard]] bool s3_listing_next(struct s3_listing *listing);
/* Works like s3_listing_next(), but reports a failure, and also ends if the import is stopping. */
[[nodiscard]] bool s3_listing_advance(struct import_job *job, struct s3_listing *listing);
void s3_listing_free(struct s3_listing *listing);
