/* These functions show what an access key can do, and ask before an edit drops a bucket limit. */
#pragma once

#include "common/base/buf.h"
#include "tools/larder/api/access.h"

struct console_page;
struct json;
struct visit;

/* The fields that the forms for a new and for an existing access key share. The latter also sends
 * the values that it began with, as "was-NAME", so that it changes only what the user has
 * edited. */
enum access_field {
    FIELD_PERMISSIONS,
    FIELD_BUCKETS,
    FIELD_POLICIES,
    FIELD_GROUPS,
    FIELD_EXPIRES,
    FIELD_STATUS,
    ACCESS_FIELDS
};
extern const char *const access_field_names[ACCESS_FIELDS];

struct access_edit {
    struct buf values[ACCESS_FIELDS], was[ACCESS_FIELDS];
    bool has_changed[ACCESS_FIELDS];
};

/* Appends the value that each field has for one of the master's accounts. Returns false if the
 * account is invalid. */
[[nodiscard]] bool access_stored_values(const struct json *account,
                                        struct buf values[ACCESS_FIELDS]);

void page_access(struct console_page *page, const struct access_report *report);

/* Returns a preview that withholds an edit which drops a limit, unless the user has confirmed it.
 * `drops_limit` says that the caller already knows that. */
struct preview access_guard(const struct visit *visit, bool drops_limit);
/* Renders the question for a withheld edit, with a button that sends the same form again. */
void access_confirm(struct visit *visit, const struct preview *preview);
