/*
 * Parses a volume server's list of tombstones while it is being downloaded.
 *
 * The response has the form {"tombstones": [{"path": ..., "generation": ...}, ...]}, and may be too
 * large for memory. This parser tracks only braces and strings, to find the end of each item. It
 * then passes the item to the JSON parser.
 */
#include "tools/larder/recovery/tombstones.h"

#include <stdio.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/format/network/scheme.h"
#include "common/format/objects/key.h"
#include "common/format/objects/name.h"
#include "common/http/client/http_fetch.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/volume.h"
#include "tools/larder/recovery/inventory.h"

enum { ITEM_MAX = 64 * 1024 }; /* The maximum size of a valid item, in bytes. */

/* The state of the parser between chunks of the response. */
struct parser {
    struct http_fetcher *fetcher;
    tombstone_visit *visit;
    void *arg;
    enum status st;          /* The first error from parsing a path or from visit(). */
    struct buf item;         /* The bytes of the current item. */
    unsigned depth;          /* The number of open braces. */
    bool in_string, escaped; /* Whether the parser is in a string, and after a backslash. */
    bool complete;           /* Whether the outer object has ended. */
    bool bad;                /* Whether the response is malformed. */
};

/* Updates the depth for one character. Braces inside strings do not count. */
static void count_braces(struct parser *parser, char c)
{
    if (parser->escaped)
        parser->escaped = false;
    else if (parser->in_string && c == '\\')
        parser->escaped = true;
    else if (c == '"')
        parser->in_string = !parser->in_string;
    else if (!parser->in_string && c == '{')
        parser->depth++;
    else if (!parser->in_string && c == '}' && parser->depth > 0)
        parser->depth--;
}

/* Parses a complete item and passes it to visit(). Only the key is taken from the item's path,
 * because a tombstone's file name does not contain its generation. Items that do not belong to a
 * key are skipped. */
static void parse_item(struct parser *parser)
{
    SCOPED_JSON *item = json_parse(buf_text(&parser->item), parser->item.len, NULL);
    const char *path = json_text(json_member(item, "path"));
    int64_t generation = json_int(json_member(item, "generation"), -1);
    struct key key;
    uint64_t name_generation;
    enum naming naming;
    struct label label;
    parser->bad = !item;

    enum status st = ST_NOT_FOUND;
    if (path && generation >= 0)
        st = name_parse(path, strlen(path), &key, &name_generation, &naming, &label);
    if (!st)
        parser->st = parser->visit(parser->arg, &key, (uint64_t)generation);
    else if (st != ST_NOT_FOUND)
        parser->st = st;
    buf_clear(&parser->item);
}

/* Processes a chunk of the response, and returns false to abort the download. Text outside the
 * outer object is an error, because it suggests a page from some other server. */
static bool parse_bytes(void *arg, const char *data, size_t len)
{
    struct parser *parser = arg;
    if (http_fetch_status(parser->fetcher) != 200)
        return true;

    for (size_t i = 0; i < len && !parser->bad && !parser->st; i++) {
        unsigned before = parser->depth;
        count_braces(parser, data[i]);
        if (before > 1 || parser->depth > 1)
            buf_addc(&parser->item, data[i]);
        if (before == 2 && parser->depth == 1)
            parse_item(parser);

        bool is_second_object = parser->complete && parser->depth > 0;
        bool is_stray_text = before == 0 && parser->depth == 0 && data[i] > ' ';
        parser->bad =
            parser->bad || parser->item.len > ITEM_MAX || is_second_object || is_stray_text;
        parser->complete = parser->complete || (before == 1 && parser->depth == 0);
    }
    return !parser->bad && !parser->st;
}

/* Resets the parser before each attempt to download the list. */
static void reset_parser(void *arg)
{
    struct parser *parser = arg;
    buf_free(&parser->item);
    *parser =
        (struct parser){.fetcher = parser->fetcher, .visit = parser->visit, .arg = parser->arg};
}

enum status tombstones_read(struct http_fetcher *fetcher, const struct inventory_volume *volume,
                            const char *disk, tombstone_visit *visit, void *arg, char *why)
{
    struct parser parser = {.fetcher = fetcher, .visit = visit, .arg = arg};
    const struct volume_sink sink = {reset_parser, parse_bytes, &parser};
    char path[64];
    why[0] = 0;
    if (!volume->is_larder)
        return ST_OK;

    (void)snprintf(path, sizeof path, ROUTE_TOMBSTONES "?place=/%.20s", disk);
    enum status st = volume_stream(fetcher, volume->address, path, &sink, why);
    if (parser.st) {
        st = parser.st;
        why[0] = 0; /* visit() or name_parse() has failed, and not the download. */
    } else if (parser.bad || (!st && !parser.complete)) {
        st = ST_PEER;
        (void)snprintf(why, VOLUME_WHY, "GET %s%s%s: the response is not a list", url_scheme(),
                       volume->address, path);
    }

    buf_free(&parser.item);
    return st;
}
