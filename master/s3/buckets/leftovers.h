/*
 * Removes leftovers, which are the settings of a bucket that has neither a marker nor a key. A
 * policy among them would open the next bucket of that name, and lifecycle rules would empty it.
 *
 * A bucket's marker and its settings have separate locks, so a request can store a setting after a
 * DeleteBucket has found none, and has therefore stored no deletion mark. Such a DeleteBucket ends
 * by removing all leftovers and advancing the settings' number, which stops such requests that are
 * in progress (guarded_change.h).
 *
 * If the master fails before that step, the deletion is incomplete. Clients then still see the
 * bucket, until a DeleteBucket or a CreateBucket removes the leftovers. Versioning, the object
 * lock, tags and ownership controls are exceptions, because CreateBucket stores them before the
 * marker. They do not keep a bucket visible, and only DeleteBucket removes them.
 */
#pragma once

#include <stdint.h>

#include "common/base/status.h"

struct s3;

/* Receives ST_NOT_FOUND if the bucket is missing and its settings were changed, ST_OK if there was
 * nothing to do, or the error from looking up the bucket. */
typedef void leftovers_done(struct s3 *s3, enum status st);

struct leftovers {
    struct s3 *s3;
    bool needs_number;  /* A missing bucket that has never had settings gets empty ones. */
    bool ends_deletion; /* All settings are removed, and a number other than 0 is advanced. */
    /* The remaining members are private. */
    uint64_t number; /* The number of the settings before the bucket was looked up. */
    unsigned attempts;
    bool only_advances; /* A deletion has found nothing to remove. */
    leftovers_done *done;
};

/* Removes the leftovers of the request's bucket. The request's state (s3_state()) must begin with a
 * struct leftovers. If the removal fails, the request is refused, and `done` is not called. */
void s3_remove_leftovers(struct s3 *s3, leftovers_done *done);
/* The last step of DeleteBucket. It replaces the request's state. */
void s3_end_without_leftovers(struct s3 *s3, leftovers_done *done);
