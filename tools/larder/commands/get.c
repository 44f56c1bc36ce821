/*
 * larder get: the value of a key becomes a file, or goes to standard output.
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
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/md5.h"
#include "common/base/options.h"
#include "common/format/key.h"
#include "common/format/scheme.h"
#include "common/http/http_client.h"
#include "common/http/http_fetch.h"
#include "tools/larder/api/client.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/say.h"

/* --- where it is written to; what fails is said --- */

struct output {
    int fd;
    char *file; /* the name in the end, links followed */
    char *temp; /* the name until then; NULL: written directly */
    uint64_t written;
};

/* Always false, so that a caller can return it. errno must still be that of the failure. */
static bool complain(const struct output *output, const char *doing)
{
    say_error("could not %s %s: %s", doing, output->file, strerror(errno));
    return false;
}

/* The temp file stands in the same directory, so that the rename cannot fail for another disk.
 * mkostemp() makes it for the owner alone; the file in the end is to have the mode that any program
 * would have given it. Asking for the umask sets it, too: this is done before there are threads. */
static bool open_temp(struct output *output)
{
    mode_t mask = umask(0);
    (void)umask(mask);
    if (asprintf(&output->temp, "%s.larder-XXXXXX", output->file) < 0) {
        output->temp = NULL;
        return complain(output, "write");
    }
    output->fd = mkostemp(output->temp, O_CLOEXEC);
    if (output->fd < 0) {
        free(output->temp);
        output->temp = NULL;
        return complain(output, "write a file beside");
    }
    return fchmod(output->fd, 0666 & ~mask) == 0 || complain(output, "set the mode of");
}

/* A link is followed first, since the rename would otherwise replace the link instead of its
 * file. */
static bool output_open(struct output *output, const char *file)
{
    struct stat is;
    if (strcmp(file, "-") == 0) {
        output->fd = STDOUT_FILENO;
        output->file = strdup("standard output");
        return output->file != NULL;
    }
    output->file = realpath(file, NULL);
    if (!output->file)
        output->file = strdup(file);
    if (!output->file)
        return false;
    if (stat(output->file, &is) != 0 || S_ISREG(is.st_mode))
        return open_temp(output);
    output->fd = open(output->file, O_WRONLY | O_CLOEXEC);
    return output->fd >= 0 || complain(output, "open");
}

/* Removes what was not finished. */
static void output_close(struct output *output)
{
    if (output->temp)
        (void)unlink(output->temp);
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
            return interrupt_seen() ? false : complain(output, "write to");
        data += n;
        len -= (size_t)n;
        output->written += (uint64_t)n;
    }
    return true;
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
        return complain(output, "write again to");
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
    if (failed || rename(output->temp, output->file) != 0)
        return complain(output, "put in place");
    free(output->temp);
    output->temp = NULL;
    return true;
}

/* --- where it comes from --- */

/* No bound on the whole: a value may be large and the line slow. One on standing still instead, and
 * on tries that bring nothing. */
enum { TRIES = 8, PAUSE_MS = 200, CONNECT_MS = 3000, STALL_MS = 20 * 1000, TAG = 100 };

enum get_outcome {
    GET_DONE,
    GET_AGAIN, /* another copy may do */
    GET_FAILED /* said already */
};

struct get {
    char *master; /* an option, as the next */
    bool raw;
    struct key key;
    struct client *client;
    struct http_fetcher *fetcher;
    struct output output;
    struct buf location;      /* of the copy at hand */
    char wanted[MD5_HEX + 1]; /* what the master says; "": it does not know */
    struct buf avoid;         /* places that failed, encoded, with commas between */
    struct md5 *md5;          /* of what is in the output */
    uint64_t have;            /* bytes there; the next answer goes on behind them */
    uint64_t skip;            /* of the answer that comes in, as they are there already */
    bool begun;               /* a byte of that answer came */
    bool joined;              /* what is there is of several answers */
    char tag[TAG];            /* the entity tag of what is there; "": none */
    bool output_failed;       /* said; no other copy would do better */
    char why[300];            /* the last copy did not do */
};

static enum get_outcome get_locate(struct get *get);
static enum get_outcome get_fetch(struct get *get);
static enum get_outcome get_check(struct get *get);

/* What is there is no part of the value, or not of this one any more. False: it cannot be taken
 * back. */
static bool forget(struct get *get)
{
    get->have = 0;
    get->joined = false;
    md5_free(get->md5);
    get->md5 = md5_new();
    return get->md5 && output_rewind(&get->output);
}

/* A 302 without a Location is no answer of a master, and explained as such. */
static enum get_outcome get_locate(struct get *get)
{
    struct buf query = BUF_INIT;
    if (get->avoid.len)
        buf_addf(&query, "?avoid=%s", buf_text(&get->avoid));
    else
        buf_adds(&query, "?redirect"); /* also from a master with --relay */
    enum status st = buf_ok(&query)
                         ? client_key_request(get->client, "GET", &get->key, buf_text(&query))
                         : ST_NO_MEMORY;
    buf_free(&query);
    int http = st ? 0 : client_status(get->client);
    const char *location = http == 302 ? client_field(get->client, "Location") : NULL;
    if (!location) {
        /* No copy is left to ask for; the reason why the last one did not do tells more. */
        if (http == 503 && get->why[0]) {
            buf_clear(&get->avoid);
            return GET_AGAIN;
        }
        client_explain(get->client, st, "get", &get->key);
        return GET_FAILED;
    }
    char before[MD5_HEX + 1];
    memcpy(before, get->wanted, sizeof before);
    const char *md5 = client_field(get->client, "Content-Md5");
    if (!md5 || md5_parse(md5, get->wanted))
        get->wanted[0] = 0;
    if (get->have && strcmp(before, get->wanted) != 0 && !forget(get))
        return GET_AGAIN;
    buf_clear(&get->location);
    buf_adds(&get->location, location);
    return GET_DONE;
}

/* Leaves the place of the copy at hand out from now on: in its URL, what stands between the scheme
 * and "/aa/bb/". */
static void avoid_place(struct get *get)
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
    if (get->avoid.len)
        buf_addc(&get->avoid, ',');
    key_encode(&get->avoid, start, (size_t)(end - start));
}

/* Runs while the answer comes in; false breaks it off. */
static bool take_piece(void *arg, const char *data, size_t len)
{
    struct get *get = arg;
    if (interrupt_seen())
        return false;
    int http = http_fetch_status(get->fetcher);
    if (http != 200 && http != 206)
        return true; /* the text of an error; not the value */
    /* All of it, though a part was asked for: another value, or a server that knows no parts. Where
     * the output cannot begin again it must turn out to be the same. */
    if (!get->begun && http == 200 && get->have) {
        if (output_can_rewind(&get->output) || !get->wanted[0]) {
            if (!forget(get))
                return false;
        }
        get->skip = get->have;
    }
    get->begun = true;
    size_t skipped = get->skip < len ? (size_t)get->skip : len;
    get->skip -= skipped;
    md5_update(get->md5, data + skipped, len - skipped);
    get->output_failed = !output_write(&get->output, data + skipped, len - skipped);
    get->have += len - skipped;
    return !get->output_failed;
}

/* The answer that broke off has told the tag. */
static void keep_tag(struct get *get)
{
    const char *tag = http_fetch_field(get->fetcher, "ETag");
    if (get->begun && tag && strlen(tag) < sizeof get->tag)
        memcpy(get->tag, tag, strlen(tag) + 1);
}

/* Goes on behind what is there. */
static enum get_outcome get_fetch(struct get *get)
{
    char range[64];
    char tag[TAG + 16];
    const char *fields[] = {"Larder-Internal: 1", get->have ? range : NULL,
                            get->tag[0] ? tag : NULL, NULL};
    (void)snprintf(range, sizeof range, "Range: bytes=%" PRIu64 "-", get->have);
    (void)snprintf(tag, sizeof tag, "If-Range: %s", get->tag);
    const struct http_call_spec spec = {.method = "GET",
                                        .url = buf_text(&get->location),
                                        .fields = fields,
                                        .foreign = true, /* a fallback; or the URL has a ticket */
                                        .write = take_piece,
                                        .arg = get,
                                        .connect_timeout_ms = CONNECT_MS,
                                        .stall_ms = STALL_MS};
    if (!buf_ok(&get->location) || (!get->have && !forget(get)))
        return GET_FAILED;
    get->joined = get->have > 0;
    get->skip = 0;
    get->begun = false;
    enum status st = http_fetch(get->fetcher, &spec);
    if (get->output_failed || interrupt_seen())
        return GET_FAILED;
    int http = st ? 0 : http_fetch_status(get->fetcher);
    /* 416: nothing is missing but the end of the answer. */
    if (!st && (http == 200 || http == 206 || (http == 416 && get->have && get->wanted[0])))
        return GET_DONE;
    keep_tag(get);
    if (st)
        (void)snprintf(get->why, sizeof get->why, "%.200s: %.90s", buf_text(&get->location),
                       http_fetch_why(get->fetcher));
    else
        (void)snprintf(get->why, sizeof get->why, "%.200s answered %d (%s)",
                       buf_text(&get->location), http, status_reason(http));
    return GET_AGAIN;
}

/* A damaged copy is told to the operator only when no other does; the volume finds out itself when
 * it serves or scrubs it. */
static enum get_outcome get_check(struct get *get)
{
    unsigned char digest[MD5_SIZE];
    char hex[MD5_HEX + 1];
    if (md5_finish(get->md5, digest)) {
        say_error("could not compute the MD5 of what was read");
        return GET_FAILED;
    }
    md5_hex(digest, hex);
    if (!get->wanted[0] || strcmp(hex, get->wanted) == 0)
        return GET_DONE;
    (void)snprintf(
        get->why, sizeof get->why,
        "%.150s is damaged (its MD5 is %s, and should be %s); run 'larder verify --deep'",
        buf_text(&get->location), hex, get->wanted);
    get->have = 0;
    return GET_AGAIN;
}

/* The place of a copy that did not do is left out of the next question; but where pieces of several
 * did not fit, nobody knows whose was the bad one. */
static enum get_outcome get_once(struct get *get)
{
    enum get_outcome outcome = get_locate(get);
    if (outcome == GET_DONE) {
        bool whole = false;
        outcome = get_fetch(get);
        if (outcome == GET_DONE) {
            outcome = get_check(get);
            whole = true;
        }
        if (outcome == GET_AGAIN && !(whole && get->joined))
            avoid_place(get);
    }
    return outcome;
}

/* The tries are bounded: a store where every copy is bad must not keep a script waiting. */
static bool get_all(struct get *get)
{
    enum get_outcome outcome = GET_AGAIN;
    for (int i = 0; i < TRIES && outcome == GET_AGAIN && !interrupt_seen(); i++) {
        uint64_t before = get->have;
        if (i)
            interrupt_sleep(get->have ? (unsigned)PAUSE_MS << i
                                      : PAUSE_MS); /* a volume may start again */
        outcome = get_once(get);
        if (get->have > before)
            i = 0;
        if (outcome == GET_AGAIN && !get->have && !output_can_rewind(&get->output))
            break;
    }
    struct buf key = BUF_INIT;
    key_encode(&key, get->key.bytes, get->key.len);
    if (interrupt_seen())
        say_error("interrupted; %s was not got", buf_text(&key));
    else if (outcome == GET_DONE)
        outcome = output_finish(&get->output) ? GET_DONE : GET_FAILED;
    else if (outcome == GET_AGAIN && !output_can_rewind(&get->output))
        say_error(
            "could not get %s: %s. What went to standard output is not the value; begin again",
            buf_text(&key), get->why);
    else if (outcome == GET_AGAIN)
        say_error("could not get %s: %s; 'larder stat %s' shows its copies", buf_text(&key),
                  get->why, buf_text(&key));
    buf_free(&key);
    return outcome == GET_DONE && !interrupt_seen();
}

/* FILE is standard output where it is left off. */
static int get_value(void *arg, char *const *texts, int count)
{
    struct get *get = arg;
    int result = EXIT_TROUBLE;
    if (!arguments_key(texts[0], get->raw, &get->key))
        return EXIT_TROUBLE;
    interrupt_watch(); /* so that no half file is left */
    get->client = client_new(get->master);
    get->fetcher = http_fetcher_new();
    if (get->client && get->fetcher)
        result = output_open(&get->output, count == 2 ? texts[1] : "-") && get_all(get)
                     ? EXIT_WELL
                     : EXIT_FAILED;
    output_close(&get->output);
    md5_free(get->md5);
    buf_free(&get->location);
    buf_free(&get->avoid);
    http_fetcher_free(get->fetcher);
    client_free(get->client);
    return result;
}

static const char summary[] =
    "Reads the value of KEY into FILE, or to standard output, and checks its MD5. FILE is "
    "there\n"
    "whole afterwards, or as it was. Copies that fail or are damaged are passed over.\n"
    "Exit status: 0 read, 1 not read, 2 wrong usage.";

int get_run(int argc, char **argv)
{
    struct get get = {.output.fd = -1};
    const struct option_spec options[] = {
        {"master", 'm', OPTION_TEXT, &get.master, 0, 0, NULL, "URL", "the master"},
        {"raw", 0, OPTION_FLAG, &get.raw, 0, 0, NULL, NULL, "KEY is not percent-encoded"},
    };
    const struct option_program program = {"larder get", "KEY [FILE|-]", summary, options,
                                           sizeof options / sizeof options[0]};
    return arguments_run(&program, argc, argv, 1, 2, get_value, &get);
}
