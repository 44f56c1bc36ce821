/*
 * Only the master that issues a ticket chooses its era.
 *
 * The *era* is a number that rises whenever all secret keys are rotated. A *ticket* authorizes a
 * request with three parameters that a master appends to the query: the era, the holder and the
 * proof. A client can choose all earlier parameters, so only the third from the end counts as the
 * era.
 */
#include <string.h>

#include "master/http/key_era.h"
#include "tests/unit/rows.h"

/* Earlier releases append only these, which gives the era 0. */
#define HOLDER_AND_PROOF "larder-ticket=for.ann&larder-ticket=1.abc"

TEST(only_the_era_before_the_holder_counts)
{
    static const struct {
        const char *name, *query;
        uint64_t era;
    } rows[] = {
        {"the usual case", "larder-ticket=era.7&" HOLDER_AND_PROOF, 7},
        {"a client's own era", "larder-ticket=era.9&larder-ticket=era.7&" HOLDER_AND_PROOF, 7},
        {"an earlier release", HOLDER_AND_PROOF, 0},
        {"an earlier release, with a query", "a&" HOLDER_AND_PROOF, 0},
        {"no query", "", 0},
    };

    FOR_EACH (row, rows)
        ck_row(key_era_of_ticket(row->query, strlen(row->query)) == row->era);
}

int main(void)
{
    return run_tests();
}
