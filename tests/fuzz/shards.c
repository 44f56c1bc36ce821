/* A shard's report that is accepted can be written again, and names one owner for each key. */
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/format/placement/shard_map.h"
#include "tests/fuzz/fuzz.h"

static void check_map(const struct shard_map *map)
{
    struct buf text = {}, again = {};
    shard_map_write(map, &text);
    struct json *json = json_parse(text.data, text.len, NULL);
    struct shard_map *read = shard_map_read(json);
    check(read != NULL, "what was written is read");
    shard_map_write(read, &again);
    check(!strcmp(text.data, again.data), "and is the same");
    unsigned owner = shard_map_owner(map, "/key", 4);
    check(!owner || shard_map_find(map, owner), "a key's owner is a shard");
    check(shard_map_first(map) != map->leaves, "the first one stays");
    shard_add_master(read->shards, "host:1", true);
    check(shard_has_master(read->shards, "host:1"), "there is room for a master");
    free(read);
    json_free(json);
    buf_free(&text);
    buf_free(&again);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct shard_report report;
    struct json *json = json_parse((const char *)bytes, len, NULL);
    if (shard_report_read(&report, json))
        check_map(report.map);
    free(report.map);
    json_free(json);
    return 0;
}
