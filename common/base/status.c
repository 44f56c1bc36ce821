/*
 * This file looks up the message and the HTTP status code of an `enum status`. It also converts
 * errno values to statuses, and provides HTTP's reason phrases.
 */
#include "common/base/status.h"

#include <errno.h>
#include <stdcountof.h>
#include <stddef.h>

static const struct {
    int http;
    const char *text;
} statuses[] = {
#define STATUS_ROW(name, http, text) {http, text},
    STATUS_LIST(STATUS_ROW)
#undef STATUS_ROW
};

/* An out-of-range status can only result from memory corruption, but the lookups tolerate it. */
enum { COUNT = countof(statuses) };

const char *status_text(enum status st)
{
    return (size_t)st < COUNT ? statuses[st].text : "unknown error";
}

int status_http(enum status st)
{
    return (size_t)st < COUNT ? statuses[st].http : 500;
}

enum status status_of_errno(int err)
{
    switch (err) {
    case 0:
        return ST_OK;
    case ENOSPC:
    case EDQUOT:
        return ST_NO_SPACE;
    /* ENOTDIR means that a component of the path is a file, so the path cannot exist. */
    case ENOENT:
    case ENOTDIR:
        return ST_NOT_FOUND;
    case EROFS:
        return ST_READ_ONLY;
    case ENOMEM:
        return ST_NO_MEMORY;
    /* Running out of descriptors is a temporary overload, and not a disk failure. */
    case EMFILE:
    case ENFILE:
        return ST_BUSY;
    default:
        return ST_IO;
    }
}

/* The reason phrases of the status codes that larder sends or may receive from a volume server.
 * They come from RFC 9110, section 15, except for 431 (RFC 6585) and 507 (RFC 4918). */
static const char *const reasons[] = {
    [100] = "Continue",
    [200] = "OK",
    [201] = "Created",
    [204] = "No Content",
    [206] = "Partial Content",
    [301] = "Moved Permanently",
    [302] = "Found",
    [304] = "Not Modified",
    [307] = "Temporary Redirect",
    [400] = "Bad Request",
    [401] = "Unauthorized",
    [403] = "Forbidden",
    [404] = "Not Found",
    [405] = "Method Not Allowed",
    [408] = "Request Timeout",
    [409] = "Conflict",
    [410] = "Gone",
    [411] = "Length Required",
    [412] = "Precondition Failed",
    [413] = "Content Too Large",
    [414] = "URI Too Long",
    [416] = "Range Not Satisfiable",
    [422] = "Unprocessable Content",
    [431] = "Request Header Fields Too Large",
    [500] = "Internal Server Error",
    [501] = "Not Implemented",
    [502] = "Bad Gateway",
    [503] = "Service Unavailable",
    [504] = "Gateway Timeout",
    [505] = "HTTP Version Not Supported",
    [507] = "Insufficient Storage",
};

const char *status_reason(int http)
{
    bool listed = (size_t)http < countof(reasons) && reasons[http];
    return listed ? reasons[http] : "Unknown";
}
