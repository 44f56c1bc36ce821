/* Parses a target's URL, and makes one blocking transfer to it with libcurl. */
#include "tools/larder/server/alerts/delivery.h"

#include <curl/curl.h>
#include <netdb.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/json_writer.h"
#include "common/base/text.h"
#include "common/base/thread.h"
#include "common/format/network/query.h"
#include "common/format/objects/key.h"
#include "tools/larder/server/alerts/escaping.h"
#include "tools/larder/server/network/network.h"

enum {
    MAILBOX_SIZE = 256,
    RESPONSE_MAX = 4096,
    WEB_SECONDS = 20,
    MAIL_SECONDS = 120 /* A relay may wait for DNS, or scan the mail, before it responds. */
};

/* A zeroed struct is empty. */
struct delivery {
    CURLU *url;
    bool is_mail, has_login;
    char to[MAILBOX_SIZE], from[MAILBOX_SIZE];
    CURL *easy;
    struct curl_slist *headers, *recipients;
    curl_mime *mail;
    struct buf response; /* The start of an HTTP body, or of a mail server's last refusal. */
    bool is_continued;   /* The mail server's response has another line. */
    bool is_submitting;  /* The mail server has asked for the mail itself. */
};

static void release(struct delivery *delivery)
{
    curl_easy_cleanup(delivery->easy);
    curl_mime_free(delivery->mail);
    curl_slist_free_all(delivery->headers);
    curl_slist_free_all(delivery->recipients);
    curl_url_cleanup(delivery->url);
    buf_free(&delivery->response);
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
    SCOPED_BUF query = {};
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

/* Percent-encodes each ';' in the user and the password, where libcurl would take it for the start
 * of its login options. The only such option is AUTH. */
static void encode_semicolons(const char *url, struct buf *out)
{
    const char *slashes = strstr(url, "//");
    const char *end = slashes ? slashes + 2 + strcspn(slashes + 2, "/?") : url;
    for (const char *at = url; *at; at++) {
        if (at < end && *at == ';' && strncasecmp(at, ";AUTH=", strlen(";AUTH=")) != 0)
            buf_adds(out, "%3B");
        else
            buf_addc(out, *at);
    }
}

/* Returns NULL, or why the URL is invalid. */
static const char *parse(struct delivery *delivery, const char *url, bool allows_mail)
{
    SCOPED_BUF scheme = {}, login = {}, encoded = {};
    encode_semicolons(url, &encoded);
    delivery->url = allocated(curl_url());
    if (strchr(url, '#') || curl_url_set(delivery->url, CURLUPART_URL, buf_text(&encoded), 0))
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
    struct delivery delivery = {};
    const char *fault = parse(&delivery, url, allows_mail);
    release(&delivery);
    buf_adds(why, fault ? fault : "");
    return !fault;
}

/* --- The request. These functions return false if libcurl refuses a setting. --- */

#define SET(option, value) (curl_easy_setopt(delivery->easy, CURLOPT_##option, value) == CURLE_OK)

static long timeout_seconds(const struct delivery *delivery)
{
    return delivery->is_mail ? MAIL_SECONDS : WEB_SECONDS;
}

static size_t keep_body(char *bytes, size_t size, size_t count, void *arg)
{
    struct delivery *delivery = arg;
    if (delivery->response.len < RESPONSE_MAX)
        buf_add(&delivery->response, bytes, size * count);
    return size * count;
}

/* Receives each line from a mail server, such as "550-Go away" or "250 OK". */
static size_t note_mail_response(char *line, size_t size, size_t count, void *arg)
{
    struct delivery *delivery = arg;
    size_t len = size * count;
    if (len && (*line == '4' || *line == '5') && !delivery->is_continued) {
        buf_clear(&delivery->response);
        buf_add(&delivery->response, line, len);
    }

    delivery->is_continued = len > 3 && line[3] == '-';
    delivery->is_submitting |= text_begins_with(line, len, "354");
    return len;
}

static int should_stop(void *caller, curl_off_t, curl_off_t, curl_off_t, curl_off_t)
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
           SET(TIMEOUT, timeout_seconds(delivery)) && SET(USERAGENT, "larder") &&
           SET(WRITEFUNCTION, keep_body) && SET(WRITEDATA, delivery) && SET(NOPROGRESS, 0L) &&
           SET(XFERINFOFUNCTION, should_stop) && SET(XFERINFODATA, caller);
}

static void append(struct curl_slist **list, const char *line)
{
    *list = allocated(curl_slist_append(*list, line));
}

static bool add_header(struct delivery *delivery, const char *name, const char *value)
{
    SCOPED_BUF line = {};
    buf_addf(&line, "%s: %s", name, value);
    append(&delivery->headers, line.data);
    return SET(HTTPHEADER, delivery->headers);
}

static bool prepare_post(struct delivery *delivery, const char *text)
{
    SCOPED_BUF body = {}, escaped = {};
    escape_chat_text(&escaped, text);
    json_begin(&body);
    json_put_text(&body, "text", buf_text(&escaped));
    json_close_object(&body);
    return add_header(delivery, "Content-Type", "application/json") &&
           add_header(delivery, "Expect", "") && SET(COPYPOSTFIELDS, body.data);
}

static bool add_mail_body(struct delivery *delivery, const char *text)
{
    SCOPED_BUF body = {};
    for (const char *at = text; *at; at++) {
        if (*at == '\n')
            buf_addc(&body, '\r');
        buf_addc(&body, *at);
    }

    delivery->mail = curl_mime_init(delivery->easy);
    curl_mimepart *part = curl_mime_addpart(delivery->mail);
    return part && !curl_mime_data(part, buf_text(&body), body.len) &&
           !curl_mime_type(part, "text/plain; charset=utf-8") &&
           !curl_mime_encoder(part, "quoted-printable") && SET(MIMEPOST, delivery->mail);
}

/* Appends the machine's qualified name. Without one, an address literal takes its place, which mail
 * servers accept too (RFC 5321, section 4.1.4). */
static void add_own_name(struct buf *out)
{
    char host[NETWORK_HOST_SIZE];
    struct addrinfo *list = NULL;
    network_host_name(host);

    const char *name = host;
    if (!strchr(host, '.') &&
        !getaddrinfo(host, NULL, &(struct addrinfo){.ai_flags = AI_CANONNAME}, &list))
        name = list->ai_canonname;
    buf_adds(out, name && strchr(name, '.') ? name : "[127.0.0.1]");
    if (list)
        freeaddrinfo(list);
}

/* libcurl sends the URL's path in EHLO, and otherwise the host name up to its first dot. */
static bool prepare_greeting(struct delivery *delivery)
{
    SCOPED_BUF path = {};
    (void)read_part(delivery->url, CURLUPART_PATH, &path);
    if (path.len > strlen("/"))
        return true;

    buf_clear(&path);
    buf_addc(&path, '/');
    add_own_name(&path);
    return !curl_url_set(delivery->url, CURLUPART_PATH, path.data, 0);
}

static bool add_mail_headers(struct delivery *delivery, const struct message *message)
{
    char date[40] = "";
    struct tm parts;
    if (gmtime_r(&(time_t){time(NULL)}, &parts))
        (void)strftime(date, sizeof date, "%a, %d %b %Y %T +0000", &parts);

    SCOPED_BUF id = {}, subject = {};
    buf_addf(&id, "<%s%s>", message->id, strrchr(delivery->from, '@'));
    escape_mail_subject(&subject, message->text);

    return add_header(delivery, "Date", date) && add_header(delivery, "From", delivery->from) &&
           add_header(delivery, "To", delivery->to) &&
           add_header(delivery, "Subject", buf_text(&subject)) &&
           add_header(delivery, "Message-ID", buf_text(&id));
}

static bool prepare_mail(struct delivery *delivery, const struct message *message)
{
    if (!prepare_greeting(delivery) || !add_mail_headers(delivery, message))
        return false;
    if (!add_mail_body(delivery, message->text))
        return false;
    append(&delivery->recipients, delivery->to);

    /* Make QUIT a part of the transfer, so that should_stop() can interrupt it. */
    if (!SET(FORBID_REUSE, 1L))
        return false;
    if (!SET(HEADERFUNCTION, note_mail_response) || !SET(HEADERDATA, delivery))
        return false;

    /* A login requires TLS. Other mail goes without, because a local relay rarely has a valid
     * certificate. */
    return SET(MAIL_FROM, delivery->from) && SET(MAIL_RCPT, delivery->recipients) &&
           SET(USE_SSL, (long)(delivery->has_login ? CURLUSESSL_ALL : CURLUSESSL_NONE));
}

static bool prepare(struct delivery *delivery, const struct message *message, struct thread *caller)
{
    if (!prepare_connection(delivery, caller))
        return false;
    if (!message)
        return true;
    return delivery->is_mail ? prepare_mail(delivery, message)
                             : prepare_post(delivery, message->text);
}

/* --- The transfer --- */

/* This does not use libcurl's detailed message, which may quote the URL. */
static void explain(const struct delivery *delivery, const char *url, CURLcode code, long status,
                    struct buf *why)
{
    SCOPED_BUF quote = {};
    escape_response(&quote, buf_text(&delivery->response), url);

    if (code == CURLE_USE_SSL_FAILED)
        buf_adds(why, "the mail server offers no TLS, without which larder sends no password");
    else if (code == CURLE_OPERATION_TIMEDOUT)
        buf_addf(why, "the server has not responded within %ld seconds", timeout_seconds(delivery));
    else if (delivery->is_mail && quote.len)
        buf_addf(why, "the mail server has responded \"%s\"", buf_text(&quote));
    else if (code)
        buf_adds(why, curl_easy_strerror(code));
    else
        buf_addf(why, "the server has responded with the status %ld", status);

    if (!code && quote.len)
        buf_addf(why, " and \"%s\"", buf_text(&quote));
}

static enum delivery_result perform(struct delivery *delivery, const char *url, struct buf *why)
{
    long status = 0;
    CURLcode code = curl_easy_perform(delivery->easy);
    (void)curl_easy_getinfo(delivery->easy, CURLINFO_RESPONSE_CODE, &status);
    if (!code && (delivery->is_mail || status / 100 == 2))
        return DELIVERY_DONE;

    explain(delivery, url, code, status, why);
    if (!delivery->is_mail)
        return status == 401 || status == 403 ? DELIVERY_MUST_WAIT : DELIVERY_FAILED;

    bool is_permanent = *buf_text(&delivery->response) == '5';
    bool may_have_arrived = delivery->is_submitting && !delivery->response.len;
    return is_permanent || may_have_arrived ? DELIVERY_MUST_WAIT : DELIVERY_FAILED;
}

enum delivery_result delivery_send(const char *url, const struct message *message,
                                   struct thread *caller, struct buf *why)
{
    struct delivery delivery = {};
    const char *fault = parse(&delivery, url, message != NULL);
    if (!fault && !prepare(&delivery, message, caller))
        fault = "libcurl cannot prepare the request";

    buf_adds(why, fault ? fault : "");
    enum delivery_result result = fault ? DELIVERY_FAILED : perform(&delivery, url, why);
    release(&delivery);
    return result;
}
