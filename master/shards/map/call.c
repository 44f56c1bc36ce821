/* Sends HTTP requests to shards, and checks that a response came from the intended shard. */

#include "common/base/buf.h"
#include "common/base/text.h"
#include "common/format/network/scheme.h"
#include "common/http/client/http_client.h"
#include "common/protocol/headers.h"
#include "master/context.h"
#include "master/shards/map/shards.h"

struct http_call *shards_call(struct worker *worker, unsigned shard,
                              const struct http_call_spec *spec)
{
    char address[SHARD_ADDRESS];
    SCOPED_BUF url = {};
    struct http_call_spec absolute = *spec;
    if (!shards_address(worker->master->shards, shard, address))
        return NULL;

    buf_addf(&url, "%s%s%s", url_scheme(), address, spec->url);
    absolute.url = buf_text(&url);
    return http_call_start(worker->client, &absolute);
}

uint64_t shards_response_version(const struct http_call *call, unsigned shard)
{
    uint64_t name = 0, number = 0;
    const char *header = http_call_header(call, HEADER_SHARD);
    if (!header || !decimal_next(&header, &name) || name != shard || *header != ' ')
        return 0;

    header++;
    return decimal_next(&header, &number) ? number : 0;
}
