/* S3's codes for what went wrong, by which its clients act. */
#ifndef LARDER_MASTER_S3_ERRORS_H
#define LARDER_MASTER_S3_ERRORS_H

#include "common/base/status.h"

/*  X(code, HTTP status, text for people where there is no better one) */
#define S3_ERRORS(X)                                                                               \
    X(AccessDenied, 403, "this access key has no right to it")                                     \
    X(AuthorizationHeaderMalformed, 400, "the signature cannot be read")                           \
    X(BadDigest, 400, "the body does not match its checksum")                                      \
    X(BucketNotEmpty, 409, "the bucket has keys: delete them first")                               \
    X(EntityTooLarge, 400, "the value is larger than this store takes")                            \
    X(EntityTooSmall, 400, "each part but the last must have 5 MiB at least")                      \
    X(IncompleteBody, 400, "the body is not as long as was announced")                             \
    X(InsufficientStorage, 507, "no space left")                                                   \
    X(InternalError, 500, "see the master's log")                                                  \
    X(InvalidAccessKeyId, 403, "the access key is not known")                                      \
    X(InvalidArgument, 400, "a number, a token or an escape in the query is malformed")            \
    X(InvalidBucketName, 400,                                                                      \
      "a bucket's name has 3 to 63 of a-z, 0-9, '.' and '-', like a host's, and is not 'admin'")   \
    X(InvalidDigest, 400, "Content-MD5 is no MD5 in base64")                                       \
    X(InvalidPart, 400, "a part was not uploaded, or has another ETag")                            \
    X(InvalidPartOrder, 400, "the parts must be named in the order of their numbers")              \
    X(InvalidRange, 416, "the range is outside of the value")                                      \
    X(InvalidRequest, 400, "the request is malformed")                                             \
    X(InvalidURI, 400, "the path has a NUL or a broken escape")                                    \
    X(KeyTooLongError, 400, "a key has 1024 bytes at most")                                        \
    X(MalformedXML, 400, "the body is not the XML that this operation takes")                      \
    X(MetadataTooLarge, 400,                                                                       \
      "the headers to store are too large. The limits are 2 KiB in 64 x-amz-meta- headers, "       \
      "255 bytes for Content-Type, and 2 KiB for Cache-Control and the other standard headers")    \
    X(MissingContentLength, 411, "a value must come with a Content-Length, or chunked")            \
    X(NoSuchBucket, 404, "there is no such bucket")                                                \
    X(NoSuchBucketPolicy, 404, "none is set")                                                      \
    X(NoSuchCORSConfiguration, 404, "none is set")                                                 \
    X(NoSuchKey, 404, "there is no such key")                                                      \
    X(NoSuchLifecycleConfiguration, 404, "none is set")                                            \
    X(NoSuchPublicAccessBlockConfiguration, 404, "none is set")                                    \
    X(NoSuchTagSet, 404, "none is set")                                                            \
    X(NoSuchUpload, 404, "there is no such upload: it was completed or aborted, or has expired")   \
    X(NoSuchVersion, 404, "a key has one version here, 'null'")                                    \
    X(NoSuchWebsiteConfiguration, 404, "none is set")                                              \
    X(NotImplemented, 501, "larder does not do that: larder-s3(7) says what it does")              \
    X(ObjectLockConfigurationNotFoundError, 404, "none is set")                                    \
    X(OwnershipControlsNotFoundError, 404, "none is set")                                          \
    X(PreconditionFailed, 412, "the condition does not hold")                                      \
    X(ReplicationConfigurationNotFoundError, 404, "none is set")                                   \
    X(RequestTimeTooSkewed, 403, "the clocks of client and master differ too much")                \
    X(RequestTimeout, 400, "the client took too long")                                             \
    X(ServerSideEncryptionConfigurationNotFoundError, 404, "none is set")                          \
    X(ServiceUnavailable, 503, "try again later; 'larder status' says what is wrong")              \
    X(SignatureDoesNotMatch, 403, "the signature is wrong")                                        \
    X(SlowDown, 503, "too many requests at once; try again")                                       \
    X(XAmzContentSHA256Mismatch, 400, "the body does not match x-amz-content-sha256")

enum s3_error {
    S3_OK,
#define S3_ENUM(code, http, text) S3_##code,
    S3_ERRORS(S3_ENUM)
#undef S3_ENUM
};

extern const struct s3_error_text {
    const char *code;
    int http;
    const char *text;
} s3_errors[];

/* The code and the text for an error of the store's. */
enum s3_error s3_error_of(enum status st);
const char *s3_why(enum status st);

#endif
