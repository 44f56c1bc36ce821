/* What must hold for the upload of any line of a list. The fuzzer and a unit test share it. */
#pragma once

#include <strings.h>

#include "common/base/text.h"
#include "tools/larder/offsite/restore/version_request.h"

/* Returns whether each of the request's headers only describes the uploaded object. */
static inline bool version_request_only_uploads(const struct version_request *request)
{
    static const char names[] =
        "Content-MD5|Content-Type|Content-Disposition|Content-Encoding|Content-Language|"
        "Cache-Control|Expires|x-amz-larder-import|x-amz-tagging|x-amz-object-lock-mode|"
        "x-amz-object-lock-retain-until-date|x-amz-object-lock-legal-hold|x-amz-checksum-crc32|"
        "x-amz-checksum-crc32c|x-amz-checksum-crc64nvme|x-amz-checksum-sha1|x-amz-checksum-sha256";

    const char *at = buf_text(&request->headers);
    for (const char *end; (end = strchr(at, '\n')); at = end + 1) {
        bool is_metadata = !strncasecmp(at, "x-amz-meta-", strlen("x-amz-meta-"));
        if (!is_metadata && text_choice(names, at, strcspn(at, ":")) < 0)
            return false;
    }
    return !*at && !strchr(buf_text(&request->headers), '\r');
}
