/* Reports on erasure coding in the status; see erasure_status.h. */
#include "master/admin/status/erasure_status.h"

#include "master/admin/status/status_shards.h"
#include "master/config.h"
#include "master/context.h"
#include "master/health/health.h"
#include "master/repair/census/census.h"
#include "master/repair/erasure/conversion.h"
#include "master/volumes/placement/code_warning.h"

static void list_codes(struct status_texts *texts, struct wire_memory *memory, code_set set)
{
    char text[CODE_TEXT];
    for (struct code code; code_set_take(&set, &code);)
        status_texts_add(texts, memory, code_text(code, text));
}

static void add_shard(struct status_erasure *sum, const struct status_erasure *shard)
{
    sum->coded_keys += shard->coded_keys;
    sum->awaiting_keys += shard->awaiting_keys;
    sum->awaiting_bytes += shard->awaiting_bytes;
    sum->converted += shard->converted;
    sum->failures += shard->failures;
    sum->failed_proofs += shard->failed_proofs;

    if (!*sum->waiting)
        sum->waiting = shard->waiting;
    if (!*sum->failure)
        sum->failure = shard->failure;
}

void erasure_status_fill(const struct master *master, const struct shard_statuses *shards,
                         const struct census_report *census, struct store_status *status)
{
    const struct config *config = master->config;
    const struct census_count *clients = &census->count, *own = &census->internal;
    struct status_erasure *erasure = &status->erasure;
    struct wire_memory *memory = &status->memory;
    code_set stored = clients->codes | own->codes;
    struct conversion_report report;
    char code[CODE_TEXT], warning[CODE_WARNING_SIZE];

    for (size_t i = 0; shards && i < shards->count; i++)
        stored |= status_code_set(&shards->list[i].erasure.stored_codes);
    status->has_erasure = config->converts || stored;
    if (!status->has_erasure)
        return;

    code_set lasting = health_lasting_codes(master);
    conversion_report(master, &report);
    (void)code_warning(master, warning);
    erasure->code = config->converts ? wire_copy(memory, code_text(config->erasure, code)) : "";
    erasure->waiting = report.yields_to_repair && !*report.waiting
                           ? "repairs come first"
                           : wire_copy(memory, report.waiting);
    erasure->failure = wire_copy(memory, report.failure);
    erasure->warning = wire_copy(memory, warning);

    /* The counts come from this master alone, or are summed over the shards. */
    if (!shards) {
        erasure->coded_keys = clients->coded + own->coded;
        erasure->awaiting_keys = clients->awaiting + own->awaiting;
        erasure->awaiting_bytes = clients->awaiting_bytes + own->awaiting_bytes;
        erasure->converted = report.converted;
        erasure->failures = report.failures;
        erasure->failed_proofs = report.failed_proofs;
    }
    for (size_t i = 0; shards && i < shards->count; i++) {
        add_shard(erasure, &shards->list[i].erasure);
        lasting |= status_code_set(&shards->list[i].erasure.lasting_codes);
    }

    list_codes(&erasure->stored_codes, memory, stored);
    list_codes(&erasure->lasting_codes, memory, lasting);
}
