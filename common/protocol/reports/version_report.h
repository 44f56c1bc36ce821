/*
 * A page of versions and delete markers with their stored headers, from which a backup can restore
 * them. It is the response to GET /PREFIX?list&versions&headers.
 *
 * Keys come in order, and each key's newest version comes first. A page may end among a key's
 * versions, and may be short or empty although it is not the last.
 */
#pragma once

#include "common/protocol/wire.h"

struct key;

/* A listing with sizes has this member too. */
#define ENCRYPTED_SIZE_MEMBER "encrypted_size"

/* Says whether an entry has its version's headers. A backup is incomplete unless all do. */
enum version_headers {
    HEADERS_UNKNOWN, /* The entry has no such member, or a value of a later release. */
    HEADERS_COMPLETE,
    HEADERS_DENIED,      /* The sender may list the version, but may not read all of it. */
    HEADERS_UNAVAILABLE, /* They are not in the index, and no volume has supplied them. */
    HEADERS_CHANGED,     /* The version was replaced or removed meanwhile. List its key again. */
    /* The store has lost the label, the tags or the lock. The entry has the remaining headers and
     * the marks of the loss, which must not replace what an earlier backup has. */
    HEADERS_LOST
};

struct version_entry {
    const char *key;     /* It is percent-encoded. */
    const char *version; /* The text of the version ID, which may be "null". */
    bool latest, marker;
    uint64_t size;           /* The size that clients see. */
    uint64_t encrypted_size; /* The stored size of an encrypted object, and otherwise 0. */
    uint64_t time_ms;        /* When it was stored. Any kept time is among the headers. */
    const char *md5;         /* The MD5 of the stored bytes, or "" if it is not known. */
    enum version_headers state;
    /* The percent-encoded lines of stored_headers.h, with the Content-Type unless that is the
     * default, and with the current properties (properties.h). A delete marker has none. */
    const char *headers;
};

struct version_report {
    const char *next; /* The `start` of the next page, percent-encoded, or "" after the last. */
    struct version_entry *entries;
    size_t count;
};

/* Write or read the members of the open object. */
void wire_version_entry(struct wire *wire, struct version_entry *entry);
void wire_version_report(struct wire *wire, struct version_report *report);

/* Parses a response's body, and checks each entry. Returns NULL, or the reason for a failure.
 * `memory` must be empty, and must be freed in both cases. */
[[nodiscard]] const char *version_report_parse(struct version_report *report,
                                               struct wire_memory *memory, const char *body,
                                               size_t len);

/* Checks an entry that has been read, and decodes its key. */
[[nodiscard]] bool version_entry_is_valid(const struct version_entry *entry, struct key *key);

/* Appends the entry's decoded headers. Returns false if they are not complete lines. */
[[nodiscard]] bool version_entry_headers(const struct version_entry *entry, struct buf *lines);
