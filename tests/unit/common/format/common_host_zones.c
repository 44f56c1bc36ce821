/* Tests which volumes get the host in their address as their zone. */
#include "common/format/placement/host_zones.h"

#include <string.h>

#include "tests/unit/rows.h"

enum { VOLUMES_MAX = 6 };

struct volume_case {
    const char *address;
    const char *expected; /* The effective zone. */
    const char *given;    /* The operator's zone, or NULL. */
    bool is_nginx;
};

static const struct row {
    const char *name;
    struct code code;
    enum host_zones result;
    struct volume_case volumes[VOLUMES_MAX + 1];
} rows[] = {
    {.name = "two volumes share one of two hosts",
     .result = HOST_ZONES_IN_USE,
     .volumes = {{.address = "a:1", .expected = "a"},
                 {.address = "A:2/path", .expected = "a"},
                 {.address = "[fd00::1]:1", .expected = "fd00::1"}}},
    {.name = "all volumes are on one host",
     .result = HOST_ZONES_NEEDLESS,
     .volumes = {{.address = "a:1", .expected = ""}, {.address = "a:2", .expected = ""}}},
    {.name = "the names of loopback are one host",
     .result = HOST_ZONES_NEEDLESS,
     .volumes = {{.address = "localhost:1", .expected = ""},
                 {.address = "127.0.0.1:2", .expected = ""},
                 {.address = "127.0.0.1:3", .expected = ""},
                 {.address = "[::1]:4", .expected = ""}}},
    {.name = "each host has one volume",
     .result = HOST_ZONES_NEEDLESS,
     .volumes = {{.address = "a:1", .expected = ""}, {.address = "b:1", .expected = ""}}},
    {.name = "nginx volumes share a host",
     .result = HOST_ZONES_NEEDLESS,
     .volumes = {{.address = "a:1", .expected = "", .is_nginx = true},
                 {.address = "a:2", .expected = "", .is_nginx = true},
                 {.address = "b:1", .expected = "", .is_nginx = true}}},
    {.name = "an nginx volume stays out of its host's zone",
     .result = HOST_ZONES_IN_USE,
     .volumes = {{.address = "a:1", .expected = "a"},
                 {.address = "a:2", .expected = "a"},
                 {.address = "a:3", .expected = "", .is_nginx = true},
                 {.address = "b:1", .expected = "b"}}},
    {.name = "a given zone takes precedence",
     .result = HOST_ZONES_IN_USE,
     .volumes = {{.address = "a:1", .expected = "a"},
                 {.address = "a:2", .expected = "a"},
                 {.address = "b:1", .expected = "rack", .given = "rack"}}},
    {.name = "a volume joins the given zone that has its host's name",
     .result = HOST_ZONES_IN_USE,
     .volumes = {{.address = "a:1", .expected = "a", .given = "a"},
                 {.address = "a:2", .expected = "a"},
                 {.address = "b:1", .expected = "b"}}},
    {.name = "the code fits the hosts",
     .code = {2, 1},
     .result = HOST_ZONES_IN_USE,
     .volumes = {{.address = "a:1", .expected = "a"},
                 {.address = "a:2", .expected = "a"},
                 {.address = "b:1", .expected = "b"},
                 {.address = "c:1", .expected = "c"}}},
    {.name = "the code fits only the volumes",
     .code = {2, 1},
     .result = HOST_ZONES_UNFIT,
     .volumes = {{.address = "a:1", .expected = ""},
                 {.address = "a:2", .expected = ""},
                 {.address = "b:1", .expected = ""}}},
    {.name = "the code fits in neither case",
     .code = {4, 2},
     .result = HOST_ZONES_IN_USE,
     .volumes = {{.address = "a:1", .expected = "a"},
                 {.address = "a:2", .expected = "a"},
                 {.address = "b:1", .expected = "b"}}},
};

TEST(each_volume_gets_its_zone_and_keeps_its_weight)
{
    FOR_EACH (row, rows) {
        struct zoning given[VOLUMES_MAX] = {};
        struct zoned_volume list[VOLUMES_MAX];
        size_t count = 0;
        for (const struct volume_case *volume = row->volumes; volume->address; volume++, count++) {
            ck_assert_ptr_null(
                zoning_parse_zone(&given[count], volume->given ? volume->given : ""));
            given[count].weight = count;
            list[count] = (struct zoned_volume){
                .address = volume->address, .is_larder = !volume->is_nginx, .given = &given[count]};
        }

        ck_row(host_zones_assign(list, count, row->code) == row->result);
        for (size_t i = 0; i < count; i++) {
            ck_row(strcmp(list[i].effective.zone, row->volumes[i].expected) == 0);
            ck_row(list[i].effective.weight == given[i].weight);
        }
    }
}

int main(void)
{
    return run_tests();
}
