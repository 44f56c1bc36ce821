/* Sends the requests of a restore that concern one object. Each thread has its own uploader. */
#pragma once

#include "tools/larder/offsite/restore/header_match.h"
#include "tools/larder/offsite/restore/key_plan.h"
#include "tools/larder/offsite/restore/saved_file.h"
#include "tools/larder/offsite/store.h"

/* The caller sets `store`, and zeroes the rest. It connects when it is first used. */
struct uploader {
    const struct offsite_store *store;
    struct remote s3;
    struct client *native;
    struct buf why; /* The reason for the last failure. */
};

void uploader_close(struct uploader *uploader);

struct file_upload {
    const struct saved_file *file;
    const char *headers; /* Lines that each end with '\n'. */
    bool is_repeatable;  /* Carrying it out twice would not add two versions. */
    bool has_kept_time;  /* This is set from the response. */
};

/* After ATTEMPT_FAILED and ATTEMPT_STOPPED, these three have set `why`, but not reported it. */
[[nodiscard]] enum attempt uploader_put(struct uploader *uploader, struct file_upload *upload);
/* Sets a property of the key's current object. `query` is "acl=" or "tagging=". */
[[nodiscard]] enum attempt uploader_put_property(struct uploader *uploader, const struct key *key,
                                                 const char *query, const struct buf *document);
/* `kept_ms` is the marker's former time, or 0. */
[[nodiscard]] enum attempt uploader_add_marker(struct uploader *uploader, const struct key *key,
                                               uint64_t kept_ms);

/* Sets the size of the store's object, and the time in its metadata "mtime", which a mirror has
 * given to its file. Both are 0 if the object cannot be examined. */
void uploader_find_mtime(struct uploader *uploader, const struct key_lines *saved,
                         struct stored_version *found);
/* Compares the headers of the key's current objects. A line that lacks some headers, such as a
 * mirror's, matches any object. */
[[nodiscard]] enum header_match uploader_compare_headers(struct uploader *uploader,
                                                         const struct key_lines *saved);
/* Reads the store's object, and computes its MD5. Returns ATTEMPT_FAILED if the store responds, but
 * cannot supply the object. */
[[nodiscard]] enum attempt uploader_hash_object(struct uploader *uploader,
                                                const struct key_lines *saved,
                                                char md5[MD5_HEX + 1]);
