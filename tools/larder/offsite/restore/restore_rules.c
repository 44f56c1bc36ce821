/* Judges the saved settings of a bucket. */
#include "tools/larder/offsite/restore/restore_rules.h"

#include <string.h>

#include "common/access/accounts/restore_key.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/format/xml.h"
#include "tools/larder/import/digest.h"
#include "tools/larder/import/minio_policy.h"

/* Most settings follow the objects, because the quota and the encryption rules could refuse the
 * restore's own uploads. The ACL precedes the public access block, which could refuse it. The
 * policy is last, because it opens the bucket. For versioning, see restore_begin_bucket(). */
const struct restored_setting restored_settings[] = {
    {"versioning", "versioning", RESTORE_AFTER_OBJECTS, .protects = true},
    {"object-lock", "object lock", RESTORE_BEFORE_OBJECTS, .protects = true, .is_shown = true},
    {"tagging", "tags", RESTORE_AFTER_OBJECTS, .protects = false},
    {"ownershipControls", "ownership controls", RESTORE_AFTER_OBJECTS, .protects = true},
    {"acl", "ACL", RESTORE_AFTER_OBJECTS, .is_shown = true},
    {"publicAccessBlock", "public access block", RESTORE_AFTER_OBJECTS, .protects = true},
    {"cors", "CORS rules", RESTORE_AFTER_OBJECTS, .is_shown = true},
    {"encryption", "encryption rules", RESTORE_AFTER_OBJECTS, .protects = true},
    {"quota", "quota", RESTORE_AFTER_OBJECTS, .protects = true},
    {"lifecycle", "lifecycle rules", RESTORE_AFTER_OBJECTS, .is_shown = true},
    {"notification", "notification rules", RESTORE_AFTER_OBJECTS, .is_shown = true},
    {"policy", "policy", RESTORE_LAST, .protects = true, .is_shown = true},
    {0},
};

static struct xml *parse_xml(const char *text)
{
    struct xml *root;
    return xml_parse(&root, text, strlen(text)) ? NULL : root;
}

static struct json *parse_json(const char *text)
{
    return json_parse(text, strlen(text), NULL);
}

/* --- The file --- */

/* Appends an ACL without the owner's grants, or nothing if it has no others. Those grants give the
 * owner nothing, but would count under a new owner. */
static void add_acl(struct buf *out, const struct xml *root)
{
    const char *owner = xml_text(xml_child(root, "Owner"), "ID");
    const struct xml *list = xml_child(root, "AccessControlList");

    for (const struct xml *grant = xml_child(list, "Grant"); grant; grant = xml_next(grant)) {
        if (owner && xml_has_text(xml_child(grant, "Grantee"), "ID", owner))
            continue;
        if (!out->len)
            buf_adds(out, "<AccessControlPolicy><AccessControlList>");
        xml_add_element(out, grant);
    }
    if (out->len)
        buf_adds(out, "</AccessControlList></AccessControlPolicy>");
}

void restore_put_setting(struct buf *out, const char *name, const char *document)
{
    SCOPED_XML *root = parse_xml(document);
    SCOPED_BUF text = {};

    /*
     * A document that is not XML, such as a policy, is saved as it is. XML with an empty root sets
     * nothing.
     */
    if (!root)
        buf_adds(&text, document);
    else if (!strcmp(name, "acl"))
        add_acl(&text, root);
    else if (root->first)
        xml_add_element(&text, root);

    if (text.len)
        json_put_text(out, name, text.data);
}

/*
 * Returns whether a restore can apply the saved setting. A policy must be a JSON object other than
 * the closing policy, and any other setting must be known, and be XML.
 */
static bool is_valid_document(const char *name, const char *text)
{
    if (!strcmp(name, "policy")) {
        SCOPED_JSON *policy = parse_json(text);
        return json_is_map(policy) && !restore_policy_closes(text);
    }

    SCOPED_XML *root = parse_xml(text);
    for (const struct restored_setting *setting = restored_settings; setting->name; setting++)
        if (!strcmp(name, setting->name))
            return root != NULL;
    return false;
}

static void check_member(void *arg, const char *name, const struct json *value)
{
    bool *is_valid = arg;
    if (strcmp(name, "bucket") != 0)
        *is_valid &= json_text(value) && is_valid_document(name, json_text(value));
}

struct json *restore_parse_settings(const char *text, size_t len)
{
    struct json *list = json_parse(text, len, NULL);
    bool is_valid = json_is_list(list);
    for (size_t i = 0; is_valid && i < json_count(list); i++) {
        is_valid = restore_is_bucket_name(string_member(json_item(list, i), "bucket"));
        json_each(json_item(list, i), check_member, &is_valid);
    }

    if (is_valid)
        return list;
    json_free(list);
    return NULL;
}

/* --- Tags --- */

static const struct json *statement_at(const struct json *policy, size_t i)
{
    return policy_item(json_member(policy, "Statement"), i);
}

static bool is_deny(const struct json *statement)
{
    return !strcmp(string_member(statement, "Effect"), "Deny");
}

bool restore_policy_denies(const char *policy)
{
    SCOPED_JSON *json = parse_json(policy);
    for (size_t i = 0; statement_at(json, i); i++)
        if (is_deny(statement_at(json, i)))
            return true;
    return false;
}

static void find_tag_key(void *arg, const char *name, const struct json *value)
{
    bool *is_found = arg;
    *is_found |= strcasestr(name, "ExistingObjectTag/") != NULL;
    json_each(value, find_tag_key, arg);
}

static bool reads_tags(const struct json *statement)
{
    bool is_found = false;
    json_each(json_member(statement, "Condition"), find_tag_key, &is_found);
    return is_found;
}

bool restore_policy_reads_tags(const char *policy)
{
    SCOPED_JSON *json = parse_json(policy);
    for (size_t i = 0; statement_at(json, i); i++)
        if (reads_tags(statement_at(json, i)))
            return true;
    return false;
}

bool restore_depends_on_tags(const struct json *saved)
{
    return strstr(string_member(saved, "lifecycle"), "<Tag>") ||
           restore_policy_reads_tags(string_member(saved, "policy"));
}

bool restore_needs_encrypted_disks(const struct json *saved)
{
    return strstr(string_member(saved, "encryption"), "SSEAlgorithm") ||
           strcasestr(string_member(saved, "policy"), "\"s3:x-amz-server-side-encryption\"");
}

static void put_unless_condition(void *out, const char *name, const struct json *value)
{
    if (!strcmp(name, "Condition"))
        return;
    json_put_raw(out, name, "");
    json_add_value(out, value);
}

/* Of the statements that read tags, an Allow is dropped, and a Deny loses its conditions. */
void restore_policy_without_tags(const char *policy, struct buf *out)
{
    SCOPED_JSON *json = parse_json(policy);
    const struct json *statement;
    if (!restore_policy_reads_tags(policy)) {
        buf_adds(out, policy);
        return;
    }

    for (size_t i = 0; (statement = statement_at(json, i)); i++) {
        if (reads_tags(statement) && !is_deny(statement))
            continue;

        buf_adds(out, out->len ? "," : "{\"Version\":\"2012-10-17\",\"Statement\":[");
        if (reads_tags(statement)) {
            json_begin(out);
            json_each(statement, put_unless_condition, out);
            json_close_object(out);
        } else {
            json_add_value(out, statement);
        }
    }
    if (out->len)
        buf_adds(out, "]}");
}

/* --- Buckets that exist --- */

/* Returns whether the policy has this Deny statement. The same Deny without its conditions counts
 * too, because it denies at least as much. */
static bool has_deny(const struct json *policy, const struct json *deny)
{
    SCOPED_BUF unconditional = {};
    json_begin(&unconditional);
    json_each(deny, put_unless_condition, &unconditional);
    json_close_object(&unconditional);

    uint64_t same = import_digest_json(deny), stricter = import_digest(&unconditional);
    for (size_t i = 0; statement_at(policy, i); i++) {
        uint64_t digest = import_digest_json(statement_at(policy, i));
        if (digest == same || digest == stricter)
            return true;
    }
    return false;
}

void restore_add_missing_protection(struct buf *out, const struct json *saved,
                                    const struct json *present)
{
    SCOPED_JSON *old_policy = parse_json(string_member(saved, "policy"));
    SCOPED_JSON *policy = parse_json(string_member(present, "policy"));
    const struct json *statement;
    for (size_t i = 0; (statement = statement_at(old_policy, i)); i++) {
        if (!is_deny(statement) || has_deny(policy, statement))
            continue;
        buf_adds(out, "    ");
        json_add_value(out, statement);
        buf_addc(out, '\n');
    }

    SCOPED_XML *old_block = parse_xml(string_member(saved, "publicAccessBlock"));
    SCOPED_XML *block = parse_xml(string_member(present, "publicAccessBlock"));
    for (const struct xml *at = old_block ? old_block->first : NULL; at; at = at->next)
        if (!strcmp(at->text, "true") && !xml_has_text(block, at->name, "true"))
            buf_addf(out, "    %s in the public access block\n", at->name);
}
