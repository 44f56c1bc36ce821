/* Changes to an encrypted frame. The input is XORed into it. */
#include "common/encryption/frames.h"

#include "common/format/objects/key.h"
#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    enum { TEXT = 8 };
    static const struct client_key key = {.is_set = true};
    static const struct key name = {.bytes = "/b/a", .len = 4};
    static const unsigned char id[OBJECT_ID_SIZE];
    static unsigned char frame[FRAME_MAX];
    struct frames *writer = frames_new(&key, &name, id), *reader = frames_new(&key, &name, id);
    bool is_changed = false;
    check(frames_seal(writer, frame, TEXT, 1, true), "the frame is sealed");
    for (size_t i = 0; i < len && i < TEXT + FRAME_OVERHEAD; i++) {
        frame[i] ^= bytes[i];
        is_changed |= bytes[i] != 0;
    }
    check(frames_open(reader, frame) == !is_changed, "only the unchanged frame opens");
    frames_free(writer);
    frames_free(reader);
    return 0;
}
