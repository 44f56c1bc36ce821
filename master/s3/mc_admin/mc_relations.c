/* Translates `mc admin accesskey ls` and `mc admin policy entities`. Both collect pairs of an owner
 * and a member, such as a user and one of its policies. They sort the pairs, and respond with one
 * list of members for each owner. */
#include <stdlib.h>
#include <string.h>

#include "common/base/json_writer.h"
#include "common/base/loop.h"
#include "common/format/network/query.h"
#include "master/s3/mc_admin/mc_call.h"
#include "master/s3/s3.h"

struct pair {
    char *owner, *member;
    uint64_t expires_ms;
};

/* `pairs` holds an array of struct pair. */
static void add_pair(struct buf *pairs, const char *owner, const char *member, uint64_t expires_ms)
{
    buf_add(pairs, &(struct pair){0}, sizeof(struct pair));
    if (!buf_ok(pairs))
        return;
    struct pair *pair = (void *)(pairs->data + pairs->len - sizeof *pair);
    *pair = (struct pair){strdup(owner), strdup(member), expires_ms};
    pairs->failed = !pair->owner || !pair->member;
}

static int by_names(const void *left, const void *right)
{
    const struct pair *a = left, *b = right;
    int order = strcmp(a->owner, b->owner);
    return order ? order : strcmp(a->member, b->member);
}

typedef void group_writer(struct buf *out, const struct pair *group, size_t count);

/* Calls `put` for the pairs of each owner, and frees them. */
static void put_groups(struct buf *out, struct buf *pairs, group_writer *put)
{
    struct pair *all = (void *)pairs->data;
    size_t count = pairs->len / sizeof *all;
    if (count && buf_ok(pairs))
        qsort(all, count, sizeof *all, by_names);
    for (size_t first = 0, end = 1; buf_ok(pairs) && end <= count; end++)
        if (end == count || strcmp(all[first].owner, all[end].owner) != 0) {
            put(out, all + first, end - first);
            first = end;
        }
    for (size_t i = 0; i < count; i++) {
        free(all[i].owner);
        free(all[i].member);
    }
    out->failed |= !buf_ok(pairs);
    buf_free(pairs);
}

/* Returns whether any of the parameters with this name has the value. */
static bool asks_for(const struct mc_call *call, const char *name, const char *value)
{
    const struct http_head *head = call->s3->head;
    struct parameter parameter;
    char given[HTTP_URI_MAX];
    for (size_t at = 0; query_next(head->query, head->query_len, &at, &parameter);) {
        size_t len = (size_t)(parameter.value + parameter.value_len - parameter.name);
        if (key_query(parameter.name, len, name, given, sizeof given) == (long)strlen(value) &&
            !strcmp(given, value))
            return true;
    }
    return false;
}

/* --- Access keys --- */

/* Appends one user and its service accounts. A pair with an empty member stands for the user
 * itself, so that a user without service accounts is listed too. */
static void put_access_keys(struct buf *out, const struct pair *group, size_t count)
{
    size_t first = *group->member ? 0 : 1;
    json_open_object(out, group->owner);
    if (first < count) {
        json_open_array(out, "serviceAccounts");
        for (size_t i = first; i < count; i++) {
            json_open_object(out, NULL);
            json_put_text(out, "accessKey", group[i].member);
            mc_put_expiry(out, group[i].expires_ms);
            json_close_object(out);
        }
        json_close_array(out);
    }
    json_close_object(out);
}

static bool lists_user(const struct mc_call *call, const char *user)
{
    if (s3_has_parameter(call->s3, "users"))
        return asks_for(call, "users", user);
    return s3_has_parameter(call->s3, "all") ||
           !strcmp(user, account_name(call->s3->signer.account));
}

enum s3_error mc_list_access_keys(struct mc_call *call)
{
    struct buf pairs = BUF_INIT;
    bool with_users = !asks_for(call, "listType", "svcacc-only");
    bool with_services = !asks_for(call, "listType", "users-only");
    for (const struct account_entry *entry = call->table.first; entry; entry = entry->next) {
        enum mc_kind kind = mc_find_key(call, entry->name);
        const char *user = kind == MC_SERVICE ? call->found.details[DETAIL_PARENT] : entry->name;
        if (kind != MC_MISSING && (kind == MC_SERVICE ? with_services : with_users) &&
            lists_user(call, user))
            add_pair(&pairs, user, kind == MC_SERVICE ? entry->name : "", call->found.expires_ms);
    }
    json_begin(&call->out);
    put_groups(&call->out, &pairs, put_access_keys);
    json_close_object(&call->out);
    return S3_OK;
}

/* --- Policies and their users --- */

static void put_mapping(struct buf *out, const char *owner, const char *members,
                        const struct pair *group, size_t count)
{
    json_open_object(out, NULL);
    json_put_text(out, owner, group->owner);
    json_open_array(out, members);
    for (size_t i = 0; i < count; i++)
        json_put_text(out, NULL, group[i].member);
    json_close_array(out);
    json_close_object(out);
}

static void put_user(struct buf *out, const struct pair *group, size_t count)
{
    put_mapping(out, "user", "policies", group, count);
}

static void put_policy(struct buf *out, const struct pair *group, size_t count)
{
    put_mapping(out, "policy", "users", group, count);
}

/* A request without parameters asks for every policy. */
enum s3_error mc_list_entities(struct mc_call *call)
{
    struct buf users = BUF_INIT, policies = BUF_INIT;
    char now[ISO_TIME_TEXT];
    for (const struct account_entry *entry = call->table.first; entry; entry = entry->next) {
        if (mc_find_key(call, entry->name) != MC_USER)
            continue;
        for (char *rest = call->found.details[DETAIL_POLICIES], *name;
             (name = strsep(&rest, ","));) {
            if (*name && asks_for(call, "user", entry->name))
                add_pair(&users, entry->name, name, 0);
            if (*name && (!call->s3->head->query_len || asks_for(call, "policy", name)))
                add_pair(&policies, name, entry->name, 0);
        }
    }
    json_begin(&call->out);
    json_put_text(&call->out, "timestamp", iso_time_text(loop_wall_ms(), now));
    json_open_array(&call->out, "userMappings");
    put_groups(&call->out, &users, put_user);
    json_close_array(&call->out);
    json_open_array(&call->out, "policyMappings");
    put_groups(&call->out, &policies, put_policy);
    json_close_array(&call->out);
    json_close_object(&call->out);
    return S3_OK;
}
