/*
 * Placement decides which volumes store an object. It uses rendezvous hashing. Each volume gets the
 * score MD5(key + volume name). Without zones and weights, the N volumes with the highest scores
 * store the N replicas, exactly as in minikeyvalue. larder-design(7), 'Placement', describes the
 * general case.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/hashes/md5.h"
#include "common/base/status.h"
#include "common/format/objects/key.h"

enum {
    VOLUME_NAME_MAX = 255,  /* The maximum length of a volume's name in bytes. */
    PLACEMENT_BEST_MAX = 16 /* The largest value of --replicas. */
};

/* The maximum number of disks per volume. A volume server accepts only the names sv00 to svFFF. */
enum { PLACEMENT_SUBVOLUMES_MAX = 0x1000 };

/* A replica location, which is a volume and one of its disks. */
struct location {
    size_t volume; /* The volume's index in the caller's list. */
    /* The volume's name, followed by "/svXX" if volumes have several disks. */
    char name[VOLUME_NAME_MAX + 16];
};

/*
 * Ranks all `count` volumes for `key`, and writes their replica locations to `locations`, best
 * first. `subvolumes` is the number of disks per volume, and is at least 1. Returns ST_INTERNAL if
 * an MD5 could not be computed. This function is thread-safe.
 *
 * The ranking depends only on the names, and not on their order in the list. All masters therefore
 * compute the same ranking, and a new volume takes over only the keys for which it ranks high.
 */
[[nodiscard]] enum status placement_rank(const struct key *key, const char *const *volumes,
                                         size_t count, unsigned subvolumes,
                                         struct location *locations);
/* Like placement_rank(), with each volume's effective weight (shares.h) in `weights`. A volume
 * ranks first for a share of the keys that is proportional to its weight. If the weights are equal,
 * or `weights` is NULL, the result is that of placement_rank(). */
[[nodiscard]] enum status placement_rank_weighted(const struct key *key, const char *const *volumes,
                                                  const uint64_t *weights, size_t count,
                                                  unsigned subvolumes, struct location *locations);

/* What decides a volume's rank for a key. The lower cost wins, and then the higher score. */
struct placement_rating {
    uint64_t cost;
    unsigned char score[MD5_SIZE];
};

/* A volume, as placement_offer() needs it. */
struct placement_volume {
    const char *name; /* The caller owns the string. */
    size_t len;
    size_t zone;     /* Any number that is equal for the volumes of one zone. */
    uint64_t weight; /* It may be 0 for all volumes if their weights are equal, which saves time. */
};

/* The volumes that get a key's replicas, among those passed to placement_offer() so far. They are
 * spread over the zones as evenly as possible, and are listed in the order of their ranks. */
struct placement_best {
    size_t limit; /* How many volumes to keep, at most PLACEMENT_BEST_MAX. */
    size_t count; /* The number of entries in `list`. */
    struct {
        struct placement_rating rating;
        struct placement_volume volume;
    } list[PLACEMENT_BEST_MAX + 1];
};

/* Adds a volume to `best` if it ranks high enough, without allocating memory. Before the first
 * call, zero `best` and set its `limit`. The name must outlive `best`. Returns ST_INTERNAL if the
 * MD5 could not be computed. */
[[nodiscard]] enum status placement_offer(struct placement_best *best, const struct key *key,
                                          const struct placement_volume *volume);
/* Returns whether `location` is the replica location of entry `i` in `best`. */
[[nodiscard]] bool placement_matches(const struct placement_best *best, size_t i,
                                     unsigned subvolumes, const char *location);

/* Works like address_volume_name(), but returns a status: ST_OK or ST_BAD_REQUEST. */
[[nodiscard]] enum status placement_volume_name(const char *text, size_t len,
                                                char name[VOLUME_NAME_MAX + 1]);
