/* Text for a terminal: splitting it changes nothing, and only colours remain as sequences. */
#include "tools/larder/terminal/control_filter.h"

#include <string.h>

#include "common/base/buf.h"
#include "common/base/text.h"
#include "tests/fuzz/fuzz.h"

static void filter_in_pieces(const char *text, size_t len, size_t piece, struct buf *out)
{
    struct control_filter filter = {};
    for (size_t at = 0; at < len; at += piece)
        control_filter_add(&filter, text + at, len - at < piece ? len - at : piece, out);
    control_filter_end(&filter, out);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct buf whole = {}, split = {};
    filter_in_pieces((const char *)bytes, len, len, &whole);
    filter_in_pieces((const char *)bytes, len, 1, &split);
    const char *text = buf_text(&whole);
    check(strlen(text) == whole.len && !strcmp(text, buf_text(&split)),
          "splitting changes nothing");
    for (size_t i = 0; i < whole.len;) {
        const unsigned char *at = (const unsigned char *)text + i;
        size_t n = text_utf8(at, whole.len - i);
        if (*at == 0x1b)
            check(at[1] == '[' && at[2 + strspn(text + i + 2, "0123456789:;")] == 'm', "a colour");
        else if (*at < ' ')
            check(*at == '\t' || *at == '\n' || (*at == '\r' && at[1] == '\n'), "white space");
        check(*at != 0x7f && (n ? *at != 0xc2 || at[1] >= 0xa0 : *at >= 0xa0), "no DEL or C1");
        if (n == 3 && *at == 0xe2) {
            unsigned tail = (unsigned)at[1] << 8 | at[2];
            check((tail < 0x80aa || tail > 0x80ae) && (tail < 0x81a6 || tail > 0x81a9),
                  "no bidirectional control");
        }
        i += n ? n : 1;
    }
    buf_free(&whole);
    buf_free(&split);
    return 0;
}
