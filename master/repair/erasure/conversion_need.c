/* Decides which objects await conversion. See conversion_need.h. */
#include "master/repair/erasure/conversion_need.h"

#include "common/base/buf.h"
#include "common/format/objects/meta.h"
#include "common/format/objects/version.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/replicas/fragment_calls.h"

/* Returns true if the key holds a client's object, and not a sidecar or another internal object.
 * Noncurrent versions count as clients' objects, although their keys are internal. */
static bool is_client_object(const char *key, size_t len)
{
    struct version_parts parts;
    (void)version_key_split(key, len, &parts);
    return parts.id.kind != VERSION_SIDECAR && !key_is_internal(parts.key, parts.len);
}

/*
 * An object stays replicated if it is small or unlinked, if the index does not know its MD5 or its
 * size, or if its headers do not fit into a fragment. Old and locked versions are converted like
 * current objects.
 *
 * Fragments of another code are decoded even if the object is unlinked or small, because they could
 * otherwise hold up a drain for ever.
 */
bool conversion_wants_view(const struct config *config, const char *key, size_t key_len,
                           const struct record_view *view, const struct meta *meta)
{
    bool has_replica = false;
    for (size_t i = 0; config->converts && i < view->location_count; i++) {
        if (!label_is_fragment(view->labels[i]))
            has_replica = true;
        else if (!code_equal(view->labels[i].code, config->erasure))
            return true;
    }

    return has_replica && config->erasure.data && view->state == KEY_LIVE && view->md5[0] && meta &&
           meta->stored_size > config->erasure_above && !naming_is_marker(view->naming) &&
           is_client_object(key, key_len) && fragment_headers_fit(meta, config->erasure);
}

bool conversion_wants_record(const struct config *config, const struct key *key,
                             const struct record *rec, const struct meta *meta)
{
    if (record_is_acknowledged_loss(rec))
        return false;

    struct record_view view = {
        .state = rec->state, .naming = rec->naming, .location_count = rec->location_count};
    for (size_t i = 0; i < rec->location_count; i++)
        view.labels[i] = record_file(rec, i).label;
    if (rec->md5[0] || record_awaits_md5(rec))
        view.md5[0] = '0'; /* It matters only that there is an MD5. */
    return conversion_wants_view(config, key->bytes, key->len, &view, meta);
}

bool conversion_wants(const struct master *master, const struct key *key, const struct record *rec)
{
    if (!master->config->converts || !rec->location_count)
        return false;

    SCOPED_BUF text = {};
    struct meta meta;
    enum status st = index_get_meta(master->index, key, rec, &text, &meta);
    return (st && st != ST_NOT_FOUND) ||
           conversion_wants_record(master->config, key, rec, st ? NULL : &meta);
}
