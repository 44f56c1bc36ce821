/* The console's selections, whose rows must stay inside their folder, and its previews of text. */
#include "tools/larder/console/objects/selection.h"

#include <string.h>

#include "common/base/buf.h"
#include "tests/fuzz/fuzz.h"
#include "tools/larder/console/objects/preview.h"

static void check_rows(const char *folder, const struct buf *form)
{
    struct selection selection = {.folder = folder, .form = form};
    struct selected row;
    while (selection_next(&selection, &row)) {
        check(strlen(row.key.bytes) == row.key.len, "a key has no NUL");
        check(!strncmp(row.key.bytes, folder, strlen(folder)), "a row is inside the folder");
        check(!key_is_admin(row.key.bytes, row.key.len), "a row is not an admin route");
        check(!row.folder || row.key.len > strlen(folder), "a row is not the folder itself");
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct buf input = {}, text = {};
    buf_add(&input, bytes, len);
    check_rows("/", &input);
    check_rows("/bucket/folder/", &input);
    if (preview_text(&text, &input))
        check(strlen(buf_text(&text)) == text.len, "text has no NUL");
    buf_free(&input);
    buf_free(&text);
    return 0;
}
