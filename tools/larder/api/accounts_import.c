/* Sends an export of access keys to a master, and prints what it has imported. */
#include "tools/larder/api/accounts_import.h"

#include <inttypes.h>

#include "common/access/accounts/account_export.h"
#include "common/base/json.h"
#include "common/protocol/wire.h"
#include "tools/larder/api/accounts.h"
#include "tools/larder/terminal/output.h"

static void print_report(const struct account_import_report *report)
{
    say("%s", report->notes);
    say("Access keys, groups and policies: %" PRIu64 " added, %" PRIu64 " already present, %" PRIu64
        " revoked, %" PRIu64 " refused.\n",
        report->added, report->kept, report->revoked, report->refused);

    if (report->added)
        output_note("A new store knows no revocations. If you have removed, rotated or restricted "
                    "an access key since the export, do that again now; see 'larder key list'.");
}

bool accounts_import_export(struct client *client, const struct buf *export, enum import_mode mode,
                            struct buf *why)
{
    static const char *const queries[] = {[IMPORT_CHECKED] = "import",
                                          [IMPORT_WITH_TAGS] = "import&tagged",
                                          [IMPORT_FORCED] = "import&force"};
    struct accounts_call call = {
        .query = queries[mode], .body = export, .is_repeatable = true, .retries = true};
    SCOPED_JSON *json = accounts_call(client, &call, why);
    if (!json)
        return false;

    struct wire_memory memory = {};
    struct wire wire = wire_reader(json, &memory);
    struct account_import_report report = {};
    wire_account_import_report(&wire, &report);
    print_report(&report);
    wire_memory_free(&memory);

    if (report.refused)
        buf_adds(why, "the import is incomplete, because the refused entries could allow more than "
                      "before. Correct the causes and run the command again, or create those "
                      "access keys with 'larder key add'");
    return !report.refused;
}
