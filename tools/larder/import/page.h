/* Parses a response to ListObjectsV2 or ListObjectVersions. */
#pragma once

#include <stdint.h>

#include "common/format/objects/key.h"

enum { ETAG_SIZE = 128, VERSION_SIZE = 256 };

struct import_page_entry {
    char key[KEY_MAX + 1];
    char etag[ETAG_SIZE]; /* It has no quotes. */
    uint64_t size;
    uint64_t modified_ms;       /* 0 if the listing has no valid time. */
    char version[VERSION_SIZE]; /* This and the next two are only for a list of versions. */
    bool is_latest, is_marker;
    bool is_storable; /* If false, the key is too long or has a NUL, and `key` is its beginning. */
};

struct import_page {
    struct xml *root;
    const struct xml *next;    /* The next entry, or NULL. */
    const char *token;         /* Continues the listing, or is NULL on the last page. */
    const char *version_token; /* In a list of versions, `token` is a key, and this its version. */
    /* Whether the keys are percent-encoded, and whether this is a list of versions. */
    bool is_encoded, has_versions;
};

/* Returns false unless the text is a valid listing. Call import_page_free() in either case. */
[[nodiscard]] bool import_page_parse(struct import_page *page, const char *text, size_t len);
/* Returns false after the last entry. */
[[nodiscard]] bool import_page_next(struct import_page *page, struct import_page_entry *entry);
void import_page_free(struct import_page *page);

/* Copies an ETag without its quotes. The result is "" if it is too long or unfit for a header. */
void etag_unquote(char etag[ETAG_SIZE], const char *text);
