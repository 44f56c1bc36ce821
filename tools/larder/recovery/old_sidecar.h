/* Compares an old disk's sidecars with the store, and describes them in the terms of an S3
 * client. */
#pragma once

struct buf;
struct http_fetcher;
struct inventory;
struct key;
struct scan_file;
struct scan_group;

/* Returns true if the store's header lines, `ours`, lack the tags of the old disk's, `theirs`, or
 * have another ACL. */
bool old_sidecar_lacks_access(const char *ours, const char *theirs);

/* Returns true unless the store's sidecar has the tags and the ACL of `old`, and a lock that is no
 * weaker. A sidecar passes its properties on to its successor, unless the index had lost it. */
bool old_sidecar_is_needed(struct http_fetcher *fetcher, const struct inventory *inventory,
                           const struct scan_group *store, const struct scan_file *old);

/* Works like history_full_name(), but names a sidecar after its object. */
void old_sidecar_name(struct buf *out, const struct key *home);

/* Prints indented lines with the object's key, its version ID, and the properties in `file`.
 * `version` is a file of the sidecar's version, or NULL if there is none. */
void old_sidecar_print(const struct key *sidecar, const struct scan_file *file,
                       const struct scan_file *version);
