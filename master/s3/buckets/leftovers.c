/* Removes the settings that remain of a bucket that no longer exists. leftovers.h explains how they
 * arise. */
#include "master/s3/buckets/leftovers.h"

#include <string.h>

#include "master/s3/buckets/bucket_settings.h"
#include "master/s3/operations.h"
#include "master/s3/s3.h"

/* Handles the result of the change. If another change came first, the removal starts over. */
static void removed(void *arg, enum status st, const struct setting_error *error)
{
    struct leftovers *leftovers = arg;
    if (leftovers->only_advances && (st == ST_NO_SPACE || st == ST_UNAVAILABLE))
        st = ST_OK; /* Deletes still work on a full store. */

    if (strcmp(error->code, SETTINGS_OVERTAKEN) != 0) {
        if (s3_check_settings_change(leftovers->s3, st, error))
            leftovers->done(leftovers->s3, ST_NOT_FOUND);
    } else if (++leftovers->attempts < SETTINGS_ATTEMPTS_MAX) {
        s3_remove_leftovers(leftovers->s3, leftovers->done);
    } else {
        s3_refuse(leftovers->s3, S3_SlowDown, SETTINGS_CONTESTED);
    }
}

/*
 * Removes the leftovers if the lookup has not found the bucket. The change is conditional, so that
 * it spares the settings of a bucket that has been created since the lookup.
 */
static void remove_if_missing(struct s3 *s3, enum status st)
{
    struct leftovers *leftovers = s3->state;
    struct settings_change change = {.is_conditional = true, .if_number = leftovers->number};
    for (enum setting i = 0; i < SETTING_COUNT; i++)
        if (s3_settings(s3)->text[i] && (leftovers->ends_deletion || setting_keeps_bucket(i))) {
            change.text[i] = "";
            change.clear = leftovers->ends_deletion;
        }

    leftovers->only_advances = leftovers->ends_deletion && !change.clear;
    if (st == ST_NOT_FOUND)
        s3_start_settings_change(s3, &change, removed, leftovers);
    else
        leftovers->done(s3, st);
}

void s3_remove_leftovers(struct s3 *s3, leftovers_done *done)
{
    struct leftovers *leftovers = s3->state;
    leftovers->number = s3_settings(s3)->number;
    leftovers->done = done;

    /*
     * Even without leftovers, a deletion advances an existing number, and `needs_number` creates a
     * first one.
     */
    bool changes_number = leftovers->number ? leftovers->ends_deletion : leftovers->needs_number;
    if (s3_settings_keep_bucket(s3) || changes_number)
        s3_find_bucket_eager(s3, &s3->key, false, remove_if_missing);
    else
        done(s3, ST_OK);
}

void s3_end_without_leftovers(struct s3 *s3, leftovers_done *done)
{
    struct leftovers *leftovers = s3_state(s3, sizeof *leftovers, NULL);
    leftovers->ends_deletion = true;
    s3_remove_leftovers(s3, done);
}
