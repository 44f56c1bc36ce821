/*
 * The names of the index's internal entries (larder-files(5), 'Index'). They all begin with '!',
 * whereas the keys of objects begin with '/'. Numbers are stored as decimal text. The entry that
 * holds the shard map is named in shard_map.h.
 */
#ifndef LARDER_COMMON_INDEX_KEYS_H
#define LARDER_COMMON_INDEX_KEYS_H

/* --- Prefixes, which are followed by a key, a volume name or an epoch ID --- */

#define INDEX_WORK   "!w"      /* A key's outstanding work (record.h). */
#define INDEX_META   "!i"      /* An object's size, time and stored headers (meta.h). */
#define INDEX_VOLUME "!v"      /* The JSON that describes a volume. */
#define INDEX_DISKS  "!mdisks" /* What this master last saw of a volume's disks. */
#define INDEX_EPOCHS "!t"      /* The last sequence number of an earlier epoch. */
#define INDEX_EVENT  "!e" /* An event for watchers. It is part of a change, but is not stored. */

/* Entries with this prefix describe the index itself, and may differ between the masters of a
 * cluster. */
#define INDEX_LOCAL "!m"

/* --- Single entries --- */

#define INDEX_ID       "!mid"       /* The ID of this index. */
#define INDEX_STORE    "!mstore"    /* The ID of the store, if it differs from INDEX_ID. */
#define INDEX_BORN     "!mborn"     /* When the index was created, in Unix milliseconds. */
#define INDEX_SEQUENCE "!msequence" /* The sequence number of the last change. */
#define INDEX_CLOSED   "!mclosed"   /* The last sequence number, after a clean shutdown. */
#define INDEX_EPOCH    "!mturn"     /* The ID of the current or most recent epoch. */
#define INDEX_OWNING   "!mowning"   /* When the first epoch began, in Unix milliseconds. */
#define INDEX_LISTED   "!mlisted"   /* The volumes that were adopted from --volumes. */
#define INDEX_CLUSTER  "!mcluster"  /* Present if the index has followed a cluster's log. */
#define INDEX_SYNCED   "!msynced"   /* In a cluster, the last sequence number that is on disk. */
#define INDEX_RESTORED "!mrestored" /* Present until the index is reconciled with the volumes. */

/* The value of INDEX_RESTORED if a master found the index to be an outdated copy. */
#define INDEX_OUTDATED "{}"

/* An empty entry that sorts between INDEX_WORK and the keys of objects. A scan of the work stops
 * here, and so does not have to skip the deleted entries of keys that moved to another shard. */
#define INDEX_LAST "!z"

#endif
