/* Reduces both sides to the headers that a client has sent, with lowercase names. */
#include "tools/larder/offsite/restore/header_match.h"

#include <ctype.h>
#include <strings.h>

#include "common/format/objects/meta.h"
#include "common/format/objects/stored_headers.h"
#include "common/protocol/ciphertext.h"
#include "tools/larder/offsite/restore/version_request.h"

/* A response has these headers although no client has sent them. */
static bool is_added_by_store(const char *name, const char *value)
{
    if (!strcasecmp(name, "Content-Type"))
        return !strcmp(value, META_TYPE_DEFAULT);
    return !strcasecmp(name, STORED_USER_PREFIX CIPHERTEXT_LABEL);
}

/* Each line has a newline on both sides, so that it can be searched for. */
void header_match_collect(void *lines, const char *name, const char *value)
{
    if (!version_is_client_header(name) || is_added_by_store(name, value))
        return;

    buf_addc(lines, '\n');
    for (; *name; name++)
        buf_addc(lines, (char)tolower((unsigned char)*name));
    buf_addf(lines, ": %s\n", value);
}

static bool has_lines_of(const struct buf *all, const struct buf *wanted)
{
    for (const char *at = buf_text(wanted), *end; *at && (end = strchr(at + 1, '\n')); at = end + 1)
        if (!memmem(buf_text(all), all->len, at, (size_t)(end - at) + 1))
            return false;
    return true;
}

enum header_match header_match_compare(const struct version_entry *saved, const struct buf *present)
{
    SCOPED_BUF lines = {}, wanted = {};
    if (!version_entry_headers(saved, &lines))
        return MATCH_UNKNOWN;

    const char *name, *value;
    for (char *rest = lines.data; stored_headers_next(&rest, &name, &value);)
        header_match_collect(&wanted, name, value);

    bool is_same = has_lines_of(present, &wanted) && has_lines_of(&wanted, present);
    return is_same ? MATCH_SAME : MATCH_DIFFERENT;
}
