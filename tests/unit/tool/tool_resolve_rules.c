/*
 * The rules by which a rebuild or a reconciliation computes a key's record from its files, at their
 * boundaries (resolve.h and resolve_forms.h).
 *
 * The store wants two replicas, and has the volumes a to d. A reconciliation also has the record
 * from an earlier index, whose backup was made at the time 100000. Each row gives the complete
 * result, in clauses between commas (recovery_notation.h):
 *
 *   5 A a b        Generation (version) 5 with the content A, with replicas on a and b. B is
 *                  another content, and E the empty one. A "bare" file has no letter, because it
 *                  lacks the attributes with its MD5 and size.
 *   a2             Fragment 2 of the code 2+1, on a. If it is "unsealed", it lacks its manifest.
 *   size=9         The file's size. An object has 10 bytes, unless expected=N gives another size.
 *                  From 8388608 bytes on, its MD5 may be computed later (md5-pending).
 *   new            The file's times are 200000 instead of 1000. created= and modified= set one.
 *   mkv            The file has minikeyvalue's name. "version" and "marker" are the names of a
 *                  version and of a delete marker.
 *   tombstone 5 c  Volume c records that all generations up to 5 are deleted.
 *   quarantined    The volume has found the file corrupt. "needed" means the same, and that the
 *                  version is known not to have been deleted.
 *
 * A record begins with its state. "few" means under-replicated, and "suspect" that all files must
 * be checked. "garbage" lists the files to remove, and "holder" and "maybe" the volumes that have
 * or may have a tombstone file. A file is "spared" if the record does not list it at all.
 *
 * The key is "/b/k", unless the row names another. "5v" and "5d" are the keys of that object's
 * version and delete marker 5. "5s" is the key of its sidecar, which holds its tags, ACL and lock.
 * Keys below /admin/s3 are internal objects.
 */
#include "common/base/options/options.h"
#include "common/protocol/volume_list.h"
#include "tests/unit/tool/recovery_notation.h"
#include "tools/larder/recovery/inventory.h"
#include "tools/larder/recovery/resolve.h"

#define TWO_NAMES "/k?k?k?" /* minikeyvalue and larder give this key different paths. */

static const struct row {
    const char *name, *key, *files;
    const char *known;          /* The record in the earlier index, or NULL for a rebuild. */
    const char *without;        /* The volume that is not scanned. */
    const char *record, *notes; /* The result; see describe_notes(). */
    bool webdav;                /* All volumes are plain WebDAV servers such as nginx. */
    bool unswept;               /* All volumes are being refilled. */
    bool draining;              /* All volumes are being drained. */
    bool d_has_left;            /* Volume d is no longer part of the store. */
    bool takeover;              /* The earlier index is that of a cluster's surviving machine. */
    bool undated_backup;        /* The time of the backup is unknown. */
    /* The volumes that have missed a takeover, such as "cd". They returned at the time 100000. */
    const char *unverified;
} rows[] = {
    /* Empty files */
    {"an empty object", .files = "5 E a b", .record = "live 5 E a b"},
    {"an empty file without attributes may be truncated", .files = "5 a b size=0",
     .record = "live 5 a b, few", .notes = "corrupt=2 none-intact"},
    {"a bucket's marker is always empty", .files = "0 a b size=0", .key = "/admin/s3/b/b",
     .webdav = true, .record = "live 0 E a b"},
    {"an upload's marker is always empty", .files = "0 a b size=0", .key = "/admin/s3/u/x",
     .webdav = true, .record = "live 0 E a b"},
    {"an internal object may be empty", .files = "5 a b size=0", .key = "/admin/s3/p/x",
     .record = "live 5 E a b"},
    {"nginx may have truncated an internal object", .files = "5 a b size=0", .key = "/admin/s3/p/x",
     .webdav = true, .record = "live 5 a b, few", .notes = "corrupt=2 none-intact"},
    {"a sidecar may have been emptied", .files = "7 a b size=0, 6 A c", .key = "5s",
     .record = "live 7 E a b, garbage 6 c"},
    {"a longer replica disproves empty ones", .files = "7 a b size=0, 7 c", .key = "5s",
     .record = "live 7 c, few, garbage 7 a b", .notes = "corrupt=2"},
    {"a size attribute disproves an empty replica", .files = "7 a size=0, 7 b size=0 expected=9",
     .key = "5s", .record = "live 7 a b, few", .notes = "corrupt=2 none-intact"},
    {"an unreadable sidecar is not empty", .files = "7 a size=0 unreadable", .key = "5s",
     .record = "live 7 a, few", .notes = "corrupt=1 none-intact"},
    {"a version is no internal object", .files = "5 version a size=0", .key = "5v",
     .record = "live 5 version a, few", .notes = "corrupt=1 none-intact"},
    {"the index knows that the object is empty", .files = "5 a b size=0", .known = "live 5 E a b",
     .record = "live 5 E a b", .notes = "same"},
    {"the index knows that the sidecar is not empty", .files = "5 a b size=0",
     .known = "live 5 A a b", .key = "5s", .record = "live 5 A a b, few",
     .notes = "work corrupt=2 none-intact"},
    {"only an earlier generation was empty", .files = "7 a b size=0", .known = "live 5 E a b",
     .record = "live 7 a b, few", .notes = "overwritten corrupt=2 none-intact"},
    {"a delete marker must be empty", .files = "5 marker a, 5 marker b size=1", .key = "5d",
     .record = "live 5 E marker a, few, garbage 5 marker b", .notes = "corrupt=1"},

    /* Votes */
    {"a replica that is too long is corrupt", .files = "5 A a size=11, 3 B b c",
     .record = "live 3 B b c, garbage 5 a", .notes = "fell-back"},
    {"one intact replica saves its generation", .files = "5 A a, 5 A b size=9, 3 B c d",
     .record = "live 5 A a, few, garbage 3 c d, garbage 5 b", .notes = "corrupt=1"},
    {"the order of the intact replica does not matter", .files = "5 A b, 5 A a size=9, 3 B c d",
     .record = "live 5 A b, few, garbage 3 c d, garbage 5 a", .notes = "corrupt=1"},
    {"an MD5 outweighs a majority without one", .files = "0 A a, 0 b c size=9",
     .record = "live 0 A a, few, garbage 0 b c", .notes = "corrupt=2"},
    {"a majority outweighs a newer replica", .files = "5 A a b, 5 B c new",
     .record = "live 5 A a b, garbage 5 c", .notes = "corrupt=1 conflict"},
    {"the newest replica breaks a tie",
     .files = "5 A a created=9, 5 A b created=1, 5 B c d created=5",
     .record = "live 5 A a b, garbage 5 c d", .notes = "corrupt=2 conflict"},
    {"the order of the newest replica does not matter",
     .files = "5 A a created=1, 5 A b created=9, 5 B c d created=5",
     .record = "live 5 A a b, garbage 5 c d", .notes = "corrupt=2 conflict"},
    {"corrupt replicas have no vote", .files = "5 A a new, 5 B b, 5 B c d expected=11 size=10",
     .record = "live 5 A a, few, garbage 5 b c d", .notes = "corrupt=3 conflict"},
    {"losers have no vote on the naming", .files = "0 A mkv a, 0 A b c size=9", .key = TWO_NAMES,
     .record = "live 0 A mkv a, few, garbage 0 b c", .notes = "corrupt=2"},
    {"a corrupt replica can show an UNLINK", .files = "5 A a b, 5 B c unlinked",
     .record = "unlinked 5 A a b, garbage 5 c", .notes = "corrupt=1 conflict"},
    {"a joined object awaits its MD5", .files = "5 a b expected=8388608 created=7",
     .record = "live 5 a b, md5-pending=7"},
    {"a joined object without a time awaits its MD5", .files = "5 a b expected=8388608 created=0",
     .record = "live 5 a b, md5-pending=1"},
    {"a smaller object never awaits its MD5", .files = "5 a b expected=8388607",
     .record = "live 5 a b"},
    {"a large object has its MD5", .files = "5 A a b expected=8388608", .record = "live 5 A a b"},
    {"the index knows of a pending MD5", .files = "5 a b", .known = "live 5 a b, md5-pending=7",
     .record = "live 5 a b, md5-pending=7", .notes = "work"},

    /* Tombstones */
    {"the highest tombstone counts", .files = "5 A a, tombstone 3 b, tombstone 5 c",
     .record = "deleted, tombstone 5, garbage 5 a, holder b c"},
    {"the index has a higher tombstone", .files = "5 A a, tombstone 3 b",
     .known = "deleted, tombstone 5, garbage 5 a",
     .record = "deleted, tombstone 5, garbage 5 a, holder b", .notes = "work"},
    {"a deletion has finished", .known = "deleted, tombstone 5, garbage 5 a, holder b",
     .record = "absent", .notes = "work"},
    {"a tombstone explains missing files", .files = "tombstone 5 c", .known = "live 5 A a b",
     .record = "deleted, tombstone 5, holder c", .notes = "deleted"},
    {"an older tombstone explains nothing", .files = "tombstone 4 c", .known = "live 5 A a b",
     .record = "deleted, tombstone 4, holder c", .notes = "deleted presumed"},
    {"a skipped volume may have the deleted version", .files = "tombstone 5 a", .key = "5v",
     .without = "c:1", .record = "deleted, tombstone 5, garbage 5 version c, holder a"},
    {"a skipped volume may have the deleted marker", .files = "tombstone 5 a", .key = "5d",
     .without = "c:1", .record = "deleted, tombstone 5, garbage 5 marker c, holder a"},
    {"a skipped volume may have minikeyvalue's file", .files = "tombstone 5 a", .key = TWO_NAMES,
     .without = "c:1", .record = "deleted, tombstone 5, garbage 0 mkv c, garbage 5 c, holder a"},
    {"a skipped volume may have any fragment", .files = "tombstone 5 a, 5 A b2", .without = "c:1",
     .record = "deleted, tombstone 5, garbage 5 b2 c c1 c2 c3, holder a"},
    {"a skipped volume loses nothing without a tombstone", .files = "0 A a b", .without = "c:1",
     .record = "live 0 A a b"},

    /* Keys that may have started again at generation 0 */
    {"a lower generation with a later time is spared", .files = "5000 A a b, 0 B c modified=5001",
     .record = "live 5000 A a b", .notes = "may-hide"},
    {"a time must be later than the winner's generation",
     .files = "5000 A a b, 0 B c modified=5000", .record = "live 5000 A a b, garbage 0 c"},
    {"a time must be later than the winner's time", .files = "5 A a b, 0 B c",
     .record = "live 5 A a b, garbage 0 c"},
    {"the time of a bare copy proves nothing", .files = "5 A a b, 0 c new",
     .record = "live 5 A a b, garbage 0 c"},
    {"a corrupt file is not spared", .files = "5 A a b, 0 B c new size=9",
     .record = "live 5 A a b, garbage 0 c"},
    {"a deleted file is not spared", .files = "5 A a b, 0 B c new, tombstone 0 d",
     .record = "live 5 A a b, tombstone 0, garbage 0 c, holder d"},
    {"only the doubtful generation is spared", .files = "5 A a b, 3 B c new, 4 B d, 0 B d",
     .record = "live 5 A a b, garbage 0 d, garbage 4 d", .notes = "may-hide"},
    {"a volume's clock may lag by less than ten seconds", .files = "0 a b created=90001",
     .known = "unlinked 0 A a b", .webdav = true, .record = "live 0 a b", .notes = "moved"},
    {"a file from ten seconds before the backup is old", .files = "0 a b created=90000",
     .known = "unlinked 0 A a b", .webdav = true, .record = "unlinked 0 A a b", .notes = "same"},
    {"the master's time shows a new object", .files = "0 A a b modified=100001",
     .known = "unlinked 0 A a b", .record = "live 0 A a b", .notes = "work reread"},
    {"an unlinked object without marks may be new", .files = "0 A a b modified=100000",
     .known = "unlinked 0 A a b", .record = "unlinked 0 A a b", .notes = "same may-hide"},
    {"a mark confirms the UNLINK", .files = "0 A a, 0 A b unlinked", .known = "unlinked 0 A a b",
     .record = "unlinked 0 A a b", .notes = "same"},
    {"a bare file lacks the master's time", .files = "0 a b modified=100001",
     .known = "unlinked 0 A a b", .record = "unlinked 0 A a b", .notes = "same"},
    {"other content is a new object whatever its time", .files = "0 B a b",
     .known = "unlinked 0 A a b", .record = "live 0 B a b", .notes = "moved"},
    {"an index without an MD5 shows no other content", .files = "0 B a b",
     .known = "unlinked 0 a b", .record = "unlinked 0 B a b", .notes = "moved may-hide"},
    {"a later generation is never used again", .files = "5 B a b new", .known = "unlinked 5 A a b",
     .record = "unlinked 5 B a b", .notes = "moved reread"},
    {"one old replica keeps the headers valid", .files = "0 A a, 0 A b new",
     .known = "live 0 A a b", .record = "live 0 A a b", .notes = "same"},
    {"a new key has no headers to discard", .files = "0 A a b new", .known = "absent",
     .record = "live 0 A a b", .notes = "new"},
    {"a new generation 0 leaves the known version unlinked", .files = "5 A a b, 0 c new",
     .known = "unlinked 5 A a b", .record = "unlinked 5 A a b, garbage 0 c", .notes = "work"},
    {"only generation 0 shows a new start", .files = "0 a, 3 b new",
     .known = "deleted, tombstone 5, garbage 0 a, garbage 3 b", .webdav = true,
     .record = "deleted, tombstone 5, garbage 0 a, garbage 3 b", .notes = "work"},
    {"the known version's corrupt file rules out a new start", .files = "5 A a size=9, 3 B b c",
     .known = "live 5 A a", .record = "live 5 A a, few, garbage 3 b c",
     .notes = "work corrupt=1 none-intact"},
    {"a lower generation from the moment of the backup", .files = "3 B a b created=100000",
     .known = "live 5 A a b", .record = "live 3 B a b", .notes = "overwritten reread"},
    {"a lower generation from just before the backup", .files = "3 B a b created=99999",
     .known = "live 5 A a b", .record = "live 3 B a b", .notes = "overwritten reread may-be-old"},
    {"nginx rounds its times down", .files = "3 a b created=99001", .known = "live 5 A a b",
     .webdav = true, .record = "live 3 a b", .notes = "overwritten"},
    {"nginx rounds by less than a second", .files = "3 a b created=99000", .known = "live 5 A a b",
     .webdav = true, .record = "live 3 a b", .notes = "overwritten may-be-old"},
    {"a bare copy may be old", .files = "3 a b new", .known = "live 5 A a b",
     .record = "live 3 a b", .notes = "overwritten may-be-old"},
    {"a size attribute shows that the file is no copy", .files = "3 a b new expected=10, 2 c",
     .known = "live 5 A a b", .record = "live 3 a b, garbage 2 c", .notes = "overwritten"},
    {"a key may start again after an outdated index, which has no time", .files = "3 B a b new",
     .known = "live 5 A a b", .undated_backup = true, .record = "live 3 B a b",
     .notes = "overwritten reread may-be-old"},
    {"so may a key that this index was deleting", .files = "0 A a b new",
     .known = "deleted, tombstone 0, garbage 0 a b", .undated_backup = true,
     .record = "live 0 A a b", .notes = "new may-be-old"},
    {"listed generation 0 without a tombstone may be new", .files = "0 A a b",
     .known = "deleted, tombstone 0, garbage 0 a b", .record = "live 0 A a b",
     .notes = "new may-be-old"},
    {"a new start keeps the highest tombstone of the volumes",
     .files = "7 A a b new, tombstone 2 c, tombstone 3 d", .known = "deleted, tombstone 9",
     .record = "live 7 A a b, tombstone 3, holder c d", .notes = "new"},
    {"generation 0 is only spared if a volume is skipped", .files = "0 A a",
     .known = "deleted, tombstone 0, garbage 0 a", .without = "c:1", .record = "absent",
     .notes = "work may-hide"},
    {"the skipped volume has the tombstone", .files = "0 A a",
     .known = "deleted, tombstone 0, garbage 0 a, holder c", .without = "c:1",
     .record = "deleted, tombstone 0, garbage 0 a c, maybe c", .notes = "work"},
    {"a lost machine may have the tombstone", .files = "0 A a",
     .known = "deleted, tombstone 0, garbage 0 a", .without = "c:1", .takeover = true,
     .record = "deleted, tombstone 0, garbage 0 a c", .notes = "work"},
    {"an unlisted generation is spared if a volume is skipped", .files = "3 A a",
     .known = "deleted, tombstone 5", .without = "c:1", .record = "pending, garbage 5 c",
     .notes = "work may-hide"},
    {"a vanished tombstone shows that the deletion has ended",
     .known = "deleted, tombstone 0, garbage 0 c, holder a", .without = "c:1", .record = "absent",
     .notes = "work may-hide"},
    {"a deletion without tombstones has ended", .known = "deleted, tombstone 0, garbage 0 c",
     .without = "c:1", .record = "absent", .notes = "work may-hide"},
    {"nginx never had a tombstone", .known = "deleted, tombstone 0, garbage 0 c", .without = "c:1",
     .webdav = true, .record = "deleted, tombstone 0, garbage 0 c", .notes = "work"},
    {"a replaced disk has lost the tombstone",
     .known = "deleted, tombstone 0, garbage 0 c, holder a", .without = "c:1", .unswept = true,
     .record = "deleted, tombstone 0, garbage 0 c", .notes = "work"},
    {"the tombstone's holder has left", .known = "deleted, tombstone 0, garbage 0 c, holder d",
     .without = "c:1", .d_has_left = true, .record = "deleted, tombstone 0, garbage 0 c",
     .notes = "work"},
    {"the tombstone's holder is skipped", .known = "deleted, tombstone 0, garbage 0 c, holder c",
     .without = "c:1", .record = "deleted, tombstone 0, garbage 0 c, maybe c", .notes = "work"},
    {"a tombstone shows that the deletion continues", .files = "tombstone 0 a",
     .known = "deleted, tombstone 0, garbage 0 c, holder a", .without = "c:1",
     .record = "deleted, tombstone 0, garbage 0 c, holder a", .notes = "work"},
    {"a file shows that the deletion continues", .files = "5 A b",
     .known = "deleted, tombstone 5, garbage 0 c, garbage 5 b, holder a", .without = "c:1",
     .record = "deleted, tombstone 5, garbage 0 c, garbage 5 b c", .notes = "work"},
    {"a deletion continues after a takeover",
     .known = "deleted, tombstone 0, garbage 0 c, holder a", .without = "c:1", .takeover = true,
     .record = "deleted, tombstone 0, garbage 0 c", .notes = "work"},
    {"the deletion of a later generation continues",
     .known = "deleted, tombstone 5, garbage 5 c, holder a", .without = "c:1",
     .record = "deleted, tombstone 5, garbage 5 c", .notes = "work"},

    /* Skipped volumes */
    {"a key in doubt keeps its work", .known = "unlinked 5 A c, few, garbage 0 c", .without = "c:1",
     .record = "unlinked 5 A c, few, garbage 0 c", .notes = "kept"},
    {"only a skipped replica is assumed to exist", .files = "5 A a",
     .known = "live 5 A a b c, garbage 3 b, maybe b c", .without = "c:1",
     .record = "live 5 A a c, few, maybe c", .notes = "moved"},
    {"a skipped replica may have been completed", .files = "5 A a b",
     .known = "live 5 A a b, garbage 5 c", .without = "c:1", .record = "live 5 A a b",
     .notes = "work"},
    {"a skipped version may have been completed", .files = "5 A a b",
     .known = "live 5 A a b, garbage 3 version c", .without = "c:1", .record = "live 5 A a b",
     .notes = "work"},
    {"a deleted version stays garbage under its own key", .known = "pending, garbage 5 version c",
     .without = "c:1", .key = "5v", .takeover = true, .record = "pending, garbage 5 version c",
     .notes = "work"},
    {"a first write may have succeeded", .known = "pending, garbage 5 c", .without = "c:1",
     .record = "absent", .notes = "work may-hide"},
    {"a write to a scanned volume has failed", .known = "live 5 A c, garbage 7 a", .without = "c:1",
     .record = "live 5 A c, garbage 7 a", .notes = "kept"},
    {"a deleted generation 0 is garbage on a skipped volume", .files = "tombstone 3 a",
     .known = "live 0 A c", .without = "c:1",
     .record = "deleted, tombstone 3, garbage 0 c, garbage 3 c, holder a", .notes = "deleted"},
    {"a lower generation does not remove a skipped version", .files = "3 B a b new",
     .known = "live 5 A c, garbage 4 c", .without = "c:1", .record = "live 3 B a b, garbage 4 c",
     .notes = "overwritten reread"},

    /* Keys without files */
    {"missing files mean a deletion", .known = "live 5 A a b, missing a, suspect",
     .record = "absent", .notes = "deleted presumed"},
    {"a lost object stays lost", .known = "live 5 A a b, missing a b",
     .record = "live 5 A a b, missing a b", .notes = "kept was-lost"},
    {"a lost object was deleted", .files = "tombstone 5 c", .known = "live 5 A a b, missing a b",
     .record = "deleted, tombstone 5, holder c", .notes = "deleted"},
    {"a corrupt file has gone", .known = "live 5 A a b, missing a, corrupt b", .record = "absent",
     .notes = "deleted presumed"},
    {"the lost object's volume has left", .known = "live 5 A d, missing d", .d_has_left = true,
     .record = "absent", .notes = "deleted presumed"},
    {"an acknowledged loss stays", .known = "live 5 A d, missing d, suspect, acknowledged",
     .d_has_left = true, .record = "live 5 A d, missing d, suspect, acknowledged",
     .notes = "kept was-lost"},
    {"an acknowledged loss ends if the object returns", .files = "5 A a b",
     .known = "live 5 A a b, missing a b, suspect, acknowledged", .record = "live 5 A a b",
     .notes = "work"},
    {"an acknowledgement survives with a fragment", .files = "5 A a1",
     .known = "live 5 A a1, suspect, acknowledged",
     .record = "live 5 A a1, few, suspect, acknowledged", .notes = "work lacks-fragments"},
    {"an acknowledgement covers no later loss", .files = "7 B a1",
     .known = "live 5 A a1, suspect, acknowledged", .record = "live 7 B a1, few",
     .notes = "overwritten lacks-fragments"},

    /* Takeovers */
    {"the survivor has missed a deletion", .known = "live 5 A a b", .takeover = true,
     .record = "absent", .notes = "deleted presumed"},
    {"a presumed deletion spares the lost machine's replica", .known = "live 5 A a c",
     .takeover = true, .without = "c:1", .record = "absent", .notes = "deleted presumed"},
    {"a presumed deletion entombs only older files", .files = "3 B a",
     .known = "live 5 A a c, garbage 3 a", .takeover = true, .without = "c:1",
     .record = "deleted, tombstone 4, garbage 3 a", .notes = "deleted presumed"},
    {"a presumed deletion covers its version if every volume was scanned", .files = "3 B a",
     .known = "live 5 A a b, garbage 3 a", .takeover = true,
     .record = "deleted, tombstone 5, garbage 3 a", .notes = "deleted presumed"},
    {"without a takeover, garbage hides no skipped version", .files = "3 B a",
     .known = "live 5 A a c, garbage 3 a", .without = "c:1", .record = "live 5 A a c, garbage 3 a",
     .notes = "kept"},
    {"only a skipped volume had the object", .known = "live 5 A c", .takeover = true,
     .without = "c:1", .record = "live 5 A c", .notes = "kept"},
    {"only a former volume had the object", .known = "live 5 A d", .takeover = true,
     .d_has_left = true, .record = "live 5 A d", .notes = "kept"},
    {"the survivor's replica was suspect", .known = "live 5 A a b, suspect", .takeover = true,
     .record = "live 5 A a b, suspect", .notes = "kept"},
    {"the survivor's replica was corrupt", .known = "live 5 A a d, corrupt a", .takeover = true,
     .d_has_left = true, .record = "live 5 A a d, corrupt a", .notes = "kept"},
    {"the survivor's disk was being refilled", .known = "live 5 A a b", .takeover = true,
     .unswept = true, .record = "live 5 A a b", .notes = "kept"},
    {"the survivor's disk was being drained", .known = "live 5 A a b", .takeover = true,
     .draining = true, .record = "live 5 A a b", .notes = "kept"},
    {"a takeover keeps a sidecar", .known = "live 7 A a c", .takeover = true, .without = "c:1",
     .key = "5s", .record = "live 7 A a c", .notes = "kept"},
    {"a takeover keeps settings", .known = "live 7 A a c", .takeover = true, .without = "c:1",
     .key = B_SETTINGS, .record = "live 7 A a c", .notes = "kept"},

    /* Quarantines */
    {"needed files make a lost object", .files = "needed 5 A a b",
     .record = "live 5 A a b, missing a b, suspect", .notes = "quarantined remembered"},
    {"a lost object stays unlinked", .files = "needed 5 A a b unlinked",
     .record = "unlinked 5 A a b, missing a b, suspect", .notes = "quarantined remembered"},
    {"a lost object awaits no MD5", .files = "needed 5 a b expected=8388608 size=1",
     .record = "live 5 a b, missing a b, suspect", .notes = "quarantined remembered"},
    {"needed fragments make a lost object", .files = "needed 5 A a1",
     .record = "live 5 A a1, missing a1, few, suspect", .notes = "quarantined remembered"},
    {"a needed file may complete the last replica", .files = "5 A a, needed 3 B c, needed 5 A b",
     .record = "live 5 A a b, missing b, few, suspect, garbage 3 c"},
    {"enough replicas make a needed file garbage", .files = "5 A a b, needed 5 A c",
     .record = "live 5 A a b, garbage 5 c"},
    {"a repaired replica has the quarantined file's path", .files = "5 A a, needed 5 A a",
     .record = "live 5 A a, few"},
    {"a corrupt replica has the quarantined file's path", .files = "5 A a size=9, needed 5 A a",
     .record = "live 5 A a, few", .notes = "corrupt=1 none-intact"},
    {"a corrupt write replaces no quarantined file", .files = "7 B a size=9, needed 5 A a b",
     .record = "live 5 A a b, missing a b, suspect, garbage 7 a",
     .notes = "fell-back quarantined remembered"},
    {"a bare copy's time replaces no quarantined file", .files = "0 a b new, quarantined 5 A c",
     .record = "live 0 a b", .notes = "quarantined"},
    {"a replacement must be later than the quarantined time", .files = "0 B a b, quarantined 5 A c",
     .record = "live 0 B a b", .notes = "quarantined"},
    {"a replacement must be later than the quarantined generation",
     .files = "0 B a b modified=5000, quarantined 5000 A c", .record = "live 0 B a b",
     .notes = "quarantined"},
    {"the index had deleted the quarantined version", .files = "quarantined 5 A a",
     .known = "deleted, tombstone 5", .record = "absent", .notes = "work"},
    {"the index had deleted an earlier version", .files = "quarantined 5 A a",
     .known = "deleted, tombstone 4", .record = "absent", .notes = "work quarantined"},
    {"a quarantined fragment may complete a form",
     .files = "5 A a1, quarantined 5 A b2, needed 5 A c",
     .record = "live 5 A a1 b2, missing b2, few, suspect, garbage 5 c", .notes = "lacks-fragments"},
    {"a readable form needs no quarantined fragment", .files = "5 A a1 b2, needed 5 A c3",
     .record = "live 5 A a1 b2, few, garbage 5 c3"},

    /* Sidecars and settings */
    {"a quarantined sidecar is lost", .files = "quarantined 6 A c, quarantined 7 A a b",
     .key = "5s", .record = "live 7 a b, missing a b, suspect", .notes = "quarantined lost"},
    {"older settings do not replace quarantined ones", .files = "6 B a b, quarantined 7 A a",
     .key = B_SETTINGS, .record = "live 7 a, missing a, suspect, garbage 6 a b",
     .notes = "quarantined lost"},
    {"the index can restore a quarantined sidecar", .files = "quarantined 7 A a",
     .known = "live 7 A a", .key = "5s", .record = "live 7 A a, missing a, suspect",
     .notes = "work quarantined lost"},
    {"the index cannot restore a later sidecar", .files = "quarantined 8 B a",
     .known = "live 7 A a", .key = "5s", .record = "live 8 a, missing a, suspect",
     .notes = "overwritten quarantined lost"},
    {"a sidecar was created after the quarantined one",
     .files = "0 B a b created=8, quarantined 7 A c", .key = "5s", .record = "live 0 B a b"},
    {"a sidecar was created before the quarantined one",
     .files = "0 B a b created=7, quarantined 7 A c", .key = "5s",
     .record = "live 7 c, missing c, suspect, garbage 0 a b", .notes = "quarantined lost"},
    {"vanished settings are lost", .known = "live 7 A a b", .key = B_SETTINGS,
     .record = "live 8 a b, missing a b, suspect", .notes = "overwritten lost"},
    {"a vanished sidecar is lost", .known = "live 0 A mkv a b", .key = "5s",
     .record = "live 1 a b, missing a b, suspect", .notes = "overwritten lost"},
    {"a deleted sidecar is not lost", .files = "tombstone 7 a", .known = "live 7 A a b",
     .key = "5s", .record = "deleted, tombstone 7, holder a", .notes = "deleted"},
    {"generation 0 may be another object without a sidecar", .known = "live 7 A a b, missing a b",
     .key = "0s", .record = "absent", .notes = "deleted presumed"},

    /* Fragments */
    {"two fragments are readable", .files = "5 A a1 c3, 3 B d",
     .record = "live 5 A a1 c3, few, garbage 3 d"},
    {"a lost object keeps older files unless they are deleted",
     .files = "5 A a1, 4 B b, 3 B c, tombstone 3 d",
     .record = "live 5 A a1, few, tombstone 3, garbage 3 c, holder d", .notes = "lacks-fragments"},
    {"a corrupt fragment shows its version", .files = "5 A a1 size=4, 3 B b c",
     .record = "live 5 A a1, corrupt a1, no-manifest, few, suspect",
     .notes = "corrupt=1 lacks-fragments"},
    {"a corrupt fragment leaves the form incomplete", .files = "5 A a1 b2, 5 A c3 size=4",
     .record = "live 5 A a1 b2 c3, corrupt c3, few, suspect", .notes = "corrupt=1"},
    {"a duplicate leaves the form incomplete", .files = "5 A a1 b2 c2",
     .record = "live 5 A a1 b2 c2, few, suspect"},
    {"enough replicas are a complete form", .files = "5 A a b c1",
     .record = "live 5 A a b c1, suspect"},
    {"too few replicas are no complete form", .files = "5 A a c1",
     .record = "live 5 A a c1, few, suspect"},
    {"a bare fragment can be restored", .files = "5 A a1, 5 b2",
     .record = "live 5 A a1 b2, missing b2, few, suspect", .notes = "unproven=1"},
    {"a bare fragment of the wrong size is corrupt", .files = "5 A a1, 5 b2 size=4",
     .record = "live 5 A a1 b2, corrupt b2, few, suspect", .notes = "corrupt=1 lacks-fragments"},
    {"bare fragments alone are unreadable", .files = "5 a1 b2",
     .record = "live 5 a1 b2, missing a1 b2, no-manifest, few, suspect",
     .notes = "unproven=2 lacks-fragments"},
    {"the index vouches for the bare fragments that it lists", .files = "5 a1 b2 d3",
     .known = "live 5 A a1 b2 c3", .record = "live 5 A a1 b2 d3, missing d3, few, suspect",
     .notes = "moved unproven=1"},
    {"the index vouches for no other object", .files = "0 B a1, 0 b2", .known = "live 0 A a1 b2",
     .record = "live 0 B a1 b2, missing b2, few, suspect", .notes = "moved unproven=1"},
    {"the index vouches for no other generation", .files = "7 A a1, 7 b2",
     .known = "live 5 A a1 b2", .record = "live 7 A a1 b2, missing b2, few, suspect",
     .notes = "overwritten unproven=1"},
    {"a committed fragment stays without its seal", .files = "5 A a1 b2, 5 A c3 unsealed",
     .known = "live 5 A a1 b2 c3", .record = "live 5 A a1 b2 c3, missing c3, few, suspect",
     .notes = "work unproven=1"},
    {"an unsealed fragment with another MD5 was not committed",
     .files = "5 A a1 b2, 5 B c3 unsealed", .known = "live 5 A a1 b2 c3",
     .record = "live 5 A a1 b2, few, garbage 5 c3", .notes = "moved"},
    {"a bare fragment of another object is garbage", .files = "0 A a b, 0 c1 size=4",
     .record = "live 0 A a b, garbage 0 c1"},
    {"a bare winner may be older than a fragment", .files = "0 a b size=20, 0 A c1",
     .record = "live 0 a b", .notes = "conflict may-hide"},
    {"restorable fragments help to win the vote", .files = "0 A a1 new, 0 b2, 0 B c",
     .record = "live 0 A mkv a1 b2, missing b2, few, suspect, garbage 0 c",
     .notes = "unproven=1 conflict"},
    {"a fragment of another size does not help", .files = "0 A a1 created=2000, 0 b2 size=4, 0 B c",
     .record = "live 0 B c, few, garbage 0 a1 b2", .notes = "conflict"},
    {"another replica in a later generation is corrupt", .files = "5 A a1 b2 c3, 5 B d",
     .record = "live 5 A a1 b2 c3 d, corrupt d, suspect", .notes = "corrupt=1 conflict"},
    {"a fragment can show an UNLINK", .files = "5 A a1 b2, 5 A c3 unlinked",
     .record = "unlinked 5 A a1 b2 c3"},
    {"the other naming is garbage beside fragments", .files = "0 A mkv a b, 0 A c d1",
     .key = TWO_NAMES, .record = "live 0 A mkv a b d1, suspect, garbage 0 c"},
    {"fragments keep the naming of a version", .files = "5 A version a1 b2 c3", .key = "5v",
     .record = "live 5 A version a1 b2 c3"},
    {"a skipped fragment keeps its manifest", .files = "5 A a b", .known = "live 5 A a b c3",
     .without = "c:1", .record = "live 5 A a b c3, suspect", .notes = "work"},
    {"a skipped fragment of another object is garbage", .files = "0 B a b", .known = "live 0 A c3",
     .without = "c:1", .record = "live 0 B a b, garbage 0 c3", .notes = "moved"},
    {"a change of the naming must be stored", .files = "0 A a b", .known = "live 0 A mkv a b",
     .key = TWO_NAMES, .record = "live 0 A a b", .notes = "moved"},
    {"an additional replica must be stored", .files = "5 A a b c", .known = "live 5 A a b",
     .record = "live 5 A a b c", .notes = "moved"},

    /* Volumes that have missed a takeover */
    {"an abandoned overwrite does not win", .files = "5 A a b, 7 B c", .unverified = "c",
     .record = "live 5 A a b", .notes = "abandoned"},
    {"an older version is left out silently", .files = "5 A a b, 3 B c", .unverified = "c",
     .record = "live 5 A a b"},
    {"an abandoned majority does not win", .files = "0 A a, 0 B b c", .unverified = "bc",
     .record = "live 0 A a, few", .notes = "abandoned"},
    {"an abandoned deletion removes nothing", .files = "5 A a b, tombstone 5 c", .unverified = "c",
     .record = "live 5 A a b"},
    {"an abandoned UNLINK hides nothing", .files = "5 A a, 5 A c unlinked", .unverified = "c",
     .record = "live 5 A a c"},
    {"an abandoned upload undoes no deletion", .files = "7 B c, 5 A c, tombstone 5 a",
     .unverified = "c", .record = "deleted, tombstone 5, garbage 5 c, holder a",
     .notes = "abandoned"},
    {"an abandoned key does not appear", .files = "0 A c", .unverified = "c", .record = "absent",
     .notes = "abandoned"},
    {"two unverified volumes may have both replicas", .files = "0 A c d", .unverified = "cd",
     .record = "live 0 A c d"},
    {"a skipped volume may have the other replica", .files = "0 A c", .unverified = "c",
     .without = "d:1", .record = "live 0 A c, few"},
    {"one trusted fragment confirms the others", .files = "5 A a1 b2 c3", .unverified = "bc",
     .record = "live 5 A a1 b2 c3"},
    {"a write after the return counts", .files = "5 A a b, 7 B c new", .unverified = "c",
     .record = "live 7 B c, few, garbage 5 a b"},
    {"an earlier index confirms its version", .files = "5 A c d, 7 B c d", .unverified = "cd",
     .known = "live 5 A c d", .record = "live 5 A c d", .notes = "same abandoned"},
    {"a backup's replaced version disproves nothing", .files = "7 B c d", .unverified = "cd",
     .known = "live 5 A c d", .record = "live 7 B c d", .notes = "overwritten"},
};

/*
 * Appends a space and a word for the change, if there is an earlier index, and for each finding.
 *
 * Among the changes, "moved" means that only the replicas differ, "work" that only the pending work
 * may differ, and "kept" that the earlier record stays because the result is uncertain. These
 * findings are not evident from their names:
 *
 *   unproven    This many fragments have lost their attributes.
 *   reread      The master must read the object's headers from a volume again.
 *   fell-back   A newer version was skipped, because all its replicas are corrupt.
 *   may-be-old  The earlier index may have overwritten or deleted this version.
 *   remembered  The record was made from quarantined files.
 *   lost        No replica is left of a sidecar or of a bucket's settings.
 *   presumed    The earlier version is dropped although no tombstone covers it.
 *   was-lost    The version is kept because it had no replica in the earlier index either.
 *   may-hide    A file that may be the latest object is spared, or stays unlinked.
 *   abandoned   A file on an unverified volume is left out, although it may be the object.
 */
static void describe_notes(struct buf *out, const struct resolution *got, bool has_index)
{
    static const char *const changes[] = {
        [RESOLVE_SAME] = " same",
        [RESOLVE_NEW] = " new",
        [RESOLVE_OVERWRITTEN] = " overwritten",
        [RESOLVE_UNLINKED] = " unlinked",
        [RESOLVE_DELETED] = " deleted",
        [RESOLVE_MOVED] = " moved",
        [RESOLVE_WORK] = " work",
        [RESOLVE_KEPT] = " kept",
    };
    if (has_index)
        buf_adds(out, changes[got->change]);
    if (got->corrupt)
        buf_addf(out, " corrupt=%u", got->corrupt);
    if (got->unproven)
        buf_addf(out, " unproven=%u", got->unproven);
    buf_adds(out, got->conflict ? " conflict" : "");
    buf_adds(out, got->reread ? " reread" : "");
    buf_adds(out, got->fell_back ? " fell-back" : "");
    buf_adds(out, got->may_be_old ? " may-be-old" : "");
    buf_adds(out, got->none_intact ? " none-intact" : "");
    buf_adds(out, got->lacks_fragments ? " lacks-fragments" : "");
    buf_adds(out, got->quarantined ? " quarantined" : "");
    buf_adds(out, got->is_remembered ? " remembered" : "");
    buf_adds(out, got->lost ? " lost" : "");
    buf_adds(out, got->presumed_deleted ? " presumed" : "");
    buf_adds(out, got->was_lost ? " was-lost" : "");
    buf_adds(out, got->may_hide_newer ? " may-hide" : "");
    buf_adds(out, got->may_be_abandoned ? " abandoned" : "");
}

/* Fills in what the master's list and a probe of the volumes would show. */
static struct inventory *inventory_of(const struct row *row)
{
    static const struct listed_volume draining = {.now.state = VOLUME_DRAINING};
    size_t volume_count = countof(volume_names);
    if (row->d_has_left)
        volume_count--;
    const struct option_list all = {(char **)(void *)volume_names, volume_count};
    const struct option_list without = {(char **)(void *)&row->without, row->without != NULL};
    struct inventory *inventory;
    OK(inventory_new(&inventory, &all, &without));
    for (size_t i = 0; i < all.count; i++) {
        struct inventory_volume *volume = (struct inventory_volume *)inventory_volume(inventory, i);
        volume->is_larder = !row->webdav;
        volume->unswept = row->unswept;
        volume->has_owner = true;
        if (row->unverified && strchr(row->unverified, 'a' + (int)i))
            volume->unverified_ms = BACKUP_MS;
        if (row->draining)
            volume->listed = &draining;
    }
    return inventory;
}

/* Resolves the row's files. compare_row() counts each difference in `wrong_rows`, so that one run
 * shows all rows that fail. */
static void check_row(const struct row *row)
{
    struct scan_group group = {.key = key_of(row->key)};
    add_files(&group, row->files);
    bool has_index = row->known != NULL;
    SCOPED_RECORD known = record_from(row->known);
    struct inventory *inventory = inventory_of(row);
    struct resolve_options options = {
        .inventory = inventory, .subvolumes = 1, .replicas = 2, .is_takeover = row->takeover};
    if (has_index && !row->undated_backup)
        options.index_ms = BACKUP_MS;
    struct resolver *resolver = resolver_new(&options);

    struct resolution got;
    OK(resolve(resolver, &group, has_index ? &known : NULL, &got));

    SCOPED_BUF record = {};
    describe_record(&record, &got.record);
    compare_row(row->name, buf_text(&record), row->record);

    SCOPED_BUF notes = {};
    describe_notes(&notes, &got, has_index);
    const char *words = buf_text(&notes);
    if (*words == ' ')
        words++;
    compare_row(row->name, words, row->notes);
    ck_assert_msg(!record_violations(&got.record, &group.key), "%s: invalid record", row->name);

    record_free(&got.record);
    resolver_free(resolver);
    inventory_free(inventory);
    scan_group_free(&group);
}

TEST(files_give_their_records)
{
    for (size_t i = 0; i < countof(rows); i++)
        check_row(&rows[i]);
    ck_assert_uint_eq(wrong_rows, 0);
}

int main(void)
{
    return run_tests();
}
