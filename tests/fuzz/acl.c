/* ACLs: the input is read as a stored ACL, as an x-amz-grant- header and as a document. */
#include <string.h>

#include "common/base/buf.h"
#include "common/format/xml.h"
#include "master/buckets/acl_input.h"
#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    const struct acl stored = {(const char *)bytes, len};
    struct setting_error error;
    struct buf text = {}, out = {};
    struct xml *root;
    check(acl_is_public(stored) || !acl_granted(stored, NULL, true), "only groups are public");
    check(!acl_is_private(stored) || !acl_granted(stored, "ann", true), "private grants nothing");
    buf_add(&text, len ? stored.text : "", len);
    acl_begin(&out, "owner");
    if (acl_add_header(&out, ACL_READ, buf_text(&text), &error) && len < ACL_GRANTS_MAX)
        check(acl_is_valid((struct acl){out.data, out.len}), "a header yields a valid ACL");
    buf_truncate(&out, strlen("owner"));
    if (!xml_parse(&root, buf_text(&text), text.len) &&
        acl_add_document(&out, root, "owner", &error))
        check(acl_is_valid((struct acl){out.data, out.len}), "a document yields a valid ACL");
    xml_free(root);
    buf_free(&text);
    buf_free(&out);
    return 0;
}
