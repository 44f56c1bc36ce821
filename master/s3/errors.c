/* Translates larder's status codes into S3 error codes and messages. */
#include <stdcountof.h>

#include "master/s3/errors.h"

const struct s3_error_text s3_errors[] = {{"", 200, ""},
#define S3_ROW(code, http, text) {#code, http, text},
                                          S3_ERRORS(S3_ROW)
#undef S3_ROW
};

enum s3_error s3_error_of(enum status st)
{
    static const enum s3_error errors[] = {
        [ST_NOT_FOUND] = S3_NoSuchKey,
        [ST_NO_ACCOUNT] = S3_InvalidAccessKeyId,
        [ST_SIGNATURE] = S3_SignatureDoesNotMatch,
        [ST_BODY_SIGNED] = S3_SignatureDoesNotMatch,
        [ST_SKEWED] = S3_RequestTimeTooSkewed,
        [ST_NEEDS_KEY] = S3_InvalidRequest,
        [ST_AUTHORIZATION] = S3_AuthorizationHeaderMalformed,
        [ST_DIGEST] = S3_BadDigest,
        [ST_CHECKSUM] = S3_BadDigest,
        [ST_PAYLOAD_HASH] = S3_XAmzContentSHA256Mismatch,
        [ST_INCOMPLETE] = S3_IncompleteBody,
        [ST_CLOSED] = S3_IncompleteBody,
        [ST_TIMEOUT] = S3_RequestTimeout,
        [ST_LENGTH_REQUIRED] = S3_MissingContentLength,
        [ST_CONDITION] = S3_PreconditionFailed,
        [ST_TOO_LARGE] = S3_EntityTooLarge,
        [ST_URI_TOO_LONG] = S3_KeyTooLongError,
        [ST_METADATA_TOO_LARGE] = S3_MetadataTooLarge,
        [ST_RANGE] = S3_InvalidRange,
        [ST_NOT_IMPLEMENTED] = S3_NotImplemented,
        [ST_CONFLICT] = S3_SlowDown, /* Clients retry after SlowDown, but not after a 409. */
        [ST_BUSY] = S3_SlowDown,
        [ST_NO_MEMORY] = S3_SlowDown,
        [ST_QUOTA] = S3_QuotaExceeded,
        [ST_NO_SPACE] = S3_InsufficientStorage,
    };

    int http = status_http(st);
    if (st < countof(errors) && errors[st])
        return errors[st];
    if (http == 401 || http == 403)
        return S3_AccessDenied;
    if (http < 500)
        return S3_InvalidRequest;
    return http == 500 ? S3_InternalError : S3_ServiceUnavailable;
}

const char *s3_status_text(enum status st)
{
    if (st == ST_NOT_FOUND || st == ST_METADATA_TOO_LARGE || st == ST_LENGTH_REQUIRED)
        return s3_errors[s3_error_of(st)].text;
    if (st == ST_UNSIGNED)
        return "The request is not signed, and anonymous clients are not allowed to do this. Give "
               "the S3 client an access key and its secret key, or use a presigned URL";
    if (st == ST_LAGGING)
        return "This master is not up to date. Try again, or use another master";
    return st == ST_EXISTS ? "the key exists, and this master runs with --no-overwrite"
                           : status_text(st);
}
