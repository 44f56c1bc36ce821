/*
 * Tracks whether this master is storing large objects or parts, so that pending MD5s (late_md5.h)
 * can wait for them. All functions are thread-safe.
 */
#pragma once

enum { LARGE_UPLOAD_MIN = 1024 * 1024 };

void large_uploads_begin(void);
/* Call this once for each large_uploads_begin(), whether or not the upload has succeeded.
 * `was_deposited` means that a follower received the body. */
void large_uploads_end(bool was_deposited);

/* Returns true if a large upload is in progress, or has only just ended. */
[[nodiscard]] bool large_uploads_are_active(void);
