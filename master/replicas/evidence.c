/* Asks the volumes about a record's files, and decides what each response proves. */
#include "master/replicas/evidence.h"

#include <string.h>

uint64_t evidence_files_on(struct volumes *volumes, const struct record *rec,
                           bool (*test)(enum volume_state state))
{
    uint64_t files = 0;
    for (size_t i = 0; i < rec->location_count; i++)
        if (test(volumes_state(volumes, rec->locations[i])))
            files |= file_bit(i);
    return files;
}

void evidence_ask(struct worker *worker, const char *request, const char *method,
                  const struct key *key, const struct record *rec, uint64_t files,
                  unsigned timeout_ms, fanout_done *done, void *arg)
{
    struct fanout_item items[RECORD_REPLICAS_MAX];
    size_t count = 0;
    for (size_t i = 0; i < rec->location_count; i++)
        if (files & file_bit(i))
            items[count++] = (struct fanout_item){rec->locations[i], rec->generation, rec->naming,
                                                  rec->labels[i], NULL};

    fanout_start(worker, request, method, key, items, count, timeout_ms, done, arg);
}

/* Returns whether a fragment is sealed, which means that it has its manifest. The manifest must
 * match the file's code, MD5 and length, and the record's manifest if there is one. */
static bool has_valid_fragment_seal(const struct record *rec, struct label label,
                                    const struct fanout_response *response)
{
    const struct manifest *seal = &response->manifest;
    const struct manifest *recorded = record_manifest(rec, label.code);
    return response->is_sealed_fragment && code_equal(seal->code, label.code) &&
           strcmp(seal->fragments[label.number - 1], response->md5) == 0 &&
           response->length == (int64_t)label_file_size(label, seal->size) &&
           (!recorded || manifest_equal(recorded, seal));
}

enum evidence evidence_of(const struct record *rec, struct label label,
                          const struct fanout_response *response)
{
    if (response->st || (response->http != 200 && response->http != 404))
        return EVIDENCE_NONE;
    if (response->http == 404)
        return EVIDENCE_ABSENT;
    if (label_is_fragment(label) && !has_valid_fragment_seal(rec, label, response))
        return EVIDENCE_DIFFERENT;

    const char *md5 = label_is_fragment(label) ? response->manifest.md5 : response->md5;
    if (!rec->md5[0] || !md5[0])
        return EVIDENCE_PLAUSIBLE;
    return strcmp(rec->md5, md5) == 0 ? EVIDENCE_PROVEN : EVIDENCE_DIFFERENT;
}

bool evidence_confirms(const struct record *rec, size_t i, enum evidence found)
{
    struct label label = rec->labels[i];

    return found >= EVIDENCE_PLAUSIBLE && !(rec->bad.corrupt & file_bit(i)) &&
           (!label_is_fragment(label) || record_manifest(rec, label.code));
}
