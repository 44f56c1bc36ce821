/*
 * Keeps the buckets' settings in one file of TARGET. That file is a JSON array, with an object for
 * each bucket. The member "bucket" is its name, and the others are S3's documents as strings, under
 * the names of their query parameters. A function that returns false has printed why.
 */
#ifndef LARDER_TOOLS_OFFSITE_SAVED_SETTINGS_H
#define LARDER_TOOLS_OFFSITE_SAVED_SETTINGS_H

#include "common/base/buf.h"

struct client;
struct json;
struct offsite_target;

enum saving {
    SAVE_ADDITIONS, /* Only adds buckets and protections, because the store may have lost some. */
    SAVE_EXISTING,  /* Keeps the entries of deleted buckets, whose objects TARGET may still have. */
    SAVE_ALL
};

/* Saves the settings in TARGET, unless they are unchanged. Replaces *known with the
 * array that TARGET then has, or with NULL if that is uncertain. The caller frees it. */
bool offsite_save_settings(struct client *client, const struct offsite_target *target,
                           enum saving saving, struct json **known) MUST_CHECK;
/* Returns true if the array `known` has the bucket's current settings. */
bool offsite_settings_are_current(struct client *client, const struct json *known,
                                  const char *bucket) MUST_CHECK;

/* Sets *saved to the array, which the caller frees, or to NULL if TARGET has none. */
bool offsite_load_settings(const char *path, struct json **saved) MUST_CHECK;
/* Sets *settings to the object that describes a bucket of the store. The caller frees it. */
bool offsite_fetch_settings(struct client *client, const char *bucket,
                            struct json **settings) MUST_CHECK;

#endif
