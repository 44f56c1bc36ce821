/* What `larder offsite restore` has rclone say to the S3 endpoint. */
#ifndef LARDER_COMMON_PROTOCOL_RESTORING_H
#define LARDER_COMMON_PROTOCOL_RESTORING_H

/* An upload with this header works as with "If-None-Match: *". rclone can add a header only to all
 * its requests, and that condition would break its reads. */
#define HEADER_KEEP_EXISTING "Larder-Keep-Existing"

#endif
