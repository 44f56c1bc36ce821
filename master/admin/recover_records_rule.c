/* The conditions under which a version or a sidecar may return. See recover_records_rule.h. */
#include "master/admin/recover_records_rule.h"

/* A new delete marker lets a version return as an older one. Without versioning, that delete would
 * destroy the current object. */
#define DELETE_AGAIN                                                                               \
    "it would supersede the key's current version or delete marker. Make sure that the bucket's "  \
    "versioning is on, delete the key again with 'larder rm KEY', and repeat this command"
#define THEN_UNDO ". The key stays deleted until you then run 'larder undo KEY'"

/*
 * Returns true if the store's record describes the offered object. A record without an MD5 is
 * compared only by its generation. If the MD5 is pending, generation 0 may be a later upload.
 */
static bool is_same(const struct record *present, const struct record *offered)
{
    if (record_awaits_md5(present) && !present->generation)
        return false;
    return present->generation == offered->generation &&
           (!present->md5[0] || !strcmp(present->md5, offered->md5));
}

/* Returns true if the part has a retention or a legal hold, or if its lock cannot be parsed. */
static bool may_be_locked(const struct revival_part *part)
{
    struct object_lock lock;
    if (!part->rec.location_count)
        return false;
    return !object_lock_read(&lock, part->meta.headers) || lock.hold == LEGAL_HOLD_ON ||
           lock.retention.mode != RETENTION_NONE;
}

/* Returns why the version `rec` may not return, or NULL if it may or the store has it already. */
static const char *version_refusal(const struct record *rec,
                                   const struct recover_records_facts *facts)
{
    if (facts->version && is_same(facts->version, rec))
        return NULL;

    /* An unlinked object is always its key's only version. */
    if (facts->version || facts->is_unlinked || (facts->has_versions && rec->state == KEY_UNLINKED))
        return "the store has another object with this key. To get both, first rename that object";
    if (facts->has_versions && rec->generation >= facts->newest)
        return naming_is_marker(rec->naming) ? DELETE_AGAIN : DELETE_AGAIN THEN_UNDO;

    /* The two would share a sidecar, so deleting this version would remove the other one's lock. */
    if (facts->has_generation)
        return "another version of this key has the same generation";

    bool needs_versioning = !naming_is_null(rec->naming) || naming_is_marker(rec->naming);
    if (needs_versioning && !facts->has_versioning)
        return "its bucket has no versioning. First give the bucket its settings again";
    return NULL;
}

/*
 * Returns true if adding the sidecar could weaken the retention of a version that the store has. A
 * sidecar overrides its version's retention, so it obeys the rule for an admin's change. If the
 * version's own retention is unknown, the result is true.
 */
static bool may_lift_retention(const struct revival_part *sidecar,
                               const struct recover_records_facts *facts)
{
    struct object_lock lock;
    if (!facts->has_lock || !facts->version || facts->sidecar)
        return false;
    if (!object_lock_read(&lock, sidecar->meta.headers))
        lock = (struct object_lock){};
    return !facts->version_ms ||
           !retention_may_change(&facts->retention, &lock.retention, facts->now_ms, true);
}

/* Returns why the sidecar, which holds a version's tags, lock and ACL, may not return, or NULL. */
static const char *sidecar_refusal(const struct revival *revival,
                                   const struct recover_records_facts *facts)
{
    bool has_own_version = revival->version.rec.location_count;
    if (facts->sidecar && !is_same(facts->sidecar, &revival->sidecar.rec))
        return "the store has other tags, another lock or another ACL for this version. Set those "
               "again";
    if (may_lift_retention(&revival->sidecar, facts))
        return "it could shorten a retention in compliance mode. Set the version's tags, lock and "
               "ACL again";
    if (has_own_version)
        return NULL;

    /* Generation 0 is used again after a deletion, so the times must tell its objects apart. */
    bool may_be_successor =
        !revival->generation &&
        (!facts->version_ms || facts->version_ms > revival->sidecar.meta.time_ms);
    if (!facts->version || may_be_successor)
        return "the store lacks the version to which these tags, lock and ACL belong";
    return NULL;
}

const char *recover_records_refusal(const struct revival *revival,
                                    const struct recover_records_facts *facts)
{
    if (facts->is_settings)
        return "access keys and bucket settings never return, because they may have been revoked. "
               "Set them again";

    const char *why = NULL;
    if (revival->version.rec.location_count)
        why = version_refusal(&revival->version.rec, facts);
    if (!why && revival->sidecar.rec.location_count)
        why = sidecar_refusal(revival, facts);
    if (why)
        return why;

    if (!facts->has_lock && (may_be_locked(&revival->version) || may_be_locked(&revival->sidecar)))
        return "it is locked, but its bucket has no object lock. First give the bucket its "
               "settings again";
    if (facts->is_removing)
        return "the store is still removing earlier files of this key. Try again later";
    return NULL;
}
