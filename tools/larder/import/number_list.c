/* Stores and reads lists of numbers through the master; see number_list.h. */
#include "tools/larder/import/number_list.h"

#include <inttypes.h>
#include <pthread.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/lock.h"
#include "common/format/objects/key.h"
#include "common/format/objects/properties.h"
#include "common/format/objects/stored_headers.h"
#include "common/http/client/http_client.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/client.h"
#include "tools/larder/import/number_tags.h"
#include "tools/larder/terminal/interrupt.h"

enum { TIMEOUT_MS = 60 * 1000 };

static pthread_mutex_t client_lock = PTHREAD_MUTEX_INITIALIZER;

/* Returns whether the response is a success or, except for a PUT, a 404. The caller holds the
 * lock. */
static bool send_request(struct list_place place, const char *method, const char *const *headers,
                         struct buf *why)
{
    SCOPED_BUF path = {};
    buf_adds(&path, ROUTE_STORED KEY_INTERNAL "i/");
    key_encode(&path, place.bucket, strlen(place.bucket));
    buf_addf(&path, "/%" PRIu64, place.index);

    bool is_put = headers != NULL;
    const struct http_call_spec spec = {.method = method,
                                        .headers = headers,
                                        .has_body = is_put,
                                        .body = "",
                                        .repeatable = !is_put,
                                        .timeout_ms = TIMEOUT_MS};

    /* A signal must not abort a change, because its result would then be unknown. */
    bool was_shielded = interrupt_shield(is_put);
    enum status st;
    unsigned tries = 0;
    do
        st = client_send(place.client, &spec, path.data);
    while (client_should_retry(place.client, st, &tries));
    (void)interrupt_shield(was_shielded);

    int http = st ? 0 : client_status(place.client);
    if (http == 200 || (http == 404 && !is_put))
        return true;

    client_why(place.client, st, why);
    return false;
}

/* Decodes the list in the client's last response, which is not a 404. */
static void decode_response(const struct client *client, struct number_list *list)
{
    size_t len;
    const char *body = client_body(client, &len);
    const char *tags = len ? stored_headers_find(body, PROPERTY_TAGS, &len) : NULL;

    if (!tags || !number_tags_decode(list, tags, len))
        *list = (struct number_list){.count = 1};
}

bool number_list_read(struct list_place place, struct number_list *list, struct buf *why)
{
    *list = (struct number_list){};

    SCOPED_LOCK(&client_lock);
    bool ok = send_request(place, "GET", NULL, why);
    if (ok && client_status(place.client) != 404)
        decode_response(place.client, list);
    return ok;
}

bool number_list_create(struct list_place place, const struct number_list *list, struct buf *why)
{
    char header[sizeof PROPERTY_TAGS ": " + NUMBER_TAGS_SIZE];
    number_tags_encode(stpcpy(header, PROPERTY_TAGS ": "), list);

    SCOPED_LOCK(&client_lock);
    return send_request(place, "PUT", (const char *const[]){header, NULL}, why);
}

bool number_list_delete(struct list_place place, struct buf *why)
{
    SCOPED_LOCK(&client_lock);
    return send_request(place, "DELETE", NULL, why);
}
