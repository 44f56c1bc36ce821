/*
 * The optional parts of the protocol that a volume server announces in its health report. A master
 * uses a feature only with the volumes that have it, and a WebDAV volume has none.
 * larder-protocol(7), 'Features', describes them.
 */
#pragma once

struct buf;
struct json;

enum feature {
    FEATURE_TRAILERS = 1, /* A PUT may end with the object's MD5, which is then not computed. */
    FEATURE_COPIES = 2,   /* An object can be copied to another key without computing its MD5. */
    FEATURE_LATE_MD5 = 4, /* Parts can be joined into an object whose MD5 is computed later. */
    FEATURE_BATCHED_HEAD = 8,   /* A batch may contain HEAD requests. */
    FEATURE_VERSIONS = 16,      /* The files and tombstones of object versions are understood. */
    FEATURE_LATE_CHECKSUM = 32, /* The object's S3 checksum may follow the trailer of a PUT. */
    FEATURE_DEPOSITS = 64, /* An upload can wait in a temporary file until the leader adopts it. */
    FEATURE_FRAGMENTS = 128,   /* Fragments can be stored, computed and gathered. */
    FEATURE_CLIENT_KEYS = 256, /* The label of an encrypted object is stored. */
    FEATURE_KEPT_TIMES = 512,  /* The kept time of an imported object is stored and shown. */
    FEATURE_SET_ASIDE = 1024   /* A file can be set aside, and an UNLINK can be undone. */
};

/* A DELETE with this header moves the file below this directory in the disk's ".larder". */
#define HEADER_SET_ASIDE    "Larder-Set-Aside"
#define SET_ASIDE_DIRECTORY "set-aside"

/* A GET with this parameter returns the intact blocks of a corrupt file
 * (volume/requests/salvage.c). */
#define SALVAGE_PARAMETER "salvage"
/* With this flag in addition, another server gets the corrupt blocks too. */
#define UNVERIFIED_PARAMETER "unverified"

/* This continues a response that HEADER_HOLD has suspended (volume/requests/hold.h). */
#define RELEASE_PARAMETER "release"

/* The ID of a deposit consists of this many lower-case hex digits. */
enum { DEPOSIT_ID = 32 };
[[nodiscard]] bool deposit_id_is_valid(const char *id);

/* The range of HEADER_COPY_TIMEOUT. A request without that header gets the minimum. The maximum is
 * that of --voltimeout. */
enum { COPY_TIMEOUT_MIN_MS = 3000, COPY_TIMEOUT_MAX_MS = 600000 };

enum { SLOW_SYNC_MS = 2000 }; /* A disk whose syncs take this long is reported as `slow`. */

/* Adds the member "features", a combination of enum feature, to an open JSON object. */
void features_describe(struct buf *out, unsigned features);
/* Returns the features in a health report. Unknown names are ignored. */
[[nodiscard]] unsigned features_read(const struct json *report);
