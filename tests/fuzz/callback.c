/* The console's redirect URI. The input is a Host header, a newline and the master's setting. */
#include "tools/larder/console/callback.h"

#include <string.h>

#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    SCOPED_BUF input = {};
    struct callback callback = {};
    buf_add(&input, bytes, len);
    char *setting = input.data;
    const char *host = strsep(&setting, "\n");
    if (setting && !callback_locate(&callback, setting, host, len % 2)) {
        size_t path_len = (size_t)callback.path_len;
        check(callback_is_path(callback.path, path_len), "the console serves the path");
        check(strcspn(callback.path, ";\r\n") >= path_len, "the path is safe in a cookie");
        check(!callback.is_fixed || !strcmp(callback.uri.data, setting), "a URL is unchanged");
    }
    buf_free(&callback.uri);
    return 0;
}
