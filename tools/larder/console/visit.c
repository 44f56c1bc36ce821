/* This file reads the parameters of a browser's request, and reports its failures. */
#include "tools/larder/console/visit.h"

#include <string.h>

#include "common/base/loop.h"
#include "common/base/text.h"
#include "common/format/network/query.h"
#include "common/format/network/url.h"
#include "tools/larder/api/client.h"
#include "tools/larder/console/html.h"

#define CONFIRMED "confirmed"

struct repetition visit_form(const struct visit *visit)
{
    return (struct repetition){buf_text(&visit->request->path), &visit->request->form};
}

bool visit_is_form(const struct visit *visit)
{
    return visit->request->method == HTTP_POST && visit_has(visit, HTML_FORM_ID);
}

void visit_refuse(struct visit *visit, int status, const char *title, const char *text)
{
    struct buf *out = &visit->page.out;
    visit->request->status = status;
    if (status < 500 || !visit_is_form(visit)) {
        page_error(&visit->page, title, text);
        return;
    }

    /* The form was not at fault, so keep what the user has entered. */
    page_begin_health(&visit->page, "bad", title);
    html(out, "<p>$s</p>", text);
    repetition_begin(&visit->page, visit_form(visit), "", NULL);
    html(out, "<button>Try again</button></form></section></main>\n");
}

void visit_offer_again(struct visit *visit, struct repetition form, const char *reason)
{
    struct buf *out = &visit->page.out;
    bool is_unfinished = repetition_is_unfinished(form.fields);
    page_begin(&visit->page, "Send the form again");
    html(out,
         "<section id=again class=panel><h1>Send the form again?</h1>"
         "<p class=reason>$t, because $t. Your entries were kept:</p>",
         is_unfinished ? JOB_MAY_BE_PARTLY_DONE " It could not continue" : "Nothing was changed",
         reason);
    repetition_add_entries(&visit->page, form);
    repetition_begin(&visit->page, form, "", NULL);

    if (is_unfinished) {
        html(out, "<a href='");
        repetition_add_folder_url(out, form);
        html(out, "'>Leave it unfinished</a>");
    } else {
        html(out, "<a href=/>Discard</a>");
    }
    html(out, "<button class=primary>Send again</button></form></section></main>\n");
}

const char *visit_sentence(struct buf *why)
{
    if (why->len && why->data[why->len - 1] != '.')
        buf_addc(why, '.');
    return buf_text(why) + strspn(buf_text(why), ": ");
}

void visit_refuse_with(struct visit *visit, int status, const char *title, struct buf *why)
{
    visit_refuse(visit, status, title, visit_sentence(why));
}

/* Returns the status with which to report that the session's last request has failed. */
static int failure_status(const struct visit *visit)
{
    int status = visit->session.status;
    bool is_temporary = !status || status == 409 || status == 503;
    if (is_temporary && strcmp(buf_text(&visit->request->path), "/upload") == 0)
        return 503; /* upload.js then tries again. */
    return status == 403 || status == 404 ? status : 502;
}

void visit_fail(struct visit *visit, const char *doing)
{
    SCOPED_BUF text = {};
    int status = visit->session.status;
    const char *title = status ? "The request failed" : "The master does not respond";

    buf_addf(&text, "Could not %s%s", doing, buf_text(&visit->session.why));
    (void)visit_sentence(&text);
    if (strstr(buf_text(&visit->session.why), status_text(ST_NEEDS_KEY))) {
        visit_refuse(visit, 400, "The object is encrypted", buf_text(&text));
        return;
    }

    if (session_exceeds_quota(&visit->session)) {
        title = "The bucket is full";
    } else if (status == 401 || status == 403) {
        title = "The master denied access";
        if (!visit->console->logins && !client_refused(visit->session.client, REFUSAL_PROTECTED))
            buf_adds(&text, " Run 'larder console --credentials FILE' with an access key that "
                            "permits this.");
    }
    visit_refuse(visit, failure_status(visit), title, buf_text(&text));
}

void visit_fail_with(struct visit *visit, const char *doing, const struct buf *why)
{
    struct session *session = &visit->session;
    session->status = client_status(session->client);
    buf_clear(&session->why);
    buf_adds(&session->why, buf_text(why));
    visit_fail(visit, doing);
}

void visit_redirect(struct visit *visit, const char *location)
{
    visit->request->status = 303;
    buf_adds(&visit->request->location, location);
}

void visit_return(struct visit *visit, const char *path, const char *name, const char *value,
                  const char *done)
{
    visit_redirect(visit, path);
    url_put_text(&visit->request->location, name, value);
    url_put_text(&visit->request->location, "done", done);
}

/* Appends the parts of a question that depend on the state of the store. */
static void describe_outcome(struct buf *out, const struct question *question)
{
    buf_addf(out, "%s\n%s", question->consequence, question->details ? question->details : "");
}

void visit_ask(struct visit *visit, const struct question *question)
{
    struct buf *out = &visit->page.out;
    SCOPED_BUF outcome = {};
    describe_outcome(&outcome, question);

    visit->request->status = 200;
    if (visit_is_confirmed(visit)) {
        visit->request->status = 409;
        visit->page.problem = "The effect of this action has changed since you were asked. Read "
                              "the question again.";
    }

    page_begin(&visit->page, "Confirm");
    html(out,
         "<section id=confirm class=panel><h1>$t</h1><p class=consequence>$l</p> "
         "<p>Nothing has been changed yet.</p>",
         question->title, question->consequence);
    if (question->details && *question->details)
        html(out, "<pre tabindex=0>$l</pre>", question->details);

    repetition_begin(&visit->page, visit_form(visit), CONFIRMED, CONFIRMED "|" PAGE_ASKED);
    page_add_digest(&visit->page, PAGE_ASKED, buf_text(&outcome));
    if (question->cancel_url) {
        html(out, "<a href='$t'>Cancel</a>", question->cancel_url);
    } else {
        html(out, "<input type=submit class=link value=Cancel formaction='");
        repetition_add_url(out, visit_form(visit), PAGE_REVISE);
        html(out, "'>");
    }
    html(out, "<button class='primary bad'>$t</button></form></section></main>\n",
         question->button);
}

bool visit_wants_form(const struct visit *visit)
{
    return visit_has(visit, PAGE_REVISE);
}

bool visit_is_confirmed(const struct visit *visit)
{
    return visit_has(visit, CONFIRMED);
}

bool visit_has_accepted(const struct visit *visit, const struct question *question)
{
    SCOPED_BUF outcome = {};
    describe_outcome(&outcome, question);
    return visit_is_confirmed(visit) && !visit_differs(visit, PAGE_ASKED, buf_text(&outcome));
}

bool visit_differs(const struct visit *visit, const char *name, const char *present)
{
    char was[SHA256_HEX + 1], digest[SHA256_HEX + 1];
    if (!visit_has(visit, name))
        return false;
    return !visit_parameter(visit, name, was, sizeof was) || !page_digest(present, digest) ||
           strcmp(was, digest) != 0;
}

bool visit_is_stale(const struct visit *visit, const char *present)
{
    return visit_differs(visit, "was", present);
}

void visit_add_conflict(struct buf *problem, const char *what, const char *present)
{
    if (!problem->len)
        buf_adds(problem, "Nothing was saved, because something has changed since you opened this "
                          "page. To replace it with your entries, save them again.");
    buf_addf(problem, " The present value of the %s is: %s.", what, *present ? present : "none");
}

bool visit_begin_stream(struct visit *visit, atomic_uint *count)
{
    if (atomic_fetch_add(count, 1) < STREAMS_MAX)
        return true;
    atomic_fetch_sub(count, 1);
    visit_refuse(visit, 503, "Too many downloads or open pages", "Try again when one has ended.");
    return false;
}

bool visit_is_signed_in(const struct visit *visit)
{
    struct logins *logins = visit->console->logins;
    struct login login;
    return !logins || logins_find(logins, visit->login.id, loop_wall_ms(), &login);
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

    /*
     * key_query() returns -1 for an absent parameter, which is valid, and -2 for a malformed one. A
     * NUL makes the string shorter than its length.
     */
    return len == -1 || (size_t)len == strlen(to);
}

bool visit_field(struct visit *visit, const char *name, char to[FIELD_SIZE])
{
    if (!visit_parameter(visit, name, to, FIELD_SIZE)) {
        visit_refuse(
            visit, 400, "Nothing was changed",
            "A field is longer than 1,023 bytes, or contains a NUL. Go back and shorten it.");
        return false;
    }

    const char *trimmed = text_trim(to);
    memmove(to, trimmed, strlen(trimmed) + 1);
    return true;
}

bool visit_is_unedited(const struct visit *visit, const char *name, const char *stored)
{
    char sent[3 * FIELD_SIZE]; /* A page shows an unprintable byte as three characters. */
    return visit_parameter(visit, name, sent, sizeof sent) && html_looks_same(sent, stored);
}

bool visit_long_field(struct visit *visit, const char *name, struct buf *to)
{
    const struct buf *form = &visit->request->form;
    SCOPED_BUF text = {};
    struct parameter field;

    /* Join the field's values with commas. They are still percent-encoded. */
    for (size_t at = 0; query_next(buf_text(form), form->len, &at, &field);) {
        if (!field.value_len || text_choice(name, field.name, field.name_len) != 0)
            continue;
        buf_adds(&text, text.len ? "," : "");
        for (size_t i = 0; i < field.value_len; i++)
            buf_addc(&text, field.value[i] == '+' ? ' ' : field.value[i]);
    }

    /* Decode the text, and leave out the CR of each CRLF. */
    long len = text.len ? key_decode(text.data, text.len, text.data, text.len) : 0;
    for (long i = 0; i < len; i++)
        if (text.data[i] != '\r' || i + 1 == len || text.data[i + 1] != '\n')
            buf_addc(to, text.data[i]);

    bool ok = len >= 0 && strlen(buf_text(to)) == to->len;
    if (!ok)
        visit_refuse(visit, 400, "Nothing was changed",
                     "A field is malformed, or contains a NUL. Go back and correct it.");
    return ok;
}

bool visit_number(const struct visit *visit, const char *name, uint64_t *number)
{
    char digits[24];
    return visit_parameter(visit, name, digits, sizeof digits) && decimal_parse(digits, number) &&
           *number <= INT64_MAX;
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

    if (good && !key_is_admin(key, strlen(key)))
        return true;
    visit_refuse(visit, 400, "Invalid name",
                 "A name must not exceed 1,024 bytes, contain a NUL, or begin with /admin/.");
    return false;
}

bool visit_parse_object(struct visit *visit, const char *query, struct key *key)
{
    if (!visit_parse_key(visit, "key", query))
        return false;
    if (!key_from_bytes(key, visit->key, strlen(visit->key)))
        return true;
    visit_refuse(visit, 400, "Invalid name", "Choose an object.");
    return false;
}

bool visit_parse_folder(struct visit *visit)
{
    if (!visit_parse_key(visit, "prefix", ""))
        return false;
    if (visit->key[strlen(visit->key) - 1] == '/')
        return true;
    visit_refuse(visit, 400, "Invalid name", "Choose a folder.");
    return false;
}

bool visit_parse_selection(struct visit *visit, struct selection *selection)
{
    struct selected row;
    bool any = false;
    if (!visit_parse_folder(visit))
        return false;

    *selection = (struct selection){.folder = visit->key, .form = &visit->request->form};
    struct selection all = *selection;
    while (selection_next(&all, &row))
        any = true;
    if (!any || all.invalid)
        visit_refuse(visit, 400, "Nothing was changed", "Select objects in the list first.");
    return any && !all.invalid;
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
