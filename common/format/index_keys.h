/*
 * The names of the index's internal entries (larder-files(5), 'Index'). They all begin with '!',
 * whereas the keys of objects begin with '/'. Numbers are stored as decimal text. The entry that
 * holds the shard map is named in shard_map.h.
 */
#ifndef LARDER_COMMON_INDEX_KEYS_H
#define LARDER_COMMON_INDEX_KEYS_H

/* --- Prefixes, which are followed by a key, a bucket or volume name, or an epoch ID --- */

#define INDEX_WORK   "!w"      /* A key's outstanding work (record.h). */
#define INDEX_META   "!i"      /* An object's size, time and stored headers (meta.h). */
#define INDEX_VOLUME "!v"      /* The JSON that describes a volume. */
#define INDEX_DISKS  "!mdisks" /* What this master last saw of a volume's disks. */
#define INDEX_BUCKET "!b"      /* The copy of a bucket's settings. */
#define INDEX_EPOCHS "!t"      /* The last sequence number of an earlier epoch. */
/* An event for clients that watch for changes (?watch). It is one of the operations of a commit, so
 * it reaches every master of a cluster, but it is never written to LevelDB. */
#define INDEX_EVENT "!e"

/* Entries with this prefix describe the index itself, and may differ between the masters of a
 * cluster. */
#define INDEX_LOCAL "!m"

/* The prefix of the internal objects that store bucket settings. The bucket's name follows. */
#define KEY_SETTINGS "/admin/s3/c/"

/* --- Single entries --- */

#define INDEX_ID       "!mid"       /* The ID of this index. */
#define INDEX_STORE    "!mstore"    /* The ID of the store, if it differs from INDEX_ID. */
#define INDEX_BORN     "!mborn"     /* When the index was created, in Unix milliseconds. */
#define INDEX_SEQUENCE "!msequence" /* The sequence number of the last change. */
#define INDEX_CLOSED   "!mclosed"   /* The last sequence number, after a clean shutdown. */
#define INDEX_EPOCH    "!mturn"     /* The ID of the current or most recent epoch. */
#define INDEX_OWNING   "!mowning"   /* When the first epoch began, in Unix milliseconds. */
/* The --volumes list, saved when larder first opened an index from minikeyvalue or from an early
 * release. Those indexes do not record their volumes; see index_listed(). */
#define INDEX_LISTED  "!mlisted"
#define INDEX_CLUSTER "!mcluster" /* Present if the index has followed a cluster's log. */
#define INDEX_SYNCED  "!msynced"  /* In a cluster, the last sequence number that is on disk. */
/* Present if the index may not match the volumes, for example after a restore. It is removed once
 * they are reconciled. */
#define INDEX_RESTORED "!mrestored"

/* Follows the ID in the value of INDEX_ID once versioning has been used. Releases without
 * versioning would destroy versions, and refuse an index whose ID has the wrong length. In a
 * restored index, the value is only this suffix until a master has chosen an ID. */
#define INDEX_ID_VERSIONS " versions"

/* The value of INDEX_RESTORED if the index turned out to be an outdated copy. larder-files(5),
 * 'Index', lists the other values. */
#define INDEX_OUTDATED "{}"

/* An empty entry that sorts after all internal entries and before the keys of objects. It gives a
 * scan of INDEX_WORK an entry to stop at. Without it, LevelDB would search among the objects for
 * the next entry that is not deleted. That search is slow after many keys have moved to another
 * shard, because LevelDB keeps a deletion marker for each of them and has to skip those markers one
 * by one. */
#define INDEX_LAST "!z"

#endif
