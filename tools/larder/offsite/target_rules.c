/*
 * Decides whether a TARGET may be used. The copy deletes whatever the store lacks, so TARGET must
 * be empty, or be a copy of that store.
 */
#include "tools/larder/offsite/target_rules.h"

enum target_verdict target_rules_judge(const struct target_facts *facts)
{
    bool is_of_other_store = facts->marker == MARKER_OF_OTHER_STORE;
    if (facts->has_files)
        return TARGET_HAS_OTHER_FILES;
    if (facts->marker == MARKER_OF_STORE)
        return TARGET_USABLE;

    /* TARGET is empty. If it once had this machine's marker, its disk is probably not mounted. */
    if (!is_of_other_store && !facts->has_folders)
        return facts->is_configured ? TARGET_VANISHED : TARGET_USABLE;

    /* TARGET may hold a copy that is not marked as this store's, so it needs --take-over. */
    if (facts->is_store_empty)
        return TARGET_AWAITS_RESTORE;
    if (is_of_other_store && !facts->takes_over)
        return TARGET_OF_OTHER_STORE;
    if (facts->has_stray_folders)
        return TARGET_HAS_OTHER_FILES;
    return facts->takes_over ? TARGET_USABLE : TARGET_MADE_BY_HAND;
}
