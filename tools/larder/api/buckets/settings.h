/*
 * Reads a bucket's settings through /admin/buckets/NAME?SETTING. Each request is one of S3's
 * operations, and needs that operation's permission. These functions print nothing.
 */
#pragma once

#include "common/base/buf.h"
#include "common/format/objects/key.h"

struct client;
struct xml;

enum { BUCKET_SETTINGS = 12 };

struct shown_setting {
    const char *name;    /* The query parameter in S3, such as "cors". */
    const char *title;   /* The heading for people, such as "CORS rules". */
    bool denied;         /* The access key may not read it. */
    struct buf document; /* S3's XML or JSON document. It is empty if there is none. */
    struct buf text;     /* The setting for people, as lines that each end with a newline. */
};

struct shown_settings {
    struct shown_setting list[BUCKET_SETTINGS];
    struct buf why; /* The reason for a failure, as from client_why(). */
};

/* Copies the first component of a key or prefix, which begins with '/'. Returns false if the path
 * cannot be inside a bucket. */
[[nodiscard]] bool settings_bucket_of(const char *path, char bucket[KEY_BUCKET_MAX + 1]);
/* Returns whether a key has the form /BUCKET/NAME, which S3 can address. */
[[nodiscard]] bool settings_is_in_bucket(const struct key *key);

/* Reads all settings. It fails if the access key may read none of them. The caller must call
 * settings_free() even if this returns false. */
[[nodiscard]] bool settings_fetch(struct client *client, const char *bucket,
                                  struct shown_settings *settings);
void settings_free(struct shown_settings *settings);
/* Appends a line for each element below the root, indented by its depth. */
void settings_add_outline(struct buf *out, const struct xml *root);

enum bucket_versioning {
    BUCKET_ABSENT,  /* The path is in no bucket. */
    BUCKET_UNKNOWN, /* The request failed, or was denied. */
    BUCKET_UNVERSIONED,
    BUCKET_VERSIONED,
    BUCKET_SUSPENDED
};

/* Returns the versioning state of the bucket that contains a key or prefix. */
[[nodiscard]] enum bucket_versioning settings_versioning(struct client *client, const char *path);
