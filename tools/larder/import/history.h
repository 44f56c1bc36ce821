/* Decides whether a bucket gets its old versions and delete markers, and keeps it closed until it
 * has them. If it does not get them, this counts what stays behind at the source. */
#pragma once

#include "tools/larder/import/job.h"

struct import_page_entry;

/* Sets `has_versions` and `has_locks` for the job's bucket, and resets the counts. */
void history_begin(struct import_job *job);

/* These three return false after an error. */
/* Sets `is_closed`. It first closes larder's bucket if that `is_new`, and is to get a history. */
[[nodiscard]] bool history_close_bucket(struct import_job *job, bool is_new);
/* Sets `has_history`. Call it after the settings that precede the objects. */
[[nodiscard]] bool history_choose(struct import_job *job);
/* Opens larder's bucket, unless it is open, or another policy has opened it. */
bool history_open_bucket(struct import_job *job);

/* Counts an entry of a list of versions. Returns whether history_check_lock() must examine it. */
[[nodiscard]] bool history_count(struct import_job *job, const struct import_page_entry *entry);
void history_check_lock(struct import_job *job, const struct import_page_entry *entry);
/* Reports that the source's last request for a list of versions has failed. */
void history_fail(struct import_job *job);
/* Adds the bucket's counts to the list of what was not carried. */
void history_end(struct import_job *job);
