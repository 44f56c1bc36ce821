/*
 * A fragment (common/format/erasure/fragment.h) is an ordinary file with its own MD5. This module
 * manages the two things that only fragments need on a disk: the fragment's seal, and the mark that
 * keeps earlier releases from using a disk with fragments.
 *
 * A fragment is *sealed* if it has a manifest that agrees with its label, MD5 and size. If the
 * manifest is corrupt, the fragment is no longer sealed and no longer counts, but a repair can
 * still read from it. A fragment that has never been sealed is a *draft*. Recovery must distinguish
 * a draft from a fragment with a corrupt manifest, because a draft can remain after its object was
 * deleted.
 *
 * All functions but fragment_file_matches() block.
 */
#pragma once

#include <stdint.h>

#include "common/base/status.h"
#include "common/format/erasure/fragment.h"
#include "volume/objects/store.h"

#define MANIFEST_ATTRIBUTE "user.larder.manifest"
#define MANIFEST_OF_DRAFT  "draft"

/* Returns true if `manifest` is a valid text, and lists a fragment with these properties. */
[[nodiscard]] bool fragment_file_matches(const char *manifest, struct label label, const char *md5,
                                         uint64_t size);

/* Reads the seal of an open file into the members `manifest` and `is_draft`. The other members of
 * `attributes` must already be filled in. `manifest` is "" if it does not match the file. */
[[nodiscard]] enum status fragment_file_read_seal(struct subvolume *sub, int fd,
                                                  const struct store_op *op, struct label label,
                                                  struct store_attributes *attributes);

/* Seals an existing fragment durably. Returns ST_DIGEST if it does not match the manifest, and
 * ST_CONFLICT if it is sealed with another. See store_update() and store_add_attribute() for
 * further errors. */
[[nodiscard]] enum status fragment_file_seal(const struct store_op *op, const char *manifest);

/* Must succeed before a fragment is written to the disk `sub`. Returns ST_NOT_IMPLEMENTED if the
 * disk has no extended attributes, because the fragment could never be sealed. */
[[nodiscard]] enum status fragment_file_prepare(struct subvolume *sub, const struct store_op *op);
