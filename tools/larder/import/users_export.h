/* Reads the ZIP file of `mc admin cluster iam export`. */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct buf;
struct json;

enum { EXPORT_SIZE_MAX = 4 * 1024 * 1024 }; /* Of the archive, and of each file in it. */

/* Each part is a JSON object that maps names to objects. */
enum export_part {
    EXPORT_POLICIES,
    EXPORT_USERS,
    EXPORT_GROUPS,
    EXPORT_SERVICE_ACCOUNTS,
    EXPORT_USER_POLICIES,
    EXPORT_GROUP_POLICIES,
    EXPORT_EXTERNAL_POLICIES, /* The policies that are attached to LDAP users. */
    EXPORT_PARTS
};

struct users_export {
    struct json *parts[EXPORT_PARTS];
};

/* These fill a zeroed struct, which the caller frees in any case. On failure, they append the
 * reason to `why`, without quoting the file, which has secret keys. */
[[nodiscard]] bool users_export_read(struct users_export *file, const char *path, struct buf *why);
[[nodiscard]] bool users_export_parse(struct users_export *file, const void *bytes, size_t len,
                                      struct buf *why);
void users_export_free(struct users_export *file);

[[nodiscard]] bool users_export_is_member(const struct users_export *file, const char *user,
                                          const char *group);
/* Appends the policies of a user and of its groups, separated by commas. Names may be empty or
 * repeated. Returns NULL, or the name of a disabled group that the user belongs to. It ignores the
 * groups that the JSON object `ignored` names, which may be NULL. */
[[nodiscard]] const char *users_export_policies(const struct users_export *file, const char *user,
                                                const struct json *ignored, struct buf *names);

struct exported_service_account {
    const struct json *policy; /* NULL if it has all rights of its parent. */
    uint64_t expires_ms;       /* 0 if it never expires. */
};

/* Interprets an entry of EXPORT_SERVICE_ACCOUNTS. Returns NULL, or why it cannot be imported. */
[[nodiscard]] const char *users_export_service_account(const struct json *entry,
                                                       struct exported_service_account *account);
