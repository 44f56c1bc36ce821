/*
 * Parses a command's options and arguments.
 *
 * A KEY is written as in a URL: %XX is the byte XX, and every other byte stands for itself. The
 * leading '/' is optional. If `raw` is set (--raw), nothing is decoded.
 *
 * The functions that validate an argument print an error and return false if it is invalid.
 */
#pragma once

#include "common/base/options/options.h"
#include "common/format/placement/placement.h"

struct buf;
struct key;
struct version_id;

/* Sets up the proxy, TLS and signing for `larder key`, which has its own --store and --credentials.
 * `ca` and `secret` are its options, or NULL. If `master` is local_config_master() itself, and not
 * an address that the user has named, the local secret is preferred to an access key, which is
 * likely to be that of an application. */
[[nodiscard]] bool arguments_connect(const char *master, char *ca, const char *secret);
/* Returns the masters to use: `option` if it is not NULL or empty, otherwise LARDER_MASTER, the
 * local store's master, or 127.0.0.1:3000. */
const char *arguments_master(const char *option);
/* Sets url_scheme() from server addresses as the user typed them. If they have no scheme, TLS is
 * used only if a CA file was given, or if they are masters of a local store with TLS. */
void arguments_scheme(const char *servers);

/* Checks that the number of arguments is between `min` and `max`. `command` is the full name, such
 * as "larder put". */
[[nodiscard]] bool arguments_check_count(const char *command, int count, int min, int max);

/* Runs a command with the arguments that remain after its options, and returns the exit status. */
typedef int arguments_handler(void *arg, char *const *args, int count);

/* Parses the command line and, if it is valid and has between `min` and `max` arguments, calls
 * `run`. Frees the options afterwards, and returns the exit status. */
int arguments_run(const struct option_program *program, int argc, char **argv, int min, int max,
                  arguments_handler *run, void *arg);

/* Parses a KEY. */
[[nodiscard]] bool arguments_key(const char *text, bool raw, struct key *key);

/* Parses a PREFIX, which may be empty, and appends it to `out` with a leading '/'. */
[[nodiscard]] bool arguments_prefix(const char *text, bool raw, struct buf *out);

/* Like arguments_prefix(), but also appends a trailing '/' if there is none. */
[[nodiscard]] bool arguments_folder(const char *text, bool raw, struct buf *out);
/* Like arguments_folder(), for a command that changes the folder. It refuses the whole store unless
 * `all` is set, because an unset shell variable would otherwise select every key. */
[[nodiscard]] bool arguments_chosen_folder(const char *text, bool raw, bool all, struct buf *out);
/* Returns whether the text ends in '/'. */
bool arguments_is_folder(const char *text);

/* Joins `prefix` and `rest` into a key. Returns NULL on success, or the reason why no object can be
 * stored under that key. */
[[nodiscard]] const char *arguments_join(const struct buf *prefix, const char *rest,
                                         struct key *key);

/* Checks that no two of the keys have the same last component, which would make them collide in the
 * destination folder. Set `raw` for file paths. */
[[nodiscard]] bool arguments_names_differ(char *const *args, size_t count, bool raw);

/* clang-format off */
#define MASTER_OPTION(text) {"master", 'm', OPTION_TEXT, &(text), 0, 0, NULL, "URL",               \
    "address of the master (default: LARDER_MASTER, otherwise the store on this machine, "         \
    "otherwise 127.0.0.1:3000)"}
#define VERSION_OPTION(text, help) {"version-id", 0, OPTION_TEXT, &(text), 0, 0, NULL, "ID", help}
/* clang-format on */

/* Parses the value of --version-id. If `text` is NULL, the result is VERSION_NONE. Otherwise the
 * command must work on one key, which `single` confirms. */
[[nodiscard]] bool arguments_version(const char *text, bool single, struct version_id *id);

/* Converts a VOLUME argument to the volume's name. */
[[nodiscard]] bool arguments_volume(const char *text, char name[VOLUME_NAME_MAX + 1]);
