/*
 * This file signs the users of `larder console --login` in and out, and maps their cookies to
 * logins. Only the master can check an access key, so it is asked at the sign-in and again for
 * every later request. A console that acts with its own credentials has no logins, and instead
 * admits only the browsers that have opened the URL with its token.
 *
 * Browsers share cookies among all ports of a host, and the store serves its users' pages on other
 * ports. Their scripts cannot read the cookie, and web.c refuses their requests. They can, however,
 * set a cookie with the same name for another path, so a request with two such cookies counts as
 * having none. The name contains the port, so that several consoles can run on one host.
 */
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "common/base/loop.h"
#include "common/base/text.h"
#include "common/format/network/query.h"
#include "tools/larder/console/handlers.h"
#include "tools/larder/console/visit.h"

#define COOKIE_NAME "larder-console"

#define HELD "held"

/* FORM_MAX does not count a held form. */
enum { FORM_MAX = 8192, HELD_MAX = 256 * 1024, NEXT_SIZE = 4096 };

static void set_cookie(struct visit *visit, const char *id, unsigned seconds)
{
    buf_addf(&visit->request->cookie,
             COOKIE_NAME "-%u=%s; Path=/; Max-Age=%u; HttpOnly; SameSite=Strict%s",
             visit->console->port, id, seconds, visit->request->secure ? "; Secure" : "");
}

const char *sign_in_cookie(const struct visit *visit, const char *prefix)
{
    char name[32];
    (void)snprintf(name, sizeof name, "%s-%u=", prefix, visit->console->port);

    const char *cookies = buf_text(&visit->request->cookies);
    const char *found = strstr(cookies, name);
    if (!found || strstr(found + 1, name))
        return NULL;
    found += strlen(name);
    return strcspn(found, ".; ") == SHA256_HEX ? found : NULL;
}

bool sign_in_check_url_token(struct visit *visit)
{
    const char *expected = visit->console->url_token;
    char token[SHA256_HEX + 1] = "";

    /* Move the token into a cookie, and redirect so that it leaves the address bar. */
    bool is_readable =
        visit->request->method == HTTP_GET && visit_parameter(visit, "token", token, sizeof token);
    if (is_readable && crypto_equal(token, expected, SHA256_HEX)) {
        set_cookie(visit, expected, LOGIN_SECONDS);
        visit_redirect(visit, "/");
        return false;
    }

    const char *cookie = sign_in_cookie(visit, COOKIE_NAME);
    if (cookie && crypto_equal(cookie, expected, SHA256_HEX))
        return true;

    visit_refuse(visit, 401, "The console needs its token",
                 "This console acts with the credentials of the user who started it. Open the "
                 "complete address that 'larder console' printed, which changes at every start.");
    return false;
}

/* Returns whether `target` has the form /NAME or /NAME?QUERY, which cannot lead to another site. */
static bool is_own_page(const char *target)
{
    if (*target != '/')
        return false;
    for (const char *at = target; *at; at++)
        if (!isgraph((unsigned char)*at))
            return false;

    size_t len = strcspn(target + 1, "?");
    return len && strspn(target + 1, "abcdefghijklmnopqrstuvwxyz-") == len;
}

const char *sign_in_destination(const char *next, bool is_admin)
{
    if (is_own_page(next))
        return next;
    return is_admin ? "/" : "/keys";
}

void sign_in_requested_page(const struct visit *visit, struct buf *next)
{
    const struct web_request *request = visit->request;
    const char *path = buf_text(&request->path);
    char target[NEXT_SIZE];

    /* Replace a download with its page, because it would leave the sign-in form on the screen. */
    if (strcmp(path, "/download") == 0 || strcmp(path, "/preview") == 0)
        path = "/object";
    else if (strcmp(path, "/zip") == 0)
        path = "/keys";

    bool fits;
    if (request->method == HTTP_GET)
        fits = snprintf(target, sizeof target, "%s%s%s", path, request->form.len ? "?" : "",
                        buf_text(&request->form)) < NEXT_SIZE;
    else
        fits = visit_parameter(visit, "next", target, sizeof target);
    if (fits && is_own_page(target))
        buf_adds(next, target);
}

static bool find_held_field(const struct buf *form, struct parameter *field)
{
    for (size_t at = 0; query_next(buf_text(form), form->len, &at, field);)
        if (text_equals(field->name, field->name_len, HELD))
            return field->value_len > 0;
    return false;
}

/* Appends a form's fields. Whoever signs in next can read them, so a secret key is left out, and
 * the form then asks for it again. */
static void add_fields_without_secret(struct buf *held, const struct buf *form)
{
    struct parameter field;
    for (size_t at = 0; query_next(buf_text(form), form->len, &at, &field);) {
        if (field.value_len && text_equals(field.name, field.name_len, "secret"))
            buf_adds(held, PAGE_REVISE);
        else
            buf_add(held, field.name, (size_t)(field.value - field.name) + field.value_len);
        buf_addc(held, '&');
    }
}

/* Appends the form that the user has sent without being signed in, as "PATH?FIELDS". The sign-in
 * page carries it in a field, so the console stores nothing for a stranger. */
static void add_held_form(const struct visit *visit, struct buf *held)
{
    const struct web_request *request = visit->request;
    const char *path = buf_text(&request->path);
    struct parameter field;
    if (strcmp(path, "/sign-in") == 0 && find_held_field(&request->form, &field)) {
        buf_add(held, field.value, field.value_len);
        buf_truncate(held, key_decode_in_place(held->data) ? strlen(held->data) : 0);
    } else if (visit_is_form(visit) && !text_is_one_of("/sign-in|/sign-out", path)) {
        buf_addf(held, "%s?", path);
        add_fields_without_secret(held, &request->form);
    }

    if (held->len >= HELD_MAX || !is_own_page(buf_text(held)))
        buf_clear(held);
}

/* Returns whether the request continues a long job, or holds a form that does. */
static bool has_unfinished_job(const struct visit *visit)
{
    SCOPED_BUF held = {};
    add_held_form(visit, &held);
    return repetition_is_unfinished(&visit->request->form) || repetition_is_unfinished(&held);
}

void sign_in_ask(struct visit *visit, int status, const char *problem)
{
    SCOPED_BUF next = {}, held = {}, text = {};
    sign_in_requested_page(visit, &next);
    add_held_form(visit, &held);
    if (problem && has_unfinished_job(visit)) {
        buf_addf(&text, "%s " JOB_MAY_BE_PARTLY_DONE, problem);
        problem = text.data;
    }

    visit->request->status = status;
    visit->page.user = NULL;
    page_sign_in(&visit->page,
                 &(struct sign_in_page){.problem = problem,
                                        .next = buf_text(&next),
                                        .held = buf_text(&held),
                                        .offers_sign_on = visit->console->offers_sign_on});
}

bool sign_in_find(struct visit *visit)
{
    const struct web_request *request = visit->request;
    const char *id = sign_in_cookie(visit, COOKIE_NAME);
    if (id && logins_find(visit->console->logins, id, loop_wall_ms(), &visit->login)) {
        visit->page.has_signed_on = *visit->login.key.session_token;
        visit->page.user = visit->page.has_signed_on ? visit->login.person : visit->login.key.name;
        visit->page.token = visit->login.token;
        return true;
    }

    sign_on_update_offer(visit->console);
    /* The person's session at the issuer may have outlasted the login. */
    if (request->method == HTTP_POST && strcmp(buf_text(&request->path), "/sign-out") == 0)
        sign_on_require_prompt(visit);

    /* Without this text, a person whose login is on another console would return from the issuer
     * only to see the button again. */
    const char *ended = "You are no longer signed in. Your session was ended, the console has "
                        "restarted, or a load balancer has sent you to another console.";

    /* The sign-in page is the normal response for "/", so only other paths get 401. */
    if (request->method == HTTP_GET)
        sign_in_ask(visit, request->path.len == 1 ? 200 : 401,
                    id && visit->console->offers_sign_on ? ended : NULL);
    else if (has_unfinished_job(visit))
        sign_in_ask(visit, 401, "You are no longer signed in.");
    else
        sign_in_ask(visit, 401, "Nothing was changed, because you are no longer signed in.");
    return false;
}

/* Asks the master about the session's access key, and hides the tabs that it may not use. Returns
 * whether the master has responded, and sets *valid to whether it has confirmed the access key. A
 * master without credentials accepts every request, but it confirms no access key. */
static bool check_key(struct visit *visit, bool *valid)
{
    struct permissions may;
    bool responded = store_permissions(&visit->session, "/", &may);
    *valid = responded && may.authenticated;
    visit->page.hides_overview = !may.admin;
    visit->page.hides_access_keys = !may.keys;
    permissions_free(&may);
    return responded;
}

bool sign_in_confirm(struct visit *visit)
{
    bool valid;
    if (!check_key(visit, &valid)) {
        const char *path = buf_text(&visit->request->path);
        /* These pages keep refreshing, so that they recover when the master is back. */
        if (strcmp(path, "/") == 0 || strcmp(path, "/keys") == 0 || strcmp(path, "/buckets") == 0)
            visit->page.kind = path[1] ? PAGE_LIST : PAGE_OVERVIEW;
        visit_fail(visit, "check your access key");
    } else if (!valid) {
        logins_remove(visit->console->logins, visit->login.id);
        sign_in_ask(visit, 401,
                    visit->page.has_signed_on
                        ? "The store no longer accepts your session. An administrator may have "
                          "ended it. Sign in again."
                        : "The store no longer accepts your access key. Sign in again.");
    }
    return valid;
}

/* Reads a field of the form, without the white space that comes with a pasted word. Returns false
 * if no credentials file could contain it. */
static bool read_word(const struct visit *visit, const char *name, char word[USER_KEY_SIZE])
{
    if (!visit_parameter(visit, name, word, USER_KEY_SIZE))
        return false;

    const char *trimmed = text_trim(word);
    memmove(word, trimmed, strlen(trimmed) + 1);
    for (const char *at = word; *at; at++)
        if (iscntrl((unsigned char)*at))
            return false;
    return *word;
}

bool sign_in_add(struct visit *visit)
{
    struct login *login = &visit->login;
    uint64_t now_ms = loop_wall_ms();
    if (!logins_add(visit->console->logins, login, now_ms)) {
        sign_in_ask(visit, 500, "Could not sign you in, because no random bytes are available.");
        return false;
    }

    /* Round up, so that the cookie lasts as long as the login. */
    set_cookie(visit, login->id, user_key_limit(&login->key, LOGIN_SECONDS, now_ms - 999));
    return true;
}

/* Begins a session with the typed access key, and then works like check_key(). */
static bool check_typed_key(struct visit *visit, bool *valid)
{
    if (!session_begin(visit->console->store, &visit->login.key, visit->request->peer.data,
                       &visit->session))
        return false;
    return check_key(visit, valid);
}

/* Offers to send a form that add_held_form() has made. */
static void offer_held_form(struct visit *visit, struct buf *held)
{
    SCOPED_BUF fields = {};
    size_t path_len = strcspn(held->data, "?");
    buf_adds(&fields, held->data + path_len + (path_len < held->len));
    buf_truncate(held, path_len);
    visit_offer_again(visit, (struct repetition){held->data, &fields},
                      "you were no longer signed in");
}

void route_held_form(struct visit *visit)
{
    SCOPED_BUF held = {};
    if (visit->console->logins)
        logins_add_held_form(visit->console->logins, visit->login.id, &held);

    if (held.len)
        offer_held_form(visit, &held);
    else
        visit_redirect(visit, "/");
}

/* Leads to the held form, or to the page that the user has asked for. It redirects, so that the
 * browser does not keep the request with the secret key in its history. */
static void continue_after_sign_in(struct visit *visit)
{
    SCOPED_BUF next = {}, held = {};
    add_held_form(visit, &held);
    if (held.len) {
        logins_hold_form(visit->console->logins, visit->login.id, held.data);
        visit_redirect(visit, "/held-form");
        return;
    }

    sign_in_requested_page(visit, &next);
    visit_redirect(visit, sign_in_destination(buf_text(&next), !visit->page.hides_overview));
}

static size_t length_without_held_form(const struct buf *form)
{
    struct parameter field;
    return form->len - (find_held_field(form, &field) ? field.value_len : 0);
}

static void try_key(struct visit *visit)
{
    struct login *login = &visit->login;
    struct session *session = &visit->session;
    bool valid = false;

    if (length_without_held_form(&visit->request->form) > FORM_MAX) {
        sign_in_ask(visit, 413, "The form is larger than 8 KiB.");
    } else if (!read_word(visit, "access-key", login->key.name) ||
               !read_word(visit, "secret-key", login->key.secret)) {
        sign_in_ask(visit, 403, "Enter an access key and its secret key.");
    } else if (!check_typed_key(visit, &valid)) {
        sign_in_ask(visit, 502,
                    "Could not check the access key, because the master is unavailable.");
    } else if (!valid && session->status == 200) {
        sign_in_ask(visit, 403, "The store has no access keys. Run the console without --login.");
    } else if (!valid) {
        sign_in_ask(visit, 403, "The access key or the secret key is wrong.");
    } else if (sign_in_add(visit)) {
        continue_after_sign_in(visit);
    }
}

void sign_in(struct visit *visit)
{
    /* The user says that a single sign-on in another tab has succeeded. */
    if (visit_has(visit, HELD) && !visit_has(visit, "access-key")) {
        if (sign_in_find(visit))
            continue_after_sign_in(visit);
        return;
    }

    if (atomic_fetch_add(&visit->console->sign_ins, 1) < SIGN_INS_MAX)
        try_key(visit);
    else
        sign_in_ask(visit, 503, "Too many people are signing in at once. Try again in a moment.");
    atomic_fetch_sub(&visit->console->sign_ins, 1);
}

void sign_out(struct visit *visit)
{
    logins_remove(visit->console->logins, visit->login.id);
    set_cookie(visit, "", 0);
    sign_on_require_prompt(visit);
    visit_redirect(visit, "/");
}
