/* Interprets a bucket's policy as far as it concerns everyone; see public_policy.h. */
#include "tools/larder/api/buckets/public_policy.h"

#include <fnmatch.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/base/json.h"
#include "common/base/json_writer.h"

#define OWN_ID       "LarderPublicDownloads"
#define RESOURCE_ARN "arn:aws:s3:::"

/* --- Reading --- */

/* Returns item `i` of the named member, or NULL. In a policy, a single item need not be in a
 * list. */
static const struct json *item_at(const struct json *object, const char *name, size_t i)
{
    const struct json *items = json_member(object, name);
    if (json_is_list(items))
        return json_item(items, i);
    return i == 0 ? items : NULL;
}

static const struct json *statement_at(const struct json *policy, size_t i)
{
    return item_at(policy, "Statement", i);
}

static size_t count_matches(const struct json *object, const char *name,
                            bool (*matches)(const char *text))
{
    size_t count = 0;
    for (size_t i = 0; json_text(item_at(object, name, i)); i++)
        count += matches(json_text(item_at(object, name, i)));
    return count;
}

static bool is_any(const char *)
{
    return true;
}

static bool is_star(const char *text)
{
    return !strcmp(text, "*");
}

/* Counts the matching principals in the member `name`, which may list them directly or by type. */
static size_t count_principals(const struct json *statement, const char *name,
                               bool (*matches)(const char *text))
{
    const struct json *principal = json_member(statement, name);
    return count_matches(statement, name, matches) + count_matches(principal, "AWS", matches) +
           count_matches(principal, "CanonicalUser", matches);
}

static bool has_effect(const struct json *statement, const char *effect)
{
    return !strcmp(string_member(statement, "Effect"), effect);
}

static bool allows_everyone(const struct json *statement)
{
    return has_effect(statement, "Allow") && count_principals(statement, "Principal", is_star);
}

struct conditions {
    size_t count, on_prefix; /* The number of all conditions, and of those on s3:prefix. */
    const char *comparison;  /* The operator whose keys are being counted. */
};

/* Counts one key of a condition. It skips the test for an anonymous principal, which `larder
 * import` adds, because every unsigned request passes that test. */
static void count_key(void *arg, const char *key, const struct json *values)
{
    struct conditions *conditions = arg;
    const char *value = json_text(json_is_list(values) ? json_item(values, 0) : values);
    bool tests_anonymous = !strcmp(conditions->comparison, "StringEquals") &&
                           !strcasecmp(key, "aws:PrincipalType") && value &&
                           !strcmp(value, "Anonymous");
    if (tests_anonymous)
        return;

    conditions->count++;
    conditions->on_prefix += !strcasecmp(key, "s3:prefix");
}

static void count_keys(void *arg, const char *comparison, const struct json *keys)
{
    struct conditions *conditions = arg;
    conditions->comparison = comparison;
    json_each(keys, count_key, arg);
}

static struct conditions conditions_of(const struct json *statement)
{
    struct conditions conditions = {};
    json_each(json_member(statement, "Condition"), count_keys, &conditions);
    return conditions;
}

static bool matches_download(const char *action)
{
    return !fnmatch(action, "s3:GetObject", FNM_CASEFOLD);
}

/* Returns whether a resource covers all objects of the bucket. The bucket's name is not compared,
 * because the master accepts only resources that match it. */
static bool is_every_object(const char *resource)
{
    const char *slash = strchr(resource, '/');
    return slash ? !strcmp(slash, "/*") : *resource && resource[strlen(resource) - 1] == '*';
}

static bool covers_all_downloads(const struct json *statement)
{
    bool has_action = json_member(statement, "NotAction")
                          ? !count_matches(statement, "NotAction", matches_download)
                          : count_matches(statement, "Action", matches_download) > 0;
    return has_action && count_matches(statement, "Resource", is_every_object) &&
           !conditions_of(statement).count;
}

/* Returns whether a statement lets everyone download every object, without conditions. */
static bool opens(const struct json *statement)
{
    return allows_everyone(statement) && covers_all_downloads(statement);
}

/* Returns whether a statement denies all downloads to unsigned requests. A NotPrincipal lists the
 * access keys that a Deny spares, so such a statement applies to unsigned requests too. */
static bool shuts(const struct json *statement)
{
    bool hits_everyone = json_member(statement, "NotPrincipal")
                             ? !count_principals(statement, "NotPrincipal", is_star)
                             : count_principals(statement, "Principal", is_star) > 0;
    return has_effect(statement, "Deny") && hits_everyone && covers_all_downloads(statement);
}

static bool has_statement(const struct json *policy, bool (*matches)(const struct json *statement))
{
    for (size_t i = 0; statement_at(policy, i); i++)
        if (matches(statement_at(policy, i)))
            return true;
    return false;
}

bool public_policy_read(const struct json *policy)
{
    return has_statement(policy, opens) && !has_statement(policy, shuts);
}

static bool denies(const struct json *statement)
{
    return has_effect(statement, "Deny");
}

bool public_policy_has_deny(const struct json *policy)
{
    return has_statement(policy, denies);
}

/* --- Closing --- */

/* Returns whether an action only downloads or lists. A wider pattern, such as "s3:*", does not
 * count, because it also stands for unrelated actions. */
static bool is_reading(const char *action)
{
    return !strncasecmp(action, "s3:GetObject", strlen("s3:GetObject")) ||
           !strcasecmp(action, "s3:ListBucket") || !strcasecmp(action, "s3:ListBucketVersions");
}

static bool is_reading_or_location(const char *action)
{
    return is_reading(action) || !strcasecmp(action, "s3:GetBucketLocation");
}

/* Returns whether turning public downloads off may change a statement. The statement must apply to
 * everyone, and may have conditions only on the prefix, which mc uses to limit the listing of a
 * public folder. */
static bool is_editable(const struct json *statement)
{
    struct conditions conditions = conditions_of(statement);
    return allows_everyone(statement) && conditions.count == conditions.on_prefix &&
           count_principals(statement, "Principal", is_star) ==
               count_principals(statement, "Principal", is_any);
}

/*
 * Returns whether an editable statement also allows actions that remain when public downloads are
 * turned off, such as uploads.
 */
static bool stays_public(const struct json *statement)
{
    return is_editable(statement) && count_matches(statement, "Action", is_reading_or_location) <
                                         count_matches(statement, "Action", is_any);
}

typedef bool action_test(const char *action);

/* Returns the test for the actions that turning public downloads off removes. GetBucketLocation
 * stays if another action stays public, because mc grants it with uploads too. */
static action_test *closed_actions(const struct json *policy)
{
    return has_statement(policy, stays_public) ? is_reading : is_reading_or_location;
}

/* Returns how many of the statement's actions are removed when public downloads are turned off. */
static size_t count_closed(const struct json *statement, action_test *is_closed)
{
    return is_editable(statement) ? count_matches(statement, "Action", is_closed) : 0;
}

bool public_policy_can_close(const struct json *policy)
{
    action_test *is_closed = closed_actions(policy);
    for (size_t i = 0; statement_at(policy, i); i++)
        if (count_closed(statement_at(policy, i), is_closed))
            return true;
    return false;
}

/* --- Writing --- */

static void put_value(struct buf *out, const char *name, const struct json *value)
{
    SCOPED_BUF text = {};
    json_add_value(&text, value);
    json_put_raw(out, name, buf_text(&text));
}

/* Copies each member except for the list that the caller rewrites. */
static void copy_member(void *arg, const char *name, const struct json *value)
{
    if (strcmp(name, "Statement") != 0 && strcmp(name, "Action") != 0)
        put_value(arg, name, value);
}

static void add_without(struct buf *out, const struct json *statement, action_test *is_closed)
{
    const char *action;
    json_open_object(out, NULL);
    json_each(statement, copy_member, out);

    json_open_array(out, "Action");
    for (size_t i = 0; (action = json_text(item_at(statement, "Action", i))); i++)
        if (!is_closed(action))
            json_put_text(out, NULL, action);
    json_close_array(out);
    json_close_object(out);
}

static bool has_own_id(const struct json *statement)
{
    return !strcmp(string_member(statement, "Sid"), OWN_ID);
}

static void add_own_statement(struct buf *out, const struct json *policy, const char *bucket)
{
    char resource[128];
    (void)snprintf(resource, sizeof resource, RESOURCE_ARN "%s/*", bucket);

    json_break(out);
    json_open_object(out, NULL);
    if (!has_statement(policy, has_own_id))
        json_put_text(out, "Sid", OWN_ID);
    json_put_text(out, "Effect", "Allow");
    json_put_text(out, "Principal", "*");
    json_put_text(out, "Action", "s3:GetObject");
    json_put_text(out, "Resource", resource);
    json_close_object(out);
}

void public_policy_write(struct buf *out, const struct json *policy, const char *bucket, bool on)
{
    action_test *is_closed = closed_actions(policy);
    const struct json *statement;
    size_t start = out->len;

    json_begin(out);
    if (!policy)
        json_put_text(out, "Version", "2012-10-17");
    json_each(policy, copy_member, out);

    json_open_array(out, "Statement");
    size_t opened = out->len;
    for (size_t i = 0; (statement = statement_at(policy, i)); i++) {
        size_t closed = on ? 0 : count_closed(statement, is_closed);
        if (closed && closed == count_matches(statement, "Action", is_any))
            continue;

        json_break(out);
        if (closed)
            add_without(out, statement, is_closed);
        else
            put_value(out, NULL, statement);
    }
    if (on && !has_statement(policy, opens))
        add_own_statement(out, policy, bucket);

    bool is_empty = out->len == opened;
    json_close_array(out);
    json_close_object(out);
    if (is_empty)
        buf_truncate(out, start);
}

/* --- Describing --- */

/* Appends the items of the member `not_name`, or of its counterpart without "Not". */
static void add_items(struct buf *out, const struct json *statement, const char *not_name)
{
    bool is_negated = json_member(statement, not_name) != NULL;
    const char *name = is_negated ? not_name : not_name + strlen("Not"), *text;
    buf_adds(out, is_negated ? "everything except " : "");
    for (size_t i = 0; (text = json_text(item_at(statement, name, i))); i++) {
        if (!strncmp(text, RESOURCE_ARN, strlen(RESOURCE_ARN)))
            text += strlen(RESOURCE_ARN);
        rule_text_add(out, i ? ", " : "", text);
    }
}

static void describe(struct buf *out, const struct json *statement, size_t position)
{
    rule_text_name(out, "The policy statement ", string_member(statement, "Sid"), position);
    buf_adds(out, denies(statement) ? " denies anonymous clients " : " allows everyone ");
    add_items(out, statement, "NotAction");
    buf_adds(out, " on ");
    add_items(out, statement, "NotResource");
    buf_adds(out, conditions_of(statement).count ? ", under conditions.\n" : ".\n");
}

/* Returns whether a statement affects public access in a way that "on" or "off" does not
 * express. */
static bool is_beside(const struct json *statement)
{
    bool only_opens = opens(statement) && count_matches(statement, "Action", is_reading) &&
                      !stays_public(statement);
    return shuts(statement) || (allows_everyone(statement) && !only_opens);
}

static bool is_in_the_way(const struct json *statement, bool on)
{
    return on ? shuts(statement) : allows_everyone(statement);
}

void public_policy_describe(struct buf *out, const struct json *policy,
                            enum rule_selection selection, bool on)
{
    action_test *is_closed = closed_actions(policy);
    const struct json *statement;
    for (size_t i = 0; (statement = statement_at(policy, i)); i++) {
        if ((selection == RULES_BESIDE && is_beside(statement)) ||
            (selection == RULES_IN_THE_WAY && is_in_the_way(statement, on)))
            describe(out, statement, i + 1);

        if (selection == RULES_REPLACED && !on && count_closed(statement, is_closed) &&
            !has_own_id(statement)) {
            rule_text_name(out, "This removes public reads from the policy statement ",
                           string_member(statement, "Sid"), i + 1);
            buf_adds(out, ".\n");
        }
    }
}
