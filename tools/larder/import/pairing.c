/* Aligns two chains of versions. The exact matches come first, and divide the chains into gaps in
 * which the remaining versions are paired. */
#include "tools/larder/import/pairing.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"

/* --- Chains --- */

struct chain_link *chain_add(struct chain *chain, const char *id, const char *etag)
{
    if (chain->count == chain->capacity) {
        chain->capacity += chain->capacity / 2 + 2;
        chain->links = xreallocarray(chain->links, chain->capacity, sizeof *chain->links);
    }

    char *text = xmalloc(strlen(id) + strlen(etag) + 2);
    char *after_id = stpcpy(text, id) + 1;
    memcpy(after_id, etag, strlen(etag) + 1);
    chain->links[chain->count] =
        (struct chain_link){.id = text, .etag = after_id, .partner = NO_PARTNER};
    return &chain->links[chain->count++];
}

void chain_reverse(struct chain *chain)
{
    for (size_t i = 0; i < chain->count / 2; i++) {
        const struct chain_link link = chain->links[i];
        chain->links[i] = chain->links[chain->count - 1 - i];
        chain->links[chain->count - 1 - i] = link;
    }
}

void chain_free(struct chain *chain)
{
    for (size_t i = 0; i < chain->count; i++)
        free(chain->links[i].id);
    free(chain->links);
    *chain = (struct chain){};
}

struct chain_link *chain_newest(const struct chain *chain)
{
    for (size_t i = chain->count; i > 0; i--)
        if (!chain->links[i - 1].is_gone)
            return &chain->links[i - 1];
    return NULL;
}

/* --- Exact matches --- */

static int compare_looks(const struct chain_link *a, const struct chain_link *b)
{
    if (a->modified_ms != b->modified_ms)
        return a->modified_ms < b->modified_ms ? -1 : 1;
    if (a->size != b->size)
        return a->size < b->size ? -1 : 1;
    if (a->is_marker || b->is_marker)
        return a->is_marker - b->is_marker;
    return strcmp(a->etag, b->etag);
}

static int compare_positions(const void *first, const void *second, void *links)
{
    size_t a = *(const size_t *)first, b = *(const size_t *)second;
    const struct chain_link *all = links;
    int order = compare_looks(&all[a], &all[b]);
    return order ? order : (a > b) - (a < b);
}

/* Returns the first position, from `start` on, of an original that looks like the copy, or
 * NO_PARTNER. `sorted` has all positions in the order of compare_positions(). */
static size_t find_original(const struct chain *originals, const size_t *sorted,
                            const struct chain_link *copy, size_t start)
{
    size_t first = 0;
    for (size_t end = originals->count; first < end;) {
        size_t middle = first + (end - first) / 2;
        int order = compare_looks(&originals->links[sorted[middle]], copy);
        if (order < 0 || (!order && sorted[middle] < start))
            first = middle + 1;
        else
            end = middle;
    }

    if (first == originals->count || compare_looks(&originals->links[sorted[first]], copy))
        return NO_PARTNER;
    return sorted[first];
}

static void join(struct chain *originals, size_t original, struct chain *copies, size_t copy)
{
    originals->links[original].partner = copy;
    copies->links[copy].partner = original;
}

void pairing_match_exactly(struct chain *originals, struct chain *copies)
{
    if (!originals->count || !copies->count)
        return;

    size_t *sorted = xcalloc(originals->count, sizeof *sorted);
    for (size_t i = 0; i < originals->count; i++)
        sorted[i] = i;
    qsort_r(sorted, originals->count, sizeof *sorted, compare_positions, originals->links);

    size_t start = 0;
    for (size_t i = 0; i < copies->count; i++) {
        struct chain_link *copy = &copies->links[i];
        size_t found = find_original(originals, sorted, copy, start);
        if (found != NO_PARTNER) {
            join(originals, found, copies, i);
            start = found + 1;
            continue;
        }

        found = find_original(originals, sorted, copy, 0);
        copy->is_misplaced = found != NO_PARTNER && originals->links[found].partner == NO_PARTNER;
    }
    free(sorted);
}

/* --- The gaps --- */

/* What a copy must have in common with its original, besides its kind and its size. */
enum clue { CLUE_TIME, CLUE_ETAG, CLUE_NONE, CLUES };

/* A delete marker without a kept time stands for any marker, whoever has added it. */
static bool may_use_clue(const struct chain_link *copy, enum clue clue)
{
    if (copy->has_kept_time)
        return clue == CLUE_TIME;
    return clue != CLUE_TIME && (copy->is_marker || copy->provenance == PROVENANCE_IMPORT);
}

/* Returns the position of the copy's original in the gap that begins at `start`, or NO_PARTNER. */
static size_t search_gap(const struct chain *originals, size_t start, const struct chain_link *copy,
                         enum clue clue)
{
    for (size_t at = start; at < originals->count; at++) {
        const struct chain_link *original = &originals->links[at];
        if (original->partner != NO_PARTNER ||
            (clue == CLUE_TIME && original->modified_ms > copy->modified_ms))
            break;

        bool agrees = clue == CLUE_TIME ? original->modified_ms == copy->modified_ms
                                        : clue == CLUE_NONE || !strcmp(original->etag, copy->etag);
        if (agrees && original->is_marker == copy->is_marker && original->size == copy->size)
            return at;
    }
    return NO_PARTNER;
}

void pairing_match_the_rest(struct chain *originals, struct chain *copies)
{
    for (enum clue clue = 0; clue < CLUES; clue++) {
        size_t start = 0;
        for (size_t i = 0; i < copies->count; i++) {
            const struct chain_link *copy = &copies->links[i];
            size_t found = copy->partner;
            if (found == NO_PARTNER && may_use_clue(copy, clue))
                found = search_gap(originals, start, copy, clue);
            if (found == NO_PARTNER)
                continue;

            join(originals, found, copies, i);
            start = found + 1;
        }
    }
}

/* --- Conclusions --- */

size_t pairing_first_unpaired(const struct chain *chain)
{
    size_t first = chain->count;
    while (first && chain->links[first - 1].partner == NO_PARTNER)
        first--;
    return first;
}

bool pairing_is_obsolete(const struct chain_link *copy)
{
    return copy->partner == NO_PARTNER && copy->provenance == PROVENANCE_IMPORT &&
           !copy->is_locked && !copy->is_misplaced && !copy->is_gone;
}

size_t pairing_end_of_removal(const struct chain *copies)
{
    size_t first = pairing_first_unpaired(copies);
    for (size_t i = first; i < copies->count; i++)
        if (!copies->links[i].is_gone && !pairing_is_obsolete(&copies->links[i]))
            return first;
    return copies->count;
}
