/*
 * Obtains a token, and connects to its store. Whatever needs an administrator's permissions runs in
 * a child process, so that the token's store never sees another signature than the token's.
 */
#include "tools/larder/offsite/store.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/protocol/routes.h"
#include "tools/larder/api/client.h"
#include "tools/larder/follow/rclone_trust.h"
#include "tools/larder/offsite/config.h"
#include "tools/larder/offsite/options.h"
#include "tools/larder/offsite/store_endpoint.h"
#include "tools/larder/server/processes/child.h"
#include "tools/larder/service/service.h"
#include "tools/larder/terminal/access_key.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/proxy.h"
#include "tools/larder/terminal/running_store.h"

#define REMOTE_SETTING "RCLONE_CONFIG_LARDERSTORE_"

enum { SILENT_WAIT_MS = 10 * 1000, MEMORY_PATH_SIZE = 64 };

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
    SCOPED_BUF running = BUF_INIT;
    const char *dir = variable("LARDER_STORE");
    if (!dir)
        local_config_discover();
    if (!dir && !local_config_master() && running_store_find(&running))
        dir = buf_text(&running);
    return dir ? local_config_load_store(dir) : true;
}

static struct client *connect_as_admin(const char *masters)
{
    if (!arguments_connect(masters, NULL, NULL))
        return NULL;
    return client_new(masters);
}

struct client *offsite_admin_client(void)
{
    if (!variable("LARDER_MASTER") && !find_local_store())
        return NULL;
    return connect_as_admin(arguments_master(NULL));
}

struct client *offsite_local_admin_client(const char *dir)
{
    /* The shell's variables may be meant for another store. */
    (void)unsetenv("LARDER_TLS_CA");
    (void)unsetenv("LARDER_SECRET_FILE");

    bool is_loaded = *dir ? local_config_load_store(dir) : false;
    if (!is_loaded)
        is_loaded = find_local_store();
    return is_loaded && local_config_master() ? connect_as_admin(local_config_master()) : NULL;
}

static bool run_silently(bool (*step)(struct offsite_config *config))
{
    int nowhere = open("/dev/null", O_WRONLY | O_CLOEXEC);
    if (nowhere < 0)
        return false;
    (void)dup2(nowhere, STDERR_FILENO);
    (void)close(nowhere);

    struct offsite_config config = {0};
    bool is_set_up = offsite_config_load(&config) && config.origin == OFFSITE_SET_UP;
    bool result = is_set_up ? step(&config) : false;
    offsite_config_free(&config);
    return result;
}

bool offsite_run_apart(bool (*step)(struct offsite_config *config))
{
    if (interrupt_seen())
        return false;

    (void)!output_flush();
    (void)signal(SIGCHLD, SIG_DFL);
    pid_t child = fork();
    if (child == 0) {
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
        _exit(run_silently(step) ? EXIT_SUCCESS : EXIT_FAILURE);
    }

    int status = -1;
    while (child > 0 && waitpid(child, &status, 0) < 0 && errno == EINTR)
        (void)kill(child, SIGTERM);
    return status == 0;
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

struct client *offsite_token_client(const struct offsite_token *token)
{
    if (!proxy_setup(NULL) || !set_up_client(token))
        return NULL;
    return client_new(buf_text(&token->masters));
}

static bool was_refused(const struct client *client)
{
    return client_status(client) == 401 || client_status(client) == 403;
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
    if (store->client && offsite_store_choose_endpoint(store))
        return define_remote(store);

    if (interrupt_seen())
        return false;

    bool is_refused = store->client && client_status(store->client) == 403;
    if (is_refused && token->restores)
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
    *token = (struct offsite_token){0};
    return offsite_store_connect(store);
}

void offsite_store_close(struct offsite_store *store)
{
    if (store->owns_key)
        offsite_remove_local_key(store->token.access_key);
    client_free(store->client);
    offsite_token_free(&store->token);
    *store = (struct offsite_store){0};
}
