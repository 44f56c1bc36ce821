/*
 * This file sends the console's bucket requests. Their responses are XML, but the console needs
 * only bucket names and error messages, which are plain text that follows a fixed tag.
 */
#include "tools/larder/console/buckets.h"

#include <string.h>

#include "common/format/key.h"
#include "tools/larder/api/client.h"
#include "tools/larder/console/store.h"

/* Returns the text after the next `tag` in `xml`, and sets *len to its length. Returns NULL if
 * there is no such tag. */
static const char *text_after(const char *xml, const char *tag, int *len)
{
    const char *found = strstr(xml, tag);
    if (!found)
        return NULL;
    found += strlen(tag);
    *len = (int)strcspn(found, "<");
    return found;
}

static const char *response_text(const struct session *session)
{
    size_t len;
    return client_body(session->client, &len);
}

/* Sends a request for /admin/buckets/, followed by `query` and the encoded `name`. */
static bool request(struct session *session, const char *method, const char *query,
                    const char *name)
{
    struct buf path = BUF_INIT;
    int len;
    buf_addf(&path, "/admin/buckets/%s", query);
    key_encode(&path, name, strlen(name));
    bool done = buf_ok(&path) && store_request(session, method, path.data, NULL);
    const char *message =
        !done && session->status ? text_after(response_text(session), "<Message>", &len) : NULL;
    if (message) {
        buf_clear(&session->why);
        buf_addf(&session->why, ": %.*s", len, message);
    } else if (!done && session->status == 404) {
        buf_clear(&session->why);
        buf_adds(&session->why,
                 ": the master is too old for this. Upgrade it, or use an S3 client");
    }
    buf_free(&path);
    return done;
}

bool buckets_list(struct session *session, const char *prefix, struct buf *folders)
{
    int len;
    if (!request(session, "GET", "?prefix=", prefix))
        return false;
    for (const char *name = response_text(session); (name = text_after(name, "<Name>", &len));)
        buf_addf(folders, "/%.*s/%c", len, name, 0);
    return buf_ok(folders);
}

/* The list is sorted by name, so a bucket comes before all others whose names start with its. */
bool buckets_find(struct session *session, const char *name, bool *exists)
{
    struct buf folders = BUF_INIT;
    bool listed = buckets_list(session, name, &folders);
    *exists = listed && strlen(buf_text(&folders)) == strlen(name) + 2;
    buf_free(&folders);
    return listed || session->status == 404;
}

bool buckets_create(struct session *session, const char *name)
{
    return request(session, "PUT", "", name);
}

bool buckets_delete(struct session *session, const char *name)
{
    return request(session, "DELETE", "", name);
}
