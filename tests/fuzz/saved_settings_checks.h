/* What must hold for any file of saved bucket settings. The fuzzer and a seeded test share it. */
#pragma once

#include <string.h>

#include "common/base/json.h"
#include "tools/larder/offsite/restore/restore_rules.h"

/* Returns the property that the text violates, or NULL. */
static inline const char *saved_settings_violation(const char *text, size_t len)
{
    SCOPED_JSON *list = restore_parse_settings(text, len);
    for (size_t i = 0; i < json_count(list); i++) {
        const struct json *saved = json_item(list, i);
        const char *name = string_member(saved, "bucket");
        if (!*name || strpbrk(name, "/:?\n") || !strcmp(name, ".."))
            return "a bucket's name is one component of a path";

        SCOPED_BUF policy = {}, missing = {};
        restore_policy_without_tags(string_member(saved, "policy"), &policy);
        if (restore_policy_reads_tags(buf_text(&policy)))
            return "the restored policy reads no tags";

        restore_add_missing_protection(&missing, saved, saved);
        if (strstr(buf_text(&missing), "\"Deny\""))
            return "a policy has its own Deny statements";
    }
    return NULL;
}
