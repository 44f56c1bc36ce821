/* A membership record that is accepted is unchanged after it is written and parsed again. */
#include "tools/larder/server/disks/membership.h"

#include "common/base/buf.h"
#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    char self[IDENTITY_SIZE + 1];
    const char *why = NULL;
    struct buf first = {}, second = {};
    struct membership *record = membership_parse((const char *)bytes, len, self, &why);
    check(!record != !why, "there is either a record or a reason");
    if (!record)
        return 0;
    membership_format(record, self, &first);
    struct membership *again = membership_parse(buf_text(&first), first.len, self, &why);
    check(again != NULL, "it parses again");
    membership_format(again, self, &second);
    check(buf_equal(&first, &second), "it is unchanged");
    membership_free(record);
    membership_free(again);
    buf_free(&first);
    buf_free(&second);
    return 0;
}
