/* Tags, locks and their dates: whatever is accepted can be written and read back unchanged. */
#include "common/format/objects/properties.h"

#include <string.h>

#include "common/base/buf.h"
#include "common/format/iso_time.h"
#include "common/format/objects/tags.h"
#include "tests/fuzz/fuzz.h"

static void check_tags(const char *text)
{
    struct buf tags = {}, again = {};
    if (!tags_add_header(&tags, text)) {
        check(!strpbrk(buf_text(&tags), " \r\n"), "a tag set fits on a header line");
        check(!tags_add_header(&again, buf_text(&tags)) && buf_equal(&tags, &again),
              "a stored tag set is read back unchanged");
    }
    check(!tags_have(text, "a", "b") || tags_count(text), "a tag that is found is counted");
    buf_free(&tags);
    buf_free(&again);
}

static void check_lock(const char *text)
{
    struct buf lines = {};
    struct object_lock lock, again;
    char value[RETENTION_TEXT];
    if (object_lock_read(&lock, text)) {
        properties_replace(&lines, text, PROPERTY_RETENTION,
                           retention_encode(&lock.retention, value));
        check(object_lock_read(&again, buf_text(&lines)) && again.hold == lock.hold &&
                  again.retention.mode == lock.retention.mode &&
                  again.retention.until_ms == lock.retention.until_ms,
              "a lock is read back unchanged");
    }
    buf_free(&lines);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct buf text = {};
    char time[ISO_TIME_TEXT];
    uint64_t ms, again;
    buf_add(&text, bytes, len);
    check_tags(buf_text(&text));
    check_lock(buf_text(&text));
    if (iso_time_parse(buf_text(&text), &ms))
        check(iso_time_parse(iso_time_text(ms, time), &again) && again == ms,
              "a time is read back unchanged");
    buf_free(&text);
    return 0;
}
