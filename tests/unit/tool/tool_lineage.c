/* The comparison of two lineages, which says whether a store may have lost objects in between. */
#include <string.h>

#include "common/base/json.h"
#include "tests/unit/rows.h"
#include "tools/larder/api/lineage.h"

#define SHARD(number, members)                                                                     \
    "{\"shard\":" #number ",\"store\":\"ours\",\"epoch\":\"first\"," members "}"
#define AT(sequence) "\"index\":\"old\",\"sequence\":" #sequence

static struct json *parse(const char *text)
{
    struct json *lineage = text ? json_parse(text, strlen(text), NULL) : NULL;
    ck_assert(lineage || !text);
    return lineage;
}

/* No row has a new epoch, because that needs a request to the master. */
TEST(a_lineage_breaks_unless_each_shard_has_only_advanced)
{
    static const struct {
        const char *name, *before, *now;
        bool is_broken, has_same_shards, has_common_shard;
    } rows[] = {
        {"idle", "[" SHARD(0, AT(5)) "]", "[" SHARD(0, AT(5)) "]", .has_same_shards = true,
         .has_common_shard = true},
        {"advanced", "[" SHARD(0, AT(5)) "]", "[" SHARD(0, AT(6)) "]", .has_same_shards = true,
         .has_common_shard = true},
        {"rolled back", "[" SHARD(0, AT(5)) "]", "[" SHARD(0, AT(4)) "]", .is_broken = true,
         .has_same_shards = true, .has_common_shard = true},
        {"rebuilt", "[" SHARD(0, AT(5)) "]", "[" SHARD(0, "\"index\":\"new\",\"sequence\":9") "]",
         .is_broken = true, .has_same_shards = true, .has_common_shard = true},
        {"restored", "[" SHARD(0, AT(5)) "]", "[" SHARD(0, AT(5) ",\"restored\":true") "]",
         .is_broken = true, .has_same_shards = true, .has_common_shard = true},
        {"reconciled", "[" SHARD(0, AT(5)) "]", "[" SHARD(0, AT(9) ",\"reconciled\":1") "]",
         .is_broken = true, .has_same_shards = true, .has_common_shard = true},
        {"no sequence", "[" SHARD(0, AT(0)) "]", "[" SHARD(0, "\"index\":\"old\"") "]",
         .is_broken = true, .has_same_shards = true, .has_common_shard = true},
        {"another store", "[" SHARD(0, AT(5)) "]",
         "[{\"shard\":0,\"store\":\"other\",\"epoch\":\"first\"," AT(5) "}]", .is_broken = true},
        {"nothing is known of the past", NULL, "[" SHARD(0, AT(5)) "]", .is_broken = false},
        {"shards in another order", "[" SHARD(1, AT(5)) "," SHARD(2, AT(9)) "]",
         "[" SHARD(2, AT(9)) "," SHARD(1, AT(5)) "]", .has_same_shards = true,
         .has_common_shard = true},
        {"the first shard is rolled back", "[" SHARD(1, AT(5)) "," SHARD(2, AT(5)) "]",
         "[" SHARD(1, AT(4)) "," SHARD(2, AT(9)) "]", .is_broken = true, .has_common_shard = true},
        {"the last shard is rolled back", "[" SHARD(1, AT(5)) "," SHARD(2, AT(5)) "]",
         "[" SHARD(1, AT(9)) "," SHARD(2, AT(4)) "]", .is_broken = true, .has_same_shards = true,
         .has_common_shard = true},
        {"a shard has joined", "[" SHARD(1, AT(5)) "]", "[" SHARD(1, AT(5)) "," SHARD(2, AT(1)) "]",
         .has_common_shard = true},
        {"a shard has left", "[" SHARD(1, AT(5)) "," SHARD(2, AT(1)) "]", "[" SHARD(1, AT(5)) "]",
         .has_common_shard = true},
        {"all shards were exchanged", "[" SHARD(1, AT(5)) "]", "[" SHARD(2, AT(5)) "]",
         .is_broken = false},
    };

    FOR_EACH (row, rows) {
        SCOPED_JSON *before = parse(row->before);
        SCOPED_JSON *now = parse(row->now);
        struct lineage_step step;
        ck_row(lineage_compare(&(struct lineage_source){}, before, now, &step));

        ck_row(step.is_broken == row->is_broken);
        ck_row(step.has_same_shards == row->has_same_shards);
        ck_row(step.has_common_shard == row->has_common_shard);
    }
}

int main(void)
{
    return run_tests();
}
