/* Lets owners.py call the rule in master/volumes/owners/ownership.c. The arguments are plain
 * values, so that Python need not describe any struct again. */
#include <stdio.h>

#include "common/format/owner.h"
#include "master/volumes/owners/ownership.h"

/* Returns an enum ownership, or -1 if `owner` or `turn` cannot be parsed. `last` is -1 if the
 * owner's epoch is unknown. */
int judge(const char *owner, const char *store, const char *location, const char *turn,
          long long last, bool fresh, bool restored);
int judge(const char *owner, const char *store, const char *location, const char *turn,
          long long last, bool fresh, bool restored)
{
    char why[OWNERSHIP_WHY];
    struct owner has = {.store = ""};
    struct ownership_case is = {.owner = &has,
                                .store = store,
                                .master = "m:1",
                                .location = location,
                                .volume = location,
                                .has_epoch = true,
                                .knows_epoch = last >= 0,
                                /* This is ignored if the epoch is unknown. */
                                .last = (uint64_t)last,
                                .fresh = fresh,
                                .restored = restored};
    if ((owner[0] && !owner_parse(&has, owner)) || !owner_parse_epoch(&is.epoch, turn))
        return -1;
    return (int)ownership_judge(&is, why);
}
