/* Says which names rclone can copy, and how it spells them. It does no I/O. */
#pragma once

#include "common/base/buf.h"

#define RCLONE_STAGING ".larder-follow-staging"
/* In a copy of a whole store, `larder offsite` keeps its files here. No bucket has such a name. */
#define RCLONE_RESERVED "@larder"
/* See follow_removed.h. */
#define RCLONE_REMOVED RCLONE_RESERVED "/removed/"

/* What rclone can do with a name, which is a path relative to a remote. */
enum rclone_name {
    RCLONE_NAME_VERBATIM,
    /* rclone spells the name differently, so in a list it could mean another object. Only a
     * comparison can copy it. */
    RCLONE_NAME_ENCODED,
    /* The name is not UTF-8, or has a component "", "." or "..", or a stray U+201B, or is that of
       the staging folder. */
    RCLONE_NAME_IMPOSSIBLE
};
[[nodiscard]] enum rclone_name rclone_classify(const char *name);
/* Appends the name as rclone lists it, which is without control characters. */
void rclone_spell(struct buf *out, const char *name);

/* Returns false if the name has a component "", "." or "..". */
[[nodiscard]] bool rclone_has_valid_components(const char *name);
/* Returns whether the name is that of the staging folder, or is inside it. */
[[nodiscard]] bool rclone_is_staging(const char *name);
/* Returns where the folder RCLONE_REMOVED begins in the name, or NULL if the name is in none. */
[[nodiscard]] const char *rclone_find_removed(const char *name);

/* Appends the path of a remote or a directory in a form to which a name can be appended. */
void rclone_add_folder(struct buf *out, const char *remote);
