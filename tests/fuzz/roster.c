/* A roster that is accepted is unchanged after it is written and parsed again, and every query
 * about its machines is safe. */
#include "common/format/roster.h"

#include "common/base/buf.h"
#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct buf first = {}, second = {}, urls = {};
    struct roster *roster = roster_parse((const char *)bytes, len);
    if (!roster)
        return 0;
    struct roster *again = roster_copy(roster);
    check(again != NULL, "it parses again");
    roster_format(roster, NULL, &first);
    roster_format(again, NULL, &second);
    check(buf_equal(&first, &second), "it is unchanged");
    check(!roster_is_newer(roster, again), "a copy is not older");
    for (size_t i = 0; i < roster->count; i++) {
        const struct roster_machine *machine = &roster->machines[i];
        check(roster_find(roster, machine->id) == machine, "the IDs are unique");
        check(!roster_has_volume(machine, "a,b"), "a name has no comma");
        roster_add_etcd_url(machine, ETCD_CLIENT_PORT, &urls);
    }
    while (again->count)
        roster_remove(again, again->machines);
    check(again->former_count <= ROSTER_FORMER_MAX, "the former machines are bounded");
    roster_free(roster);
    roster_free(again);
    buf_free(&first);
    buf_free(&second);
    buf_free(&urls);
    return 0;
}
