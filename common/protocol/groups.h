/* The messages about groups of users; see larder-api-details(7), 'Groups'. */
#pragma once

#include <stddef.h>

#include "common/protocol/wire.h"

/* With this parameter, a POST to ROUTE_ACCOUNTS has a struct group_change. */
#define GROUP_QUERY "group"

struct group_names {
    const char **names;
    size_t count;
};

struct group {
    const char *name;
    bool is_disabled; /* The members may do nothing at all. */
    struct group_names members, policies;
};

/* The member "groups" of the response to GET ROUTE_ACCOUNTS. The response to a change has the same
 * member, with only the changed group, or with no group after a removal. */
struct group_list {
    struct group *groups; /* They are sorted by name. */
    size_t count;
    struct wire_memory memory;
};

/* Adds the member to an open JSON object. */
void group_list_add(struct buf *out, struct group_list *list);
/* Reads `json`, which may be NULL, and must outlive the list. The caller frees
 * `list->memory` with wire_memory_free(). */
void group_list_read(struct group_list *list, const struct json *json);
struct group *group_list_find(const struct group_list *list, const char *name); /* Or NULL. */

enum group_action {
    GROUP_ADD,    /* Changes the group, and creates it if necessary. */
    GROUP_UPDATE, /* Changes a group that exists. */
    GROUP_REMOVE  /* Removes a group that has no members other than `remove_members`. */
};

/* A change applies completely or not at all. Whatever is zeroed stays as it is. It is no error to
 * add a name that the group has, or to take away an existing user or policy that it lacks. */
struct group_change {
    enum group_action action;
    const char *name;
    const char *status; /* "enabled", "disabled", or NULL or "". */
    struct group_names add_members, remove_members;
    bool has_policies; /* `policies` replaces the policies, before `attach` and `detach` apply. */
    struct group_names policies, attach, detach;
};

void group_change_write(struct buf *out, const struct group_change *change);
/* Returns NULL, or what is wrong with the body. The caller frees `memory` in both cases. */
[[nodiscard]] const char *group_change_parse(struct group_change *change, const struct buf *body,
                                             struct wire_memory *memory);
