/* Decides what the access key of a restore may do (common/access/accounts/restore_key.h), and who
 * may use a bucket that an import has closed (common/protocol/import_history.h). */
#pragma once

#include "master/buckets/action.h"

enum restoring_right {
    RESTORING_NEVER,
    RESTORING_AS_USUAL, /* The bucket's policy applies, as for any other access key. */
    RESTORING_ALWAYS
};

struct restoring_request {
    enum action action;
    bool is_closed;      /* This is also true for the request that creates a closed bucket. */
    bool with_upload;    /* The action is part of an upload, so it affects only the new object. */
    bool may_end_late;   /* The object could be stored after the bucket has opened. */
    bool lifts_hold;     /* The action turns a legal hold off. */
    bool keeps_versions; /* Versioning is enabled, so a deletion only adds a delete marker. */
};

[[nodiscard]] enum restoring_right restoring_right(const struct restoring_request *request);

struct importing_request {
    enum action action;
    bool is_backup; /* The sender is the access key of an offsite copy, or of its restore. */
    bool is_admin;
    bool is_marked; /* The request has IMPORT_HEADER. */
};

/* Returns whether a bucket that an import has closed refuses the request. The usual rules apply to
 * any other request. */
[[nodiscard]] bool importing_refuses(const struct importing_request *request);
/* Returns whether a new policy would open a bucket that an import has closed. `stored` is NULL if
 * the bucket has no policy. `wanted` is NULL to keep the policy, and "" to delete it. */
[[nodiscard]] bool importing_is_ended_by(const char *stored, const char *wanted);
