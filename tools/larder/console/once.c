/* This file remembers the latest forms that browsers have sent, and their responses. */
#include "tools/larder/console/once.h"

#include <pthread.h>
#include <string.h>

#include "common/base/lock.h"
#include "common/base/loop.h"
#include "common/base/text.h"
#include "tools/larder/console/routes.h"
#include "tools/larder/console/visit.h"

enum {
    FORMS_MAX = 1024,
    RESPONSE_MS = 10 * 1000, /* A response that no browser has shown is repeated this long. */
    KEPT_BYTES_MAX = 16 << 20
};
static_assert(FORMS_MAX > (int)WEB_THREADS, "an entry that no request is using");

struct sent_form {
    unsigned char digest[SHA256_SIZE];
    unsigned char browser[SHA256_SIZE]; /* The digest of the sender's cookies. */
    enum { FORM_UNUSED, FORM_IN_PROGRESS, FORM_MAY_REPEAT, FORM_DONE } state;
    unsigned requests; /* The number of requests that are using this entry. */
    uint64_t ended_ms;
    int status; /* It is 0 unless the response is kept. */
    struct buf location, page;
};

static struct {
    pthread_mutex_t lock;
    pthread_cond_t ended;
    struct sent_form forms[FORMS_MAX];
    size_t oldest, kept_bytes;
} sent = {.lock = PTHREAD_MUTEX_INITIALIZER, .ended = PTHREAD_COND_INITIALIZER};

/* Returns whether the request is a form with an ID. Filtering and downloading change nothing, and
 * signing out responds with cookies, so those forms do not count. */
static bool must_act_once(const struct visit *visit)
{
    return visit_is_form(visit) && !visit_wants_form(visit) &&
           !text_is_one_of("/keys|/deleted|/zip|/sign-in|/sign-in/start|/sign-out",
                           buf_text(&visit->request->path));
}

static bool digest_request(const struct web_request *request, unsigned char digest[SHA256_SIZE])
{
    SCOPED_BUF text = {};
    buf_addf(&text, "%s\n%s\n", buf_text(&request->path), buf_text(&request->cookies));
    buf_add(&text, buf_text(&request->form), request->form.len);
    return crypto_digest(CRYPTO_SHA256, text.data, text.len, digest);
}

static bool digest_browser(const struct web_request *request, unsigned char browser[SHA256_SIZE])
{
    return crypto_digest(CRYPTO_SHA256, buf_text(&request->cookies), request->cookies.len, browser);
}

/* --- The table. These functions need the lock. --- */

static void drop_response(struct sent_form *form)
{
    sent.kept_bytes -= form->location.len + form->page.len;
    buf_free(&form->location);
    buf_free(&form->page);
    form->status = 0;
}

static void drop_old_responses(void)
{
    uint64_t now_ms = loop_now_ms();
    for (struct sent_form *form = sent.forms; form < sent.forms + FORMS_MAX; form++) {
        bool is_old = now_ms - form->ended_ms > RESPONSE_MS || sent.kept_bytes > KEPT_BYTES_MAX;
        if (form->status && !form->requests && (is_old || form->state == FORM_MAY_REPEAT))
            drop_response(form);
    }
}

static struct sent_form *find_form(const unsigned char digest[SHA256_SIZE])
{
    for (struct sent_form *form = sent.forms; form < sent.forms + FORMS_MAX; form++)
        if ((form->state == FORM_IN_PROGRESS || form->state == FORM_DONE) &&
            crypto_equal(form->digest, digest, SHA256_SIZE))
            return form;
    return NULL;
}

/* Returns an idle entry. It forgets a form that has acted only if there is no other entry, so that
 * refused requests cannot displace such forms. */
static struct sent_form *choose_entry(void)
{
    for (struct sent_form *form = sent.forms; form < sent.forms + FORMS_MAX; form++)
        if (!form->requests && form->state != FORM_DONE)
            return form;

    do
        sent.oldest = (sent.oldest + 1) % FORMS_MAX;
    while (sent.forms[sent.oldest].requests);
    return &sent.forms[sent.oldest];
}

/* Passes the request on, without the lock, and keeps its response. */
static void act(struct visit *visit, const unsigned char digest[SHA256_SIZE],
                const unsigned char browser[SHA256_SIZE])
{
    struct web_request *request = visit->request;
    struct sent_form *form = choose_entry();
    drop_response(form);
    *form = (struct sent_form){.state = FORM_IN_PROGRESS, .requests = 1};
    memcpy(form->digest, digest, SHA256_SIZE);
    memcpy(form->browser, browser, SHA256_SIZE);

    (void)pthread_mutex_unlock(&sent.lock);
    routes_respond(visit->console, request);
    (void)pthread_mutex_lock(&sent.lock);

    buf_add(&form->location, buf_text(&request->location), request->location.len);
    buf_add(&form->page, buf_text(&request->body), request->body.len);
    sent.kept_bytes += form->location.len + form->page.len;
    form->status = request->status;

    /* After a failure or a question, the user may send the same form again. */
    bool is_question = strstr(buf_text(&request->body), "<section id=confirm ") != NULL;
    form->state = request->status >= 400 || is_question ? FORM_MAY_REPEAT : FORM_DONE;
    form->ended_ms = loop_now_ms();
    form->requests--;
    (void)pthread_cond_broadcast(&sent.ended);
}

/* Waits until the form has acted. A waiting request occupies a thread, so it counts as a download.
 * If there are too many, it renders an error page and returns false. */
static bool await_form(struct visit *visit, struct sent_form *form)
{
    if (!visit_begin_stream(visit, &visit->console->downloads))
        return false;

    form->requests++;
    while (form->state == FORM_IN_PROGRESS)
        (void)pthread_cond_wait(&sent.ended, &sent.lock);
    form->requests--;
    atomic_fetch_sub(&visit->console->downloads, 1);
    return true;
}

static void repeat_response(struct visit *visit, struct sent_form *form)
{
    if (form->state == FORM_IN_PROGRESS && !await_form(visit, form))
        return;

    if (!form->status) {
        visit_refuse(visit, 409, "This form was already sent",
                     "It was not carried out a second time. To repeat the action, open its page "
                     "again.");
        return;
    }

    visit->request->status = form->status;
    if (form->location.len)
        buf_add(&visit->request->location, buf_text(&form->location), form->location.len);
    buf_add(&visit->page.out, buf_text(&form->page), form->page.len);
}

/* --- The handler --- */

/* A browser fetches the style sheet for each page that it shows. It has then left the page with the
 * form, so a later repetition is no double click. */
static void drop_shown_responses(const struct web_request *request)
{
    unsigned char browser[SHA256_SIZE];
    if (strcmp(buf_text(&request->path), "/console.css") != 0 || !digest_browser(request, browser))
        return;

    SCOPED_LOCK(&sent.lock);
    for (struct sent_form *form = sent.forms; form < sent.forms + FORMS_MAX; form++)
        if (form->status && !form->requests && crypto_equal(form->browser, browser, SHA256_SIZE))
            drop_response(form);
}

void once_respond(void *arg, struct web_request *request)
{
    struct visit visit = {.console = arg, .request = request};
    unsigned char digest[SHA256_SIZE], browser[SHA256_SIZE];
    if (!must_act_once(&visit)) {
        drop_shown_responses(request);
        routes_respond(arg, request);
        return;
    }
    if (!digest_request(request, digest) || !digest_browser(request, browser)) {
        request->status = 503;
        return;
    }

    (void)pthread_mutex_lock(&sent.lock);
    drop_old_responses();
    struct sent_form *earlier = find_form(digest);
    if (earlier)
        repeat_response(&visit, earlier);
    else
        act(&visit, digest, browser);
    (void)pthread_mutex_unlock(&sent.lock);

    if (earlier) {
        request->type = "text/html; charset=utf-8";
        request->body = visit.page.out;
    }
}
