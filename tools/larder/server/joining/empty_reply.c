/* Tells the other machines that this one has no store. */
#include "tools/larder/server/joining/empty_reply.h"

#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/loop.h"
#include "common/base/thread.h"
#include "common/protocol/headers.h"
#include "tools/larder/http/connections.h"
#include "tools/larder/terminal/output.h"

struct empty_reply {
    struct loop *loop;
    struct connections *connections;
    const char *value;
    pthread_t thread;
    bool is_running;
};

static void respond(void *arg, struct connection *connection)
{
    static const char text[] = "this machine has no store yet, and is waiting for the others in "
                               "--machines. Start them, or see the log of 'larder server' here\n";
    const struct empty_reply *reply = arg;
    connection_add_header(connection, HEADER_NO_STORE, reply->value);
    connection_add_header(connection, "Content-Type", "text/plain; charset=utf-8");
    connection_end(connection, 503, text, sizeof text - 1);
}

static void *run(void *loop)
{
    loop_run(loop);
    return NULL;
}

struct empty_reply *empty_reply_start(const char *listen, unsigned port, bool tls,
                                      const char *value)
{
    SCOPED_BUF why = {};
    struct empty_reply *reply = xcalloc(1, sizeof *reply);
    reply->value = value;
    reply->loop = loop_new();
    if (reply->loop) {
        reply->connections = connections_new(reply->loop, tls, respond, reply);
        if (connections_listen(reply->connections, listen, &port, &why))
            reply->is_running = thread_start(&reply->thread, run, reply->loop);
    }

    if (reply->is_running)
        return reply;
    output_error("cannot listen on port %u of %s: %s", port, listen,
                 why.len ? buf_text(&why) : "cannot create an event loop or its thread");
    empty_reply_stop(reply);
    return NULL;
}

void empty_reply_stop(struct empty_reply *reply)
{
    if (!reply)
        return;

    if (reply->is_running) {
        loop_stop(reply->loop);
        (void)pthread_join(reply->thread, NULL);
        /* After a TLS write, libevent holds the stream until a deferred callback has run. The stop
         * may have come just before that, so the loop makes one more iteration. */
        connections_close(reply->connections);
        loop_stop(reply->loop);
        loop_run(reply->loop);
    }

    connections_free(reply->connections);
    loop_free(reply->loop);
    free(reply);
}
