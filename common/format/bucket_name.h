/* S3's rules for the name of a new bucket, which make it usable in a host name. */
#pragma once

/* ListBuckets also shows a top-level folder of native keys, if its name has only these. */
#define BUCKET_NAME_LISTED "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_"

/* Returns NULL, or the reason why no bucket can be created with this name. */
[[nodiscard]] const char *bucket_name_check(const char *name);
