/*
 * The *archive* is a file on each data disk of a machine that has its secrets in memory
 * (secrets_memory.h). It has the files of that directory, encrypted with the cluster secret. Its
 * *content* is the text before the encryption.
 */
#pragma once

#include "tools/larder/server/disks/membership.h"

#define ARCHIVE_FILE "secrets-dir.enc"

/* Appends the content for the files that are now in the directory. Returns false, and prints
 * nothing, if a file cannot be read or the directory has no token. */
[[nodiscard]] bool secrets_archive_pack(const struct disk *dir, struct buf *content);
/* Writes the content's files into the directory. On failure, it prints an error. */
[[nodiscard]] bool secrets_archive_unpack(const struct disk *dir, const struct buf *content);

/* Replaces `content` with that of the newest archive that the cluster secret opens. Returns false,
 * and prints nothing, if there is none. */
[[nodiscard]] bool secrets_archive_read(const struct membership *members, const struct buf *secret,
                                        struct buf *content);
/* Writes the archive to each disk in use that lacks this content. Returns whether all of them have
 * it, and otherwise prints an error. */
[[nodiscard]] bool secrets_archive_write(const struct membership *members, const struct buf *secret,
                                         const struct buf *content);
/* Deletes the archive from each disk in use. */
void secrets_archive_delete(const struct membership *members);
