/* This header declares the console's request handler and the state that its requests share. */
#ifndef LARDER_TOOLS_ROUTES_H
#define LARDER_TOOLS_ROUTES_H

#include <stdatomic.h>

#include "common/base/crypto.h"
#include "tools/larder/console/web.h"

struct console {
    struct store *store;
    char token[SHA256_HEX + 1];     /* A random CSRF token that every POST must contain. */
    atomic_uint downloads, watches; /* The numbers of streams in progress. */
};

/* Handles one request. This is a web_handler whose `arg` is the struct console. */
void routes_respond(void *arg, struct web_request *request);

#endif
