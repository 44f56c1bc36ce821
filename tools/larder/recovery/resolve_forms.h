/*
 * The rules that resolve() adds for a version with fragments (common/format/erasure/form.h):
 *
 * 1. The record lists every replica and sealed fragment of the winning content (content.h). No form
 *    is chosen here. A record with several is suspect, so that the master's repair chooses one.
 * 2. An unsealed fragment that the earlier index does not list is garbage, and shows no version, in
 *    two cases. Either the version is readable without it, or the version has nothing but drafts
 *    (volume/objects/fragment_file.h) and can have no files elsewhere.
 * 3. Any other fragment shows that its version was committed. If no form is readable, the object is
 *    lost. It keeps its record, and no older generation takes its place.
 * 4. The MD5 and the manifests come from the fragments, or failing that, from the earlier index.
 * 5. A fragment without a manifest is listed as missing, unless it has no attributes at all and the
 *    earlier index lists it. The store can restore it only if the record has the manifest.
 * 6. A file of another object is spared if it is newer than the winner, and is garbage otherwise.
 *
 * In all functions, `known` is the key's record in the earlier index, or NULL.
 */
#pragma once

#include <stddef.h>

#include "common/base/status.h"

struct record;
struct resolution;
struct scan_file;
struct scan_list;
struct version;

/* Adds the garbage of rule 2 to the record, and removes it from `files`. `is_partial` says that the
 * key may have files that the scan could not see. */
void resolve_forms_drop_unsealed(struct scan_list *files, const struct record *known,
                                 bool is_partial, struct record *record);

/* Returns whether the version has a fragment. */
bool resolve_forms_apply_to(const struct version *version);

/* Adds the files and manifests of such a version to a resolution whose record already has its
 * generation, naming and MD5. `chosen` has won the vote, and `replicas` is --replicas. */
void resolve_forms_assign(const struct version *version, const struct scan_file *chosen,
                          const struct record *known, unsigned replicas,
                          struct resolution *resolution);

/* Adds file `i` of `known`, which could not be scanned, to a record of the same generation. */
void resolve_forms_keep(struct record *record, const struct record *known, size_t i);
