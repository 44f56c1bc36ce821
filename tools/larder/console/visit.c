/* This file reads the parameters of a browser's request, and reports its failures. */
#include "tools/larder/console/visit.h"

#include <string.h>

void visit_refuse(struct visit *visit, int status, const char *title, const char *text)
{
    visit->request->status = status;
    page_error(&visit->page, title, text);
}

void visit_fail(struct visit *visit, const char *doing)
{
    struct buf text = BUF_INIT;
    int status = visit->session.status;
    const char *title = status ? "The request failed" : "The master does not respond";
    buf_addf(&text, "Could not %s%s", doing, buf_text(&visit->session.why));
    if (text.len && text.data[text.len - 1] != '.')
        buf_addc(&text, '.');
    if (status == 401 || status == 403) {
        title = "The master denied access";
        if (!visit->console->logins && !strstr(buf_text(&text), "--protect"))
            buf_adds(&text, " Run 'larder console --credentials FILE' with an access key that "
                            "permits this.");
    }
    visit_refuse(visit, status == 404 ? 404 : 502, title, buf_text(&text));
    buf_free(&text);
}

void visit_redirect(struct visit *visit, const char *location)
{
    visit->request->status = 303;
    buf_adds(&visit->request->location, location);
}

bool visit_has(const struct visit *visit, const char *name)
{
    const struct buf *form = &visit->request->form;
    return key_query_has(buf_text(form), form->len, name);
}

bool visit_parameter(const struct visit *visit, const char *name, char *to, size_t max)
{
    const struct buf *form = &visit->request->form;
    long len = key_query(buf_text(form), form->len, name, to, max);
    if (len < 0)
        *to = 0;
    return len == -1 || (size_t)len == strlen(to);
}

bool visit_parse_key(struct visit *visit, const char *name, const char *query)
{
    char *key = visit->key;
    bool good = visit_parameter(visit, name, key, KEY_CAPACITY);
    if (*key != '/') {
        memmove(key + 1, key, strlen(key) + 1);
        *key = '/';
    }
    key_encode(&visit->path, key, strlen(key));
    buf_adds(&visit->path, query);
    if (good && !key_is_admin(key, strlen(key)) && buf_ok(&visit->path))
        return true;
    visit_refuse(visit, 400, "Invalid key",
                 "A key must not exceed 1,024 bytes, contain a NUL, or begin with /admin/.");
    return false;
}

bool visit_parse_version(struct visit *visit, const char *name, struct version_id *id)
{
    char text[VERSION_ID_TEXT];
    *id = (struct version_id){VERSION_NONE, 0};
    if (visit_parameter(visit, name, text, sizeof text) && (!*text || version_id_parse(id, text)))
        return true;
    visit_refuse(visit, 400, "Invalid version", "Choose a version from the object's list.");
    return false;
}
