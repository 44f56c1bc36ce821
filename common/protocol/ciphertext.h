/* The names by which encrypted objects travel to an off-site copy; see
 * master/s3/objects/ciphertext.h. */
#pragma once

/* The name of the user metadata that holds the object's label. */
#define CIPHERTEXT_LABEL "larder-encrypted"
/* A GET with this header is refused instead of getting ciphertext, whose label would be lost. */
#define HEADER_DROPS_METADATA "Larder-Drops-Metadata"
