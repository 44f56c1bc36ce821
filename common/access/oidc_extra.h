/*
 * Parses --oidc-extra-issuer, which adds issuers for workloads. An item is a URL, followed by words
 * that are named after the options of the main issuer:
 *
 *   https://ci.example audience=larder subject="repo:site:environment:Live Site=publish"
 *
 * Items with the same URL and the same client ID add up.
 */
#pragma once

#include "common/access/oidc_options.h"

enum { OIDC_EXTRA_MAX = 8 };

/* Checks the items, and links their options to `options->next`. It reads no file. Returns false,
 * and appends the reason to `why`, if an item is invalid. Call oidc_extra_free() in both cases. */
[[nodiscard]] bool oidc_extra_parse(struct oidc_options *options, struct buf *why);
void oidc_extra_free(struct oidc_options *options);
