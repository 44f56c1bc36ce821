/* Converts the maps and reports of shard_map.h to and from JSON. Positions are percent-encoded. */
#include <limits.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/version.h"
#include "common/format/placement/shard_map.h"

enum { FORMAT = 1 };

#define HEX     "0123456789abcdef"
#define ADDRESS "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ.:-_[]%"

static void add_position(struct buf *out, const char *name, const char *position)
{
    SCOPED_BUF encoded = {};
    key_encode(&encoded, position, strlen(position));
    json_put_text(out, name, buf_text(&encoded));
}

static void add_map_members(struct buf *out, const struct shard_map *map)
{
    json_put_uint(out, "format", FORMAT);
    json_put_uint(out, "number", map->number);
    json_put_uint(out, "last", map->last);
    json_put_uint(out, "joins", map->joins);
    json_put_uint(out, "leaves", map->leaves);
    json_put_uint(out, "since", map->since_ms);
    json_put_uint(out, "self", map->self);
    json_put_uint(out, "standing", map->state);
    json_put_uint(out, "passed", map->passed);
    json_put_uint(out, "moved", map->moved);
    add_position(out, "given", map->given);
    add_position(out, "sent", map->sent);
    json_put_text(out, "settings", map->settings);

    json_open_array(out, "shards");
    for (size_t i = 0; i < map->count; i++) {
        const struct shard *shard = &map->shards[i];
        json_break(out);
        json_open_object(out, NULL);
        json_put_uint(out, "name", shard->name);
        json_put_uint(out, "life", shard->incarnation);
        json_put_text(out, "id", shard->id);
        json_put_text(out, "masters", shard->masters);
        add_position(out, "taken", shard->taken);
        json_close_object(out);
    }
    json_close_array(out);
}

void shard_map_write(const struct shard_map *map, struct buf *out)
{
    json_begin(out);
    add_map_members(out, map);
    json_close_object(out);
}

/* "oldest" is a version that all of the sender's masters have reached. It is left out if that is
 * unknown. */
static void write_oldest_release(struct buf *out, enum release worst)
{
    static const char *const versions[] = {[RELEASE_REFUSED] = "0",
                                           [RELEASE_BEHIND] = RELEASE_PREVIOUS,
                                           [RELEASE_CURRENT] = LARDER_VERSION};
    if (versions[worst])
        json_put_text(out, "oldest", versions[worst]);
}

void shard_report_write(const struct shard_report *report, struct buf *out)
{
    json_put_uint(out, "roll", report->volumes_digest);
    json_put_uint(out, "owning", report->owning_ms);
    json_put_uint(out, "buckets", report->buckets_digest);
    json_put_text(out, "store", report->store);
    json_put_text(out, "id", report->id);
    json_put_text(out, "address", report->address);
    json_put_text(out, "settings", report->settings);
    json_put_bool(out, "group", report->clustered);
    json_put_bool(out, "writes", report->is_leader);
    json_put_bool(out, "astray", report->stale);
    json_put_bool(out, "ready", report->ready);

    write_oldest_release(out, report->worst_release);
    if (report->has_events)
        json_put_bool(out, "events", true);

    json_break(out);
    json_open_object(out, "map");
    add_map_members(out, report->map);
    json_close_object(out);
}

/* --- Reading --- */

struct parser {
    const struct json *object;
    bool bad; /* Whether a member was missing or invalid. */
};

static uint64_t read_number(struct parser *parser, const char *name, int64_t max)
{
    int64_t number = json_int(json_member(parser->object, name), -1);
    parser->bad |= number < 0 || number > max;
    return parser->bad ? 0 : (uint64_t)number;
}

/* Copies a string member that must fit in `size` bytes. Unless `allowed` is NULL, the string may
 * contain only those characters. */
static void read_text(struct parser *parser, const char *name, const char *allowed, char *to,
                      size_t size)
{
    const char *text = json_text(json_member(parser->object, name));
    if (text && strlen(text) < size && (!allowed || !text[strspn(text, allowed)]))
        memcpy(to, text, strlen(text) + 1);
    else
        parser->bad = true;
}

static void read_position(struct parser *parser, const char *name, char to[SHARD_POSITION])
{
    const char *text = json_text(json_member(parser->object, name));
    long len = -1;
    if (text)
        len = key_decode(to, SHARD_POSITION - 1, text, strlen(text));
    to[len < 0 ? 0 : len] = 0;
    parser->bad |= (long)strlen(to) != len || strcmp(to, SHARD_END) > 0;
}

/*
 * Checks that the shards' names ascend, that `given` is not beyond `sent`, and that at most one
 * shard joins or leaves. That shard must be in the list, and not alone there.
 */
static bool is_valid(const struct shard_map *map)
{
    for (size_t i = 0; i < map->count; i++)
        if (map->shards[i].name <= (i ? map->shards[i - 1].name : 0))
            return false;
    if (strcmp(map->given, map->sent) > 0 || (map->joins && map->leaves))
        return false;
    return !shard_map_is_moving(map) ||
           (map->count > 1 && shard_map_find(map, map->joins + map->leaves));
}

struct shard_map *shard_map_read(const struct json *json)
{
    const struct json *shards = json_member(json, "shards");
    size_t count = json_count(shards);
    struct parser parser = {json, false};
    if (read_number(&parser, "format", FORMAT) != FORMAT || !count || count > SHARDS_MAX)
        return NULL;

    struct shard_map *map = shard_map_new(count);
    map->number = read_number(&parser, "number", INT64_MAX);
    map->last = (unsigned)read_number(&parser, "last", INT_MAX);
    map->joins = (unsigned)read_number(&parser, "joins", map->last);
    map->leaves = (unsigned)read_number(&parser, "leaves", map->last);
    map->since_ms = read_number(&parser, "since", INT64_MAX);
    map->self = (unsigned)read_number(&parser, "self", INT_MAX);
    map->state = (enum shard_state)read_number(&parser, "standing", SHARD_PLACED);
    map->passed = read_number(&parser, "passed", INT64_MAX);
    map->moved = read_number(&parser, "moved", INT64_MAX);
    read_position(&parser, "given", map->given);
    read_position(&parser, "sent", map->sent);
    read_text(&parser, "settings", NULL, map->settings, SHARD_SETTINGS);

    for (; map->count < count; map->count++) {
        struct shard *shard = &map->shards[map->count];
        parser.object = json_item(shards, map->count);
        *shard = (struct shard){.name = (unsigned)read_number(&parser, "name", map->last)};
        shard->incarnation = read_number(&parser, "life", INT64_MAX);
        read_text(&parser, "id", HEX, shard->id, sizeof shard->id);
        read_text(&parser, "masters", ADDRESS ",", shard->masters, SHARD_MASTERS);
        read_position(&parser, "taken", shard->taken);
    }

    if (!parser.bad && is_valid(map))
        return map;
    free(map);
    return NULL;
}

bool shard_report_read(struct shard_report *report, const struct json *json)
{
    struct parser parser = {json, false};
    *report = (struct shard_report){.clustered = json_bool(json_member(json, "group"), false),
                                    .is_leader = json_bool(json_member(json, "writes"), false),
                                    .stale = json_bool(json_member(json, "astray"), true),
                                    .ready = json_bool(json_member(json, "ready"), false)};

    report->volumes_digest = read_number(&parser, "roll", INT64_MAX);
    report->owning_ms = read_number(&parser, "owning", INT64_MAX);
    if (json_member(json, "buckets"))
        report->buckets_digest = read_number(&parser, "buckets", INT64_MAX);
    read_text(&parser, "store", HEX, report->store, sizeof report->store);
    read_text(&parser, "id", HEX, report->id, sizeof report->id);
    read_text(&parser, "address", ADDRESS, report->address, SHARD_ADDRESS);
    read_text(&parser, "settings", NULL, report->settings, SHARD_SETTINGS);

    report->worst_release = release_of_version(json_text(json_member(json, "oldest")));
    report->has_events = json_bool(json_member(json, "events"), false);

    if (!parser.bad && strlen(report->store) == IDENTITY_SIZE &&
        strlen(report->id) == IDENTITY_SIZE)
        report->map = shard_map_read(json_member(json, "map"));
    return report->map != NULL;
}
