/* Works out the policies and groups of an imported user or group; see users_grants.h. */
#include "tools/larder/import/users_grants.h"

#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"

static_assert((int)GROUPS_JOINED_MAX == (int)POLICIES_ATTACHED_MAX, "a name_set holds either");

static bool has(const struct name_set *set, const char *name)
{
    for (size_t i = 0; i < set->count; i++)
        if (!strcmp(set->names[i], name))
            return true;
    return false;
}

void name_set_add(struct name_set *set, const char *name)
{
    if (!name || has(set, name))
        return;
    if (set->count == POLICIES_ATTACHED_MAX)
        set->has_overflowed = true;
    else
        set->names[set->count++] = name;
}

bool name_set_equals(const struct name_set *set, const char *const *names, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (!has(set, names[i]))
            return false;
    return count == set->count;
}

void name_set_describe(struct buf *out, const struct name_set *set)
{
    buf_adds(out, set->count ? set->names[0] : "none");
    for (size_t i = 1; i < set->count; i++)
        buf_addf(out, ",%s", set->names[i]);
}

/* --- What the file grants --- */

/* Translates a comma-separated list of policies, which it splits in place. */
static struct name_set translate(struct buf *names, const struct json *policies, struct buf *why)
{
    struct name_set set = {};
    for (char *rest = names->data, *name; !why->len && (name = strsep(&rest, ","));) {
        name_set_add(&set, *name ? json_text(json_member(policies, name)) : NULL);
        if (*name && !json_member(policies, name))
            buf_addf(why, "its policy '%s' was not imported", name);
        else if (set.has_overflowed)
            buf_addf(why, "it has more than %d policies", POLICIES_ATTACHED_MAX);
    }

    return why->len ? (struct name_set){} : set;
}

struct name_set grants_of_group(const struct users_export *file, const char *group,
                                const struct json *policies, struct buf *why)
{
    SCOPED_BUF names = {};
    buf_adds(&names,
             string_member(json_member(file->parts[EXPORT_GROUP_POLICIES], group), "policy"));
    return translate(&names, policies, why);
}

struct joining {
    const struct users_export *file;
    const char *user;
    struct name_set groups;
};

static void join(void *arg, const char *group, const struct json *stored_name)
{
    struct joining *joining = arg;
    if (users_export_is_member(joining->file, joining->user, group))
        name_set_add(&joining->groups, json_text(stored_name));
}

struct grants grants_of_user(const struct users_export *file, const char *user,
                             const struct json *policies, const struct json *groups,
                             struct buf *why)
{
    SCOPED_BUF names = {};
    struct joining joining = {.file = file, .user = user};
    json_each(groups, join, &joining);

    /* A user who is in too many groups joins none, and gets all their policies as its own. */
    if (joining.groups.has_overflowed) {
        joining.groups.count = 0;
        groups = NULL;
    }

    const char *disabled = users_export_policies(file, user, groups, &names);
    if (disabled)
        buf_addf(why, "its group '%s' is disabled, so MinIO denies it everything", disabled);
    struct grants grants = {translate(&names, policies, why), joining.groups};
    return why->len ? (struct grants){} : grants;
}

/* --- What the store grants --- */

static struct name_set read_set(const struct json *list)
{
    struct name_set set = {};
    for (size_t i = 0; i < json_count(list); i++)
        name_set_add(&set, json_text(json_item(list, i)));
    return set;
}

struct grants grants_read(const struct json *account)
{
    return (struct grants){read_set(json_member(account, "policies")),
                           read_set(json_member(account, "groups"))};
}

static void put_set(struct buf *body, const char *member, const struct name_set *set)
{
    json_open_array(body, member);
    for (size_t i = 0; i < set->count; i++)
        json_put_text(body, NULL, set->names[i]);
    json_close_array(body);
}

void grants_put(struct buf *body, const struct grants *grants)
{
    put_set(body, "policies", &grants->policies);
    if (grants->groups.count) /* An older master would refuse even an empty list. */
        put_set(body, "groups", &grants->groups);
}

bool grants_equal(const struct grants *a, const struct grants *b)
{
    return name_set_equals(&a->policies, b->policies.names, b->policies.count) &&
           name_set_equals(&a->groups, b->groups.names, b->groups.count);
}
