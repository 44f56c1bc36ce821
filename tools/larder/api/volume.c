/*
 * Sends blocking requests directly to volume servers; see volume.h. Every request goes through
 * fetch(), which retries temporary failures a few times, but not after a signal.
 *
 * A request that checks whether a server or a replica exists is retried only briefly. A request
 * that is part of a long job is retried for longer, so that the job survives a restart of the
 * server.
 *
 * A WebDAV volume (nginx) provides only some of the information. The rest is left zero or empty,
 * which callers treat as unknown.
 */
#include "tools/larder/api/volume.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/text.h"
#include "common/format/network/scheme.h"
#include "common/format/network/url.h"
#include "common/format/objects/key.h"
#include "common/http/client/http_client.h"
#include "common/http/client/http_fetch.h"
#include "common/protocol/headers.h"
#include "common/protocol/routes.h"
#include "common/protocol/volume_health.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/proxy.h"

enum {
    TRIES_QUICK = 3,    /* Attempts for a quick check. */
    TRIES_LONG = 6,     /* Attempts during a long job; the pauses add up to 8 seconds. */
    TRY_PAUSE_MS = 250, /* The pause before the first retry; it doubles each time. */
    CONNECT_MS = 3000,
    RESPONSE_MS = 120 * 1000, /* Listing a directory with millions of files is slow. */
    /* The timeout for requests that a healthy server responds to immediately. */
    PROMPT_MS = 10 * 1000,
    STALL_MS = 60 * 1000
};

static const char *const internal[] = {HEADER_INTERNAL ": 1", NULL};
/* The headers for reads whose MD5 the caller verifies. They turn off the server's own check, so
 * that a corrupt replica arrives as it is, instead of appearing to be missing or truncated. */
static const char *const unchecked[] = {HEADER_INTERNAL ": 1", HEADER_CHECK ": none", NULL};

/* --- Sending requests --- */

/* Returns whether a retry might succeed: the connection failed, or the server or a proxy is
 * temporarily unavailable. */
static bool is_transient(enum status st, int http)
{
    if (st)
        return st == ST_UNAVAILABLE || st == ST_PEER_TIMEOUT || st == ST_PEER;
    return http == 502 || http == 503 || http == 504;
}

/* Describes the failure `st` in `why`, and returns `st`. */
static enum status explain(const struct http_call_spec *spec, enum status st, char *why)
{
    (void)snprintf(why, VOLUME_WHY, "%s %s: %s", spec->method, spec->url, status_text(st));
    return st;
}

/* Sends the request up to `tries` times, and stores the HTTP status in *http. If `reset` is not
 * NULL, it is called with spec->arg before each attempt. If the request's timeout is PROMPT_MS, it
 * is not retried after timing out. */
static enum status fetch(struct http_fetcher *fetcher, const struct http_call_spec *spec,
                         void (*reset)(void *arg), int tries, int *http, char *why)
{
    enum status st = ST_OK;
    for (int i = 0; i < tries; i++) {
        if (i)
            interrupt_sleep((unsigned long long)TRY_PAUSE_MS << (i - 1));
        if (reset)
            reset(spec->arg);
        st = http_fetch(fetcher, spec);
        *http = st ? 0 : http_fetch_status(fetcher);

        bool unresponsive = st == ST_PEER_TIMEOUT && spec->timeout_ms == PROMPT_MS;
        if (!is_transient(st, *http) || unresponsive || interrupt_seen() ||
            http_fault_is_misconfiguration(http_fetch_fault(fetcher)))
            break;
    }

    if (st)
        (void)snprintf(why, VOLUME_WHY, "%s %.200s: %s%s", spec->method, spec->url,
                       http_fetch_why(fetcher), proxy_advice(http_fetch_fault(fetcher)));
    return st;
}

/* Like fetch(), but fails for any status except 200 and 404, because only those show whether
 * something exists. If a 500 were taken to mean "not found", a rebuilt index would lack the
 * object. */
static enum status fetch_definite(struct http_fetcher *fetcher, const struct http_call_spec *spec,
                                  void (*reset)(void *arg), int tries, int *http, char *why)
{
    enum status st = fetch(fetcher, spec, reset, tries, http, why);
    if (st || *http == 200 || *http == 404)
        return st;
    (void)snprintf(why, VOLUME_WHY, "%s %s: %s responded with %d (%s)", spec->method, spec->url,
                   proxy_sent_error(fetcher) ? "the proxy or the server" : "it", *http,
                   status_reason(*http));
    return *http == 503 ? ST_UNAVAILABLE : ST_PEER;
}

/* Like fetch_definite(), for a GET whose body has any length and is passed to `sink` as it
 * arrives. */
static enum status stream(struct http_fetcher *fetcher, const char *url, const char *const *headers,
                          const struct volume_sink *sink, int *http, char *why)
{
    const struct http_call_spec spec = {.method = "GET",
                                        .url = url,
                                        .headers = headers,
                                        .write = sink->write,
                                        .arg = sink->arg,
                                        .connect_timeout_ms = CONNECT_MS,
                                        .stall_ms = STALL_MS};
    return fetch_definite(fetcher, &spec, sink->reset, TRIES_LONG, http, why);
}

/* Returns the spec for a request with an overall timeout. `url` must outlive it. */
static struct http_call_spec request(const char *method, const struct buf *url)
{
    return (struct http_call_spec){.method = method,
                                   .url = buf_text(url),
                                   .headers = internal,
                                   .connect_timeout_ms = CONNECT_MS,
                                   .timeout_ms = RESPONSE_MS};
}

/* --- Listings --- */

/* A `struct listing` is the parsed JSON array under an opaque type. Entries are converted on
 * demand, and their strings point into the JSON. */
static const struct json *listing_json(const struct listing *listing)
{
    return (const struct json *)(const void *)listing;
}

/* Parses the last response as a listing. The result does not refer to the fetcher's memory. */
static enum status parse_listing(struct http_fetcher *fetcher, const char *url,
                                 struct listing **listing, char *why)
{
    size_t len;
    const char *text = http_fetch_body(fetcher, &len);
    char error[200] = "not an array"; /* Overwritten if the text is not valid JSON. */
    struct json *json = json_parse_names(text, len, error);
    if (!json_is_list(json)) {
        json_free(json);
        (void)snprintf(
            why, VOLUME_WHY,
            "GET %s: the response is not a JSON listing (%s); nginx needs 'autoindex on' and "
            "'autoindex_format json'",
            url, error);
        return ST_PEER;
    }

    *listing = (struct listing *)(void *)json;
    return ST_OK;
}

/* "?meta" asks larder-volume to include the files' attributes, and "&below" asks for the listings
 * of subdirectories. "&unsorted" lets it read the inodes in the order that suits its disk. A volume
 * server of release 1.8.0 may refuse a listing without "&fragments" and "&client-keys". A WebDAV
 * volume ignores the query. */
enum status volume_list(struct http_fetcher *fetcher, const char *base, const char *directory,
                        unsigned extras, struct listing **listing, char *why)
{
    *listing = NULL;

    SCOPED_BUF url = {};
    url_begin(&url, base, "/");
    key_encode(&url, directory, strlen(directory));
    url_put_flag(&url, "meta");
    url_put_flag(&url, "fragments");
    url_put_flag(&url, "client-keys");
    if (extras & LIST_BELOW)
        url_put_flag(&url, "below");
    if (extras & LIST_HEADERS)
        url_put_flag(&url, "headers");
    if (directory[0])
        url_put_flag(&url, "unsorted");

    const struct http_call_spec spec = request("GET", &url);
    int http;
    enum status st = fetch_definite(fetcher, &spec, NULL, TRIES_LONG, &http, why);
    if (st)
        return st;
    if (http == 404)
        return explain(&spec, ST_NOT_FOUND, why);

    return parse_listing(fetcher, buf_text(&url), listing, why);
}

void listing_free(struct listing *listing)
{
    json_free((struct json *)(void *)listing);
}

size_t listing_count(const struct listing *listing)
{
    return json_count(listing_json(listing));
}

/* Parses exactly `count` decimal digits, or returns -1. */
static int parse_digits(const char *text, size_t count)
{
    uint64_t number;
    return decimal_parse_bytes(text, count, &number) ? (int)number : -1;
}

/* Returns the month (0 to 11) for its name in an HTTP date (RFC 9110, 5.6.7), or -1. */
static int parse_month(const char *text)
{
    static const char names[] = "JanFebMarAprMayJunJulAugSepOctNovDec";
    for (int i = 0; i < 12; i++)
        if (memcmp(text, names + 3 * (size_t)i, 3) == 0)
            return i;
    return -1;
}

/* Converts a date in nginx's listings, such as "Tue, 10 Nov 2026 12:00:00 GMT", to Unix
 * milliseconds. Returns 0 if it is invalid. strptime() is too slow here: it would account for a
 * sixth of the time needed to list all of a volume's files. */
static uint64_t parse_date(const char *text)
{
    if (!text || strlen(text) != 29)
        return 0;
    struct tm parts = {.tm_mday = parse_digits(text + 5, 2),
                       .tm_mon = parse_month(text + 8),
                       .tm_year = parse_digits(text + 12, 4) - 1900,
                       .tm_hour = parse_digits(text + 17, 2),
                       .tm_min = parse_digits(text + 20, 2),
                       .tm_sec = parse_digits(text + 23, 2)};
    if (parts.tm_mday < 1 || parts.tm_mon < 0 || parts.tm_year < 0 || parts.tm_hour < 0 ||
        parts.tm_min < 0 || parts.tm_sec < 0)
        return 0;

    time_t seconds = timegm(&parts);
    return seconds > 0 ? (uint64_t)seconds * 1000 : 0;
}

/* Reads the attributes that larder-volume adds to a file's entry. A WebDAV volume provides only the
 * modification time. */
static void parse_attributes(const struct json *entry, struct listing_item *item)
{
    const char *md5 = json_text(json_member(entry, "md5"));
    if (md5 && md5_parse(md5, item->md5))
        item->md5[0] = 0;

    item->manifest = json_text(json_member(entry, "manifest"));
    item->is_draft = json_bool(json_member(entry, "draft"), false);
    item->has_expected = json_int(json_member(entry, "expected"), -1) >= 0;
    item->expected = json_unsigned(entry, "expected");
    item->unlinked = json_bool(json_member(entry, "unlinked"), false);
    item->unreadable = json_bool(json_member(entry, "unreadable"), false);
    item->created = json_unsigned(entry, "created");

    /* A server that lists headers sends "time". If it then omits "headers", the file has none. */
    bool with_headers = json_member(entry, "time");
    item->headers = json_text(json_member(entry, "headers"));
    if (with_headers && !item->headers && !item->unreadable)
        item->headers = "";
    item->lost_label = json_bool(json_member(entry, "lost_label"), false);
    item->bad_headers = json_bool(json_member(entry, "bad_headers"), false);

    item->modified = with_headers ? json_unsigned(entry, "time")
                                  : parse_date(json_text(json_member(entry, "mtime")));
    if (!item->created)
        item->created = item->modified;
}

/* A name that contains a slash is rejected, because it would refer to a different directory. */
bool listing_item(const struct listing *listing, size_t i, struct listing_item *item)
{
    const struct json *entry = json_item(listing_json(listing), i);
    const char *type = json_text(json_member(entry, "type"));
    memset(item, 0, sizeof *item);
    item->name = json_text(json_member(entry, "name"));
    if (!item->name || !type || !item->name[0] || strchr(item->name, '/'))
        return false;

    if (strcmp(type, "directory") == 0) {
        const struct json *below = json_member(entry, "below");
        item->directory = true;
        item->below = json_is_list(below) ? (const struct listing *)(const void *)below : NULL;
        return true;
    }

    if (strcmp(type, "file") != 0)
        return false;
    item->size = json_unsigned(entry, "size");
    parse_attributes(entry, item);
    return true;
}

void listing_item_of_quarantine(const struct json *entry, struct listing_item *item)
{
    *item = (struct listing_item){.size = json_unsigned(entry, "size")};
    parse_attributes(entry, item);
}

/* --- Admin requests --- */

/* Sends a request for /admin/PATH, with an optional extra `header`. Sets *json to NULL unless the
 * response is successful and valid JSON. An HTTP error is described in `why`, but the result is
 * still ST_OK. */
static enum status admin_request(struct http_fetcher *fetcher, const char *method,
                                 const char *volume, const char *path, const char *header,
                                 int tries, int *http, struct json **json, char *why)
{
    SCOPED_BUF url = {};
    url_begin(&url, volume, path);
    const char *const headers[] = {internal[0], header, NULL};
    struct http_call_spec spec = request(method, &url);
    spec.headers = headers;
    if (tries == TRIES_QUICK)
        spec.timeout_ms = PROMPT_MS;

    *json = NULL;
    *http = 0;
    enum status st = fetch(fetcher, &spec, NULL, tries, http, why);

    if (!st && *http / 100 == 2) {
        size_t len;
        const char *text = http_fetch_body(fetcher, &len);
        *json = json_parse(text, len, NULL);
    } else if (!st) {
        (void)snprintf(why, VOLUME_WHY, "%s %s: it responded with %d (%s)", method, buf_text(&url),
                       *http, status_reason(*http));
    }
    return st;
}

/* Starts a scrub if `post` is set, and otherwise fetches its progress. The caller frees *scrub,
 * which may be NULL. */
static enum status volume_scrub(struct http_fetcher *fetcher, const char *volume, bool post,
                                struct json **scrub, char *why)
{
    int http;
    enum status st = admin_request(fetcher, post ? "POST" : "GET", volume, ROUTE_SCRUB, NULL,
                                   TRIES_QUICK, &http, scrub, why);
    if (st || http / 100 == 2)
        return st;
    return ST_PEER;
}

/* For this path, nginx returns 404 or a directory listing. */
enum status volume_get_health(struct http_fetcher *fetcher, const char *volume, unsigned shard,
                              struct volume_health *health, char *why)
{
    int http;
    char header[32];
    struct json *json;
    (void)snprintf(header, sizeof header, HEADER_SHARD ": %u", shard);
    volume_health_free(health);

    enum status st = admin_request(fetcher, "GET", volume, ROUTE_HEALTH "?owners",
                                   shard ? header : NULL, TRIES_QUICK, &http, &json, why);
    if (st)
        return st;

    return volume_health_read(health, json);
}

enum status volume_start_scrub(struct http_fetcher *fetcher, const char *volume, char *why)
{
    SCOPED_JSON *json = NULL;
    return volume_scrub(fetcher, volume, true, &json, why);
}

enum status volume_get_scrub(struct http_fetcher *fetcher, const char *volume,
                             struct scrub_report *report, char *why)
{
    SCOPED_JSON *json = NULL;
    enum status st = volume_scrub(fetcher, volume, false, &json, why);
    *report = scrub_report_read(json);
    if (st || json)
        return st;
    (void)snprintf(why, VOLUME_WHY, "its response is not valid");
    return ST_PEER;
}

bool volume_get_scrub_within(struct http_fetcher *fetcher, const char *volume, unsigned ms,
                             struct scrub_report *report)
{
    SCOPED_BUF url = {};
    url_begin(&url, volume, ROUTE_SCRUB);
    struct http_call_spec spec = request("GET", &url);
    spec.timeout_ms = spec.name_timeout_ms = ms;

    enum status st = http_fetch(fetcher, &spec);
    if (st || http_fetch_status(fetcher) != 200)
        return false;

    size_t len;
    const char *text = http_fetch_body(fetcher, &len);
    SCOPED_JSON *json = json_parse(text, len, NULL);
    *report = scrub_report_read(json);
    return json != NULL;
}

enum status volume_quarantine(struct http_fetcher *fetcher, const char *volume,
                              const char *subvolume, struct json **quarantine, char *why)
{
    char path[64];
    int http;
    (void)snprintf(path, sizeof path, ROUTE_QUARANTINE "?place=/%.20s", subvolume);
    enum status st =
        admin_request(fetcher, "GET", volume, path, NULL, TRIES_LONG, &http, quarantine, why);
    if (st || *quarantine || http == 404)
        return st;

    if (http / 100 == 2)
        (void)snprintf(why, VOLUME_WHY, "GET %s%s%s: the response is not a list", url_scheme(),
                       volume, path);
    return http == 503 ? ST_UNAVAILABLE : ST_PEER;
}

enum status volume_stream(struct http_fetcher *fetcher, const char *volume, const char *path,
                          const struct volume_sink *sink, char *why)
{
    SCOPED_BUF url = {};
    int http = 0;
    url_begin(&url, volume, path);
    return stream(fetcher, buf_text(&url), internal, sink, &http, why);
}

/* --- Single replicas and fragments --- */

/* Builds a file's URL. The file name contains the key in base64, and may therefore contain `+`.
 * The name is percent-encoded, so that no server decodes the `+` as a space. */
static enum status file_url(struct buf *url, const struct volume_file *file)
{
    SCOPED_BUF path = {};
    enum status st = name_path(&path, file->key, file->generation, file->naming, file->label);
    if (!st) {
        url_begin(url, file->address, "");
        key_encode(url, path.data, path.len);
    }
    return st;
}

static bool is_unsealed(struct http_fetcher *fetcher, const struct volume_file *file)
{
    return label_is_fragment(file->label) && http_fetch_header(fetcher, "Content-MD5") &&
           !http_fetch_header(fetcher, HEADER_MANIFEST);
}

/* After a 404, *copy is all zeros. The MD5 is the one that the server has stored, and is not
 * computed from the data. */
enum status volume_file_head(struct http_fetcher *fetcher, const struct volume_file *file,
                             bool promptly, struct volume_copy *copy, char *why)
{
    memset(copy, 0, sizeof *copy);

    SCOPED_BUF url = {};
    enum status st = file_url(&url, file);
    struct http_call_spec spec = request("HEAD", &url);
    spec.timeout_ms = promptly ? PROMPT_MS : RESPONSE_MS;
    if (st)
        return explain(&spec, st, why);

    int http = 0;
    st = fetch_definite(fetcher, &spec, NULL, TRIES_QUICK, &http, why);

    if (!st && http == 200) {
        const char *md5 = http_fetch_header(fetcher, "Content-MD5");
        copy->exists = true;
        copy->is_unsealed = is_unsealed(fetcher, file);
        if (!decimal_parse(http_fetch_header(fetcher, "Content-Length"), &copy->size))
            copy->size = 0;
        if (!md5 || md5_parse(md5, copy->md5))
            copy->md5[0] = 0;
    }
    return st;
}

enum status volume_file_get(struct http_fetcher *fetcher, const struct volume_file *file,
                            const char *md5, struct buf *body, char *why)
{
    SCOPED_BUF url = {};
    enum status st = file_url(&url, file);
    struct http_call_spec spec = request("GET", &url);
    spec.headers = unchecked;
    if (st)
        return explain(&spec, st, why);

    int http = 0;
    st = fetch_definite(fetcher, &spec, NULL, TRIES_QUICK, &http, why);
    if (st)
        return st;
    if (http == 404)
        return explain(&spec, ST_NOT_FOUND, why);

    size_t len;
    const char *bytes = http_fetch_body(fetcher, &len);
    buf_clear(body);
    buf_add(body, bytes, len);
    unsigned char digest[MD5_SIZE];
    if (md5_pair(bytes, len, "", 0, digest))
        return explain(&spec, ST_INTERNAL, why);

    char hex[MD5_HEX + 1];
    md5_hex(digest, hex);
    if (md5[0] && strcmp(md5, hex) != 0)
        return explain(&spec, ST_NOT_FOUND, why);
    return ST_OK;
}

/* The state of volume_file_read() while the data arrives. */
struct reading {
    struct md5 *md5;
    uint64_t size;
    void (*on_read)(void *arg, size_t bytes);
    void *arg;
};

/* Restarts the digest, because each attempt reads the replica from the beginning. Bytes that were
 * reported to `on_read` stay counted, since they were really transferred. */
static void restart_reading(void *arg)
{
    struct reading *reading = arg;
    md5_free(reading->md5);
    reading->md5 = md5_new();
    reading->size = 0;
}

/* Adds data to the digest. Returns false, which aborts the transfer, if a signal has arrived. */
static bool read_piece(void *arg, const char *data, size_t len)
{
    struct reading *reading = arg;
    if (!reading->md5)
        return false;
    md5_update(reading->md5, data, len);
    reading->size += len;
    if (reading->on_read)
        reading->on_read(reading->arg, len);
    return !interrupt_seen();
}

enum status volume_file_read(struct http_fetcher *fetcher, const struct volume_file *file,
                             struct volume_copy *copy, void (*on_read)(void *arg, size_t bytes),
                             void *arg, char *why)
{
    SCOPED_BUF url = {};
    struct reading reading = {NULL, 0, on_read, arg};
    const struct volume_sink sink = {restart_reading, read_piece, &reading};
    int http = 0;
    memset(copy, 0, sizeof *copy);

    enum status st = file_url(&url, file);
    if (st)
        (void)snprintf(why, VOLUME_WHY, "GET of the file at %s: %s", file->address,
                       status_text(st));
    else if (interrupt_seen())
        st = ST_CLOSED;
    else
        st = stream(fetcher, buf_text(&url), unchecked, &sink, &http, why);

    unsigned char digest[MD5_SIZE];
    if (!st && http == 200)
        st = reading.md5 ? md5_finish(reading.md5, digest) : ST_INTERNAL;
    if (!st && http == 200) {
        *copy = (struct volume_copy){
            .exists = true, .is_unsealed = is_unsealed(fetcher, file), .size = reading.size};
        md5_hex(digest, copy->md5);
    }
    md5_free(reading.md5);
    return st;
}
