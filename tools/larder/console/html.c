/* This file implements html(), the template function that escapes all text on the console's
 * pages. */
#include "tools/larder/console/html.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/base/buf.h"
#include "common/base/text.h"
#include "common/format/objects/key.h"
#include "tools/larder/terminal/output.h"

/* Returns true for the UTF-8 encodings of U+202A to U+202E and U+2066 to U+2069. These characters
 * change the direction of text, and can make "gpj.exe" look like "exe.jpg". */
static bool is_bidi_control(const unsigned char c[3])
{
    return c[0] == 0xe2 && ((c[1] == 0x80 && c[2] >= 0xaa && c[2] <= 0xae) ||
                            (c[1] == 0x81 && c[2] >= 0xa6 && c[2] <= 0xa9));
}

static void add_text(struct buf *out, const char *text, size_t len)
{
    for (size_t i = 0, n; i < len; i += n) {
        const unsigned char *at = (const unsigned char *)text + i;
        n = text_utf8(at, len - i);
        if (!n || iscntrl(*at) || (n == 3 && is_bidi_control(at))) {
            buf_addf(out, "%%%02X", *at);
            n = 1;
        } else if (strchr("<>&\"'", *at)) {
            buf_addf(out, "&#%d;", *at);
        } else {
            buf_add(out, at, n);
        }
    }
}

static void add_lines(struct buf *out, const char *text)
{
    while (*text) {
        size_t len = strcspn(text, "\t\r\n"), spaces = strspn(text + len, "\t\r\n");
        add_text(out, text, len);
        buf_add(out, text + len, spaces);
        text += len + spaces;
    }
}

/* Implements $j. JSON allows DEL and the bidirectional controls in a string. They are written as
 * \uXXXX, because the usual %XX would change the document's meaning. */
static void add_json(struct buf *out, const char *text)
{
    SCOPED_BUF escaped = {};
    for (size_t i = 0, len = strlen(text); i < len; i++) {
        const unsigned char *at = (const unsigned char *)text + i;
        if (len - i >= 3 && is_bidi_control(at)) {
            buf_addf(&escaped, "\\u%04x", 0x2000 | (at[1] & 0x3f) << 6 | (at[2] & 0x3f));
            i += 2;
        } else if (*at == 0x7f) {
            buf_adds(&escaped, "\\u007f");
        } else {
            buf_addc(&escaped, text[i]);
        }
    }

    add_lines(out, buf_text(&escaped));
}

static void add_sentence(struct buf *out, const char *text)
{
    const char *begin, *end;
    size_t word = strspn(text, "abcdefghijklmnopqrstuvwxyz");
    if (word && text[word] == ' ') /* Capitalize a plain word, but not a name such as host:3001. */
        buf_addc(out, (char)toupper((unsigned char)*text++));

    /* Show each quoted command as code. */
    while ((begin = strstr(text, "'larder")) && (end = strchr(begin + 1, '\''))) {
        add_text(out, text, (size_t)(begin - text));
        buf_adds(out, "<code>");
        add_text(out, begin + 1, (size_t)(end - begin - 1));
        buf_adds(out, "</code>");
        text = end + 1;
    }
    add_text(out, text, strlen(text));
}

static void add_bytes(struct buf *out, uint64_t bytes)
{
    static const char *const units[] = {"B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"};
    double amount = (double)bytes;
    size_t unit = 0;
    for (; amount >= 1000; unit++)
        amount /= 1024;
    int decimals = unit > 0 && amount < 10 ? 1 : 0;
    buf_addf(out, "%.*f&nbsp;%s", decimals, amount, units[unit]);
}

static void add_date(struct buf *out, uint64_t ms)
{
    char text[40];
    struct tm parts;
    time_t seconds = (time_t)(ms / 1000);
    if (!ms || !localtime_r(&seconds, &parts))
        return;

    /* A past time needs its seconds, because a restore to it must include what was stored then. */
    bool has_passed = seconds <= time(NULL) + 1;

    /* Show the zone as an offset, because abbreviations such as IST are ambiguous. */
    long minutes = labs(parts.tm_gmtoff) / 60;
    buf_add(out, text, strftime(text, sizeof text, "<time>%Y-%m-%d %H:%M", &parts));
    if (has_passed)
        buf_addf(out, ":%02d", parts.tm_sec);
    buf_addc(out, ' ');
    if (minutes)
        buf_addf(out, "%c%02ld:%02ld", parts.tm_gmtoff < 0 ? '-' : '+', minutes / 60, minutes % 60);
    else
        buf_adds(out, "UTC");
    buf_adds(out, "</time>");
}

/* Appends literal markup, and adds a field with a new form ID before each CSRF token in it. */
static void add_with_form_ids(struct buf *out, const char *markup, size_t len)
{
    static const char tag[] = "<input type=hidden name=token";
    static _Atomic uint64_t forms;
    const char *end = markup + len;

    for (const char *field; (field = memmem(markup, (size_t)(end - markup), tag, strlen(tag)));) {
        buf_add(out, markup, (size_t)(field - markup));
        buf_addf(out, "<input type=hidden name=" HTML_FORM_ID " value=%" PRIu64 ">%s",
                 atomic_fetch_add(&forms, 1), tag);
        markup = field + strlen(tag);
    }
    buf_add(out, markup, (size_t)(end - markup));
}

/* Appends literal markup, and adds autocomplete=off to each form in it. After Back or a reload, a
 * browser would otherwise restore ticks and choices by their position. If the list has changed
 * meanwhile, they would land on other objects or policies. */
static void add_markup(struct buf *out, const char *markup, size_t len)
{
    static const char tag[] = "<form";
    const char *end = markup + len;

    for (const char *form; (form = memmem(markup, (size_t)(end - markup), tag, strlen(tag)));) {
        add_with_form_ids(out, markup, (size_t)(form - markup));
        buf_adds(out, "<form autocomplete=off");
        markup = form + strlen(tag);
    }
    add_with_form_ids(out, markup, (size_t)(end - markup));
}

void html(struct buf *out, const char *markup, ...)
{
    va_list args;
    uint64_t number = 0;
    const char *text = "";

    va_start(args, markup);
    for (const char *mark; (mark = strchr(markup, '$')); markup = mark + 2) {
        add_markup(out, markup, (size_t)(mark - markup));

        if (strchr("tljsu", mark[1]))
            text = va_arg(args, const char *);
        else if (mark[1] != 'p')
            number = va_arg(args, uint64_t);

        switch (mark[1]) {
        case 't':
            add_text(out, text, strlen(text));
            break;
        case 'l':
            add_lines(out, text);
            break;
        case 'j':
            add_json(out, text);
            break;
        case 's':
            add_sentence(out, text);
            break;
        case 'u':
            key_encode(out, text, strlen(text));
            break;
        case 'i':
            buf_addf(out, "%" PRIu64, number);
            break;
        case 'n':
            progress_number(out, number);
            break;
        case 'b':
            add_bytes(out, number);
            break;
        case 'd':
            add_date(out, number);
            break;
        default:
            buf_adds(out, number == 1 ? "" : "s");
        }
    }

    va_end(args);
    add_markup(out, markup, strlen(markup));
}

bool html_looks_same(const char *text, const char *other)
{
    SCOPED_BUF shown = {}, other_shown = {};
    add_text(&shown, text, strlen(text));
    add_text(&other_shown, other, strlen(other));
    return strcmp(buf_text(&shown), buf_text(&other_shown)) == 0;
}
