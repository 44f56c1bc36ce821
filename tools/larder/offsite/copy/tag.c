/* Computes and spells tags, and turns any key into a path that every file system can hold. */
#include "tools/larder/offsite/copy/tag.h"

#include <inttypes.h>

#include "common/base/hashes/block_digest.h"
#include "common/base/hashes/crypto.h"
#include "common/base/text.h"
#include "common/format/objects/key.h"
#include "common/protocol/reports/version_report.h"
#include "tools/larder/offsite/copy/line.h"

#define BASE32        "abcdefghijklmnopqrstuvwxyz234567"
#define ALPHANUMERICS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"

enum { PART_MAX = 100, FOLDERS_MAX = 10, FOLDER_BYTES_MAX = 250, EXTENSION_MAX = 8 };
/* A crypt remote makes each part longer. With these limits, an encrypted path has at most 315
 * characters, which leaves some of OneDrive's 400 for TARGET's own path. */
enum { ENCRYPTED_PART_MAX = 30, ENCRYPTED_FOLDERS_MAX = 4 };

/* --- Tags --- */

bool tag_of_version(struct file_tag *tag, const struct key *key,
                    const struct version_entry *version)
{
    SCOPED_BUF text = {};
    buf_add(&text, key->bytes, key->len);
    buf_addc(&text, '\0');
    if (*version->md5)
        buf_adds(&text, version->md5);
    else
        buf_addf(&text, "%s %" PRIu64, version->version, version->time_ms);
    buf_addc(&text, '\0');
    buf_add_number(&text, line_stored_size(version));

    unsigned char digest[SHA256_SIZE];
    if (!crypto_digest(CRYPTO_SHA256, text.data, text.len, digest))
        return false;
    memcpy(tag->bytes, digest, TAG_SIZE);
    return true;
}

const char *tag_format(const struct file_tag *tag, char text[TAG_LENGTH + 1])
{
    /* Each half has 40 bits, which are eight characters. */
    for (size_t half = 0; half < 2; half++) {
        uint64_t bits = big_endian_decode(tag->bytes + 5 * half, 5);
        for (size_t i = 0; i < 8; i++)
            text[8 * half + i] = BASE32[bits >> (35 - 5 * i) & 31];
    }
    text[TAG_LENGTH] = '\0';
    return text;
}

bool tag_parse(struct file_tag *tag, const char *text, size_t len)
{
    if (len != TAG_LENGTH || strspn(text, BASE32) < TAG_LENGTH)
        return false;

    for (size_t half = 0; half < 2; half++) {
        uint64_t bits = 0;
        for (size_t i = 0; i < 8; i++)
            bits = bits << 5 | (uint64_t)(strchr(BASE32, text[8 * half + i]) - &BASE32[0]);
        for (size_t i = 0; i < 5; i++)
            tag->bytes[5 * half + i] = (unsigned char)(bits >> (32 - 8 * i));
    }
    return true;
}

/* Returns the start of an extension such as ".jpg", or the end of the name. */
static const char *find_extension(const char *name)
{
    const char *dot = strrchr(name, '.');
    size_t len = dot ? strlen(dot + 1) : 0;
    bool is_extension = len && len <= EXTENSION_MAX && strspn(dot + 1, ALPHANUMERICS) == len;
    return is_extension ? dot : name + strlen(name);
}

bool tag_of_file(struct file_tag *tag, const char *name)
{
    const char *tilde = strrchr(name, '~');
    const char *end = tilde ? find_extension(tilde) : NULL;
    if (tilde && tag_parse(tag, tilde + 1, (size_t)(end - tilde - 1)))
        return true;

    char hash[BLOCK_DIGEST_HEX + 1];
    block_digest_hash128(name, strlen(name), hash);
    (void)hex_decode(tag->bytes, hash, TAG_SIZE);
    return false;
}

/* --- Names --- */

/* Returns whether Windows and rclone leave a character of `len` bytes alone. rclone uses U+201B,
 * the control pictures and the full-width forms to escape other characters. */
static bool is_portable(const char *character, size_t len)
{
    const unsigned char *bytes = (const unsigned char *)character;
    if (len == 1)
        return *bytes >= ' ' && !strchr("<>:\"\\|?*~\x7f", *character);
    if (len != 3)
        return len == 2;

    unsigned code = (bytes[0] & 15U) << 12 | (bytes[1] & 63U) << 6 | (bytes[2] & 63U);
    bool is_escape = code == 0x201b || (code >= 0x2400 && code <= 0x2421);
    return !is_escape && (code < 0xff00 || (code > 0xff5f && code < 0xfffd));
}

static bool is_device_name(const char *part)
{
    size_t len = strcspn(part, ". ");
    if (len == 4 && part[3] >= '0' && part[3] <= '9')
        return text_choice("com|lpt", part, 3) >= 0;
    return text_choice("con|prn|aux|nul", part, len) >= 0;
}

/* Appends one component of a path. It is never empty or hidden, and is never a name that larder or
 * the file system uses at the top of TARGET. */
static void add_part(struct buf *name, const char *part, size_t len, size_t max)
{
    char safe[PART_MAX + 1] = "";
    size_t count = 0;
    for (size_t at = 0, step; at < len; at += step) {
        size_t valid = text_utf8(part + at, len - at);
        bool is_kept = is_portable(part + at, valid);
        step = valid ? valid : 1;
        if (count + step > max)
            break;
        memcpy(safe + count, is_kept ? part + at : "_", is_kept ? step : 1);
        count += is_kept ? step : 1;
    }

    if (count && strchr(" .@$#", safe[0]))
        safe[0] = '_';
    if (count && strchr(" .", safe[count - 1]))
        safe[count - 1] = '_';
    bool is_taken = text_is_one_of("README.txt|lost+found|System Volume Information", safe);
    if (!count || is_taken || is_device_name(safe))
        buf_addc(name, '_');
    buf_adds(name, safe);
}

void tag_name_file(struct buf *name, const struct key *key, const struct file_tag *tag,
                   bool is_encrypted)
{
    const size_t start = name->len;
    const size_t part_max = is_encrypted ? ENCRYPTED_PART_MAX : PART_MAX;
    const size_t folders_max = is_encrypted ? ENCRYPTED_FOLDERS_MAX : FOLDERS_MAX;
    const char *last = strrchr(key->bytes, '/') + 1, *part = key->bytes + 1;
    for (size_t depth = 0; part < last && depth < folders_max; depth++) {
        size_t len = strcspn(part, "/"), before = name->len;
        add_part(name, part, len, part_max);
        if (name->len - start > FOLDER_BYTES_MAX) {
            buf_truncate(name, before);
            break;
        }
        buf_addc(name, '/');
        part += len + 1;
    }

    char text[TAG_LENGTH + 1];
    const char *extension = find_extension(last);
    add_part(name, last, (size_t)(extension - last), part_max);
    buf_addf(name, "~%s%s", tag_format(tag, text), extension);
}
