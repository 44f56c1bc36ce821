/* These names keep native clients from taking ciphertext for an object; see larder-protocol(7). */
#pragma once

/* Marks a native response about an object that is encrypted with a client's key. The value is the
 * stored size. The label itself is withheld, because it lets its reader test guesses of the key. */
#define HEADER_ENCRYPTED_SIZE "Larder-Encrypted-Size"

/* An object with the store's key looks like a plain one. These headers of a response, and these
 * members of a listing, describe its replicas. */
#define HEADER_STORED_SIZE "Larder-Stored-Size"
#define HEADER_STORED_MD5  "Larder-Stored-MD5"
#define STORED_SIZE_MEMBER "stored_size"
#define STORED_MD5_MEMBER  "stored_md5"

/* Marks a volume server's response to another server, if the file has lost its attributes
 * and begins like ciphertext; see common/format/objects/lost_label.h. */
#define HEADER_LOST_LABEL "Larder-Lost-Label"

/* A master repeats this parameter of a request in its redirect. It shows the volume server that the
 * request is a client's, although `larder get` sends HEADER_INTERNAL. */
#define REDIRECT_PARAMETER "redirect"
