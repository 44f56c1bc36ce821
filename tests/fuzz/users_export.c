/* MinIO's exported users. The input is tried as an archive, and as the files in one. */
#include "tools/larder/import/users_export.h"

#include "tests/fuzz/users_export_checks.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct buf input = {}, archive = {}, content = {};
    buf_add(&input, bytes, len);
    check_archive(&input, &content);
    pack_lines(&archive, buf_text(&input));
    check_archive(&archive, &content);
    buf_free(&input);
    buf_free(&archive);
    buf_free(&content);
    return 0;
}
