/*
 * The *encrypted copy* is a file on each data disk of a machine that has a secrets directory. It
 * has the cluster secret and the CA, encrypted with the root password, so that `larder init` can
 * restore them after the system disk is lost. copy_keeper.h keeps it up to date.
 *
 * The file is a *heading* of one line, followed by the encrypted *content*. The heading names the
 * cluster secret by its fingerprint, so an outdated copy can be recognized without a password.
 *
 * The disks need not be open. These functions print nothing, unless their comment says otherwise.
 */
#pragma once

#include "tools/larder/server/joining/token.h"

#define COPY_FILE "secrets.enc"
/* The former root password opens this file while `larder secrets replace` changes it, and while a
 * machine with its secrets in memory still starts with it. */
#define FORMER_COPY_FILE COPY_FILE ".former"
/* A copy whose cluster secret the store has lost, and that encrypted objects need (ring_file.h). */
#define UNOPENED_COPY_FILE COPY_FILE ".unopened"

struct secrets_copy {
    struct token token;         /* It has no roster and no volumes. */
    struct buf previous_secret; /* The access keys may still need this secret. It may be empty. */
    struct buf root_user;
};

/* Appends the content, before its encryption. */
void secrets_copy_format(const struct secrets_copy *copy, struct buf *content);
/* Parses the content into a zeroed struct. Call secrets_copy_free() even after a failure. */
[[nodiscard]] bool secrets_copy_parse(struct secrets_copy *copy, const struct buf *content);
void secrets_copy_free(struct secrets_copy *copy); /* Leaves a zeroed struct. */
/* Fills an open secrets directory as a backup would. On failure, it prints an error. */
[[nodiscard]] bool secrets_copy_unpack(const struct disk *dir, const struct secrets_copy *copy);

/* Returns whether a copy with this password may protect the store's key. */
[[nodiscard]] bool secrets_copy_is_strong_password(const struct buf *password);
/* These two append the file or its content, and block like those of password_cipher.h. */
[[nodiscard]] bool secrets_copy_encrypt(const struct buf *secret, const struct buf *content,
                                        const char *password, struct buf *file);
[[nodiscard]] bool secrets_copy_decrypt(const struct buf *file, const char *password,
                                        struct buf *content);
/* Returns whether the file's heading names this cluster secret. */
[[nodiscard]] bool secrets_copy_is_of(const struct buf *file, const struct buf *secret);

/* In the following functions, `name` is one of the three names above. */

/* Replaces the content of `file`. Returns false unless the disk has a file with a heading. */
[[nodiscard]] bool secrets_copy_read(const struct disk *disk, const char *name, struct buf *file);
/* Durably replaces the file, or deletes it if `file` is NULL. It then overwrites the old blocks,
 * which a leaked password might open. On failure, it prints an error and returns false. */
[[nodiscard]] bool secrets_copy_write(const struct disk *disk, const char *name,
                                      const struct buf *file);
/* Deletes the file in that way from each disk in use. */
void secrets_copy_delete_all(const struct membership *members, const char *name);

/* Opens any of the machine's copies that has its latest cluster secret, into a zeroed struct. */
[[nodiscard]] bool secrets_copy_open(const struct membership *members, const char *password,
                                     struct secrets_copy *copy);
