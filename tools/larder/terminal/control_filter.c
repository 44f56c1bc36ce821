/*
 * Filters control characters out of text for a terminal. Bytes that may start a colour sequence, a
 * CRLF or a UTF-8 character are held back until the sequence is complete or turns out to be
 * invalid.
 */
#include "tools/larder/terminal/control_filter.h"

#include "common/base/buf.h"
#include "common/base/control_characters.h"
#include "common/base/text.h"

enum { ESC = 0x1b, DEL = 0x7f, C1_LEAD = 0xc2, BIDI_LEAD = 0xe2, UTF8_MAX = 4 };

static bool is_c1(unsigned char byte)
{
    return byte >= 0x80 && byte < 0xa0;
}

/* Appends a single byte, in a visible form if it is a control character. Bytes from 0xA0 up are
 * left unchanged, because they may be Latin-1 text. */
static void add_byte(unsigned char byte, struct buf *out)
{
    if (is_c1(byte))
        buf_addf(out, "<%02X>", byte);
    else if (byte == DEL || (byte < ' ' && byte != '\n' && byte != '\t'))
        buf_addf(out, "^%c", byte ^ 0x40);
    else
        buf_addc(out, (char)byte);
}

/* Appends the held bytes one by one, because they did not form a valid sequence. */
static void release(struct control_filter *filter, struct buf *out)
{
    for (size_t i = 0; i < filter->held_len; i++)
        add_byte(filter->held[i], out);
    filter->held_len = 0;
}

/*
 * Returns whether the byte can continue the held sequence. After "ESC [", the range from '0' to ';'
 * covers the digits and the separators of a colour's parameters.
 */
static bool continues(const struct control_filter *filter, unsigned char byte)
{
    if (filter->held[0] == '\r')
        return byte == '\n';
    if (filter->held[0] != ESC)
        return (byte & 0xc0) == 0x80 && filter->held_len < UTF8_MAX;
    if (filter->held_len == 1)
        return byte == '[';
    return filter->held_len < sizeof filter->held &&
           ((byte >= '0' && byte <= ';') || byte == 'm' || (byte == 'K' && filter->held_len == 2));
}

/* Returns whether the held colour sequence has no parameters other than zeros. */
static bool is_reset(const struct control_filter *filter)
{
    for (size_t i = 2; i + 1 < filter->held_len; i++)
        if (filter->held[i] != '0')
            return false;
    return true;
}

/* Appends the held bytes if they form a complete sequence. "Erase to the end of the line" (ESC [
 * K), which gcc and grep print after each colour, is dropped. */
static void pass_if_complete(struct control_filter *filter, struct buf *out)
{
    unsigned char first = filter->held[0], last = filter->held[filter->held_len - 1];
    bool is_complete;
    if (first == ESC)
        is_complete = last == 'm' || last == 'K';
    else
        is_complete = first == '\r' || text_utf8(filter->held, filter->held_len);
    if (!is_complete)
        return;

    if (first == ESC && last == 'm')
        filter->coloured = !is_reset(filter);
    if (first == BIDI_LEAD && control_code(filter->held) >= 0)
        buf_addf(out, "<U+%04X>", (unsigned)control_code(filter->held));
    else if (first == C1_LEAD && is_c1(last))
        add_byte(last, out);
    else if (last != 'K')
        buf_add(out, filter->held, filter->held_len);
    filter->held_len = 0;
}

void control_filter_add(struct control_filter *filter, const char *text, size_t len,
                        struct buf *out)
{
    for (size_t i = 0; i < len; i++) {
        unsigned char byte = (unsigned char)text[i];
        if (filter->held_len && continues(filter, byte)) {
            filter->held[filter->held_len++] = byte;
            pass_if_complete(filter, out);
            continue;
        }

        release(filter, out);
        if (byte == ESC || byte == '\r' || byte >= C1_LEAD)
            filter->held[filter->held_len++] = byte;
        else
            add_byte(byte, out);
    }
}

void control_filter_end(struct control_filter *filter, struct buf *out)
{
    release(filter, out);
    if (filter->coloured)
        buf_adds(out, "\033[0m");
    filter->coloured = false;
}
