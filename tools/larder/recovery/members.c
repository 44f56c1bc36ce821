#include "tools/larder/recovery/members.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/json.h"
#include "common/format/scheme.h"
#include "common/http/http_client.h"
#include "common/http/http_fetch.h"
#include "tools/larder/api/client.h"
#include "tools/larder/recovery/inventory.h"
#include "tools/larder/terminal/say.h"

enum {
    ANSWER_MS = 5000,
    ROUNDS = 8 /* a volume that was just added may have a newer list */
};

/* The list of each volume of an inventory. */
struct lists {
    const struct inventory *inventory;
    struct json **of; /* NULL for a volume that has none */
    size_t count;
    const struct json *newest; /* NULL if no volume has one */
};

static const char *text_of(const struct json *object, const char *name)
{
    const char *text = json_text(json_member(object, name));
    return text ? text : "";
}

/* A volume that does not respond is reported later, by inventory_call(). */
static struct json *read_list(struct http_fetcher *fetcher, const char *address)
{
    static const char *const paths[] = {"admin/members", ".larder/members"};
    static const char *const fields[] = {"Larder-Internal: 1", NULL};
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        char url[VOLUME_NAME_MAX + 32];
        size_t len;
        (void)snprintf(url, sizeof url, "%s%s/%s", url_scheme(), address, paths[i]);
        const struct http_call_spec spec = {
            .method = "GET", .url = url, .fields = fields, .timeout_ms = ANSWER_MS};
        if (http_fetch(fetcher, &spec))
            return NULL;
        const char *body = http_fetch_body(fetcher, &len);
        if (http_fetch_status(fetcher) == 200)
            return json_parse(body, len, NULL);
    }
    return NULL;
}

static int64_t version_of(const struct json *list)
{
    return json_int(json_member(list, "version"), 0);
}

/* Only the lists of `store` count, unless that is NULL. Call lists_free() even after a failure. */
static enum status lists_read(struct lists *lists, const struct inventory *inventory,
                              const char *store)
{
    size_t count;
    (void)inventory_volumes(inventory, &count);
    *lists = (struct lists){.inventory = inventory,
                            .of = (struct json **)calloc(count + 1, sizeof(struct json *))};
    struct http_fetcher *fetcher = lists->of ? http_fetcher_new() : NULL;
    if (!fetcher)
        return ST_NO_MEMORY;
    for (; lists->count < count; lists->count++) {
        const struct inventory_volume *volume = inventory_volume(inventory, lists->count);
        if (inventory_left_out(inventory, volume->name))
            continue;
        struct json *list = lists->of[lists->count] = read_list(fetcher, volume->address);
        if (version_of(list) > version_of(lists->newest) &&
            (!store || strcmp(text_of(list, "store"), store) == 0))
            lists->newest = list;
    }
    http_fetcher_free(fetcher);
    return ST_OK;
}

static void lists_free(struct lists *lists)
{
    for (size_t i = 0; i < lists->count; i++)
        json_free(lists->of[i]);
    free((void *)lists->of);
}

/* A volume that has a new address is recognized by the name in its own list. */
static bool is_present(const struct lists *lists, const struct json *member)
{
    const char *name = text_of(member, "name");
    for (size_t i = 0; i < lists->count; i++) {
        const struct inventory_volume *volume = inventory_volume(lists->inventory, i);
        if (strcmp(volume->name, name) == 0 || strcmp(text_of(lists->of[i], "self"), name) == 0 ||
            strcmp(volume->address, text_of(member, "address")) == 0)
            return true;
    }
    return false;
}

enum status members_require(struct inventory *inventory)
{
    struct lists lists;
    enum status st = lists_read(&lists, inventory, NULL);
    const struct json *members = json_member(lists.newest, "volumes");
    for (size_t i = 0; i < json_count(members) && !st; i++) {
        const struct json *member = json_item(members, i);
        if (!is_present(&lists, member))
            st = inventory_moved(inventory, text_of(member, "name"), text_of(member, "address"));
    }
    lists_free(&lists);
    return st;
}

static enum status add_volume(struct client *client, const char *address)
{
    say_error("the store also has the volume %s, which this index does not know; adding it",
              address);
    enum status st = client_post(client, "/admin/add-volume", address);
    if (!st && client_status(client) == 200)
        return ST_OK;
    client_explain(client, st, "add the volume", NULL);
    return st ? st : ST_PEER;
}

static enum status add_once(struct client *client, const struct option_list *without,
                            const char *store, size_t *added)
{
    struct inventory *inventory;
    struct lists lists;
    enum status st = inventory_fetch(&inventory, client, without);
    if (st) {
        inventory_free(inventory);
        return st;
    }
    st = lists_read(&lists, inventory, store);
    const struct json *members = json_member(lists.newest, "volumes");
    for (size_t i = 0; i < json_count(members) && !st; i++)
        if (!is_present(&lists, json_item(members, i))) {
            st = add_volume(client, text_of(json_item(members, i), "address"));
            ++*added;
        }
    lists_free(&lists);
    inventory_free(inventory);
    return st;
}

/* A master that is too old to name its store has not written any list. */
enum status members_add_missing(struct client *client, const struct option_list *without)
{
    enum status st = client_request(client, "GET", "/admin/shards");
    if (st) {
        client_explain(client, st, "ask for the name of the store", NULL);
        return st;
    }
    struct json *report = client_json(client);
    const char *store = text_of(report, "store");
    size_t added = *store != '\0';
    for (int i = 0; i < ROUNDS && added && !st; i++) {
        added = 0;
        st = add_once(client, without, store, &added);
    }
    json_free(report);
    if (st || !added)
        return st;
    say_error("the master does not list the volumes that were added; see 'larder status'");
    return ST_CONFLICT;
}
