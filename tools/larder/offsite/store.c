/*
 * Obtains a token, and connects to its store. Whatever needs an administrator's permissions runs in
 * a child process, so that the token's store never sees another signature than the token's.
 */
#include "tools/larder/offsite/store.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/json.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/client.h"
#include "tools/larder/follow/rclone_trust.h"
#include "tools/larder/offsite/options.h"
#include "tools/larder/server/processes/child.h"
#include "tools/larder/service/service.h"
#include "tools/larder/terminal/access_key.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/proxy.h"
#include "tools/larder/terminal/running_store.h"

/* Any prefix has the lineage. A bucket policy can deny listing "/", as it does during a restore. */
#define LINEAGE_PATH   "/%40larder/?list&limit=1&lineage"
#define REMOTE_SETTING "RCLONE_CONFIG_LARDERSTORE_"

enum { SILENT_WAIT_MS = 10 * 1000, MEMORY_PATH_SIZE = 64 };

/* Returns the value of an environment variable, or NULL if it is unset or empty. */
static const char *variable(const char *name)
{
    const char *value = getenv(name);
    return value && *value ? value : NULL;
}

/* --- The administrator's store --- */

struct client *offsite_admin_client(void)
{
    SCOPED_BUF running = BUF_INIT;
    if (!variable("LARDER_MASTER")) {
        const char *dir = variable("LARDER_STORE");
        if (!dir)
            local_config_discover();
        if (!dir && !local_config_master() && running_store_find(&running))
            dir = buf_text(&running);
        if (dir && !local_config_load_store(dir))
            return NULL;
    }

    const char *masters = arguments_master(NULL);
    if (!arguments_connect(masters, NULL, NULL))
        return NULL;
    return client_new(masters);
}

static bool run_larder(const char *const *words, struct buf *output)
{
    struct child command = {0};
    child_set_program(&command, "larder", "larder");
    for (; *words; words++)
        child_add(&command, "%s", *words);
    return service_run(NULL, &command, NULL, output);
}

void offsite_remove_local_key(const char *name)
{
    SCOPED_BUF ignored = BUF_INIT;
    if (*name)
        (void)run_larder((const char *[]){"key", "remove", "--", name, NULL}, &ignored);
}

/* --- The token --- */

/* Reads the token from standard input. An empty pipe is an error, and does not select the store on
 * this machine, which would be the wrong store if `ssh` has failed. */
static bool read_input(struct buf *text)
{
    if (!poll(&(struct pollfd){.fd = STDIN_FILENO, .events = POLLIN}, 1, SILENT_WAIT_MS))
        output_note(
            "Waiting for a token on standard input. For this machine's store, use --local.");

    char data[4096];
    while (text->len < OFFSITE_TOKEN_MAX) {
        ssize_t len = read(STDIN_FILENO, data, sizeof data);
        if (len <= 0)
            break;
        buf_add(text, data, (size_t)len);
    }

    if (!text->len)
        output_error("standard input has no token. Check the command that should print it, or add "
                     "--local to use the store on this machine");
    return text->len > 0;
}

bool offsite_store_get_token(struct offsite_store *store, const struct offsite_options *options,
                             bool restores)
{
    SCOPED_BUF text = BUF_INIT;
    struct stat input;
    const char *words[] = {"offsite", "token", restores ? "--restore" : NULL,
                           options->without_tags ? "--without-tags" : NULL, NULL};

    /* A terminal or /dev/null has no token, so the store on this machine is asked for one. */
    bool is_local = options->local || fstat(STDIN_FILENO, &input) || S_ISCHR(input.st_mode);
    bool has_text = is_local ? run_larder(words, &text) : read_input(&text);
    if (!has_text)
        return false;

    const char *why = offsite_token_parse(&store->token, buf_text(&text), text.len);
    if (!why && store->token.restores != restores)
        why = restores ? "it can only read" : "it is meant for a restore";
    if (why) {
        output_error("cannot use the token, because %s. Run 'larder offsite token%s' on a machine "
                     "of the store",
                     why, restores ? " --restore" : "");
        return false;
    }
    store->owns_key = is_local;
    return true;
}

/* --- Connecting --- */

/* Puts the text into a file in memory, which this process and its children can open at `path`. */
static bool share(const struct buf *text, char path[MEMORY_PATH_SIZE])
{
    int file = memfd_create("larder", 0);
    (void)snprintf(path, MEMORY_PATH_SIZE, "/proc/self/fd/%d", file);
    if (file >= 0 && buf_ok(text) && !durable_write_all(file, buf_text(text), text->len))
        return true;
    output_error("cannot create a temporary file: %s", strerror(errno));
    return false;
}

static bool set_up_client(const struct offsite_token *token)
{
    char path[MEMORY_PATH_SIZE], why[HTTP_TLS_WHY_SIZE];
    arguments_scheme(buf_text(&token->masters));
    if (token->ca.len && !share(&token->ca, path))
        return false;
    if (token->ca.len && !http_tls_setup(&(struct http_tls_files){.ca = path}, why)) {
        output_error("cannot use the token's CA certificate: %s", why);
        return false;
    }

    if (!*token->access_key)
        return true;

    SCOPED_BUF line = BUF_INIT;
    buf_addf(&line, "%s %s\n", token->access_key, token->secret_key);
    if (!share(&line, path))
        return false;
    return access_key_setup(path);
}

/* Defines OFFSITE_REMOTE in the environment, which every later rclone inherits. */
static bool define_remote(const struct offsite_store *store)
{
    const char *settings[][2] = {
        {REMOTE_SETTING "TYPE", "s3"},
        {REMOTE_SETTING "PROVIDER", "Other"},
        {REMOTE_SETTING "ENDPOINT", store->s3.url},
        {REMOTE_SETTING "ACCESS_KEY_ID", store->s3.access_key},
        {REMOTE_SETTING "SECRET_ACCESS_KEY", store->s3.secret_key},
    };
    for (size_t i = 0; i < sizeof settings / sizeof *settings; i++) {
        if (settings[i][1] && setenv(settings[i][0], settings[i][1], 1)) {
            output_error("out of memory");
            return false;
        }
    }

    /* Trust the store on this machine too, because it may be TARGET. */
    local_config_discover();
    return rclone_trust_extend(local_config_ca());
}

/* Tries each master, because a master that is cut off from the others responds with 503. */
bool offsite_fetch_store_id(struct client *client, char id[IDENTITY_SIZE + 1])
{
    enum status st;
    SCOPED_JSON *json = client_get_json(client, LINEAGE_PATH, &st);
    for (unsigned tries = 0;
         !json && st != ST_UNAVAILABLE && client_should_retry(client, st, &tries);) {
        client_skip_master(client);
        json = client_get_json(client, LINEAGE_PATH, &st);
    }

    if (!json) {
        client_explain(client, st, "identify the store", NULL);
        return false;
    }

    const struct json *shard = json_item(json_member(json, "lineage"), 0);
    if (json_copy_text(shard, "store", id, IDENTITY_SIZE + 1) && *id)
        return true;
    output_error("the store does not report its ID. Upgrade all of its masters");
    return false;
}

/*
 * Checks that the master that responds belongs to the token's store, and sets the URL of `s3` to
 * its S3 endpoint.
 */
static bool find_endpoint(struct offsite_store *store, struct endpoint *s3)
{
    char id[IDENTITY_SIZE + 1];
    if (!offsite_fetch_store_id(store->client, id))
        return false;
    if (strcmp(id, store->token.store) != 0) {
        output_error("%s belongs to another store than the token does. If the token's store was "
                     "lost, run 'larder offsite restore'",
                     client_responder(store->client));
        return false;
    }

    SCOPED_JSON *account =
        client_expect_json(store->client, ROUTE_ACCOUNT, "find the S3 endpoint", NULL);
    if (account && endpoint_set_url(s3, string_member(account, "s3"))) {
        output_error("%s has no S3 endpoint, which rclone needs. Start that master with --s3 PORT",
                     client_responder(store->client));
        return false;
    }
    return account != NULL;
}

bool offsite_store_connect(struct offsite_store *store)
{
    const struct offsite_token *token = &store->token;
    interrupt_watch();
    if (!proxy_setup(NULL) || !set_up_client(token))
        return false;

    store->s3 = (struct endpoint){.region = "us-east-1"};
    if (*token->access_key) {
        store->s3.access_key = token->access_key;
        store->s3.secret_key = token->secret_key;
    }
    store->client = client_new(buf_text(&token->masters));
    if (store->client && find_endpoint(store, &store->s3))
        return define_remote(store);

    if (interrupt_seen())
        return false;

    bool is_refused = store->client && client_status(store->client) == 403;
    if (is_refused && token->restores)
        output_note(
            "A token for a restore lasts 24 hours, unless it is revoked. To continue, get a "
            "new token with\n'larder offsite token --restore'.");
    else
        output_note(
            "The store must be reachable from this machine. If its addresses, its CA or its "
            "access keys\nhave changed, get a new token; see 'larder help offsite'.");
    return false;
}

bool offsite_store_connect_saved(struct offsite_store *store, struct offsite_token *token)
{
    store->token = *token;
    *token = (struct offsite_token){0};
    return offsite_store_connect(store);
}

bool offsite_store_has_moved(struct offsite_store *store)
{
    struct endpoint now = {0};
    return find_endpoint(store, &now) && strcmp(now.url, store->s3.url) != 0;
}

void offsite_store_close(struct offsite_store *store)
{
    if (store->owns_key)
        offsite_remove_local_key(store->token.access_key);
    client_free(store->client);
    offsite_token_free(&store->token);
    *store = (struct offsite_store){0};
}
