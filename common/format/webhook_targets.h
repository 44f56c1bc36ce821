/*
 * The file of webhook targets (larder-notifications(7)). Each line has a name, a URL and an
 * optional token. A URL may be as secret as a token, so no message quotes either.
 */
#pragma once

#include <stddef.h>

struct buf;

enum {
    WEBHOOK_TARGETS_MAX = 16,
    WEBHOOK_NAME_MAX = 63,
    WEBHOOK_URL_MAX = 2047,
    WEBHOOK_TOKEN_MAX = 4095
};

struct webhook_target {
    char name[WEBHOOK_NAME_MAX + 1];   /* in lower case */
    char url[WEBHOOK_URL_MAX + 1];     /* with a scheme in lower case, and without a fragment */
    char token[WEBHOOK_TOKEN_MAX + 1]; /* "" if there is none */
};

struct webhook_targets {
    size_t count;
    struct webhook_target list[WEBHOOK_TARGETS_MAX]; /* sorted by name */
};

/* Copies a target's name in lower case. Returns false unless it has 1 to WEBHOOK_NAME_MAX letters,
 * digits, '_', '-' and '.'. */
[[nodiscard]] bool webhook_name_parse(char name[WEBHOOK_NAME_MAX + 1], const char *text,
                                      size_t len);

/* Returns NULL if no target has this name. */
const struct webhook_target *webhook_targets_find(const struct webhook_targets *targets,
                                                  const char *name);
/* Adds a target. Returns NULL, or a constant string that says why the target is refused. */
[[nodiscard]] const char *webhook_targets_add(struct webhook_targets *targets, const char *name,
                                              const char *url, const char *token);

/* These two replace the content of `targets`. On failure, they append the cause to `why`. The
 * second reads a file, and blocks. */
[[nodiscard]] bool webhook_targets_parse(struct webhook_targets *targets, const char *text,
                                         size_t len, struct buf *why);
[[nodiscard]] bool webhook_targets_read(struct webhook_targets *targets, const char *path,
                                        struct buf *why);
