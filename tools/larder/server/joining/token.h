/*
 * The join token, a file with everything that another machine needs in order to add its disks to
 * the store. It contains the cluster secret, so it grants full access.
 */
#pragma once

#include "common/base/buf.h"
#include "tools/larder/server/disks/membership.h"

struct token {
    char store[IDENTITY_SIZE + 1];    /* The ID in the membership records, or "" without a token. */
    char master[VOLUME_NAME_MAX + 1]; /* A master's address, as HOST:PORT. */
    /* These are as in struct membership. */
    bool tls, minio_root, minio_options, minio_openid, minio_openid_full;
    bool has_secrets_dir; /* The machine that wrote the token has --secrets-dir. */
    struct revocations revoked;
    struct buf secret; /* The content of the cluster secret's file. */
    struct buf ca;     /* The CA certificates to trust, or empty for the system's. */
    struct buf ca_key; /* The CA's private key, or empty if larder does not issue certificates. */
    /* The remaining members let the master's machine be replaced after it has lost all its
     * disks. */
    unsigned replicas;
    bool fixed_replicas;
    struct member_volumes volumes;
    struct roster *roster; /* NULL if the store has none yet. */
};

/* Parses a token into a zeroed struct. Returns NULL on success, and otherwise the reason. Call
 * token_free() in both cases. */
[[nodiscard]] const char *token_parse(struct token *token, const char *text, size_t len);
/* Prints an error and returns false if the command line contains a token. Call it before the
 * options are parsed, because the shell may have split the token into words that errors repeat. */
[[nodiscard]] bool token_check_arguments(int argc, char *const *argv);
/* Reads and parses the file. On failure, it prints an error and returns false. */
[[nodiscard]] bool token_read(struct token *token, const char *path);
/* Works like token_read(), but prints nothing. */
[[nodiscard]] bool token_try_read(struct token *token, const char *path);
/* Returns whether the list has the token's cluster secret or CA. */
[[nodiscard]] bool token_is_revoked(const struct token *token, const struct revocations *list);
[[nodiscard]] bool token_file_is_revoked(const char *path, const struct revocations *list);
void token_format(const struct token *token, struct buf *out);
void token_free(struct token *token); /* Leaves a zeroed struct. */
