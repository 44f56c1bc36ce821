/*
 * Parses the arguments and options that all commands share. On the command line, a key is
 * percent-encoded, as `larder ls` prints it. In the store, a key is a string of bytes that starts
 * with '/'. Every command converts keys here, so they all accept the same syntax.
 */
#include "tools/larder/terminal/arguments.h"

#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/access/secret.h"
#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/options/options.h"
#include "common/format/network/address.h"
#include "common/format/network/scheme.h"
#include "common/format/objects/key.h"
#include "common/format/objects/version.h"
#include "common/http/http_tls.h"
#include "tools/larder/files/tree.h"
#include "tools/larder/terminal/access_key.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/proxy.h"

static bool has_raw_option; /* Whether a message may advise --raw. */

/* The message omits "larder " from the command's name, because output_error() adds "larder: ". */
bool arguments_check_count(const char *command, int count, int min, int max)
{
    if (count >= min && count <= max)
        return true;
    output_error("%s: %s; see '%s --help'", command + strlen("larder "),
                 count < min ? "an argument is missing" : "there are too many arguments", command);
    return false;
}

/* Appends the percent-decoded text. Returns false if an escape is invalid. Decoding never makes
 * the text longer. */
static bool add_decoded(struct buf *out, const char *text, size_t len)
{
    char *decoded = xmalloc(len + 1);
    long n = key_decode(decoded, len, text, len);
    if (n > 0)
        buf_add(out, decoded, (size_t)n);
    free(decoded);
    return n >= 0;
}

/* A leading "%2f" also counts as the slash, because other tools may encode it. */
bool arguments_prefix(const char *text, bool raw, struct buf *out)
{
    size_t len = strlen(text);
    bool has_slash = *text == '/' || (!raw && strncasecmp(text, "%2f", 3) == 0);
    if (!has_slash)
        buf_addc(out, '/');

    bool ok = true;
    if (raw)
        buf_add(out, text, len);
    else
        ok = add_decoded(out, text, len);
    if (!ok)
        output_error("'%s' is not a valid key: a %% must be followed by two hex digits. Write %%25 "
                     "for a literal %%%s",
                     text, has_raw_option ? ", or use --raw" : "");
    return ok;
}

bool arguments_key(const char *text, bool raw, struct key *key)
{
    SCOPED_BUF bytes = {};
    bool ok = arguments_prefix(text, raw, &bytes);
    if (ok && key_from_bytes(key, bytes.data, bytes.len)) {
        output_error(
            "'%.100s' is not a valid key: it must have 1 to %d bytes after the '/', and no NUL",
            text, KEY_MAX - 1);
        ok = false;
    }
    return ok;
}

bool arguments_folder(const char *text, bool raw, struct buf *out)
{
    if (!arguments_prefix(text, raw, out))
        return false;
    if (!arguments_is_folder(buf_text(out)))
        buf_addc(out, '/');
    return true;
}

bool arguments_chosen_folder(const char *text, bool raw, bool all, struct buf *out)
{
    buf_clear(out);
    if (!arguments_folder(text, raw, out))
        return false;
    if (out->len > 1 || all)
        return true;
    output_error("'%s' matches every key in the store; add --all if you mean that", text);
    return false;
}

bool arguments_is_folder(const char *text)
{
    return *text && !*tree_name(text);
}

const char *arguments_join(const struct buf *prefix, const char *rest, struct key *key)
{
    SCOPED_BUF bytes = {};
    buf_add(&bytes, prefix->data, prefix->len);
    buf_adds(&bytes, rest);
    if (key_from_bytes(key, bytes.data, bytes.len))
        return "a key must have 2 to 1024 bytes and no NUL";
    if (key_is_admin(key->bytes, key->len))
        return "keys that begin with /admin/ are reserved; use another prefix";
    return NULL;
}

static int by_name(const void *a, const void *b)
{
    return strcmp(tree_name(buf_text(a)), tree_name(buf_text(b)));
}

bool arguments_names_differ(char *const *args, size_t count, bool raw)
{
    struct buf *paths = xcalloc(count, sizeof *paths);

    bool ok = true;
    for (size_t i = 0; i < count && ok; i++)
        ok = arguments_prefix(args[i], raw, &paths[i]);

    qsort(paths, count, sizeof *paths, by_name);
    for (size_t i = 1; i < count && ok; i++)
        if (by_name(&paths[i - 1], &paths[i]) == 0) {
            output_file_error("two sources are named", tree_name(buf_text(&paths[i])),
                              "they would get the same key");
            ok = false;
        }

    for (size_t i = 0; i < count; i++)
        buf_free(&paths[i]);
    free(paths);
    return ok;
}

bool arguments_version(const char *text, bool single, struct version_id *id)
{
    *id = (struct version_id){VERSION_NONE, 0};
    if (text && !single)
        output_error("--version-id applies to a single key, not to a folder or several keys");
    else if (text && !version_id_parse(id, text))
        output_error("'%s' is not a version ID; 'larder ls --versions KEY' shows the IDs", text);
    else
        return true;
    return false;
}

bool arguments_volume(const char *text, char name[VOLUME_NAME_MAX + 1])
{
    const char *why = address_volume_name(text, strlen(text), name);
    if (why)
        output_error("'%s' is not a valid volume address: %s. Use HOST:PORT[/PATH]",
                     options_redact(text), why);
    return !why;
}

/* --- Options that all commands accept --- */

static bool has_ca; /* --tls-ca or LARDER_TLS_CA names a file. */

void arguments_scheme(const char *servers)
{
    bool prefers_tls =
        has_ca || (local_config_lists(servers) && strcasestr(local_config_master(), "https://"));
    url_scheme_set(strcasestr(servers, "https://") ||
                   (prefers_tls && !strcasestr(servers, "http://")));
}

/* Returns the option if it was given, and otherwise the variable. An empty value gives NULL. */
static const char *path_option(const char *option, const char *variable)
{
    const char *path = option ? option : getenv(variable);
    return path && *path ? path : NULL;
}

/* Returns the variable of the command's option `name`, or NULL if it has no such option. */
static void *target_of(const struct option_program *program, const char *name,
                       enum option_kind kind)
{
    for (size_t i = 0; i < program->count; i++)
        if (strcmp(program->options[i].name, name) == 0 && program->options[i].kind == kind)
            return program->options[i].target;
    return NULL;
}

static bool is_command(const struct option_program *program, const char *name)
{
    return strcmp(program->name + strlen("larder "), name) == 0;
}

/* Loads the store in the directory `store`, and checks that the named masters belong to it. */
static bool load_store_of(const char *store, const char *masters)
{
    if (!local_config_load_store(store))
        return false;
    if (local_config_lists(masters))
        return true;

    output_error("--store selects the store at %s, which does not list the master %s. Use only one "
                 "of the two, or name one of those masters",
                 local_config_master(), options_redact(masters));
    return false;
}

/*
 * Loads the configuration of the local store, unless the command is meant for another store, which
 * must not get requests that are signed with the local secret. `first` is the first argument, or
 * NULL. On failure, it prints an error and returns false.
 */
static bool set_up_local(const struct option_program *program, const char *store, const char *first)
{
    /* The argument of `larder bench` is a server's URL, so it counts like --master. */
    char **option = target_of(program, "master", OPTION_TEXT);
    const char *named = option ? *option : NULL;
    if (first && is_command(program, "bench"))
        named = first;
    bool names_master = named && *named, names_store = store && *store;
    if (names_master && names_store)
        return load_store_of(store, named);

    if (names_store)
        (void)unsetenv("LARDER_MASTER"); /* An option overrides the environment. */
    if (names_master || path_option(NULL, "LARDER_MASTER")) {
        if (option)
            local_config_load_for(arguments_master(named));
        return true;
    }

    store = path_option(store, "LARDER_STORE");
    if (store)
        return local_config_load_store(store);

    /* The volumes that `rebuild` is given may belong to any store, and through a proxy, a loopback
     * address leads to another machine. */
    if (!is_command(program, "rebuild") && !proxy_is_used())
        local_config_discover();
    return true;
}

const char *arguments_master(const char *option)
{
    const char *master = option && *option ? option : path_option(NULL, "LARDER_MASTER");
    master = master ? master : local_config_master();
    return master ? master : "127.0.0.1:3000";
}

/* Returns the addresses that determine whether the command uses TLS: its masters, its --join URL,
 * or else the first of its --volumes. With --store, that store's master decides. */
static const char *first_servers(const struct option_program *program)
{
    char **master = target_of(program, "master", OPTION_TEXT);
    char **join = target_of(program, "join", OPTION_TEXT);
    const struct option_list *volumes = target_of(program, "volumes", OPTION_LIST);
    if (master || local_config_master())
        return arguments_master(master ? *master : NULL);
    if (join && *join)
        return *join;
    return volumes && volumes->count ? volumes->items[0] : "";
}

/* Chooses the URL scheme and loads the CA certificates. On failure, it prints an error and returns
 * false. Without the local CA file, the system's certificates may still do. */
static bool set_up_tls(const char *servers, char *option, const char *local_ca)
{
    char why[HTTP_TLS_WHY_SIZE];
    char *ca = option ? option : getenv("LARDER_TLS_CA");
    has_ca = ca && *ca;
    arguments_scheme(servers);

    char *local = ca ? NULL : (char *)local_ca;
    if (local && !http_tls_setup(&(struct http_tls_files){.ca = local}, why))
        local_config_skip(local);
    if (!has_ca || http_tls_setup(&(struct http_tls_files){.ca = ca}, why))
        return true;
    output_error("%s%s", option ? "" : "LARDER_TLS_CA or ", why);
    return false;
}

/* Loads the cluster secret and the access key. On failure, it prints an error and returns false.
 *
 * The local secret is not used together with an access key, which it would override. Nor does the
 * console use it, because a browser would then have all permissions unasked. */
static bool set_up_signing(const struct option_program *program, const char *credentials,
                           const char *secret)
{
    char why[SECRET_WHY];
    if (!secret_setup(path_option(secret, "LARDER_SECRET_FILE"), why)) {
        output_error("%s%s", secret ? "" : "LARDER_SECRET_FILE or ", why);
        return false;
    }
    if (!access_key_setup(path_option(credentials, "LARDER_CREDENTIALS")))
        return false;

    bool use_local =
        !secret && !secret_is_set() && !access_key_is_set() && !is_command(program, "console");
    if (use_local && !secret_setup(local_config_secret(), why))
        local_config_skip(local_config_secret());
    return true;
}

bool arguments_connect(const char *master, char *ca, const char *secret)
{
    char why[SECRET_WHY];
    if (!proxy_setup(NULL))
        return false;

    if (!local_config_master())
        local_config_load_for(master);
    bool is_local = local_config_lists(master);

    /* Compare the pointers, which are equal only if the user has not named the master. */
    bool prefers_secret = master == local_config_master();
    if (!set_up_tls(master, ca, is_local ? local_config_ca() : NULL))
        return false;

    if (!secret_setup(path_option(secret, "LARDER_SECRET_FILE"), why)) {
        output_error("%s%s", secret ? "" : "LARDER_SECRET_FILE or ", why);
        return false;
    }

    const char *credentials = path_option(NULL, "LARDER_CREDENTIALS");
    if (!prefers_secret && !secret_is_set() && !access_key_setup(credentials))
        return false;
    bool use_local = is_local && !secret_is_set() && !access_key_is_set();
    if (use_local && !secret_setup(local_config_secret(), why))
        local_config_skip(local_config_secret());

    /* If the local secret is preferred, the access key is only a fallback. */
    if (!prefers_secret || secret_is_set())
        return true;
    return access_key_setup(credentials);
}

/* Parses the command's options and those that all commands share. Then sets up the proxy, the local
 * configuration, TLS and signing, with the URL scheme of the command's masters or volumes. */
static enum options_result parse(const struct option_program *program, int argc, char **argv,
                                 int *rest)
{
    char *ca = NULL, *credentials = NULL, *secret = NULL, *proxy = NULL, *store = NULL;
    const struct option_spec shared[] = {
        {"store", 0, OPTION_TEXT, &store, 0, 0, NULL, "DIR",
         "use the store that 'larder server' runs on DIR (default: LARDER_STORE, otherwise the "
         "store that is configured in /etc/larder)"},
        {"tls-ca", 0, OPTION_TEXT, &ca, 0, 0, NULL, "FILE",
         "CA certificates to trust for HTTPS (default: LARDER_TLS_CA, otherwise the CA of the "
         "store on this machine, otherwise the system's)"},
        {"credentials", 0, OPTION_TEXT, &credentials, 0, 0, NULL, "FILE",
         "sign requests with the access key in FILE, whose line is ACCESS-KEY SECRET (default: "
         "LARDER_CREDENTIALS)"},
        {"secret", 0, OPTION_TEXT, &secret, 0, 0, NULL, "FILE",
         "sign requests with the cluster secret in FILE (default: LARDER_SECRET_FILE, otherwise "
         "that of the store on this machine)"},
        {"proxy", 0, OPTION_TEXT, &proxy, 0, 0, NULL, "URL",
         "connect through this HTTP or SOCKS proxy, except in 'larder bench' (default: "
         "LARDER_PROXY)"},
    };

    size_t shared_count = countof(shared);
    struct option_program combined = *program;
    combined.count += shared_count;
    struct option_spec *options = xcalloc(combined.count, sizeof *options);
    memcpy(options, program->options, program->count * sizeof *options);
    memcpy(options + program->count, shared, sizeof shared);
    combined.options = options;

    enum options_result parsed = options_parse(&combined, argc, argv, rest);
    if (parsed == OPTIONS_OK) {
        const char *first = *rest < argc ? argv[*rest] : NULL;
        bool is_set_up = proxy_setup(proxy) && set_up_local(program, store, first) &&
                         set_up_tls(first_servers(program), ca, local_config_ca()) &&
                         set_up_signing(program, credentials, secret);
        if (!is_set_up)
            parsed = OPTIONS_BAD;
    }

    free(options);
    options_free(&(struct option_program){.options = shared, .count = shared_count});
    return parsed;
}

int arguments_run(const struct option_program *program, int argc, char **argv, int min, int max,
                  arguments_handler *run, void *arg)
{
    int rest = 0;
    has_raw_option = target_of(program, "raw", OPTION_FLAG) != NULL;
    enum options_result parsed = parse(program, argc, argv, &rest);
    int result = parsed == OPTIONS_EXIT ? EXIT_OK : EXIT_TROUBLE;
    if (parsed == OPTIONS_OK && arguments_check_count(program->name, argc - rest, min, max))
        result = run(arg, argv + rest, argc - rest);
    options_free(program);
    return result;
}
