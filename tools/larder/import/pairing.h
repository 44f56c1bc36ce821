/*
 * Finds out which of larder's versions of a key, the *copies*, stand for which of the source's, the
 * *originals*. A copy has a new ID, so it is recognized by its time, size and ETag, and by its
 * place among the others. Pairs never cross. These functions do no I/O.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#define NO_PARTNER SIZE_MAX

enum provenance {
    PROVENANCE_UNEXAMINED,
    PROVENANCE_OWN,    /* It was written or changed in larder, or has lost its stamp. */
    PROVENANCE_IMPORT, /* It is as an import from this source has left it. */
    PROVENANCE_EXPIRY  /* A lifecycle rule of larder has added this marker to an imported object. */
};

/* One version or delete marker. */
struct chain_link {
    char *id;
    const char *etag; /* It shares the memory of `id`. */
    uint64_t size, modified_ms;
    size_t partner; /* The position of its original or its copy, or NO_PARTNER. */
    bool is_marker;
    bool was_sent; /* This run has copied the original. */
    /* The remaining members describe a copy. */
    enum provenance provenance;
    bool has_kept_time, is_locked; /* These are known together with the provenance. */
    bool is_misplaced;             /* It looks like an original that is elsewhere in the order. */
    bool is_gone;
};

/* The versions of one key in one store, the oldest first. A zeroed struct is an empty chain. */
struct chain {
    struct chain_link *links;
    size_t count, capacity;
};

/* Appends a link without a partner, and returns it. Pointers to other links become invalid. */
struct chain_link *chain_add(struct chain *chain, const char *id, const char *etag);
void chain_reverse(struct chain *chain);
void chain_free(struct chain *chain); /* Leaves an empty chain. */
/* Returns the newest link that is not gone, or NULL. */
struct chain_link *chain_newest(const struct chain *chain);

/* Pairs the versions whose time, size and ETag agree. */
void pairing_match_exactly(struct chain *originals, struct chain *copies);
/* Also pairs the copies that could not keep their ETag or their time. This needs the provenance of
 * each copy that has no partner yet. */
void pairing_match_the_rest(struct chain *originals, struct chain *copies);

/* Returns the position of the first version that is newer than all versions with a partner. */
size_t pairing_first_unpaired(const struct chain *chain);

/*
 * Returns whether a copy may be destroyed because the source no longer has its original. A copy
 * that is locked, or that somebody has changed, stays.
 */
[[nodiscard]] bool pairing_is_obsolete(const struct chain_link *copy);
/* Returns the position before which obsolete copies are destroyed. The copies after the newest pair
 * go only together, because one that must stay would otherwise become the current object. */
size_t pairing_end_of_removal(const struct chain *copies);
