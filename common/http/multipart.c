/*
 * Parses a multipart/form-data body: first its fields, and then its file, as the bytes arrive.
 *
 * A delimiter is CRLF, "--" and the boundary. A boundary contains no CR, so a partial match that
 * fails cannot contain the start of another delimiter. The file's scanner relies on that.
 */
#include "common/http/multipart.h"

#include <string.h>
#include <strings.h>

#include "common/format/objects/key.h"

#define TYPE        "multipart/form-data"
#define DISPOSITION "\r\nContent-Disposition:"

/* --- Headers --- */

/* Appends a quoted string to `out`, and returns its end. Browsers do not escape a backslash, but
 * other clients escape a quote with one. A quote after a backslash therefore ends the string only
 * if it also ends the parameter. */
static const char *read_quoted(const char *at, struct buf *out)
{
    for (at++; *at && *at != '"'; at++) {
        if (at[0] == '\\' && at[1] == '"' && at[2] && at[2] != ';')
            at++;
        buf_addc(out, *at);
    }
    return at;
}

/* Sets `out` to a parameter of a header value such as `form-data; name="key"`. Returns false, and
 * leaves `out` empty, if there is no such parameter. */
static bool find_parameter(const char *at, const char *name, struct buf *out)
{
    buf_truncate(out, 0);
    while ((at = strchr(at, ';'))) {
        at += strspn(at, "; \t");
        size_t len = strcspn(at, "=; \t");
        bool wanted = len == strlen(name) && !strncasecmp(at, name, len);

        at += len + strspn(at + len, "= \t");
        if (*at == '"')
            at = read_quoted(at, out);
        else
            buf_add(out, at, strcspn(at, "; \t"));
        if (wanted)
            return true;
        buf_truncate(out, 0);
    }
    return false;
}

bool multipart_is_form(const char *content_type)
{
    return content_type && strcspn(content_type, "; \t") == strlen(TYPE) &&
           !strncasecmp(content_type, TYPE, strlen(TYPE));
}

bool multipart_begin(struct multipart *form, const char *content_type)
{
    SCOPED_BUF boundary = {};
    *form = (struct multipart){};
    if (!find_parameter(content_type, "boundary", &boundary))
        return false;
    if (!boundary.len || boundary.len > MULTIPART_BOUNDARY_MAX || strpbrk(boundary.data, "\r\n"))
        return false;

    char *end = stpcpy(stpcpy(form->delimiter, "\r\n--"), boundary.data);
    form->delimiter_len = (size_t)(end - form->delimiter);
    return true;
}

void multipart_free(struct multipart *form)
{
    buf_free(&form->fields);
    buf_free(&form->filename);
    buf_free(&form->tail);
}

/* Reads the file's name. The parameter filename* (RFC 8187) takes precedence if it is in UTF-8. */
static void read_filename(const char *disposition, struct buf *name)
{
    const size_t skip = strlen("UTF-8''");
    long len = -1;
    if (find_parameter(disposition, "filename*", name) &&
        !strncasecmp(buf_text(name), "UTF-8''", skip))
        len = key_decode(name->data, name->len, name->data + skip, name->len - skip);
    if (len >= 0 && !memchr(name->data, 0, (size_t)len))
        buf_truncate(name, (size_t)len);
    else
        (void)find_parameter(disposition, "filename", name);

    /* Remove any directories from the name. */
    size_t from = name->len;
    while (from && name->data[from - 1] != '/' && name->data[from - 1] != '\\')
        from--;
    if (from) {
        memmove(name->data, name->data + from, name->len - from);
        buf_truncate(name, name->len - from);
    }
}

/* --- Fields --- */

struct part {
    struct buf disposition, name;
    const char *content;
};

/* Parses the headers of the part that follows a delimiter. Returns MULTIPART_FILE_COUNT if that was
 * the closing delimiter. */
static enum multipart_result read_part(const char *at, const char *end, struct part *part)
{
    if (end - at < 2)
        return MULTIPART_MORE;
    if (!memcmp(at, "--", 2))
        return MULTIPART_FILE_COUNT;

    while (at < end && (*at == ' ' || *at == '\t'))
        at++;
    if (at < end && *at != '\r')
        return MULTIPART_MALFORMED;
    const char *blank = memmem(at, (size_t)(end - at), "\r\n\r\n", 4);
    if (!blank)
        return MULTIPART_MORE;

    /* Find Content-Disposition among the headers, which end at the empty line. */
    while (at < blank && ((size_t)(blank - at) < strlen(DISPOSITION) ||
                          strncasecmp(at, DISPOSITION, strlen(DISPOSITION)) != 0))
        at++;
    if (at == blank)
        return MULTIPART_MALFORMED;
    at += strlen(DISPOSITION);
    const char *line_end = memchr(at, '\r', (size_t)(blank + 1 - at));

    buf_truncate(&part->disposition, 0);
    buf_add(&part->disposition, at, (size_t)(line_end - at));
    part->content = blank + 4;
    bool named = find_parameter(buf_text(&part->disposition), "name", &part->name);
    return named ? MULTIPART_OK : MULTIPART_MALFORMED;
}

/* Parses the parts from form->parsed on, and appends them to `fields` unless that is NULL. Returns
 * MULTIPART_OK if `part` is the file. */
static enum multipart_result find_file(struct multipart *form, const char *body, size_t len,
                                       struct buf *fields, struct part *part)
{
    for (;;) {
        enum multipart_result result = read_part(body + form->parsed, body + len, part);
        if (result || !strcasecmp(buf_text(&part->name), "file"))
            return result;

        const char *end = memmem(part->content, (size_t)(body + len - part->content),
                                 form->delimiter, form->delimiter_len);
        if (!end)
            return MULTIPART_MORE;
        size_t size = (size_t)(end - part->content);
        form->parsed = (size_t)(end - body) + form->delimiter_len;
        if (!fields)
            continue;

        if (memchr(part->content, 0, size))
            return MULTIPART_MALFORMED;
        buf_add(fields, buf_text(&part->name), part->name.len + 1);
        buf_add(fields, part->content, size);
        buf_addc(fields, 0);
    }
}

static void part_free(struct part *part)
{
    buf_free(&part->disposition);
    buf_free(&part->name);
}

/* The first delimiter needs no CRLF before it, if it starts the body. */
static bool find_first_delimiter(struct multipart *form, const char *body, size_t len)
{
    size_t bare = form->delimiter_len - 2;
    if (len >= bare && !memcmp(body, form->delimiter + 2, bare)) {
        form->parsed = bare;
    } else {
        const char *found = memmem(body, len, form->delimiter, form->delimiter_len);
        if (found)
            form->parsed = (size_t)(found - body) + form->delimiter_len;
    }
    return form->parsed != 0;
}

enum multipart_result multipart_read_fields(struct multipart *form, const char *body, size_t len,
                                            size_t *file_at)
{
    struct part part = {};
    enum multipart_result result = MULTIPART_MORE;
    if (len > MULTIPART_FIELDS_MAX)
        len = MULTIPART_FIELDS_MAX;

    if (form->parsed || find_first_delimiter(form, body, len))
        result = find_file(form, body, len, &form->fields, &part);
    if (!result) {
        read_filename(buf_text(&part.disposition), &form->filename);
        *file_at = (size_t)(part.content - body);
    }
    part_free(&part);

    return result == MULTIPART_MORE && len == MULTIPART_FIELDS_MAX ? MULTIPART_TOO_LARGE : result;
}

bool multipart_next_field(const struct buf *fields, size_t *at, const char **name,
                          const char **value)
{
    if (*at >= fields->len)
        return false;
    *name = fields->data + *at;
    *value = *name + strlen(*name) + 1;
    *at = (size_t)(*value - fields->data) + strlen(*value) + 1;
    return true;
}

const char *multipart_field(const struct buf *fields, const char *name)
{
    const char *found, *value;
    for (size_t at = 0; multipart_next_field(fields, &at, &found, &value);)
        if (!strcasecmp(found, name))
            return value;
    return NULL;
}

/* --- The file --- */

/* Returns the number of bytes before the first delimiter, or before a start of one at the end. */
static size_t content_length(const struct multipart *form, const char *data, size_t len)
{
    const char *found = memmem(data, len, form->delimiter, form->delimiter_len);
    if (found)
        return (size_t)(found - data);

    size_t window = len < form->delimiter_len ? len : form->delimiter_len;
    found = memrchr(data + len - window, '\r', window);
    if (found && !memcmp(found, form->delimiter, (size_t)(data + len - found)))
        return (size_t)(found - data);
    return len;
}

size_t multipart_next(struct multipart *form, const char *data, size_t len, const char **piece,
                      size_t *piece_len)
{
    if (form->file_ended) {
        if (!multipart_overflows(form))
            buf_add(&form->tail, data, len);
        return len;
    }

    /*
     * Compare the input with the rest of the delimiter. If they differ, the bytes that have matched
     * so far were content, and are returned first.
     */
    if (form->spill_at == form->spill_end) {
        size_t missing = form->delimiter_len - form->matched, n = len < missing ? len : missing;
        if (!memcmp(data, form->delimiter + form->matched, n)) {
            form->matched += n;
            form->file_ended = n == missing;
            return n;
        }
        form->spill_at = 0;
        form->spill_end = form->matched;
        form->matched = 0;
    }

    if (form->spill_at < form->spill_end) {
        *piece = form->delimiter + form->spill_at;
        *piece_len = form->spill_end - form->spill_at;
    } else {
        *piece = data;
        *piece_len = content_length(form, data, len);
    }
    return 0;
}

size_t multipart_take(struct multipart *form, size_t len)
{
    if (form->spill_at == form->spill_end)
        return len;
    form->spill_at += len;
    return 0;
}

bool multipart_overflows(const struct multipart *form)
{
    return form->tail.len > MULTIPART_FIELDS_MAX;
}

enum multipart_result multipart_end(struct multipart *form)
{
    struct part part = {};
    size_t len = multipart_overflows(form) ? MULTIPART_FIELDS_MAX : form->tail.len;

    /*
     * Parse what follows the file. Finding another file is an error. Finding none is the expected
     * result, which find_file() reports as MULTIPART_FILE_COUNT.
     */
    form->parsed = 0;
    enum multipart_result result = find_file(form, buf_text(&form->tail), len, NULL, &part);
    part_free(&part);

    if (result == MULTIPART_OK)
        return MULTIPART_FILE_COUNT;
    if (multipart_overflows(form))
        return MULTIPART_TOO_LARGE;
    if (result == MULTIPART_FILE_COUNT)
        return MULTIPART_OK;
    return result == MULTIPART_MORE ? MULTIPART_MALFORMED : result;
}
