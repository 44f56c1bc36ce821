/* Enters the result of a repair in a key's record: its remaining files, and its flags. */
#include "master/replicas/place_result.h"

#include "common/base/loop.h"
#include "master/volumes/volumes.h"

enum status place_result_files(struct record *rec, const struct object_file *list, size_t count,
                               uint64_t grace_ms)
{
    uint64_t due = loop_wall_ms() + grace_ms;
    for (size_t i = 0; i < rec->location_count; i++) {
        struct object_file file = record_file(rec, i);
        bool listed = false;
        for (size_t j = 0; j < count && !listed; j++)
            listed = object_file_equal(list[j], file);
        if (!listed)
            record_add_late_garbage(rec, rec->generation, rec->naming, file, due);
    }

    enum status st = ST_OK;
    if (count)
        st = record_set_files(rec, list, count);
    for (size_t i = 0; i < rec->location_count; i++)
        record_drop_garbage(rec, rec->generation, record_file(rec, i));
    return st;
}

bool place_result_resolves_doubts(struct volumes *volumes, const struct record *rec, uint64_t files,
                                  uint64_t confirmed)
{
    bool any = false;
    for (size_t i = 0; i < rec->location_count; i++) {
        const char *location = rec->locations[i];
        if (!(files >> i & 1) || !volumes_in_doubt(volumes, location, record_suspect_since(rec)))
            continue;

        /* With a time of 0, volumes_in_doubt() is true only while the disk's sweep has not
         * ended. */
        if (!(confirmed >> i & 1) || volumes_in_doubt(volumes, location, 0))
            return false;
        any = true;
    }
    return any;
}

void place_result_flags(struct record *rec, bool under_replicated, bool suspect)
{
    rec->under_replicated = under_replicated;
    rec->suspect = suspect;
    if (!under_replicated && !suspect)
        rec->since = 0;
    else if (!rec->since)
        rec->since = loop_wall_ms();
}
