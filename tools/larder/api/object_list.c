/* Lists objects with their sizes, one page of up to 1,000 at a time; see object_list.h. */
#include "tools/larder/api/object_list.h"

#include <stdio.h>
#include <string.h>

#include "common/base/json.h"
#include "common/format/network/url.h"
#include "common/protocol/encrypted_reads.h"
#include "common/protocol/headers.h"
#include "common/protocol/reports/version_report.h"
#include "tools/larder/api/client.h"
#include "tools/larder/terminal/output.h"

static const struct json *items_of(const struct object_list *list)
{
    if (list->unlinked)
        return json_member(list->page, "keys");
    return json_member(list->page, list->versions ? "versions" : "values");
}

/* A list that has only keys does not percent-encode them, and writes a byte that is not UTF-8 as
 * \udcXX, which the JSON parser rejects. This parses it with such bytes and '%' encoded. */
static struct json *parse_bare_keys(const struct client *client)
{
    size_t len;
    const char *body = client_body(client, &len);
    SCOPED_BUF text = {};

    for (size_t i = 0; i < len; i++) {
        if (len - i >= 4 && !memcmp(body + i, "\\udc", 4)) {
            buf_addc(&text, '%');
            i += 3;
        } else if (body[i] == '\\' && i + 1 < len) {
            buf_add(&text, body + i, 2);
            i++;
        } else if (body[i] == '%') {
            buf_adds(&text, "%25");
        } else {
            buf_addc(&text, body[i]);
        }
    }

    return json_parse(buf_text(&text), text.len, NULL);
}

static void add_query(const struct object_list *list, const char *start, struct buf *path)
{
    struct key key;
    url_put_flag(path, list->unlinked ? "unlinked" : "list");
    if (!list->unlinked)
        url_put_flag(path, list->versions ? "versions" : "sizes");
    if (list->acls)
        url_put_flag(path, "acls");
    if (list->readable)
        url_put_flag(path, "readable");
    if (list->nowait)
        url_put_flag(path, "nowait");
    if (list->hint)
        url_put_text(path, "hint", list->hint);

    url_put_uint(path, "limit", 1000);
    url_put_flag(path, "start=");

    /* parse_bare_keys() has encoded only some bytes of `start`, so encode it fully. */
    if (list->unlinked && !key_from_path(&key, start, strlen(start)))
        key_encode(path, key.bytes, key.len);
    else
        buf_adds(path, start);
}

static enum status fetch_page(struct object_list *list, const char *start)
{
    SCOPED_BUF path = {};
    key_encode(&path, list->prefix->data, list->prefix->len);
    add_query(list, start, &path);

    enum status st;
    unsigned tries = 0;
    do
        st = client_request(list->client, "GET", path.data);
    while (list->retry && client_should_retry(list->client, st, &tries));

    object_list_free(list);
    bool ok = !st && client_status(list->client) == 200;
    if (ok)
        list->page = list->unlinked ? parse_bare_keys(list->client) : client_json(list->client);
    list->left_out += (uint64_t)json_int(json_member(list->page, "left_out"), 0);
    if (json_is_list(items_of(list)))
        return ST_OK;

    if (!list->quiet && ok && !client_header(list->client, HEADER_CONSOLE))
        output_error("could not list the keys: %s sent an invalid response",
                     client_responder(list->client));
    else if (!list->quiet)
        client_explain(list->client, st, "list the keys", NULL);
    return st ? st : ST_PEER;
}

bool object_list_parse(const struct json *item, struct listed_object *object)
{
    const char *key = json_text(json_is_map(item) ? json_member(item, "key") : item);
    const char *md5 = json_text(json_member(item, "md5"));
    object->size = (uint64_t)json_int(json_member(item, "size"), 0);
    object->encrypted_size = (uint64_t)json_int(json_member(item, ENCRYPTED_SIZE_MEMBER), 0);
    object->time_ms = (uint64_t)json_int(json_member(item, "time"), 0);
    (void)snprintf(object->md5, sizeof object->md5, "%s", md5 ? md5 : "");

    const char *stored_md5 = json_text(json_member(item, STORED_MD5_MEMBER));
    uint64_t stored_size = object->encrypted_size ? object->encrypted_size : object->size;
    object->stored_size =
        (uint64_t)json_int(json_member(item, STORED_SIZE_MEMBER), (int64_t)stored_size);
    (void)snprintf(object->stored_md5, sizeof object->stored_md5, "%s",
                   stored_md5 ? stored_md5 : object->md5);

    object->is_readable = json_bool(json_member(item, "readable"), false);
    object->latest = json_bool(json_member(item, "latest"), false);
    object->marker = json_bool(json_member(item, "marker"), false);
    object->has_default_acl = json_bool(json_member(item, "default_acl"), false);

    object->version = (struct version_id){VERSION_NONE, 0};
    const char *version = json_text(json_member(item, "version"));
    if (version && !version_id_parse(&object->version, version))
        return false;
    return key && !key_from_path(&object->key, key, strlen(key));
}

bool object_list_needs_page(const struct object_list *list)
{
    if (json_item(items_of(list), list->index))
        return false;

    const char *next = json_text(json_member(list->page, "next"));
    return !list->page || (next && *next);
}

/* A page can be empty without being the last, so this may have to fetch several. */
enum status object_list_next(struct object_list *list, struct listed_object *object)
{
    while (object_list_needs_page(list)) {
        const char *next = json_text(json_member(list->page, "next"));
        const char *first = list->start ? list->start : "";
        enum status st = fetch_page(list, next ? next : first);
        if (st)
            return st;
    }

    const struct json *item = json_item(items_of(list), list->index);
    if (!item)
        return ST_NOT_FOUND;

    list->index++;
    if (object_list_parse(item, object) &&
        strncmp(object->key.bytes, buf_text(list->prefix), list->prefix->len) == 0)
        return ST_OK;
    output_error("cannot parse a key in the master's list; check that the versions match");
    return ST_PEER;
}

void object_list_free(struct object_list *list)
{
    json_free(list->page);
    list->page = NULL;
    list->index = 0;
}

/* Requests a listing that uses the key as its prefix and has at most one entry. If the key exists,
 * it is that entry, because it sorts before all longer keys that start with it. */
enum object_lookup object_list_find(struct client *client, const struct key *key,
                                    struct listed_object *object, enum status *st)
{
    SCOPED_JSON *page = client_key_get_json(client, key, "?list&sizes&limit=1", st);
    const struct json *objects = json_member(page, "values");
    enum object_lookup found = json_is_list(objects) ? OBJECT_ABSENT : OBJECT_UNKNOWN;
    if (object_list_parse(json_item(objects, 0), object) &&
        strcmp(object->key.bytes, key->bytes) == 0)
        found = OBJECT_FOUND;
    return found;
}

enum object_lookup object_list_find_folder(struct client *client, const char *path, size_t len)
{
    SCOPED_BUF target = {};
    key_encode(&target, path, len);
    buf_adds(&target, "/?list&limit=1");
    if (client_request(client, "GET", target.data) || client_status(client) != 200)
        return OBJECT_UNKNOWN;

    SCOPED_JSON *page = parse_bare_keys(client);
    const struct json *keys = json_member(page, "keys");
    if (!json_is_list(keys))
        return OBJECT_UNKNOWN;
    return json_item(keys, 0) ? OBJECT_FOUND : OBJECT_ABSENT;
}
