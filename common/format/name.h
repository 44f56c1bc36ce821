/*
 * These functions map keys to the names of their files on a volume, and back. See 'Names' in
 * larder-files(5). A path has this form:
 *
 *   /aa/bb/NAME[.GENERATION]
 *
 * aa and bb are the first two bytes of the key's MD5, in hex. NAME is the key in standard base64
 * (RFC 4648, section 4). There are two namings:
 *
 * - NAMING_MKV is minikeyvalue's. It uses the base64 unchanged, so each '/' in it creates a
 *   directory.
 * - NAMING_LARDER replaces '/' with '_'. If NAME and its suffix together exceed 255 bytes, the
 *   first 250 bytes and a '-' become a directory name. This repeats until the rest fits in a file
 *   name.
 */
#ifndef LARDER_COMMON_NAME_H
#define LARDER_COMMON_NAME_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/status.h"
#include "common/format/key.h"

enum naming { NAMING_LARDER, NAMING_MKV };

/* Appends the path of one generation of the key, relative to the replica location and starting with
 * "/aa/". Generation 0 has no suffix. The path is not percent-encoded, and may contain '+' and '='.
 * Returns ST_NO_MEMORY, or ST_INTERNAL if the MD5 could not be computed. */
enum status name_path(struct buf *out, const struct key *key, uint64_t generation,
                      enum naming naming) MUST_CHECK;

/* These are the two steps of name_path(), for callers that reuse the MD5. name_dirs() computes aa
 * and bb, and name_path_in() appends the path. */
enum status name_dirs(const struct key *key, unsigned char dirs[2]) MUST_CHECK;
enum status name_path_in(struct buf *out, const unsigned char dirs[2], const struct key *key,
                         uint64_t generation, enum naming naming) MUST_CHECK;

/* Chooses the naming for a new version of an object. Generation 0 gets minikeyvalue's name, so that
 * a minikeyvalue master can find the files too. The exception is a name that would not work
 * reliably as a path; name.c lists those cases. */
enum naming name_choose_naming(const struct key *key, uint64_t generation);

/* Returns whether both namings give the same path for generation 0. That is the case if the base64
 * has no '/' and fits in one path component. */
bool name_is_same_in_both(const struct key *key);

/*
 * Recovers the key, the generation and the naming from a path. `path` is relative to a disk, and
 * has the form "aa/bb/NAME" with an optional leading '/'. A minikeyvalue name can contain two
 * slashes in a row, which a web server such as nginx reduces to one. This function restores the
 * missing slash.
 *
 * Returns ST_NOT_FOUND for a stray file, whose name does not encode a key or does not match aa and
 * bb. Returns ST_INTERNAL if the MD5 could not be computed, in which case the file may well belong
 * to a key.
 */
enum status name_parse(const char *path, size_t len, struct key *key, uint64_t *generation,
                       enum naming *naming) MUST_CHECK;

#endif
