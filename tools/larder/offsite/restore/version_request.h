/*
 * Translates a version's saved headers into the requests that bring it back. It does no I/O. Lists
 * are untrusted, so it passes on only headers that are stored with an object, and builds all others
 * itself.
 */
#pragma once

#include "common/base/buf.h"
#include "common/protocol/reports/version_report.h"

/* What the place to which the version returns accepts. */
enum version_place {
    PLACE_NATIVE, /* S3 cannot address the key, so it has no tags, checksum, lock or ACL. */
    PLACE_OPEN,   /* An open bucket accepts tags, but only with the upload. */
    PLACE_CLOSED, /* A closed bucket also accepts ACLs. */
    PLACE_LOCKED  /* With object lock, it accepts locks too. */
};

enum version_claim {
    CLAIM_NOTHING,
    CLAIM_ETAG, /* The version gets the present time. */
    CLAIM_ALL
};

struct version_order {
    enum version_place place;
    enum version_claim claim;
    bool is_salvaged; /* The file is corrupt, so nothing may describe its bytes. */
    uint64_t now_ms;
};

struct version_request {
    struct buf headers;  /* The lines of the PUT, which each end with '\n'. */
    uint64_t claimed_ms; /* The time that the response must confirm, or 0. */
    struct buf acl;      /* The document for ?acl, or empty. */
    struct buf tagging;  /* The document for ?tagging, if the tags are too long for a header. */
    bool drops_lock, drops_acl, drops_tags; /* The version had these, but cannot get them. */
};

/* Fills a zeroed struct. Returns false if the saved headers are malformed. Call
 * version_request_free() in both cases. */
[[nodiscard]] bool version_request_build(struct version_request *request,
                                         const struct version_entry *version,
                                         const struct version_order *order);
void version_request_free(struct version_request *request);

/* Returns whether a client has sent this stored header, so that a restore sends it too. */
[[nodiscard]] bool version_is_client_header(const char *name);
/* Returns the time that clients saw. `lines` are the version's decoded headers. */
uint64_t version_client_time_ms(const struct version_entry *version, const char *lines);
