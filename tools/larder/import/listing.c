/* Requests one page of a listing after the other, and hands out their entries. */
#include "tools/larder/import/listing.h"

#include "common/format/network/url.h"
#include "tools/larder/import/job.h"

static void add_versions_query(struct buf *query, const struct s3_listing *listing)
{
    const struct import_page *page = &listing->page;
    buf_adds(query, "?versions=&encoding-type=url");
    if (*listing->versions_prefix)
        url_put_text(query, "prefix", listing->versions_prefix);
    if (page->version_token && *page->version_token)
        url_put_text(query, "version-id-marker", page->version_token);

    /* An encoded token already has its escapes, but writes a space as '+'. */
    buf_adds(query, page->token ? "&key-marker=" : "");
    for (const char *at = page->token; at && *at; at++) {
        if (page->is_encoded && *at == '%')
            buf_addc(query, '%');
        else
            key_encode(query, page->is_encoded && *at == '+' ? " " : at, 1);
    }
}

static bool is_same_text(const char *a, const char *b)
{
    return !strcmp(a ? a : "", b ? b : "");
}

static bool fetch_page(struct s3_listing *listing)
{
    struct remote *remote = listing->remote;
    SCOPED_BUF query = {};
    struct import_page page = {};
    const char *token = listing->page.token;
    bool lists_versions = listing->versions_prefix != NULL;

    if (lists_versions)
        add_versions_query(&query, listing);
    else
        buf_adds(&query, "?list-type=2&encoding-type=url");
    if (token && !lists_versions)
        url_put_text(&query, "continuation-token", token);

    bool ok = remote_get(remote, listing->bucket, NULL, query.data + 1);
    if (ok && (!import_page_parse(&page, buf_text(&remote->body), remote->body.len) ||
               page.has_versions != lists_versions))
        ok = remote_reject(remote, lists_versions
                                       ? "its list of versions is invalid"
                                       : "its response is not a valid result of ListObjectsV2");

    if (ok && token && is_same_text(token, page.token) &&
        is_same_text(listing->page.version_token, page.version_token))
        ok = remote_reject(remote, "its listing does not advance");

    import_page_free(&listing->page);
    listing->page = page;
    return ok;
}

bool s3_listing_next(struct s3_listing *listing)
{
    while (!listing->has_failed && !import_page_next(&listing->page, &listing->entry)) {
        if (listing->page.root && !listing->page.token)
            return false;
        listing->has_failed = !fetch_page(listing);
    }
    return !listing->has_failed;
}

void s3_listing_free(struct s3_listing *listing)
{
    import_page_free(&listing->page);
}

bool s3_listing_advance(struct import_job *job, struct s3_listing *listing)
{
    if (import_is_stopping(job->import))
        return false;
    if (s3_listing_next(listing))
        return true;

    if (listing->has_failed)
        (void)import_fail(job, "list", "", listing->remote);
    return false;
}
