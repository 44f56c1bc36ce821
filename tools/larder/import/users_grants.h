/* Decides which policies and groups an imported user or group gets. */
#pragma once

#include "common/access/accounts/account_details.h"
#include "tools/larder/import/users_export.h"

/* The names belong to JSON documents. */
struct name_set {
    const char *names[POLICIES_ATTACHED_MAX];
    size_t count;
    bool has_overflowed; /* A name did not fit, and was left out. */
};

void name_set_add(struct name_set *set, const char *name);
/* Returns whether the set consists of `names`, which has no duplicates, in any order. */
[[nodiscard]] bool name_set_equals(const struct name_set *set, const char *const *names,
                                   size_t count);
/* Appends the names, separated by commas, or "none". */
void name_set_describe(struct buf *out, const struct name_set *set);

struct grants {
    struct name_set policies, groups;
};

/* `policies` and `groups` map the names of the imported entries to their names in the store. If
 * the result would be incomplete, these functions return an empty one, and append the reason to the
 * empty `why`. A user gets the policies of each group that it cannot join as its own. */
struct name_set grants_of_group(const struct users_export *file, const char *group,
                                const struct json *policies, struct buf *why);
struct grants grants_of_user(const struct users_export *file, const char *user,
                             const struct json *policies, const struct json *groups,
                             struct buf *why);

/* These read the master's description of an account, and add to a request about one. */
struct grants grants_read(const struct json *account);
void grants_put(struct buf *body, const struct grants *grants);
[[nodiscard]] bool grants_equal(const struct grants *a, const struct grants *b);
