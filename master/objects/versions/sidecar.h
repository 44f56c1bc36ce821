/*
 * An object's file never changes, so a later change to its properties
 * (common/format/objects/properties.h) is stored in a sidecar. A sidecar is an internal object
 * under a history key (version.h). It holds all properties of one version, and replaces those in
 * the version's stored headers. The edit that destroys a version removes its sidecar in the same
 * commit.
 *
 * The lines of the properties are the sidecar's body. They are also its stored headers if they fit,
 * and the index always has them as such. The body is therefore read only for a large tag set, and
 * only if the index has been rebuilt since it was written.
 *
 * In the index, a sidecar can also have an import's stamp, which replaces that of the version.
 *
 * A sidecar is *lost* if neither the index nor a volume has its content. The version then has no
 * ACL, and its legal hold reads as SIDECAR_LOST, which makes the lock unreadable. That lasts until
 * its hold or its retention is set again. Its tags are TAGS_LOST until they are set or deleted.
 */
#pragma once

#include "master/objects/edit.h"

#define SIDECAR_LOST "LOST"

struct master;
struct stored;

/* --- Reading (sidecar.c) --- */

/* Replaces the properties in `object->meta` with those in the version's sidecar, if it has one, and
 * calls `done` once. It asks the volumes if the local index does not suffice. stored_find_eager()
 * applies the sidecar itself. */
void sidecar_apply_eager(struct worker *worker, struct stored *object,
                         void (*done)(void *arg, enum status st), void *arg);
/* Returns true if a new object must not get generation 0, because an earlier object with that
 * generation has left a sidecar whose files may still exist. After a rebuild of the index, the new
 * object would inherit it. Other generations are never used twice. */
[[nodiscard]] bool sidecar_occupies_generation_0(const struct master *master,
                                                 const struct key *key);

/* Returns true if the version's lock was lost with its sidecar, and has not been set again. */
[[nodiscard]] bool sidecar_lock_is_lost(const struct stored *object);
/* Returns true if a failed write may have left a sidecar for this version on the volumes. A change
 * of its properties must then be stored even if it has no effect, so that it outranks that one. */
[[nodiscard]] bool sidecar_has_failed_write(const struct master *master,
                                            const struct stored *object);

/* --- Changing and enforcing (sidecar_edit.c) --- */

/* The change that sidecar_flow makes. A change of the retention follows the rules of object lock,
 * and fails with ST_OBJECT_LOCKED if they forbid it. */
struct sidecar_operation {
    const char *name;  /* such as PROPERTY_TAGS */
    const char *value; /* "" removes the property. */
    /* The value of IMPORT_HEADER, or NULL. The edit fails with ST_CONDITION if it is outdated. */
    const char *import;
};

/* Changes a property of `op.version`, or of the current object. Fails with ST_NOT_FOUND if that
 * does not exist or is a delete marker. */
extern const struct edit_flow sidecar_flow;

/* Gives the object that an edit has just committed a sidecar, and then ends the edit. The sidecar
 * gets `tags`, and the other properties among `headers`. It is left out if the store has a WebDAV
 * volume. */
void sidecar_add_and_end(struct edit *edit, const char *headers, const char *tags);

/* Checks whether the object lock lets an edit destroy `edit->named`, and calls `done` once with the
 * edit. The status is ST_OBJECT_LOCKED if it does not, and ST_UNAVAILABLE if the lock cannot be
 * read. `why` is a static message or NULL. */
void sidecar_check_lock_eager(struct edit *edit,
                              void (*done)(void *edit, enum status st, const char *why));
