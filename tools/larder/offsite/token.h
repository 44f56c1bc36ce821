/*
 * The off-site token has all that another machine needs to copy or restore a store, but no cluster
 * secret. Its text is OFFSITE_TOKEN_PREFIX, followed by a JSON object in base64.
 */
#pragma once

#include "common/base/buf.h"
#include "common/base/files/durable.h"

#define OFFSITE_TOKEN_PREFIX "larder-offsite-1:"

enum { OFFSITE_TOKEN_MAX = 512 * 1024, OFFSITE_WORD_SIZE = 257 };

struct offsite_token {
    char store[IDENTITY_SIZE + 1]; /* The ID in the store's lineage. */
    /* Both are "" if the store needs no access key. */
    char access_key[OFFSITE_WORD_SIZE], secret_key[OFFSITE_WORD_SIZE];
    bool restores;      /* The access key can write, and expires. */
    struct buf masters; /* URLs, separated by commas. */
    struct buf ca;      /* The CA certificates to trust, or empty for the system's. */
    /* For a restore, the names of the users' policies that depend on objects' tags. */
    struct buf tag_readers;
    bool has_plain_disks; /* For a restore, a volume was known to lack --encrypted-disks. */
};

/* Parses a token into a zeroed struct. Text before the token, and white space in it, are ignored.
 * Returns NULL, or the reason for a failure. Call offsite_token_free() in both cases. */
[[nodiscard]] const char *offsite_token_parse(struct offsite_token *token, const char *text,
                                              size_t len);
void offsite_token_format(const struct offsite_token *token, struct buf *out);
void offsite_token_free(struct offsite_token *token); /* Leaves a zeroed struct. */
