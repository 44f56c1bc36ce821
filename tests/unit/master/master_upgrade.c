/*
 * When a store counts as upgraded, and what a master announces to the previous release.
 *
 * The store has the volume "v:1", the masters of this cluster, and the other shard 2.
 */
#include "master/shards/upgrade.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/version.h"
#include "common/format/roster.h"
#include "master/cluster/cluster.h"
#include "master/context.h"
#include "master/shards/map/state.h"
#include "master/volumes/volumes.h"
#include "tests/unit/fake.h"
#include "tests/unit/rows.h"

#define CURRENT        RELEASE_CURRENT
#define UPGRADED_SHARD {.release = CURRENT, .status.worst_release = CURRENT}

static const struct store {
    const char *name;
    enum release volume, masters;
    struct peer shard;
    enum status st;
    const char *why;
    const char *in_roster; /* The release of the volume's machine, if the store has a roster. */
} stores[] = {
    {"all are upgraded", CURRENT, CURRENT, UPGRADED_SHARD, ST_OK, .why = ""},
    {"an old volume server", RELEASE_BEHIND, CURRENT, UPGRADED_SHARD, ST_CONFLICT,
     .why = "the volume server v:1 still runs the previous release"},
    {"an offline volume server", RELEASE_UNKNOWN, CURRENT, UPGRADED_SHARD, ST_UNAVAILABLE,
     .why = "the volume server v:1 does not respond"},
    {"an offline disk of an upgraded machine", RELEASE_UNKNOWN, CURRENT, UPGRADED_SHARD, ST_OK,
     .why = "", .in_roster = LARDER_VERSION},
    {"an offline disk of an old machine", RELEASE_UNKNOWN, CURRENT, UPGRADED_SHARD, ST_UNAVAILABLE,
     .why = "the volume server v:1 does not respond", .in_roster = RELEASE_PREVIOUS},
    {"a running volume server outranks the roster", RELEASE_BEHIND, CURRENT, UPGRADED_SHARD,
     ST_CONFLICT, .why = "the volume server v:1 still runs", .in_roster = LARDER_VERSION},
    {"an old master outranks an offline volume server", RELEASE_UNKNOWN, RELEASE_BEHIND,
     UPGRADED_SHARD, ST_CONFLICT, .why = "the master m:1 still runs"},
    {"a refused master outranks an old volume server", RELEASE_BEHIND, RELEASE_REFUSED,
     UPGRADED_SHARD, ST_CONFLICT,
     .why = "the master m:1 " RELEASE_REFUSAL ": " RELEASE_UPGRADE_STEP},
    {"an old shard",
     CURRENT,
     CURRENT,
     {.release = RELEASE_BEHIND},
     ST_CONFLICT,
     .why = "a master of shard 2 still runs"},
    {"a shard with an old follower",
     CURRENT,
     CURRENT,
     {.release = CURRENT, .status.worst_release = RELEASE_BEHIND},
     ST_CONFLICT,
     .why = "a master of shard 2 still runs"},
    {"an old shard that has stopped",
     CURRENT,
     CURRENT,
     {.release = RELEASE_BEHIND, .down = true},
     ST_UNAVAILABLE,
     .why = "a master of shard 2 does not respond"},
    {"an upgraded shard that has stopped",
     CURRENT,
     CURRENT,
     {.status.worst_release = CURRENT, .down = true},
     ST_OK,
     .why = ""},
    {"a shard that has never responded",
     CURRENT,
     CURRENT,
     {.down = true},
     ST_UNAVAILABLE,
     .why = "a master of shard 2 does not respond"},
    {"a refused shard",
     CURRENT,
     CURRENT,
     {.release = RELEASE_REFUSED, .down = true},
     ST_CONFLICT,
     .why = "a master of shard 2 " RELEASE_REFUSAL},
};
static const struct store *store;

FAKE(size_t, volumes_count, struct volumes *)
{
    return 1;
}

FAKE(const char *, volumes_name, struct volumes *, size_t)
{
    return "v:1";
}

FAKE(bool, volumes_is_removed, struct volumes *, const char *)
{
    return false;
}

FAKE(enum release, volumes_release, struct volumes *, const char *name)
{
    ck_assert_str_eq(name, "v:1");
    return store->volume;
}

FAKE(enum release, cluster_worst_release, struct cluster *, char address[CLUSTER_ADDRESS_MAX])
{
    (void)snprintf(address, CLUSTER_ADDRESS_MAX, "%s", store->masters == CURRENT ? "" : "m:1");
    return store->masters;
}

/* Returns the map of shard 1, in a store with two shards. The caller frees it. */
static struct shard_map *two_shards(void)
{
    struct shard_map *map = calloc(1, sizeof *map + SHARDS_MAX * sizeof *map->shards);
    ck_assert(map);
    map->number = 1;
    map->self = 1;
    map->count = 2;
    map->shards[0].name = 1;
    map->shards[1].name = 2;
    return map;
}

static enum status check(const struct store *row, const char *needed, struct buf *why)
{
    struct peer peers[] = {{.down = false}, row->shard};
    struct shards shards = {
        .lock = PTHREAD_RWLOCK_INITIALIZER, .active = true, .map = two_shards(), .peers = peers};
    struct master master = {.shards = &shards};
    struct roster_machine machine = {.volumes = "v:1"};
    const struct roster roster = {.machines = &machine, .count = 1};
    if (row->in_roster)
        (void)snprintf(machine.release, sizeof machine.release, "%s", row->in_roster);
    store = row;

    enum status st = upgrade_check(&master, needed, row->in_roster ? &roster : NULL, why);
    free(shards.map);
    return st;
}

TEST(the_server_with_the_worst_release_is_named)
{
    FOR_EACH (row, stores) {
        SCOPED_BUF why = {};

        ck_row(check(row, LARDER_VERSION, &why) == row->st);
        ck_row(*row->why ? strstr(buf_text(&why), row->why) != NULL : !why.len);
    }
}

TEST(no_server_blocks_a_feature_of_the_previous_release)
{
    FOR_EACH (row, stores) {
        SCOPED_BUF why = {};

        ck_row(check(row, RELEASE_PREVIOUS, &why) == ST_OK);
    }
}

TEST(a_report_names_the_oldest_release)
{
    struct shard_report report = {.map = two_shards(), .worst_release = RELEASE_BEHIND};
    SCOPED_BUF text = {};

    json_begin(&text);
    shard_report_write(&report, &text);
    json_close_object(&text);
    free(report.map);

    SCOPED_JSON *json = json_parse(text.data, text.len, NULL);
    ck_assert_str_eq(string_member(json, "oldest"), RELEASE_PREVIOUS);
}

int main(void)
{
    return run_tests();
}
