/* Each release that extends the policy language has a level. The masters announce their level to
 * each other, because a master refuses every request that is governed by a policy above its level.
 */
#ifndef LARDER_COMMON_POLICY_LEVEL_H
#define LARDER_COMMON_POLICY_LEVEL_H

enum policy_level {
    POLICY_LEVEL_1_3,
    POLICY_LEVEL_1_4,
    POLICY_LEVEL_1_5, /* This level adds the keys for conditional writes. */
    POLICY_LEVEL_OWN = POLICY_LEVEL_1_5
};

/* Returns the last release that refuses the policies of a level above POLICY_LEVEL_1_3. */
static inline const char *policy_level_refused_by(enum policy_level level)
{
    return level == POLICY_LEVEL_1_4 ? "1.3.0" : "1.4.0";
}

#endif
