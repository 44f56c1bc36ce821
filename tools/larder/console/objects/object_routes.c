/* This file gathers what an object's page shows, and handles the forms on that page. The
 * parameter `key` names the object. */
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/base/text.h"
#include "common/format/network/url.h"
#include "common/format/objects/stored_headers.h"
#include "common/format/xml.h"
#include "common/http/client/http_client.h"
#include "common/http/conditions.h"
#include "common/protocol/encrypted_reads.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/object_list.h"
#include "tools/larder/api/share.h"
#include "tools/larder/console/handlers.h"
#include "tools/larder/console/objects/preview.h"
#include "tools/larder/console/visit.h"

enum { PREVIEW_MS = 10 * 1000, SHOWN_VERSIONS = 10 };

/* Collects the headers that were stored with the object. */
static void keep_header(void *arg, const char *name, const char *value)
{
    struct object_page *object = arg;
    if (text_choice("Content-Disposition|Content-Encoding|Content-Language|Cache-Control|Expires",
                    name, strlen(name)) >= 0 ||
        strncasecmp(name, STORED_USER_PREFIX, strlen(STORED_USER_PREFIX)) == 0)
        buf_addf(&object->headers, "%s%c%s%c", name, 0, value, 0);
}

static bool read_details(struct visit *visit, struct object_page *object)
{
    struct client *client = visit->session.client;
    time_t stored;
    if (!store_request(&visit->session, "HEAD", visit->path.data, NULL))
        return false;
    if (!decimal_parse(client_header(client, "Content-Length"), &object->size))
        return false;

    const char *type = client_header(client, "Content-Type");
    const char *md5 = client_header(client, "Content-MD5");
    const char *modified = client_header(client, "Last-Modified");
    const char *etag = client_header(client, "ETag");
    buf_adds(&object->etag, etag ? etag : "");
    buf_adds(&object->type, type ? type : "");
    object->has_store_key = client_header(client, HEADER_STORED_SIZE) != NULL;
    if (client_header(client, HEADER_ENCRYPTED_SIZE))
        object->preview = PREVIEW_ENCRYPTED;
    if (!md5 || object->preview == PREVIEW_ENCRYPTED || md5_parse(md5, object->md5))
        *object->md5 = 0;
    if (modified && date_parse(modified, &stored) && stored > 0)
        object->time_ms = (uint64_t)stored * 1000;
    client_each_header(client, keep_header, object);
    return true;
}

/* Collects the first PREVIEW_TEXT_MAX bytes. Stops the transfer if the server ignores the range. */
static bool keep_start(void *arg, const char *data, size_t len)
{
    struct buf *start = arg;
    size_t room = PREVIEW_TEXT_MAX - start->len;
    buf_add(start, data, len < room ? len : room);
    return len <= room;
}

static void read_preview(struct visit *visit, struct object_page *object)
{
    SCOPED_BUF start = {};
    char range[32];
    const char *headers[] = {range, NULL};
    const struct http_call_spec spec = {.method = "GET",
                                        .headers = headers,
                                        .write = keep_start,
                                        .arg = &start,
                                        .timeout_ms = PREVIEW_MS};
    (void)snprintf(range, sizeof range, "Range: bytes=0-%d", PREVIEW_TEXT_MAX - 1);

    if (!object->size) {
        object->preview = PREVIEW_EMPTY;
        return;
    }

    const struct preview_format *format = preview_format(visit->key, buf_text(&object->type));
    if (format) {
        bool is_too_large = format->kind == PREVIEW_IMAGE && object->size > PREVIEW_IMAGE_MAX;
        object->preview = is_too_large ? PREVIEW_TOO_LARGE : format->kind;
        return;
    }

    /* The request also fails if keep_start() stops it, but the preview is complete then. */
    bool is_read = store_send(&visit->session, &spec, visit->path.data);
    if (!is_read && start.len < PREVIEW_TEXT_MAX)
        object->preview = PREVIEW_FAILED;
    else
        object->preview = preview_text(&object->text, &start) ? PREVIEW_TEXT : PREVIEW_NONE;
}

static void read_versions(struct visit *visit, struct object_page *object)
{
    SCOPED_BUF path = {};
    key_encode(&path, visit->key, strlen(visit->key));
    url_put_flag(&path, "list&versions");
    url_put_uint(&path, "limit", SHOWN_VERSIONS);
    if (object->versions.may.list && page_may_have_versions(object->versioning))
        object->versions.list = store_json(&visit->session, path.data);
}

static void read_links(struct visit *visit, struct version_page *versions)
{
    shown_links_fetch(&versions->links, visit, &versions->may);
    shown_links_choose(&versions->links, visit->key, false);
}

/* Shows the versions of an object that does not exist, if it has any. */
static void show_missing(struct visit *visit, struct object_page *object)
{
    struct listed_object newest;
    object->versioning = settings_versioning(visit->session.client, visit->key);
    read_versions(visit, object);
    read_links(visit, &object->versions);

    const struct json *first = json_item(json_member(object->versions.list, "versions"), 0);
    visit->request->status = 404;
    if (first && object_list_parse(first, &newest) && strcmp(newest.key.bytes, visit->key) == 0) {
        visit->page.problem = "This object was deleted or renamed. These are its versions.";
        page_versions(&visit->page, &object->versions);
    } else {
        page_missing_object(&visit->page, &object->versions);
    }
}

/* `typed` holds tags that the user could not save, and is otherwise NULL. */
static void show_object(struct visit *visit, const struct key *key, const struct tag_form *typed)
{
    struct client *client = visit->session.client;
    struct object_page object = {.versions.key = visit->key, .typed = typed};

    bool found = store_permissions(&visit->session, visit->key, &object.versions.may);
    if (found)
        found = read_details(visit, &object);

    if (found) {
        if (object.preview != PREVIEW_ENCRYPTED)
            read_preview(visit, &object);
        object.versioning = settings_versioning(client, visit->key);
        object_properties_fetch(client, key, (struct version_id){VERSION_NONE, 0},
                                &object.properties);
        read_versions(visit, &object);
        read_links(visit, &object.versions);
        page_object(&visit->page, &object);
    } else if (visit->session.status == 404) {
        show_missing(visit, &object);
    } else {
        visit_fail(visit, "read the object");
    }

    object_properties_free(&object.properties);
    shown_links_free(&object.versions.links);
    permissions_free(&object.versions.may);
    json_free(object.versions.list);
    buf_free(&object.type);
    buf_free(&object.etag);
    buf_free(&object.headers);
    buf_free(&object.text);
}

void route_object(struct visit *visit)
{
    struct key key;
    if (visit_parse_object(visit, "?relay", &key))
        show_object(visit, &key, NULL);
}

/* Finds out whether the object differs from the one that the form's page has shown. On failure, it
 * renders an error page and returns false. */
static bool detect_replacement(struct visit *visit, bool *was_replaced)
{
    *was_replaced = false;
    if (!visit_has(visit, PAGE_WAS_OBJECT))
        return true;
    if (!store_request(&visit->session, "HEAD", visit->path.data, NULL)) {
        visit_fail(visit, "read the object");
        return false;
    }

    const char *etag = client_header(visit->session.client, "ETag");
    *was_replaced = visit_differs(visit, PAGE_WAS_OBJECT, etag ? etag : "");
    return true;
}

/* Reads the field for a tag's `part`, which is "Key" or "Value". If the user has not edited the
 * field, `to` gets the exact text of the `shown` tag, which may be NULL. */
static bool read_tag_field(struct visit *visit, const char *name, const struct xml *shown,
                           const char *part, char to[FIELD_SIZE])
{
    if (!shown || !visit_is_unedited(visit, name, object_properties_part(shown, part)))
        return visit_field(visit, name, to);

    (void)snprintf(to, FIELD_SIZE, "%s", object_properties_part(shown, part));
    return true;
}

static bool read_tag_form(struct visit *visit, const struct object_properties *present,
                          struct tag_form *form)
{
    char name[24], value[24];
    const struct xml *tag = object_properties_first_tag(present);
    form->count = 0;
    for (int i = 0; i < TAGS_PER_OBJECT; i++, tag = tag ? tag->next : NULL) {
        (void)snprintf(name, sizeof name, "name%d", i);
        (void)snprintf(value, sizeof value, "value%d", i);
        char *typed_name = form->rows[form->count].name, *typed = form->rows[form->count].value;
        if (!read_tag_field(visit, name, tag, "Key", typed_name) ||
            !read_tag_field(visit, value, tag, "Value", typed))
            return false;
        form->count += *typed_name || *typed;
    }
    return true;
}

/* Returns whether the object and its tags are those that the form began with. Otherwise, it renders
 * a page. */
static bool check_unchanged(struct visit *visit, const struct key *key,
                            const struct object_properties *present, const struct tag_form *form)
{
    SCOPED_BUF tags = {}, problem = {};
    bool was_replaced;
    if (!detect_replacement(visit, &was_replaced))
        return false;

    page_describe_tags(&tags, present);
    bool has_other_tags = visit_is_stale(visit, buf_text(&tags));
    if (!was_replaced && !has_other_tags)
        return true;

    if (was_replaced)
        buf_adds(&problem, "Nothing was saved, because the object was replaced after you opened "
                           "this page. To give the new object your tags, save them again.");
    if (has_other_tags)
        visit_add_conflict(&problem, "tags", buf_text(&tags));
    visit->request->status = 409;
    visit->page.problem = buf_text(&problem);
    show_object(visit, key, form);
    return false;
}

static void save_tags(struct visit *visit, const struct key *key, const struct tag_form *form)
{
    SCOPED_BUF tags = {}, why = {};
    const char *fault = NULL;
    for (size_t i = 0; i < form->count && !fault; i++)
        fault = tags_add(&tags, form->rows[i].name, form->rows[i].value, TAGS_PER_OBJECT);

    if (fault) {
        buf_addf(&why, "The tags were not saved: %s.", fault);
        visit->request->status = 400;
        visit->page.problem = buf_text(&why);
        show_object(visit, key, form);
    } else if (object_properties_set_tags(visit->session.client, key, &tags, &why)) {
        visit_return(visit, "/object", "key", visit->key, "tags");
    } else {
        visit_fail_with(visit, "save the tags", &why);
    }
}

void route_tags(struct visit *visit)
{
    struct key key;
    struct tag_form form;
    struct object_properties present = {};
    if (!visit_parse_object(visit, "?relay", &key))
        return;
    if (visit_has(visit, "was"))
        object_properties_fetch(visit->session.client, &key, (struct version_id){VERSION_NONE, 0},
                                &present);

    if (present.why.len)
        visit_fail_with(visit, "read the present tags", &present.why);
    else if (read_tag_form(visit, &present, &form) && check_unchanged(visit, &key, &present, &form))
        save_tags(visit, &key, &form);
    object_properties_free(&present);
}

void route_share(struct visit *visit)
{
    const struct user_key *user = visit->session.key;
    struct key key;
    uint64_t seconds;
    if (!visit_parse_object(visit, "?relay", &key))
        return;
    if (!visit_number(visit, "seconds", &seconds) || !seconds || seconds > SHARE_SECONDS_MAX) {
        visit_refuse(visit, 400, "Nothing was shared", "A link can last for up to seven days.");
        return;
    }

    bool was_replaced;
    if (!detect_replacement(visit, &was_replaced))
        return;
    if (was_replaced) {
        visit->request->status = 409;
        visit->page.problem = "Nothing was shared, because the object was replaced after you "
                              "opened this page. To share the new object, create the link again.";
        show_object(visit, &key, NULL);
        return;
    }

    struct share share = {.client = visit->session.client,
                          .key = &key,
                          .access_key = user ? user->name : NULL,
                          .secret_key = user ? user->secret : NULL,
                          .seconds = (unsigned)seconds};
    if (user && *user->session_token) {
        share.session_token = user->session_token;
        share.seconds = user_key_limit(user, share.seconds, loop_wall_ms());
    }

    /* Share with an access key's own permissions, because the cluster secret cannot sign a link. */
    session_drop_secret(&visit->session);
    if (share_make(&share))
        page_share(&visit->page, &share);
    else
        visit_fail_with(visit, "share the object", &share.why);
    share_free(&share);
}
