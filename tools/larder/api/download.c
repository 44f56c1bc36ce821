/*
 * The way of a value:
 *
 *   get_locate      the master is asked where a copy is, and what its MD5 is
 *   get_fetch       the copy is read into the output while its MD5 is computed
 *   get_check       both MD5s are compared
 *
 * A copy that cannot be read, breaks off or is damaged is left out, and the master asked for
 * another. Where one broke off the next goes on (Range), since copies with the same MD5 have the
 * same tag; the MD5 of the whole tells whether the pieces belong together. If not, one copy is read
 * from its beginning.
 *
 * FILE is written under another name beside it and renamed at the end: it is there whole or not at
 * all. What cannot be renamed over (standard output, a device, a pipe) is written directly, and
 * cannot be taken back: there pieces have to fit.
 */
#include "tools/larder/api/download.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/md5.h"
#include "common/format/key.h"
#include "common/format/scheme.h"
#include "common/http/http_client.h"
#include "common/http/http_fetch.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/info.h"
#include "tools/larder/files/tree.h"
#include "tools/larder/terminal/control_filter.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/proxy.h"

/* --- where it is written to; what fails is said --- */

struct output {
    int fd;
    int dir;           /* where both names begin */
    const char *shown; /* in messages */
    char *file;        /* the name in the end, links followed */
    char *temp;        /* the name until then; NULL: written directly */
    uint64_t written;
    bool full;                    /* its disk is */
    struct control_filter filter; /* for text that goes to a terminal */
};

/* Always false, so that a caller can return it. errno must still be that of the failure. */
static bool output_fail(struct output *output, const char *what)
{
    output->full = errno == ENOSPC || errno == EDQUOT;
    output_file_error(what, output->shown, strerror(errno));
    return false;
}

/* The temp file stands in the same directory, so that the rename cannot fail for another disk. Its
 * name begins with the file's, where there is room for that. It has the permissions of the file
 * that it replaces, so that what was private stays so. */
static bool open_temp(struct output *output)
{
    uint32_t suffix;
    char *temp;
    size_t name_len = strlen(tree_name(output->file));
    size_t len = strlen(output->file) - (name_len > NAME_MAX / 2 ? name_len : 0);
    if (getrandom(&suffix, sizeof suffix, 0) < 0 ||
        asprintf(&temp, "%.*s.larder-%08" PRIx32, (int)len, output->file, suffix) < 0)
        return output_fail(output, "could not write");
    struct stat old;
    bool replaces =
        fstatat(output->dir, output->file, &old, AT_SYMLINK_NOFOLLOW) == 0 && S_ISREG(old.st_mode);
    mode_t mode = replaces ? old.st_mode & 0777 : 0666;
    output->fd = openat(output->dir, temp, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
    if (output->fd < 0) {
        free(temp);
        return output_fail(output, "could not create a temporary file for");
    }
    output->temp = temp;
    /* Where owner and group cannot be kept, the umask has its say. */
    if (replaces && fchown(output->fd, old.st_uid, old.st_gid) == 0)
        (void)fchmod(output->fd, mode);
    return true;
}

/* A link is followed first, since the rename would otherwise replace the link instead of its
 * file. */
static bool output_open(struct output *output, const struct download *download)
{
    struct stat info;
    const char *file = download->file;
    *output = (struct output){.fd = -1, .dir = AT_FDCWD, .shown = file};
    if (download->name) {
        output->dir = download->dir;
        output->file = strdup(download->name);
        return output->file ? open_temp(output) : output_fail(output, "could not write");
    }
    if (strcmp(file, "-") == 0) {
        output->fd = STDOUT_FILENO;
        output->shown = "standard output";
        return true;
    }
    output->file = realpath(file, NULL);
    if (!output->file)
        output->file = strdup(file);
    if (!output->file)
        return false;
    if (stat(output->file, &info) != 0 || S_ISREG(info.st_mode))
        return open_temp(output);
    output->fd = open(output->file, O_WRONLY | O_CLOEXEC);
    return output->fd >= 0 || output_fail(output, "could not open");
}

/* Removes what was not finished. */
static void output_close(struct output *output)
{
    if (output->temp)
        (void)unlinkat(output->dir, output->temp, 0);
    if (output->fd > STDERR_FILENO)
        (void)close(output->fd);
    free(output->temp);
    free(output->file);
}

/* A pipe takes less than all at times. */
static bool output_write(struct output *output, const char *data, size_t len)
{
    while (len) {
        ssize_t n = write(output->fd, data, len);
        if (n < 0 && errno == EINTR && !interrupt_seen())
            continue;
        if (n < 0)
            return interrupt_seen() ? false : output_fail(output, "could not write to");
        data += n;
        len -= (size_t)n;
        output->written += (uint64_t)n;
        if (len && interrupt_seen()) /* A signal has cut the write short. */
            return false;
    }
    return true;
}

/* Writes to a terminal. A call with `data` NULL marks the end of the text. */
static bool output_show(struct output *output, const char *data, size_t len)
{
    struct buf shown = BUF_INIT;
    uint64_t before = output->written;
    if (data)
        control_filter_add(&output->filter, data, len, &shown);
    else
        control_filter_end(&output->filter, &shown);
    bool good = buf_ok(&shown) ? output_write(output, shown.data, shown.len)
                               : output_fail(output, "could not write to");
    output->written = before + len; /* Bytes that the filter holds cannot be taken back either. */
    buf_free(&shown);
    return good;
}

/* True where what was written can be forgotten, to begin again. */
static bool output_can_rewind(const struct output *output)
{
    return output->temp || output->written == 0;
}

/* The offset goes back as well: a hole of zeros at the beginning would be no value. */
static bool output_rewind(struct output *output)
{
    if (output->written == 0)
        return true;
    if (!output->temp)
        return false;
    if (ftruncate(output->fd, 0) != 0 || lseek(output->fd, 0, SEEK_SET) < 0)
        return output_fail(output, "could not truncate");
    output->written = 0;
    return true;
}

/* Puts the file in its place. No fsync: this is a client's copy, as that of cp or curl is. close()
 * may tell of a write that failed only now (NFS, quotas), so it comes before the rename. */
static bool output_finish(struct output *output)
{
    if (!output->temp)
        return true;
    int failed = close(output->fd);
    output->fd = -1;
    if (failed || renameat(output->dir, output->temp, output->dir, output->file) != 0)
        return output_fail(output, "could not save");
    free(output->temp);
    output->temp = NULL;
    return true;
}

/* --- where it comes from --- */

/* No bound on the whole: a value may be large and the line slow. One on standing still instead, and
 * on tries that bring nothing. */
enum { TRIES = 8, PAUSE_MS = 200, CONNECT_MS = 3000, STALL_MS = 20 * 1000, ETAG_SIZE = 100 };

/* A volume server reads all of an object that has no block checksums before it responds. Each
 * timeout therefore doubles the next one, up to this many times. */
enum { STALL_DOUBLINGS = 4 };

enum get_outcome {
    GET_DONE,
    GET_AGAIN, /* another copy may do */
    GET_FAILED /* said already */
};

struct get {
    const struct download *download;
    struct key key;
    struct client *client;
    struct http_fetcher *fetcher;
    struct output output;
    struct buf location;            /* of the copy at hand */
    char expected_md5[MD5_HEX + 1]; /* what the master says; "": it does not know */
    struct buf avoid;               /* places that failed, encoded, with commas between */
    struct md5 *md5;                /* of what is in the output */
    uint64_t received;              /* bytes there; the next answer goes on behind them */
    uint64_t skip;                  /* of the answer that comes in, as they are there already */
    unsigned timeouts;              /* at most STALL_DOUBLINGS */
    bool begun;                     /* a byte of that answer came */
    bool joined;                    /* what is there is of several answers */
    char etag[ETAG_SIZE];           /* the entity tag of what is there; "": none */
    bool output_failed;             /* said; no other copy would do better */
    bool lost;                      /* all replicas are bad, so waiting for a volume cannot help */
    char why[600];                  /* the last copy did not do */
};

/* What is there is no part of the value, or not of this one any more. False: it cannot be taken
 * back. */
static bool discard(struct get *get)
{
    get->received = 0;
    get->joined = false;
    md5_free(get->md5);
    get->md5 = md5_new();
    return get->md5 && output_rewind(&get->output);
}

/* Returns true if the master knows that every replica is missing or corrupt. */
static bool is_lost(struct get *get)
{
    struct info info;
    enum status st;
    info_init(&info);
    const struct record *record = &info.record;
    bool lost = info_peek(get->client, &get->key, &info, &st) && record->place_count > 0;
    for (size_t i = 0; lost && i < record->place_count; i++)
        lost = record_bad_bits(record) & record_place_bit(record, record->places[i]);
    info_free(&info);
    return lost;
}

/* A 302 without a Location is no answer of a master, and explained as such. */
static enum get_outcome get_locate(struct get *get)
{
    /* Either query gets a redirect even from a master that runs with --relay. */
    const char *query = get->avoid.len ? buf_text(&get->avoid) : "?redirect";
    enum status st;
    unsigned tries = 0;
    do
        st = buf_ok(&get->avoid) ? client_key_request(get->client, "GET", &get->key, query)
                                 : ST_NO_MEMORY;
    while (get->download->name && !get->why[0] && (st || !get->download->hurried) &&
           client_again(get->client, st, &tries));
    int http = st ? 0 : client_status(get->client);
    const char *location = http == 302 ? client_header(get->client, "Location") : NULL;
    if (!location) {
        /* No copy is left to ask for; the reason why the last one did not do tells more. */
        if (http == 503 && get->why[0]) {
            buf_clear(&get->avoid);
            get->lost = get->received && is_lost(get);
            if (get->lost)
                (void)snprintf(get->why, sizeof get->why,
                               "no intact replica is available: all are missing or corrupt");
            return GET_AGAIN;
        }
        client_explain(get->client, st, "get", &get->key);
        return GET_FAILED;
    }
    char before[MD5_HEX + 1];
    memcpy(before, get->expected_md5, sizeof before);
    const char *md5 = client_header(get->client, "Content-Md5");
    if (!md5 || md5_parse(md5, get->expected_md5))
        get->expected_md5[0] = 0;
    if (get->received && strcmp(before, get->expected_md5) != 0 && !discard(get))
        return GET_AGAIN;
    buf_clear(&get->location);
    buf_adds(&get->location, location);
    return GET_DONE;
}

/* Leaves the place of the copy at hand out from now on: in its URL, what stands between the scheme
 * and "/aa/bb/". */
static void avoid_replica(struct get *get)
{
    unsigned char digest[MD5_SIZE];
    char middle[16];
    const char *start = buf_text(&get->location);
    size_t scheme = url_scheme_in(start);
    start += scheme;
    if (!scheme || md5_pair(get->key.bytes, get->key.len, NULL, 0, digest))
        return;
    (void)snprintf(middle, sizeof middle, "/%02x/%02x/", digest[0], digest[1]);
    const char *end = strstr(start, middle);
    if (!end)
        return;
    buf_adds(&get->avoid, get->avoid.len ? "," : "?avoid=");
    key_encode(&get->avoid, start, (size_t)(end - start));
}

/* In any encoding that ASCII is a part of, with colours and the like. */
static bool is_text(const char *data, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        unsigned char c = (unsigned char)data[i];
        if (c < '\a' || (c > '\r' && c < ' ' && c != '\033'))
            return false;
    }
    return true;
}

/* Runs while the answer comes in; false breaks it off. */
static bool on_data(void *arg, const char *data, size_t len)
{
    struct get *get = arg;
    if (interrupt_seen())
        return false;
    int http = http_fetch_status(get->fetcher);
    if (http != 200 && http != 206)
        return true; /* the text of an error; not the value */
    if (get->download->text_only && !is_text(data, len)) {
        output_error("the object is not text and would garble the terminal. Add a FILE after the "
                     "key, or '-' to print it anyway");
        get->output_failed = true;
        return false;
    }
    /* All of it, though a part was asked for: another value, or a server that knows no parts. Where
     * the output cannot begin again it must turn out to be the same. */
    if (!get->begun && http == 200 && get->received) {
        if ((output_can_rewind(&get->output) || !get->expected_md5[0]) && !discard(get))
            return false;
        get->skip = get->received;
    }
    get->begun = true;
    size_t skipped = get->skip < len ? (size_t)get->skip : len;
    get->skip -= skipped;
    md5_update(get->md5, data + skipped, len - skipped);
    get->output_failed = get->download->text_only
                             ? !output_show(&get->output, data + skipped, len - skipped)
                             : !output_write(&get->output, data + skipped, len - skipped);
    get->received += len - skipped;
    progress_reach(get->download->share, get->received);
    return !get->output_failed;
}

/* The answer that broke off has told the tag. */
static void save_etag(struct get *get)
{
    const char *etag = http_fetch_header(get->fetcher, "ETag");
    if (get->begun && etag && strlen(etag) < sizeof get->etag)
        memcpy(get->etag, etag, strlen(etag) + 1);
}

/* For a volume that only the master reaches, as in a network of containers. Where this fails too,
 * what the volume's failure was is told. */
static enum get_outcome get_relayed(struct get *get, struct http_call_spec spec)
{
    struct buf url = BUF_INIT;
    buf_adds(&url, client_answerer(get->client));
    key_encode(&url, get->key.bytes, get->key.len);
    buf_adds(&url, "?relay");
    spec.url = buf_text(&url);
    spec.foreign = false;
    enum status st = buf_ok(&url) ? http_fetch(get->fetcher, &spec) : ST_NO_MEMORY;
    buf_free(&url);
    if (get->output_failed || interrupt_seen())
        return GET_FAILED;
    save_etag(get);
    int http = st ? 0 : http_fetch_status(get->fetcher);
    return http == 200 || http == 206 ? GET_DONE : GET_AGAIN;
}

/* Goes on behind what is there. */
static enum get_outcome get_fetch(struct get *get)
{
    char range[64];
    char etag[ETAG_SIZE + 16];
    const char *headers[] = {"Larder-Internal: 1", get->received ? range : NULL,
                             get->etag[0] ? etag : NULL, NULL};
    (void)snprintf(range, sizeof range, "Range: bytes=%" PRIu64 "-", get->received);
    (void)snprintf(etag, sizeof etag, "If-Range: %s", get->etag);
    const struct http_call_spec spec = {.method = "GET",
                                        .url = buf_text(&get->location),
                                        .fields = headers,
                                        .foreign = true, /* a fallback; or the URL has a ticket */
                                        .write = on_data,
                                        .arg = get,
                                        .connect_timeout_ms = CONNECT_MS,
                                        .stall_ms = (unsigned)STALL_MS << get->timeouts};
    if (!buf_ok(&get->location) || (!get->received && !discard(get)))
        return GET_FAILED;
    get->joined = get->received > 0;
    get->skip = 0;
    get->begun = false;
    enum status st = http_fetch(get->fetcher, &spec);
    if (st == ST_PEER_TIMEOUT && get->timeouts < STALL_DOUBLINGS)
        get->timeouts++;
    if (get->output_failed || interrupt_seen())
        return GET_FAILED;
    int http = st ? 0 : http_fetch_status(get->fetcher);
    /* 416: nothing is missing but the end of the answer. */
    if (!st &&
        (http == 200 || http == 206 || (http == 416 && get->received && get->expected_md5[0])))
        return GET_DONE;
    save_etag(get);
    bool from_proxy = !st && proxy_sent_error(get->fetcher);
    if (st)
        (void)snprintf(get->why, sizeof get->why, "%.200s: %.160s%s", buf_text(&get->location),
                       http_fetch_why(get->fetcher), proxy_advice(http_fetch_why(get->fetcher)));
    else if (http == 404 && !from_proxy)
        (void)snprintf(get->why, sizeof get->why,
                       "no intact replica is available. The last one tried, %.200s, is missing "
                       "or corrupt",
                       buf_text(&get->location));
    else
        (void)snprintf(get->why, sizeof get->why, "%.200s%s responded with %d (%s)",
                       buf_text(&get->location), from_proxy ? " or the proxy" : "", http,
                       status_reason(http));
    return st == ST_UNAVAILABLE || from_proxy ? get_relayed(get, spec) : GET_AGAIN;
}

/* A damaged copy is told to the operator only when no other does; the volume finds out itself when
 * it serves or scrubs it. */
static enum get_outcome get_check(struct get *get)
{
    unsigned char digest[MD5_SIZE];
    char hex[MD5_HEX + 1];
    if (md5_finish(get->md5, digest)) {
        output_error("could not compute the MD5 of the download");
        return GET_FAILED;
    }
    md5_hex(digest, hex);
    if (!get->expected_md5[0] || strcmp(hex, get->expected_md5) == 0)
        return GET_DONE;
    (void)snprintf(
        get->why, sizeof get->why,
        "%.150s is corrupt (its MD5 is %s, but should be %s); run 'larder verify --deep'",
        buf_text(&get->location), hex, get->expected_md5);
    get->received = 0;
    return GET_AGAIN;
}

/* The place of a copy that did not do is left out of the next question; but where pieces of several
 * did not fit, nobody knows whose was the bad one. */
static enum get_outcome get_once(struct get *get)
{
    enum get_outcome outcome = get_locate(get);
    if (outcome != GET_DONE)
        return outcome;
    outcome = get_fetch(get);
    bool complete = outcome == GET_DONE;
    if (complete)
        outcome = get_check(get);
    if (outcome == GET_AGAIN && !(complete && get->joined))
        avoid_replica(get);
    return outcome;
}

/* The tries are bounded: a store where every copy is bad must not keep a script waiting. */
static bool get_all(struct get *get)
{
    enum get_outcome outcome = GET_AGAIN;
    for (int i = 0; i < TRIES && outcome == GET_AGAIN && !get->lost && !interrupt_seen(); i++) {
        uint64_t before = get->received;
        if (i)
            interrupt_sleep(get->received ? (unsigned)PAUSE_MS << i
                                          : PAUSE_MS); /* a volume may start again */
        outcome = get_once(get);
        if (get->received > before)
            i = 0;
        if (outcome == GET_AGAIN && !get->received && !output_can_rewind(&get->output))
            break;
    }
    if (get->download->text_only && !output_show(&get->output, NULL, 0))
        outcome = GET_FAILED;
    if (interrupt_seen() && get->download->name)
        return false;
    struct buf key = BUF_INIT;
    key_encode(&key, get->key.bytes, get->key.len);
    if (interrupt_seen())
        output_error("interrupted; %s was not downloaded", buf_text(&key));
    else if (outcome == GET_DONE)
        outcome = output_finish(&get->output) ? GET_DONE : GET_FAILED;
    else if (outcome == GET_AGAIN && !output_can_rewind(&get->output))
        output_error(
            "could not get %s: %s. The output is incomplete or corrupt; discard it and try again",
            buf_text(&key), get->why);
    else if (outcome == GET_AGAIN)
        output_error("could not get %s: %s; 'larder stat %s' shows its replicas", buf_text(&key),
                     get->why, buf_text(&key));
    buf_free(&key);
    return outcome == GET_DONE && !interrupt_seen();
}

enum download_result download_run(const struct download *download)
{
    struct get get = {.download = download,
                      .key = *download->key,
                      .client = download->client,
                      .fetcher = download->fetcher};
    bool good = output_open(&get.output, download) && get_all(&get);
    output_close(&get.output);
    md5_free(get.md5);
    buf_free(&get.location);
    buf_free(&get.avoid);
    return good ? DOWNLOAD_DONE : get.output.full ? DOWNLOAD_NO_ROOM : DOWNLOAD_FAILED;
}
