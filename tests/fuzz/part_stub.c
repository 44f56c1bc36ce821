/* The line of a stub means the same after it has been written again. */
#include "common/format/objects/part_stub.h"

#include <string.h>

#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    char *text = len ? strndup((const char *)bytes, len) : NULL;
    struct part_stub stub, again;
    if (text && part_stub_parse(text, &stub)) {
        char line[PART_STUB_LINE];
        part_stub_format(stub.offset, stub.path, line);
        check(part_stub_parse(line, &again), "the new line is valid");
        check(again.offset == stub.offset && !strcmp(again.path, stub.path), "it means the same");
    }

    free(text);
    return 0;
}
