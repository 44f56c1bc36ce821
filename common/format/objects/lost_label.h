/*
 * If all replicas of an encrypted object lose their attributes, and the index is lost too, only the
 * first bytes suggest that the object is encrypted. It then gets the label "lost", which no key
 * matches, so that no release serves its ciphertext.
 *
 * The guess can be wrong, because a plain object may be another store's ciphertext. It therefore
 * never counts as corruption, and a replica with its original attributes overrules it.
 */
#pragma once

#include <string.h>

#include "common/format/objects/stored_headers.h"

#define LOST_LABEL      "lost"
#define LOST_LABEL_LINE STORED_ENCRYPTED ": " LOST_LABEL "\n"
#define LOST_LABEL_WHY                                                                             \
    "the object seems to be encrypted, but has lost its label; see larder-encryption(7), 'Lost "   \
    "labels'"

/* Returns whether stored headers have that label. */
static inline bool lost_label_is_in(const char *lines)
{
    size_t len;
    const char *label = stored_headers_find(lines, STORED_ENCRYPTED, &len);
    return label && len == strlen(LOST_LABEL) && !memcmp(label, LOST_LABEL, len);
}
