/*
 * What stands on the command line beside options.
 *
 * KEY is written as in a URL: %XX is the byte XX, every other byte stands for itself; the leading
 * '/' may be left off. With --raw it is taken as it is. `larder ls` prints keys so that they can be
 * given back.
 */
#ifndef LARDER_TOOLS_ARGUMENTS_H
#define LARDER_TOOLS_ARGUMENTS_H

#include <stdbool.h>

#include "common/base/attr.h"
#include "common/base/options.h"
#include "common/format/placement.h"

struct buf;
struct key;

/* options_parse(), with the options that all commands have (TLS, signing, proxy). It sets the
 * scheme by the command's masters, or its volumes. */
enum options_result arguments_parse(const struct option_program *program, int argc, char **argv,
                                    int *rest) MUST_CHECK;
/* Sets url_scheme() by servers as they were typed: as they say, else TLS where a CA was given. */
void arguments_scheme(const char *servers);

/* True where there are `min` to `max` of them; else it has said so. `command` is "larder put". */
bool arguments_fit(const char *command, int count, int min, int max) MUST_CHECK;

/* What a command does with its arguments, which are not read yet; returns the exit status. */
typedef int arguments_work(void *arg, char *const *args, int count);

/* Parses the command line, runs it with `min` to `max` arguments where the usage is right, and
 * returns the exit status. */
int arguments_run(const struct option_program *program, int argc, char **argv, int min, int max,
                  arguments_work *run, void *arg);

/* A KEY; false (said) where it is none. */
bool arguments_key(const char *text, bool raw, struct key *key) MUST_CHECK;

/* A PREFIX: a KEY that may be short, even empty; appended to `out` with its leading '/'. */
bool arguments_prefix(const char *text, bool raw, struct buf *out) MUST_CHECK;

/* A PREFIX/: one that ends in '/', which is added where it was left off. */
bool arguments_folder(const char *text, bool raw, struct buf *out) MUST_CHECK;
/* Whether it was typed with that '/'. */
bool arguments_is_folder(const char *text);

/* Of where values are to go. False (said) where it is written like a local path or a URL, and not
 * `raw`: browsers, curl and get -r could not read such keys. */
bool arguments_target(const char *text, bool raw) MUST_CHECK;

/* Makes a key of a prefix and more bytes. NULL, or why that is none to store a value at. */
const char *arguments_join(const struct buf *prefix, const char *rest, struct key *key) MUST_CHECK;

/* Of keys, or paths (`raw`), that go into one folder. False (said) where two have the same last
 * part. */
bool arguments_names_differ(char *const *args, size_t count, bool raw) MUST_CHECK;

/* Makes a volume's name of a VOLUME; false (said) where it is none. */
bool arguments_volume(const char *text, char name[VOLUME_NAME_MAX + 1]) MUST_CHECK;

#endif
