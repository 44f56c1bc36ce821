/*
 * Decides whether a TARGET may be used. The job prunes the files that the store no longer needs, so
 * TARGET must be empty, or be a copy of that store.
 */
#include "tools/larder/offsite/target_rules.h"

#include <string.h>

enum target_verdict target_rules_judge(const struct target_facts *facts)
{
    /* Converting a mirror makes every file the copy's own, and a mirror has no files at its top.
     * Any other copy has objects outside buckets there, and never prunes a user's file. */
    bool adopts_files = facts->is_mirror || facts->marker == MARKER_NONE;
    if (adopts_files && facts->has_files)
        return TARGET_HAS_OTHER_FILES;
    if (facts->marker == MARKER_OF_STORE)
        return TARGET_USABLE;

    /* TARGET is empty. If it once had this machine's marker, its disk is probably not mounted. */
    if (facts->marker == MARKER_NONE && !facts->has_folders)
        return facts->is_configured ? TARGET_VANISHED : TARGET_USABLE;

    /* TARGET may hold a copy that is not marked as this store's, so it needs --take-over. */
    if (facts->is_store_empty)
        return TARGET_AWAITS_RESTORE;
    if (facts->marker == MARKER_OF_OTHER_STORE && !facts->takes_over)
        return TARGET_OF_OTHER_STORE;
    if (facts->marker == MARKER_LOST && !facts->takes_over)
        return TARGET_OF_UNKNOWN_STORE;
    if (adopts_files && facts->has_stray_folders)
        return TARGET_HAS_OTHER_FILES;
    return facts->takes_over ? TARGET_USABLE : TARGET_MADE_BY_HAND;
}

bool target_rules_admit(const char *marked, const char *job)
{
    return !*marked || !strcmp(marked, job);
}
