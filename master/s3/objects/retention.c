/*
 * Implements GetObjectRetention, PutObjectRetention, GetObjectLegalHold, PutObjectLegalHold, and
 * the headers that lock a new object. The object layer enforces locks (objects/versions/sidecar.h).
 */
#include <string.h>
#include <strings.h>

#include "common/format/iso_time.h"
#include "common/format/objects/properties.h"
#include "common/format/objects/stored_headers.h"
#include "common/format/xml.h"
#include "master/buckets/object_lock.h"
#include "master/buckets/versioning.h"
#include "master/context.h"
#include "master/index/clock.h"
#include "master/objects/settings_change.h"
#include "master/objects/stored.h"
#include "master/s3/allows.h"
#include "master/s3/buckets/bucket_settings.h"
#include "master/s3/objects/properties.h"
#include "master/s3/objects/receipt.h"
#include "master/s3/s3.h"
#include "master/volumes/webdav_limits.h"

static bool refuse(struct s3 *s3, enum s3_error error, const char *why)
{
    s3_refuse(s3, error, why);
    return false;
}

static bool bucket_has_lock(const struct s3 *s3)
{
    return object_lock_is_enabled(s3_settings(s3));
}

/* Returns false if it has refused the request. The next two functions do the same. */
static bool check_bucket(struct s3 *s3)
{
    if (bucket_has_lock(s3))
        return true;
    return refuse(s3, S3_InvalidRequest,
                  "Bucket is missing Object Lock Configuration. Enable versioning, and then call "
                  "PutObjectLockConfiguration");
}

/*
 * Checks a retention, and encodes it into `text`. `mode` and `until` must be given together, and
 * are both NULL for no retention. `malformed` is the error for bad syntax.
 */
static bool read_retention(struct s3 *s3, const char *mode, const char *until,
                           enum s3_error malformed, char text[RETENTION_TEXT])
{
    struct retention retention = {RETENTION_NONE, 0};
    if (!mode != !until)
        return refuse(s3, malformed, "a retention needs both a mode and a retain-until date");

    if (mode)
        retention.mode = retention_mode_of(mode);
    if (mode && !retention.mode)
        return refuse(s3, malformed, "the retention mode must be GOVERNANCE or COMPLIANCE");

    if (until && !iso_time_parse(until, &retention.until_ms))
        return refuse(s3, malformed,
                      "the retain-until date must be in ISO 8601, such as 2040-01-31T12:00:00Z");
    if (until &&
        retention.until_ms + receipt_age_ms(s3->receipt) <= clock_earliest_ms(s3->worker->master))
        return refuse(s3, S3_InvalidArgument, "the retain-until date must be in the future");

    (void)retention_encode(&retention, text);
    return true;
}

static bool read_lock(struct s3 *s3, const struct stored *object, struct object_lock *lock)
{
    if (object_lock_read(lock, object->meta.headers))
        return true;
    return refuse(s3, S3_ServiceUnavailable,
                  "the version's object lock cannot be read. If a later release has written it, "
                  "upgrade this master");
}

static bool is_hold_status(const char *text)
{
    return !strcmp(text, "ON") || !strcmp(text, "OFF");
}

bool s3_collect_lock(struct s3 *s3, struct buf *lines)
{
    const char *mode = s3_nonempty_header(s3, S3_LOCK_MODE);
    const char *until = s3_nonempty_header(s3, S3_LOCK_UNTIL);
    const char *hold = s3_nonempty_header(s3, S3_LOCK_LEGAL_HOLD);
    char retention[RETENTION_TEXT];

    /* Some clients turn the legal hold off for every object, whatever the bucket. */
    if (!mode && !until && (!hold || (!strcasecmp(hold, "OFF") && !bucket_has_lock(s3))))
        return true;

    if (!check_bucket(s3) || !read_retention(s3, mode, until, S3_InvalidArgument, retention))
        return false;
    if (hold && !is_hold_status(hold))
        return refuse(s3, S3_InvalidArgument, S3_LOCK_LEGAL_HOLD " must be ON or OFF");

    enum status st = stored_headers_add(lines, PROPERTY_RETENTION, retention);
    if (!st)
        st = stored_headers_add(lines, PROPERTY_LEGAL_HOLD, hold);
    return s3_check(s3, st, NULL);
}

/* Returns true if the retention has this mode, and lasts at least until this date. */
static bool retention_covers(const struct retention *retention, const char *mode, const char *until)
{
    uint64_t until_ms;
    return mode && until && retention->mode && retention->mode == retention_mode_of(mode) &&
           iso_time_parse(until, &until_ms) && until_ms <= retention->until_ms;
}

bool s3_check_repeated_lock(struct s3 *s3, const struct stored *upload)
{
    const char *mode = s3_nonempty_header(s3, S3_LOCK_MODE);
    const char *until = s3_nonempty_header(s3, S3_LOCK_UNTIL);
    const char *hold = s3_nonempty_header(s3, S3_LOCK_LEGAL_HOLD);
    bool wants_retention = mode || until, wants_hold = hold && strcasecmp(hold, "OFF") != 0;
    if (!wants_retention && !wants_hold)
        return true;

    struct object_lock lock;
    if (!read_lock(s3, upload, &lock))
        return false;

    if ((wants_retention && !retention_covers(&lock.retention, mode, until)) ||
        (wants_hold && lock.hold != LEGAL_HOLD_ON))
        return refuse(s3, S3_InvalidRequest,
                      "The request asks for a lock that the upload does not have. Send the "
                      "x-amz-object-lock- headers with CreateMultipartUpload");
    return true;
}

bool s3_initial_lock(struct s3 *s3, struct settings_change *settings)
{
    const char *wanted = s3_header(s3, S3_BUCKET_LOCK);
    char why[VOLUMES_WHY];
    if (!wanted || strcasecmp(wanted, "true") != 0)
        return true;

    if (!s3_allows(s3, ACTION_PutBucketObjectLockConfiguration, s3->key.bytes, s3->key.len)) {
        s3_deny_extra(s3, ACTION_PutBucketObjectLockConfiguration,
                      "creating a bucket with object lock takes the admin permission");
        return false;
    }
    enum status st = webdav_check_versions(s3->worker->master->volumes, why);
    if (st)
        return refuse(s3, st == ST_CONFLICT ? S3_InvalidBucketState : s3_error_of(st), why);

    settings->text[SETTING_VERSIONING] = VERSIONING_ENABLED_DOCUMENT;
    settings->text[SETTING_OBJECT_LOCK] = OBJECT_LOCK_ENABLED;
    return true;
}

/* --- Retention --- */

static void send_retention(struct s3 *s3, const struct stored *object)
{
    struct object_lock lock;
    char until[ISO_TIME_TEXT];
    if (!read_lock(s3, object, &lock))
        return;
    if (!lock.retention.mode) {
        s3_refuse(s3, S3_NoSuchObjectLockConfiguration, NULL);
        return;
    }

    s3_xml_begin(s3, "Retention");
    s3_xml(s3, "Mode", retention_mode_name(lock.retention.mode));
    s3_xml(s3, "RetainUntilDate", iso_time_text(lock.retention.until_ms, until));
    s3_respond(s3, 200);
}

void s3_get_retention(struct s3 *s3)
{
    if (check_bucket(s3))
        s3_find_properties_eager(s3, send_retention);
}

static void retention_parsed(struct s3 *s3, const struct xml *root)
{
    char text[RETENTION_TEXT];
    if (!xml_has_shape(root, "Mode? RetainUntilDate?"))
        s3_refuse(s3, S3_MalformedXML, "a Retention may have only a Mode and a RetainUntilDate");
    else if (read_retention(s3, xml_text(root, "Mode"), xml_text(root, "RetainUntilDate"),
                            S3_MalformedXML, text))
        s3_change_property(s3, PROPERTY_RETENTION, text, 200);
}

void s3_put_retention(struct s3 *s3)
{
    if (check_bucket(s3))
        s3_read_property(s3, "Retention", retention_parsed);
}

/* --- Legal hold --- */

static void send_legal_hold(struct s3 *s3, const struct stored *object)
{
    struct object_lock lock;
    if (!read_lock(s3, object, &lock))
        return;
    if (!lock.hold) {
        s3_refuse(s3, S3_NoSuchObjectLockConfiguration, NULL);
        return;
    }

    s3_xml_begin(s3, "LegalHold");
    s3_xml(s3, "Status", lock.hold == LEGAL_HOLD_ON ? "ON" : "OFF");
    s3_respond(s3, 200);
}

void s3_get_legal_hold(struct s3 *s3)
{
    if (check_bucket(s3))
        s3_find_properties_eager(s3, send_legal_hold);
}

static void lift_legal_hold(struct s3 *s3, const struct stored *object)
{
    if (s3_may_lift_hold(s3, object))
        s3_change_property(s3, PROPERTY_LEGAL_HOLD, "OFF", 200);
    else
        s3_fail(s3, ST_DENIED,
                "lifting a legal hold needs the admin permission, or a policy that allows "
                "s3:PutObjectLegalHold");
}

static void legal_hold_parsed(struct s3 *s3, const struct xml *root)
{
    if (!xml_has_shape(root, "Status") || !is_hold_status(xml_text(root, "Status")))
        s3_refuse(s3, S3_MalformedXML, "a LegalHold must have the Status ON or OFF");
    else if (xml_has_text(root, "Status", "ON"))
        s3_change_property(s3, PROPERTY_LEGAL_HOLD, "ON", 200);
    else
        s3_find_properties_eager(s3, lift_legal_hold);
}

void s3_put_legal_hold(struct s3 *s3)
{
    if (check_bucket(s3))
        s3_read_property(s3, "LegalHold", legal_hold_parsed);
}
