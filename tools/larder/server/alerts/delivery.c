/* Parses a target's URL, and makes one blocking transfer to it with libcurl. */
#include "tools/larder/server/alerts/delivery.h"

#include <curl/curl.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/base/buf.h"
#include "common/base/json_writer.h"
#include "common/base/text.h"
#include "common/base/thread.h"
#include "common/format/network/query.h"
#include "common/format/objects/key.h"

enum { MAILBOX_SIZE = 256 };

/* A zeroed struct is empty. */
struct delivery {
    CURLU *url;
    bool is_mail, has_login;
    char to[MAILBOX_SIZE], from[MAILBOX_SIZE];
    CURL *easy;
    struct curl_slist *headers, *recipients;
    curl_mime *mail;
};

static void release(struct delivery *delivery)
{
    curl_easy_cleanup(delivery->easy);
    curl_mime_free(delivery->mail);
    curl_slist_free_all(delivery->headers);
    curl_slist_free_all(delivery->recipients);
    curl_url_cleanup(delivery->url);
}

/* --- The URL --- */

/* Replaces the content of `out` with a part of the URL. Returns whether the URL has that part. */
static bool read_part(CURLU *url, CURLUPart which, struct buf *out)
{
    char *part = NULL;
    bool has_part = curl_url_get(url, which, &part, 0) == CURLUE_OK;
    buf_clear(out);
    buf_adds(out, has_part ? part : "");
    curl_free(part);
    return has_part;
}

static bool read_mailbox(const struct buf *query, const char *name, char mailbox[MAILBOX_SIZE])
{
    long len = key_query(buf_text(query), query->len, name, mailbox, MAILBOX_SIZE);
    if (len <= 0 || (size_t)len != strlen(mailbox))
        return false;

    /* key_query() has turned the '+' of an address such as ops+larder@example.com into a space. */
    for (char *space; (space = strchr(mailbox, ' '));)
        *space = '+';
    return text_is_printable_ascii(mailbox) && strchr(mailbox, '@') && !strpbrk(mailbox, "<>,;");
}

static const char *parse_mailboxes(struct delivery *delivery)
{
    SCOPED_BUF query = BUF_INIT;
    (void)read_part(delivery->url, CURLUPART_QUERY, &query);

    size_t at = 0, count = 0;
    for (struct parameter unused; query_next(buf_text(&query), query.len, &at, &unused);)
        count++;
    bool has_sender = key_query_has(buf_text(&query), query.len, "from");

    if (count != (has_sender ? 2U : 1U) || !read_mailbox(&query, "to", delivery->to) ||
        !read_mailbox(&query, has_sender ? "from" : "to", delivery->from))
        return "a URL for mail must end with ?to=ADDRESS, or with ?to=ADDRESS&from=ADDRESS";
    return NULL;
}

/* Returns NULL, or why the URL is invalid. */
static const char *parse(struct delivery *delivery, const char *url, bool allows_mail)
{
    SCOPED_BUF scheme = BUF_INIT, login = BUF_INIT;
    delivery->url = curl_url();
    if (!delivery->url)
        return "out of memory";
    if (strchr(url, '#') || curl_url_set(delivery->url, CURLUPART_URL, url, 0))
        return "it is not a valid URL. Begin with its scheme, and percent-encode special "
               "characters in a user or a password, such as %40 for '@'";

    (void)read_part(delivery->url, CURLUPART_SCHEME, &scheme);
    delivery->is_mail = allows_mail && text_is_one_of("smtp|smtps", buf_text(&scheme));
    delivery->has_login = read_part(delivery->url, CURLUPART_USER, &login) ||
                          read_part(delivery->url, CURLUPART_PASSWORD, &login);
    if (delivery->is_mail)
        return parse_mailboxes(delivery);

    if (!text_is_one_of("http|https", buf_text(&scheme)))
        return allows_mail ? "the scheme must be https, http, smtps or smtp"
                           : "the scheme must be https or http";
    if (delivery->has_login && strcmp(buf_text(&scheme), "http") == 0)
        return "its password would travel without TLS. Use https";
    return NULL;
}

bool delivery_check_url(const char *url, bool allows_mail, struct buf *why)
{
    struct delivery delivery = {0};
    const char *fault = parse(&delivery, url, allows_mail);
    release(&delivery);
    buf_adds(why, fault ? fault : "");
    return !fault;
}

/* --- The request. These functions return false if memory runs out. --- */

#define SET(option, value) (curl_easy_setopt(delivery->easy, CURLOPT_##option, value) == CURLE_OK)

static size_t discard(char *bytes UNUSED, size_t size, size_t count, void *arg UNUSED)
{
    return size * count;
}

static int should_stop(void *caller, curl_off_t a UNUSED, curl_off_t b UNUSED, curl_off_t c UNUSED,
                       curl_off_t d UNUSED)
{
    return caller && thread_is_stopping(caller);
}

static bool prepare_connection(struct delivery *delivery, struct thread *caller)
{
    /* libcurl ignores this variable, which OpenSSL and the store's other clients follow. */
    const char *ca_file = getenv("SSL_CERT_FILE");
    delivery->easy = curl_easy_init();
    if (!delivery->easy || (ca_file && *ca_file && !SET(CAINFO, ca_file)))
        return false;

#if CURL_AT_LEAST_VERSION(7, 87, 0)
    if (!SET(QUICK_EXIT, 1L)) /* Otherwise a timeout would wait for a name lookup to end. */
        return false;
#endif
    return SET(CURLU, delivery->url) && SET(PROXY, "") && SET(NOSIGNAL, 1L) &&
           SET(TIMEOUT, (long)DELIVERY_SECONDS) && SET(USERAGENT, "larder") &&
           SET(WRITEFUNCTION, discard) && SET(NOPROGRESS, 0L) &&
           SET(XFERINFOFUNCTION, should_stop) && SET(XFERINFODATA, caller);
}

static bool append(struct curl_slist **list, const char *line)
{
    struct curl_slist *longer = curl_slist_append(*list, line);
    if (longer)
        *list = longer;
    return longer != NULL;
}

static bool add_header(struct delivery *delivery, const char *name, const char *value)
{
    SCOPED_BUF line = BUF_INIT;
    buf_addf(&line, "%s: %.*s", name, (int)strcspn(value, "\r\n"), value);
    return buf_ok(&line) && append(&delivery->headers, line.data) &&
           SET(HTTPHEADER, delivery->headers);
}

static bool prepare_post(struct delivery *delivery, const char *text)
{
    SCOPED_BUF body = BUF_INIT;
    json_begin(&body);
    json_put_text(&body, "text", text);
    json_close_object(&body);
    return buf_ok(&body) && add_header(delivery, "Content-Type", "application/json") &&
           add_header(delivery, "Expect", "") && SET(COPYPOSTFIELDS, body.data);
}

static bool add_mail_body(struct delivery *delivery, const char *text)
{
    SCOPED_BUF body = BUF_INIT;
    for (const char *at = text; *at; at++) {
        if (*at == '\n')
            buf_addc(&body, '\r');
        buf_addc(&body, *at);
    }

    delivery->mail = curl_mime_init(delivery->easy);
    curl_mimepart *part = curl_mime_addpart(delivery->mail);
    return part && buf_ok(&body) && !curl_mime_data(part, buf_text(&body), body.len) &&
           !curl_mime_type(part, "text/plain; charset=utf-8") &&
           !curl_mime_encoder(part, "quoted-printable") && SET(MIMEPOST, delivery->mail);
}

static bool prepare_mail(struct delivery *delivery, const char *text)
{
    char date[40] = "";
    struct tm parts;
    if (gmtime_r(&(time_t){time(NULL)}, &parts))
        (void)strftime(date, sizeof date, "%a, %d %b %Y %T +0000", &parts);

    if (!add_header(delivery, "Date", date) || !add_header(delivery, "From", delivery->from) ||
        !add_header(delivery, "To", delivery->to) || !add_header(delivery, "Subject", text))
        return false;
    if (!append(&delivery->recipients, delivery->to) || !add_mail_body(delivery, text))
        return false;

    /* A login requires TLS. Other mail goes without, because a local relay rarely has a valid
     * certificate. */
    return SET(MAIL_FROM, delivery->from) && SET(MAIL_RCPT, delivery->recipients) &&
           SET(USE_SSL, (long)(delivery->has_login ? CURLUSESSL_ALL : CURLUSESSL_NONE));
}

static bool prepare(struct delivery *delivery, const char *text, struct thread *caller)
{
    if (!prepare_connection(delivery, caller))
        return false;
    if (delivery->is_mail)
        return prepare_mail(delivery, text);
    return !text || prepare_post(delivery, text);
}

/* --- The transfer --- */

/* This does not use libcurl's detailed message, which may quote the URL. */
static bool perform(struct delivery *delivery, struct buf *why)
{
    long status = 0;
    CURLcode code = curl_easy_perform(delivery->easy);
    (void)curl_easy_getinfo(delivery->easy, CURLINFO_RESPONSE_CODE, &status);
    if (!code && (delivery->is_mail || status / 100 == 2))
        return true;

    if (code == CURLE_USE_SSL_FAILED)
        buf_adds(why, "the mail server offers no TLS, without which larder sends no password");
    else if (code == CURLE_OPERATION_TIMEDOUT)
        buf_addf(why, "the server has not responded within %d seconds", DELIVERY_SECONDS);
    else if (!code || status >= 400)
        buf_addf(why, "the server has responded with the status %ld", status);
    else
        buf_adds(why, curl_easy_strerror(code));
    return false;
}

bool delivery_send(const char *url, const char *text, struct thread *caller, struct buf *why)
{
    struct delivery delivery = {0};
    const char *fault = parse(&delivery, url, text != NULL);
    if (!fault && !prepare(&delivery, text, caller))
        fault = "libcurl cannot prepare the request";

    buf_adds(why, fault ? fault : "");
    bool ok = !fault && perform(&delivery, why);
    release(&delivery);
    return ok;
}
