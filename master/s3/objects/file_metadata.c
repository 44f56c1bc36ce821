/* Renames user metadata on its way to and from an off-site copy on a disk. */
#include "master/s3/objects/file_metadata.h"

#include <strings.h>

#include "common/base/text.h"
#include "common/format/objects/stored_headers.h"
#include "common/http/http_head.h"
#include "common/protocol/restoring.h"

#define ESCAPE "larder-"

static bool is_escaped(const char *word)
{
    return !strncasecmp(word, ESCAPE, strlen(ESCAPE));
}

/* Returns what follows STORED_USER_PREFIX if this request renames the header, and otherwise NULL. A
 * name that looks escaped is escaped again, so that it also survives. */
static const char *renamed_word(const struct http_head *head, const char *name)
{
    if (!stored_headers_is_user_metadata(name))
        return NULL;

    const char *word = name + strlen(STORED_USER_PREFIX), *stem = word;
    while (is_escaped(stem))
        stem += strlen(ESCAPE);
    bool is_attribute = text_is_one_of("atime|gid|mode|rdev|uid", stem);
    return is_attribute && http_head_header(head, HEADER_FILE_OWNER) ? word : NULL;
}

const char *file_metadata_sent_name(const struct http_head *head, const char *name,
                                    struct buf *scratch)
{
    const char *word = renamed_word(head, name);
    if (!word)
        return name;

    buf_addf(scratch, STORED_USER_PREFIX ESCAPE "%s", word);
    return buf_ok(scratch) ? scratch->data : name;
}

/* Returns whether the file has another owner or group than the copy. Release 1.6.0 has then taken
 * that from the object. */
static bool is_inherited_owner(const struct http_head *head, const char *name, const char *word)
{
    const char *owner = http_head_header(head, HEADER_FILE_OWNER), *colon = strchr(owner, ':');
    const char *value = http_head_header(head, name);
    if (!colon || !value)
        return false;
    if (!strcasecmp(word, "uid"))
        return !text_equals(owner, (size_t)(colon - owner), value);
    return !strcasecmp(word, "gid") && strcmp(colon + 1, value) != 0;
}

const char *file_metadata_stored_name(const struct http_head *head, const char *name,
                                      struct buf *scratch)
{
    const char *word = renamed_word(head, name);
    if (!word)
        return name;
    if (is_escaped(word)) {
        buf_addf(scratch, STORED_USER_PREFIX "%s", word + strlen(ESCAPE));
        return buf_text(scratch);
    }

    bool has_original =
        http_head_header(head, file_metadata_sent_name(head, name, scratch)) != NULL;
    return !has_original && is_inherited_owner(head, name, word) ? name : "";
}
