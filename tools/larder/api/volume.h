/*
 * Sends blocking requests directly to volume servers, including WebDAV volumes. Each thread needs
 * its own fetcher. Temporary failures are retried a few times.
 *
 * Every request is marked as internal, so that a volume server returns 404 for a missing file
 * instead of redirecting to the master.
 *
 * On failure, these functions write a message such as "GET http://…: no connection" to `why`, which
 * must have VOLUME_WHY bytes.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/hashes/md5.h"
#include "common/base/status.h"
#include "common/format/objects/name.h"

struct buf;
struct http_fetcher;
struct json;
struct listing;
struct key;
struct scrub_report;
struct volume_health;

enum { VOLUME_WHY = 512 };

/* --- Listings --- */

struct listing_item {
    const char *name; /* Owned by the listing. */
    bool directory;
    bool unlinked;
    bool unreadable; /* The server cannot open the file, so its MD5 and state are unknown. */
    bool has_expected;
    uint64_t size;
    uint64_t expected; /* The size according to the file's attribute, if `has_expected` is set. */
    /* The object's creation time in Unix milliseconds. If the server does not report one, this is
     * the file's modification time. */
    uint64_t created;
    uint64_t modified; /* The file's modification time in Unix milliseconds, or 0. */
    char md5[MD5_HEX + 1];
    const char *manifest; /* The text of a sealed fragment's manifest, or NULL. */
    bool is_draft;        /* The file is a fragment that has never been sealed. */
    /* The Content-Type and the stored headers as percent-encoded lines, or NULL if the server did
     * not report them. Owned by the listing. */
    const char *headers;
    bool lost_label;  /* See common/format/objects/lost_label.h. */
    bool bad_headers; /* The server has left out malformed headers. */
    /* A directory's listing if the server included it, or NULL. The parent listing owns it. */
    const struct listing *below;
};

enum {
    LIST_BELOW = 1,  /* The server may include the listings of subdirectories. */
    LIST_HEADERS = 2 /* The server is asked for the stored headers of each file. */
};

/*
 * Lists a directory. `base` is "host:port[/path][/svXX]". `directory` is "" or has the form
 * "aa/bb/…/", and is not percent-encoded. `extras` combines LIST_BELOW and LIST_HEADERS.
 *
 * Returns ST_NOT_FOUND if the directory does not exist. Other errors are ST_UNAVAILABLE,
 * ST_PEER_TIMEOUT, ST_PEER and a local failure of http_fetch().
 */
[[nodiscard]] enum status volume_list(struct http_fetcher *fetcher, const char *base,
                                      const char *directory, unsigned extras,
                                      struct listing **listing, char *why);
/* Frees a result of volume_list(), including the listings of its subdirectories. */
void listing_free(struct listing *listing);
size_t listing_count(const struct listing *listing);

/* Reads entry `i`. Returns false if it is neither a file nor a directory, or if its name is
 * invalid. */
[[nodiscard]] bool listing_item(const struct listing *listing, size_t i, struct listing_item *item);

/* Reads the size, times and attributes of a file from its entry in the list of a quarantine. */
void listing_item_of_quarantine(const struct json *entry, struct listing_item *item);

/* --- Admin requests --- */

/*
 * Fetches the health report, including the owner of each disk. A disk has one owner per shard.
 * `shard` selects whose owners are reported, and 0 selects all shards. `health` must be zeroed or
 * hold an earlier report, and the caller frees it with volume_health_free().
 *
 * Returns ST_NOT_FOUND, and leaves `health` zeroed, if the server is not larder-volume or responds
 * with an HTTP error.
 */
[[nodiscard]] enum status volume_get_health(struct http_fetcher *fetcher, const char *volume,
                                            unsigned shard, struct volume_health *health,
                                            char *why);

/* Starts a scrub on a larder-volume. */
[[nodiscard]] enum status volume_start_scrub(struct http_fetcher *fetcher, const char *volume,
                                             char *why);
/* Fetches the scrub's progress. */
[[nodiscard]] enum status volume_get_scrub(struct http_fetcher *fetcher, const char *volume,
                                           struct scrub_report *report, char *why);
/* Fetches the scrub's progress with a single request that takes at most `ms`. Returns false on any
 * failure, and the report is then zeroed. */
[[nodiscard]] bool volume_get_scrub_within(struct http_fetcher *fetcher, const char *volume,
                                           unsigned ms, struct scrub_report *report);

/* Receives a response body as it arrives. */
struct volume_sink {
    void (*reset)(void *arg); /* Called before each attempt, to discard the data received so far. */
    /* Returns false to abort the request with ST_CLOSED. */
    bool (*write)(void *arg, const char *data, size_t len);
    void *arg;
};

/* Fetches an admin route, and passes the response body to `sink`. The body may have any length. The
 * sink also receives the bodies of error responses. A 404 is not an error. */
[[nodiscard]] enum status volume_stream(struct http_fetcher *fetcher, const char *volume,
                                        const char *path, const struct volume_sink *sink,
                                        char *why);

/* Fetches the list of quarantined files, {"quarantine": […]}, for one disk. `subvolume` is "svXX",
 * or "" if the store does not use subvolumes. Sets *quarantine to NULL if the server has no such
 * route. Free it with json_free(). */
[[nodiscard]] enum status volume_quarantine(struct http_fetcher *fetcher, const char *volume,
                                            const char *subvolume, struct json **quarantine,
                                            char *why);

/* --- Single replicas and fragments --- */

struct volume_file {
    const char *address; /* The address of its location. */
    const struct key *key;
    uint64_t generation;
    enum naming naming;
    struct label label;
};

struct volume_copy {
    bool exists;
    bool is_unsealed; /* The file is a fragment for which the server has an MD5, but no manifest. */
    uint64_t size;
    char md5[MD5_HEX + 1]; /* The file's MD5 in hex, or "" if the server did not report one. */
};

/* Sends a HEAD request for a file. A missing file is not an error; `exists` is then false. If
 * `promptly` is set, the server has only ten seconds to respond. */
[[nodiscard]] enum status volume_file_head(struct http_fetcher *fetcher,
                                           const struct volume_file *file, bool promptly,
                                           struct volume_copy *copy, char *why);

/* Reads a small file into `body`, and verifies it unless `md5` is "". That needs no master, even if
 * the file has lost its attributes. Returns ST_NOT_FOUND if it is missing or corrupt. */
[[nodiscard]] enum status volume_file_get(struct http_fetcher *fetcher,
                                          const struct volume_file *file, const char *md5,
                                          struct buf *body, char *why);

/* Like volume_file_head(), but reads the entire file, and computes the size and MD5 from the data.
 * `on_read`, which may be NULL, is called for each part that arrives, and may sleep to limit the
 * rate. Returns ST_CLOSED after a signal. */
[[nodiscard]] enum status volume_file_read(struct http_fetcher *fetcher,
                                           const struct volume_file *file, struct volume_copy *copy,
                                           void (*on_read)(void *arg, size_t bytes), void *arg,
                                           char *why);
