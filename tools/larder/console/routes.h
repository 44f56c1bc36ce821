/* What the console answers to which request. */
#ifndef LARDER_TOOLS_ROUTES_H
#define LARDER_TOOLS_ROUTES_H

#include <stdatomic.h>

#include "common/base/crypto.h"
#include "tools/larder/console/web.h"

struct console {
    struct store *store;
    char token[SHA256_HEX + 1];     /* random; a change must bring it */
    atomic_uint downloads, watches; /* under way */
};

/* A web_handler; `arg` is the console. */
void routes_answer(void *arg, struct web_request *request);

#endif
