/* Compares the files and tombstones of a returned volume with a record (returned_rule.h). */
#include "master/repair/audit/returned_rule.h"

#include <string.h>

#include "common/base/text.h"
#include "master/replicas/surplus.h"

/* A file of the current version agrees even if the record does not list it, because the object may
 * need it. The removal rule (surplus.h) decides that later. */
enum returned_verdict returned_judge_file(const struct record *rec,
                                          const struct returned_file *found)
{
    const struct replica_file *file = found->file;
    if (!surplus_applies(rec, file->generation))
        return surplus_is_garbage(rec, file) ? RETURNED_AGREES : RETURNED_UNKNOWN;

    /* Both histories may have created the key, and only generation 0 is used more than once. */
    bool has_both_md5s = rec->md5[0] && found->object_md5[0];
    if (!file->generation && has_both_md5s && strcmp(rec->md5, found->object_md5) != 0)
        return RETURNED_OTHER_CONTENT;

    return found->is_unlinked && rec->state == KEY_LIVE ? RETURNED_NOT_UNLINKED : RETURNED_AGREES;
}

bool returned_knows_tombstone(const struct record *rec, const char *location)
{
    return text_is_listed(rec->holders, rec->holder_count, location) ||
           text_is_listed(rec->maybes, rec->maybe_count, location);
}
