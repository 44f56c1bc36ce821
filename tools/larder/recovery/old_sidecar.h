/* Describes an old disk's sidecars in the terms of an S3 client. */
#ifndef LARDER_TOOLS_OLD_SIDECAR_H
#define LARDER_TOOLS_OLD_SIDECAR_H

struct buf;
struct key;
struct scan_file;

/* Works like history_full_name(), but names a sidecar after its object. */
void old_sidecar_name(struct buf *out, const struct key *home);

/* Prints indented lines with the object's key, its version ID, and the properties in `file`.
 * `version` is a file of the sidecar's version, or NULL if there is none. */
void old_sidecar_print(const struct key *sidecar, const struct scan_file *file,
                       const struct scan_file *version);

#endif
