/* Unpacks and validates the export; see users_export.h. A missing or malformed part makes the whole
 * file invalid, because it could hide a Deny. */
#include "tools/larder/import/users_export.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <zip.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/format/iso_time.h"

static const struct layout {
    const char *path;
    const char *text; /* A string member that every entry has, or NULL. */
    const char *list; /* A member that every entry has, and that is null or a list of strings. */
} layouts[EXPORT_PARTS] = {
    [EXPORT_POLICIES] = {"iam-assets/policies.json", NULL, NULL},
    [EXPORT_USERS] = {"iam-assets/users.json", "status", NULL},
    [EXPORT_GROUPS] = {"iam-assets/groups.json", "status", "members"},
    [EXPORT_SERVICE_ACCOUNTS] = {"iam-assets/svcaccts.json", "parent", "groups"},
    [EXPORT_USER_POLICIES] = {"iam-assets/user_mappings.json", "policy", NULL},
    [EXPORT_GROUP_POLICIES] = {"iam-assets/group_mappings.json", "policy", NULL},
    [EXPORT_EXTERNAL_POLICIES] = {"iam-assets/stsuser_mappings.json", "policy", NULL},
};

/* A missing value equals no text, not even "null". */
static bool is_literally(const struct json *value, const char *json)
{
    SCOPED_BUF text = {};
    json_add_value(&text, value);
    return value && strcmp(buf_text(&text), json) == 0;
}

/* --- The archive --- */

struct validation {
    const struct layout *layout;
    bool ok;
};

static void validate_entry(void *arg, const char *, const struct json *entry)
{
    struct validation *validation = arg;
    const struct layout *layout = validation->layout;
    const struct json *list = layout->list ? json_member(entry, layout->list) : NULL;
    validation->ok &= json_is_map(entry) &&
                      (!layout->text || json_text(json_member(entry, layout->text))) &&
                      (!layout->list || json_is_list(list) || is_literally(list, "null"));
    for (size_t i = 0; i < json_count(list); i++)
        validation->ok &= json_text(json_item(list, i)) != NULL;
}

/* Returns NULL, or what is wrong. libzip verifies the checksum when a read reaches the end. */
static const char *unpack(zip_t *archive, const char *path, struct buf *text)
{
    char piece[16384];
    zip_int64_t len = 0;
    zip_file_t *member = zip_fopen(archive, path, 0);
    if (!member)
        return "is missing or unreadable";

    while (text->len <= EXPORT_SIZE_MAX) {
        len = zip_fread(member, piece, sizeof piece);
        if (len <= 0)
            break;
        buf_add(text, piece, (size_t)len);
    }
    zip_fclose(member);

    if (len > 0)
        return "is larger than 4 MiB";
    return len ? "is corrupt" : NULL;
}

static bool read_part(zip_t *archive, const struct layout *layout, struct json **part,
                      struct buf *why)
{
    SCOPED_BUF text = {};
    const char *fault = unpack(archive, layout->path, &text);
    *part = fault ? NULL : json_parse(buf_text(&text), text.len, NULL);
    struct validation validation = {layout, json_is_map(*part)};
    json_each(*part, validate_entry, &validation);
    if (!validation.ok)
        buf_addf(why, "its %s %s", layout->path, fault ? fault : "is not in MinIO's format");
    return validation.ok;
}

bool users_export_parse(struct users_export *file, const void *bytes, size_t len, struct buf *why)
{
    if (len > EXPORT_SIZE_MAX) {
        buf_adds(why, "it is larger than 4 MiB");
        return false;
    }

    zip_error_t error;
    zip_error_init(&error);
    zip_source_t *source = zip_source_buffer_create(bytes, len, 0, &error);
    zip_t *archive = source ? zip_open_from_source(source, ZIP_RDONLY, &error) : NULL;
    bool ok = archive != NULL;
    for (size_t i = 0; ok && i < EXPORT_PARTS; i++)
        ok = read_part(archive, &layouts[i], &file->parts[i], why);

    if (archive) {
        zip_discard(archive);
    } else {
        buf_adds(why, zip_error_strerror(&error));
        zip_source_free(source);
    }
    zip_error_fini(&error);
    return ok;
}

bool users_export_read(struct users_export *file, const char *path, struct buf *why)
{
    FILE *stream = fopen(path, "rbe");
    char *bytes = stream ? xmalloc(EXPORT_SIZE_MAX + 1) : NULL;
    size_t len = bytes ? fread(bytes, 1, EXPORT_SIZE_MAX + 1, stream) : 0;
    bool ok = bytes && !ferror(stream);

    if (ok)
        ok = users_export_parse(file, bytes, len, why);
    else
        buf_adds(why, strerror(errno));

    if (stream)
        (void)fclose(stream);
    free(bytes);
    return ok;
}

void users_export_free(struct users_export *file)
{
    for (size_t i = 0; i < EXPORT_PARTS; i++)
        json_free(file->parts[i]);
}

/* --- Users --- */

bool users_export_is_member(const struct users_export *file, const char *user, const char *group)
{
    const struct json *entry = json_member(file->parts[EXPORT_GROUPS], group);
    return json_has_text(json_member(entry, "members"), user);
}

struct group_search {
    const struct json *attached, *ignored;
    const char *user, *disabled_group;
    struct buf *names;
};

static void search_group(void *arg, const char *name, const struct json *group)
{
    struct group_search *search = arg;
    if (json_member(search->ignored, name) ||
        !json_has_text(json_member(group, "members"), search->user))
        return;
    if (strcmp(string_member(group, "status"), "enabled") != 0)
        search->disabled_group = name;
    buf_addf(search->names, ",%s", string_member(json_member(search->attached, name), "policy"));
}

const char *users_export_policies(const struct users_export *file, const char *user,
                                  const struct json *ignored, struct buf *names)
{
    struct group_search search = {file->parts[EXPORT_GROUP_POLICIES], ignored, user, NULL, names};
    buf_adds(names, string_member(json_member(file->parts[EXPORT_USER_POLICIES], user), "policy"));
    json_each(file->parts[EXPORT_GROUPS], search_group, &search);
    return search.disabled_group;
}

/* --- Service accounts --- */

/* Returns whether a service account belongs to an external identity, such as an LDAP user. Its
 * parent is then not a user of MinIO, even if such a user has the same name. */
static bool is_external(const struct json *entry)
{
    static const char *const claims[] = {"ldapUser", "ldapUsername", "sub", "iss", "roleArn", NULL};
    for (const char *const *claim = claims; *claim; claim++)
        if (json_member(json_member(entry, "claims"), *claim))
            return true;
    return json_count(json_member(entry, "groups")) > 0;
}

/* Sets *ms to the expiry, or to 0 for "never", for which MinIO writes the start of the year 1 or
 * 1970. Returns false if the time is invalid. An expiry that is recorded only in the claims is
 * refused too, rather than lost. */
static bool read_expiry(const struct json *entry, uint64_t *ms)
{
    const struct json *time = json_member(entry, "expiration");
    const struct json *claim = json_member(json_member(entry, "claims"), "exp");
    const char *text = string_member(entry, "expiration");
    bool is_unset =
        !time || is_literally(time, "null") || strcmp(text, "0001-01-01T00:00:00Z") == 0;
    *ms = 0;
    if (!is_unset && !iso_time_parse(text, ms))
        return false;
    return *ms || !claim || json_int(claim, 1) <= 0;
}

const char *users_export_service_account(const struct json *entry,
                                         struct exported_service_account *account)
{
    const struct json *policy = json_member(entry, "sessionPolicy");
    bool inherits = is_literally(policy, "null") ||
                    is_literally(policy, "{\"Version\":\"\",\"Statement\":null}");
    account->policy = inherits ? NULL : policy;

    if (is_external(entry))
        return "it belongs to an LDAP or OpenID user, and such users are not imported";
    if (!policy)
        return "the file does not say whether it has a policy";
    return read_expiry(entry, &account->expires_ms) ? NULL : "its expiry time is unreadable";
}
