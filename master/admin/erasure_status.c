/* Reports on erasure coding in the status; see erasure_status.h. */
#include "master/admin/erasure_status.h"

#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "master/admin/status_shards.h"
#include "master/config.h"
#include "master/context.h"
#include "master/health/health.h"
#include "master/repair/census/census.h"
#include "master/repair/erasure/conversion.h"
#include "master/volumes/placement/code_warning.h"

static const struct json *part_of(const struct shard_responses *all, size_t shard)
{
    return json_member(all->list[shard].json, "erasure");
}

/* The next three functions combine the member `name` of all shards' statuses. The last argument is
 * this master's value, which is used alone if `all` is NULL. */

static code_set join_codes(const struct shard_responses *all, const char *name, code_set codes)
{
    for (size_t i = 0; all && i < all->map->count; i++)
        codes |= code_set_read(json_member(part_of(all, i), name));
    return codes;
}

static void put_number(struct buf *out, const struct shard_responses *all, const char *name,
                       uint64_t number)
{
    json_put_uint(out, name, all ? status_fold(all, "erasure", name, STATUS_SUM) : number);
}

static void put_text(struct buf *out, const struct shard_responses *all, const char *name,
                     const char *text)
{
    for (size_t i = 0; all && i < all->map->count && !*text; i++)
        text = string_member(part_of(all, i), name);
    json_put_text(out, name, text);
}

void erasure_status_json(const struct master *master, const struct shard_responses *all,
                         const struct census_report *census, struct buf *out)
{
    const struct config *config = master->config;
    const struct census_count *clients = &census->count, *own = &census->internal;
    code_set stored = join_codes(all, "stored_codes", clients->codes | own->codes);
    struct conversion_report report;
    char code[CODE_TEXT], warning[CODE_WARNING_SIZE];
    if (!config->converts && !stored)
        return;
    conversion_report(master, &report);
    (void)code_warning(master, warning);
    json_open_object(out, "erasure");
    json_put_text(out, "code", config->converts ? code_text(config->erasure, code) : "");
    code_set_put(out, "stored_codes", stored);
    code_set_put(out, "lasting_codes",
                 join_codes(all, "lasting_codes", health_lasting_codes(master)));
    put_number(out, all, "coded_keys", clients->coded + own->coded);
    put_number(out, all, "awaiting_keys", clients->awaiting + own->awaiting);
    put_number(out, all, "awaiting_bytes", clients->awaiting_bytes + own->awaiting_bytes);
    put_number(out, all, "converted", report.converted);
    put_number(out, all, "failures", report.failures);
    put_number(out, all, "failed_proofs", report.failed_proofs);
    json_break(out);
    put_text(out, all, "waiting",
             report.yields_to_repair && !*report.waiting ? "repairs come first" : report.waiting);
    put_text(out, all, "failure", report.failure);
    json_put_text(out, "warning", warning);
    json_close_object(out);
    json_break(out);
}
