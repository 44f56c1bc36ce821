/*
 * Parses the arguments and options that all commands share. On the command line, a key is
 * percent-encoded, as `larder ls` prints it. In the store, a key is a string of bytes that starts
 * with '/'. Every command converts keys here, so they all accept the same syntax.
 */
#include "tools/larder/terminal/arguments.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/access/secret.h"
#include "common/base/buf.h"
#include "common/base/options.h"
#include "common/format/address.h"
#include "common/format/key.h"
#include "common/format/scheme.h"
#include "common/http/http_tls.h"
#include "tools/larder/files/tree.h"
#include "tools/larder/terminal/access_key.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/proxy.h"

/* The message omits "larder " from the command's name, because output_error() adds "larder: ". */
bool arguments_check_count(const char *command, int count, int min, int max)
{
    if (count >= min && count <= max)
        return true;
    output_error("%s: %s; see '%s --help'", command + strlen("larder "),
                 count < min ? "an argument is missing" : "there are too many arguments", command);
    return false;
}

/* Appends the percent-decoded text. Returns false if an escape is invalid or memory runs out.
 * Decoding never makes the text longer. */
static bool add_decoded(struct buf *out, const char *text, size_t len)
{
    char *decoded = malloc(len + 1);
    long n = decoded ? key_decode(decoded, len, text, len) : -1;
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
    if (raw)
        buf_add(out, text, len);
    bool ok = raw || add_decoded(out, text, len);
    if (!ok)
        output_error("'%s' is not a valid key: a %% must be followed by two hex digits. Write %%25 "
                     "for a literal %%, or use --raw",
                     text);
    return ok && buf_ok(out);
}

bool arguments_key(const char *text, bool raw, struct key *key)
{
    struct buf bytes = BUF_INIT;
    bool ok = arguments_prefix(text, raw, &bytes);
    if (ok && key_from_bytes(key, bytes.data, bytes.len)) {
        output_error(
            "'%.100s' is not a valid key: it must have 1 to %d bytes after the '/', and no NUL",
            text, KEY_MAX - 1);
        ok = false;
    }
    buf_free(&bytes);
    return ok;
}

bool arguments_folder(const char *text, bool raw, struct buf *out)
{
    if (!arguments_prefix(text, raw, out))
        return false;
    if (!arguments_is_folder(buf_text(out)))
        buf_addc(out, '/');
    return buf_ok(out);
}

bool arguments_is_folder(const char *text)
{
    return *text && !*tree_name(text);
}

bool arguments_check_destination(const char *text, bool raw)
{
    if (raw || tree_is_normalized(text + (*text == '/')))
        return true;
    output_file_error(
        "cannot store objects at", text,
        "'.', '..' or '//' would become part of the keys. Use a prefix such as photos/ or /, or "
        "add --raw if you want such keys. To write local files, use 'larder get'");
    return false;
}

const char *arguments_join(const struct buf *prefix, const char *rest, struct key *key)
{
    struct buf bytes = BUF_INIT;
    buf_add(&bytes, prefix->data, prefix->len);
    buf_adds(&bytes, rest);
    enum status st = buf_ok(&bytes) ? key_from_bytes(key, bytes.data, bytes.len) : ST_NO_MEMORY;
    buf_free(&bytes);
    if (st)
        return st == ST_NO_MEMORY ? status_text(st) : "a key must have 2 to 1024 bytes and no NUL";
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
    struct buf *paths = calloc(count, sizeof *paths);
    if (!paths) {
        output_error("out of memory");
        return false;
    }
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

bool arguments_volume(const char *text, char name[VOLUME_NAME_MAX + 1])
{
    const char *why = address_volume_name(text, strlen(text), name);
    if (why)
        output_error("'%s' is not a valid volume address: %s. Use HOST:PORT[/PATH]",
                     options_redact(text), why);
    return !why;
}

/* --- Options that all commands accept --- */

static bool has_ca;

void arguments_scheme(const char *servers)
{
    url_scheme_set(strcasestr(servers, "https://") || (has_ca && !strcasestr(servers, "http://")));
}

static const char *path_option(const char *option, const char *variable)
{
    const char *path = option ? option : getenv(variable);
    return path && *path ? path : NULL;
}

/* Returns the addresses that determine whether the command uses TLS: its masters, its --join URL,
 * or else the first of its --volumes. */
static const char *first_servers(const struct option_program *program)
{
    const char *servers = "";
    for (size_t i = 0; i < program->count; i++) {
        const struct option_spec *option = &program->options[i];
        if (strcmp(option->name, "master") == 0) {
            servers = *(char **)option->target;
            servers = servers && *servers ? servers : getenv("LARDER_MASTER");
            return servers ? servers : "";
        }
        if (strcmp(option->name, "join") == 0 && *(char **)option->target)
            return *(char **)option->target;
        if (strcmp(option->name, "volumes") == 0 && option->kind == OPTION_LIST) {
            const struct option_list *volumes = option->target;
            servers = volumes->count ? volumes->items[0] : "";
        }
    }
    return servers;
}

/* Chooses the URL scheme and loads the CA certificates. On failure, it prints an error and returns
 * false. */
static bool set_up_tls(const struct option_program *program, char *option)
{
    char why[HTTP_TLS_WHY_SIZE];
    char *ca = option ? option : getenv("LARDER_TLS_CA");
    has_ca = ca && *ca;
    arguments_scheme(first_servers(program));
    if (!has_ca || http_tls_setup(&(struct http_tls_files){.ca = ca}, why))
        return true;
    output_error("%s%s", option ? "" : "LARDER_TLS_CA or ", why);
    return false;
}

/* Loads the cluster secret and the access key. On failure, it prints an error and returns false. */
static bool set_up_signing(const char *credentials, const char *secret)
{
    char why[SECRET_WHY];
    if (secret_setup(path_option(secret, "LARDER_SECRET_FILE"), why))
        return access_key_setup(path_option(credentials, "LARDER_CREDENTIALS"));
    output_error("%s%s", secret ? "" : "LARDER_SECRET_FILE or ", why);
    return false;
}

enum options_result arguments_parse(const struct option_program *program, int argc, char **argv,
                                    int *rest)
{
    char *ca = NULL, *credentials = NULL, *secret = NULL, *proxy = NULL;
    const struct option_spec shared[] = {
        {"tls-ca", 0, OPTION_TEXT, &ca, 0, 0, NULL, "FILE",
         "CA certificates (default: LARDER_TLS_CA, otherwise the system's)"},
        {"credentials", 0, OPTION_TEXT, &credentials, 0, 0, NULL, "FILE",
         "file with the line ACCESS-KEY SECRET (default: LARDER_CREDENTIALS)"},
        {"secret", 0, OPTION_TEXT, &secret, 0, 0, NULL, "FILE",
         "file with the cluster secret (default: LARDER_SECRET_FILE)"},
        {"proxy", 0, OPTION_TEXT, &proxy, 0, 0, NULL, "URL",
         "HTTP or SOCKS proxy; not for bench (default: LARDER_PROXY)"},
    };
    size_t shared_count = sizeof shared / sizeof *shared;
    struct option_program combined = *program;
    combined.count += shared_count;
    struct option_spec *options = calloc(combined.count, sizeof *options);
    if (!options) {
        output_error("out of memory");
        return OPTIONS_BAD;
    }
    memcpy(options, program->options, program->count * sizeof *options);
    memcpy(options + program->count, shared, sizeof shared);
    combined.options = options;
    enum options_result parsed = options_parse(&combined, argc, argv, rest);
    if (parsed == OPTIONS_OK &&
        !(set_up_tls(program, ca) && set_up_signing(credentials, secret) && proxy_setup(proxy)))
        parsed = OPTIONS_BAD;
    free(options);
    options_free(&(struct option_program){.options = shared, .count = shared_count});
    return parsed;
}

int arguments_run(const struct option_program *program, int argc, char **argv, int min, int max,
                  arguments_handler *run, void *arg)
{
    int rest = 0;
    enum options_result parsed = arguments_parse(program, argc, argv, &rest);
    int result = parsed == OPTIONS_EXIT ? EXIT_OK : EXIT_TROUBLE;
    if (parsed == OPTIONS_OK && arguments_check_count(program->name, argc - rest, min, max))
        result = run(arg, argv + rest, argc - rest);
    options_free(program);
    return result;
}
