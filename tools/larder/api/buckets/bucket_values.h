/* The everyday settings of a bucket as plain values, and the text in which people write them.
 * bucket_changes.h reads and stores them. These functions print nothing. */
#pragma once

#include <stdint.h>

#include "common/format/objects/properties.h"
#include "common/format/webhook_targets.h"

struct buf;

/* Changes are made in this order. The quota comes first, because it needs the most permissions.
 * Expiry comes after notifications, which report it, and after versioning, without which it
 * destroys objects. */
enum bucket_field {
    BUCKET_QUOTA,      /* "10G" */
    BUCKET_NOTIFY,     /* "thumbs", or several webhook targets with commas between them */
    BUCKET_ENCRYPT,    /* "on" */
    BUCKET_VERSIONING, /* "on" */
    BUCKET_RETENTION,  /* "30d", which means governance mode, "compliance 30d" or "compliance:7y" */
    BUCKET_EXPIRE,     /* "30" or "30d" */
    BUCKET_EXPIRE_OLD, /* The same, for noncurrent versions. */
    BUCKET_CORS,       /* "https://app.example", several with commas between them, or "*" */
    BUCKET_PUBLIC,     /* "on" */
    BUCKET_FIELDS
};

enum {
    BUCKET_ORIGINS_SIZE = 1024,
    BUCKET_TARGETS_SIZE = WEBHOOK_TARGETS_MAX * (WEBHOOK_NAME_MAX + 1)
};

/* A value of 0, false or "" means that the setting is off. */
struct bucket_values {
    bool has[BUCKET_FIELDS]; /* The fields that were read, or that are to be changed. */
    uint64_t quota;
    char targets[BUCKET_TARGETS_SIZE]; /* Separated by commas. */
    bool encrypts, versioning;
    enum retention_mode retention;
    unsigned retention_days, retention_years; /* At most one of the two is not 0. */
    unsigned expire_days, expire_old_days;
    char origins[BUCKET_ORIGINS_SIZE]; /* Separated by commas. */
    bool public_downloads;
};

/* Returns a field's name for messages, such as "default retention". */
const char *bucket_field_title(enum bucket_field field);

/* Sets a field and its `has` from what a user typed. "off" and "none" turn any field off, but ""
 * is invalid. On failure, appends a message such as "'x' is not a number of days…" to `why`. */
[[nodiscard]] bool bucket_values_parse(struct bucket_values *values, enum bucket_field field,
                                       const char *text, struct buf *why);
[[nodiscard]] bool bucket_values_is_on(const struct bucket_values *values, enum bucket_field field);
/* Appends a field's value in a form that bucket_values_parse() turns into the same value. */
void bucket_values_format(struct buf *out, const struct bucket_values *values,
                          enum bucket_field field);
/* Appends sentences that say what a field's value does to the bucket's data. They depend on
 * `values->versioning`. */
void bucket_values_explain(struct buf *out, const struct bucket_values *values,
                           enum bucket_field field);
