/* Writes and reads the address of a host name; see resolved_name.h. */
#include "common/protocol/resolved_name.h"

#include "common/base/json.h"
#include "common/protocol/wire.h"

#define MEMBER "resolved"

void resolved_name_write(struct buf *out, const char *address)
{
    struct wire wire = wire_writer(out);
    wire_text(&wire, MEMBER, &address);
    wire_end_line(&wire);
}

const char *resolved_name_read(const struct json *json)
{
    return json_member(json, MEMBER) ? string_member(json, MEMBER) : NULL;
}
