/* Parses the input as a file of webhook targets. Nothing that is accepted may break a request. */
#include <string.h>

#include "common/base/buf.h"
#include "common/format/webhook_targets.h"
#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    static struct webhook_targets targets;
    struct buf why = {};
    bool valid = webhook_targets_parse(&targets, (const char *)bytes, len, &why);
    check(valid == !why.len, "a refusal has a cause");
    for (size_t i = 0; valid && i < targets.count; i++) {
        const struct webhook_target *target = &targets.list[i];
        check(!i || strcmp(target[-1].name, target->name) < 0, "the names are sorted and differ");
        check(!strncmp(target->url, "http", 4) && !strpbrk(target->url, " \r\n#"),
              "the URL fits in a request line");
        check(!strpbrk(target->token, "\r\n"), "the token fits in a header");
    }
    buf_free(&why);
    return 0;
}
