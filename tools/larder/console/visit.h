/* This header declares the state of one request from a browser, and helpers for its handlers. */
#pragma once

#include <stdatomic.h>

#include "common/format/objects/key.h"
#include "common/format/objects/version.h"
#include "tools/larder/console/logins.h"
#include "tools/larder/console/objects/uploads.h"
#include "tools/larder/console/pages.h"
#include "tools/larder/console/repetition.h"
#include "tools/larder/console/store.h"
#include "tools/larder/console/web.h"

/* The state that all requests share. */
struct console {
    struct store *store;
    struct uploads *uploads;
    struct logins *logins;      /* NULL without --login. */
    unsigned port;              /* The port on which the console listens. */
    char token[SHA256_HEX + 1]; /* Without --login, the CSRF token that every change must have. */
    /* The token in the printed URL, which a browser must present once. It is empty with --login,
     * and if the console has no credentials to lend. */
    char url_token[SHA256_HEX + 1];
    /* The numbers of requests in progress, for the kinds that can occupy a thread for long. */
    atomic_uint downloads, watches, scans, sign_ins, sign_ons, offer_queries;
    /* These members belong to sign_on.c. */
    char flow_key[SHA256_HEX + 1];
    atomic_bool offers_sign_on;    /* The master has an issuer and a client ID. */
    _Atomic uint64_t offer_due_ms; /* When to ask the master about that again. */
};

/* These limits keep some threads free for pages. An upload needs two threads. */
enum { STREAMS_MAX = 24, SIGN_INS_MAX = 4, SIGN_ONS_MAX = 8, OFFER_QUERIES_MAX = 2 };
static_assert(2 * STREAMS_MAX + 2 * UPLOADS_MAX + SIGN_INS_MAX + SIGN_ONS_MAX + OFFER_QUERIES_MAX +
                      SCANS_MAX + 16 <=
                  WEB_THREADS,
              "threads for pages");

enum { ROUND_MS = 3000 }; /* One request deletes or restores objects for about this long. */

/* The idle timeout of streams. A watch sends a heartbeat every 15 seconds. */
enum { STREAM_STALL_MS = 40 * 1000 };

struct visit {
    struct console *console;
    struct web_request *request;
    struct login login; /* With --login, the user's login. */
    struct session session;
    struct console_page page;   /* The page to send, unless its output is empty. */
    char key[KEY_CAPACITY + 1]; /* The requested key or prefix. */
    struct buf path;            /* The path and query to request from the master. */
    bool streaming;             /* The response headers have been sent. */
};

/* Returns whether the request comes from a form on one of the console's pages. */
bool visit_is_form(const struct visit *visit);
struct repetition visit_form(const struct visit *visit);
/* Shows the entries of a form that was not accepted, and a button that sends it. `reason`
 * completes "because ...". */
void visit_offer_again(struct visit *visit, struct repetition form, const char *reason);

/* Renders an error page. If a form has failed with a 5xx status, the page can send it again. */
void visit_refuse(struct visit *visit, int status, const char *title, const char *text);
/* Renders an error page that explains why the session's last request failed. */
void visit_fail(struct visit *visit, const char *doing);
/* Like visit_fail(), for a function of api/ that has used the session's client and set `why`. */
void visit_fail_with(struct visit *visit, const char *doing, const struct buf *why);
/* Like visit_refuse(), with the text from visit_sentence(). */
void visit_refuse_with(struct visit *visit, int status, const char *title, struct buf *why);
/* Ends a message with a full stop, and returns it without a leading colon. */
const char *visit_sentence(struct buf *why);
/* Redirects the browser to `location`. */
void visit_redirect(struct visit *visit, const char *location);
/* Redirects to `path` with one parameter. `done` selects a notice from the table in routes.c. */
void visit_return(struct visit *visit, const char *path, const char *name, const char *value,
                  const char *done);

/* What the console asks before it does something that cannot be undone. */
struct question {
    const char *title, *consequence;
    const char *details; /* Lines to show as they are, or NULL. */
    const char *button;
    const char *cancel_url; /* If it is NULL, Cancel returns to the form; see visit_wants_form(). */
};

/* Renders the question, with a button that sends the same form again as confirmed. If the form is
 * confirmed already, the page says that the consequence has changed. */
void visit_ask(struct visit *visit, const struct question *question);
/* Returns whether the handler must change nothing, and show its form again with the entries. */
bool visit_wants_form(const struct visit *visit);
/* Returns whether the user has confirmed a question whose text cannot change. */
bool visit_is_confirmed(const struct visit *visit);
/* Returns whether the user has confirmed a question with this consequence and these details. */
bool visit_has_accepted(const struct visit *visit, const struct question *question);

/* Returns whether the form has the field `name`, and page_add_digest() made it from another text.
 */
bool visit_differs(const struct visit *visit, const char *name, const char *present);
/* Returns whether `present` differs from the text that the form began with (page_add_was()). */
bool visit_is_stale(const struct visit *visit, const char *present);
/* Appends to a form's problem that `what` has changed since the form was opened. `present` is its
 * value now. The caller responds with 409 and the user's draft, which can then be saved. */
void visit_add_conflict(struct buf *problem, const char *what, const char *present);

/* Counts a stream in `count`, which the caller decrements at the stream's end. If there are too
 * many, renders an error page and returns false instead. */
[[nodiscard]] bool visit_begin_stream(struct visit *visit, atomic_uint *count);
/* Returns false if the visitor's login has ended since the request arrived. */
bool visit_is_signed_in(const struct visit *visit);

bool visit_has(const struct visit *visit, const char *name);
/* Decodes a query or form parameter into `to`, which becomes "" if the parameter is absent. Returns
 * false if it is malformed, too long or contains a NUL. */
bool visit_parameter(const struct visit *visit, const char *name, char *to, size_t max);
/* Reads a text field without the white space around it. If it is invalid, renders an error page and
 * returns false. */
bool visit_field(struct visit *visit, const char *name, char to[FIELD_SIZE]);
/* Returns whether a text field still has `stored`, as the page has shown it. The caller then keeps
 * `stored`, with its white space and its unprintable bytes. */
bool visit_is_unedited(const struct visit *visit, const char *name, const char *stored);
/* Appends every value of a field that may be long or repeated, such as a document or a group of
 * checkboxes, separated by commas. Line breaks become "\n". It fails like visit_field(). */
bool visit_long_field(struct visit *visit, const char *name, struct buf *to);
/* Returns false unless the parameter is a number up to INT64_MAX. */
bool visit_number(const struct visit *visit, const char *name, uint64_t *number);
/* Sets visit->key from the parameter `name`, and visit->path to the encoded key followed by
 * `query`. If the key is invalid, renders an error page and returns false. Keys under /admin/ are
 * invalid, because they would reach the master's admin routes. */
bool visit_parse_key(struct visit *visit, const char *name, const char *query);
/* Like visit_parse_key(), for the parameter "key", which must be a valid key of an object. */
bool visit_parse_object(struct visit *visit, const char *query, struct key *key);
/* Like visit_parse_key(), for the parameter "prefix", which must end with a slash. */
bool visit_parse_folder(struct visit *visit);
/* Starts to read the selection in the folder "prefix". If it is empty or invalid, renders an error
 * page and returns false. */
bool visit_parse_selection(struct visit *visit, struct selection *selection);
/* Parses a parameter that is a version ID, or is absent or empty for VERSION_NONE. If it is
 * invalid, renders an error page and returns false. */
bool visit_parse_version(struct visit *visit, const char *name, struct version_id *id);
