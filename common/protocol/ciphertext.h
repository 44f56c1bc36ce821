/* The names by which encrypted objects travel to an off-site copy; see
 * master/s3/objects/ciphertext.h. */
#pragma once

/* The name of the user metadata that holds the object's label. */
#define CIPHERTEXT_LABEL "larder-encrypted"
/* The name of the user metadata that holds its masked digests (masked_digests.h) in a restore. */
#define CIPHERTEXT_DIGESTS "larder-digests"
/* rclone stores the MD5 of its uploads as metadata, and compares its downloads with it. The plain
 * text's MD5 therefore travels under another name of the same length. */
#define RCLONE_MD5_NAME "md5chksum"
#define PLAIN_MD5_NAME  "lardermd5"
/* A GET with this header is refused instead of getting ciphertext, whose label would be lost. */
#define HEADER_DROPS_METADATA "Larder-Drops-Metadata"
/* This header concerns objects that have the store's key. With "yes", a read gets the plain text,
 * even if its access key would get ciphertext. With "no", a GET that would send the plain text is
 * refused, and so is a copy that would store it. */
#define HEADER_DECRYPT "Larder-Decrypt"
