/*
 * Reads the buckets' settings from the store. A list's head has them as a JSON array, with an
 * object for each bucket. The member "bucket" is its name, and the others are S3's documents as
 * strings, under the names of their query parameters. A function that fails has printed why.
 */
#pragma once

#include "common/base/buf.h"

struct client;
struct json;

/* Returns the array for the store's buckets, which the caller frees. If a bucket's settings cannot
 * be read, it gets those in `known`, if any, and *is_complete becomes false. The function fails
 * while a restore has closed a bucket, because that bucket lacks some objects and settings. */
[[nodiscard]] struct json *offsite_collect_settings(struct client *client, const struct json *known,
                                                    bool *is_complete);
/* Returns a new array with the buckets of `present`, and those that only `earlier` has. Either may
 * be NULL, but the result never is. */
[[nodiscard]] struct json *offsite_join_settings(const struct json *present,
                                                 const struct json *earlier);
[[nodiscard]] bool offsite_settings_equal(const struct json *a, const struct json *b);

/* Returns true if the array `known` has the bucket's current settings. */
[[nodiscard]] bool offsite_settings_are_current(struct client *client, const struct json *known,
                                                const char *bucket);

/* Sets *settings to the object that describes a bucket of the store. The caller frees it. */
[[nodiscard]] bool offsite_fetch_settings(struct client *client, const char *bucket,
                                          struct json **settings);
