/* Makes short, blocking requests to the master. */
#include "tools/larder/server/network/master_client.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/access/secret.h"
#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/format/network/scheme.h"
#include "common/format/network/url.h"
#include "common/http/client/http_fetch.h"
#include "common/http/http_tls.h"
#include "common/protocol/headers.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/old_release.h"
#include "tools/larder/terminal/output.h"

/* A POST may wait for the master to claim a volume's disks, which takes up to three seconds. */
enum { POST_TIMEOUT_MS = 10000, WHY_SIZE = SECRET_WHY + HTTP_TLS_WHY_SIZE };
/* This timeout is short, because it delays the full check of a master that hangs. */
enum { IDLE_TIMEOUT_MS = 200 };

static bool load_ca(const char *path, char *why)
{
    return http_tls_setup(&(struct http_tls_files){.ca = (char *)path}, why);
}

static bool load_certificate(const char *path, char *why)
{
    return http_tls_load_certificate(&(struct http_tls_files){.cert = (char *)path}, why);
}

/* Passes `content` to a function that reads a file. The file exists only in memory, because a
 * machine that has yet to join must not leave the store's secrets on its disks. */
static bool load_from_memory(const struct buf *content, bool (*load)(const char *path, char *why))
{
    char path[32], why[WHY_SIZE];
    int fd = memfd_create("larder", MFD_CLOEXEC);
    (void)snprintf(path, sizeof path, "/proc/self/fd/%d", fd);

    bool ok = fd >= 0 && !fchmod(fd, 0600) &&
              write(fd, content->data, content->len) == (ssize_t)content->len;
    if (ok) {
        ok = load(path, why);
        if (!ok)
            output_error("cannot use the store's cluster secret or certificates: %s", why);
    } else {
        output_error("cannot create a file in memory: %s", strerror(errno));
    }

    if (fd >= 0)
        (void)close(fd);
    return ok;
}

bool master_client_open_without_secret(struct machine *machine, const struct buf *ca)
{
    if (url_scheme_is_tls() != machine->members->tls) /* The announcer may be reading it. */
        url_scheme_set(machine->members->tls);
    if (ca->len && !load_from_memory(ca, load_ca))
        return false;

    if (!machine->fetcher)
        machine->fetcher = http_fetcher_new();
    if (!machine->fetcher)
        output_error("cannot set up an HTTP client");
    return machine->fetcher != NULL;
}

bool master_client_open(struct machine *machine)
{
    const struct token *token = &machine->token;

    /* Load the token's secret unless the process has one. An earlier start of this process may have
     * loaded the secret of another store, so a new client replaces it, unless --secret is set. */
    bool needs_secret =
        !secret_is_set() || (!machine->fetcher && !machine->members->settings[SETTING_SECRET][0]);
    if (token->secret.len && needs_secret && !load_from_memory(&token->secret, secret_setup))
        return false;
    return master_client_open_without_secret(machine, &token->ca);
}

bool master_client_load_certificate(const struct buf *pem)
{
    return load_from_memory(pem, load_certificate);
}

void master_client_close(struct machine *machine)
{
    http_fetcher_free(machine->fetcher);
    machine->fetcher = NULL;
}

static int send_once(struct machine *machine, const char *address, const char *path,
                     struct http_call_spec spec)
{
    SCOPED_BUF url = {};
    url_begin(&url, address, path);
    spec.url = buf_text(&url);

    if (http_fetch(machine->fetcher, &spec) != ST_OK)
        return 0;

    char why[OLD_RELEASE_WHY];
    if (!old_release_responded(machine->fetcher, why))
        return http_fetch_status(machine->fetcher);

    if (!machine->has_met_old_release)
        output_error("cannot use the master at %s: %s", address, why);
    machine->has_met_old_release = true;
    return 0;
}

int master_client_send(struct machine *machine, const char *address, const char *method,
                       const char *path, const char *text, unsigned timeout_ms)
{
    /* This header keeps the supervisor's polling from counting as work for an idle master. */
    static const char *const routine[] = {HEADER_ROUTINE ": 1", NULL};
    const struct http_call_spec spec = {.method = method,
                                        .headers = strcmp(method, "GET") == 0 ? routine : NULL,
                                        .has_body = text != NULL,
                                        .body = text,
                                        .body_length = text ? (int64_t)strlen(text) : 0,
                                        .timeout_ms = timeout_ms};

    char leader[VOLUME_NAME_MAX + 1];
    int status = send_once(machine, address, path, spec);

    /* Follow one redirect, by sending the same path to the host in the Location header. */
    const char *location = status == 307 ? http_fetch_header(machine->fetcher, "Location") : NULL;
    const char *slashes = location ? strstr(location, "://") : NULL;
    if (!slashes)
        return status;

    (void)snprintf(leader, sizeof leader, "%.*s", (int)strcspn(slashes + 3, "/"), slashes + 3);
    return send_once(machine, leader, path, spec);
}

const char *master_client_body(const struct machine *machine, size_t *len)
{
    return http_fetch_body(machine->fetcher, len);
}

struct json *master_client_get_from(struct machine *machine, const char *address, const char *path,
                                    unsigned timeout_ms)
{
    size_t len;
    if (master_client_send(machine, address, "GET", path, NULL, timeout_ms) != 200)
        return NULL;
    const char *body = master_client_body(machine, &len);
    return json_parse(body, len, NULL);
}

struct json *master_client_get(struct machine *machine, const char *path)
{
    return master_client_get_from(machine, machine->master, path, MASTER_GET_MS);
}

bool master_client_is_idle(struct machine *machine)
{
    int status =
        master_client_send(machine, machine->master, "GET", ROUTE_HEALTH, NULL, IDLE_TIMEOUT_MS);
    return status == 200 && http_fetch_header(machine->fetcher, HEADER_IDLE);
}

bool master_client_post(struct machine *machine, const char *path, const char *text)
{
    int status = master_client_send(machine, machine->master, "POST", path, text, POST_TIMEOUT_MS);
    return status / 100 == 2;
}

const char *master_client_why(const struct machine *machine)
{
    static char text[512];
    size_t len;
    if (*http_fetch_why(machine->fetcher))
        return http_fetch_why(machine->fetcher);
    if (old_release_responded(machine->fetcher, text))
        return text;

    const char *body = http_fetch_body(machine->fetcher, &len);
    (void)snprintf(text, sizeof text, "it responded with %d: %.*s",
                   http_fetch_status(machine->fetcher), (int)strcspn(body, "\r\n"), body);
    return text;
}
