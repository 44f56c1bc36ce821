/*
 * Notices when a disk has been replaced, and remembers which disks an operator has given up.
 *
 * Each master remembers a mark for each disk, which is derived from the disk's identity, and the
 * disk's last stamp (volume/disk/write_stamp.h). This memory is not committed, because the sequence
 * number of an idle index must not change; disk_memory.h saves it. When a health check reports a
 * different mark, or stamps that show an older copy of the disk, the replicas there cannot be
 * trusted:
 *
 *   1. The leader commits the replacement, which makes every master's memory of the disk obsolete.
 *      The disk becomes "unswept". All its replicas count as missing.
 *   2. A sweep flags every key that has a replica there as suspect.
 *   3. The time of that sweep's end is stored. From then on, a replica there counts as missing
 *      only while its key is still suspect, and the janitor copies it again.
 *
 * Each step is durable, so a restart or a new leader continues where the last one stopped. Each
 * shard goes through the steps for its own keys. What happens to the volume's own directory
 * applies to all of its disks. The queries for other modules are declared in volumes.h.
 */
#ifndef LARDER_MASTER_DISKS_H
#define LARDER_MASTER_DISKS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "master/volumes/volumes.h"

struct json;
struct volume;

/* Returns N + 1 for "svN" (hexadecimal), and 0 for any other name, such as that of the volume's
 * own directory. Numbers below VOLUME_DISKS are positions in struct volume_facts. */
size_t disks_number(const char *name);

/* If `text` is "VOLUME/svXX" for a volume of the store, returns the disk's number and the volume's
 * name. Otherwise returns 0. */
size_t disks_find(struct volumes *volumes, const char *text, char name[VOLUME_NAME_MAX + 1]);

/* Returns true if the volume's last report said that this disk is missing. */
bool disks_is_down(struct volumes *volumes, const char *name, size_t number);

/* Remembers the marks and stamps of the last health check, except those of a disk whose replacement
 * has not been committed yet. Returns true if the memory changed. */
bool disks_learn(struct volumes *volumes, const char *name);
/* Appends the memory of a volume's disks as JSON, or nothing if it is empty. */
void disks_describe_memory(struct volumes *volumes, const char *name, struct buf *out);
/* Reads that JSON into the table. An unknown volume is ignored. */
void disks_read_memory(struct volumes *volumes, const char *name, const char *text);

/* Updates `facts` from the last health check and the last sweep, and returns true if that changed
 * them. If `decides` is set, a disk that was given up and works again is taken back; of several
 * shards, only the first decides that. */
bool disks_update(struct volumes *volumes, const char *name, bool decides,
                  struct volume_facts *facts);

/* --- For the volume table, which holds its lock. --- */

/* Takes the marks of the disks from a health check; NULL means that none is known now. */
void disks_seen(struct volume *volume, const struct volume_report *report);
/* Returns true if the change from `before` to the volume's current facts calls for a sweep, and
 * logs the disks that were replaced. */
bool disks_need_sweep(const struct volume *volume, const struct volume_facts *before);
/* Returns a number that changes whenever volumes_in_doubt() may give a different answer. */
uint64_t disks_stamp(const struct volume *volume);
bool disks_is_unswept(const struct volume *volume, size_t number);
/* The same by the disk's name. It is also true if the whole volume is unswept. */
bool disks_is_in_doubt(const struct volume *volume, const char *disk);
/* Writes the name of a disk, which is empty for number 0, and returns it. */
enum { DISK_NAME = 24 };
const char *disks_name(size_t number, char name[DISK_NAME]);
bool disks_is_given_up(const struct volume *volume, const char *disk);

/* --- As members of the volume's JSON object in the index; each is written after a comma. --- */

/* Writes what all shards share. */
void disks_describe_shared(struct buf *out, const struct volume_facts *facts);
/* Writes what each index keeps for itself. */
void disks_describe_local(struct buf *out, const struct volume_facts *facts);
void disks_read(struct volume_facts *facts, const struct json *json);

#endif
