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

/* Saves the settings in the TARGET `path`, unless they are unchanged. Set `is_complete` only after
 * a complete copy. Otherwise the store may have lost something, so only new buckets and new
 * protections are added. */
bool offsite_save_settings(struct client *client, const char *path, bool is_complete) MUST_CHECK;

/* Sets *saved to the array, which the caller frees, or to NULL if TARGET has none. */
bool offsite_load_settings(const char *path, struct json **saved) MUST_CHECK;
/* Sets *settings to the object that describes a bucket of the store. The caller frees it. */
bool offsite_fetch_settings(struct client *client, const char *bucket,
                            struct json **settings) MUST_CHECK;

#endif
