/* Obtains a token, and connects to a store with the token or as an administrator. */
#include "tools/larder/offsite/store.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/protocol/routes.h"
#include "tools/larder/follow/rclone_trust.h"
#include "tools/larder/offsite/config.h"
#include "tools/larder/offsite/options.h"
#include "tools/larder/offsite/store_endpoint.h"
#include "tools/larder/offsite/token_command.h"
#include "tools/larder/server/processes/child.h"
#include "tools/larder/service/service.h"
#include "tools/larder/terminal/access_key.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/proxy.h"
#include "tools/larder/terminal/running_store.h"

enum { SILENT_WAIT_MS = 10 * 1000 };

/* Returns the value of an environment variable, or NULL if it is unset or empty. */
static const char *variable(const char *name)
{
    const char *value = getenv(name);
    return value && *value ? value : NULL;
}

/* --- The administrator's store --- */

/* Loads the configuration of the store on this machine. It is no failure if there is none. */
static bool find_local_store(void)
{
    SCOPED_BUF running = {};
    const char *dir = variable("LARDER_STORE");
    if (!dir)
        local_config_discover();
    if (!dir && !local_config_master() && running_store_find(&running))
        dir = buf_text(&running);
    return dir ? local_config_load_store(dir) : true;
}

struct client *offsite_admin_client(void)
{
    if (!variable("LARDER_MASTER") && !find_local_store())
        return NULL;

    const char *masters = arguments_master(NULL);
    return arguments_connect(masters, NULL, NULL) ? client_new(masters) : NULL;
}

/* Chooses the local store's cluster secret or, if that cannot be read, the user's access key. */
static bool choose_admin(struct client_credentials *credentials)
{
    const char *secret_file = local_config_secret();
    if (secret_file && !access(secret_file, R_OK)) {
        credentials->secret_file = secret_file;
        return true;
    }

    if (!access_key_setup(variable("LARDER_CREDENTIALS")))
        return false;
    credentials->access_key = access_key_name();
    credentials->secret_key = access_key_secret();
    return true;
}

struct client *offsite_own_store_client(struct offsite_config *config)
{
    struct offsite_token *token = &config->token;
    const char *dir = buf_text(&config->store_dir);

    /* The search discards what an earlier call has loaded, which may be outdated. */
    local_config_discover();
    bool is_loaded = *dir ? local_config_load_store(dir) : false;
    if (!is_loaded)
        is_loaded = find_local_store();
    if (!is_loaded || !local_config_master() || !proxy_setup(NULL))
        return NULL;

    if (!token_command_set_ca(token, local_config_master(), local_config_ca()))
        return NULL;
    struct client_credentials credentials = {.ca = buf_text(&token->ca)};
    if (!choose_admin(&credentials))
        return NULL;

    char id[IDENTITY_SIZE + 1];
    struct client *admin = client_new_as(local_config_master(), &credentials);
    if (!admin || !offsite_fetch_store_id(admin, id) || strcmp(id, token->store) != 0) {
        client_free(admin);
        return NULL;
    }
    token_command_set_masters(token, admin);
    return admin;
}

static bool run_larder(const char *const *words, struct buf *output)
{
    struct child command = {};
    child_set_program(&command, "larder", "larder");
    for (; *words; words++)
        child_add(&command, "%s", *words);
    return service_run(NULL, &command, NULL, output);
}

void offsite_remove_local_key(const char *name)
{
    SCOPED_BUF ignored = {};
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
    SCOPED_BUF text = {};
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

struct client_credentials offsite_token_credentials(const struct offsite_token *token)
{
    return (struct client_credentials){.access_key = token->access_key,
                                       .secret_key = token->secret_key,
                                       .ca = buf_text(&token->ca)};
}

struct client *offsite_token_further_client(const struct offsite_token *token)
{
    const struct client_credentials credentials = offsite_token_credentials(token);
    return client_new_as(buf_text(&token->masters), &credentials);
}

struct client *offsite_token_client(const struct offsite_token *token)
{
    const char *masters = buf_text(&token->masters);
    if (!proxy_setup(NULL))
        return NULL;

    /* Read the system's CAs again, because they may change while a job runs. */
    if (!token->ca.len && strstr(masters, "https://"))
        http_tls_load_system_cas();
    return offsite_token_further_client(token);
}

/* Makes the process trust the client's CAs. S3 requests and rclone add those to the system's, which
 * a proxy in front of the S3 endpoint may need. */
static bool trust_for_s3(const struct client *client)
{
    char why[HTTP_TLS_WHY_SIZE];
    if (http_tls_setup(&(struct http_tls_files){.ca = client_ca_file(client)}, why))
        return true;
    output_error("cannot use the token's CA certificate: %s", why);
    return false;
}

/* Returns whether the store has refused the request's time, which says nothing about the token. */
static bool has_other_time(const struct client *client)
{
    SCOPED_BUF reason = {};
    return client_status(client) == 403 && client_reason(client, &reason) &&
           strstr(buf_text(&reason), status_text(ST_SKEWED));
}

static bool was_refused(const struct client *client)
{
    int status = client_status(client);
    return (status == 401 || status == 403) && !has_other_time(client);
}

enum token_verdict offsite_try_token(const struct offsite_token *token)
{
    char id[IDENTITY_SIZE + 1];
    SCOPED_CLIENT *client = offsite_token_client(token);
    if (!client)
        return TOKEN_FAILED;
    if (offsite_fetch_store_id(client, id))
        return strcmp(id, token->store) ? TOKEN_FAILED : TOKEN_ACCEPTED;
    if (!was_refused(client))
        return TOKEN_FAILED;

    /* A valid access key may describe itself, even if it lacks the permission to list. */
    if (*token->access_key && client_request(client, "GET", ROUTE_ACCOUNT))
        return TOKEN_FAILED;
    return was_refused(client) ? TOKEN_KEY_REFUSED : TOKEN_FAILED;
}

bool offsite_store_connect(struct offsite_store *store)
{
    const struct offsite_token *token = &store->token;
    interrupt_watch();

    store->s3 = (struct endpoint){.region = "us-east-1"};
    if (*token->access_key) {
        store->s3.access_key = token->access_key;
        store->s3.secret_key = token->secret_key;
    }
    store->client = offsite_token_client(token);
    if (store->client && trust_for_s3(store->client) && offsite_store_choose_endpoint(store)) {
        /* Trust the store on this machine too, because it may be TARGET. */
        local_config_discover();
        return rclone_trust_extend(local_config_ca());
    }

    if (interrupt_seen())
        return false;

    bool is_refused = store->client && client_status(store->client) == 403;
    if (is_refused && has_other_time(store->client))
        output_note("Compare the output of 'date -u' here and on the store's machines, and correct "
                    "the wrong clock.");
    else if (is_refused && token->restores)
        output_note(
            "A token for a restore lasts 24 hours, unless it is revoked. To continue, get a "
            "new token with\n'larder offsite token --restore'.");
    else if (is_refused && *token->access_key)
        output_note("The copy's access key may have been removed, disabled or rotated. Run 'larder "
                    "offsite setup'\nagain. If the store is on another machine, first get a new "
                    "token; see 'larder help offsite'.");
    else
        output_note(
            "The store must be reachable from this machine. If its addresses, its CA or its "
            "access keys\nhave changed, get a new token; see 'larder help offsite'.");
    return false;
}

bool offsite_store_connect_saved(struct offsite_store *store, struct offsite_token *token)
{
    store->token = *token;
    *token = (struct offsite_token){};
    return offsite_store_connect(store);
}

bool offsite_store_open_s3(const struct offsite_store *store, struct remote *s3)
{
    if (remote_open(s3, &store->s3))
        return true;

    output_error("cannot connect to the store, because no HTTP client could be set up");
    return false;
}

void offsite_store_close(struct offsite_store *store)
{
    if (store->owns_key)
        offsite_remove_local_key(store->token.access_key);
    client_free(store->client);
    offsite_token_free(&store->token);
    *store = (struct offsite_store){};
}
