/* Counts the older versions and delete markers that stay behind at the source. */
#pragma once

#include "tools/larder/import/job.h"

struct import_page_entry;

/* Sets `has_versions` and `has_locks` for the job's bucket, and resets the counts. */
void history_begin(struct import_job *job);
/* Counts an entry of a list of versions. Returns whether history_check_lock() must examine it. */
[[nodiscard]] bool history_count(struct import_job *job, const struct import_page_entry *entry);
void history_check_lock(struct import_job *job, const struct import_page_entry *entry);
/* Reports that the source's last request for a list of versions has failed. */
void history_fail(struct import_job *job);
/* Adds the bucket's counts to the list of what was not carried. */
void history_end(struct import_job *job);
