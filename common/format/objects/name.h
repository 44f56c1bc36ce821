/*
 * These functions map keys to the names of their files on a volume, and back. See 'Names' in
 * larder-files(5). A path has this form:
 *
 *   /aa/bb/NAME[.GENERATION[LETTER]][.LABEL]
 *
 * aa and bb are the first two bytes of the key's MD5, in hex. NAME is the key in standard base64
 * (RFC 4648, section 4). These are the namings:
 *
 * - NAMING_MKV is minikeyvalue's. It uses the base64 unchanged, so each '/' in it creates a
 *   directory.
 * - NAMING_LARDER replaces '/' with '_'. If NAME and its suffix together exceed 255 bytes, the
 *   first 250 bytes and a '-' become a directory name. This repeats until the rest fits in a file
 *   name.
 * - The other three are NAMING_LARDER with a letter after the generation, which is never 0. They
 *   are used in buckets with versioning (version.h). Delete markers are empty files.
 *
 * Only a fragment has a label (fragment.h). It never has minikeyvalue's name, so for a fragment,
 * NAMING_MKV means NAMING_LARDER. Its directory names take 200 bytes instead of 250.
 *
 * A version's file keeps its name when its record moves to a version key, so the functions below
 * derive the name from the object's key. A sidecar is named after its own key. So is the tombstone
 * of a version, which is requested with NAMING_LARDER and must not touch the null version's file.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"
#include "common/format/erasure/fragment.h"
#include "common/format/objects/key.h"

enum naming {
    NAMING_LARDER,
    NAMING_MKV,
    NAMING_VERSION,    /* 'v': an object that has a version ID */
    NAMING_MARKER,     /* 'd': a delete marker that has a version ID */
    NAMING_NULL_MARKER /* 'n': a delete marker that is the null version */
};

static inline bool naming_is_marker(enum naming naming)
{
    return naming == NAMING_MARKER || naming == NAMING_NULL_MARKER;
}

/* Returns whether the files belong to a null version, as all do in a bucket without versioning. */
static inline bool naming_is_null(enum naming naming)
{
    return naming != NAMING_VERSION && naming != NAMING_MARKER;
}

/* These convert a naming to and from the word that records and JSON use for it: "larder", "mkv",
 * "version", "marker" or "null-marker". */
const char *naming_text(enum naming naming);
[[nodiscard]] bool naming_parse(const char *word, enum naming *naming);

/* Appends the path of one generation of the key, relative to the replica location and starting with
 * "/aa/". Generation 0 has no suffix. The path is not percent-encoded, and may contain '+' and '='.
 * Returns ST_INTERNAL if the MD5 could not be computed. */
[[nodiscard]] enum status name_path(struct buf *out, const struct key *key, uint64_t generation,
                                    enum naming naming, struct label label);

/* These are the two steps of name_path(), for callers that reuse the MD5. name_dirs() computes aa
 * and bb, and name_path_in() appends the path. They cannot name the tombstone of a version. */
[[nodiscard]] enum status name_dirs(const struct key *key, unsigned char dirs[2]);
void name_path_in(struct buf *out, const unsigned char dirs[2], const struct key *key,
                  uint64_t generation, enum naming naming, struct label label);

/* Chooses the naming for a new version of an object. Generation 0 gets minikeyvalue's name, so that
 * a minikeyvalue master can find the files too. The exception is a name that would not work
 * reliably as a path; name.c lists those cases. */
enum naming name_choose_naming(const struct key *key, uint64_t generation);

/* Returns whether both namings give the same path for generation 0. That is the case if the base64
 * has no '/' and fits in one path component. */
bool name_is_same_in_both(const struct key *key);

/*
 * Recovers the key, the generation, the naming and the label from a path. `path` is relative to a
 * disk, and has the form "aa/bb/NAME" with an optional leading '/'. A minikeyvalue name can contain
 * two slashes in a row, which a web server such as nginx reduces to one. This function restores the
 * missing slash. For the file of a version, `key` is the object's key and not the version key.
 *
 * Returns ST_NOT_FOUND for a stray file, whose name does not encode a key or does not match aa and
 * bb. Returns ST_INTERNAL if the MD5 could not be computed, in which case the file may well belong
 * to a key.
 */
[[nodiscard]] enum status name_parse(const char *path, size_t len, struct key *key,
                                     uint64_t *generation, enum naming *naming,
                                     struct label *label);
