/* This file sends the console's bucket requests, and reads their XML responses with expat. */
#include "tools/larder/console/buckets.h"

#include <expat.h>
#include <string.h>

#include "common/format/key.h"
#include "tools/larder/api/client.h"
#include "tools/larder/console/store.h"

struct collector {
    const char *element;
    bool inside;
    struct buf *texts;
};

static void element_started(void *arg, const char *name, const char **attributes UNUSED)
{
    struct collector *collector = arg;
    collector->inside = strcmp(name, collector->element) == 0;
}

static void text_found(void *arg, const char *text, int len)
{
    struct collector *collector = arg;
    if (collector->inside)
        buf_add(collector->texts, text, (size_t)len);
}

static void element_ended(void *arg, const char *name UNUSED)
{
    struct collector *collector = arg;
    if (collector->inside)
        buf_addc(collector->texts, 0);
    collector->inside = false;
}

/* Appends the text of each `element` in the last response, followed by a NUL. Returns false if the
 * response is not XML. */
static bool collect(const struct session *session, const char *element, struct buf *texts)
{
    struct collector collector = {.element = element, .texts = texts};
    size_t len;
    const char *xml = client_body(session->client, &len);
    XML_Parser parser = XML_ParserCreate(NULL);
    if (!parser)
        return false;
    XML_SetUserData(parser, &collector);
    XML_SetElementHandler(parser, element_started, element_ended);
    XML_SetCharacterDataHandler(parser, text_found);
    bool parsed = XML_Parse(parser, xml, (int)len, true) == XML_STATUS_OK;
    XML_ParserFree(parser);
    return parsed && buf_ok(texts);
}

/* Sends a request for /admin/buckets/, followed by `query` and the encoded `name`. */
static bool request(struct session *session, const char *method, const char *query,
                    const char *name)
{
    struct buf path = BUF_INIT, message = BUF_INIT;
    buf_addf(&path, "/admin/buckets/%s", query);
    key_encode(&path, name, strlen(name));
    bool done = buf_ok(&path) && store_request(session, method, path.data, NULL);
    if (!done && session->status && collect(session, "Message", &message) && message.len) {
        buf_clear(&session->why);
        buf_addf(&session->why, ": %s", message.data);
    } else if (!done && session->status == 404) {
        buf_clear(&session->why);
        buf_adds(&session->why,
                 ": the master is too old for this. Upgrade it, or use an S3 client");
    }
    buf_free(&path);
    buf_free(&message);
    return done;
}

bool buckets_list(struct session *session, const char *prefix, struct buf *folders)
{
    struct buf names = BUF_INIT;
    if (!request(session, "GET", "?prefix=", prefix))
        return false;
    bool parsed = collect(session, "Name", &names);
    for (size_t at = 0; parsed && at < names.len; at += strlen(names.data + at) + 1)
        buf_addf(folders, "/%s/%c", names.data + at, 0);
    buf_free(&names);
    if (!parsed)
        buf_adds(&session->why, ": cannot parse the master's list of buckets");
    return parsed && buf_ok(folders);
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
