/*
 * This module detects that a disk has been replaced, and tracks the disks that an operator has
 * given up as lost.
 *
 * Each master remembers two numbers for each disk, which together are called its "memory" of the
 * disk. The "mark" is derived from the disk's identity. The "stamp" is the disk's last write stamp,
 * a number that rises as objects are written (volume/disk/write_stamp.h).
 *
 * The memory is saved in the index (disk_memory.h), but not with a normal commit. A commit raises
 * the index's sequence number, and the disks record that number. So if the memory were committed, a
 * copy of an idle index would look outdated although no key had changed.
 *
 * If a health check reports a different mark, or stamps that reveal an older copy of the disk, the
 * replicas on the disk cannot be trusted. The following happens then:
 *
 * 1. The leader commits the replacement, which makes every master's memory of the disk obsolete.
 *    The disk is now "unswept", and all its replicas count as missing.
 * 2. A scan of the index, called a "sweep", flags every key that has a replica on the disk as
 *    suspect.
 * 3. The time at which the sweep ended is stored. From then on, a replica on the disk counts as
 *    missing only while its key is suspect. The janitor recreates the missing replicas.
 *
 * Each step is durable, so the work resumes after a restart or a change of leader. Each shard goes
 * through the steps for its own keys. The volume's own directory (its --dir, which contains sv00,
 * sv01 and so on) is tracked like a disk. If that directory is replaced, all of the volume's disks
 * count as replaced. The queries for other modules are declared in volumes.h.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "master/volumes/volumes.h"

struct json;
struct volume;

/* Returns a disk's number: N + 1 for "svN" (hexadecimal), and 0 for any other name, such as that of
 * the volume's own directory. A number below VOLUME_DISKS can be used as an index into the per-disk
 * arrays of struct volume_facts. */
size_t disks_number(const char *name);

/* If `text` is "VOLUME/svXX" for a volume of the store, returns the disk's number and copies the
 * volume's name to `name`. Otherwise returns 0. */
size_t disks_find(struct volumes *volumes, const char *text, char name[VOLUME_NAME_MAX + 1]);

/* Returns true if the volume's last report said that this disk is missing. */
bool disks_is_down(struct volumes *volumes, const char *name, size_t number);

/* Remembers the marks and stamps of the last health check, except those of a disk whose replacement
 * has not been committed yet. Also remembers whether the volume has declared --encrypted-disks.
 * Returns true if the memory changed. */
bool disks_learn(struct volumes *volumes, const char *name);
/* Returns whether one of the store's volumes is known to lack --encrypted-disks, even if that
 * volume has been down since this master started. */
[[nodiscard]] bool disks_any_undeclared(struct volumes *volumes);
/* Appends the memory of a volume's disks as JSON, or nothing if it is empty. */
void disks_describe_memory(struct volumes *volumes, const char *name, struct buf *out);
/* Reads the output of disks_describe_memory() into the table. An unknown volume is ignored. */
void disks_read_memory(struct volumes *volumes, const char *name, const char *text);

/* Updates `facts` from the last health check and the last sweep, and returns true if they changed.
 * If `decides` is set, the successor of a disk that was given up enters service. In a store with
 * shards, only the first shard sets `decides`. */
bool disks_update(struct volumes *volumes, const char *name, bool decides,
                  struct volume_facts *facts);

/* --- Functions for the volume table. The caller holds the table's lock. --- */

/* Records the marks and stamps from a health report. If `report` is NULL, they all become
 * unknown. */
void disks_seen(struct volume *volume, const struct volume_report *report);
/* Returns true if the change from `before` to the volume's current facts calls for a sweep, and
 * logs the disks that were replaced. */
bool disks_need_sweep(const struct volume *volume, const struct volume_facts *before);
/* Returns a hash that changes whenever the result of volumes_in_doubt() may change. */
uint64_t disks_fingerprint(const struct volume *volume);
bool disks_is_unswept(const struct volume *volume, size_t number);
/* Returns whether that holds for any of the volume's disks. */
bool disks_await_sweep(const struct volume *volume);
/* Returns true if the named disk, or its whole volume, is unswept. */
bool disks_is_in_doubt(const struct volume *volume, const char *disk);
/* Writes the name of a disk, which is empty for number 0, and returns it. */
enum { DISK_NAME = 24 };
const char *disks_name(size_t number, char name[DISK_NAME]);
bool disks_is_given_up(const struct volume *volume, const char *disk);

/* --- Members of the volume's JSON object in the index --- */

/* Appends the facts that all shards share. */
void disks_describe_shared(struct buf *out, const struct volume_facts *facts);
/* Appends only the disks that were given up, if there are any. */
void disks_describe_given_up(struct buf *out, const struct volume_facts *facts);
/* Appends the facts that each index keeps for itself. */
void disks_describe_local(struct buf *out, const struct volume_facts *facts);
void disks_read(struct volume_facts *facts, const struct json *json);
