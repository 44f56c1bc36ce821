/*
 * The rules by which a bucket's settings are saved and restored. They do no I/O. `saved` and
 * `present` each describe one bucket as in saved_settings.h, and may be NULL.
 */
#pragma once

#include "common/base/buf.h"

struct json;

enum restore_phase { RESTORE_BEFORE_OBJECTS, RESTORE_AFTER_OBJECTS, RESTORE_LAST };

/* The settings in the order in which they are applied. The last row has no name. */
extern const struct restored_setting {
    const char *name, *title;
    enum restore_phase phase;
    bool protects; /* The bucket must stay closed if the store refuses the setting. */
    bool is_shown; /* A forged document could do harm, so the user must see it first. */
} restored_settings[];

/* Adds the document that the store has sent to an open JSON object, unless it sets nothing. */
void restore_put_setting(struct buf *out, const char *name, const char *document);
/* Parses the file of saved settings. Returns NULL unless all of it is understood. */
[[nodiscard]] struct json *restore_parse_settings(const char *text, size_t len);

/* Returns whether a store accepts these settings only if its disks are declared as encrypted. */
[[nodiscard]] bool restore_needs_encrypted_disks(const struct json *saved);
[[nodiscard]] bool restore_policy_denies(const char *policy);
[[nodiscard]] bool restore_policy_reads_tags(const char *policy);
[[nodiscard]] bool restore_depends_on_tags(const struct json *saved);
/* Appends a policy that allows no more than `policy` does, whichever tags an object has had. It
 * appends nothing if no statement is left. */
void restore_policy_without_tags(const char *policy, struct buf *out);

/* Appends an indented line for each Deny, and each switch of the public access block, that only
 * `saved` has. */
void restore_add_missing_protection(struct buf *out, const struct json *saved,
                                    const struct json *present);
