/*
 * Names a download. A browser takes a file's name from the last URL of a redirect, which is the
 * path of a replica (name.h). A volume server therefore sends the name in Content-Disposition.
 */
#pragma once

#include <stddef.h>

/* With "inline", a browser still shows the types that it can show (RFC 6266). */
#define DOWNLOAD_NAME_PREFIX "inline; filename*=UTF-8''"

enum {
    DOWNLOAD_NAME_MAX = 255, /* A longer name loses its start, so that it keeps its extension. */
    DOWNLOAD_NAME_HEADER = sizeof DOWNLOAD_NAME_PREFIX + (size_t)3 * DOWNLOAD_NAME_MAX
};

/* Writes the header's value for the percent-encoded path of a request to a volume server. The name
 * is the last component of the key, with '_' for each byte that is not valid UTF-8. Returns false
 * if the path does not encode a key, or if the key ends in '/'. */
[[nodiscard]] bool download_name_header(char value[DOWNLOAD_NAME_HEADER], const char *path,
                                        size_t len);
