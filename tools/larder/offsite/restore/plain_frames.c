/* Collects one frame at a time, and writes its plain text. */
#include "tools/larder/offsite/restore/plain_frames.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/alloc.h"
#include "common/encryption/frames.h"
#include "common/store_key/masked_digests.h"
#include "tools/larder/terminal/destination.h"

struct plain_frames {
    struct frames *frames;
    struct destination *output;
    uint64_t size; /* That of the plain text, according to the label. */
    bool is_corrupt;
    size_t collected, wanted; /* How much of `frame` has arrived, and how much is known to come. */
    unsigned char frame[FRAME_MAX];
};

struct plain_frames *plain_frames_new(const struct meta *meta, const struct key *name,
                                      struct destination *output)
{
    struct cipher_label label;
    struct frame_span span = {};
    if (store_key_verify(meta, name) || !cipher_label_read(&label, meta) ||
        !cipher_label_segments(&label, meta->stored_size, &span.cursor))
        return NULL;

    struct plain_frames *plain = xcalloc(1, sizeof *plain);
    plain->frames = frames_new(meta_store_key(meta), name, label.id);
    plain->output = output;
    plain->size = meta_client_size(meta);
    plain->wanted = FRAME_HEAD;
    frames_expect(plain->frames, &span);
    return plain;
}

/* Continues when `frame` has the head, or the whole frame. */
static bool take_frame(struct plain_frames *plain)
{
    struct frame_head head;
    bool is_complete = plain->collected > FRAME_HEAD;
    plain->is_corrupt = !frame_read_head(&head, plain->frame) ||
                        (is_complete && !frames_open(plain->frames, plain->frame));
    if (plain->is_corrupt)
        return true;

    if (!is_complete) {
        plain->wanted = head.length + FRAME_OVERHEAD;
        return true;
    }

    plain->collected = 0;
    plain->wanted = FRAME_HEAD;
    return destination_write(plain->output, (char *)plain->frame + FRAME_HEAD, head.length);
}

bool plain_frames_add(struct plain_frames *plain, const char *data, size_t len)
{
    while (len && !plain->is_corrupt) {
        size_t taken = MIN(len, plain->wanted - plain->collected);
        memcpy(plain->frame + plain->collected, data, taken);
        plain->collected += taken;
        data += taken;
        len -= taken;

        if (plain->collected == plain->wanted && !take_frame(plain))
            return false;
    }
    return true;
}

bool plain_frames_are_complete(const struct plain_frames *plain)
{
    return !plain->is_corrupt && !plain->collected && frames_may_end(plain->frames) &&
           plain->output->written == plain->size;
}

void plain_frames_free(struct plain_frames *plain)
{
    if (plain)
        frames_free(plain->frames);
    free(plain);
}
