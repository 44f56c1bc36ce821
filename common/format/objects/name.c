/*
 * This file converts keys to the file names that name.h describes, and back.
 *
 * name_parse() accepts a name in larder's naming only if name_path() would produce exactly that
 * path. A key and a generation therefore have only one such name, and a name has only one key. A
 * stray file is recognized because the MD5 of its supposed key does not match the directories aa
 * and bb.
 *
 * The paths may come from any WebDAV server, so they are not trusted. The buffers are sized for the
 * longest key, and longer input is rejected before it is copied.
 */
#include "common/format/objects/name.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/hashes/md5.h"
#include "common/base/text.h"
#include "common/format/objects/version.h"

enum {
    COMPONENT_MAX = 255, /* The maximum length of a file name on common file systems. */
    SEGMENT_LEN = 250,   /* The bytes of a long name that go into each directory name. */
    /* A fragment's directory names are shorter, so that its suffix is never split. */
    FRAGMENT_SEGMENT_LEN = 200,
    BASE64_MAX = BASE64_LENGTH(KEY_CAPACITY),
    /* parse_mkv() does not look for lost slashes in a name with more slashes than this. */
    GUESS_MAX = 40,
    GENERATION_MAX = 22, /* The length of a '.', a 20-digit generation and a letter. */
    SUFFIX_MAX = GENERATION_MAX + LABEL_TEXT
};

static const struct {
    const char *word, *letter;
} namings[] = {[NAMING_LARDER] = {"larder", ""},
               [NAMING_MKV] = {"mkv", ""},
               [NAMING_VERSION] = {"version", "v"},
               [NAMING_MARKER] = {"marker", "d"},
               [NAMING_NULL_MARKER] = {"null-marker", "n"}};

const char *naming_text(enum naming naming)
{
    return namings[naming].word;
}

bool naming_parse(const char *word, enum naming *naming)
{
    for (enum naming each = NAMING_LARDER; each <= NAMING_NULL_MARKER; each++)
        if (strcmp(word, namings[each].word) == 0) {
            *naming = each;
            return true;
        }
    return false;
}

/* Returns the part of the key that its files are named after; name.h has the rules. */
static struct version_parts named_part(const struct key *key, enum naming naming)
{
    struct version_parts parts;
    if (!version_key_split(key->bytes, key->len, &parts))
        return parts;

    bool uses_full_key = parts.id.kind == VERSION_SIDECAR ||
                         (parts.id.kind != VERSION_NULL && naming_is_null(naming));
    if (uses_full_key)
        return (struct version_parts){.key = key->bytes, .len = key->len};
    return parts;
}

/* Appends a name, and splits it into directories if it is too long for one path component. Each
 * directory name ends in '-', which does not occur in base64, so it cannot collide with another
 * key's file. */
static void add_segments(struct buf *out, const char *name, size_t len, size_t segment_len)
{
    while (len > COMPONENT_MAX) {
        buf_add(out, name, segment_len);
        buf_adds(out, "-/");
        name += segment_len;
        len -= segment_len;
    }
    buf_add(out, name, len);
}

static enum status dirs_for(const struct key *key, enum naming naming, unsigned char dirs[2])
{
    unsigned char digest[MD5_SIZE];
    struct version_parts named = named_part(key, naming);
    enum status st = md5_pair(named.key, named.len, NULL, 0, digest);
    if (!st)
        memcpy(dirs, digest, 2);
    return st;
}

enum status name_dirs(const struct key *key, unsigned char dirs[2])
{
    return dirs_for(key, NAMING_VERSION, dirs);
}

enum status name_path(struct buf *out, const struct key *key, uint64_t generation,
                      enum naming naming, struct label label)
{
    unsigned char dirs[2];
    enum status st = dirs_for(key, naming, dirs);
    if (!st)
        name_path_in(out, dirs, key, generation, naming, label);
    return st;
}

/* Only '/' is replaced, and not '+', so that as many names as possible match minikeyvalue's. */
void name_path_in(struct buf *out, const unsigned char dirs[2], const struct key *key,
                  uint64_t generation, enum naming naming, struct label label)
{
    static const char digits[] = "0123456789abcdef";
    char name[BASE64_MAX + SUFFIX_MAX + 1];
    const char head[] = {'/', digits[dirs[0] >> 4], digits[dirs[0] & 15],
                         '/', digits[dirs[1] >> 4], digits[dirs[1] & 15],
                         '/'};

    struct version_parts named = named_part(key, naming);
    size_t len = base64_encode(name, named.key, named.len);
    if (naming == NAMING_MKV && label_is_fragment(label))
        naming = NAMING_LARDER;
    if (naming != NAMING_MKV)
        for (char *slash = name; (slash = memchr(slash, '/', len - (size_t)(slash - name)));)
            *slash = '_';

    if (generation)
        len += (size_t)snprintf(name + len, GENERATION_MAX + 1, ".%llu%s",
                                (unsigned long long)generation, namings[naming].letter);
    if (label_is_fragment(label)) {
        name[len++] = '.';
        len += strlen(label_text(label, name + len));
    }

    buf_add(out, head, sizeof head);
    if (naming != NAMING_MKV)
        add_segments(out, name, len, label_is_fragment(label) ? FRAGMENT_SEGMENT_LEN : SEGMENT_LEN);
    else
        buf_add(out, name, len);
}

bool name_is_same_in_both(const struct key *key)
{
    char name[BASE64_MAX];
    struct version_parts named = named_part(key, NAMING_LARDER);
    size_t len = base64_encode(name, named.key, named.len);
    return len <= COMPONENT_MAX && !memchr(name, '/', len);
}

/*
 * In minikeyvalue's naming, each '/' in the base64 ends a directory name. That naming is unsafe,
 * and is not used, in these cases:
 *
 * - The text before a '/' is a multiple of four characters long. It is then valid base64 itself, so
 *   the directory could collide with another key's file.
 * - The name contains "//", which web servers merge, or ends in '/'.
 * - A path component would be too long.
 */
enum naming name_choose_naming(const struct key *key, uint64_t generation)
{
    char name[BASE64_MAX];
    size_t len = base64_encode(name, key->bytes, key->len);
    size_t begin = 0; /* The start of the current path component. */
    if (generation || name_is_same_in_both(key))
        return NAMING_LARDER;

    for (size_t i = 0; i <= len; i++) {
        if (i < len && name[i] != '/')
            continue;
        if (i == begin || i - begin > COMPONENT_MAX || (i < len && i % 4 == 0))
            return NAMING_LARDER;
        begin = i + 1;
    }
    return NAMING_MKV;
}

/* Decodes base64 into a key, and checks that the key's MD5 starts with the two bytes in `dirs`.
 * Returns ST_NOT_FOUND if the text is not a key or the MD5 differs. A wrong key passes this check
 * with a probability of 1 in 65,536. */
static enum status decode_key(const char *text, size_t len, const unsigned char dirs[2],
                              struct key *key)
{
    char bytes[KEY_CAPACITY];
    unsigned char actual[2];
    long n = base64_decode(bytes, sizeof bytes, text, len);
    if (n < 0 || key_from_bytes(key, bytes, (size_t)n))
        return ST_NOT_FOUND;

    enum status st = dirs_for(key, NAMING_LARDER, actual);
    if (st)
        return st;
    return memcmp(actual, dirs, sizeof actual) == 0 ? ST_OK : ST_NOT_FOUND;
}

/* Restores slashes that a web server has lost by merging "//" into "/". It tries every way of
 * inserting `missing` slashes next to the existing ones, starting at offset `from`, until
 * decode_key() accepts the result. */
static enum status guess_slashes(char *text, size_t len, size_t from, unsigned missing,
                                 const unsigned char dirs[2], struct key *key)
{
    if (missing == 0)
        return decode_key(text, len, dirs, key);
    for (size_t i = from; i < len; i++) {
        if (text[i] != '/')
            continue;
        memmove(text + i + 1, text + i, len - i);
        enum status st = guess_slashes(text, len + 1, i, missing - 1, dirs, key);
        if (st != ST_NOT_FOUND)
            return st;
        memmove(text + i, text + i + 1, len - i);
    }
    return ST_NOT_FOUND;
}

/*
 * Parses a name in minikeyvalue's naming. A name without a slash is rejected, because it is the
 * same in larder's naming, which has already been tried.
 *
 * A web server may have merged "//" into "/", which shortens the name. The length of complete
 * base64 is a multiple of four, so the name's length shows how many slashes were lost, as long as
 * they were at most three.
 */
static enum status parse_mkv(const char *name, size_t len, const unsigned char dirs[2],
                             struct key *key)
{
    char text[BASE64_MAX + 4];
    size_t slashes = 0;
    for (size_t i = 0; i < len; i++)
        slashes += name[i] == '/';

    /* Missing slashes are guessed only if the name has at most GUESS_MAX slashes. A name with more
     * is probably a stray file, and guessing would be slow. */
    unsigned missing = (unsigned)(4 - len % 4) % 4;
    if (len > BASE64_MAX || slashes == 0 || (missing && slashes > GUESS_MAX))
        return ST_NOT_FOUND;

    memcpy(text, name, len);
    return guess_slashes(text, len, 0, missing, dirs, key);
}

/* Reverses add_segments() and turns '_' back into '/'. `text` must have space for `len` bytes.
 * Returns the new length, or 0 if the name is not in larder's naming. is_canonical() later
 * rejects any wrong splits that this function misses. */
static size_t join_segments(char *text, const char *name, size_t len)
{
    size_t n = 0;
    for (size_t i = 0; i < len; i++) {
        if (name[i] == '-') {
            /* A '-' may appear only at the end of a directory name. */
            if (i + 1 >= len || name[i + 1] != '/')
                return 0;
            i++;
        } else if (name[i] == '/') {
            return 0;
        } else {
            text[n++] = name[i] == '_' ? '/' : name[i];
        }
    }
    return n;
}

/* Returns the label that ends the name, and removes it from *len. */
static struct label split_label(const char *text, size_t *len)
{
    struct label label;
    const char *dot = memrchr(text, '.', *len);
    if (!dot || !label_parse(dot + 1, (size_t)(text + *len - (dot + 1)), &label))
        return REPLICA_LABEL;
    *len = (size_t)(dot - text);
    return label;
}

/* Parses the optional suffix ".GENERATION[LETTER]", and removes it from *len. Returns false if
 * name_path() could not have written the suffix. */
static bool split_generation(const char *text, size_t *len, uint64_t *generation,
                             enum naming *naming)
{
    *naming = NAMING_LARDER;
    *generation = 0;
    const char *dot = memchr(text, '.', *len);
    if (!dot)
        return true;

    size_t digits = (size_t)(text + *len - (dot + 1));
    *len = (size_t)(dot - text);

    /* dot[digits] is the last character, which may be the letter of a naming. */
    for (enum naming each = NAMING_VERSION; each <= NAMING_NULL_MARKER; each++)
        if (dot[digits] == namings[each].letter[0])
            *naming = each;
    if (*naming != NAMING_LARDER)
        digits--;
    return decimal_parse_bytes(dot + 1, digits, generation) && dot[1] != '0';
}

/* Parses a directory name of two hex digits. Upper case is rejected, because name_path() writes
 * lower case and "AB" is a different directory from "ab". */
static bool parse_dir(const char *text, unsigned char *byte)
{
    return !isupper((unsigned char)text[0]) && !isupper((unsigned char)text[1]) &&
           hex_decode(byte, text, 1);
}

/* Returns whether `path` is exactly the path that name_path() gives this file. */
static bool is_canonical(const char *path, size_t len, const unsigned char dirs[2],
                         const struct key *key, uint64_t generation, enum naming naming,
                         struct label label)
{
    SCOPED_BUF canonical = {};
    name_path_in(&canonical, dirs, key, generation, naming, label);
    return canonical.len == len + 1 && memcmp(canonical.data + 1, path, len) == 0;
}

enum status name_parse(const char *path, size_t len, struct key *key, uint64_t *generation,
                       enum naming *naming, struct label *label)
{
    if (len && *path == '/') {
        path++;
        len--;
    }
    if (len < 7 || path[2] != '/' || path[5] != '/' || len > (size_t)2 * BASE64_MAX)
        return ST_NOT_FOUND;

    unsigned char dirs[2];
    if (!parse_dir(path, &dirs[0]) || !parse_dir(path + 3, &dirs[1]))
        return ST_NOT_FOUND;

    const char *name = path + 6;
    size_t name_len = len - 6;

    char text[2 * BASE64_MAX] = "";
    size_t n = join_segments(text, name, name_len);
    enum status st = ST_NOT_FOUND;
    *label = split_label(text, &n);
    if (n && split_generation(text, &n, generation, naming))
        st = decode_key(text, n, dirs, key);
    if (!st && !is_canonical(path, len, dirs, key, *generation, *naming, *label))
        st = ST_NOT_FOUND;
    if (st != ST_NOT_FOUND)
        return st;

    /* The name is not in larder's naming, so try minikeyvalue's. */
    *generation = 0;
    *naming = NAMING_MKV;
    *label = REPLICA_LABEL;
    return parse_mkv(name, name_len, dirs, key);
}
