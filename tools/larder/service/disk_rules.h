/* The rules by which `larder disk` and `larder join` accept or refuse a change. They do no I/O. */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct membership;
struct status_availability;
struct status_machine;
struct store_status;
struct volume_list;

/* Returns whether `path` is below one of the directories in a value of ReadWritePaths=. */
[[nodiscard]] bool disk_rules_is_writable(const char *path, const char *writable);
/* Returns whether a new directory on the root file system suggests that its disk is not mounted.
 * `has_mounted_neighbor` says that another directory of the machine is on another file system. */
[[nodiscard]] bool disk_rules_seems_unmounted(const char *path, bool has_mounted_neighbor);

enum refill { REFILL_NONE, REFILL_NEEDED, REFILL_UNKNOWN };

/* Says whether the store has yet to restore replicas that it has lost. Only a complete count of its
 * replicas can rule that out. */
[[nodiscard]] enum refill disk_rules_refill(const struct store_status *status,
                                            const struct volume_list *volumes);
/* Returns how many replicas of each object a refill of the machine at `host` can be expected to
 * reach while other machines are absent, or while the store has too few volumes. Returns 0 if
 * nothing of that kind keeps an object from having all its `replicas`, or if `host` itself lacks a
 * volume. */
[[nodiscard]] unsigned disk_rules_reachable_replicas(const struct volume_list *volumes,
                                                     unsigned replicas, const char *host);
/* Returns the free bytes that a disk needs to be filled again beside its old files. `objects` is
 * the size of one replica of every object. */
[[nodiscard]] uint64_t disk_rules_refill_space(uint64_t total, uint64_t used, uint64_t objects);
/* Returns whether the store's layout survives the loss of this many more disks. This stands in for
 * a count of the objects if the only index is lost too. */
[[nodiscard]] bool disk_rules_survives(const struct membership *members, size_t lost);

/* Returns whether the store may stop without `machine`, which is an item of `availability`. */
[[nodiscard]] bool disk_rules_is_critical(const struct status_availability *availability,
                                          const struct status_machine *machine);

/* Whom a restart of this machine's service interrupts, in ascending order. */
enum restart_effect {
    INTERRUPTS_NOBODY,  /* The service is not running. */
    INTERRUPTS_MACHINE, /* The other machines serve every request. */
    INTERRUPTS_SOME,    /* The store continues, but may need this machine for some objects. */
    INTERRUPTS_UNKNOWN, /* The store has not said whether it needs this machine. */
    INTERRUPTS_STORE
};

/* Judges the restart of a running machine. `address` is its address in the roster, or "". */
enum restart_effect disk_rules_restart_effect(const struct store_status *status,
                                              const char *address);
