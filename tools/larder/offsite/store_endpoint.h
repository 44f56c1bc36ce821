/* Identifies the store of a client, and chooses the S3 endpoint through which rclone reaches it. */
#pragma once

#include "tools/larder/offsite/store.h"

/* Any prefix has the lineage. A bucket policy can deny listing "/", as it does during a restore. */
#define OFFSITE_LINEAGE_PREFIX "/%40larder/"

/* These two functions print why if they return false. */
[[nodiscard]] bool offsite_fetch_store_id(struct client *client, char id[IDENTITY_SIZE + 1]);
/* Sets the URL of `store->s3`, after checking that the master belongs to the token's store. */
[[nodiscard]] bool offsite_store_choose_endpoint(struct offsite_store *store);

/* Returns whether the master that responds now has another S3 endpoint. */
[[nodiscard]] bool offsite_store_has_moved(struct offsite_store *store);
