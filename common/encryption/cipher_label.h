/*
 * The *label* is the stored header STORED_ENCRYPTED, which marks an encrypted object. Its forms
 * are:
 *
 *   1 ID CHECK NAME               an object from a single PUT, or a part
 *   1 ID CHECK NAME LAYOUT-KEY    the marker of a multipart upload
 *   1 ID CHECK NAME SEAL LAYOUT   a joined object
 *
 * CHECK recognizes the client's key, and NAME recognizes the object's name. SEAL authenticates the
 * layout (segments.h). It comes from the layout key, because a client need not send its own key to
 * complete an upload. The layout key decrypts nothing, and is deleted with the marker.
 *
 * With the store's key (key_ring.h), each form begins with "2 KEY-ID" instead of "1".
 *
 * A part's frames have the ID of the upload. The ID in the part's own label only masks its
 * checksum.
 */
#pragma once

#include "common/encryption/client_key.h"
#include "common/encryption/segments.h"

struct key;
struct meta;

/* A label's line exceeds CIPHER_LABEL_USUAL only if the part numbers have dozens of gaps. */
enum { CIPHER_LABEL_USUAL = 512, NAME_DIGEST_SIZE = 8 };

struct cipher_label {
    enum { CIPHER_SINGLE, CIPHER_UPLOAD, CIPHER_JOINED } kind;
    unsigned char id[OBJECT_ID_SIZE], check[CLIENT_KEY_SIZE], name[NAME_DIGEST_SIZE];
    unsigned char layout_key[CLIENT_KEY_SIZE], layout_seal[CLIENT_KEY_SIZE];
    bool has_store_key;
    unsigned char key_id[STORE_KEY_ID_SIZE];
    const char *layout; /* This points into the parsed text. */
};

[[nodiscard]] bool meta_is_encrypted(const struct meta *meta);
/* Returns whether the object is encrypted with the store's key, and not with a client's. */
[[nodiscard]] bool meta_has_store_key(const struct meta *meta);
/* Returns the size that clients see, whether or not the object is encrypted. */
uint64_t meta_client_size(const struct meta *meta);

/* Makes a label of the kind CIPHER_SINGLE or CIPHER_UPLOAD. If `id` is NULL, the ID is random. */
[[nodiscard]] bool cipher_label_make(struct cipher_label *label, const struct client_key *key,
                                     const struct key *name, const unsigned char *id,
                                     bool is_upload);
/* Appends the line of such a label. */
void cipher_label_add(struct buf *lines, const struct cipher_label *label);
/* Appends the label of the object that an upload's segments form to `lines`, and any INDEXED_LABEL
 * to `index_lines`. */
[[nodiscard]] bool cipher_label_join(struct buf *lines, struct buf *index_lines,
                                     const struct cipher_label *upload,
                                     const struct segment *segments, size_t count);

/* Parses a label's value, which ends at a newline or a NUL. */
[[nodiscard]] bool cipher_label_parse(struct cipher_label *label, const char *text);
/* Parses the label of an object, and prefers INDEXED_LABEL. */
[[nodiscard]] bool cipher_label_read(struct cipher_label *label, const struct meta *meta);

[[nodiscard]] bool cipher_label_has_name(const struct cipher_label *label, const struct key *name);
/* Puts the cursor on the first segment. Returns false unless the label describes an object of this
 * stored size. Trust the cursor only after cipher_label_verify(). */
[[nodiscard]] bool cipher_label_segments(const struct cipher_label *label, uint64_t stored,
                                         struct segment_cursor *cursor);

enum cipher_verdict { CIPHER_VALID, CIPHER_OTHER_KEY, CIPHER_OTHER_NAME, CIPHER_ALTERED };
[[nodiscard]] enum cipher_verdict cipher_label_verify(const struct cipher_label *label,
                                                      const struct client_key *key,
                                                      const struct key *name);

/* Masks or unmasks a part's checksum in place. One label must mask only one value of an
 * algorithm. */
[[nodiscard]] bool cipher_label_mask(const struct cipher_label *label, const struct client_key *key,
                                     const char *algorithm, char *base64);
