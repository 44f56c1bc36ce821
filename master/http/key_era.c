/* Records the era of a request, and compares it with that of the master's access keys. */
#include "master/http/key_era.h"

#include <stdlib.h>
#include <string.h>

#include "common/http/server/http_trace.h"
#include "master/context.h"
#include "master/shards/route.h"

void key_era_note(const struct worker *worker, struct http_request *req)
{
    http_request_trace(req)->key_era = worker->master->key_era;
}

/* A ticket ends the query with three parameters: the era, the holder and the proof. Only the third
 * parameter from the end is therefore read, because the client chose all earlier ones. */
uint64_t key_era_of_ticket(const char *query, size_t len)
{
    const char *proof = len ? memrchr(query, '&', len) : NULL;
    const char *holder = proof ? memrchr(query, '&', (size_t)(proof - query)) : NULL;
    if (!holder)
        return 0;

    const char *separator = memrchr(query, '&', (size_t)(holder - query));
    const char *era = separator ? separator + 1 : query;
    size_t name = strlen(TICKET_ERA);
    return strncmp(era, TICKET_ERA, name) == 0 ? strtoull(era + name, NULL, 10) : 0;
}

bool key_era_has_ended(const struct worker *worker, struct http_request *req)
{
    uint64_t era = http_request_trace(req)->key_era;
    return era && era < worker->master->key_era;
}
