/* Applies the rules by which releases 1.6.0 and 1.7.0 checked and restored a mirror's files. */
#include "tools/larder/offsite/mirror/file_rules.h"

#include <strings.h>

#include "common/base/json.h"
#include "common/base/text.h"
#include "common/encryption/cipher_label.h"
#include "common/format/objects/meta.h"
#include "common/format/objects/stored_headers.h"
#include "common/http/http_head.h"
#include "common/protocol/ciphertext.h"

#define ESCAPE "larder-"

/* --- Contents --- */

static bool must_exist(const struct mirror_file *file)
{
    const enum old_state state = file->listed.state;
    return state != OLD_UNLISTED && state != OLD_LACKING && !file->is_changing;
}

/* Judges a file that does not have the listed MD5, or for which none is listed. */
static enum mirror_verdict judge_unconfirmed(const struct mirror_file *file)
{
    const struct old_entry *listed = &file->listed;
    bool is_refuted = listed->state == OLD_UNFINISHED || file->size != listed->size ||
                      (listed->state != OLD_UNCHECKED && *listed->md5);
    if (file->ends_with_write || (must_exist(file) && is_refuted))
        return MIRROR_CORRUPT;
    return MIRROR_UNCHECKED;
}

enum mirror_verdict mirror_judge(const struct mirror_file *file, const char *md5)
{
    const struct old_entry *listed = &file->listed;
    if (!file->is_present && listed->state == OLD_LACKING)
        return MIRROR_NOT_COPIED;
    if (!file->is_present)
        return must_exist(file) ? MIRROR_MISSING : MIRROR_IRRELEVANT;

    bool may_be_intact = *listed->md5 && file->size == listed->size;
    bool is_believed = listed->state == OLD_HELD && !file->is_changing && !file->is_suspect;
    if (may_be_intact && (is_believed || (md5 && !strcmp(md5, listed->md5))))
        return MIRROR_AS_LISTED;

    enum mirror_verdict verdict = judge_unconfirmed(file);
    if (!md5 && (may_be_intact || verdict == MIRROR_UNCHECKED))
        return MIRROR_NEEDS_READING;
    return md5 && *md5 ? verdict : MIRROR_CORRUPT;
}

/* --- Headers --- */

struct translation {
    struct buf *lines;
    const struct json *metadata;
    const struct mirror_style *style;
    bool is_encrypted, has_failed;
};

static bool is_valid_header(const char *name, const char *value)
{
    while (*value && http_is_value_char(*value))
        value++;
    return !*value && *name && http_is_token(name);
}

/* Returns whether a file has another owner or group than the mirror. rclone has then taken that
 * from the object's metadata, unless release 1.7.0 has escaped that. */
static bool is_inherited_owner(const struct translation *translation, const char *name,
                               const char *value)
{
    const struct mirror_style *style = translation->style;
    if (!strcmp(name, "uid"))
        return strcmp(value, style->uid) != 0 && !json_member(translation->metadata, ESCAPE "uid");
    if (!strcmp(name, "gid"))
        return strcmp(value, style->gid) != 0 && !json_member(translation->metadata, ESCAPE "gid");
    return false;
}

/* Returns the name of the user metadata in the store, or NULL if it only describes the file. */
static const char *user_name(const struct translation *translation, const char *name,
                             const char *value)
{
    if (text_is_one_of("btime|mtime|tier", name))
        return NULL;

    /* The ciphertext's MD5 had the usual name, so that of the plain text needed another. */
    if (translation->is_encrypted && text_is_one_of(RCLONE_MD5_NAME "|" PLAIN_MD5_NAME, name))
        return strcmp(name, PLAIN_MD5_NAME) ? NULL : RCLONE_MD5_NAME;

    const char *stem = name;
    while (text_after_prefix(stem, ESCAPE))
        stem += strlen(ESCAPE);
    if (!translation->style->is_on_disk || !text_is_one_of("atime|gid|mode|rdev|uid", stem))
        return name;
    if (stem != name)
        return translation->style->is_escaped ? name + strlen(ESCAPE) : name;
    return is_inherited_owner(translation, name, value) ? name : NULL;
}

static void add_header(void *arg, const char *name, const struct json *member)
{
    struct translation *translation = arg;
    const char *value = json_text(member);
    if (!value || !is_valid_header(name, value)) {
        translation->has_failed = true;
        return;
    }
    if (!strcasecmp(name, "content-type")) {
        meta_add_type(translation->lines, value);
        return;
    }

    SCOPED_BUF header = {};
    if (translation->is_encrypted && !strcmp(name, CIPHERTEXT_LABEL))
        buf_adds(&header, STORED_ENCRYPTED);
    else if (text_is_one_of("cache-control|content-disposition|content-encoding|content-language",
                            name))
        buf_adds(&header, name);
    else if (user_name(translation, name, value))
        buf_addf(&header, STORED_USER_PREFIX "%s", user_name(translation, name, value));

    if (stored_headers_add(translation->lines, buf_text(&header), value))
        translation->has_failed = true;
}

bool mirror_add_headers(struct buf *lines, const struct key *key, const struct json *metadata,
                        const struct mirror_style *style)
{
    /* A label for another name is ordinary metadata, as in a second store that keeps a mirror. */
    struct cipher_label label;
    struct translation translation = {.lines = lines, .metadata = metadata, .style = style};
    translation.is_encrypted =
        cipher_label_parse(&label, string_member(metadata, CIPHERTEXT_LABEL)) &&
        cipher_label_has_name(&label, key);

    json_each(metadata, add_header, &translation);
    return !translation.has_failed;
}
