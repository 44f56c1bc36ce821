/* Reads the pages of version_report.h, and groups their entries by key. */
#include "tools/larder/offsite/job/store_listing.h"

#include "common/http/client/http_client.h"
#include "tools/larder/api/client.h"
#include "tools/larder/terminal/output.h"

enum {
    REQUEST_MS = 5 * 60 * 1000,
    /* A page has about 1 MiB of headers, and a thousand keys. This only bounds a wrong response. */
    PAGE_BYTES_MAX = 64 * 1024 * 1024,
    /* A key is also a prefix of others, so the first page for one key is short. */
    FIRST_PAGE_OF_KEY = 2
};

static bool fail(const char *why)
{
    output_error("could not list the store: %s", why);
    return false;
}

static void add_path(struct buf *path, const struct store_listing *listing)
{
    const char *start = listing->page.next;
    if (listing->prefix.len)
        key_encode(path, listing->prefix.bytes, listing->prefix.len);
    else
        buf_addc(path, '/');

    buf_adds(path, "?list&versions&headers");
    if (start)
        buf_addf(path, "&start=%s", start);
    else if (listing->prefix.len)
        buf_addf(path, "&limit=%d", FIRST_PAGE_OF_KEY);
}

static bool receive(void *arg, const char *data, size_t len)
{
    struct buf *body = arg;
    buf_add(body, data, len);
    return body->len <= PAGE_BYTES_MAX;
}

/* Sends the request, and replaces `body` with that of a successful response. */
static bool request_page(struct client *client, const char *path, struct buf *body)
{
    const struct http_call_spec spec = {
        .method = "GET", .write = receive, .arg = body, .timeout_ms = REQUEST_MS};
    enum status st;
    unsigned tries = 0;
    do {
        buf_clear(body);
        st = client_send(client, &spec, path);
    } while (client_should_retry(client, st, &tries));

    if (st)
        client_explain(client, st, "list the store", NULL);
    else if (client_status(client) != 200)
        output_error("could not list the store: %s responded with %d: %.*s",
                     client_responder(client), client_status(client),
                     (int)strcspn(buf_text(body), "\n"), buf_text(body));
    return !st && client_status(client) == 200;
}

static bool fetch_page(struct store_listing *listing)
{
    SCOPED_BUF path = {}, body = {};
    add_path(&path, listing);
    if (!request_page(listing->client, path.data, &body))
        return false;

    wire_memory_free(&listing->memory);
    listing->position = 0;
    const char *why =
        version_report_parse(&listing->page, &listing->memory, buf_text(&body), body.len);
    return why ? fail(why) : true;
}

/* Sets `key` to that of the next entry, without advancing. */
static enum list_step peek(struct store_listing *listing, struct key *key)
{
    while (listing->position == listing->page.count) {
        if (listing->page.next && !*listing->page.next)
            return LIST_ENDED;
        if (!fetch_page(listing))
            return LIST_BROKE;
    }

    const char *path = listing->page.entries[listing->position].key;
    return key_from_path(key, path, strlen(path)) ? LIST_BROKE : LIST_GOT_ONE;
}

/* Adds the entries of `lines->key`, which are next if there are any. */
static bool take_entries(struct store_listing *listing, struct key_lines *lines)
{
    struct key key;
    enum list_step step;
    while ((step = peek(listing, &key)) == LIST_GOT_ONE) {
        int order = strcmp(key.bytes, lines->key.bytes);
        if (order)
            return order > 0 ? true : fail("its keys are out of order");

        struct line line = {.version = listing->page.entries[listing->position++]};
        line.lacks = !line.version.marker;
        if (!line.version.marker && !tag_of_version(&line.tag, &key, &line.version))
            return fail("OpenSSL provides no SHA-256");
        key_lines_add(lines, &line);
    }
    return step == LIST_ENDED;
}

enum list_step store_listing_next(struct store_listing *listing, struct key_lines *lines)
{
    key_lines_free(lines);
    enum list_step step = peek(listing, &lines->key);
    if (step != LIST_GOT_ONE)
        return step;
    return take_entries(listing, lines) ? LIST_GOT_ONE : LIST_BROKE;
}

void store_listing_free(struct store_listing *listing)
{
    wire_memory_free(&listing->memory);
}

bool store_listing_find(struct client *client, struct key_lines *lines)
{
    struct store_listing listing = {.client = client, .prefix = lines->key};
    key_lines_free(lines);
    bool is_listed = take_entries(&listing, lines);
    store_listing_free(&listing);
    return is_listed;
}
