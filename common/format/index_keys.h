/*
 * The names of the index's internal entries (larder-files(5), 'Index'). They all begin with '!',
 * whereas the keys of objects begin with '/'. Numbers are stored as decimal text. The entry that
 * holds the shard map is named in shard_map.h.
 */
#pragma once

/* --- Prefixes, which are followed by a key, a bucket or volume name, or an epoch ID --- */

#define INDEX_WORK         "!w"      /* A key's outstanding work (record.h). */
#define INDEX_META         "!i"      /* An object's size, time and stored headers (meta.h). */
#define INDEX_VOLUME       "!v"      /* The JSON that describes a volume. */
#define INDEX_DISKS        "!mdisks" /* What this master last saw of a volume's disks. */
#define INDEX_BUCKET       "!b"      /* The copy of a bucket's settings. */
#define INDEX_NOTIFICATION "!n" /* An undelivered event (master/index/index_notifications.h). */
#define INDEX_EPOCHS       "!t" /* The last sequence number of an earlier epoch. */
/* An event for clients that watch for changes (?watch). It is one of the operations of a commit, so
 * it reaches every master of a cluster, but it is never written to LevelDB. */
#define INDEX_EVENT "!e"

/*
 * The value of INDEX_VOLUME NAME is a JSON object. Fields other than `id` and `added` are omitted
 * if they do not apply. Times are in Unix milliseconds.
 *
 *   id                 The volume's ID.
 *   added              When the volume was added.
 *   address            Its address, if that differs from its name.
 *   draining, removed  true if the volume is in that state.
 *   drained            true if the volume was empty when it was removed.
 *   fresh              true until the store first takes ownership of the volume. It stays true for
 *                      an nginx volume, which has no ID.
 *   zone               The volume's zone, in lower case.
 *   weight_millionths  Its weight times 1,000,000.
 *   replaced           The time of the last `larder add-volume --replace`.
 *   given_up           The names of the disks that `larder remove-volume --lost` declared lost.
 *   replaced_seen      The last value of `replaced` that this index acted on.
 *   left_behind        true from when this index goes on without the volume, until it claims the
 *                      volume again (master/volumes/owners/stale.h).
 *   unverified         true from when a takeover finds the volume down, until the master has
 *                      checked it (master/repair/audit/returned.h), or it is replaced.
 *   disks              An object with a field for each disk that was ever replaced.
 *
 * Each shard has its own `drained`, `replaced_seen`, `left_behind`, `unverified` and `disks`, and
 * the other fields are the same in all shards. The volume server's own directory, DIR, counts as a
 * disk whose name is the empty string. If DIR is replaced, all the volume's disks count as
 * replaced. A disk in `disks` has these fields, which master/volumes/disks.h explains further:
 *
 *   replacements  How often the disk has been replaced.
 *   mark          A hexadecimal string derived from the new disk's ID.
 *   stamp         The new disk's stamp when the master detected the replacement.
 *   unswept       true from the disk's replacement until the end of the sweep.
 *   swept         When the last sweep ended.
 *
 * The value of INDEX_DISKS NAME is a JSON object with a field for each disk of the volume. Each
 * master writes this entry itself, without advancing the sequence number. A disk's field holds the
 * `mark` and `stamp` that this master last saw, and a count, `replacements`. That count is the sum
 * of how often the disk and DIR had been replaced when the field was written. If the sum has since
 * changed, the master ignores the field as outdated. The further field `encrypted` says whether the
 * volume last declared --encrypted-disks, and is omitted if that is not known.
 */

/* Entries with this prefix describe the index itself, and may differ between the masters of a
 * cluster. */
#define INDEX_LOCAL "!m"

/* The prefix of the internal objects that store bucket settings. The bucket's name follows. */
#define KEY_SETTINGS "/admin/s3/c/"

/* --- Single entries --- */

/*
 * A store has the ID of its first index. An index that was created by `larder restore`, `larder
 * rebuild` or --join has an ID of its own, so it keeps the store's ID in INDEX_STORE.
 *
 * INDEX_SEQUENCE is written with every batch of changes. Two rules make sure that a number is never
 * used twice:
 *
 * - When a single master starts after an unclean shutdown, it skips 2^20 numbers, because a power
 *   failure may have lost changes that were numbered but not synced.
 * - When an index is rebuilt or restored, its sequence number is set to the current Unix time in
 *   microseconds. That is higher than any number that the lost index assigned.
 *
 * A master in a cluster resumes applying the log from INDEX_SYNCED. The entries under INDEX_EPOCHS
 * are never removed.
 */

#define INDEX_ID       "!mid"       /* The ID of this index. */
#define INDEX_STORE    "!mstore"    /* The ID of the store, if it differs from INDEX_ID. */
#define INDEX_BORN     "!mborn"     /* When the index was created, in Unix milliseconds. */
#define INDEX_SEQUENCE "!msequence" /* The sequence number of the last change. */
#define INDEX_CLOSED   "!mclosed"   /* The last sequence number, after a clean shutdown. */
#define INDEX_EPOCH    "!mturn"     /* The ID of the current or most recent epoch. */
#define INDEX_OWNING   "!mowning"   /* When the first epoch began, in Unix milliseconds. */
/* This master's trusted time and its system clock at one moment, in Unix milliseconds, with a space
 * between them (master/index/clock.h). It is written without advancing the sequence number. */
#define INDEX_CLOCK "!mclock"
/* How far this master's audit has come (master/repair/audit/audit_position.h). It is also written
 * without advancing the sequence number. */
#define INDEX_AUDIT "!maudit"
/* The --volumes list, saved when larder first opened an index from minikeyvalue or from an early
 * release. Those indexes do not record their volumes; see index_listed(). Each name is followed
 * by a comma. The master treats those volumes as belonging to this store. The value is empty for a
 * new index, and never changes. */
#define INDEX_LISTED  "!mlisted"
#define INDEX_CLUSTER "!mcluster" /* Present if the index has followed a cluster's log. */
#define INDEX_SYNCED  "!msynced"  /* In a cluster, the last sequence number that is on disk. */
/* The log entry that was applied last: its first sequence number, a space, and the XXH3-64 hash of
 * its operations, with its term as the seed. */
#define INDEX_ENTRY "!mentry"
/* Present if the index may not match the volumes, for example after a restore. It is removed once
 * they are reconciled. */
#define INDEX_RESTORED "!mrestored"
/* When INDEX_RESTORED was last removed, in Unix milliseconds. */
#define INDEX_RECONCILED "!mreconciled"

/* In the value of INDEX_ID, the index's marks (format_marks.h) follow the ID. In a restored index,
 * the value has only the marks until a master has chosen an ID. */

/*
 * INDEX_RESTORED has one of four values:
 *
 * - {"made":MS,"sequence":N} if the index was restored from a backup with that time and sequence
 *   number.
 * - INDEX_REQUESTED during `larder verify --repair --adopt`, or after `larder server
 * --sole-master`.
 * - INDEX_TAKEOVER once a single master has opened a cluster's index that has INDEX_REQUESTED.
 * - INDEX_OUTDATED if a master found the index to be an outdated copy. `larder rebuild` also writes
 *   this value if it rebuilds a shard while another shard is down or outdated.
 */
#define INDEX_OUTDATED  "{}"
#define INDEX_REQUESTED "{\"requested\":true}"
#define INDEX_TAKEOVER  "{\"takeover\":true}"

#define INDEX_ROSTER  "!roster"  /* The machines of `larder server` (roster.h). */
#define INDEX_OFFSITE "!offsite" /* The offsite copies (offsite_copies.h). */

/* An empty entry that sorts after all internal entries and before the keys of objects. It gives a
 * scan of INDEX_WORK an entry to stop at. Without it, LevelDB would search among the objects for
 * the next entry that is not deleted. That search is slow after many keys have moved to another
 * shard, because LevelDB keeps a deletion marker for each of them and has to skip those markers one
 * by one. */
#define INDEX_LAST "!z"
