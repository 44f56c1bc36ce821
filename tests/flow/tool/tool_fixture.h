/*
 * Fake volumes and a fake master for the tests of commands. They replace http_fetch() and its
 * relatives. The entries that a test adds are listed, served and counted, and any other URL gets
 * 404. A server that the test has not named does not respond.
 */
#pragma once

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/format/objects/key.h"
#include "common/format/objects/name.h"
#include "common/http/client/http_fetch.h"
#include "tests/unit/suite.h"

enum { FAKE_MAX = 4000 };

/* A file ("http://V/sv00/aa/bb/NAME") or a fixed response ("http://M/admin/volumes"). */
struct fake_entry {
    char *url;
    char *body;            /* The body of a fixed response, or NULL for a file. */
    const char *method;    /* The method that a fixed response is for, or NULL for all. */
    const char *fields[2]; /* A fixed response's headers, each "Name: value" or NULL. */
    int status;            /* The status of a fixed response. */
    unsigned size;         /* The size of a file. */
    unsigned requests;     /* The number of requests that it has served. */
    bool gone;
    char meta[403]; /* A file's members in a listing with ?meta, such as ",\"md5\":…". */
};

static pthread_mutex_t fake_lock = PTHREAD_MUTEX_INITIALIZER;
static struct fake_entry fake_entries[FAKE_MAX];
static size_t fake_count;
static const char *fake_servers[8]; /* "host:port" */
static size_t fake_server_count;
/* Runs before every request, under the lock. */
static void (*fake_before)(const char *method, const char *url);
static const char *fake_request_body; /* For fake_before(). It may be NULL. */

struct http_fetcher {
    int status;
    struct buf body;
    const char *const *fields; /* NULL if there are none. */
    char length[24];
    char md5[64];
};

/* Finds the entry for a URL. A `method` of NULL matches any entry. */
static struct fake_entry *fake_find(const char *method, const char *url)
{
    for (size_t i = 0; i < fake_count; i++) {
        const char *only = fake_entries[i].method;
        if (!fake_entries[i].gone && strcmp(fake_entries[i].url, url) == 0 &&
            (!only || !method || strcmp(only, method) == 0))
            return &fake_entries[i];
    }
    return NULL;
}

static struct fake_entry *fake_add(const char *url)
{
    ck_assert_uint_lt(fake_count, FAKE_MAX);
    struct fake_entry *entry = &fake_entries[fake_count++];
    memset(entry, 0, sizeof *entry);
    entry->url = xstrdup(url);
    return entry;
}

/* Sets the response for a URL, and replaces any earlier response. */
[[maybe_unused]] static struct fake_entry *fake_answer(const char *url, int status,
                                                       const char *body)
{
    struct fake_entry *entry = fake_find(NULL, url);
    if (!entry)
        entry = fake_add(url);
    free(entry->body);
    entry->body = xstrdup(body);
    entry->status = status;
    return entry;
}

/* Does the same for one method, with an optional header. */
[[maybe_unused]] static struct fake_entry *fake_method(const char *method, const char *url,
                                                       int status, const char *field)
{
    struct fake_entry *entry = fake_find(method, url);
    if (!entry || !entry->method)
        entry = fake_add(url);
    free(entry->body);
    entry->body = xstrdup("");
    entry->status = status;
    entry->method = method;
    entry->fields[0] = field;
    return entry;
}

[[maybe_unused]] static void fake_server(const char *address)
{
    fake_servers[fake_server_count++] = address;
}

/* Returns the URL of a key's version at a location. */
[[maybe_unused]] static char *fake_url(const char *location, const char *key_text,
                                       uint64_t generation, enum naming naming)
{
    struct key key;
    struct buf path = {};
    struct buf url = {};
    ck_assert_int_eq(key_from_bytes(&key, key_text, strlen(key_text)), ST_OK);
    ck_assert_int_eq(name_path(&path, &key, generation, naming, REPLICA_LABEL), ST_OK);
    buf_addf(&url, "http://%s", location);
    key_encode(&url, path.data, path.len);
    buf_free(&path);
    return url.data;
}

/* Adds a replica of `size` bytes. `md5` may be NULL. `more` is added to its members in a
 * listing. */
[[maybe_unused]] static struct fake_entry *fake_copy(const char *location, const char *key,
                                                     uint64_t generation, unsigned size,
                                                     const char *md5, const char *more)
{
    char *url = fake_url(location, key, generation, NAMING_LARDER);
    struct fake_entry *entry = fake_add(url);
    free(url);
    entry->size = size;
    (void)snprintf(entry->meta, sizeof entry->meta, "%s%s%s%s", md5 ? ",\"md5\":\"" : "",
                   md5 ? md5 : "", md5 ? "\"" : "", more);
    return entry;
}

[[maybe_unused]] static void fake_clear(void)
{
    for (size_t i = 0; i < fake_count; i++) {
        free(fake_entries[i].url);
        free(fake_entries[i].body);
    }
    fake_count = fake_server_count = 0;
    fake_before = NULL;
}

/* --- Listings --- */

static bool fake_listed(const struct buf *list, const char *name, size_t len)
{
    struct buf mark = {};
    buf_adds(&mark, "\"name\":\"");
    buf_add(&mark, name, len);
    buf_adds(&mark, "\"");
    bool there = strstr(buf_text(list), buf_text(&mark)) != NULL;
    buf_free(&mark);
    return there;
}

/* Lists `directory`, which is a URL that ends with '/'. Names are encoded in URLs, but not in
 * listings. */
static bool fake_list(const char *directory, struct buf *out)
{
    size_t len = strlen(directory);
    buf_adds(out, "[");
    for (size_t i = 0; i < fake_count; i++) {
        const struct fake_entry *entry = &fake_entries[i];
        char name[1100];
        if (entry->gone || entry->body || strncmp(entry->url, directory, len) != 0)
            continue;
        const char *rest = entry->url + len;
        long n = key_decode(name, sizeof name, rest, strcspn(rest, "/"));
        ck_assert_int_gt(n, 0);
        if (fake_listed(out, name, (size_t)n))
            continue;
        buf_adds(out, out->len > 1 ? ",\n" : "\n");
        if (strchr(rest, '/'))
            buf_addf(out, "{ \"name\":\"%.*s\", \"type\":\"directory\" }", (int)n, name);
        else
            buf_addf(out, "{ \"name\":\"%.*s\", \"type\":\"file\", \"size\":%u%s }", (int)n, name,
                     entry->size, entry->meta);
    }
    buf_adds(out, "\n]\n");
    return out->len > 4;
}

/* --- The HTTP client's functions --- */

struct http_fetcher *http_fetcher_new(void)
{
    return xcalloc(1, sizeof(struct http_fetcher));
}

void http_fetcher_free(struct http_fetcher *fetcher)
{
    if (fetcher)
        buf_free(&fetcher->body);
    free(fetcher);
}

static bool fake_is_up(const char *url)
{
    for (size_t i = 0; i < fake_server_count; i++) {
        size_t len = strlen(fake_servers[i]);
        if (strncmp(url + 7, fake_servers[i], len) == 0 && url[7 + len] == '/')
            return true;
    }
    return false;
}

static void fake_serve(struct http_fetcher *fetcher, const struct http_call_spec *spec)
{
    char directory[4096];
    (void)snprintf(directory, sizeof directory, "%s", spec->url);
    char *owners = strstr(directory, "/admin/health?owners");
    if (owners) /* The fake disks have no owner. */
        *strchr(owners, '?') = 0;
    char *wake = strstr(directory, "/admin/volumes?wake");
    if (wake) /* None of those disks sleeps. */
        *strchr(wake, '?') = 0;
    struct fake_entry *entry = fake_find(spec->method, directory);
    char *query = strstr(directory, "/?meta");
    if (query)
        query[1] = 0;
    if (entry && entry->body) {
        fetcher->status = entry->status;
        fetcher->fields = entry->fields;
        buf_adds(&fetcher->body, entry->body);
    } else if (entry) {
        const char *md5 = strstr(entry->meta, "\"md5\":\"");
        fetcher->status = 200;
        (void)snprintf(fetcher->length, sizeof fetcher->length, "%u", entry->size);
        (void)snprintf(fetcher->md5, sizeof fetcher->md5, "%.32s", md5 ? md5 + 7 : "");
        for (unsigned i = 0; i < entry->size; i++)
            buf_addc(&fetcher->body, 'x');
    } else if (query && (fake_list(directory, &fetcher->body) ||
                         strcspn(directory + 7, "/") + 8 == strlen(directory))) {
        fetcher->status = 200; /* The root of a volume exists even if it is empty. */
    } else if (strcmp(spec->url, "http://m:1/admin/health") == 0 ||
               strcmp(spec->url, "http://n:1/admin/health") == 0) {
        fetcher->status = 200; /* These are the masters in all tests. */
        buf_adds(&fetcher->body, "ok\n");
    } else {
        fetcher->status = 404;
    }
    if (entry)
        entry->requests++;
}

enum status http_fetch(struct http_fetcher *fetcher, const struct http_call_spec *spec)
{
    buf_clear(&fetcher->body);
    fetcher->status = 0;
    fetcher->fields = NULL;
    fetcher->length[0] = fetcher->md5[0] = 0;
    (void)pthread_mutex_lock(&fake_lock);
    fake_request_body = spec->body;
    if (fake_before)
        fake_before(spec->method, spec->url);
    bool up = fake_is_up(spec->url);
    if (up)
        fake_serve(fetcher, spec);
    (void)pthread_mutex_unlock(&fake_lock);
    const char *body = buf_text(&fetcher->body);
    enum { PIECE = 7 }; /* Small pieces show that the receiver copes with any split. */
    for (size_t at = 0, len = fetcher->body.len; up && spec->write && at < len; at += PIECE)
        if (!spec->write(spec->arg, body + at, len - at < PIECE ? len - at : PIECE))
            return ST_CLOSED;
    return up ? ST_OK : ST_UNAVAILABLE;
}

const char *http_fetch_why(const struct http_fetcher *)
{
    return "no connection";
}

enum http_fault http_fetch_fault(const struct http_fetcher *fetcher)
{
    return fetcher->status ? HTTP_FAULT_NONE : HTTP_FAULT_UNREACHABLE;
}

void http_fetch_set_stop(bool (*)(void))
{
}

int http_fetch_status(const struct http_fetcher *fetcher)
{
    return fetcher->status;
}

const char *http_fetch_header(const struct http_fetcher *fetcher, const char *name)
{
    size_t len = strlen(name);
    for (size_t i = 0; i < 2 && fetcher->fields; i++) {
        const char *field = fetcher->fields[i];
        if (field && strncasecmp(field, name, len) == 0 && field[len] == ':')
            return field + len + 2;
    }
    if (strcasecmp(name, "Content-Length") == 0 && fetcher->length[0])
        return fetcher->length;
    if (strcasecmp(name, "Content-MD5") == 0 && fetcher->md5[0])
        return fetcher->md5;
    return NULL;
}

void http_fetch_each_header(const struct http_fetcher *,
                            void (*)(void *arg, const char *name, const char *value), void *)
{
    ck_abort_msg("no flow test lists the headers of a response");
}

const char *http_fetch_body(const struct http_fetcher *fetcher, size_t *len)
{
    *len = fetcher->body.len;
    return buf_text(&fetcher->body);
}

/* --- Commands --- */

/* Runs a command. Its arguments are separated by spaces. */
[[maybe_unused]] static int fake_run(int (*command)(int argc, char **argv), const char *arguments)
{
    char *text = xstrdup(arguments);
    char name[] = "larder test";
    char *argv[32] = {name};
    int argc = 1;
    char *rest = NULL;
    for (char *word = strtok_r(text, " ", &rest); word && argc < 31;
         word = strtok_r(NULL, " ", &rest))
        argv[argc++] = word;
    int result = command(argc, argv);
    free(text);
    return result;
}
