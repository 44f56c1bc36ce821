/* Only the master that issues a ticket chooses its era. */
#include <string.h>

#include "master/http/key_era.h"
#include "tests/unit/rows.h"

#define TICKET "larder-ticket=for.ann&larder-ticket=1.abc"

START_TEST(the_era_of_a_ticket)
{
    static const struct {
        const char *name, *query;
        uint64_t era;
    } rows[] = {
        {"the usual case", "larder-ticket=era.7&" TICKET, 7},
        {"a client's own era", "larder-ticket=era.9&larder-ticket=era.7&" TICKET, 7},
        {"an earlier release", TICKET, 0},
        {"an earlier release, with a query", "a&" TICKET, 0},
        {"no query", "", 0},
    };

    FOR_EACH (row, rows)
        ck_row(key_era_of_ticket(row->query, strlen(row->query)) == row->era);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {the_era_of_a_ticket, NULL};
    Suite *suite = suite_create("key_era");
    suite_case(suite, "key_era", tests);
    return suite_run(suite);
}
