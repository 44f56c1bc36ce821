/* Translates `mc admin accesskey ls` and `mc admin policy entities`. Both collect pairs of an owner
 * and a member, such as a user and one of its policies. They sort the pairs, and respond with one
 * list of members for each owner. */
#include <stdlib.h>
#include <string.h>

#include "common/access/web_session.h"
#include "common/base/alloc.h"
#include "common/base/json_writer.h"
#include "common/base/loop.h"
#include "common/format/network/query.h"
#include "master/s3/mc_admin/mc_call.h"
#include "master/s3/s3.h"

struct pair {
    char *owner, *member;
    uint64_t expires_ms;
    bool is_group; /* The member is a group. */
};

/* `pairs` holds an array of struct pair. `rest` has the new pair's other fields. */
static void add_pair(struct buf *pairs, const char *owner, const char *member, struct pair rest)
{
    const struct pair pair = {xstrdup(owner), xstrdup(member), rest.expires_ms, rest.is_group};
    buf_add(pairs, &pair, sizeof pair);
}

static int by_names(const void *left, const void *right)
{
    const struct pair *a = left, *b = right;
    int order = strcmp(a->owner, b->owner);
    return order ? order : strcmp(a->member, b->member);
}

typedef void owner_writer(struct mc_call *call, const struct pair *pairs, size_t count);

/* Calls `put` for the pairs of each owner, and frees them. */
static void put_owners(struct mc_call *call, struct buf *pairs, owner_writer *put)
{
    struct pair *all = (void *)pairs->data;
    size_t count = pairs->len / sizeof *all;
    if (count)
        qsort(all, count, sizeof *all, by_names);

    for (size_t first = 0, end = 1; end <= count; end++)
        if (end == count || strcmp(all[first].owner, all[end].owner) != 0) {
            put(call, all + first, end - first);
            first = end;
        }

    for (size_t i = 0; i < count; i++) {
        free(all[i].owner);
        free(all[i].member);
    }
    buf_free(pairs);
}

/* Returns whether any of the parameters with this name has the value. A policy also matches by its
 * alias. */
static bool asks_for(const struct mc_call *call, const char *name, const char *value)
{
    const struct http_head *head = call->s3->head;
    struct parameter parameter;
    char given[HTTP_URI_MAX], alias[POLICY_ALIAS_SIZE];
    bool is_policy = !strcmp(name, "policy");

    for (size_t at = 0; query_next(head->query, head->query_len, &at, &parameter);) {
        size_t len = (size_t)(parameter.value + parameter.value_len - parameter.name);
        long given_len = key_query(parameter.name, len, name, given, sizeof given);
        if (given_len >= 0 && given_len == (long)strlen(given) &&
            !strcmp(is_policy ? web_session_policy_name(given, alias) : given, value))
            return true;
    }
    return false;
}

/* --- Access keys --- */

/* Appends one user and its service accounts. A pair with an empty member stands for the user
 * itself, so that a user without service accounts is listed too. */
static void put_access_keys(struct mc_call *call, const struct pair *pairs, size_t count)
{
    struct buf *out = &call->out;
    size_t first = *pairs->member ? 0 : 1;
    json_open_object(out, pairs->owner);
    if (first < count) {
        json_open_array(out, "serviceAccounts");
        for (size_t i = first; i < count; i++) {
            json_open_object(out, NULL);
            json_put_text(out, "accessKey", pairs[i].member);
            mc_put_expiry(out, pairs[i].expires_ms);
            json_close_object(out);
        }
        json_close_array(out);
    }
    json_close_object(out);
}

/*
 * Returns true if the listing includes the user: one that ?users names, any user with ?all, and
 * otherwise only the sender.
 */
static bool lists_user(const struct mc_call *call, const char *user)
{
    if (s3_has_parameter(call->s3, "users"))
        return asks_for(call, "users", user);
    return s3_has_parameter(call->s3, "all") ||
           !strcmp(user, account_name(call->s3->signer.account));
}

enum s3_error mc_list_access_keys(struct mc_call *call)
{
    struct buf pairs = {};
    bool with_users = !asks_for(call, "listType", "svcacc-only");
    bool with_services = !asks_for(call, "listType", "users-only");

    for (const struct account_entry *entry = call->table.first; entry; entry = entry->next) {
        enum mc_kind kind = mc_find_key(call, entry->name);
        const char *user = kind == MC_SERVICE ? call->found.details[DETAIL_PARENT] : entry->name;
        bool is_wanted_kind = kind == MC_SERVICE ? with_services : with_users;
        if (kind != MC_MISSING && is_wanted_kind && lists_user(call, user))
            add_pair(&pairs, user, kind == MC_SERVICE ? entry->name : "",
                     (struct pair){.expires_ms = call->found.expires_ms});
    }

    json_begin(&call->out);
    put_owners(call, &pairs, put_access_keys);
    json_close_object(&call->out);
    return S3_OK;
}

/* --- Policies, and their users and groups --- */

/* Appends a list of either the members that are groups, or the other members. */
static void put_members(struct buf *out, const char *title, bool of_groups,
                        const struct pair *pairs, size_t count)
{
    json_open_array(out, title);
    for (size_t i = 0; i < count; i++)
        if (pairs[i].is_group == of_groups)
            json_put_text(out, NULL, pairs[i].member);
    json_close_array(out);
}

static void put_mappings(struct mc_call *call, const char *title, struct buf *pairs,
                         owner_writer *put)
{
    json_open_array(&call->out, title);
    put_owners(call, pairs, put);
    json_close_array(&call->out);
}

static void add_policies(struct buf *pairs, const struct group *group)
{
    for (size_t i = 0; i < group->policies.count; i++)
        add_pair(pairs, group->name, group->policies.names[i], (struct pair){});
}

static void put_group(struct mc_call *call, const struct pair *pairs, size_t count)
{
    json_open_object(&call->out, NULL);
    json_put_text(&call->out, "group", pairs->owner);
    put_members(&call->out, "policies", false, pairs, count);
    json_close_object(&call->out);
}

static void put_user(struct mc_call *call, const struct pair *pairs, size_t count)
{
    struct buf groups = {};
    for (size_t i = 0; i < count; i++)
        if (pairs[i].is_group)
            add_policies(&groups, group_list_find(&call->groups, pairs[i].member));

    json_open_object(&call->out, NULL);
    json_put_text(&call->out, "user", pairs->owner);
    put_members(&call->out, "policies", false, pairs, count);
    if (groups.len)
        put_mappings(call, "memberOfMappings", &groups, put_group);
    json_close_object(&call->out);
}

static void put_policy(struct mc_call *call, const struct pair *pairs, size_t count)
{
    json_open_object(&call->out, NULL);
    json_put_text(&call->out, "policy", pairs->owner);
    put_members(&call->out, "users", false, pairs, count);
    if (call->groups.count)
        put_members(&call->out, "groups", true, pairs, count);
    json_close_object(&call->out);
}

/* A request without parameters asks for every policy. */
static bool lists_policy(const struct mc_call *call, const char *policy)
{
    return !call->s3->head->query_len || asks_for(call, "policy", policy);
}

/* The pairs of the response, by the kind of their owner. */
struct entities {
    struct buf users, groups, policies;
};

static void collect_user(struct mc_call *call, const char *user, struct entities *entities)
{
    for (char *rest = call->found.details[DETAIL_POLICIES]; rest;) {
        const char *name = strsep(&rest, ",");
        if (*name && asks_for(call, "user", user))
            add_pair(&entities->users, user, name, (struct pair){});
        if (*name && lists_policy(call, name))
            add_pair(&entities->policies, name, user, (struct pair){});
    }
}

static void collect_group(const struct mc_call *call, const struct group *group,
                          struct entities *entities)
{
    const struct pair as_group = {.is_group = true};
    if (asks_for(call, "group", group->name))
        add_policies(&entities->groups, group);
    for (size_t i = 0; i < group->policies.count; i++)
        if (lists_policy(call, group->policies.names[i]))
            add_pair(&entities->policies, group->policies.names[i], group->name, as_group);
    for (size_t i = 0; group->policies.count && i < group->members.count; i++)
        if (asks_for(call, "user", group->members.names[i]))
            add_pair(&entities->users, group->members.names[i], group->name, as_group);
}

enum s3_error mc_list_entities(struct mc_call *call)
{
    const struct group_list *list = mc_read_groups(call);
    struct entities entities = {};
    char now[ISO_TIME_TEXT];

    for (const struct account_entry *entry = call->table.first; entry; entry = entry->next)
        if (mc_find_key(call, entry->name) == MC_USER)
            collect_user(call, entry->name, &entities);
    for (size_t i = 0; i < list->count; i++)
        collect_group(call, &list->groups[i], &entities);

    json_begin(&call->out);
    json_put_text(&call->out, "timestamp", iso_time_text(loop_wall_ms(), now));
    put_mappings(call, "userMappings", &entities.users, put_user);
    put_mappings(call, "groupMappings", &entities.groups, put_group);
    put_mappings(call, "policyMappings", &entities.policies, put_policy);
    json_close_object(&call->out);
    return S3_OK;
}
