/* Delivers bytes in memory to a sink, always from a later iteration of the event loop. */
#include "master/objects/text_source.h"

#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/base/loop.h"

struct text_source {
    struct http_source source; /* must be the first member */
    struct loop_timer *timer;
    const char *rest;
    size_t left;
    const struct http_body_sink *sink; /* NULL before the read and after its end */
    void *arg;
    bool in_sink, freed; /* If the sink frees the source, deliver() completes that. */
};

static void deliver(void *arg)
{
    struct text_source *text = arg;
    const struct http_body_sink *sink = text->sink;
    if (!sink)
        return;

    text->in_sink = true;
    size_t taken = 0;
    if (text->left)
        taken = sink->data(text->arg, text->rest, text->left);
    text->in_sink = false;
    text->rest += taken;
    text->left -= taken;

    if (text->freed) {
        text_source_free(&text->source);
    } else if (!text->left) {
        text->sink = NULL;
        sink->end(text->arg, ST_OK);
    }
}

static void resume(struct http_source *source)
{
    loop_timer_set(((struct text_source *)source)->timer, 0);
}

static void start(struct http_source *source, const struct http_body_sink *sink, void *arg)
{
    struct text_source *text = (struct text_source *)source;
    text->sink = sink;
    text->arg = arg;
    resume(source);
}

struct http_source *text_source_new(struct loop *loop, const char *text, size_t len)
{
    struct text_source *to = xmalloc(sizeof *to);
    *to = (struct text_source){.source = {(int64_t)len, start, resume}, .rest = text, .left = len};
    to->timer = loop_timer_new(loop, deliver, to);
    return &to->source;
}

void text_source_free(struct http_source *source)
{
    struct text_source *text = (struct text_source *)source;
    if (text && text->in_sink) {
        text->freed = true;
    } else if (text) {
        loop_timer_free(text->timer);
        free(text);
    }
}
