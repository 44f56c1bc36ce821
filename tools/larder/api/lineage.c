/* Fetches lineages, and compares them shard by shard. */
#include "tools/larder/api/lineage.h"

#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/format/network/url.h"
#include "common/http/client/http_client.h"
#include "tools/larder/api/client.h"

enum { REQUEST_MS = 15 * 1000 };

const struct json *lineage_in(const struct json *response)
{
    return json_member(response, "lineage");
}

const char *lineage_store(const struct json *lineage)
{
    return string_member(json_item(lineage, 0), "store");
}

bool lineage_is_restored(const struct json *lineage)
{
    for (size_t i = 0; i < json_count(lineage); i++)
        if (json_bool(json_member(json_item(lineage, i), "restored"), false))
            return true;
    return false;
}

/* With an `epoch`, each shard also reports how far it had come in that earlier epoch. */
static struct json *fetch(const struct lineage_source *source, const char *epoch)
{
    SCOPED_BUF path = {};
    buf_addf(&path, "%s?list&limit=1&lineage", source->prefix);
    if (epoch)
        url_put_text(&path, "epoch", epoch);

    struct client *client = source->client;
    const struct http_call_spec spec = {.method = "GET", .timeout_ms = REQUEST_MS};
    enum status st;
    unsigned tries = 0;
    do {
        st = client_send(client, &spec, path.data);
        struct json *response = !st && client_status(client) == 200 ? client_json(client) : NULL;
        if (json_count(lineage_in(response)))
            return response;

        json_free(response);
        if (!st && client_status(client) == 503)
            client_skip_master(client); /* This one may be cut off from the others. */
    } while (source->retries && client_should_retry(client, st, &tries));

    if (source->action)
        client_explain(client, st, source->action, NULL);
    return NULL;
}

struct json *lineage_fetch(const struct lineage_source *source)
{
    return fetch(source, NULL);
}

static bool same_text(const struct json *a, const struct json *b, const char *name)
{
    return !strcmp(string_member(a, name), string_member(b, name));
}

static const struct json *find_same_shard(const struct json *lineage, const struct json *shard)
{
    const struct json *item;
    for (size_t i = 0; (item = json_item(lineage, i)); i++)
        if (json_unsigned(item, "shard") == json_unsigned(shard, "shard"))
            break;
    return item;
}

/* Sets *is_broken unless a shard still has all the changes that it had `before`. Returns false if
 * the master cannot be asked. */
static bool judge_shard(const struct lineage_source *source, const struct json *before,
                        const struct json *now, bool *is_broken)
{
    const char *epoch = string_member(before, "epoch");
    int64_t reached = json_int(json_member(now, "sequence"), -1);

    /* If a new epoch has begun, ask how far the shard had come in the one that was seen before. */
    if (*epoch && !same_text(before, now, "epoch")) {
        SCOPED_JSON *response = fetch(source, epoch);
        if (!response)
            return false;
        const struct json *shard = find_same_shard(lineage_in(response), before);
        reached = json_int(json_member(shard, "reached"), -1);
    }

    *is_broken = !same_text(before, now, "index") ||
                 json_unsigned(before, "reconciled") != json_unsigned(now, "reconciled") ||
                 reached < json_int(json_member(before, "sequence"), 0);
    return true;
}

bool lineage_compare(const struct lineage_source *source, const struct json *before,
                     const struct json *now, struct lineage_step *step)
{
    const char *store = lineage_store(before);
    *step = (struct lineage_step){.is_broken = *store && strcmp(store, lineage_store(now)) != 0};

    size_t common = 0;
    for (size_t i = 0; i < json_count(before) && !step->is_broken; i++) {
        const struct json *earlier = json_item(before, i), *later = find_same_shard(now, earlier);
        if (later && !judge_shard(source, earlier, later, &step->is_broken))
            return false;
        common += later != NULL;
        step->has_new_epoch |= !same_text(earlier, later, "epoch");
    }

    step->is_broken |= lineage_is_restored(now);
    step->has_common_shard = common > 0;
    step->has_same_shards = common == json_count(before) && common == json_count(now);
    return true;
}
