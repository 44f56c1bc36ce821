/* Finds out which of the store's disks work, and which of those are on this machine. */
#pragma once

#include <sys/stat.h>

#include "common/base/buf.h"
#include "common/base/options/options.h"
#include "tools/larder/recovery/inventory.h"

struct live_disk {
    char location[VOLUME_NAME_MAX + 16];
    int fd; /* The directory that contains "aa/bb/NAME". */
    struct stat stat;
    bool accepts_files; /* Whether the store would write new objects to it. */
    uint64_t reserve;   /* The free bytes that objects must not use. */
};

struct live_disks {
    char store[IDENTITY_SIZE + 1]; /* The store's ID, or "" if no volume reports it. */
    struct live_disk *local;       /* The working disks of this machine. */
    size_t count, capacity;
    /* The identities of the other working disks, each followed by a space. */
    struct buf remote_ids;
    bool has_webdav; /* Whether the store has a WebDAV volume, whose disk cannot be identified. */
    struct option_list skipped; /* The volumes and disks that are unavailable or were given up. */
    size_t skipped_capacity;
    const char *unavailable; /* One of `skipped` that the store still counts on, or NULL. */
};

/* Fills in a zeroed struct, which must be freed even after a failure. Prints an error on failure.
 */
[[nodiscard]] enum status live_disks_find(struct live_disks *disks, struct client *client);
void live_disks_free(struct live_disks *disks);

/* Returns how many bytes of objects the disk can accept now. */
uint64_t live_disk_space(const struct live_disk *disk);
