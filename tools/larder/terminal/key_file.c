/* Reads a client's encryption key from a file. The key may be raw, in base64 or in hex, and these
 * forms differ in their lengths. */
#include "tools/larder/terminal/key_file.h"

#include <errno.h>
#include <stdio.h>

#include "common/base/buf.h"
#include "common/base/files/file_advice.h"
#include "common/base/text.h"
#include "tools/larder/terminal/output.h"

enum { HEX = 2 * CLIENT_KEY_SIZE, BASE64 = BASE64_LENGTH(CLIENT_KEY_SIZE), FILE_MAX = 1024 };

/* Only line ends may follow the bytes, because a space may belong to the key. */
static bool parse_raw(struct client_key *key, const char *bytes, size_t len)
{
    while (len > CLIENT_KEY_SIZE && (bytes[len - 1] == '\n' || bytes[len - 1] == '\r'))
        len--;
    if (len == CLIENT_KEY_SIZE)
        memcpy(key->bytes, bytes, len);
    return len == CLIENT_KEY_SIZE;
}

/* Skips all white space, because xxd and od wrap their lines. */
static bool parse_encoded(struct client_key *key, const struct buf *text)
{
    char word[HEX + 1];
    size_t len = 0;
    for (size_t i = 0; i < text->len && len < sizeof word; i++)
        if (!strchr(" \t\r\n", text->data[i]))
            word[len++] = text->data[i];
    if (len == BASE64 - 1)
        word[len++] = '='; /* mc takes base64 without padding. */

    if (len == HEX)
        return hex_decode(key->bytes, word, CLIENT_KEY_SIZE);
    if (len != BASE64)
        return false;
    return base64_decode((char *)key->bytes, CLIENT_KEY_SIZE, word, len) == CLIENT_KEY_SIZE;
}

bool key_file_parse(struct client_key *key, const char *content, size_t len)
{
    SCOPED_BUF text = {};
    key->is_set = parse_raw(key, content, len);
    if (key->is_set || len <= CLIENT_KEY_SIZE)
        return key->is_set;

    if (text_decode(&text, content, len))
        key->is_set = parse_raw(key, text.data, text.len) || parse_encoded(key, &text);
    return key->is_set;
}

bool key_file_read(struct client_key *key, const char *path)
{
    char content[FILE_MAX];
    FILE *file = fopen(path, "rbe");
    size_t len = file ? fread(content, 1, sizeof content, file) : 0;
    key->is_set = false;

    if (!file)
        output_error("could not open the key file %s: %s. KEYFILE must be the path of a file that "
                     "contains the key, and not the key itself",
                     file_advice_secret_name(path), strerror(errno));
    else if (ferror(file))
        output_file_error("could not read the key file", path, strerror(errno));
    else if (!key_file_parse(key, content, len))
        output_file_error("found no key in", path,
                          "it must contain 32 bytes, either raw, in base64 or in hex. A root "
                          "password needs --dir");

    if (file)
        (void)fclose(file);
    return key->is_set;
}
