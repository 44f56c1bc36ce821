/* Feeds a form to the multipart parser in pieces, for its unit test and its fuzzer. */
#pragma once

#include "common/http/multipart.h"

/* The input arrives `step` bytes at a time, and the file is consumed `bite` bytes at a time. The
 * caller frees `form` and `file`. */
static inline enum multipart_result read_form(struct multipart *form, const char *body, size_t len,
                                              size_t step, size_t bite, struct buf *file)
{
    enum multipart_result result = MULTIPART_MORE;
    size_t at = 0;
    if (!multipart_begin(form, "multipart/form-data; boundary=\"B-B\""))
        return MULTIPART_MALFORMED;
    for (size_t have = 0; have < len && result == MULTIPART_MORE;) {
        have += len - have < step ? len - have : step;
        result = multipart_read_fields(form, body, have, &at);
    }
    while (!result && at < len) {
        const char *piece = NULL;
        size_t piece_len = 0;
        at +=
            multipart_next(form, body + at, len - at < step ? len - at : step, &piece, &piece_len);
        if (!piece_len)
            continue;
        size_t taken = piece_len < bite ? piece_len : bite;
        buf_add(file, piece, taken);
        at += multipart_take(form, taken);
    }
    return result ? result : multipart_end(form);
}
