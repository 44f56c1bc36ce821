/*
 * Which of larder's versions of a key stand for which of the source's, and which may be destroyed.
 *
 * A chain is written as words, the oldest version first. A word has a letter for the ETag, which is
 * 'm' for a delete marker, and a digit for the time. In a copy, these marks may follow:
 *
 *   ?  It has not kept its time.     !  It was written in larder.     L  It is locked.
 */
#include <string.h>

#include "tests/unit/rows.h"
#include "tools/larder/import/pairing.h"

static struct chain chain_of(const char *words)
{
    struct chain chain = {};
    for (size_t len; (len = strcspn(words, " ")); words += len + (words[len] == ' ')) {
        bool is_marker = *words == 'm';
        struct chain_link *link =
            chain_add(&chain, "id", (char[]){is_marker ? '\0' : *words, '\0'});
        link->is_marker = is_marker;
        link->modified_ms = (uint64_t)(words[1] - '0');
        link->provenance = memchr(words, '!', len) ? PROVENANCE_OWN : PROVENANCE_IMPORT;
        link->has_kept_time = !memchr(words, '?', len) && !memchr(words, '!', len);
        link->is_locked = memchr(words, 'L', len) != NULL;
    }
    return chain;
}

TEST(a_copy_is_paired_with_its_original_or_stays_unless_it_is_an_unlocked_import)
{
    static const struct {
        const char *name, *originals, *copies;
        /* For each copy, this has its original's position, 'x' if it is destroyed, or '-'. */
        const char *result;
        size_t first_to_append;
    } rows[] = {
        {"a new key", "a1 m2 b3", "", "", 0},
        {"a complete key", "a1 m2 b3", "a1 m2 b3", "012", 3},
        {"an interrupted import", "a1 m2 b3", "a1", "0", 1},
        {"equal versions of one instant", "a1 a1 a1", "a1 a1", "01", 2},
        {"the same bytes were written again", "a2", "a1", "x", 0},
        {"a version is missing in the middle", "a1 b2 c3", "a1 c3", "02", 3},
        {"the source has destroyed an old version", "a1 c3", "a1 b2 c3", "0x1", 2},
        {"it was another content of the same instant", "b1", "a1 b1", "x0", 1},
        {"the source has removed its marker", "a1", "a1 m2", "0x", 1},
        {"the source has lost the key", "", "a1 m2", "xx", 0},
        {"a locked copy stays", "c3", "a1L b2 c3", "-x0", 1},
        {"a marker must go on hiding a locked copy", "a1", "a1 b2L m3", "0--", 1},
        {"a client's version keeps what follows it", "a1", "a1 b2! a1", "0--", 1},
        {"encrypted versions have new ETags", "a1 b2 c3", "x1 y2", "01", 2},
        {"a version has got a new time", "a1 b2 c3", "a1 c9?", "02", 3},
        {"a version has got a new time and ETag", "a1 b2", "a1 x9?", "01", 2},
        {"a client's equal upload is no copy", "a1 b2", "a1 b9!", "0-", 1},
        {"both stores have deleted the key", "a1 m2", "a1 m9!", "01", 2},
        {"an imported marker is not a later one", "a1 m3", "a1 m2", "0x", 1},
        {"a copy out of order is not destroyed", "b1 a1", "a1 b1", "1-", 2},
    };

    FOR_EACH (row, rows) {
        struct chain originals = chain_of(row->originals), copies = chain_of(row->copies);
        char result[8] = "";
        pairing_match_exactly(&originals, &copies);
        pairing_match_the_rest(&originals, &copies);

        for (size_t i = 0; i < copies.count; i++) {
            const struct chain_link *copy = &copies.links[i];
            bool is_destroyed = i < pairing_end_of_removal(&copies) && pairing_is_obsolete(copy);
            result[i] = is_destroyed ? 'x' : '-';
            if (copy->partner != NO_PARTNER)
                result[i] = (char)('0' + copy->partner);
        }
        ck_row(!strcmp(result, row->result));
        ck_row(pairing_first_unpaired(&originals) == row->first_to_append);
        chain_free(&originals);
        chain_free(&copies);
    }
}

int main(void)
{
    return run_tests();
}
