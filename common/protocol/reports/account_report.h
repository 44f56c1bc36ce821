/* The response to GET ROUTE_ACCOUNT, which describes the account that has signed the request. */
#pragma once

#include <stddef.h>

#include "common/protocol/wire.h"

/* What the account may do with the keys that begin with a prefix. */
struct prefix_permissions {
    const char *prefix; /* It is percent-encoded. */
    bool list, download;
    bool write;    /* The account may upload or delete. */
    bool settings; /* The account may change the bucket's settings. */
};

/* What the store does with an upload that asks for AES256. */
enum store_encryption {
    ENCRYPTION_UNKNOWN, /* The master has not said. */
    ENCRYPTION_CONFIRMED,
    ENCRYPTION_IGNORED, /* It stores plain text, because of --allow-unencrypted. */
    ENCRYPTION_REFUSED
};

struct account_report {
    struct prefix_permissions may; /* These apply to the request's ?prefix, or to "/". */
    bool has_policies;             /* The account has policies instead of prefixes. */
    bool admin;
    bool keys;      /* The account may manage access keys. */
    bool overwrite; /* The master runs with --overwrite. */
    enum store_encryption encryption;
    const char *s3; /* The URL of the S3 endpoint, or "" if there is none. */
    /* If `s3` is the master's --s3-url, this is the endpoint's own URL. Otherwise it is "". */
    bool has_s3_direct;
    const char *s3_direct;
    bool has_name; /* This is false for an anonymous caller, and in a store without credentials. */
    const char *name;
    uint64_t expires_ms; /* When the access key expires, or 0 if it never does. */
    /* The prefixes that the account or its policies name. */
    struct prefix_permissions *prefixes;
    size_t prefix_count;
    struct wire_memory memory;
};

void account_report_write(struct buf *out, struct account_report *report);
/* Reads `json`, which may be NULL, and must outlive the report. Missing texts are "". The caller
 * frees `report->memory` with wire_memory_free(). */
void account_report_read(struct account_report *report, const struct json *json);
