/* What `larder offsite` of release 1.7.0 has rclone say to the S3 endpoint. That release's job may
 * keep running while the store is upgraded. */
#pragma once

/* An upload with this header works as with "If-None-Match: *". rclone can add a header only to all
 * its requests, and that condition would break its reads. */
#define HEADER_KEEP_EXISTING "Larder-Keep-Existing"

/* The object goes to a file, or comes from one; see master/s3/objects/file_metadata.h. In an
 * upload, the value is the "UID:GID" of the copy's own files. A download ignores the value. */
#define HEADER_FILE_OWNER "Larder-File-Owner"
