/*
 * A volume server within the test's process, and a client for it. The server has a temporary
 * directory, and uses the disk of volume_faults.h.
 */
#pragma once

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/http/client/http_client.h"
#include "common/http/client/http_fetch.h"
#include "tests/flow/volume/volume_faults.h"
#include "tests/unit/suite.h"
#include "volume/config.h"
#include "volume/server.h"

/*
 * Replaces the C library's function, so that the syncs of metadata, such as IDs and newly found
 * disks, take no time. On a busy disk each would take a tenth of a second, and the tests start
 * hundreds of servers. The syncs of objects go through the disk of volume_faults.h, which counts
 * them.
 */
int fsync(int fd)
{
    return fcntl(fd, F_GETFD) < 0 ? -1 : 0;
}

int syncfs(int fd)
{
    return fcntl(fd, F_GETFD) < 0 ? -1 : 0;
}

/* --- The volume --- */

static char volume_dir[64];
static struct config volume_config;
static struct server *volume;
static struct http_fetcher *fetcher;

static inline int remove_one(const char *path, const struct stat *, int, struct FTW *)
{
    return remove(path);
}

static inline void volume_make_dir(void)
{
    (void)snprintf(volume_dir, sizeof volume_dir, "/tmp/larder-volume-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(volume_dir));
}

static inline void volume_remove_dir(void)
{
    (void)nftw(volume_dir, remove_one, 16, FTW_DEPTH | FTW_PHYS);
}

/* Starts a volume server on volume_dir. `master` is its option --master=…, or NULL. */
static inline void volume_start_with(const struct disk *disk, char *master)
{
    char *argv[] = {"larder-volume",     "--port=0",    "--dir",          volume_dir, "--threads=1",
                    "--pool-threads=16", "--reserve=0", "--scrub-days=0", master,     NULL};
    (void)signal(SIGPIPE, SIG_IGN);
    log_set_level((enum log_level)(LOG_ERROR + 1)); /* These tests cause faults on purpose. */
    ck_assert_int_eq(config_parse(&volume_config, master ? 9 : 8, argv), OPTIONS_OK);
    ck_assert_int_eq(server_start(&volume, &volume_config, disk), ST_OK);
    fetcher = http_fetcher_new();
    ck_assert_ptr_nonnull(fetcher);
}

static inline void volume_start(const struct disk *disk)
{
    volume_start_with(disk, NULL);
}

static inline void volume_stop(void)
{
    http_fetcher_free(fetcher);
    /* The server waits two seconds for a disk check, but the real disk may stall for longer. */
    uint64_t began = loop_now_ms();
    bool stopped = server_stop(volume, 10000);
    ck_assert_msg(stopped || loop_now_ms() - began < 10000, "requests are still under way");
    while (!stopped && loop_now_ms() - began < 30000)
        stopped = server_stop(volume, 0);
    ck_assert(stopped);
    server_free(volume);
    config_free(&volume_config);
}

/* --- The client --- */

/* Fills `data` with a pattern that shifts every `step` bytes. A sanitizer that checked each byte
 * here would take a third of a test's time. */
__attribute__((no_sanitize("address", "thread", "undefined"))) static inline void
fill_pattern(char *data, size_t len, size_t step)
{
    enum { PERIOD = 256 }; /* Within a step, the pattern repeats, and copying it is faster. */
    for (size_t i = 0; i < len;) {
        if (i % step >= PERIOD && i % step + PERIOD <= step && i + PERIOD <= len) {
            memcpy(data + i, data + i - PERIOD, PERIOD);
            i += PERIOD;
        } else {
            data[i] = (char)(i * 7 + i / step);
            i++;
        }
    }
}

static bool in_chunks; /* Bodies are sent in chunks, without a length. */

struct sending {
    const char *data;
    size_t len;
};

static inline size_t send_more(void *arg, char *to, size_t max)
{
    struct sending *sending = arg;
    size_t len = sending->len < max ? sending->len : max;
    memcpy(to, sending->data, len);
    sending->data += len;
    sending->len -= len;
    return len;
}

/* Sends a request, and returns the status. `body` and the further header `field` may be NULL. */
static inline int ask(const char *method, const char *path, const char *body, size_t len,
                      const char *field)
{
    char url[512];
    struct sending sending = {body, len};
    const char *fields[] = {field, NULL};
    (void)snprintf(url, sizeof url, "http://127.0.0.1:%u%s", server_port(volume), path);
    struct http_call_spec spec = {.method = method,
                                  .url = url,
                                  .headers = fields,
                                  .has_body = body != NULL,
                                  .body_length = in_chunks ? -1 : (int64_t)len,
                                  .read = send_more,
                                  .arg = &sending,
                                  .timeout_ms = 20000};
    enum status st = http_fetch(fetcher, &spec);
    ck_assert_msg(st == ST_OK, "%s %s: %s", method, path, status_text(st));
    return http_fetch_status(fetcher);
}

static inline int ask_plain(const char *method, const char *path)
{
    return ask(method, path, NULL, 0, NULL);
}

/* Returns whether the response's body is exactly this. */
static inline bool body_is(const char *value, size_t len)
{
    size_t got;
    const char *body = http_fetch_body(fetcher, &got);
    return got == len && memcmp(body, value, len) == 0;
}

/* Returns whether a GET returns exactly these bytes. */
static inline bool value_is(const char *path, const char *value, size_t len)
{
    return ask_plain("GET", path) == 200 && body_is(value, len);
}

/* Returns whether the response's body contains this text. */
static inline bool body_has(const char *text)
{
    size_t len;
    const char *body = http_fetch_body(fetcher, &len);
    return memmem(body, len, text, strlen(text)) != NULL;
}

/* Returns whether the health report has this state for sv00. */
static inline bool state_is(const char *state)
{
    char text[64];
    ck_assert_int_eq(ask_plain("GET", "/admin/health"), 200);
    (void)snprintf(text, sizeof text, "\"sv00\":{\"state\":\"%s\"", state);
    return body_has(text);
}

/* Counts the files below volume_dir/path, except those whose names begin with a dot. */
static inline unsigned files_in(const char *path)
{
    char full[256];
    unsigned count = 0;
    (void)snprintf(full, sizeof full, "%s/%s", volume_dir, path);
    DIR *dir = opendir(full);
    const struct dirent *entry;
    while (dir && (entry = readdir(dir)))
        count += entry->d_name[0] != '.';
    if (dir)
        (void)closedir(dir);
    return count;
}

enum { PATIENCE_MS = 20000 };

/* Waits until a thread of the server or of the test has set the flag. */
static inline void wait_until_set(atomic_bool *flag)
{
    uint64_t give_up = loop_now_ms() + PATIENCE_MS;
    while (!atomic_load(flag)) {
        ck_assert_msg(loop_now_ms() < give_up, "it never happened");
        (void)usleep(1000);
    }
}

/* --- Two leaders, one after the other --- */

#define OLD_EPOCH "0000000000000000000000000000000a 5"
#define NEW_EPOCH "0000000000000000000000000000000b 6"
#define AS(epoch) "Larder-Turn: " epoch

/* Claims sv00 for an epoch, as the successor of `former`, which may be NULL. A claim succeeds only
 * after the owner has been inactive for a second, so it is repeated. */
static inline void claim_sv00_for(const char *epoch, const char *former)
{
    char url[128], owner[128], turn[64], saw[64];
    (void)snprintf(url, sizeof url, "http://127.0.0.1:%u/admin/owner?disk=sv00",
                   server_port(volume));
    (void)snprintf(owner, sizeof owner, "Larder-Owner: %032d %s v/sv00 m:1", 1, epoch);
    (void)snprintf(turn, sizeof turn, AS("%s"), epoch);
    (void)snprintf(saw, sizeof saw, "Larder-Saw: %s", former ? former : "");

    const char *const headers[] = {owner, turn, former ? saw : NULL, NULL};
    const struct http_call_spec spec = {
        .method = "POST", .url = url, .headers = headers, .timeout_ms = PATIENCE_MS};
    ck_assert_int_eq(http_fetch(fetcher, &spec), ST_OK);
    while (http_fetch_status(fetcher) == 409) {
        (void)usleep(100 * 1000);
        ck_assert_int_eq(http_fetch(fetcher, &spec), ST_OK);
    }
    ck_assert_int_eq(http_fetch_status(fetcher), 200);
}
