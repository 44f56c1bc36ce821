/* Copies a bucket's settings, and notes those that larder does not get. */
#pragma once

#include "tools/larder/import/record.h"

struct buf;
struct import;
struct import_job;
struct remote;

/* A setting that could refuse the import's own writes, or expire its objects, comes after the
 * objects. */
enum import_phase { BEFORE_OBJECTS, AFTER_OBJECTS };

/* Returns false after an error. A setting that larder does not support is no error. */
bool import_settings(struct import_job *job, enum import_phase phase);
/* With --replace-settings, replaces the imported policy of larder's bucket if it or MinIO's has a
 * Deny. Release 1.3.0 copied MinIO's policies as they were, so larder's Deny may lock out the
 * import itself. MinIO's Deny must be in force before the objects that it hides arrive. Returns
 * false after an error. */
bool import_replace_denying_policy(struct import_job *job);
/* Fills in job->rules. With --replace-settings, it first removes larder's imported lifecycle rules
 * if the source's will replace them after the objects. Returns false after an error. */
bool import_prepare_rules(struct import_job *job);
/* Checks that no expiry will destroy an object that the source would keep as an old version. Call
 * it after the settings that precede the objects. Returns false after an error. */
bool import_check_versioning(struct import_job *job);
/* With --replace-settings, removes larder's imported quota if the source's can replace it after the
 * objects. Returns whether it has done so. Any thread may call this. */
bool import_lift_quota(struct import_job *job);

/* Returns whether larder's document, `present`, may be a user's work, and the user has not asked to
 * undo that. `original` is the source's document before any translation. Each may be empty. */
bool import_keeps_change(const struct import *import, enum record_setting setting,
                         const struct buf *present, const struct buf *original);
/* If larder's bucket has objects of its own, takes out of `wanted` whatever could expose or delete
 * more of them than `present` does. With `reports`, that counts as an error. The mere translation
 * of a copy of the source's policy needs no such care. Returns false if the check has failed. */
bool import_spare_own_objects(struct import_job *job, enum record_setting place, struct buf *wanted,
                              const struct buf *present, bool reports);
/* Records that the import leaves larder with `present` while the source's setting is `wanted`. */
void import_remember(struct import *import, enum record_setting setting, const struct buf *wanted,
                     const struct buf *present);

/* Reads the bucket's policy into `out`, which stays empty if the bucket has none. Returns false for
 * a missing bucket, for a store that has no policies, and if the request fails. */
bool import_fetch_policy(struct import_job *job, struct remote *remote, struct buf *out);
/* Replaces a policy of MinIO with its translation. If `reports` is set, it also reports how that
 * differs from MinIO. Returns false after an error. */
bool import_translate_policy(struct import_job *job, struct buf *policy, bool reports);
