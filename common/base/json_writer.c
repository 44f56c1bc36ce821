/* Appends JSON values to a buffer, with the commas between them. json_add_string() escapes
 * strings. */
#include "common/base/json_writer.h"

#include <math.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"

/* Adds whatever precedes a value: a comma and the member's name. */
static void begin_value(struct buf *out, const char *name)
{
    size_t end = out->len;
    while (end && out->data[end - 1] == '\n')
        end--;
    bool had_break = end < out->len;
    if (end && out->data[end - 1] != '{' && out->data[end - 1] != '[') {
        buf_truncate(out, end);
        buf_add(out, ",\n", had_break ? 2 : 1);
    }

    if (name) {
        json_add_string(out, name, strlen(name));
        buf_addc(out, ':');
    }
}

void json_begin(struct buf *out)
{
    buf_addc(out, '{');
}

void json_open_object(struct buf *out, const char *name)
{
    json_put_raw(out, name, "{");
}

void json_close_object(struct buf *out)
{
    buf_addc(out, '}');
}

void json_open_array(struct buf *out, const char *name)
{
    json_put_raw(out, name, "[");
}

void json_close_array(struct buf *out)
{
    buf_addc(out, ']');
}

void json_put_text(struct buf *out, const char *name, const char *text)
{
    if (text)
        json_put_bytes(out, name, text, strlen(text));
    else
        json_put_raw(out, name, "null");
}

void json_put_bytes(struct buf *out, const char *name, const void *bytes, size_t len)
{
    begin_value(out, name);
    json_add_string(out, bytes, len);
}

void json_put_uint(struct buf *out, const char *name, uint64_t number)
{
    begin_value(out, name);
    buf_add_number(out, number);
}

void json_put_int(struct buf *out, const char *name, int64_t number)
{
    begin_value(out, name);
    if (number < 0)
        buf_addc(out, '-');
    buf_add_number(out, number < 0 ? 0 - (uint64_t)number : (uint64_t)number);
}

void json_put_decimal(struct buf *out, const char *name, double number, int digits)
{
    begin_value(out, name);
    if (isfinite(number))
        buf_addf(out, "%.*f", digits, number);
    else
        buf_adds(out, "null");
}

void json_put_bool(struct buf *out, const char *name, bool value)
{
    json_put_raw(out, name, value ? "true" : "false");
}

void json_put_raw(struct buf *out, const char *name, const char *json)
{
    begin_value(out, name);
    buf_adds(out, json);
}

void json_break(struct buf *out)
{
    buf_addc(out, '\n');
}
