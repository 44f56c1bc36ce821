/* This file summarizes the objects that a question covers, and deletes only those objects. */
#include "tools/larder/console/objects/seen.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/format/network/url.h"
#include "common/http/client/http_client.h"
#include "common/http/conditions.h"
#include "tools/larder/api/client.h"
#include "tools/larder/console/store.h"

/* One summary reads at most this many pages of folders, and looks up this many single objects. */
enum { PAGES_MAX = 20, LOOKUPS_MAX = 100 };
enum { DELETE_MS = 10 * 1000 };

#define IF_ABSENT "If-None-Match: *"

struct json *seen_list(struct session *session, const char *folder, const char *start)
{
    SCOPED_BUF path = {};
    key_encode(&path, folder, strlen(folder));
    url_put_flag(&path, "list");
    url_put_flag(&path, "sizes");
    url_put_flag(&path, "start=");
    buf_adds(&path, start);

    struct json *list = store_json(session, path.data);
    if (!list || json_member(list, "values"))
        return list;
    buf_adds(&session->why, ": the master sent an invalid list");
    json_free(list);
    return NULL;
}

static enum object_lookup look_up(struct session *session, const struct key *key,
                                  struct listed_object *object)
{
    enum status st;
    enum object_lookup found = object_list_find(session->client, key, object, &st);
    if (found == OBJECT_UNKNOWN) {
        session->status = st ? 0 : client_status(session->client);
        buf_clear(&session->why);
        client_why(session->client, st, &session->why);
    }
    return found;
}

/* --- The summary --- */

static void count(struct seen *seen, uint64_t size, uint64_t time_ms)
{
    seen->objects++;
    seen->bytes += size;
    seen->sum_ms += time_ms;
    if (seen->newest_ms < time_ms)
        seen->newest_ms = time_ms;
}

bool seen_add_folder(struct seen *seen, struct session *session, const char *folder,
                     struct json **first_page)
{
    SCOPED_BUF start = {};
    while (seen->pages < PAGES_MAX) {
        seen->pages++;
        struct json *page = seen_list(session, folder, buf_text(&start));
        if (!page)
            return false;

        const struct json *objects = json_member(page, "values");
        for (size_t i = 0; i < json_count(objects); i++) {
            const struct json *object = json_item(objects, i);
            count(seen, json_unsigned(object, "size"), json_unsigned(object, "time"));
        }

        buf_clear(&start);
        buf_adds(&start, string_member(page, "next"));
        if (first_page && !*first_page)
            *first_page = page;
        else
            json_free(page);

        if (!start.len)
            return true;
    }

    seen->is_partial = true;
    return true;
}

bool seen_add_object(struct seen *seen, struct session *session, const struct key *key)
{
    struct listed_object object;
    if (seen->lookups == LOOKUPS_MAX) {
        seen->is_partial = true;
        return true;
    }

    seen->lookups++;
    enum object_lookup found = look_up(session, key, &object);
    if (found == OBJECT_FOUND)
        count(seen, object.size, object.time_ms);
    if (found != OBJECT_UNKNOWN)
        return true;

    /* An access key may be allowed to delete an object that it may not list. */
    seen->is_partial = true;
    return session->status == 403;
}

void seen_summarize(const struct seen *seen, char summary[SEEN_SUMMARY_SIZE])
{
    (void)snprintf(summary, SEEN_SUMMARY_SIZE, "%" PRIu64 " %" PRIu64 " %" PRIu64, seen->objects,
                   seen->bytes, seen->sum_ms);
}

/* The console's clock is used only if it must be, because the master's clock may differ. */
uint64_t seen_until_ms(const struct seen *seen)
{
    uint64_t now_ms = loop_wall_ms();
    return seen->is_partial && seen->newest_ms < now_ms ? now_ms : seen->newest_ms;
}

/* --- Deleting --- */

/* `condition` is a header, or NULL. */
static enum seen_deletion delete_if(struct session *session, const struct key *key,
                                    const char *condition)
{
    const char *const headers[] = {condition, NULL};
    const struct http_call_spec spec = {
        .method = "DELETE", .headers = headers, .timeout_ms = DELETE_MS};
    SCOPED_BUF path = {};
    key_encode(&path, key->bytes, key->len);

    if (store_send(session, &spec, path.data))
        return SEEN_DELETED;
    if (session->status == 404)
        return SEEN_ABSENT;
    return session->status == 412 ? SEEN_CHANGED : SEEN_FAILED;
}

/* The condition covers the time since the listing, which may also have come from a follower. */
enum seen_deletion seen_delete_listed(struct session *session, const struct listed_object *object,
                                      uint64_t until_ms)
{
    if (object->time_ms > until_ms)
        return SEEN_CHANGED;

    char condition[sizeof "If-Match: \"\"" + MD5_HEX];
    (void)snprintf(condition, sizeof condition, "If-Match: \"%s\"", object->md5);
    enum seen_deletion result = delete_if(session, &object->key, *object->md5 ? condition : NULL);

    /* If-Match also fails if another client has deleted the object. */
    return result == SEEN_CHANGED ? delete_if(session, &object->key, IF_ABSENT) : result;
}

/* This needs no listing, but it misses a change within the same second. */
static enum seen_deletion delete_unless_modified(struct session *session, const struct key *key,
                                                 uint64_t until_ms)
{
    char date[DATE_SIZE], condition[sizeof "If-Unmodified-Since: " + DATE_SIZE];
    date_format((time_t)(until_ms / 1000), date);
    (void)snprintf(condition, sizeof condition, "If-Unmodified-Since: %s", date);
    return delete_if(session, key, condition);
}

enum seen_deletion seen_delete(struct session *session, const struct key *key, uint64_t until_ms)
{
    struct listed_object object;
    if (until_ms == SEEN_ALL)
        return delete_if(session, key, NULL);

    enum object_lookup found = look_up(session, key, &object);
    if (found == OBJECT_FOUND)
        return seen_delete_listed(session, &object, until_ms);
    if (found == OBJECT_ABSENT)
        return delete_if(session, key, IF_ABSENT);
    return session->status == 403 ? delete_unless_modified(session, key, until_ms) : SEEN_FAILED;
}
