/* Carries out the plan for one key, and counts the results. */
#pragma once

#include "tools/larder/offsite/restore/task_batch.h"
#include "tools/larder/offsite/restore/uploader.h"

/* Returns false if the restore cannot continue. After a failure that a later restore may overcome,
 * it sets the bucket's `has_failed`. */
[[nodiscard]] bool key_upload(struct source *source, struct uploader *uploader,
                              const struct key_task *task);
