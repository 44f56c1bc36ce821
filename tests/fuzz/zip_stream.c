/* A response of inspect-data, and the archive in it: entries stay within their limits. */
#include <string.h>

#include "common/format/mc_cipher.h"
#include "common/format/zip_stream.h"
#include "tests/fuzz/fuzz.h"

static bool visit(void *arg, const char *name, const char *start, size_t len)
{
    (void)arg;
    check(start && strlen(name) <= ZIP_NAME_MAX && len <= ZIP_START_MAX, "the limits hold");
    return true;
}

static bool unzip(void *zip, const char *data, size_t len)
{
    return zip_stream_add(zip, data, len);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    const char *data = (const char *)bytes;
    struct zip_stream *zip = zip_stream_new(visit, NULL);
    struct mc_download download = {.write = unzip, .arg = zip};
    if (len && *data == 1)
        (void)(mc_download_add(&download, data, len) && mc_download_end(&download));
    else
        (void)(unzip(zip, data, len / 2) && unzip(zip, data + len / 2, len - len / 2));
    zip_stream_free(zip);
    return 0;
}
