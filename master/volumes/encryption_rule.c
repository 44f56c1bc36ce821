/* The rule that chooses between the store's key, the disks' own encryption and a refusal. */
#include "master/volumes/encryption_rule.h"

enum encryption_choice encryption_choose(const struct encryption_facts *facts)
{
    /* A store that has begun to use its key keeps doing so, whatever its disks declare. */
    bool wants_key = facts->has_key_ring || facts->any_undeclared;
    if (wants_key && facts->key_use == KEY_USE_POSSIBLE)
        return ENCRYPT_WITH_KEY;
    if (wants_key && facts->key_use == KEY_USE_UNKNOWN)
        return ENCRYPT_LATER;

    /* Without a key ring, a default stems from a time when all disks were declared. It blocks no
     * upload, and the status warns of it. */
    bool insists = facts->is_requested || facts->has_key_ring;
    if (!insists || facts->allows_unencrypted)
        return ENCRYPT_NOTHING;
    if (facts->any_undeclared)
        return ENCRYPT_REFUSED;

    /* A volume that has never responded does not block the upload, unless none has. */
    return facts->any_declared ? ENCRYPT_NOTHING : ENCRYPT_LATER;
}
