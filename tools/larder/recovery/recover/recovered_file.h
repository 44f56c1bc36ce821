/*
 * Copies one file from an old disk into a volume's directory. The copy has no name until it is
 * complete, so a kill leaves nothing behind. No link below a disk's directory is followed, and root
 * writes with the permissions of that directory's owner.
 *
 * The functions that return an int return 0 or an errno.
 */
#pragma once

#include <stdint.h>
#include <sys/stat.h>

#include "common/base/buf.h"
#include "common/base/hashes/md5.h"

struct live_disk;

struct recovered_file {
    struct buf path;          /* The caller sets this to the result of name_path(). */
    int source, copy, parent; /* `parent` is the directory that receives the copy. */
    struct stat stat;         /* This and `md5` describe the source. */
    char md5[MD5_HEX + 1];
    int shared; /* If the source is a stub (part_stub.h), this file has its bytes at `base`. */
    uint64_t base;
    bool replaces; /* The caller sets this if an existing file must give way to the copy. */
};
#define RECOVERED_FILE_INIT                                                                        \
    ((struct recovered_file){.source = -1, .copy = -1, .parent = -1, .shared = -1})

/* Opens the source below `dir`, and reads all of it. */
[[nodiscard]] int recovered_file_read(struct recovered_file *file, int dir);
/* Makes a durable copy with the source's time and attributes, but without a name. */
[[nodiscard]] int recovered_file_copy(struct recovered_file *file, const struct live_disk *disk,
                                      bool is_unlinked);
/* Gives the copy its name, and does not sync. */
[[nodiscard]] int recovered_file_link(struct recovered_file *file);
/* Removes that name durably, if it refers to the copy. */
[[nodiscard]] int recovered_file_withdraw(struct recovered_file *file);
/* Frees everything, and resets the struct to RECOVERED_FILE_INIT. */
void recovered_file_close(struct recovered_file *file);
