/*
 * This module defines the terms of erasure coding and their text (larder-files(5), 'Fragments').
 *
 * The *code* K+M cuts an object into K data fragments, and adds M parity fragments. Any K fragments
 * are enough to reconstruct the object. A *label* says which fragment a file is, or that it is a
 * replica. A *manifest* has the MD5s of an object and of its fragments in one code.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/hashes/md5.h"

struct buf;

enum {
    CODE_DATA_MIN = 2,
    CODE_DATA_MAX = 8,
    CODE_PARITY_MAX = 4, /* M is also at least 1, and at most K. */
    FRAGMENTS_MAX = CODE_DATA_MAX + CODE_PARITY_MAX,
    /* The sizes of the longest texts, with their NUL. */
    CODE_TEXT = sizeof "8+4",
    LABEL_TEXT = sizeof "12of8+4",
    MANIFEST_TEXT = CODE_TEXT + 20 + (1 + FRAGMENTS_MAX) * (1 + MD5_HEX)
};

/* --- Codes --- */

struct code {
    uint8_t data, parity;
};
#define NO_CODE ((struct code){0, 0}) /* Stands for replicas. */

static inline bool code_equal(struct code a, struct code b)
{
    return a.data == b.data && a.parity == b.parity;
}

static inline unsigned code_fragments(struct code code)
{
    return (unsigned)code.data + code.parity;
}

/* Parses exactly "K+M", within the limits above. */
[[nodiscard]] bool code_parse(const char *text, size_t len, struct code *code);
/* Writes "K+M", or "off" for NO_CODE, and returns `text`. */
const char *code_text(struct code code, char text[CODE_TEXT]);

/* --- Labels --- */

struct label {
    struct code code;
    uint8_t number; /* From 1 to K for data, and from K+1 to K+M for parity. */
};
#define REPLICA_LABEL ((struct label){{0, 0}, 0})

static inline bool label_is_fragment(struct label label)
{
    return label.number;
}

static inline bool label_equal(struct label a, struct label b)
{
    return a.number == b.number && code_equal(a.code, b.code);
}

/* These convert a label to and from a text such as "2of4+2", or "replica". */
[[nodiscard]] bool label_parse(const char *text, size_t len, struct label *label);
const char *label_text(struct label label, char text[LABEL_TEXT]);

/* Returns the size of a parity fragment, which is the object's size divided by K, rounded up. Data
 * fragment N begins at the offset (N - 1) * width in the object. */
uint64_t fragment_width(struct code code, uint64_t object_size);
/* Returns the size of the file with this label, which may be a replica. */
uint64_t label_file_size(struct label label, uint64_t object_size);

/* --- Manifests --- */

struct manifest {
    struct code code;
    uint64_t size; /* The object's size and MD5. */
    char md5[MD5_HEX + 1];
    char fragments[FRAGMENTS_MAX][MD5_HEX + 1]; /* Item N - 1 is the MD5 of fragment N. */
};

/* These convert a manifest to and from "K+M:SIZE:MD5:MD5...", with the object's MD5 first. */
[[nodiscard]] bool manifest_parse(const char *text, size_t len, struct manifest *manifest);
void manifest_encode(struct buf *out, const struct manifest *manifest);
[[nodiscard]] bool manifest_equal(const struct manifest *a, const struct manifest *b);
