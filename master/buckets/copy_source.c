/* Converts the spellings of a copy's source to the form of a request's path. */
#include "master/buckets/copy_source.h"

#include <string.h>
#include <strings.h>

#include "common/base/buf.h"

#define VERSION "?versionId="

const char *copy_source_split(const char *source, struct buf *path)
{
    const char *version = strstr(source, VERSION);
    size_t len = version ? (size_t)(version - source) : strlen(source);
    if (*source != '/' && strncasecmp(source, "%2F", 3) != 0)
        buf_addc(path, '/');

    /* A client that escapes every slash, as Go CDK does, has encoded the source like the value of a
     * query parameter, in which "+" is a space. */
    bool plus_is_space = !memchr(source, '/', len);
    for (size_t i = 0; i < len; i++) {
        if (source[i] == '+' && plus_is_space)
            buf_adds(path, "%20");
        else
            buf_addc(path, source[i]);
    }

    return version ? version + strlen(VERSION) : NULL;
}
