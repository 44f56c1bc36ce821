/* This module decides to which address an OpenID Connect issuer sends a browser back. */
#pragma once

#include <stddef.h>

#include "common/base/buf.h"

/* Returns whether a path ends with /sign-in/callback, or with MinIO's /oauth_callback. A final
 * slash may follow. */
bool callback_is_path(const char *path, size_t len);

struct callback {
    struct buf uri;    /* The redirect URI. */
    const char *path;  /* It points into `uri`, and is safe to use as the path of a cookie. */
    int path_len;      /* This excludes a final slash. */
    bool is_fixed;     /* The URI does not depend on the address in the browser. */
    bool secure;       /* Its scheme is https. */
    bool is_elsewhere; /* Its host or port differs from the address in the browser. */
};

/* Fills in the zeroed `callback`, whose `uri` the caller frees in any case. `setting` is the
 * master's redirect URI, which is "", a path or a URL. `host` is the browser's Host header, and
 * `secure` says that the browser uses TLS. Returns NULL, or the reason why the URI is invalid. */
[[nodiscard]] const char *callback_locate(struct callback *callback, const char *setting,
                                          const char *host, bool secure);
