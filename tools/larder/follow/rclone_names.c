/* Reproduces the way in which rclone encodes and rejects names. */
#include "tools/larder/follow/rclone_names.h"

#include <string.h>

#include "common/base/text.h"

/* rclone replaces control characters with their symbols (U+2400 to U+2421), and dots and slashes
 * with their full-width forms. It quotes those replacements with U+201B. */
static bool is_encoded_character(const char *at, size_t len)
{
    if (len == 1)
        return (unsigned char)*at < ' ' || *at == 0x7f;
    if (len == 3)
        return (memcmp(at, "\u2400", 3) >= 0 && memcmp(at, "\u2421", 3) <= 0) ||
               !memcmp(at, "\u201B", 3) || !memcmp(at, "\uFF0E", 3) || !memcmp(at, "\uFF0F", 3);
    return false;
}

bool rclone_has_valid_components(const char *name)
{
    for (;; name++) {
        size_t len = strcspn(name, "/");
        if (len <= 2 && strspn(name, ".") == len)
            return false;
        name += len;
        if (!*name)
            return true;
    }
}

/* Returns whether the name has a U+201B that is followed neither by another nor by a full-width
 * slash. rclone reads that character as its own quote, and would then ask for a different key. Each
 * of these characters takes three bytes. */
static bool has_stray_quote(const char *name)
{
    for (const char *at = name; (at = strstr(at, "\u201B")); at += 6)
        if (strncmp(at + 3, "\u201B", 3) != 0 && strncmp(at + 3, "\uFF0F", 3) != 0)
            return true;
    return false;
}

bool rclone_is_staging(const char *name)
{
    return !strcmp(name, RCLONE_STAGING) ||
           !strncmp(name, RCLONE_STAGING "/", sizeof RCLONE_STAGING);
}

const char *rclone_find_removed(const char *name)
{
    if (text_after_prefix(name, RCLONE_REMOVED))
        return name;
    const char *slash = strstr(name, "/" RCLONE_REMOVED);
    return slash ? slash + 1 : NULL;
}

void rclone_add_folder(struct buf *out, const char *remote)
{
    char last = remote[strlen(remote) - 1];
    bool is_root = last == ':' && remote[strcspn(remote, ":/")] == ':';
    buf_addf(out, "%s%s", remote, is_root || last == '/' ? "" : "/");
}

enum rclone_name rclone_classify(const char *name)
{
    const char *end = name + strlen(name);
    if (!rclone_has_valid_components(name) || has_stray_quote(name) || rclone_is_staging(name))
        return RCLONE_NAME_IMPOSSIBLE;

    enum rclone_name kind = RCLONE_NAME_VERBATIM;
    for (size_t len; name < end; name += len) {
        len = text_utf8(name, (size_t)(end - name));
        if (!len)
            return RCLONE_NAME_IMPOSSIBLE;
        if (is_encoded_character(name, len))
            kind = RCLONE_NAME_ENCODED;
    }
    return kind;
}

void rclone_spell(struct buf *out, const char *name)
{
    for (const char *at = name; *at; at++) {
        bool is_symbol = (strncmp(at, "\u2401", 3) >= 0 && strncmp(at, "\u241F", 3) <= 0) ||
                         !strncmp(at, "\u2421", 3);
        if (is_symbol)
            buf_adds(out, "\u201B");

        if (*at == 0x7f)
            buf_adds(out, "\u2421");
        else if ((unsigned char)*at < ' ')
            buf_addf(out, "\xE2\x90%c", 0x80 + *at); /* This is U+2400 plus the character. */
        else
            buf_addc(out, *at);
    }
}
