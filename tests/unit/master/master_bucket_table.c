/* The limit on the settings of all buckets together. */
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "master/buckets/table.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"

enum { MIB = 1024 * 1024, LIMIT_MIB = BUCKETS_BYTES_MAX / MIB };

TEST(settings_may_grow_only_while_the_table_has_space)
{
    /* With its entry, each large document counts for 1 MiB. */
    const size_t len = MIB - sizeof(struct bucket_settings);
    char *document = memset(xcalloc(len + 1, 1), 'x', len);
    const struct bucket_settings none = {}, small = {.text[SETTING_TAGS] = "x"},
                                 large = {.text[SETTING_TAGS] = document};

    const struct row {
        const char *name;
        size_t large_buckets;
        const struct bucket_settings *before, *after;
        bool fits;
    } rows[] = {
        {"a bucket that reaches the limit", LIMIT_MIB - 1, &none, &large, true},
        {"a bucket beyond the limit", LIMIT_MIB, &none, &small, false},
        {"a change of the same size beyond the limit", LIMIT_MIB + 1, &large, &large, true},
        {"shrinking beyond the limit", LIMIT_MIB + 2, &large, &small, true},
    };
    FOR_EACH (row, rows) {
        struct bucket_list *list = xcalloc(1, sizeof *list + row->large_buckets * sizeof(void *));
        while (list->count < row->large_buckets)
            list->entries[list->count++] = &large;

        const struct buckets buckets = {.list = list};
        ck_row(buckets_have_space(&buckets, row->before, row->after) == row->fits);
        free(list);
    }
    free(document);
}

int main(void)
{
    return run_tests();
}
