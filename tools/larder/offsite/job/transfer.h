/* Gives one content its file in TARGET. Each thread needs its own `struct downloader`. */
#pragma once

#include "tools/larder/offsite/copy/copy.h"
#include "tools/larder/offsite/store.h"

/* One thread's connections to the store. A zeroed struct has none yet. */
struct downloader {
    struct client *client;
    struct remote s3; /* Only the S3 endpoint serves ciphertext. */
};

/* Connects, unless it has already. Prints an error and returns false on failure. */
[[nodiscard]] bool downloader_open(struct downloader *downloader,
                                   const struct offsite_store *store);
void downloader_close(struct downloader *downloader);

enum transfer_result {
    TRANSFER_FAILED,  /* `why` has the reason. */
    TRANSFER_ADOPTED, /* The file `found` has the content. */
    TRANSFER_COPIED   /* The file `name` has the content, but it is not durable yet. */
};

/* The caller sets the members before `result`, and zeroes the rest. */
struct transfer {
    struct medium *medium;
    struct key_lines *lines;
    struct line *line;
    struct buf found; /* An existing file that may have the content, or empty. */
    struct buf name;  /* The file to write otherwise. */
    enum medium_creation creation;

    enum transfer_result result;
    char md5[MD5_HEX + 1]; /* That of a copied file. */
    struct buf why;
};

void transfer_run(struct transfer *transfer, struct downloader *downloader);
void transfer_free(struct transfer *transfer);
