/* Writes and reads the count of a volume's keys; see volume_keys.h. */
#include "common/protocol/volume_keys.h"

#include "common/base/json.h"
#include "common/protocol/wire.h"

static void wire_count(struct wire *wire, struct volume_keys *count)
{
    wire_uint(wire, "keys", &count->keys);
    wire_uint_if_any(wire, "remnants", &count->remnants);
    if (wire_optional(wire, "work", &count->has_work)) {
        wire_uint(wire, "work", &count->work);
        wire_bool(wire, "draining", &count->draining);
    }
    if (wire_optional(wire, "last_readable", &count->has_last)) {
        wire_uint(wire, "last_readable", &count->last_readable);
        wire_uint(wire, "last_unreadable", &count->last_unreadable);
    }
}

void volume_keys_write(struct buf *out, struct volume_keys count)
{
    struct wire wire = wire_writer(out);
    wire_count(&wire, &count);
    wire_end_line(&wire);
}

struct volume_keys volume_keys_read(const struct json *json)
{
    struct wire_memory memory = {}; /* It stays empty, because the message has no list. */
    struct wire wire = wire_reader(json, &memory);
    struct volume_keys count = {.is_known = json_int(json_member(json, "keys"), -1) >= 0};
    if (count.is_known)
        wire_count(&wire, &count);
    return count;
}
