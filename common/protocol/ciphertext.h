/* The names by which encrypted objects travel to an off-site copy; see
 * master/s3/objects/ciphertext.h. */
#pragma once

/* The name of the user metadata that holds the object's label. */
#define CIPHERTEXT_LABEL "larder-encrypted"
/* The name of the user metadata that holds its masked digests (masked_digests.h) in a restore. */
#define CIPHERTEXT_DIGESTS "larder-digests"
/* A GET with this header is refused instead of getting ciphertext, whose label would be lost. */
#define HEADER_DROPS_METADATA "Larder-Drops-Metadata"
