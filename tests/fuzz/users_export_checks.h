/* The properties of MinIO's exported users that both the fuzzer and the unit test check. */
#pragma once

#include <string.h>
#include <zip.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "tests/fuzz/fuzz.h"
#include "tools/larder/import/users_canonical.h"
#include "tools/larder/import/users_export.h"

/* Builds an archive that has one line of the text in each file. */
static inline void pack_lines(struct buf *out, const char *text)
{
    static const char *const names[EXPORT_PARTS] = {
        "policies",      "users",          "groups",          "svcaccts",
        "user_mappings", "group_mappings", "stsuser_mappings"};
    zip_source_t *source = zip_source_buffer_create(NULL, 0, 0, NULL);
    zip_t *archive = zip_open_from_source(source, ZIP_TRUNCATE, NULL);
    char piece[4096];
    zip_source_keep(source);
    for (size_t i = 0; i < EXPORT_PARTS; i++) {
        size_t len = strcspn(text, "\n");
        (void)snprintf(piece, sizeof piece, "iam-assets/%s.json", names[i]);
        zip_file_add(archive, piece, zip_source_buffer(archive, text, len, 0), 0);
        zip_set_file_compression(archive, i, ZIP_CM_STORE, 0);
        zip_file_set_mtime(archive, i, 1000000000, 0);
        text += len + (text[len] != 0);
    }
    check(!zip_close(archive) && !zip_source_open(source), "the archive is written");
    for (zip_int64_t len; (len = zip_source_read(source, piece, sizeof piece)) > 0;)
        buf_add(out, piece, (size_t)len);
    zip_source_close(source);
    zip_source_free(source);
}

static inline void interpret_entry(void *file, const char *name, const struct json *entry)
{
    struct exported_service_account account;
    struct buf names = {};
    if (users_export_policies(file, name, NULL, &names))
        check(names.len > 0, "a member of a disabled group has a group");
    if (!users_export_service_account(entry, &account) &&
        json_count(json_member(json_member(entry, "sessionPolicy"), "Statement")))
        check(account.policy != NULL, "a policy with statements is never dropped");
    buf_free(&names);
}

/* Returns whether the archive is valid, and if so appends its content in canonical form. */
static inline bool check_archive(const struct buf *archive, struct buf *content)
{
    struct users_export file = {};
    struct buf why = {};
    bool ok = users_export_parse(&file, buf_text(archive), archive->len, &why);
    check(ok == !why.len, "a result or a reason");
    for (size_t i = 0; ok && i < EXPORT_PARTS; i++) {
        json_each(file.parts[i], interpret_entry, &file);
        users_canonical_add(content, file.parts[i]);
    }
    users_export_free(&file);
    buf_free(&why);
    return ok;
}
