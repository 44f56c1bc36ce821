/* Reads a passphrase in the forms in which editors save it, and keeps it for this process. */
#include "tools/larder/offsite/passphrase.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "common/base/files/file_advice.h"
#include "common/base/text.h"
#include "tools/larder/terminal/output.h"

#define WHITE_SPACE " \t\r\n"

/* UTF-16 takes up to twice the bytes. A file that fills this buffer has too long a passphrase. */
enum { FILE_MAX = 4 * PASSPHRASE_MAX };

static char given[PASSPHRASE_MAX + 1], saved[PASSPHRASE_MAX + 1], saved_location[PATH_MAX];

/* Returns NULL if the text is one line that can open a TARGET, and otherwise why not. A new TARGET
 * demands more (terminal/typed_secret.h). */
static const char *find_flaw(const char *text, size_t len)
{
    if (!len)
        return "it is empty";
    if (len > PASSPHRASE_MAX)
        return "it is longer than 1,024 bytes";

    for (size_t at = 0, step; at < len; at += step) {
        step = text_utf8(text + at, len - at);
        if (text[at] == '\r' || text[at] == '\n')
            return "it has more than one line";
        if (!step || ((unsigned char)text[at] < ' ' && text[at] != '\t'))
            return "it is not text in UTF-8 or UTF-16";
    }
    return NULL;
}

const char *passphrase_parse(struct buf *passphrase, const char *content, size_t len)
{
    SCOPED_BUF text = {};
    if (len >= FILE_MAX)
        return "it is longer than 1,024 bytes";
    if (!text_decode(&text, content, len))
        return "it cannot be converted to UTF-8";

    const char *start = buf_text(&text), *end = start + text.len;
    start += strspn(start, WHITE_SPACE);
    while (end > start && end[-1] && strchr(WHITE_SPACE, end[-1]))
        end--;

    const char *flaw = find_flaw(start, (size_t)(end - start));
    if (flaw)
        return flaw;
    buf_add(passphrase, start, (size_t)(end - start));
    return NULL;
}

bool passphrase_use_file(const char *path)
{
    char content[FILE_MAX];
    FILE *file = fopen(path, "rbe");
    size_t len = file ? fread(content, 1, sizeof content, file) : 0;
    int error = !file || ferror(file) ? errno : 0;
    if (file)
        (void)fclose(file);

    if (error) {
        output_error("cannot read the passphrase file %s: %s. Give the path of a file, and not the "
                     "passphrase itself",
                     file_advice_secret_name(path), strerror(error));
        return false;
    }

    SCOPED_BUF passphrase = {};
    const char *why = passphrase_parse(&passphrase, content, len);
    if (why) {
        output_error("cannot use the passphrase file %s, because %s. Save the passphrase as one "
                     "line of text",
                     path, why);
        return false;
    }
    (void)snprintf(given, sizeof given, "%s", buf_text(&passphrase));
    return true;
}

void passphrase_note_saved(const char *location, const char *passphrase)
{
    (void)snprintf(saved_location, sizeof saved_location, "%s", location);
    (void)snprintf(saved, sizeof saved, "%s", passphrase);
}

const char *passphrase_for(const char *location)
{
    if (*given)
        return given;
    return strcmp(location, saved_location) ? "" : saved;
}
