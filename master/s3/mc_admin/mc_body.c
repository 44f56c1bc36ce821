/* Parses the JSON bodies of MinIO's admin API. One table maps the members of every kind of body to
 * fields, because the kinds use different names for the same fields. */
#include "master/s3/mc_admin/mc_body.h"

#include <stdcountof.h>
#include <string.h>

#include "common/access/accounts/account_text.h"
#include "common/base/json.h"

enum field {
    ACCESS_KEY,
    SECRET_KEY,
    USER,
    GROUP,
    NAME,
    DESCRIPTION,
    STATUS,
    POLICIES,
    DOCUMENT,
    EXPIRY,
    QUOTA,
    QUOTA_TYPE,
    RATE,
    MEMBERS,
    REMOVES
};

static const struct member {
    const char *name;
    enum mc_body_kind kind;
    enum field field;
} members[] = {
    {"secretKey", MC_BODY_USER, SECRET_KEY},
    {"status", MC_BODY_USER, STATUS},
    {"policies", MC_BODY_ATTACHMENT, POLICIES},
    {"user", MC_BODY_ATTACHMENT, USER},
    {"group", MC_BODY_ATTACHMENT, GROUP},
    {"targetUser", MC_BODY_NEW_SERVICE, USER},
    {"accessKey", MC_BODY_NEW_SERVICE, ACCESS_KEY},
    {"secretKey", MC_BODY_NEW_SERVICE, SECRET_KEY},
    {"name", MC_BODY_NEW_SERVICE, NAME},
    {"description", MC_BODY_NEW_SERVICE, DESCRIPTION},
    {"status", MC_BODY_NEW_SERVICE, STATUS},
    {"policy", MC_BODY_NEW_SERVICE, DOCUMENT},
    {"expiration", MC_BODY_NEW_SERVICE, EXPIRY},
    {"newSecretKey", MC_BODY_SERVICE_EDIT, SECRET_KEY},
    {"newName", MC_BODY_SERVICE_EDIT, NAME},
    {"newDescription", MC_BODY_SERVICE_EDIT, DESCRIPTION},
    {"newStatus", MC_BODY_SERVICE_EDIT, STATUS},
    {"newPolicy", MC_BODY_SERVICE_EDIT, DOCUMENT},
    {"newExpiration", MC_BODY_SERVICE_EDIT, EXPIRY},
    {"quota", MC_BODY_QUOTA, QUOTA},
    {"size", MC_BODY_QUOTA, QUOTA},
    {"quotatype", MC_BODY_QUOTA, QUOTA_TYPE},
    {"rate", MC_BODY_QUOTA, RATE},
    {"requests", MC_BODY_QUOTA, RATE},
    {"group", MC_BODY_MEMBERS, GROUP},
    {"groupStatus", MC_BODY_MEMBERS, STATUS},
    {"members", MC_BODY_MEMBERS, MEMBERS},
    {"isRemove", MC_BODY_MEMBERS, REMOVES},
};

const char *mc_status(const char *word)
{
    if (!strcmp(word, "enabled") || !strcmp(word, "on"))
        return STATUS_ENABLED;
    return !strcmp(word, "disabled") || !strcmp(word, "off") ? STATUS_DISABLED : NULL;
}

/* Returns true for null, "" and [], which clients send for a member that is not set. */
static bool is_blank(const struct json *value)
{
    SCOPED_BUF text = {};
    json_add_value(&text, value);
    bool blank = !strcmp(buf_text(&text), "null") || !strcmp(buf_text(&text), "\"\"");
    return blank || (json_is_list(value) && !json_count(value));
}

static bool is_list_of_strings(const struct json *value)
{
    for (size_t i = 0; i < json_count(value); i++)
        if (!json_text(json_item(value, i)))
            return false;
    return json_is_list(value);
}

static bool read_policies(struct buf *list, const struct json *value)
{
    if (!is_list_of_strings(value))
        return false;
    for (size_t i = 0; i < json_count(value); i++)
        buf_addf(list, "%s%s", i ? "," : "", json_text(json_item(value, i)));
    return true;
}

static void note_content(void *arg, const char *, const struct json *value)
{
    bool *has_content = arg;
    *has_content |= !is_blank(value);
}

/* A policy without any content, such as {}, makes a service account inherit that of its parent. */
static bool read_document(struct mc_body *body, const struct json *value)
{
    bool has_content = false;
    json_each(value, note_content, &has_content);
    body->has_document = true;
    if (has_content)
        json_add_value(&body->document, value);
    return json_is_map(value);
}

/* Parses an expiry time. The start of 1970 and the start of the year 1 both mean "never". */
static bool read_expiry(uint64_t *ms, const char *text)
{
    if (strcmp(text, "0001-01-01T00:00:00Z") != 0 && !iso_time_parse(text, ms))
        return false;
    if (!*ms)
        *ms = EXPIRES_NEVER;
    return true;
}

/* Reads the member "quota" or "size". Both give the quota in bytes, so they must agree unless one
 * of them is 0. */
static bool read_quota(uint64_t *quota, int64_t bytes)
{
    if (bytes > 0 && !*quota)
        *quota = (uint64_t)bytes;
    return !bytes || *quota == (uint64_t)bytes;
}

/*
 * Stores one member in `body`. Returns false if its value is malformed, or asks for something that
 * larder lacks, such as a rate limit.
 */
static bool read_field(struct mc_body *body, enum field field, const struct json *value)
{
    const char **strings[] = {[ACCESS_KEY] = &body->access_key,
                              [SECRET_KEY] = &body->secret_key,
                              [USER] = &body->user,
                              [GROUP] = &body->group,
                              [NAME] = &body->name,
                              [DESCRIPTION] = &body->description};
    const char *text = json_text(value);

    switch (field) {
    case STATUS:
        if (!text)
            return false;
        body->status = mc_status(text);
        return body->status != NULL;
    case POLICIES:
        return read_policies(&body->policies, value);
    case DOCUMENT:
        return read_document(body, value);
    case EXPIRY:
        return text && read_expiry(&body->expires_ms, text);
    case QUOTA:
        return read_quota(&body->quota, json_int(value, -1));
    case QUOTA_TYPE:
        return text && !strcmp(text, "hard");
    case RATE:
        return json_int(value, -1) == 0;
    case MEMBERS:
        body->members = value;
        return is_list_of_strings(value);
    case REMOVES:
        body->removes = json_bool(value, false);
        /* A value that is not a boolean yields each default in turn, and is refused. */
        return body->removes || !json_bool(value, true);
    default:
        *strings[field] = text;
        return text != NULL;
    }
}

struct parser {
    struct mc_body *body;
    enum mc_body_kind kind;
    const char *bad_member;
};

static void read_member(void *arg, const char *name, const struct json *value)
{
    struct parser *parser = arg;
    if (is_blank(value))
        return;

    for (const struct member *at = members; at < members + countof(members); at++)
        if (at->kind == parser->kind && !strcmp(at->name, name) &&
            read_field(parser->body, at->field, value))
            return;
    parser->bad_member = name;
}

bool mc_body_parse(struct mc_body *body, enum mc_body_kind kind, const struct buf *text,
                   struct buf *why)
{
    struct parser parser = {.body = body, .kind = kind};
    body->json = json_parse(buf_text(text), text->len, NULL);
    if (!json_is_map(body->json)) {
        buf_adds(why, "The body must be a JSON object");
        return false;
    }

    json_each(body->json, read_member, &parser);
    if (parser.bad_member)
        buf_addf(why,
                 "The member '%.64s' is malformed, or asks for something that larder does not "
                 "implement. Correct it, or leave it out",
                 parser.bad_member);
    return !parser.bad_member;
}

void mc_body_free(struct mc_body *body)
{
    json_free(body->json);
    buf_free(&body->policies);
    buf_free(&body->document);
}
