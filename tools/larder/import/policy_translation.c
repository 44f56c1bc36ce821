/*
 * MinIO gives a bucket policy another meaning than AWS does:
 *
 * 1. It asks the policy only about unsigned requests.
 * 2. It checks most requests for a version as if they were for the object.
 * 3. It lacks some actions, such as those for ACLs, so its wildcards do not grant them.
 * 4. It treats some condition keys differently if a request lacks them.
 * 5. It does not tell the tags of a request from those of the existing object.
 *
 * If a statement cannot be translated exactly, an Allow is left out, and a Deny is widened.
 */
#include "tools/larder/import/policy_translation.h"

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "tools/larder/import/digest.h"
#include "tools/larder/import/minio_policy.h"

#define COPY_SOURCE "s3:x-amz-copy-source"

enum { CONDITIONS_MAX = 33 };

/* The following lists of patterns end with NULL. `other_keys` has the condition keys for which
 * MinIO has no default value. */
static const char *const other_keys[] = {"aws:SourceIp",
                                         "aws:SecureTransport",
                                         "aws:principaltype",
                                         "aws:CurrentTime",
                                         "aws:EpochTime",
                                         "s3:prefix",
                                         "s3:delimiter",
                                         "s3:max-keys",
                                         "s3:signatureAge",
                                         COPY_SOURCE,
                                         "s3:x-amz-metadata-directive",
                                         "s3:x-amz-server-side-encryption",
                                         "s3:x-amz-server-side-encryption-customer-algorithm",
                                         "s3:x-amz-storage-class",
                                         "s3:x-amz-content-sha256",
                                         "s3:RequestObjectTag/?*",
                                         "s3:ExistingObjectTag/?*",
                                         NULL};
static const char *const downloads[] = {"s3:GetObject", "s3:GetObjectVersion", NULL};
/* For these actions, MinIO tests the stored tags. For the others, it tests the request's tags. */
static const char *const actions_with_stored_tags[] = {
    "s3:GetObject", "s3:GetObjectVersion", "s3:GetObject*Tagging", "s3:DeleteObject*Tagging", NULL};
/* These keys describe the sender, who is always anonymous on MinIO. */
static const char *const sender_keys[] = {"aws:user*", "aws:principaltype", "s3:signature*",
                                          "s3:authType", NULL};
static const char *const operators[] = {"String*", "Numeric*", "Date*", "*IpAddress",
                                        "Bool",    "Null",     NULL};
/* An unsigned request has no value for these variables, so MinIO takes them for plain text. */
static const char *const unset_variables[] = {"${aws:username}*", "${aws:userid}*", "${jwt:*",
                                              "${ldap:*", NULL};

struct condition {
    char comparison[48];
    const char *key;           /* For a tag, this is only the part that starts with TAG_KEY. */
    const struct json *values; /* If this is NULL, `value` is the only one. */
    const char *value;
};

struct statement {
    const struct json *json;
    bool deny;
    bool is_void; /* It has no effect on MinIO, or has been left out. */
    /* The first four say what the conditions test. `has_odd_resource` is set if the resources
     * cannot be translated. */
    bool tests_address, tests_sender, tests_tags, tests_copy_source, has_odd_resource;
    uint64_t actions;       /* One bit for each of the translated statement's actions. */
    const char *unknown;    /* Something that cannot be translated, or NULL. */
    const char *comparison; /* The operator whose keys are being read. */
    size_t count;
    struct condition conditions[CONDITIONS_MAX];
};

/* --- Reading --- */

/* Returns a bit for each of minio_actions that matches one of the patterns. */
static uint64_t set_of(const char *const *patterns)
{
    uint64_t set = 0;
    for (size_t i = 0; i < minio_action_count; i++)
        set |= (uint64_t)matches_one_of(patterns, minio_actions[i].name) << i;
    return set;
}

static bool is_tag(const char *key)
{
    return !strncmp(key, TAG_KEY, strlen(TAG_KEY));
}

/* Returns whether an item has a variable that is not among `unset_variables`. */
static bool has_odd_variable(const struct json *items)
{
    for (size_t i = 0; policy_item(items, i); i++)
        for (const char *at = json_text(policy_item(items, i)); at && (at = strstr(at, "${")); at++)
            if (!matches_one_of(unset_variables, at))
                return true;
    return false;
}

/*
 * Sets the actions of the translated statement. `own` says that the statement covers an action, and
 * `also` that it covers the action that MinIO checks for such a request. A Deny needs either, and
 * an Allow needs both. The exception is an Allow of s3:ListBucketVersions, because MinIO lists
 * versions with either that action or s3:ListBucket.
 *
 * An Allow gains no action for versions that it did not name, because `mc anonymous set none` would
 * leave that action behind.
 */
static void read_actions(struct statement *statement)
{
    for (size_t i = 0; i < minio_action_count; i++) {
        bool own = minio_covers(statement->json, minio_actions[i].name);
        bool also =
            minio_actions[i].also ? minio_covers(statement->json, minio_actions[i].also) : own;
        bool is_enough = !strcmp(minio_actions[i].name, "s3:ListBucketVersions");
        if (statement->deny ? own || also : own && (also || is_enough))
            statement->actions |= (uint64_t)1 << i;
    }
}

/*
 * Adds a condition. A statement can have each pair of operator and key only once, so a second one
 * makes it untranslatable, unless this file has generated both.
 */
static void add_condition(struct statement *statement, struct condition condition)
{
    for (const struct condition *at = statement->conditions;
         at < statement->conditions + statement->count; at++)
        if (!strcmp(at->comparison, condition.comparison) && !strcmp(at->key, condition.key)) {
            if (at->values || condition.values)
                statement->unknown = condition.key;
            return;
        }

    /* The last two places are kept for aws:PrincipalType and COPY_SOURCE. */
    if (statement->count < CONDITIONS_MAX - 2)
        statement->conditions[statement->count++] = condition;
    else
        statement->unknown = condition.key;
}

/* Translates the condition on one key. A qualifier such as "ForAnyValue:" is dropped, because each
 * key has at most one value. */
static void read_condition(void *arg, const char *key, const struct json *values)
{
    struct statement *statement = arg;
    const char *colon = strchr(statement->comparison, ':');
    const char *name = colon ? colon + 1 : statement->comparison;
    bool has_default = minio_has_default(key);

    statement->tests_address |= !strcmp(key, "aws:SourceIp");
    statement->tests_copy_source |= !strcmp(key, COPY_SOURCE);
    statement->tests_sender |= matches_one_of(sender_keys, key);

    if (!matches_one_of(operators, name)) {
        statement->unknown = name;
    } else if ((!has_default && !matches_one_of(other_keys, key)) || has_odd_variable(values)) {
        statement->unknown = key;
    } else if (has_default && !strcmp(name, "Null")) {
        /* On MinIO, such a key is never null. The test is either always or never true. */
        statement->is_void |= policy_is_true(values);
    } else {
        const char *tag = strstr(key, TAG_KEY);
        struct condition condition = {.key = tag ? tag : key, .values = values};
        bool on_minio = minio_holds_without_key(statement->comparison, key, values);

        /* If MinIO passes a request that lacks the key and AWS does not, add "IfExists". */
        bool on_aws = strstr(name, "Not") || strstr(name, "IfExists");
        (void)snprintf(condition.comparison, sizeof condition.comparison, "%s%s", name,
                       on_minio && !on_aws ? "IfExists" : "");
        add_condition(statement, condition);
        statement->tests_tags |= tag != NULL;
        /* If MinIO fails a request that lacks the key and AWS does not, require the key. */
        if (on_aws && !on_minio && strncmp(name, "Date", strlen("Date")) != 0)
            add_condition(statement, (struct condition){"Null", condition.key, NULL, "false"});
    }
}

static void read_conditions(void *arg, const char *comparison, const struct json *keys)
{
    struct statement *statement = arg;
    statement->comparison = comparison;
    json_each(keys, read_condition, statement);
}

static void note(struct policy_translation *out, size_t index, const char *what, const char *name)
{
    buf_addf(&out->differences, "statement %zu %s%s\n", index + 1, what, name);
}

static void read_statement(struct statement *statement, size_t index,
                           struct policy_translation *out)
{
    const struct json *json = statement->json;
    statement->deny = strcmp(string_member(json, "Effect"), "Allow") != 0;
    if (!minio_is_for_everyone(json)) {
        note(out, index, "was left out, because MinIO ignores a statement for named users", "");
        statement->is_void = true;
        return;
    }

    read_actions(statement);
    statement->is_void = !statement->actions;
    json_each(json_member(json, "Condition"), read_conditions, statement);

    /* A statement needs exactly one of Resource and NotResource. */
    statement->has_odd_resource =
        has_odd_variable(json_member(json, "Resource")) ||
        has_odd_variable(json_member(json, "NotResource")) ||
        !policy_text(json, "Resource", 0) == !policy_text(json, "NotResource", 0);
    if (statement->has_odd_resource)
        statement->unknown = "resources";
    else if (statement->tests_copy_source && statement->tests_tags && !statement->deny &&
             statement->actions & set_of(downloads))
        statement->unknown = COPY_SOURCE; /* put_split_statement() needs this key. */

    if (statement->unknown && !statement->is_void)
        note(out, index,
             statement->deny ? "denies more than on MinIO, because larder cannot evaluate its "
                             : "was left out, because larder cannot evaluate its ",
             statement->unknown);
    statement->is_void |= statement->unknown && !statement->deny;
}

/* Returns whether `deny` is a Deny that may apply to a request which `allow` grants. */
static bool limits(const struct statement *deny, const struct statement *allow)
{
    const char *denied, *allowed;
    if (!deny->deny || deny->is_void || !(deny->actions & allow->actions))
        return false;

    for (size_t i = 0; (denied = policy_text(deny->json, "Resource", i)); i++)
        for (size_t j = 0; (allowed = policy_text(allow->json, "Resource", j)); j++)
            if (patterns_may_overlap(denied, allowed))
                return true;

    return deny->has_odd_resource || !policy_text(deny->json, "Resource", 0) ||
           !policy_text(allow->json, "Resource", 0);
}

/* --- Writing --- */

/* Writes a list, and escapes its variables. */
static void put_values(struct buf *out, const char *name, const struct json *values)
{
    json_open_array(out, name);
    for (size_t i = 0; policy_item(values, i); i++) {
        SCOPED_BUF value = {};
        const char *text = json_text(policy_item(values, i));
        for (const char *at = text; at && *at; at++)
            if (at[0] == '$' && at[1] == '{')
                buf_adds(&value, "${$}");
            else
                buf_addc(&value, *at);

        if (text) {
            json_put_text(out, NULL, buf_text(&value));
        } else {
            json_add_value(&value, policy_item(values, i));
            json_put_raw(out, NULL, buf_text(&value));
        }
    }
    json_close_array(out);
}

static int compare_operators(const void *first, const void *second)
{
    const struct condition *a = first, *b = second;
    return strcmp(a->comparison, b->comparison);
}

static void put_conditions(struct buf *out, struct statement *statement, const char *tag_prefix)
{
    /* Sort the conditions, because those with the same operator share one JSON object. */
    struct condition *all = statement->conditions, *end = all + statement->count;
    qsort(all, statement->count, sizeof *all, compare_operators);

    json_open_object(out, "Condition");
    for (const struct condition *at = all; at < end; at++) {
        if (at == all || compare_operators(at - 1, at))
            json_open_object(out, at->comparison);

        SCOPED_BUF key = {};
        buf_addf(&key, "%s%s", is_tag(at->key) ? tag_prefix : "", at->key);
        if (at->values)
            put_values(out, buf_text(&key), at->values);
        else
            json_put_text(out, buf_text(&key), at->value);

        if (at + 1 == end || compare_operators(at, at + 1))
            json_close_object(out);
    }
    json_close_object(out);
}

/* Writes a statement, unless it has no actions. `tag_prefix` completes its condition keys for
 * tags. */
static void put_statement(struct buf *out, struct statement *statement, const char *tag_prefix)
{
    const struct json *json = statement->json;
    const char *resource = policy_text(json, "Resource", 0) ? "Resource" : "NotResource";
    bool denies_all = statement->deny && statement->actions == set_of((const char *[]){"*", NULL});
    if (!statement->actions)
        return;

    json_open_object(out, NULL);
    if (*string_member(json, "Sid"))
        json_put_text(out, "Sid", string_member(json, "Sid"));
    json_put_text(out, "Effect", statement->deny ? "Deny" : "Allow");
    json_put_raw(out, "Principal", "{\"AWS\":[\"*\"]}");

    json_open_array(out, "Action");
    if (denies_all)
        json_put_text(out, NULL, "s3:*");
    for (size_t i = 0; !denies_all && i < minio_action_count; i++)
        if (statement->actions >> i & 1)
            json_put_text(out, NULL, minio_actions[i].name);
    json_close_array(out);

    if (statement->has_odd_resource)
        json_put_text(out, "Resource", "*");
    else
        put_values(out, resource, json_member(json, resource));
    if (statement->count)
        put_conditions(out, statement, tag_prefix);
    json_close_object(out);
}

/* Makes a Deny apply to the source of every copy, whatever its tags are. */
static void put_denial_of_copies(struct buf *out, struct statement deny)
{
    size_t kept = 0;
    for (const struct condition *at = deny.conditions; at < deny.conditions + deny.count; at++)
        if (!is_tag(at->key) && strcmp(at->key, COPY_SOURCE) != 0)
            deny.conditions[kept++] = *at;
    deny.conditions[kept] = (struct condition){"Null", COPY_SOURCE, NULL, "false"};
    deny.count = kept + 1;
    deny.actions &= set_of(downloads);
    put_statement(out, &deny, "");
}

/* A statement that tests tags becomes one for the stored tags and one for the request's tags.
 * MinIO does not see the stored tags of a copy's source, so those tags never allow a copy. */
static void put_split_statement(struct buf *out, struct statement statement)
{
    uint64_t all = statement.actions;
    uint64_t stored = statement.tests_tags ? set_of(actions_with_stored_tags) : 0;

    struct statement reading = statement;
    reading.actions = all & stored;
    if (reading.actions & set_of(downloads) && !reading.deny)
        reading.conditions[reading.count++] = (struct condition){"Null", COPY_SOURCE, NULL, "true"};
    put_statement(out, &reading, "s3:Existing");
    if (reading.deny && reading.actions)
        put_denial_of_copies(out, reading);

    statement.actions = all & ~stored;
    put_statement(out, &statement, "s3:Request");
}

/* A Deny applies only to unsigned requests. So does an Allow that tests the sender, because
 * otherwise any access key of larder could gain a permission by signing a request. Other Allows get
 * no condition, so that `mc anonymous set none` can remove them. policy_evaluate() in the master
 * keeps access keys from using those Allows to get around a Deny. */
static void put_statements(struct statement *all, size_t count, bool trusts_source_ip,
                           struct policy_translation *out)
{
    for (struct statement *at = all; at < all + count; at++) {
        bool needs_address = at->tests_address;
        if (at->is_void)
            continue;

        /* An Allow also depends on the client's address if a Deny that limits it does. */
        for (const struct statement *deny = all; deny < all + count; deny++)
            needs_address |= deny->tests_address && limits(deny, at);
        if (!at->deny && needs_address && !trusts_source_ip) {
            note(out, (size_t)(at - all), "was withheld, because it depends on ", "aws:SourceIp");
            out->withholds = true;
            continue;
        }

        if (at->deny || at->tests_sender)
            at->conditions[at->count++] =
                (struct condition){"StringEquals", "aws:PrincipalType", NULL, "Anonymous"};
        put_split_statement(&out->policy, *at);
    }
}

static bool has_statement(const struct json *policy, const struct json *statement)
{
    uint64_t digest = import_digest_json(statement);
    const struct json *other;
    for (size_t i = 0; (other = policy_item(json_member(policy, "Statement"), i)); i++)
        if (import_digest_json(other) == digest)
            return true;
    return false;
}

static bool is_denial(const struct json *statement)
{
    return !strcmp(string_member(statement, "Effect"), "Deny");
}

static void add_statement(struct buf *policy, const struct json *statement)
{
    buf_adds(policy, policy->len ? "," : "{\"Version\":\"2012-10-17\",\"Statement\":[");
    json_add_value(policy, statement);
}

bool policy_intersect(const struct buf *first, const struct buf *second, struct buf *out,
                      bool *is_first)
{
    SCOPED_JSON *a = json_parse(buf_text(first), first->len, NULL);
    SCOPED_JSON *b = json_parse(buf_text(second), second->len, NULL);
    const struct json *statement;
    *is_first = true;

    for (size_t i = 0; (statement = policy_item(json_member(a, "Statement"), i)); i++) {
        if (is_denial(statement) || has_statement(b, statement))
            add_statement(out, statement);
        else
            *is_first = false;
    }

    for (size_t i = 0; (statement = policy_item(json_member(b, "Statement"), i)); i++) {
        if (is_denial(statement) && !has_statement(a, statement)) {
            add_statement(out, statement);
            *is_first = false;
        }
    }

    if (out->len)
        buf_adds(out, "]}");
    return (a || !first->len) && (b || !second->len);
}

bool policy_keep_denials(const struct buf *text, struct buf *out)
{
    const struct buf no_policy = {};
    bool has_no_denial;
    return policy_intersect(&no_policy, text, out, &has_no_denial) && text->len;
}

bool policy_translate(const struct buf *text, bool trusts_source_ip, struct policy_translation *out)
{
    SCOPED_JSON *json = json_parse(buf_text(text), text->len, NULL);
    if (!json_is_map(json))
        return false;

    const struct json *list = json_member(json, "Statement");
    /* A single statement need not be in a list. */
    size_t count = json_is_list(list) ? json_count(list) : json_is_map(list);
    struct statement *all = xcalloc(count + 1, sizeof *all);

    for (size_t i = 0; i < count; i++) {
        all[i].json = policy_item(list, i);
        read_statement(&all[i], i, out);
    }

    json_begin(&out->policy);
    if (*string_member(json, "ID"))
        json_put_text(&out->policy, "ID", string_member(json, "ID"));
    json_put_text(&out->policy, "Version", "2012-10-17");
    json_open_array(&out->policy, "Statement");

    size_t start = out->policy.len;
    put_statements(all, count, trusts_source_ip, out);
    bool is_empty = out->policy.len == start;
    json_close_array(&out->policy);
    json_close_object(&out->policy);

    if (is_empty)
        buf_truncate(&out->policy, 0);
    free(all);
    return true;
}
