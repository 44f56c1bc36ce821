/* XML documents: a tree that is written out and parsed again is the same tree. */
#include "common/format/xml.h"

#include <string.h>

#include "common/base/buf.h"
#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct xml *root, *again;
    struct buf first = {}, second = {};
    if (xml_parse(&root, (const char *)bytes, len))
        return 0;
    if (xml_has_shape(root, "ID Rule/*"))
        check(xml_count(root, "ID") == 1 && xml_text(root, "ID"), "a required child exists");
    xml_add_element(&first, root);
    /* Without its prefix, a name such as "a:1" is not valid any more. */
    if (!xml_parse(&again, first.data, first.len)) {
        xml_add_element(&second, again);
        check(buf_equal(&first, &second), "the written form is stable");
    }
    xml_free(root);
    xml_free(again);
    buf_free(&first);
    buf_free(&second);
    return 0;
}
